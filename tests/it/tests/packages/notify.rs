//! Tests of the notifications to systemd, on a socket of the test.

use std::time::Duration;

use client::InitRequest;
use serde_json::json;
use tempfile::TempDir;
use tokio::{net::UnixDatagram, time::timeout};

use crate::support::{FILE, INMEM, RAFT, TestServer, Variables, cluster_listener, free_address};

const KEEP_ALIVE: &str = "WATCHDOG=1\n";

/// The receiving end of `NOTIFY_SOCKET`.
struct Manager {
    socket: UnixDatagram,
    folder: TempDir,
}

impl Manager {
    fn new() -> Self {
        let folder = TempDir::new().unwrap();
        Self { socket: UnixDatagram::bind(folder.path().join("notify")).unwrap(), folder }
    }

    /// Starts a server that notifies this socket, without waiting for it.
    fn launch(&self, config: &str, listener: &str, mut variables: Variables) -> TestServer {
        variables.push(("NOTIFY_SOCKET", self.folder.path().join("notify").display().to_string()));
        TestServer::launch_at(free_address(), config, listener, variables)
    }

    async fn next(&self) -> String {
        let mut buffer = [0; 256];
        let received = timeout(Duration::from_secs(120), self.socket.recv(&mut buffer)).await;
        let length = received.expect("the server sends no message").unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    }

    /// Skips all messages up to the one with this status line.
    async fn until_status(&self, status: &str) {
        while !self.next().await.ends_with(&format!("STATUS={status}\n")) {}
    }
}

#[tokio::test]
async fn systemd_learns_each_state_of_a_server() {
    let manager = Manager::new();
    let mut server = manager.launch(FILE, "", Variables::new());
    assert_eq!(manager.next().await, "STATUS=starting\n");
    assert_eq!(manager.next().await, "READY=1\nSTATUS=not initialized\n");
    // The client does not retry: a server that is ready must respond.
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    manager.until_status("sealed").await;
    server.unseal(&keys).await;
    manager.until_status("active").await;

    server.signal("HUP");
    assert!(manager.next().await.starts_with("RELOADING=1\nMONOTONIC_USEC="));
    assert_eq!(manager.next().await, "READY=1\n");
    assert!(server.log().contains("configuration reload finished"));

    server.client(Some(&keys.root_token)).write("sys/seal", &json!({})).await.unwrap();
    manager.until_status("sealed").await;

    // After a failed reload, the server is ready with its previous configuration.
    std::fs::write(server.config(), "storage {").unwrap();
    server.signal("HUP");
    assert!(manager.next().await.starts_with("RELOADING=1\n"));
    assert_eq!(manager.next().await, "READY=1\n");

    assert!(server.stop().success());
    assert_eq!(manager.next().await, "STOPPING=1\nSTATUS=stopping\n");
}

#[tokio::test]
async fn the_status_line_shows_a_standby() {
    let (first, _root, keys) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let manager = Manager::new();
    let second = manager.launch(RAFT, &cluster_listener(), Variables::new());
    manager.until_status("not initialized").await;
    let leader = json!({"leader_api_addr": first.url()});
    second.client(None).write("sys/storage/raft/join", &leader).await.unwrap();
    second.client(None).unseal(&keys.keys[0]).await.unwrap();
    manager.until_status("standby").await;
}

#[tokio::test]
async fn a_server_that_is_not_initialized_feeds_the_watchdog() {
    let manager = Manager::new();
    let _server = manager.launch(INMEM, "", vec![("WATCHDOG_USEC", "200000".to_owned())]);
    manager.until_status("not initialized").await;
    for _ in 0..3 {
        assert_eq!(manager.next().await, KEEP_ALIVE);
    }
}

#[tokio::test]
async fn a_missing_socket_causes_one_warning() {
    let folder = TempDir::new().unwrap();
    let missing = folder.path().join("missing").display().to_string();
    let mut server =
        TestServer::launch_at(free_address(), INMEM, "", vec![("NOTIFY_SOCKET", missing)]);
    server.ready().await;
    assert!(server.stop().success());
    assert_eq!(server.log().matches("cannot notify systemd").count(), 1, "{}", server.log());
}
