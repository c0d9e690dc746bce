//! Tests of connections between two nodes of a clustered storage.

#[cfg(target_os = "linux")]
mod vanished;

use std::{future::ready, sync::Arc, time::Duration};

use plugin_api::{Bytes, Connection, ErrorKind, Secret, Transport, transport::MESSAGE_BYTES_MAX};
use tokio::{join, sync::mpsc, task::yield_now, time::timeout};

use super::{Service, TIMEOUT, TestNode};

/// Returns a test node, and both ends of a connection from this node to itself.
async fn connected() -> (TestNode, Connection, Connection) {
    let node = TestNode::start().await;
    let (fingerprint, mut connections) = node.open_storage();
    let client = node.connect(&node.address, &fingerprint).await.unwrap();
    let server = connections.recv().await.unwrap();
    (node, client, server)
}

#[tokio::test]
async fn both_nodes_know_the_key_of_the_other() {
    let (one, other) = (TestNode::start().await, TestNode::start().await);
    let (one_fingerprint, _connections) = one.open_storage();
    let (other_fingerprint, mut connections) = other.open_storage();
    let client = one.connect(&other.address, &other_fingerprint).await.unwrap();
    let server = connections.recv().await.unwrap();
    assert_eq!((client.peer, server.peer), (other_fingerprint, one_fingerprint.clone()));
    assert!(one_fingerprint.len() == 64 && one_fingerprint.bytes().all(|b| b.is_ascii_hexdigit()));
}

#[tokio::test]
async fn a_key_keeps_its_fingerprint() {
    let node = TestNode::start().await;
    let (service, _connections) = mpsc::unbounded_channel();
    let service = Arc::new(Service(service));
    let key = node.transport.generate_key().unwrap();
    let fingerprint = node.transport.start(&key, service.clone()).unwrap();
    let again = TestNode::start().await.transport.start(&key, service.clone()).unwrap();
    assert_eq!(again, fingerprint);
    let error = node.transport.start(&Secret::new(vec![1; 100]), service).unwrap_err();
    assert_eq!(error.kind, ErrorKind::Corrupt);
}

#[tokio::test]
async fn a_node_with_another_key_is_refused() {
    let (one, other) = (TestNode::start().await, TestNode::start().await);
    let (fingerprint, _connections) = one.open_storage();
    let (found, _connections) = other.open_storage();
    let error = one.connect(&other.address, &fingerprint).await.err().unwrap();
    assert_eq!((error.kind, error.retryable), (ErrorKind::PermissionDenied, false));
    for part in [&other.address, &fingerprint, &found, "remove the node from the cluster"] {
        assert!(error.message.contains(part), "{error}");
    }
}

/// Returns a test message whose length and content depend on `number`.
fn message(number: usize) -> Bytes {
    let length = match number {
        1 => MESSAGE_BYTES_MAX,
        _ if number.is_multiple_of(100) => 1_500_000,
        _ => number % 7 * 50,
    };
    Bytes::from(vec![number.to_le_bytes()[0]; length])
}

/// Sends and receives test messages on a connection at the same time, and checks the received ones.
async fn exchange(connection: &mut Connection) {
    const MESSAGES: usize = 2000;
    let Connection { sender, receiver, .. } = connection;
    let sending = async {
        for number in 0..MESSAGES {
            sender.send(message(number)).await.unwrap();
        }
    };
    let receiving = async {
        for number in 0..MESSAGES {
            let received = receiver.receive().await.unwrap().unwrap();
            assert!(received == message(number), "message {number}");
        }
    };
    join!(sending, receiving);
}

#[tokio::test]
async fn messages_arrive_in_order_in_both_directions() {
    let (_node, mut client, mut server) = connected().await;
    join!(exchange(&mut client), exchange(&mut server));
    drop(client);
    assert_eq!(server.receiver.receive().await.unwrap(), None);
    assert!(server.receiver.receive().await.unwrap().is_none());
}

#[tokio::test]
async fn no_message_is_lost_if_receiving_is_cancelled() {
    let (_node, mut client, mut server) = connected().await;
    let sending = async {
        for number in 0..300 {
            client.sender.send(message(number)).await.unwrap();
            yield_now().await;
        }
    };
    let receiving = async {
        let mut cancelled = 0;
        for number in 0..300 {
            let received = loop {
                tokio::select! {
                    biased;
                    received = server.receiver.receive() => break received.unwrap().unwrap(),
                    () = ready(()) => cancelled += 1,
                }
                yield_now().await;
            };
            assert!(received == message(number), "message {number}");
        }
        assert!(cancelled > 50, "{cancelled}");
    };
    join!(sending, receiving);
}

#[tokio::test]
async fn a_connection_is_unusable_after_a_cancelled_message() {
    let (_node, mut client, mut server) = connected().await;
    let too_long = client.sender.send(vec![0; MESSAGE_BYTES_MAX + 1].into()).await.unwrap_err();
    assert_eq!(too_long.kind, ErrorKind::TooLarge);
    client.sender.send(Bytes::from_static(b"hello")).await.unwrap();
    assert_eq!(server.receiver.receive().await.unwrap().unwrap(), "hello");

    let cancelled = timeout(Duration::from_millis(100), client.sender.send(message(1))).await;
    assert!(cancelled.is_err());
    let error = client.sender.send(Bytes::new()).await.unwrap_err();
    assert!(error.message.contains("sent only in part"), "{error}");
    drop(client);
    let error = server.receiver.receive().await.unwrap_err();
    assert!(error.message.contains("closed the connection within a message"), "{error}");
}
