//! Tests of what standbys need: the keys of commits, and recorded reads.

use std::sync::Arc;

use barrier::{ChangedKeys, Cursor, Error, KeyList, ReadSet, StreamOptions};
use parking_lot::Mutex;
use testkit::flaky::{Kind, Power};

use super::{Node, initialized, primary};
use crate::support::{claim, fresh, now};

fn keys(lists: &[KeyList]) -> Vec<String> {
    lists.iter().map(|list| list.iter().collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test]
async fn a_commit_counts_as_running_until_its_callbacks_have_run() {
    for replication in [None, Some(primary())] {
        let storage = initialized(Kind::Checked).await;
        let node = Node::start(storage.clone(), replication).await;
        let start = Some(node.stream().changed_keys(None).unwrap().cursor);
        let (transaction, conflicting) = (node.begin(), node.begin());
        conflicting.get("a").await.unwrap();
        conflicting.put("never", "1");
        transaction.put("a", "1");
        transaction.delete("b");
        let seen = Arc::new(Mutex::new(None));
        let (stream, in_callback) = (node.stream().clone(), Arc::clone(&seen));
        transaction
            .on_commit(Box::new(move || *in_callback.lock() = stream.changed_keys(start).ok()));
        storage.hold_next();
        let commit = node.spawn(transaction).await;
        storage.held().await;
        let running = node.stream().changed_keys(start).unwrap();
        assert_eq!(
            (keys(&running.running), &running.finished),
            (vec!["a b".to_owned()], &Some(Vec::new()))
        );
        storage.release();
        commit.await.unwrap().unwrap();
        assert_eq!(seen.lock().take(), Some(running));
        assert_eq!(conflicting.commit().await, Err(Error::Conflict));
        let rotation = node.begin();
        rotation.rotate(now());
        rotation.commit().await.unwrap();

        let changed = node.stream().changed_keys(start).unwrap();
        let sent: ChangedKeys = serde_json::from_value(serde_json::json!(changed)).unwrap();
        assert_eq!(keys(&sent.finished.unwrap()), ["a b", "core/keyring"]);
        assert!(sent.running.is_empty());
        assert_eq!(
            node.stream().changed_keys(Some(sent.cursor)).unwrap().finished,
            Some(Vec::new())
        );
    }
}

#[tokio::test]
async fn a_gap_or_another_activation_gives_no_keys() {
    let old = Node::start(initialized(Kind::Checked).await, None).await;
    let node = Node::activate(old.barrier.clone(), None).await;
    let finished = |since| node.stream().changed_keys(Some(since)).unwrap().finished;
    let start = node.stream().changed_keys(None).unwrap().cursor;
    assert_eq!(finished(old.stream().changed_keys(None).unwrap().cursor), None);
    assert_eq!(finished(Cursor { number: 1, ..start }), None);
    for _ in 0..80 {
        let transaction = node.begin();
        (0..60).for_each(|number| transaction.delete(&format!("{number:01000}")));
        transaction.commit().await.unwrap();
    }
    assert_eq!(finished(start), None);
    assert_eq!(finished(Cursor { number: 40, ..start }).unwrap().len(), 40);
}

#[tokio::test]
async fn no_standby_gets_an_answer_after_an_unknown_outcome() {
    let storage = initialized(Kind::Checked).await;
    let node = Node::start(storage.clone(), None).await;
    storage.power(Power::CutAfter(0));
    node.write(&[("a", "1")]).await.unwrap_err();
    node.stream().check().unwrap();
    storage.power(Power::LostAfter(0));
    node.write(&[("a", "1")]).await.unwrap_err();
    assert_eq!(node.stream().changed_keys(None), Err(Error::StreamEnded));
}

#[tokio::test]
async fn each_kind_of_read_is_recorded() {
    let node = Node::start(initialized(Kind::Checked).await, None).await;
    node.put("found", "1").await;
    let reads = Arc::new(ReadSet::default());
    let transaction = node.barrier.read_only().begin().recording(Arc::clone(&reads));
    transaction.get("got").await.unwrap();
    transaction.find("found").await.unwrap();
    transaction.peek("peeked").await.unwrap();
    transaction.list("listed/", "", 1).await.unwrap();
    for key in ["got", "found", "peeked", "listed/deep/key"] {
        assert!(reads.overlaps(key), "{key}");
    }
    assert!(!reads.overlaps("got/below") && !reads.overlaps("listed"));
    transaction.put("found", "2");
    assert_eq!(transaction.commit().await, Err(Error::ReadOnly));
    assert_eq!(node.barrier.get("found").await.unwrap().unwrap(), "1");
}

#[tokio::test]
async fn a_stream_without_standbys_never_reports_that_nothing_has_changed() {
    let (_, barrier) = fresh(Kind::Checked).await;
    let options = StreamOptions { has_standbys: false, replication: None };
    let claim = barrier.start_stream(claim(&barrier).await, options).await.unwrap();
    let node = Node { barrier, claim };
    let start = node.stream().changed_keys(None).unwrap().cursor;

    node.put("a", "1").await;
    assert_eq!(node.stream().changed_keys(Some(start)).unwrap().finished, None);
}
