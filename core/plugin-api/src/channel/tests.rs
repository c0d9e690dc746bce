//! Connects two channels through their ports, and calls objects that the tests control.

use std::{
    future::pending,
    pin::pin,
    task::{Context, Waker},
    time::Duration,
};

use serde_json::json;
use tokio::{runtime::Builder, sync::mpsc};

use super::{transport::TransportObject, *};
use crate::{
    Candidate, Connection, Fingerprint, Member, Membership, MessageReceiver, MessageSender,
    NodeIdentity, PeerService, Secret, Settings, Transport, async_trait,
    channel::transport::RemoteTransport,
};

mod failures;

struct NoProvider;

/// An object that reports the end of its calls, and its own.
struct Watched(mpsc::UnboundedSender<&'static str>);

struct Report(mpsc::UnboundedSender<&'static str>, &'static str);

/// A transport whose connections return what was sent. Each buffers one message.
struct Echo;
struct EchoSender(mpsc::Sender<Bytes>);
struct EchoReceiver(mpsc::Receiver<Bytes>);

/// Passes an object from one side to the other.
fn across(object: impl Object + 'static) -> Remote {
    Ends::new().pass(object)
}

/// Both ends of a channel.
struct Ends {
    server: &'static Channel,
    plugin: &'static Channel,
}

impl Ends {
    fn new() -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_time().build().unwrap();
        let plugin = Channel::of_plugin(&NoProvider, Arc::new(PluginRuntime::new(runtime)));

        let server = Channel::of_server(|text| String::from_utf8_lossy(text).to_uppercase());
        server.pair_with(plugin);
        Self { server, plugin }
    }

    /// Passes an object of the plugin to the server.
    fn pass(&self, object: impl Object + 'static) -> Remote {
        let body = self.plugin.export(Message::default().with_object(object));
        self.server.import(body).take_object().unwrap()
    }
}

fn watched() -> (Remote, mpsc::UnboundedReceiver<&'static str>) {
    let (sender, events) = mpsc::unbounded_channel();
    (across(Watched(sender)), events)
}

async fn connect() -> Connection {
    let object = across(TransportObject(Arc::new(Echo)));
    let transport = RemoteTransport { object, address: String::new() };
    transport.connect(op(), "a:1", &"ab".to_owned()).await.unwrap()
}

/// Starts a future, and drops it while it waits.
fn abandon(future: impl Future) {
    assert!(pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_pending());
}

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

#[tokio::test]
async fn an_abandoned_call_is_cancelled_and_a_dropped_object_is_released() {
    let (remote, mut events) = watched();

    drop(remote.start("wait", Message::default()));
    assert_eq!(events.recv().await, Some("call ended"));

    drop(remote);
    assert_eq!(events.recv().await, Some("dropped"));
}

#[tokio::test]
async fn the_objects_in_an_answer_are_released_if_nobody_takes_them() {
    let (remote, mut events) = watched();

    drop(remote.call("copy", op(), Message::default()).await.unwrap());
    assert_eq!(events.recv().await, Some("dropped"));
}

#[tokio::test]
async fn a_call_ends_at_its_deadline() {
    let (remote, mut events) = watched();

    let call = remote.call("wait", Op::within(Duration::ZERO), Message::default());
    let error = call.await.err().unwrap();
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Timeout, true));
    assert_eq!(events.recv().await, Some("call ended"));
}

#[tokio::test]
async fn errors_and_panics_reach_the_caller() {
    let (remote, _events) = watched();
    let error_of =
        async |method| remote.call(method, op(), Message::default()).await.err().unwrap();

    assert_eq!(error_of("fail").await, Error::new(ErrorKind::Unavailable, "DOWN").maybe_applied());
    assert_eq!(error_of("panic now").await.kind, ErrorKind::Panicked);
    assert_eq!(error_of("panic later").await.kind, ErrorKind::Panicked);

    let late = remote.call_now("wait", Message::default()).err().unwrap();
    assert!(late.message.ends_with("wait must answer at once"), "{late}");
}

#[tokio::test]
async fn a_dropped_receive_loses_no_message() {
    let Connection { peer, mut sender, mut receiver } = connect().await;
    assert_eq!(peer, "ab");

    abandon(receiver.receive());
    sender.send(Bytes::new()).await.unwrap();
    sender.send("second".into()).await.unwrap();
    drop(sender);

    for expected in [Some(Bytes::new()), Some("second".into()), None] {
        assert_eq!(receiver.receive().await.unwrap(), expected);
    }
}

#[tokio::test]
async fn a_dropped_send_arrives_or_breaks_the_connection() {
    let Connection { mut sender, mut receiver, .. } = connect().await;
    sender.send("first".into()).await.unwrap();

    abandon(sender.send("second".into()));
    abandon(sender.send("third".into()));

    assert_eq!(receiver.receive().await.unwrap().unwrap(), "first");
    assert_eq!(receiver.receive().await.unwrap().unwrap(), "second");
    assert!(sender.send("fourth".into()).await.is_err());
}

#[test]
fn values_have_the_json_form_of_the_header() {
    let node = NodeIdentity { id: "a".into(), address: "a:1".into(), fingerprint: "ab".into() };
    let member = Member {
        node,
        leader: false,
        voter: false,
        candidate: Candidate::NonVoter,
        last_contact: Some(Duration::from_millis(1500)),
        last_index: None,
    };

    let expected = json!({
        "node": { "id": "a", "address": "a:1", "fingerprint": "ab" },
        "leader": false,
        "voter": false,
        "candidate": "non_voter",
        "last_contact": { "secs": 1, "nanos": 500_000_000 },
        "last_index": null,
    });
    assert_eq!(json!(member), expected);
    assert_eq!(json!([Membership::None, Membership::Removed]), json!(["none", "removed"]));
    assert_eq!(json!(crate::Progress::default()), json!({"term": 0, "committed": 0, "applied": 0}));
}

impl Object for Watched {
    fn call(self: Arc<Self>, method: &str, _: Op, _: Received) -> Result<Reply> {
        let report = Report(self.0.clone(), "call ended");
        let copy = || Message::default().with_object(Self(self.0.clone()));

        match method {
            "copy" => {
                std::mem::forget(report);
                Ok(Reply::Now(copy()))
            }
            "wait" => Ok(Reply::later(async move {
                let _report = report;
                pending().await
            })),
            "fail" => Err(Error::new(ErrorKind::Unavailable, "down").maybe_applied()),
            "panic later" => Ok(Reply::later(async { panic!("later") })),
            _ => panic!("now"),
        }
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.0.send("dropped").ok();
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        self.0.send(self.1).ok();
    }
}

#[async_trait]
impl Provider for NoProvider {
    fn name(&self) -> &str {
        "none"
    }

    async fn open(&self, _: Settings) -> Result<Opened> {
        Ok(Opened::default())
    }
}

#[async_trait]
impl Transport for Echo {
    fn address(&self) -> &str {
        ""
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        Err(Error::unsupported("a key"))
    }

    fn start(&self, _: &Secret<Vec<u8>>, _: Arc<dyn PeerService>) -> Result<Fingerprint> {
        Err(Error::unsupported("a start"))
    }

    async fn connect(&self, _: Op, _: &str, peer: &Fingerprint) -> Result<Connection> {
        let (sender, receiver) = mpsc::channel(1);
        let sender = Box::new(EchoSender(sender));
        Ok(Connection { peer: peer.clone(), sender, receiver: Box::new(EchoReceiver(receiver)) })
    }
}

#[async_trait]
impl MessageSender for EchoSender {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        self.0.send(message).await.map_err(|_| Error::new(ErrorKind::Unavailable, "closed"))
    }
}

#[async_trait]
impl MessageReceiver for EchoReceiver {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        Ok(self.0.recv().await)
    }
}
