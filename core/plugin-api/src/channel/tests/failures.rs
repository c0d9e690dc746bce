//! Tests of failed calls, rejected messages and a closed channel.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use super::*;
use crate::{ClusteredStorage, Progress, channel::clustered::RemoteCluster};

/// A backend that has only the required immediate methods. They fail while it is broken.
struct Minimal(Arc<AtomicBool>);

struct NoInstances;

impl Object for Minimal {
    fn call(self: Arc<Self>, method: &str, _: Op, _: Received) -> Result<Reply> {
        if self.0.load(SeqCst) {
            return Err(Error::new(ErrorKind::Internal, "broken"));
        }

        match method {
            "membership" => Ok(Reply::Now(Message::of(Membership::None))),
            "progress" => Ok(Reply::Now(Message::of(Progress::default()))),
            _ => Err(Error::unsupported(method)),
        }
    }
}

#[async_trait]
impl Instances for NoInstances {
    async fn open_object(&self, _: RemoteBackend) -> Result<Opened> {
        Ok(Opened::default())
    }
}

fn minimal_cluster(is_broken: &Arc<AtomicBool>) -> RemoteCluster {
    let object = Arc::new(across(Minimal(Arc::clone(is_broken))));
    let node = NodeIdentity { id: "a".into(), address: "a:1".into(), fingerprint: "ab".into() };
    RemoteCluster::new(object, node, Arc::new(NoInstances))
}

#[test]
fn a_missing_optional_method_is_no_failure() {
    let cluster = minimal_cluster(&Arc::default());
    cluster.set_witness(false);

    assert!(!cluster.has_split_brain());
    assert!(cluster.witnesses().is_empty());
    assert_eq!(cluster.problem(), None);
}

#[test]
fn a_failed_call_never_looks_healthy() {
    let is_broken = Arc::new(AtomicBool::new(true));
    let cluster = minimal_cluster(&is_broken);

    assert!(cluster.problem().is_some());
    assert_eq!(cluster.membership(), Membership::Member);
    assert_eq!(cluster.progress(), Progress::UNKNOWN);
}

#[test]
fn a_failure_is_a_problem_until_the_same_method_succeeds() {
    let is_broken = Arc::new(AtomicBool::new(true));
    let cluster = minimal_cluster(&is_broken);
    cluster.has_split_brain();

    is_broken.store(false, SeqCst);
    assert!(cluster.problem().is_some());
    assert_eq!(cluster.progress(), Progress::UNKNOWN);

    assert!(!cluster.has_split_brain());
    assert_eq!(cluster.progress(), Progress::default());
    assert_eq!(cluster.problem(), None);
}

#[tokio::test]
async fn the_objects_of_a_rejected_message_are_released() {
    let ends = Ends::new();
    let (sender, mut events) = mpsc::unbounded_channel();
    let remote = ends.pass(Watched(sender.clone()));

    // The blobs share one buffer, but together they exceed the limit of a message.
    let blob = Bytes::from(vec![0; 129 << 20]);
    let arguments = Message::default().with_blobs([blob.clone(), blob]);
    let error = remote.call_now("copy", arguments.with_object(Watched(sender))).err().unwrap();

    assert!(error.message.contains("TOO LONG"), "{error}");
    assert_eq!(events.try_recv(), Ok("dropped"));
}

#[tokio::test]
async fn a_closed_channel_carries_no_calls_and_keeps_no_objects() {
    let ends = Ends::new();
    let (sender, mut plugin_events) = mpsc::unbounded_channel();
    let remote = ends.pass(Watched(sender));
    let waiting = remote.start("wait", Message::default());

    let (sender, mut server_events) = mpsc::unbounded_channel();
    ends.server.export(Message::default().with_object(Watched(sender)));

    let error = Error::new(ErrorKind::Internal, "disabled");
    ends.server.close(&error);
    assert_eq!(server_events.try_recv(), Ok("dropped"));
    assert_eq!(waiting.await.err(), Some(error.clone().maybe_applied()));

    assert_eq!(remote.call_now("fail", Message::default()).err(), Some(error));
    drop(remote);
    assert!(plugin_events.try_recv().is_err(), "the plugin was called");
}
