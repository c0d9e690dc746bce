//! Tests of the log on a full storage, which accepts only deletions.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use barrier::Error;
use plugin_api::{ErrorKind, Storage};
use testkit::flaky::Kind;

use super::{Follower, Node, Probe, initialized, primary};

/// Returns a primary with three keys on a full storage, and a secondary that has these keys.
async fn full_primary() -> (Arc<Probe>, Node, Follower) {
    let storage = initialized(Kind::Checked).await;
    let probe = Probe::new(&storage, storage.capabilities());
    let node = Node::start(probe.clone(), Some(primary())).await;
    node.write(&[("a", "1"), ("b", "1"), ("c", "1")]).await.unwrap();
    probe.is_full.store(true, SeqCst);
    let follower = Follower::copy_of(&node).await;
    (probe, node, follower)
}

#[tokio::test]
async fn deletions_reach_secondaries_without_a_full_copy() {
    let (probe, node, away) = full_primary().await;
    let (first, refused, second) = tokio::join!(
        node.write(&[("a", "")]),
        node.write(&[("c", ""), ("d", "1")]),
        node.write(&[("b", "")]),
    );
    assert_eq!((first, second), (Ok(()), Ok(())));
    assert!(matches!(refused, Err(Error::Storage(it)) if it.kind == ErrorKind::Full));
    let mut connected = away.clone();
    connected.catch_up(&node).await;
    assert_eq!(Vec::from_iter(connected.data.keys()), ["c"]);
    assert_eq!(node.log().settled().await, Ok(connected.position));
    probe.is_full.store(false, SeqCst);
    node.put("e", "1").await;
    for node in [node, Node::start(probe.inner.copy(), Some(primary())).await] {
        for mut follower in [away.clone(), connected.clone()] {
            follower.catch_up(&node).await;
            assert_eq!(Vec::from_iter(follower.data.keys()), ["c", "e"]);
        }
    }
}

#[tokio::test]
async fn a_restart_in_a_gap_gives_each_secondary_a_full_copy() {
    let (probe, node, away) = full_primary().await;
    node.put("a", "").await;
    let (connected, backup) = (node.log().position(), probe.inner.copy());
    probe.is_full.store(false, SeqCst);
    node.put("d", "1").await;
    for _ in 0..2 {
        let restarted = Node::start(backup.clone(), Some(primary())).await;
        for position in [away.position, connected] {
            assert!(restarted.log().contains(position));
            assert_eq!(restarted.logged(position.number).await, None);
        }
        restarted.put("e", "1").await;
        assert!(!restarted.log().contains(node.log().position()), "the backup lacks this commit");
    }
}

#[tokio::test]
async fn the_loss_of_a_gap_ends_the_stream() {
    for (is_full, by_commit) in [(true, true), (false, true), (true, false)] {
        let (probe, node, _) = full_primary().await;
        let replica = probe.inner.entries();
        node.put("a", "").await;
        replica.into_iter().for_each(|(key, value)| probe.inner.set(&key, value));
        probe.is_full.store(is_full, SeqCst);
        let noticed = match by_commit {
            true => node.write(&[("b", "")]).await,
            false => node.log().settled().await.map(drop),
        };
        assert_eq!(noticed, Err(Error::StreamEnded));
    }
}

#[tokio::test]
async fn only_a_secondary_that_was_away_needs_a_copy_after_a_large_gap() {
    let (probe, node, away) = full_primary().await;
    for number in 0..1500 {
        node.put(&format!("{number:0200}"), "").await;
    }
    let mut connected = Follower::copy_of(&node).await;
    probe.is_full.store(false, SeqCst);
    node.put("d", "1").await;
    connected.catch_up(&node).await;
    assert_eq!(connected.data, node.data().await);
    assert_eq!(node.logged(away.position.number).await, None);
}
