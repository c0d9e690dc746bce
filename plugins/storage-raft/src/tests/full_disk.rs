//! Tests of nodes whose disks are full.

use std::time::Duration;

use plugin_api::{ErrorKind, Op, Write, key::RESERVE_KEY};
use simulation::on_simulated_time;
use tokio::time::sleep;

use super::{
    nodes::{Nodes, op, until},
    replication::{put, wait_for_value},
};
use crate::{settings::Timing, space::Space};

/// Time that the test waits, so that the Raft leader tries several times to send its data.
const RETRIES: Duration = Duration::from_secs(2);

pub(super) fn set_full(nodes: &Nodes, node: usize, is_full: bool) {
    set_free(nodes, node, is_full.then_some(0));
}

fn set_free(nodes: &Nodes, node: usize, bytes: Option<u64>) {
    *nodes.node(node).simulated_free_bytes.lock() = bytes;
    nodes.node(node).update_free_space();
}

/// Checks that a Raft node with a full disk receives the write of the key `b` only when it has
/// space again.
async fn catches_up_with_space(nodes: &Nodes, node: usize) {
    let last = nodes.node(node).log.last_log_id();
    put(nodes, 0, "b", "2").await;
    sleep(RETRIES).await;
    assert_eq!(nodes.node(node).log.last_log_id(), last);
    assert_eq!(nodes.storage(node).health(op()).await.unwrap_err().kind, ErrorKind::Full);
    set_full(nodes, node, false);
    wait_for_value(nodes, node, "b", "2").await;
}

#[test]
fn a_follower_with_a_full_disk_accepts_no_entries() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(1).await;
        let follower = nodes.add_node().await;
        nodes.join(follower).await;
        put(&nodes, 0, "a", "1").await;
        wait_for_value(&nodes, follower, "a", "1").await;
        set_full(&nodes, follower, true);
        catches_up_with_space(&nodes, follower).await;
    });
}

#[test]
fn a_follower_with_a_full_disk_accepts_no_snapshot() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(1).await;
        put(&nodes, 0, "a", "1").await;
        let (raft, last) = (&nodes.node(0).raft, nodes.node(0).log.last_log_id().unwrap());
        raft.trigger().snapshot().await.unwrap();
        raft.wait(Some(op().remaining())).snapshot(last, "checkpoint").await.unwrap();
        raft.trigger().purge_log(last.index).await.unwrap();
        raft.wait(Some(op().remaining())).purged(Some(last), "empty log").await.unwrap();
        let follower = nodes.add_node().await;
        set_full(&nodes, follower, true);
        nodes.join(follower).await;
        catches_up_with_space(&nodes, follower).await;
        wait_for_value(&nodes, follower, "a", "1").await;
    });
}

#[test]
fn a_leader_hands_over_only_to_a_voter_with_all_entries() {
    on_simulated_time(async || {
        // Long timeouts keep the first node the leader on a busy machine.
        let nodes = Nodes::start_with(3, |it| it.timing = Timing::with_multiplier(10)).await;
        set_full(&nodes, 1, true);
        put(&nodes, 0, "a", "1").await;
        let (leader, ready) = (nodes.node(0), &nodes.node(1).id);
        let term = nodes.cluster(0).progress().term;
        leader.record_readiness(ready.clone()).await;
        assert!(!leader.lock.has_given_up(term));

        set_full(&nodes, 1, false);
        until("the ready voter leads", async || {
            leader.record_readiness(ready.clone()).await;
            nodes.node(1).is_leader()
        })
        .await;
        wait_for_value(&nodes, 1, "a", "1").await;
    });
}

#[test]
fn a_leader_with_a_full_disk_hands_over_if_a_majority_has_space() {
    on_simulated_time(async || {
        let nodes = Nodes::start_with(3, |it| it.timing = Timing::with_multiplier(10)).await;
        let (lock, ttl) = (nodes.lock(0), Duration::from_secs(60));
        lock.acquire(op(), "lock", "a", ttl).await.unwrap().unwrap();
        let standby = nodes.lock(1);
        let standby =
            tokio::spawn(async move { standby.acquire(Op::within(ttl), "lock", "b", ttl).await });
        set_full(&nodes, 2, true);
        set_full(&nodes, 0, true);
        for _ in 0..2 {
            sleep(RETRIES).await;
            lock.renew(op(), "lock", "a", ttl).await.unwrap().unwrap();
        }

        set_full(&nodes, 2, false);
        until("the leader gives up its lock", async || {
            let renewed = lock.renew(op(), "lock", "a", ttl).await;
            renewed.is_err_and(|error| error.message.contains("almost full"))
        })
        .await;
        lock.release(op(), "lock", "a").await.unwrap();
        standby.await.unwrap().unwrap().unwrap();
        put(&nodes, 1, "a", "1").await;
    });
}

#[test]
fn a_snapshot_needs_no_space() {
    on_simulated_time(async || {
        let nodes = Nodes::start(1).await;
        let large = "x".repeat(600 << 10);
        for key in ["b", "d", "f", "h"] {
            put(&nodes, 0, key, &large).await;
        }
        nodes.node(0).state.checkpoint_async().await.unwrap();
        for key in ["a", "d", "e", "z"] {
            put(&nodes, 0, key, "new").await;
        }
        nodes.storage(0).delete(op(), "f").await.unwrap();
        set_full(&nodes, 0, true);

        let mut export = nodes.cluster(0).export(op()).await.unwrap();
        let mut found = Vec::new();
        while let batch @ [_, ..] = export.next().await.unwrap().as_slice() {
            found.extend(batch.iter().map(|(key, value)| format!("{key}:{}", value.len())));
        }
        assert_eq!(found, ["a:3", "b:614400", "d:3", "e:3", "h:614400", "z:3"]);
        assert!(nodes.node(0).state.unsaved_bytes() > 0, "the snapshot has written a checkpoint");
    });
}

#[test]
fn a_write_uses_the_reserve_only_on_request_and_if_a_majority_has_one() {
    on_simulated_time(async || {
        let nodes = Nodes::start_with(3, |it| it.timing = Timing::with_multiplier(10)).await;
        let marked =
            [Write::Put("a".to_owned(), "1".into()), Write::Delete(RESERVE_KEY.to_owned())];
        let is_refused = async |writes: &[Write]| {
            let result = nodes.storage(0).apply(op(), &[], writes).await;
            result.is_err_and(|error| error.kind == ErrorKind::Full && !error.maybe_applied)
        };
        let both_lack = |space| nodes.node(0).followers.with_less_space(space).len() == 2;
        set_free(&nodes, 1, Some(100 << 20));
        set_full(&nodes, 2, true);
        until("the followers report their disks", async || both_lack(Space::Enough)).await;
        for free in [None, Some(100 << 20)] {
            set_free(&nodes, 0, free);
            assert!(is_refused(&marked[..1]).await);
            nodes.storage(0).apply(op(), &[], &marked).await.unwrap();
        }
        wait_for_value(&nodes, 1, "a", "1").await;

        set_full(&nodes, 1, true);
        until("no follower has a reserve", async || both_lack(Space::Reserve)).await;
        assert!(is_refused(&marked).await);
    });
}
