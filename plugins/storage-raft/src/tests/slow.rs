//! Tests that the timeouts follow the round trip, and that a longer lease is still exclusive.

use std::time::{Duration, Instant};

use plugin_api::Op;
use simulation::on_simulated_time;

use super::{
    nodes::{Nodes, op, until},
    replication::{put, wait_for_value},
};
use crate::settings::TIMEOUT_MIN;

const TTL: Duration = Duration::from_hours(1);
const ROUND_TRIP: Duration = Duration::from_secs(1);

/// Returns the leader once its entries and heartbeats reach all nodes. It reconnects after each
/// promotion, and a sudden delay at that moment would cause an election.
async fn connected_leader(nodes: &Nodes) -> usize {
    let leader = nodes.leader().await;
    put(nodes, leader, "connected", "1").await;

    let later = Instant::now() + TIMEOUT_MIN;
    for follower in [(leader + 1) % 3, (leader + 2) % 3] {
        wait_for_value(nodes, follower, "connected", "1").await;
        let has_heartbeat = async || *nodes.node(follower).leader_contact.lock() > later;
        until("the follower gets heartbeats", has_heartbeat).await;
    }
    leader
}

#[test]
fn the_lease_grows_with_the_round_trip_and_outlasts_restarts_of_the_followers() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let leader = connected_leader(&nodes).await;
        nodes.network.set_round_trip(ROUND_TRIP);
        put(&nodes, leader, "a", "1").await;

        let mut lease_end = Instant::now();
        until("the lease is longer than the configured promise", async || {
            let called = Instant::now();
            let remaining =
                nodes.node(leader).leadership().map_or(Duration::ZERO, |it| it.remaining);
            lease_end = called + remaining;
            remaining > 3 * TIMEOUT_MIN
        })
        .await;

        nodes.network.isolate(nodes.address(leader));
        nodes.network.set_round_trip(Duration::ZERO);
        for follower in [(leader + 1) % 3, (leader + 2) % 3] {
            nodes.stop(follower).await;
            nodes.restart(follower).await;
        }
        nodes.leader_except(leader).await;
        assert!(Instant::now() > lease_end);
    });
}

/// Followers that cannot store a longer promise behave like those of release 0.3.0.
#[test]
fn a_leader_without_a_lease_serves_only_what_a_majority_confirms() {
    on_simulated_time(async || {
        let nodes = Nodes::start(3).await;
        let leader = connected_leader(&nodes).await;
        let lock = nodes.lock(leader);
        lock.acquire(op(), "lock", "owner", TTL).await.unwrap().unwrap();
        for number in 0..3 {
            let blocker = nodes.folder(number).join("raft/promise.new");
            until("the file is blocked", async || std::fs::create_dir(&blocker).is_ok()).await;
        }

        nodes.network.set_round_trip(ROUND_TRIP);
        until("the lease has lapsed", async || nodes.node(leader).leadership().is_none()).await;
        put(&nodes, leader, "a", "1").await;
        assert!(nodes.storage(leader).get(op(), "a").await.unwrap().is_some());
        assert_eq!(lock.renew(op(), "lock", "owner", TTL).await.unwrap(), Some(Duration::ZERO));

        nodes.network.isolate(nodes.address(leader));
        until("the lease has lapsed", async || nodes.node(leader).leadership().is_none()).await;
        let renewed = lock.renew(Op::within(ROUND_TRIP), "lock", "owner", TTL).await;
        assert_eq!(renewed.ok().flatten(), None);
        until("the leader resigns", async || !nodes.node(leader).is_leader()).await;
    });
}

#[test]
fn two_of_three_nodes_start_on_a_slow_network() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        for number in 0..3 {
            let node = nodes.node(number);
            let knows_all =
                async || node.members().get_joint_config().iter().all(|it| it.len() == 3);
            until("the node knows all voters", knows_all).await;
        }
        for number in 0..3 {
            nodes.stop(number).await;
        }

        nodes.network.set_round_trip(ROUND_TRIP);
        nodes.restart(1).await;
        nodes.restart(2).await;
        put(&nodes, nodes.leader().await, "a", "1").await;
    });
}
