//! Tests of TLS between the engine and a database.

use std::{env, fs, process::Command};

use serde_json::{Value, json};
use testkit::{
    authority::{AUTHORITY, Authority},
    mysql::{self, Flavor},
    postgresql,
};

use crate::{
    mount::{Mount, POSTGRESQL, url_of, with},
    mysql::MYSQL,
};

/// Variable with the connection that a child process of a test writes.
const CHILD_CONFIG: &str = "STRONGROOM_TEST_CONNECTION";

/// Returns an authority with a server certificate for two host names, and a client certificate.
fn authority() -> Authority {
    let authority = Authority::default();
    authority.issue("server", "root", "/CN=db.test", &["subjectAltName=DNS:db.test,DNS:localhost"]);
    authority.issue("client", "root", "/CN=client", &[]);
    authority.issue("other", "other", "/CN=other", &[AUTHORITY]);
    authority
}

/// Returns the settings with a host name in place of the server's IP address.
fn by_name(settings: &Value) -> Value {
    settings.to_string().replace("127.0.0.1", "localhost").parse().unwrap()
}

/// Writes a new connection for each case. An empty text means that the login works.
async fn check(base: &Value, cases: impl IntoIterator<Item = (Value, &str)>) {
    for (changes, text) in cases {
        let (mut mount, config) = (Mount::new(), with(base, changes));
        if text.is_empty() {
            mount.set("config/db", config).await;
            assert!(!mount.read("config/db").await.unwrap().to_string().contains("PRIVATE KEY"));
        } else {
            mount.refuses("config/db", config, text).await;
        }
    }
}

/// Runs the test of PostgreSQL in a child process whose system trusts the authority.
fn check_with_system_trust(ca: &Authority, config: &Value) {
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", "encryption::postgresql_is_verified_as_sslmode_says"]);
    child.env("SSL_CERT_FILE", ca.path("root.pem")).env(CHILD_CONFIG, config.to_string());
    let report = String::from_utf8(child.output().unwrap().stdout).unwrap();
    assert!(report.contains("ok. 1 passed"), "{report}");
}

#[tokio::test]
async fn postgresql_is_verified_as_sslmode_says() {
    if let Ok(config) = env::var(CHILD_CONFIG) {
        return Mount::new().refuses("config/db", config.parse().unwrap(), "db.test").await;
    }
    let ca = authority();
    let [root, other, certificate, key] =
        ["root.pem", "other.pem", "server.pem", "server.key"].map(|file| ca.read(file));
    let rules = "local all all trust\nhostssl all client all cert\nhostssl all all all password\n";
    let files = [
        ("server.crt", &*certificate),
        ("server.key", &key),
        ("ca", &root),
        ("pg_hba.conf", rules),
    ];
    let server = postgresql::Server::start_with(&files, &["ssl=on", "ssl_ca_file=ca"]).unwrap();
    server.sql("CREATE ROLE client LOGIN").unwrap();
    let url = |query: &str| json!({"connection_url": format!("{}?{query}", url_of(&server))});
    let file =
        |name: &str| url(&format!("sslmode=require&sslrootcert={}", ca.path(name).display()));
    let login = json!({
        "plugin_name": POSTGRESQL, "username": postgresql::USER, "password": postgresql::PASSWORD,
    });
    let identity = json!({
        "username": "client", "tls_certificate": ca.read("client.pem"),
        "private_key": ca.read("client.key"),
    });
    let port = server.address().replace("127.0.0.1:", "");
    // The first host is a folder without a socket.
    let pairs =
        format!("host={},127.0.0.1 port={port} password='{{{{password}}}}'", ca.path("").display());
    let cases = [
        (json!({}), ""),
        (json!({"connection_url": pairs}), ""),
        (url("sslmode=disable"), "no encryption"),
        (json!({"tls_ca": format!("\u{feff}{}", root.replace('\n', "\r\n"))}), ""),
        (json!({"tls_ca": other}), "certificate"),
        (with(&url("sslmode=verify-full"), json!({"tls_ca": root})), "db.test"),
        (with(&by_name(&url("sslmode=verify-full")), json!({"tls_ca": root})), ""),
        (with(&url("sslmode=disable"), json!({"tls_ca": root})), "would ignore"),
        (file("root.pem"), ""),
        (file("other.pem"), "certificate"),
        (file("missing"), "no readable file"),
        (json!({"username": "client"}), "client certificate"),
        // A client certificate alone verifies the server with the system trust store.
        (identity.clone(), "certificate"),
        (with(&identity, url("sslmode=require")), ""),
        (with(&identity, json!({"tls_ca": root})), ""),
    ];
    check(&with(&login, url("")), cases).await;
    check_with_system_trust(&ca, &with(&login, url("sslmode=verify-ca")));
}

#[tokio::test]
async fn mariadb_is_verified_as_the_settings_say() {
    let ca = authority();
    let options = [("ca", "root.pem"), ("cert", "server.pem"), ("key", "server.key")]
        .map(|(name, file)| format!("--ssl-{name}={}", ca.path(file).display()));
    let server =
        mysql::Server::start(Flavor::Mariadb, &options.each_ref().map(|it| &**it)).unwrap();
    let users = "CREATE USER a IDENTIFIED BY 'p' REQUIRE SSL; \
        CREATE USER client IDENTIFIED BY 'p' REQUIRE X509";
    server.sql(users).unwrap();
    let url = |query: &str| json!({"connection_url": crate::mysql::url_of(&server, query)});
    let trusting = json!({"tls_ca": ca.read("root.pem"), "tls_server_name": "db.test"});
    let both = ca.read("client.pem") + &ca.read("client.key");
    let cases = [
        (json!({}), "Access denied"),
        (url("?tls=skip-verify"), ""),
        (url("?tls=true"), "certificate"),
        (trusting.clone(), ""),
        (json!({"tls_ca": ca.read("root.pem")}), "db.test"),
        (with(&by_name(&url("")), json!({"tls_ca": ca.read("root.pem")})), ""),
        (with(&trusting, json!({"tls_ca": ca.read("other.pem")})), "certificate"),
        (with(&trusting, json!({"username": "client"})), "Access denied"),
        (with(&trusting, json!({"username": "client", "tls_certificate_key": both})), ""),
    ];
    let login = json!({"plugin_name": MYSQL, "username": "a", "password": "p"});
    let base = with(&login, url(""));
    check(&base, cases).await;

    let serve = |name: &str| {
        for kind in ["pem", "key"] {
            fs::copy(ca.path(&format!("{name}.{kind}")), ca.path(&format!("server.{kind}")))
                .unwrap();
        }
        server.sql("FLUSH SSL").unwrap();
    };
    ca.issue("own", "own", "/CN=own", &[AUTHORITY, "subjectAltName=IP:127.0.0.1"]);
    serve("own");
    check(&base, [(json!({"tls_ca": ca.read("own.pem")}), ""), (trusting, "certificate")]).await;
    // Before OpenSSL 3.2, a certificate without extensions has X.509 version 1.
    ca.openssl("x509 -new -key own.key -subj /CN=old -out own.pem", &[]);
    serve("own");
    check(&base, [(url("?tls=skip-verify"), ""), (url("?tls=preferred"), "")]).await;
}
