//! Tests of the limits for size and time, of proxies, addresses and shutdown.

use std::time::{Duration, Instant};

use config::{Address, Bind, ForwardedFor, HttpTimeouts, RequestLimits, UnixSocket, network};
use node::Node;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{
    Fixture, HealthState, Listener, ListenerSettings, SNAPSHOT, SharedState, TEST_TIMEOUT, active,
    fixture, fixtures::initialize,
};

async fn limited(limits: RequestLimits) -> Fixture {
    fixture(HealthState::Active, ListenerSettings { limits, ..ListenerSettings::default() }).await
}

async fn timed(timeouts: HttpTimeouts) -> Fixture {
    fixture(HealthState::Active, ListenerSettings { timeouts, ..ListenerSettings::default() }).await
}

#[tokio::test]
async fn body_size_is_limited() {
    let fixture = limited(RequestLimits { max_request_size: 100, ..RequestLimits::DEFAULT }).await;
    let body = |n: usize| format!("{{\"a\":\"{}\"}}", "x".repeat(n - 8));
    fixture.check_body("PUT /v1/kv/a", &body(100), 200, "xxx").await;
    let got = fixture.request("PUT /v1/kv/a", &[], &body(101)).await;
    assert_eq!(
        (got.status, got.body.as_str()),
        (
            413,
            "{\"errors\":[\"http: request body too large; max_request_size of the listener sets the limit\"]}\n"
        )
    );
    assert!(got.head.contains("connection: close"), "{}", got.head);
    fixture.check_body("PUT /v1/sys/init", &body(101), 413, "too large").await;
    let chunks = format!(
        "PUT /v1/kv/x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n{}",
        format!("32\r\n{}\r\n", "x".repeat(50)).repeat(3)
    );
    let got = fixture.raw(chunks.as_bytes()).await;
    assert!(got.starts_with("HTTP/1.1 413"), "{got}");
}

/// Checks that snapshot archives may exceed the request size limit, and that the server checks the
/// token before it reads an archive.
#[tokio::test]
async fn archives_may_exceed_the_size_limit() {
    let fixture = limited(RequestLimits { max_request_size: 100, ..RequestLimits::DEFAULT }).await;
    fixture.check_archives(300_000).await;
    let head = format!("POST /v1/{SNAPSHOT} HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n");
    let got = fixture.raw(head.as_bytes()).await;
    assert!(got.starts_with("HTTP/1.1 403"), "{got}");
}

#[tokio::test]
async fn the_size_of_a_token_is_limited() {
    let limits = RequestLimits { max_token_header_size: 3, ..RequestLimits::DEFAULT };
    let fixture = limited(limits).await;
    for (token, is_too_long) in [("abc", false), ("abcd", true)] {
        let request = format!(
            "GET /v1/kv/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\nX-Vault-Token: {token}\r\n\r\n"
        );
        let got = fixture.raw(request.as_bytes()).await;
        assert_eq!(got.contains("max_token_header_size"), is_too_long, "{got}");
    }
}

#[tokio::test]
async fn json_complexity_is_limited() {
    let limits = RequestLimits {
        max_request_json_strings: 6,
        max_request_json_memory: 2000,
        ..RequestLimits::DEFAULT
    };
    let fixture = limited(limits).await;
    let many = r#"{"a":"b","c":"d","e":"f","g":"h"}"#;
    let refusal = "refused JSON input due to high complexity: exceeded maximum";
    fixture.check_body("PUT /v1/kv/a", many, 400, refusal).await;
    fixture.check_body("PUT /v1/sys/init", many, 400, refusal).await;
    fixture.check_body("PUT /v1/sys/unseal", many, 400, refusal).await;
}

#[tokio::test]
async fn long_request_lines_and_headers() {
    let fixture = active().await;
    let long = format!("GET /v1/kv/{}", "p".repeat(40_000));
    fixture.check_body(&long, "", 200, "ppp").await;
    // The server closes the connection without reading the rest. This can reset the connection, and
    // the response is lost.
    let big = format!("GET /v1/kv/a HTTP/1.1\r\nhost: x\r\nx-big: {}", "y".repeat(2_000_000));
    let got = fixture.raw(big.as_bytes()).await;
    assert!(got.is_empty() || got.starts_with("HTTP/1.1 431"), "{got}");

    let complete = |bytes: usize| format!("{}\r\nconnection: close\r\n\r\n", &big[..bytes]);
    assert!(fixture.raw(complete(63 << 10).as_bytes()).await.starts_with("HTTP/1.1 200"));
    let got = fixture.raw(complete(64 << 10).as_bytes()).await;
    assert!(got.is_empty() || got.starts_with("HTTP/1.1 431"), "{got:.40}");

    let many: Vec<_> = (0..200).map(|n| format!("x-{n}: y")).collect();
    let many: Vec<_> = many.iter().map(String::as_str).collect();
    assert_eq!(fixture.request("GET /v1/kv/a", &many, "").await.status, 431);
}

#[tokio::test]
async fn request_continues_after_its_time_limit() {
    let limits =
        RequestLimits { max_request_duration: Duration::from_millis(50), ..RequestLimits::DEFAULT };
    let fixture = limited(limits).await;
    fixture.check_body("GET /v1/slow", "", 409, "took longer than 50ms").await;
    assert!(fixture.blocker.done.lock().is_empty());
    assert_eq!(fixture.blocker.release_and_wait().await.as_deref(), Some("request"));
}

#[tokio::test]
async fn request_continues_after_the_client_disconnects() {
    let fixture = limited(RequestLimits::DEFAULT).await;
    let mut stream = fixture.connect().await;
    stream.write_all(b"GET /v1/slow HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    fixture.blocker.wait_until_begun().await;
    drop(stream);
    assert_eq!(fixture.blocker.release_and_wait().await.as_deref(), Some("request"));
}

/// Sends a request, closes its connection during the storage write, and waits until `is_done`
/// returns true.
async fn disconnect_during_write(
    fixture: &Fixture,
    path: &str,
    body: &str,
    is_done: impl Fn(&Node) -> bool,
) {
    fixture.storage.wait_at_next_batch();
    let mut stream = fixture.connect().await;
    let head = format!("PUT /v1/{path} HTTP/1.1\r\nHost: a\r\nContent-Length:");
    let request = format!("{head} {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    fixture.blocker.wait_until_begun().await;
    drop(stream);
    assert!(!is_done(&fixture.node), "{path}");
    fixture.blocker.release();
    let done = async {
        while !is_done(&fixture.node) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, done).await.unwrap();
}

#[tokio::test]
async fn init_and_unseal_continue_after_the_client_disconnects() {
    let uninitialized = || fixture(HealthState::Uninitialized, ListenerSettings::default());
    let init = r#"{"secret_shares":1,"secret_threshold":1}"#;
    disconnect_during_write(&uninitialized().await, "sys/init", init, Node::is_initialized).await;
    let sealed = uninitialized().await;
    let key = hex::encode(initialize(&sealed.node).await.unseal_keys[0].expose());
    let unseal = format!("{{\"key\":\"{key}\"}}");
    let is_active = |node: &Node| node.health().state == HealthState::Active;
    disconnect_during_write(&sealed, "sys/unseal", &unseal, is_active).await;
}

#[tokio::test]
async fn slow_clients_are_disconnected() {
    let short = Some(Duration::from_millis(200));
    let fixture = timed(HttpTimeouts { read_header: short, ..HttpTimeouts::NONE }).await;
    let start = Instant::now();
    assert_eq!(fixture.raw(b"GET /v1/sys/init HTT").await, "");
    assert!(start.elapsed() < Duration::from_secs(3));
    let fixture = timed(HttpTimeouts { read: short, ..HttpTimeouts::NONE }).await;
    let got = fixture.raw(b"PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{").await;
    assert!(got.starts_with("HTTP/1.1 408"), "{got}");
    let fixture = timed(HttpTimeouts { idle: short, ..HttpTimeouts::NONE }).await;
    let got = fixture.raw(b"GET /v1/sys/init HTTP/1.1\r\nHost: a\r\n\r\n").await;
    assert!(got.starts_with("HTTP/1.1 200"), "{got}");
}

#[tokio::test]
async fn client_address_comes_from_authorized_proxies() {
    let forwarded_for = Some(ForwardedFor {
        authorized: vec![network::parse("127.0.0.0/8").unwrap()],
        hop_skips: 0,
        reject_not_present: true,
        reject_not_authorized: true,
    });
    let fixture = fixture(
        HealthState::Active,
        ListenerSettings { forwarded_for, ..ListenerSettings::default() },
    )
    .await;
    let got = fixture.request("GET /v1/kv/a", &["x-forwarded-for: 1.2.3.4"], "").await;
    assert!(got.body.contains("\"client\":\"1.2.3.4\""), "{}", got.body);
    fixture.check_body("GET /v1/kv/a", "", 400, "missing x-forwarded-for").await;
}

#[tokio::test]
async fn unusable_listener_addresses() {
    let fixture = active().await;
    for (address, want) in [
        (fixture.server.address().to_string(), "another process uses this address"),
        ("203.0.113.1:8200".to_owned(), "to an address of this machine"),
        ("nonsense.invalid:8200".to_owned(), "cannot listen on nonsense.invalid:8200"),
    ] {
        let bind = Bind::Tcp(Address::parse(&address).unwrap());
        let settings = ListenerSettings { bind, ..ListenerSettings::default() };
        let text =
            Listener::bind(settings, SharedState::default()).await.err().unwrap().to_string();
        assert!(text.contains(want), "{text}");
    }
}

#[tokio::test]
async fn unix_sockets() {
    let dir = tempfile::TempDir::new().unwrap();
    let path = dir.path().join("socket");
    let socket = |user| UnixSocket { path: path.clone(), mode: Some(0o600), user, group: None };
    let bind = |user: Option<&str>| {
        let bind = Bind::Unix(socket(user.map(str::to_owned)));
        Listener::bind(
            ListenerSettings { bind, ..ListenerSettings::default() },
            SharedState::default(),
        )
    };
    let text = bind(Some("no-such-user")).await.err().unwrap().to_string();
    assert!(text.contains("is not in /etc/passwd"), "{text}");
    drop(bind(None).await.unwrap());
    let node = active().await.node;
    let _server = bind(None).await.unwrap().serve(node);
    let mut stream = tokio::net::UnixStream::connect(&path).await.unwrap();
    stream.write_all(b"GET /v1/sys/init HTTP/1.0\r\n\r\n").await.unwrap();
    let mut out = String::new();
    stream.read_to_string(&mut out).await.unwrap();
    assert!(out.starts_with("HTTP/1.0 200"), "{out}");
}

#[tokio::test]
async fn shutdown_waits_for_running_requests() {
    let fixture = active().await;
    let mut stream = fixture.connect().await;
    let mut idle = fixture.connect().await;
    idle.write_all(b"GET /v1/sys/init HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    stream.write_all(b"GET /v1/slow HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    fixture.blocker.wait_until_begun().await;
    let (address, blocker) = (fixture.server.address(), fixture.blocker);
    // `join!` polls the shutdown first, so the request ends while the server shuts down.
    let (ended, ()) =
        tokio::join!(fixture.server.shutdown(Duration::from_secs(5)), async { blocker.release() });
    assert!(ended);
    let mut out = String::new();
    stream.read_to_string(&mut out).await.unwrap();
    assert!(out.starts_with("HTTP/1.1 200"), "{out}");
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
}

#[tokio::test]
async fn shutdown_does_not_wait_for_idle_clients() {
    let fixture = timed(HttpTimeouts::NONE).await;
    let _silent = fixture.connect().await;
    let mut half = fixture.connect().await;
    half.write_all(b"GET /v1/sys/init HT").await.unwrap();
    // Connections are accepted in order, so this response shows that the earlier ones were
    // accepted.
    fixture.check_body("GET /v1/sys/init", "", 200, "initialized").await;
    // A shutdown that waited for the idle connection would outlast the test.
    let shutdown = fixture.server.shutdown(TEST_TIMEOUT * 2);
    assert!(tokio::time::timeout(TEST_TIMEOUT, shutdown).await.unwrap());
}

#[tokio::test]
async fn half_closed_connection_gets_its_response() {
    let fixture = active().await;
    let mut stream = fixture.connect().await;
    stream.write_all(b"GET /v1/slow HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    fixture.blocker.wait_until_begun().await;
    stream.shutdown().await.unwrap();
    fixture.blocker.release();
    let mut out = String::new();
    stream.read_to_string(&mut out).await.unwrap();
    assert!(out.starts_with("HTTP/1.1 200"), "{out}");
}
