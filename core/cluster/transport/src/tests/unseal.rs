//! Tests of the connections on which nodes unseal each other.

use std::sync::Arc;

use plugin_api::{ErrorKind, Op};
use tokio::sync::mpsc;

use super::{Service, TIMEOUT, TestNode};
use crate::UnsealChannel;

#[tokio::test]
async fn the_channel_proves_both_keys_and_bypasses_the_storage() {
    let (one, other) = (TestNode::start().await, TestNode::start().await);
    let (one_key, _connections) = one.open_storage();
    let (other_key, mut of_storage) = other.open_storage();
    let (service, mut accepted) = mpsc::unbounded_channel();
    other.transport.listen(Arc::new(Service(service)));

    let dial = |key| one.transport.dial(Op::within(TIMEOUT), &other.address, key);
    let client = dial(&other_key).await.unwrap();
    let server = accepted.recv().await.unwrap();
    assert_eq!((&client.peer, &server.peer), (&other_key, &one_key));
    assert!(of_storage.try_recv().is_err());

    assert_eq!(dial(&one_key).await.err().unwrap().kind, ErrorKind::PermissionDenied);
}

#[tokio::test]
async fn a_node_that_does_not_listen_refuses_without_a_warning() {
    let (one, mut other) = (TestNode::start().await, TestNode::start().await);
    let _one_storage = one.open_storage();
    let (key, _connections) = other.open_storage();
    let _streams = other.unseal();

    let dialed = one.transport.dial(Op::within(TIMEOUT), &other.address, &key).await;
    assert_eq!(dialed.err().unwrap().kind, ErrorKind::Unsupported);
    assert!(other.errors.try_recv().is_err());
}
