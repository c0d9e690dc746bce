//! Tests of the HTTP layer over real sockets, with a node that stores its data in memory.

use std::{
    io::{Seek, Write},
    sync::Arc,
    time::Duration,
};

use config::{Address, Bind};
use logical::{BinaryBody, Code, Error, Operation, Request, Response};
use node::{ExpectedInput, HealthState, Node};
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Semaphore,
};

use crate::{
    BuildInfo, ClusterPort, Connections, Listener, ListenerSettings, MemoryBudget, Server,
    SharedState,
};

mod engines;
mod exchanges;
mod fixtures;
mod limits;
mod overload;
mod probes;
mod secure;
mod standby;
#[cfg(feature = "ui")]
mod web_ui;

use fixtures::SlowStorage;

/// Maximum time that a test waits for an expected event.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);
const SNAPSHOT: &str = "sys/storage/raft/snapshot";
/// Path of a simulated endpoint that takes a binary body and named headers.
pub(crate) const BINARY_PATH: &str = "pki/ocsp";

pub(crate) fn binary_endpoint() -> ExpectedInput {
    let body = BinaryBody { media_type: "application/ocsp-request", bytes_max: 1 << 20 };
    let headers = ["Authorization", "If-Match", "X-Vault-Token"].map(str::to_owned).into();
    ExpectedInput { body: Some(body), headers }
}

/// Test handler that returns the decoded request as the response. While the node is not active, the
/// node handles requests itself.
pub(crate) struct Echo {
    pub(crate) node: Arc<Node>,
    pub(crate) blocker: Arc<Blocker>,
}

/// Blocks operations, such as requests or storage writes, until the test releases them.
#[derive(Debug)]
pub(crate) struct Blocker {
    begun: Semaphore,
    may_end: Semaphore,
    ended: Semaphore,
    /// Names of the test's blocked operations that have ended.
    done: Mutex<Vec<String>>,
}

impl Default for Blocker {
    fn default() -> Self {
        let [begun, may_end, ended] = std::array::from_fn(|_| Semaphore::new(0));
        Self { begun, may_end, ended, done: Mutex::default() }
    }
}

impl Blocker {
    async fn block(&self, name: &str) {
        self.begun.add_permits(1);
        take(&self.may_end).await;
        self.done.lock().push(name.to_owned());
        self.ended.add_permits(1);
    }

    /// Waits until an operation that the test blocks has begun.
    async fn wait_until_begun(&self) {
        take(&self.begun).await;
    }

    /// Lets one operation continue that the test has blocked.
    fn release(&self) {
        self.may_end.add_permits(1);
    }

    /// Lets one blocked operation continue, waits for its end and returns its name.
    async fn release_and_wait(&self) -> Option<String> {
        self.release();
        take(&self.ended).await;
        self.done.lock().pop()
    }
}

async fn take(semaphore: &Semaphore) {
    tokio::time::timeout(TEST_TIMEOUT, semaphore.acquire()).await.unwrap().unwrap().forget();
}

impl Echo {
    pub(crate) async fn handle(&self, request: Request) -> Result<Response, Error> {
        match request.path.as_str() {
            "denied" => return Err(Error::no_token()),
            "missing" => return Ok(Response::none()),
            "large" => {
                let response = Response::json(json!({"a": "x".repeat(100_000)}));
                return Ok(Response { is_repeatable: request.operation.reads(), ..response });
            }
            "slow" => self.blocker.block("request").await,
            SNAPSHOT => return snapshot(request).await,
            path if path.starts_with("sys/ha-status") || path == "sys/step-down" => {
                return self.node.handle(request).await;
            }
            "standby" => return Err(Error::new(Code::Standby, "Vault is in standby mode")),
            _ if self.node.health().state != HealthState::Active => {
                return self.node.handle(request).await;
            }
            BINARY_PATH => {
                let chain: Vec<_> = request.peer.certificates.iter().map(hex::encode).collect();
                return Ok(Response::json(json!({
                    "body": request.body.map(hex::encode),
                    "certificates": chain,
                    "data": request.data,
                    "headers": request.headers,
                    "serial": request.peer.certificate_serial,
                })));
            }
            _ if request.operation == Operation::Delete => return Ok(Response::none()),
            _ => {}
        }
        Ok(Response::json(json!({
            "path": request.path,
            "operation": request.operation.name(),
            "token": request.token.as_ref().map(|token| token.expose().clone()),
            "client": request.peer.address.ip().to_string(),
            "serial": request.peer.certificate_serial,
            "data": request.data,
        })))
    }
}

/// Simulates the snapshot endpoint: returns an archive of 200,000 bytes, or receives an archive and
/// returns its size. Refuses a client without a token before any transfer.
async fn snapshot(request: Request) -> Result<Response, Error> {
    if request.token.is_none() {
        return Err(Error::no_token());
    }
    let Some(upload) = request.upload else {
        let mut file = node::temporary_file().unwrap();
        file.write_all(&[b'x'; 200_000]).unwrap();
        file.rewind().unwrap();
        return Ok(Response { archive: Some(Arc::new(file)), ..Response::none() });
    };
    let bytes = upload.file().await?.metadata().unwrap().len();
    Ok(Response::json(json!({ "bytes": bytes })))
}

struct Fixture {
    server: Server,
    blocker: Arc<Blocker>,
    storage: Arc<SlowStorage>,
    node: Arc<Node>,
    /// Cluster port of the test node, if there are other nodes.
    cluster_port: Option<(ClusterPort, Server)>,
}

async fn fixture(state: HealthState, settings: ListenerSettings) -> Fixture {
    fixture_with(state, settings, |_| ()).await
}

/// Starts an active node with the default listener settings.
async fn active() -> Fixture {
    fixture(HealthState::Active, ListenerSettings::default()).await
}

async fn fixture_with(
    state: HealthState,
    settings: ListenerSettings,
    change: impl FnOnce(&mut SharedState),
) -> Fixture {
    let address = Address { host: "127.0.0.1".to_owned(), port: 0 };
    let settings = ListenerSettings { bind: Bind::Tcp(address), ..settings };
    let build = BuildInfo { version: "1.2.3".into(), ..BuildInfo::default() };
    let mut shared = SharedState { build, ..SharedState::default() };
    change(&mut shared);
    let blocker = Arc::clone(&shared.blocker);
    let storage = SlowStorage::new(Arc::clone(&blocker));
    let node = fixtures::node_in(state, Arc::clone(&storage)).await;
    let listener = Listener::bind(settings, shared).await.unwrap();
    let server = listener.serve(Arc::clone(&node));
    Fixture { server, blocker, storage, node, cluster_port: None }
}

impl Fixture {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.server.address()).await.unwrap()
    }

    /// Sends raw bytes on a new connection and returns everything that the server sends until the
    /// connection closes.
    async fn raw(&self, bytes: &[u8]) -> String {
        let mut stream = self.connect().await;
        stream.write_all(bytes).await.unwrap();
        let mut out = Vec::new();
        // The server may reset the connection after its response. The response was received all the
        // same.
        let _ = stream.read_to_end(&mut out).await;
        String::from_utf8_lossy(&out).into_owned()
    }

    /// Sends a request and returns its response. `line` has the form `METHOD /path`, and each
    /// header the form `name: value`.
    async fn request(&self, line: &str, headers: &[&str], body: &str) -> Reply {
        let mut head = format!("{line} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n");
        for header in headers {
            head.push_str(header);
            head.push_str("\r\n");
        }
        if !body.is_empty() {
            head.push_str(&format!("content-length: {}\r\n", body.len()));
        }
        let text = self.raw(format!("{head}\r\n{body}").as_bytes()).await;
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Reply { status, head: head.to_ascii_lowercase(), body: body.to_owned() }
    }

    async fn check(&self, line: &str, status: u16, body: &str) {
        let got = self.request(line, &[], "").await;
        assert_eq!((got.status, got.body.as_str()), (status, body), "{line}");
    }

    /// Checks the upload of a snapshot archive of the given size, and the download of another
    /// archive.
    async fn check_archives(&self, bytes: usize) {
        let (line, token) = (format!("/v1/{SNAPSHOT}"), ["x-vault-token: s.t"]);
        let got = self.request(&format!("POST {line}"), &token, &"x".repeat(bytes)).await;
        assert_eq!(got.status, 200, "{}", got.body);
        assert!(got.body.contains(&format!("\"bytes\":{bytes}")), "{}", got.body);
        let got = self.request(&format!("GET {line}"), &token, "").await;
        assert_eq!((got.status, got.body.len()), (200, 200_000), "{}", got.head);
        assert!(got.head.contains("content-type: application/gzip"), "{}", got.head);
    }

    async fn check_body(&self, line: &str, sent: &str, status: u16, part: &str) {
        let got = self.request(line, &[], sent).await;
        assert_eq!(got.status, status, "{line} {sent}: {}", got.body);
        assert!(got.body.contains(part), "{line} {sent}: {}", got.body);
    }
}

struct Reply {
    status: u16,
    head: String,
    body: String,
}
