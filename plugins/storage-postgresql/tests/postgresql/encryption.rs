//! Tests of TLS connections to PostgreSQL, with certificates as its manual creates them.

use std::{fs, process::Command};

use testkit::postgresql;

use crate::server::{Postgres, ShutdownMode, op};

/// Creates two authorities that name `localhost` only in their subject, and certificates of X.509
/// version 1 for the server and a client.
const CERTIFICATES: &str = "
    new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    openssl req -x509 $new -subj /O=ca/CN=localhost -keyout ca.key -out ca.crt
    openssl req -x509 $new -subj /CN=localhost -keyout other.key -out other.crt
    for name in localhost strongroom; do
        openssl req $new -subj /CN=$name -keyout $name.key |
            openssl x509 -req -CA ca.crt -CAkey ca.key -out $name.crt
    done
    openssl pkey -in strongroom.key -aes128 -passout pass:secret -out encrypted.key
    mkdir -p home/.postgresql
    cp other.crt home/.postgresql/root.crt
    cp strongroom.crt home/.postgresql/postgresql.crt
    cp encrypted.key home/.postgresql/postgresql.key
    chmod a+r *.crt";

fn start() -> Postgres {
    let server = Postgres::start();
    postgresql::run(Command::new("sh").args(["-ec", CERTIFICATES]).current_dir(server.path("")))
        .unwrap();
    server
}

/// Restarts the server with the certificate and the key of this name.
fn serve(server: &Postgres, name: &str) {
    for ending in ["crt", "key"] {
        let content = fs::read(server.path(&format!("{name}.{ending}"))).unwrap();
        fs::write(server.path(&format!("server.{ending}")), content).unwrap();
    }
    server.restart(ShutdownMode::Fast);
}

/// Opens the storage with each case: a host, parameters of the URL or one variable, and the words
/// of the expected error. `~` stands for the folder of the server.
async fn check(server: &Postgres, cases: &[(&str, &str, &str)]) {
    let folder = server.path("").display().to_string();
    for (host, parameters, words) in cases {
        let parameters = parameters.replace('~', &folder);
        let pairs = parameters.split('&').filter_map(|pair| pair.split_once('='));
        let (variables, parameters): (Vec<_>, Vec<_>) =
            pairs.partition(|(name, _)| name.starts_with(char::is_uppercase));
        let parameters: Vec<_> =
            parameters.iter().map(|(name, it)| format!("{name}={it}")).collect();
        let address = server.address().replace("127.0.0.1", host);
        let settings = Postgres::settings_at(&address, &parameters.join("&"));
        let error = Postgres::open_in(settings, &variables).await.err().map(|error| error.message);
        let is_right = error
            .as_ref()
            .map_or(words.is_empty(), |error| !words.is_empty() && error.contains(words));
        assert!(is_right, "{host} {parameters:?} {variables:?}: {error:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_server_is_verified_as_by_libpq() {
    let server = start();
    let cases = [
        ("127.0.0.1", "", ""),
        ("127.0.0.1", "sslmode=require&channel_binding=require", ""),
        ("localhost", "sslmode=verify-full&sslrootcert=~ca.crt", ""),
        ("localhost", "PGSSLMODE=verify-full&PGSSLROOTCERT=~ca.crt", ""),
        ("localhost", "sslmode=verify-full&sslrootcert=~server.crt&hostaddr=127.0.0.1", ""),
        ("127.0.0.1", "sslmode=verify-ca&sslrootcert=~ca.crt", ""),
        ("127.0.0.1", "PGSSLMODE=verify-full&sslrootcert=~ca.crt", "not valid for"),
        ("localhost", "PGSSLMODE=verify-full&PGSSLROOTCERT=~other.crt", "handshake failed"),
        ("localhost", "sslmode=require&PGSSLROOTCERT=~other.crt", "handshake failed"),
        ("localhost", "sslmode=require&HOME=~home", "handshake failed"),
        // Without a mode, a certificate means verified TLS.
        ("127.0.0.1", "sslrootcert=~ca.crt", ""),
        ("localhost", "sslrootcert=~other.crt", "handshake failed"),
        ("localhost", "PGSSLROOTCERT=~other.crt", "handshake failed"),
        ("localhost", "sslcert=~strongroom.crt&sslkey=~strongroom.key", "authorit"),
        ("localhost", "sslmode=prefer&sslrootcert=~other.crt", ""),
        ("localhost", "sslrootcert=system", "authorit"),
        ("localhost", "sslmode=prefer&PGSSLROOTCERT=system", "authorit"),
        ("localhost", "sslmode=verify-ca&sslrootcert=~ca.crt&PGSSLCRL=~ca.crl", "PGSSLCRL"),
        // A Unix socket has no TLS.
        ("localhost", "host=~&PGSSLMODE=verify-full", ""),
    ];
    // The first certificate has version 1, and the second one is its own authority.
    for name in ["localhost", "ca"] {
        serve(&server, name);
        check(&server, &cases).await;
    }
    server.sql("ALTER SYSTEM SET ssl_max_protocol_version = 'TLSv1.2'");
    server.restart(ShutdownMode::Fast);
    let newest = ("127.0.0.1", "PGSSLMINPROTOCOLVERSION=TLSv1.3", "no TLS version in common");
    check(&server, &[("127.0.0.1", "sslmode=require", ""), newest]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_allows_no_login_without_tls() {
    let server = start();
    fs::remove_file(server.path("server.crt")).unwrap();
    server.restart(ShutdownMode::Fast);
    let cases = [
        ("localhost", "", ""),
        ("localhost", "sslrootcert=~ca.crt", "enable TLS in PostgreSQL"),
        ("localhost", "sslcert=~strongroom.crt&sslkey=~strongroom.key", "enable TLS in PostgreSQL"),
        ("localhost", "sslrootcert=~ca.crt&sslmode=disable", ""),
    ];
    check(&server, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_certificates_are_sent_and_renewed() {
    let server = start();
    server.sql(&format!("ALTER SYSTEM SET ssl_ca_file = '{}'", server.path("ca.crt").display()));
    let rules = "hostssl all strongroom all cert\nhostnossl template1 strongroom all trust\n";
    fs::write(server.path("data/pg_hba.conf"), rules).unwrap();
    serve(&server, "localhost");
    let cases = [
        ("127.0.0.1", "sslrootcert=~ca.crt&sslcert=~strongroom.crt&sslkey=~strongroom.key", ""),
        (
            "127.0.0.1",
            "sslmode=require&PGSSLCERT=~strongroom.crt&PGSSLKEY=~encrypted.key&sslpassword=secret",
            "",
        ),
        (
            "127.0.0.1",
            "sslmode=require&sslcert=~strongroom.crt&sslkey=~encrypted.key&sslpassword=a",
            "passphrase",
        ),
        ("127.0.0.1", "", "client certificate"),
        ("127.0.0.1", "HOME=~home&PGSSLPASSWORD=secret", ""),
        ("127.0.0.1", "HOME=~home&PGSSLPASSWORD=secret&sslcertmode=disable", "client certificate"),
        // Unusable files in the home folder do not stop the start.
        ("127.0.0.1", "HOME=~home&dbname=template1", ""),
        // With `prefer`, a login that is refused over TLS is repeated without TLS.
        ("127.0.0.1", "dbname=template1", ""),
        ("127.0.0.1", "dbname=template1&sslmode=require", "client certificate"),
    ];
    check(&server, &cases).await;

    let install = |name: &str| {
        for ending in ["crt", "key"] {
            let path = |name: &str| server.path(&format!("{name}.{ending}"));
            fs::copy(path(name), path("client")).unwrap();
        }
    };
    install("strongroom");
    let [certificate, key] = ["client.crt", "client.key"].map(|name| server.path(name));
    let parameters =
        format!("sslmode=require&sslcert={}&sslkey={}", certificate.display(), key.display());
    let mut settings = Postgres::settings_at(&server.address(), &parameters);
    settings.insert("max_idle_connections".to_owned(), "0".to_owned());
    let storage = Postgres::open_in(settings, &[]).await.unwrap().storage.unwrap();
    // From now on, the server accepts only the certificate with the name `localhost`.
    fs::write(server.path("data/pg_ident.conf"), "new localhost strongroom\n").unwrap();
    fs::write(server.path("data/pg_hba.conf"), "hostssl all all all cert map=new\n").unwrap();
    server.restart(ShutdownMode::Fast);
    storage.get(op(), "k").await.unwrap_err();
    install("localhost");
    assert_eq!(storage.get(op(), "k").await.unwrap(), None);
}
