//! Tests that the lease follows what the voters have promised, whatever the settings of the leader.

use std::time::{Duration, Instant};

use plugin_api::Op;
use simulation::on_simulated_time;
use tokio::time::sleep;

use super::nodes::{Configure, Nodes, op, until};
use crate::settings::{TIMEOUT_MIN, Timing};

const TTL: Duration = Duration::from_hours(1);
const QUICK: Configure = |_| ();
const PATIENT: Configure = |settings| settings.timing = Timing::with_multiplier(8);

/// Takes the HA lock on the first node. Returns until when it is granted.
async fn take_lock(nodes: &Nodes) -> Instant {
    let called = Instant::now();
    called + nodes.lock(0).acquire(op(), "lock", "owner", TTL).await.unwrap().unwrap()
}

/// Returns the end of the first node's lease, as soon as it has one.
async fn lease_end(nodes: &Nodes) -> Instant {
    let called = Instant::now();
    called + nodes.node(0).confirm_state(op()).await.unwrap().unwrap().remaining
}

#[test]
fn the_lease_ends_with_the_shortest_promise() {
    on_simulated_time(async || {
        let nodes = Nodes::start_each(&[PATIENT, QUICK, QUICK]).await;
        let granted_until = lease_end(&nodes).await;

        nodes.network.isolate(nodes.address(0));
        nodes.leader_except(0).await;
        assert!(Instant::now() >= granted_until);
    });
}

#[test]
fn a_node_keeps_its_promise_after_a_restart_with_shorter_timeouts() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start_with(3, PATIENT).await;
        let granted_until = lease_end(&nodes).await;
        assert!(
            granted_until > Instant::now() + Duration::from_secs(2),
            "the promises do not count"
        );
        nodes.network.isolate(nodes.address(0));
        for number in [1, 2] {
            nodes.stop(number).await;
            nodes.configure(number, QUICK);
            nodes.restart(number).await;
            // The late transfer of an earlier leader changes nothing.
            nodes.node(number).promise.release(0);
        }
        nodes.leader_except(0).await;
        assert!(Instant::now() > granted_until);

        let file = nodes.folder(1).join("raft/promise");
        let is_lowered =
            async || std::fs::read_to_string(&file).unwrap().parse::<u32>().unwrap() < 4800;
        until("the next restart pauses only briefly", is_lowered).await;
    });
}

#[test]
fn a_second_voter_waits_until_the_unlimited_lease_has_become_short() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start_with(1, PATIENT).await;
        assert!(take_lock(&nodes).await > Instant::now() + TTL / 2);
        let second = nodes.add_node().await;
        nodes.stop(second).await;
        nodes.configure(second, QUICK);
        nodes.restart(second).await;
        nodes.join(second).await;
        let id = nodes.cluster(second).this_node().id;

        let without_renewal =
            nodes.cluster(0).promote(Op::within(Duration::from_secs(1)), &id).await;
        assert!(without_renewal.unwrap_err().message.contains("has not renewed its HA lock"));
        assert_eq!(nodes.node(0).members().voter_ids().count(), 1);

        let renew = async {
            loop {
                let granted = nodes.lock(0).renew(op(), "lock", "owner", TTL).await.ok().flatten();
                assert!(granted <= Some(TIMEOUT_MIN), "{granted:?}");
                sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! {
            promoted = nodes.cluster(0).promote(op(), &id) => promoted.unwrap(),
            () = renew => {}
        }
    });
}
