//! Tests of the history: which positions a cluster accepts as its own.

use barrier::{Barrier, Corruption, Error, Position};
use testkit::flaky::{FlakyStorage, KINDS, Kind};

use super::{Follower, Node, initialized, primary, records, set_reserved};
use crate::support::{now, root, rotate};

#[tokio::test]
async fn a_position_changes_only_with_a_commit() {
    for kind in KINDS {
        let (storage, mut node) = Node::primary(kind).await;
        let mut positions = vec![node.log().position()];
        for commits in [0, 2, 0, 0, 1] {
            node = Node::start(storage.clone(), Some(primary())).await;
            assert_eq!(Some(&node.log().position()), positions.last(), "{kind:?}");
            for _ in 0..commits {
                node.put("a", "1").await;
                positions.push(node.log().position());
            }
        }
        assert!(positions.iter().all(|position| node.log().contains(*position)));
        assert!(!node.log().contains(Position { number: 4, ..positions[3] }));
        assert!(!node.log().contains(Position { number: 3, ..positions[2] }));
        assert!(!node.log().contains(Position { number: 2, ..positions[3] }));
    }
}

#[tokio::test]
async fn a_restored_backup_does_not_contain_later_positions() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    node.put("a", "1").await;
    let (backup, mut behind) = (storage.copy(), Follower::copy_of(&node).await);
    node.put("a", "2").await;
    let restored = Node::start(backup, Some(primary())).await;
    for _ in 0..3 {
        restored.put("b", "1").await;
    }
    assert!(!restored.log().contains(node.log().position()));
    behind.catch_up(&restored).await;
    assert_eq!(behind.data, restored.data().await);
}

#[tokio::test]
async fn an_older_release_clears_the_history() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    node.put("a", "1").await;
    node.barrier.put("core/activation", vec![7; 32]).await.unwrap();
    node.barrier.put("a", "not logged").await.unwrap();
    // The first new node crashes between its claim and its stream.
    crate::support::claim(&node.barrier).await;
    let next = Node::start(storage, Some(primary())).await;
    assert!(!next.log().contains(node.log().position()));
    assert_eq!(next.logged(0).await, None);
    assert_ne!(next.log().lineage(), node.log().lineage());
}

#[tokio::test]
async fn a_standby_that_has_missed_a_rotation_keeps_the_history() {
    let (storage, first) = Node::primary(Kind::Checked).await;
    let standby = Barrier::open(storage.clone(), &root()).await.unwrap();
    rotate(&first.barrier, now()).await.unwrap();
    let second = Node::activate(first.barrier, Some(primary())).await;
    second.put("a", "1").await;
    assert!(Node::activate(standby, Some(primary())).await.log().contains(second.log().position()));
}

#[tokio::test]
async fn an_activation_without_replication_clears_the_history_and_deletes_the_log() {
    for kind in KINDS {
        let (storage, node) = Node::primary(kind).await;
        for _ in 0..130 {
            node.put("a", "1").await;
        }
        let plain = Node::start(storage.clone(), None).await;
        plain.put("a", "not logged").await;
        let again = Node::start(storage.copy(), Some(primary())).await;
        assert!(!again.log().contains(node.log().position()), "{kind:?}");
        plain.trim().await;
        assert!(records(&storage).is_empty() && storage.raw("core/history").is_none(), "{kind:?}");
    }
}

#[tokio::test]
async fn the_history_drops_its_oldest_activations() {
    let storage = FlakyStorage::with_values(Kind::Checked, 500);
    Barrier::initialize(storage.clone(), &root(), now()).await.unwrap();
    let mut positions = Vec::new();
    for _ in 0..30 {
        let node = Node::start(storage.clone(), Some(primary())).await;
        node.put("a", "1").await;
        positions.push(node.log().position());
    }
    let node = Node::start(storage, Some(primary())).await;
    assert!(!node.log().contains(positions[0]) && node.log().contains(positions[20]));
}

#[tokio::test]
async fn a_damaged_history_starts_again_and_a_newer_one_is_refused() {
    let storage = initialized(Kind::Checked).await;
    let node = Node::start(storage.clone(), Some(primary())).await;
    storage.set("core/history", "damaged");
    let next = Node::start(storage.clone(), Some(primary())).await;
    assert!(!next.log().contains(node.log().position()));
    assert!(matches!(next.write(&[("core/history", "1")]).await, Err(Error::Reserved(_))));

    set_reserved(&storage, "core/history", &[2]);
    let options = barrier::StreamOptions { has_standbys: false, replication: Some(primary()) };
    let error = next.barrier.start_stream(next.claim, options).await.unwrap_err();
    assert!(matches!(error, Error::Corrupt { reason: Corruption::Version(2), .. }), "{error}");
}

#[tokio::test]
async fn the_history_starts_again_if_the_log_has_lost_its_newest_record() {
    let (storage, first) = Node::primary(Kind::Checked).await;
    first.put("a", "1").await;
    first.put("a", "2").await;
    Node::start(storage.clone(), Some(primary())).await;

    let (newest, _) = records(&storage).pop().unwrap();
    let damaged = FlakyStorage::new(Kind::Checked);
    for (key, value) in storage.entries().into_iter().filter(|(key, _)| *key != newest) {
        damaged.set(&key, value);
    }

    let next = Node::start(damaged, Some(primary())).await;
    next.put("a", "3").await;
    assert_eq!(next.log().position().number, first.log().position().number);
    assert!(!next.log().contains(first.log().position()));
}
