//! Tests that clients which use up connections or memory, or never read, do not block other
//! clients.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use config::{HttpTimeouts, RequestLimits};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    task::JoinSet,
    time::timeout,
};

use super::{
    Connections, Fixture, HealthState, ListenerSettings, MemoryBudget, TEST_TIMEOUT, fixture_with,
};

/// Limit of open files that allows 8 connections.
const OPEN_FILES: u64 = 16;
const CONNECTIONS: usize = 8;
const READ: &[u8] = b"GET /v1/sys/init HTTP/1.1\r\nHost: a\r\n\r\n";

async fn with_few_connections() -> Fixture {
    let connections = Arc::new(Connections::for_open_files(OPEN_FILES));
    fixture_with(HealthState::Active, ListenerSettings::default(), |shared| {
        shared.connections = connections
    })
    .await
}

/// Connects to the server from another loopback address.
async fn connect_from(fixture: &Fixture, address: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::new(address.parse().unwrap(), 0)).unwrap();
    socket.connect(fixture.server.address()).await.unwrap()
}

/// Sends a request and returns the beginning of its response.
async fn send(stream: &mut TcpStream, request: &[u8]) -> String {
    stream.write_all(request).await.unwrap();
    let mut buffer = [0; 1024];
    let count = timeout(TEST_TIMEOUT, stream.read(&mut buffer)).await.unwrap().unwrap();
    String::from_utf8_lossy(&buffer[..count]).into_owned()
}

#[tokio::test]
async fn idle_connections_are_closed_for_new_clients() {
    let fixture = with_few_connections().await;
    let mut idle = Vec::new();
    for _ in 0..3 * CONNECTIONS {
        let mut stream = fixture.connect().await;
        assert!(send(&mut stream, READ).await.starts_with("HTTP/1.1 200"));
        idle.push(stream);
    }
    // The first connection has been idle for the longest time.
    assert_eq!(timeout(TEST_TIMEOUT, idle[0].read(&mut [0; 9])).await.unwrap().unwrap_or(0), 0);
}

#[tokio::test]
async fn incomplete_requests_do_not_block_new_clients() {
    let fixture = with_few_connections().await;
    let mut silent = Vec::new();
    for n in 0..3 * CONNECTIONS {
        let mut stream = fixture.connect().await;
        let part: &[u8] = match n % 3 {
            0 => b"",
            1 => b"GET /v1/sys/in",
            _ => b"PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{",
        };
        stream.write_all(part).await.unwrap();
        silent.push(stream);
    }
    fixture.check("GET /v1/sys/init", 200, "{\"initialized\":true}\n").await;
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
async fn client_with_many_connections_displaces_only_its_own() {
    let fixture = with_few_connections().await;
    let mut other = connect_from(&fixture, "127.0.0.2").await;
    assert!(send(&mut other, READ).await.starts_with("HTTP/1.1 200"));
    let mut working = fixture.connect().await;
    working.write_all(b"GET /v1/slow HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    fixture.blocker.wait_until_begun().await;
    let mut many = Vec::new();
    for _ in 0..3 * CONNECTIONS {
        many.push(fixture.connect().await);
    }
    fixture.check("GET /v1/sys/init", 200, "{\"initialized\":true}\n").await;
    assert!(send(&mut other, READ).await.starts_with("HTTP/1.1 200"));
    fixture.blocker.release();
    assert!(send(&mut working, b"").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
async fn large_bodies_do_not_block_small_requests() {
    const SIZE: usize = 1 << 20;
    let limits = RequestLimits {
        max_request_size: SIZE as u64,
        max_request_json_memory: SIZE as u64,
        ..RequestLimits::DEFAULT
    };
    let memory = Arc::new(MemoryBudget::for_requests([&limits]));
    let settings = ListenerSettings { limits, ..ListenerSettings::default() };
    let fixture =
        fixture_with(HealthState::Active, settings, |shared| shared.memory = memory).await;
    let head = format!("PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: {SIZE}\r\n\r\n");
    let part = [head.as_bytes(), &vec![b' '; SIZE - 1]].concat();
    let mut unfinished = JoinSet::new();
    for _ in 0..8 {
        let (mut stream, part) = (fixture.connect().await, part.clone());
        unfinished.spawn(async move {
            // The server does not read a rejected body to its end, so the write can fail.
            let _ = stream.write_all(&part).await;
            let mut buffer = vec![0; 1024];
            let count = stream.read(&mut buffer).await.unwrap_or_default();
            String::from_utf8_lossy(&buffer[..count]).into_owned()
        });
    }
    let refusal = timeout(TEST_TIMEOUT, unfinished.join_next()).await.unwrap().unwrap().unwrap();
    assert!(refusal.starts_with("HTTP/1.1 503") && refusal.contains("retry-after"), "{refusal}");
    fixture.check_body("PUT /v1/kv/a", "{\"a\":1}", 200, "\"a\":1").await;
    let large = format!("{{\"a\":\"{}\"}}", "x".repeat(SIZE / 2));
    let mut other = connect_from(&fixture, "127.0.0.2").await;
    let head =
        format!("PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", large.len());
    assert!(send(&mut other, (head + &large).as_bytes()).await.starts_with("HTTP/1.1 200"));
    // The server releases the memory when the clients disconnect.
    drop(unfinished);
    let freed = async {
        while fixture.request("PUT /v1/kv/a", &[], &large).await.status != 200 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TEST_TIMEOUT, freed).await.unwrap();
}

#[tokio::test]
async fn client_that_does_not_read_is_dropped() {
    let timeouts = HttpTimeouts { write: Some(Duration::from_millis(200)), ..HttpTimeouts::NONE };
    let fixture = super::fixture(
        HealthState::Active,
        ListenerSettings { timeouts, ..ListenerSettings::default() },
    )
    .await;
    let mut stream = fixture.connect().await;
    // The response must exceed the socket buffers of the operating system.
    let body = format!("{{\"a\":\"{}\"}}", "x".repeat(30 << 20));
    let head =
        format!("PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all((head + &body).as_bytes()).await.unwrap();
    timeout(TEST_TIMEOUT, stream.peek(&mut [0])).await.unwrap().unwrap();
    // During a shutdown, the server waits until clients have received their responses.
    assert!(fixture.server.shutdown(TEST_TIMEOUT).await, "a connection stays open");
}
