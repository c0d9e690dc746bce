//! Tests of the PROXY protocol, of `X-Forwarded-For`, and of the `redact_*` settings.

use std::{
    fs,
    process::{Command, Stdio},
};

use client::{Client, ClientSettings};
use serde_json::Value;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpSocket,
};

use crate::{
    life::certificate,
    support::{INMEM, KillOnDrop, RAFT, TestServer, cluster_listener, free_address},
};

const PROXY: &str = "127.0.0.2";
const OTHER: &str = "127.0.0.3";
const HEADER_1: &[u8] = b"PROXY TCP4 192.0.2.7 192.0.2.1 77 443\r\n";
const HEADER_2: &[u8] =
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\0\x4d\x01\xbb";
const PLAIN: &str = "tls_disable = true";
const DENY: &str = "proxy_protocol_behavior = \"deny_unauthorized\" \
                    proxy_protocol_authorized_addrs = \"127.0.0.2\"";

/// An unsealed server with an audit log and further listeners.
struct Audited {
    server: TestServer,
    token: String,
    /// Addresses of the further listeners.
    addresses: Vec<String>,
}

impl Audited {
    async fn start(listeners: &[String]) -> Self {
        let addresses: Vec<_> = listeners.iter().map(|_| free_address()).collect();
        let audit = "audit \"file\" \"a\" { options { file_path = \"{folder}/audit\" } }";
        let mut text = format!("{INMEM}{audit}\n");
        for (address, keys) in addresses.iter().zip(listeners) {
            text += &format!("listener \"tcp\" {{ address = \"{address}\" {keys} }}\n");
        }
        let (server, _, keys) = TestServer::unsealed(&text).await;
        Self { server, token: keys.root_token.to_string(), addresses }
    }

    /// Returns the client address of the last audit entry.
    fn last_client(&self) -> String {
        let log = fs::read_to_string(self.server.folder().join("audit")).unwrap();
        let entry: Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
        entry["request"]["remote_address"].as_str().unwrap().to_owned()
    }

    /// Sends a request after `start`. Returns the client address that the server has logged, or
    /// else the status, which is empty without a response.
    async fn seen(&self, from: &str, to: &str, start: &[u8], headers: &str) -> String {
        let request = format!(
            "GET /v1/auth/token/lookup-self HTTP/1.0\r\nauthorization: bearer {}\r\n{headers}\r\n",
            self.token
        );
        match exchange(from, to, &[start, request.as_bytes()].concat()).await.split(' ').nth(1) {
            Some("200") => self.last_client(),
            status => status.unwrap_or_default().to_owned(),
        }
    }
}

/// Sends bytes from a loopback address, and returns all that arrives until the connection ends.
async fn exchange(from: &str, to: &str, bytes: &[u8]) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(format!("{from}:0").parse().unwrap()).unwrap();
    let mut response = Vec::new();
    // The server may reset a connection that it refuses.
    if let Ok(mut stream) = socket.connect(to.parse().unwrap()).await {
        let _ = stream.write_all(bytes).await;
        let _ = stream.read_to_end(&mut response).await;
    }
    String::from_utf8(response).unwrap()
}

/// The expected values are those of Vault 2.0.1.
#[tokio::test]
async fn only_trusted_proxy_headers_name_the_client() {
    let audited = Audited::start(&[
        format!("{PLAIN} proxy_protocol_behavior = \"use_always\""),
        format!("{PLAIN} {}", DENY.replace("deny_unauthorized", "allow_authorized")),
        format!("{PLAIN} {DENY}"),
        PLAIN.to_owned(),
    ])
    .await;
    for (listener, from, with_header, without) in [
        (0, OTHER, "192.0.2.7", OTHER),
        (1, PROXY, "192.0.2.7", PROXY),
        (1, OTHER, OTHER, OTHER),
        (2, PROXY, "192.0.2.7", PROXY),
        (2, OTHER, "", ""),
        (3, PROXY, "400", PROXY),
    ] {
        for (start, want) in [(HEADER_1, with_header), (HEADER_2, with_header), (b"", without)] {
            let seen = audited.seen(from, &audited.addresses[listener], start, "").await;
            assert_eq!(seen, want, "listener {listener}, from {from}, {start:?}");
        }
    }
    audited.server.logged("not in proxy_protocol_authorized_addrs").await;
    // A proxy passes on a second header that its client has sent.
    assert_eq!(audited.seen(PROXY, &audited.addresses[2], &HEADER_1.repeat(2), "").await, "400");
}

#[tokio::test]
async fn invalid_and_unfinished_proxy_headers_close_the_connection() {
    let impatient = format!("{PLAIN} {DENY} http_read_header_timeout = \"1s\"");
    let audited = Audited::start(&[format!("{PLAIN} {DENY}"), impatient]).await;
    assert_eq!(audited.seen(PROXY, &audited.addresses[0], b"PROXY TCP4 x\r\n", "").await, "");
    audited.server.logged("PROXY header is invalid").await;
    assert_eq!(exchange(PROXY, &audited.addresses[1], &HEADER_2[..20]).await, "");
}

#[tokio::test]
async fn haproxy_names_its_clients_with_and_without_tls() {
    let folder = TempDir::new().unwrap();
    certificate::issue(folder.path(), 1);
    let (cert, key) = (folder.path().join("cert.pem"), folder.path().join("key.pem"));
    let secured = format!("tls_cert_file = {cert:?} tls_key_file = {key:?} {DENY}");
    let audited = Audited::start(&[format!("{PLAIN} {DENY}"), secured]).await;
    let mut text = "defaults\n mode tcp\n timeout connect 60s\n timeout client 60s\n \
                    timeout server 60s\n"
        .to_owned();
    let mut urls = Vec::new();
    for version in ["send-proxy", "send-proxy-v2", "send-proxy-v2 proxy-v2-options crc32c"] {
        for (scheme, target) in ["http", "https"].into_iter().zip(&audited.addresses) {
            let (name, address) = (urls.len(), free_address());
            text += &format!(
                "listen l{name}\n bind {address}\n server s {target} source {PROXY} {version}\n"
            );
            urls.push(format!("{scheme}://{address}"));
        }
    }
    fs::write(folder.path().join("haproxy.cfg"), text).unwrap();
    let mut command = Command::new("haproxy");
    command.args(["-db", "-q", "-f", "haproxy.cfg"]).current_dir(&folder).stdout(Stdio::null());
    let _haproxy = KillOnDrop(command.spawn().expect("haproxy is missing"));
    for url in urls {
        let ca_cert = Some(cert.clone());
        let settings = ClientSettings { ca_cert, max_retries: 0, ..ClientSettings::at(&url) };
        let client = Client::from_settings(settings.with_token(&audited.token)).unwrap();
        let answers = async |_: &Client| client.seal_status().await.is_ok();
        audited.server.until("answer through haproxy", answers).await;
        // This request makes the next audit entry differ from the last one.
        assert_eq!(audited.seen(PROXY, &audited.addresses[0], b"", "").await, PROXY);
        client.read("auth/token/lookup-self").await.unwrap();
        assert_eq!(audited.last_client(), "127.0.0.1", "{url}");
    }
}

#[tokio::test]
async fn direct_clients_are_rejected_unless_the_listener_allows_them() {
    let strict = format!("{PLAIN} x_forwarded_for_authorized_addrs = \"{PROXY}\"");
    let lenient = format!(
        "{strict} x_forwarded_for_reject_not_present = false \
         x_forwarded_for_reject_not_authorized = false"
    );
    let audited = Audited::start(&[lenient, strict]).await;
    let two = "x-forwarded-for: 192.0.2.1\r\nx-forwarded-for: 192.0.2.2, [2001:db8::7]:77\r\n";
    for (from, headers, wanted) in [
        (PROXY, "", [PROXY, "400"]),
        (OTHER, "", [OTHER, "400"]),
        (OTHER, "x-forwarded-for: 192.0.2.7\r\n", [OTHER, "400"]),
        (PROXY, "x-forwarded-for: 192.0.2.7:77\r\n", ["192.0.2.7"; 2]),
        (PROXY, two, ["2001:db8::7"; 2]),
    ] {
        for (address, want) in audited.addresses.iter().zip(wanted) {
            assert_eq!(audited.seen(from, address, b"", headers).await, want, "{headers}");
        }
    }
}

#[tokio::test]
async fn status_endpoints_hide_what_the_listener_redacts() {
    let address = free_address();
    let text = format!(
        "{RAFT}listener \"tcp\" {{ address = \"{address}\" {PLAIN} {} redact_addresses = true \
         redact_cluster_name = true redact_version = true }}\n",
        cluster_listener()
    );
    let (server, open, keys) = TestServer::unsealed_with_listener(&text, &cluster_listener()).await;
    let status = open.read("sys/health").await.unwrap().unwrap();
    let name = status.member("cluster_name").unwrap().as_str().unwrap();
    let key = format!("{{\"key\":\"{}\"}}", keys.keys[0]);
    for (line, body, facts) in [
        ("GET /v1/sys/health", "", [name, "strongroom"]),
        ("GET /v1/sys/seal-status", "", [name, "strongroom"]),
        ("PUT /v1/sys/unseal", key.as_str(), [name, "strongroom"]),
        ("GET /v1/sys/leader", "", ["http://127", "https://127"]),
    ] {
        let request = format!("{line} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let shown = exchange(OTHER, server.address(), request.as_bytes()).await;
        let hidden = exchange(OTHER, &address, request.as_bytes()).await;
        assert!(hidden.contains(" 200 ") && hidden.contains(":true"), "{hidden}");
        for fact in facts {
            assert!(shown.contains(fact) && !hidden.contains(fact), "{fact}: {shown}\n{hidden}");
        }
    }
}
