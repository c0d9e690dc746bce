//! Tests of requests between two nodes, whose connection fails at different moments.

use std::{
    convert::Infallible,
    future::pending,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use crypto::Secret;
use futures_util::{future::join_all, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::{
    body::{Frame, Incoming},
    service::service_fn,
};
use tokio::{
    io::copy_bidirectional,
    join,
    net::{TcpListener, TcpStream},
    sync::{Notify, mpsc, watch},
    task::{JoinHandle, JoinSet},
};

use super::{Channel, SendError};
use crate::{ClusterListener, ClusterSecret, ConnectError, Members, serve};

type Text = Full<Bytes>;

/// A test node that echoes the body of each request. For the path `/wait`, it waits before it
/// responds.
struct TestNode {
    address: String,
    events: Arc<Events>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct Events {
    connections: AtomicUsize,
    /// Notified when a request with the path `/wait` has arrived.
    arrived: Notify,
    /// Signal that lets the test node answer a request with the path `/wait`.
    answer: Notify,
    /// Signal that makes the test node close its connections. The node still accepts new ones.
    close: Notify,
}

impl TestNode {
    async fn start(address: &str) -> Self {
        let tcp = TcpListener::bind(address).await.unwrap();
        let address = tcp.local_addr().unwrap().to_string();
        let events = Arc::new(Events::default());
        let task = tokio::spawn(run(tcp, Arc::clone(&events)));
        Self { address, events, task }
    }

    /// Ends the node as if its process was killed.
    async fn kill(self) -> String {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
        self.address
    }
}

async fn run(tcp: TcpListener, events: Arc<Events>) {
    let (streams, mut accepted) = mpsc::unbounded_channel();
    let (_, members) = watch::channel(Some(Members { secret: secret(), streams }));
    let mut port = pin!(ClusterListener::new(tcp, members, None).run(|error| panic!("{error}")));
    let mut connections = JoinSet::new();
    loop {
        let stream = tokio::select! {
            stream = accepted.recv() => stream.unwrap(),
            () = port.as_mut() => unreachable!(),
        };
        events.connections.fetch_add(1, SeqCst);
        let (events, closing) = (Arc::clone(&events), Arc::clone(&events));
        let service = service_fn(move |request| answer(request, Arc::clone(&events)));
        connections.spawn(async move { serve(stream, service, closing.close.notified()).await });
    }
}

async fn answer(
    request: Request<Incoming>,
    events: Arc<Events>,
) -> Result<Response<Incoming>, Infallible> {
    if request.uri().path() == "/wait" {
        events.arrived.notify_one();
        events.answer.notified().await;
    }
    Ok(Response::new(request.into_body()))
}

fn secret() -> ClusterSecret {
    ClusterSecret::new(&Secret::new([1; 32])).unwrap()
}

fn request(path: &str, body: &'static str) -> Request<Text> {
    Request::post(path).body(Text::from(body)).unwrap()
}

async fn text(response: Result<Response<Incoming>, SendError<Text>>) -> String {
    let body = response.unwrap().into_body().collect().await.unwrap();
    String::from_utf8(body.to_bytes().to_vec()).unwrap()
}

#[tokio::test]
async fn requests_share_a_connection() {
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    let waiting = channel.send(request("/wait", "first"));
    let others = async {
        node.events.arrived.notified().await;
        let others = join_all((0..100).map(|_| channel.send(request("/", "other")))).await;
        for response in others {
            assert_eq!(text(response).await, "other");
        }
        node.events.answer.notify_one();
    };
    assert_eq!(text(join!(waiting, others).0).await, "first");
    assert_eq!(node.events.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn large_bodies_are_streamed() {
    const CHUNK: usize = 64 << 10;
    const CHUNKS: usize = 800;
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    let chunk = |index: usize| Bytes::from(vec![index.to_le_bytes()[0]; CHUNK]);
    let chunks = (0..CHUNKS).map(move |index| Ok::<_, Infallible>(Frame::data(chunk(index))));
    let body = StreamBody::new(stream::iter(chunks));
    let mut body = channel.send(Request::post("/").body(body).unwrap()).await.unwrap().into_body();
    let mut received = 0;
    while let Some(frame) = body.frame().await {
        for byte in frame.unwrap().into_data().unwrap() {
            assert_eq!(byte, (received / CHUNK).to_le_bytes()[0], "at byte {received}");
            received += 1;
        }
    }
    assert_eq!(received, CHUNK * CHUNKS);
}

#[tokio::test]
async fn an_unsent_request_is_returned() {
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    assert_eq!(text(channel.send(request("/", "one")).await).await, "one");

    let address = node.kill().await;
    // The channel learns of the end of its connection.
    let Err(SendError::NotSent { request, source }) = retry_lost(&channel, "two").await else {
        panic!("the node is not there");
    };
    assert!(matches!(*source, ConnectError::Unreachable { .. }), "{source}");

    let _restarted = TestNode::start(&address).await;
    assert_eq!(text(channel.send(*request).await).await, "two");
}

/// Retries a request until its outcome is known. An attempt may use a connection that has closed
/// without being noticed.
async fn retry_lost(
    channel: &Channel<Text>,
    body: &'static str,
) -> Result<Response<Incoming>, SendError<Text>> {
    loop {
        match channel.send(request("/", body)).await {
            Err(SendError::UnknownOutcome { .. }) => {}
            result => return result,
        }
    }
}

#[tokio::test]
async fn a_connection_that_the_node_has_closed_is_replaced() {
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    for connections in 1..=3 {
        assert_eq!(text(channel.send(request("/", "hello")).await).await, "hello");
        assert_eq!(node.events.connections.load(SeqCst), connections);
        node.events.close.notify_waiters();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn a_stopping_node_completes_running_requests() {
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    let running = channel.send(request("/wait", "hello"));
    let stop = async {
        node.events.arrived.notified().await;
        node.events.close.notify_waiters();
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(text(channel.send(request("/", "new")).await).await, "new");
        node.events.answer.notify_one();
    };
    assert_eq!(text(join!(running, stop).0).await, "hello");
    assert_eq!(node.events.connections.load(SeqCst), 2);
}

#[tokio::test]
async fn a_connection_lost_after_the_request_leaves_the_outcome_unknown() {
    let node = TestNode::start("127.0.0.1:0").await;
    let channel = Channel::new(&node.address, secret());
    let events = Arc::clone(&node.events);
    let kill = async {
        events.arrived.notified().await;
        node.kill().await
    };
    let (response, _) = join!(channel.send(request("/wait", "hello")), kill);
    let error = response.unwrap_err();
    assert!(matches!(error, SendError::UnknownOutcome { .. }), "{error}");
}

/// The network drops all packets, so nothing closes the connection.
#[tokio::test]
async fn a_dead_node_is_noticed() {
    let node = TestNode::start("127.0.0.1:0").await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let channel = Channel::new(relay.local_addr().unwrap().to_string(), secret());
    let network = async {
        let (mut client, _) = relay.accept().await.unwrap();
        let mut server = TcpStream::connect(&node.address).await.unwrap();
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut server) => {}
            () = node.events.arrived.notified() => pending().await,
        }
    };
    let begin = Instant::now();
    let error = tokio::select! {
        response = channel.send(request("/wait", "hello")) => response.unwrap_err(),
        () = network => panic!("the connection was closed"),
    };
    assert!(matches!(error, SendError::UnknownOutcome { .. }), "{error}");
    assert!(begin.elapsed() < Duration::from_secs(18), "{:?}", begin.elapsed());
}

#[tokio::test]
async fn waiting_requests_share_a_failed_attempt_to_connect() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let channel = Channel::new(listener.local_addr().unwrap().to_string(), secret());
    let mut attempts = 0;
    let refuse = async {
        loop {
            let (_client, _) = listener.accept().await.unwrap();
            attempts += 1;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let requests = join_all((0..20).map(|_| channel.send(request("/", "hello"))));
    let responses = tokio::select! {
        responses = requests => responses,
        () = refuse => unreachable!(),
    };
    for response in responses {
        assert!(matches!(response, Err(SendError::NotSent { .. })), "{response:?}");
    }
    assert_eq!(attempts, 1);
}

#[tokio::test]
async fn a_slow_attempt_to_connect_outlives_its_request() {
    let node = TestNode::start("127.0.0.1:0").await;
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let channel = Channel::new(relay.local_addr().unwrap().to_string(), secret());
    let (mut client, _) = tokio::select! {
        accepted = relay.accept() => accepted.unwrap(),
        _ = channel.send(request("/", "abandoned")) => panic!("the request has ended"),
    };
    drop(relay);

    let mut server = TcpStream::connect(&node.address).await.unwrap();
    tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    assert_eq!(text(channel.send(request("/", "hello")).await).await, "hello");
}
