//! Tests of TLS connections to the database.

use std::fs;

use bytes::Bytes;
use plugin_api::ErrorKind;
use testkit::mysql::Flavor;

use crate::database::{Database, op, refused};

on_both_servers!(private_authorities_and_client_certificates_work);

async fn private_authorities_and_client_certificates_work(flavor: Flavor) {
    let database = Database::start(flavor, &[]);
    database.sql("CREATE USER secure@'%' REQUIRE X509; GRANT ALL ON vault.* TO secure@'%'");
    let [ca, certificate, key] = ["ca.crt", "client.crt", "client.key"].map(|it| database.file(it));
    for file in [&ca, &certificate, &key] {
        let text = fs::read_to_string(file).unwrap().replace('\n', " \r\n");
        fs::write(format!("{file}.windows"), format!("\u{feff}{text}")).unwrap();
    }
    let [ca, certificate, key] = [ca, certificate, key].map(|it| format!("{it}.windows"));
    let verified = [("tls_ca_file", ca.as_str()), ("tls_server_name", "localhost")];
    let user = [("username", "secure"), ("password", "")];
    let identity = [("tls_cert_file", certificate.as_str()), ("tls_key_file", key.as_str())];
    let all = [verified, user, identity].concat();

    let storage = database.storage(&all).await;
    storage.put(op(), "a", Bytes::from("secret")).await.unwrap();
    let other = database.storage(&verified).await;
    assert_eq!(other.get(op(), "a").await.unwrap().unwrap().value, "secret");

    let with = async |name: &str, value: &str| {
        database.open(&[all.as_slice(), &[(name, value)]].concat()).await
    };
    refused(with("tls_server_name", "other.example.com").await, "the TLS handshake failed");
    refused(with("tls_ca_file", &certificate).await, "the TLS handshake failed");
    refused(with("tls_ca_file", &key).await, "of the setting \"tls_ca_file\"");
    refused(with("tls_key_file", &database.file("server.key")).await, "setting \"tls_key_file\"");
    database.sql("ALTER USER secure@'%' IDENTIFIED BY 'word'");
    let anonymous = [verified, [("username", "secure"), ("password", "word")]].concat();
    let error = refused(database.open(&anonymous).await, "Access denied");
    assert_eq!(error.kind, ErrorKind::Unauthenticated);
}
