//! Test of a node that vanishes without closing its connections. It needs Linux's socket filters.

use std::{
    future::pending,
    time::{Duration, Instant},
};

use plugin_api::ErrorKind;
use socket2::{SockFilter, SockRef};
use tokio::{
    io::copy_bidirectional,
    join,
    net::{TcpListener, TcpStream},
    sync::oneshot,
    task::yield_now,
    time::timeout,
};

use super::{TIMEOUT, TestNode, message};

/// Lets a socket ignore all packets, and acknowledge none.
fn drop_packets(socket: SockRef<'_>) -> std::io::Result<()> {
    // This is `BPF_RET` with the value 0.
    socket.attach_filter(&[SockFilter::new(6, 0, 0, 0)])
}

/// Connects to a node through a network that then drops all packets, so that nothing closes the
/// connection. Returns the time until the client notices this.
async fn time_to_notice(sends: bool) -> Duration {
    let node = TestNode::start().await;
    let (fingerprint, _connections) = node.open_storage();
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = relay.local_addr().unwrap().to_string();
    let (cut, is_cut) = oneshot::channel();
    let network = async {
        let (mut client, _) = relay.accept().await.unwrap();
        let mut server = TcpStream::connect(&node.address).await.unwrap();
        tokio::select! {
            _ = copy_bidirectional(&mut client, &mut server) => panic!("the connection was closed"),
            _ = is_cut => {}
        }
        drop_packets(SockRef::from(&client)).unwrap();
        pending::<()>().await
    };
    let client = async {
        let mut connection = node.connect(&address, &fingerprint).await.unwrap();
        cut.send(()).unwrap();
        yield_now().await;
        let begin = Instant::now();
        if sends {
            connection.sender.send(message(6)).await.unwrap();
        }
        let error = connection.receiver.receive().await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unavailable);
        begin.elapsed()
    };
    tokio::select! {
        time = timeout(2 * TIMEOUT, client) => time.unwrap(),
        () = network => unreachable!(),
    }
}

#[tokio::test]
async fn a_vanished_node_is_noticed() {
    if drop_packets(SockRef::from(&TcpListener::bind("127.0.0.1:0").await.unwrap())).is_err() {
        return testkit::skip("only root can put a filter on a TCP socket");
    }
    let (idle, busy) = join!(time_to_notice(false), time_to_notice(true));
    for time in [idle, busy] {
        assert!(time > Duration::from_secs(8) && time < Duration::from_secs(18), "{time:?}");
    }
}
