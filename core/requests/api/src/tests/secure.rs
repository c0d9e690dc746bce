//! Tests of TLS, HTTP/2 and client certificates.

use std::{fs, path::Path, sync::Arc, time::Duration};

use config::{CertificateFiles, ClientCertificates, HttpTimeouts, TlsSettings, TlsVersion};
use rcgen::{CertificateParams, Issuer, KeyPair, SerialNumber};
use reqwest::{Certificate, Client, Identity, Version};
use tempfile::TempDir;

use super::{
    BINARY_PATH, Connections, Fixture, HealthState, ListenerSettings, SNAPSHOT, SharedState,
    fixture, fixture_with,
};

pub(super) struct Keys {
    dir: TempDir,
    ca: String,
    client: String,
}

pub(super) fn keys() -> Keys {
    let dir = TempDir::new().unwrap();
    let (ca_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
    let issuer = Issuer::new(ca, ca_key);
    let issue = |name: &str, serial: &[u8]| {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.serial_number = Some(SerialNumber::from_slice(serial));
        params.signed_by(&key, &issuer).unwrap().pem()
    };
    let key_pem = key.serialize_pem();
    fs::write(dir.path().join("cert.pem"), issue("localhost", &[1])).unwrap();
    fs::write(dir.path().join("key.pem"), &key_pem).unwrap();
    fs::write(dir.path().join("ca.pem"), &ca_pem).unwrap();
    let client = issue("client", &[0x0a, 0xbc]) + &key_pem;
    Keys { dir, ca: ca_pem, client }
}

async fn secured(dir: &Path, change: impl FnOnce(TlsSettings) -> TlsSettings) -> Fixture {
    let tls = Some(change(tls(dir)));
    fixture(HealthState::Active, ListenerSettings { tls, ..ListenerSettings::default() }).await
}

fn tls(dir: &Path) -> TlsSettings {
    TlsSettings {
        certificate: CertificateFiles::Pem {
            cert_file: dir.join("cert.pem"),
            key_file: dir.join("key.pem"),
        },
        min_version: TlsVersion::Tls12,
        max_version: TlsVersion::Tls13,
        cipher_suites: Vec::new(),
        key_exchanges: Vec::new(),
        client_certificates: ClientCertificates::Ignored,
        client_ca_file: None,
        auto_reload: None,
    }
}

fn client(keys: &Keys, identity: bool) -> reqwest::ClientBuilder {
    let ca = Certificate::from_pem(keys.ca.as_bytes()).unwrap();
    let builder = Client::builder().tls_certs_only([ca]).no_proxy();
    match identity {
        true => builder.identity(Identity::from_pem(keys.client.as_bytes()).unwrap()),
        false => builder,
    }
}

fn url(fixture: &Fixture, path: &str) -> String {
    format!("https://localhost:{}/v1/{path}", fixture.server.address().port())
}

#[tokio::test]
async fn http1_and_http2_over_tls() {
    let keys = keys();
    let fixture = secured(keys.dir.path(), |tls| tls).await;
    let got =
        client(&keys, false).build().unwrap().get(url(&fixture, "kv/a")).send().await.unwrap();
    assert_eq!((got.version(), got.status().as_u16()), (Version::HTTP_2, 200));
    assert_eq!(got.headers()["cache-control"], "no-store");
    let h1 = client(&keys, false).http1_only().build().unwrap();
    let got = h1.get(url(&fixture, "kv/a")).send().await.unwrap();
    assert_eq!((got.version(), got.status().as_u16()), (Version::HTTP_11, 200));
    let h2 = client(&keys, false).build().unwrap();
    let got = h2.head(url(&fixture, "denied")).send().await.unwrap();
    assert_eq!(got.status().as_u16(), 403);
    let got = h2.put(url(&fixture, "kv/a")).body("{\"a\":1}").send().await.unwrap();
    assert!(got.text().await.unwrap().contains("\"data\":{\"a\":1}"));
}

#[tokio::test]
async fn unencrypted_request_to_a_tls_listener() {
    let keys = keys();
    let fixture = secured(keys.dir.path(), |tls| tls).await;
    let got = fixture.raw(b"GET /v1/sys/health HTTP/1.1\r\nHost: a\r\n\r\n").await;
    assert!(got.ends_with("Client sent an HTTP request to an HTTPS server.\n"), "{got}");
}

#[tokio::test]
async fn client_certificates() {
    let keys = keys();
    let ca = keys.dir.path().join("ca.pem");
    let with = |client_certificates| {
        let client_ca_file = Some(ca.clone());
        move |tls: TlsSettings| TlsSettings { client_certificates, client_ca_file, ..tls }
    };
    for (mode, anonymous, shown) in [
        (ClientCertificates::Ignored, true, "null"),
        (ClientCertificates::Requested, true, "\"0a:bc\""),
        (ClientCertificates::Required, false, "\"0a:bc\""),
    ] {
        let fixture = secured(keys.dir.path(), with(mode)).await;
        let without = client(&keys, false).build().unwrap();
        let got = without.get(url(&fixture, "kv/a")).send().await;
        assert_eq!(got.is_ok(), anonymous, "{mode:?}");
        let got = client(&keys, true).build().unwrap().get(url(&fixture, "kv/a")).send().await;
        let text = got.unwrap().text().await.unwrap();
        assert!(text.contains(&format!("\"serial\":{shown}")), "{text}");
    }
}

#[tokio::test]
async fn an_untrusted_client_certificate_identifies_nobody() {
    let (keys, stranger) = (keys(), keys());
    let identity = Identity::from_pem(stranger.client.as_bytes()).unwrap();
    let client = client(&keys, false).identity(identity).build().unwrap();
    for client_certificates in [ClientCertificates::Requested, ClientCertificates::Required] {
        let client_ca_file = Some(keys.dir.path().join("ca.pem"));
        let with = |tls: TlsSettings| TlsSettings { client_certificates, client_ca_file, ..tls };
        let fixture = secured(keys.dir.path(), with).await;
        let got = client.get(url(&fixture, "kv/a")).send().await;
        assert_eq!(got.is_ok(), client_certificates == ClientCertificates::Requested);
        if let Ok(got) = got {
            assert!(got.text().await.unwrap().contains("\"serial\":null"));
        }
    }
}

/// Returns the settings of a listener that requests client certificates and trusts no authority.
pub(super) fn requesting(keys: &Keys) -> TlsSettings {
    TlsSettings { client_certificates: ClientCertificates::Requested, ..tls(keys.dir.path()) }
}

/// Checks that the node gets the unverified chains of clients, unless they exceed the limits.
pub(super) async fn check_chains(keys: &Keys, fixture: &Fixture) {
    let large = rcgen::generate_simple_self_signed(vec!["a".repeat(60); 400]).unwrap().cert.pem();
    for (others, arrives) in [
        (keys.ca.repeat(9), true),
        (keys.ca.repeat(10), false),
        (large.clone(), true),
        (large.repeat(2), false),
    ] {
        let pem = format!("{}{others}", keys.client);
        let identity = Identity::from_pem(pem.as_bytes()).unwrap();
        let client = client(keys, false).identity(identity).build().unwrap();
        let got = client.get(url(fixture, BINARY_PATH)).send().await.unwrap().text().await.unwrap();
        let got: serde_json::Value = serde_json::from_str(&got).unwrap();
        let sent = ::tls::certificates(pem.as_bytes()).unwrap();
        let want: Vec<_> = sent.iter().filter(|_| arrives).map(hex::encode).collect();
        assert_eq!(got["data"]["certificates"], serde_json::json!(want));
        assert!(got["data"]["serial"].is_null());
    }
    let forged = client(keys, false).build().unwrap().get(url(fixture, BINARY_PATH));
    let forged = forged.header("x-strongroom-client", "127.0.0.1:5 00");
    let got = forged.header("x-strongroom-client", "AAAA").send().await.unwrap();
    assert!(got.text().await.unwrap().contains("\"certificates\":[]"));
}

#[tokio::test]
async fn the_node_gets_the_chain_of_a_client() {
    let keys = keys();
    check_chains(&keys, &secured(keys.dir.path(), |_| requesting(&keys)).await).await;
}

#[tokio::test]
async fn old_tls_versions_are_rejected() {
    let keys = keys();
    let new = |tls: TlsSettings| TlsSettings { min_version: TlsVersion::Tls13, ..tls };
    let fixture = secured(keys.dir.path(), new).await;
    let old = client(&keys, false).tls_version_max(reqwest::tls::Version::TLS_1_2);
    assert!(old.build().unwrap().get(url(&fixture, "kv/a")).send().await.is_err());
    let now = client(&keys, false).build().unwrap();
    assert!(now.get(url(&fixture, "kv/a")).send().await.is_ok());
}

#[tokio::test]
async fn reloaded_certificates_apply_to_new_connections() {
    let (keys, others) = (keys(), keys());
    let fixture = secured(keys.dir.path(), |tls| tls).await;
    for file in ["cert.pem", "key.pem"] {
        fs::copy(others.dir.path().join(file), keys.dir.path().join(file)).unwrap();
    }
    let new = client(&others, false).build().unwrap();
    assert!(new.get(url(&fixture, "kv/a")).send().await.is_err());
    fixture.server.reload().unwrap();
    assert!(new.get(url(&fixture, "kv/a")).send().await.is_ok());
}

/// Starts a TLS listener with these timeouts. Also returns its connections.
async fn with_timeouts(keys: &Keys, timeouts: HttpTimeouts) -> (Fixture, Arc<Connections>) {
    let connections = Arc::new(Connections::default());
    let shared = |shared: &mut SharedState| shared.connections = Arc::clone(&connections);
    let tls = Some(tls(keys.dir.path()));
    let settings = ListenerSettings { timeouts, tls, ..ListenerSettings::default() };
    (fixture_with(HealthState::Active, settings, shared).await, connections)
}

/// Waits until at most `count` connections are open.
async fn wait_for_closing(connections: &Connections, count: usize) {
    testkit::poll::until("the connections close", async || connections.count() <= count).await;
}

#[tokio::test]
async fn a_slow_download_outlasts_the_idle_timeout() {
    let keys = keys();
    let timeouts = HttpTimeouts { idle: Some(Duration::from_secs(1)), ..HttpTimeouts::NONE };
    let (fixture, connections) = with_timeouts(&keys, timeouts).await;
    let slow = client(&keys, false).http2_initial_stream_window_size(16_384).build().unwrap();
    let download = slow.get(url(&fixture, SNAPSHOT)).header("x-vault-token", "s.t");
    let download = download.send().await.unwrap();
    // Two other connections reach the idle timeout, one after the other.
    let idle = client(&keys, false).http1_only().build().unwrap();
    for _ in 0..2 {
        idle.get(url(&fixture, "kv/a")).send().await.unwrap().bytes().await.unwrap();
        wait_for_closing(&connections, 1).await;
    }
    assert_eq!(download.bytes().await.unwrap().len(), 200_000);
}

/// Checks a listener whose budget has room for one unread response of a client.
pub(super) async fn check_response_budget(keys: &Keys, fixture: &Fixture) {
    let client = client(keys, false).http2_initial_stream_window_size(4096).build().unwrap();
    let read = async || client.get(url(fixture, "large")).send().await.unwrap();
    let unread = read().await;
    assert_eq!((unread.version(), unread.status().as_u16()), (Version::HTTP_2, 200));
    assert!(!unread.headers().contains_key(crate::response::REPEATABLE));
    assert_eq!(read().await.status(), 503);
    let written = client.put(url(fixture, "large")).send().await.unwrap();
    assert!(written.bytes().await.unwrap().len() > 100_000);
    drop(unread);
    testkit::poll::until("the reset frees the budget", async || read().await.status() == 200).await;
}

#[tokio::test]
async fn unread_http2_response_closes_the_connection() {
    let keys = keys();
    let timeouts = HttpTimeouts { write: Some(Duration::from_millis(200)), ..HttpTimeouts::NONE };
    let (fixture, connections) = with_timeouts(&keys, timeouts).await;
    // The small window lets the server send only a few bytes before the client reads the response.
    let client = client(&keys, false).http2_initial_stream_window_size(16).build().unwrap();
    let got = client.get(url(&fixture, "kv/a")).send().await.unwrap();
    assert_eq!(got.version(), Version::HTTP_2);
    wait_for_closing(&connections, 0).await;
    assert!(got.text().await.is_err());
}

#[tokio::test]
async fn http2_limits_headers_to_64_kib() {
    let keys = keys();
    let fixture = secured(keys.dir.path(), |tls| tls).await;
    let client = client(&keys, false).build().unwrap();

    for (bytes, status) in [(63 << 10, 200), (64 << 10, 431)] {
        let request = client.get(url(&fixture, "kv/a")).header("long", "a".repeat(bytes));
        let got = request.send().await.unwrap();
        assert_eq!((got.version(), got.status().as_u16()), (Version::HTTP_2, status));
    }
}
