//! Tests that at most one node holds the HA lock at any time.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use conformance::Random;
use parking_lot::Mutex;
use plugin_api::{HaLock, Op};
use tokio::time::{sleep, timeout};

use super::{
    nodes::{Configure, Nodes},
    seed,
};
use crate::{bugs::Bug, lock::RaftLock, node::Node, settings::Timing};

const TTL: Duration = Duration::from_secs(10);
/// Number of node isolations in the test of a correct HA lock.
const FAULTS: usize = 12;
/// Number of attempts to elect a second leader.
const ELECTIONS: usize = 1;
/// Maximum number of node isolations until a deliberate bug is found. About ten are usually enough,
/// but each finds it only by chance.
const FAULTS_MAX: usize = 300;
/// Maximum number of attempts until a deliberate bug is found.
const TRIES_MAX: usize = 40;

/// A period during which a node was the only holder of the HA lock.
#[derive(Clone, Copy, Debug)]
struct Period {
    node: usize,
    from: Instant,
    until: Instant,
}

/// Holds the HA lock whenever possible, and records for how long. Releases it now and then.
async fn hold(node: usize, member: Arc<Node>, periods: Arc<Mutex<Vec<Period>>>) {
    let lock = Arc::new(RaftLock(member.clone()));
    let mut random = Random::new(node as u64);
    for owner in 0.. {
        let owner = format!("{node}-{owner}");
        let mut called = Instant::now();
        let op = Op::within(Duration::from_millis(200));
        let mut granted = lock.acquire(op, "lock", &owner, TTL).await;
        // The grant counts from the start of the call. The lock is surely held after its end.
        while let Ok(Some(time)) = granted {
            periods.lock().push(Period { node, from: Instant::now(), until: called + time });
            sleep(time / 4).await;
            called = Instant::now();
            if random.percent(20) {
                for period in periods.lock().iter_mut().filter(|period| period.node == node) {
                    period.until = period.until.min(called);
                }
                // The release transfers the leadership. Meanwhile, the next owner asks for the lock.
                let (lock, began) = (lock.clone(), member.lock.transfer_began.notified());
                tokio::spawn(async move { lock.release(op, "lock", &owner).await });
                // Some owners ask before the transfer begins, and the others right after that.
                if random.percent(70) {
                    timeout(Duration::from_millis(200), began).await.ok();
                }
                break;
            }
            granted = lock.renew(op, "lock", &owner, TTL).await;
        }
        if !matches!(granted, Ok(Some(_))) {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Isolates Raft nodes repeatedly, and returns how often the HA lock moved to another node. If two
/// nodes held it at once, the error names the overlapping periods.
async fn isolate_nodes(faults: usize, configure: Configure) -> Result<usize, String> {
    let mut random = Random::new(seed());
    let nodes = Nodes::start_with(3, configure).await;
    let periods = Arc::new(Mutex::new(Vec::new()));
    let holder = |node| tokio::spawn(hold(node, nodes.node(node).clone(), periods.clone()));
    let holders: Vec<_> = (0..3).map(holder).collect();
    let mut takeovers = Ok(0);
    for fault in 1..=faults {
        let leader = nodes.leader().await;
        let isolated = if random.below(4) == 0 { (leader + 1) % 3 } else { leader };
        nodes.network.set_round_trip(Duration::from_millis(if fault % 4 == 0 { 400 } else { 0 }));
        nodes.network.isolate(nodes.address(isolated));
        sleep(Duration::from_millis(300 + random.below(1200) as u64)).await;
        nodes.network.heal(nodes.address(isolated));
        sleep(Duration::from_millis(random.below(500) as u64)).await;
        takeovers = count_takeovers(periods.lock().clone());
        println!("{fault} faults, {} grants: {takeovers:?}", periods.lock().len());
        if takeovers.is_err() {
            break;
        }
    }
    holders.iter().for_each(|holder| holder.abort());
    takeovers
}

fn count_takeovers(mut periods: Vec<Period>) -> Result<usize, String> {
    periods.sort_by_key(|period| period.from);
    let mut takeovers = 0;
    let mut last: Option<Period> = None;
    for period in periods.iter().filter(|period| period.from < period.until) {
        if let Some(last) = last.filter(|last| last.node != period.node) {
            if last.until > period.from {
                return Err(format!("{last:?} overlaps {period:?}"));
            }
            takeovers += 1;
        }
        if last.is_none_or(|last| last.node != period.node || last.until < period.until) {
            last = Some(*period);
        }
    }
    Ok(takeovers)
}

/// Tries to elect a second Raft leader, and returns an error if that succeeds. A node confirms the
/// leader's lease and is restarted. Then another node, which has not heard from the leader for a
/// long time, asks for its vote.
///
/// The node restarts with the settings `configure`, whose timeouts are shorter.
async fn elect_second_leader(attempts: usize, configure: Configure) -> Result<(), String> {
    let mut made = 0;
    for round in 0..TRIES_MAX {
        let mut nodes = Nodes::start_with(3, |it| it.timing = Timing::with_multiplier(8)).await;
        let leader = nodes.leader().await;
        let [restarted, candidate] = [1, 2].map(|distance| (leader + distance) % 3);
        let called = Instant::now();
        let Some(lease) = nodes.node(leader).leadership() else { continue };
        let until = called + lease.remaining;
        nodes.network.isolate(nodes.address(leader));
        nodes.stop(restarted).await;
        nodes.configure(restarted, configure);
        nodes.restart(restarted).await;
        let is_in_time = Instant::now() + Timing::with_multiplier(1).timeout < until;
        while Instant::now() < until {
            nodes.node(candidate).raft.trigger().elect(false).await.unwrap();
            sleep(Duration::from_millis(50)).await;
            if nodes.node(candidate).is_leader() && Instant::now() < until {
                return Err(format!("there are two leaders in round {round}"));
            }
        }
        // Otherwise each queued election waits for the isolated leader, and delays the stop.
        nodes.network.heal(nodes.address(leader));
        for node in 0..3 {
            nodes.stop(node).await;
        }
        made += usize::from(is_in_time);
        if made == attempts {
            return Ok(());
        }
    }
    panic!("only {made} restarts were fast enough");
}

#[tokio::test(flavor = "multi_thread")]
async fn periods_of_different_nodes_never_overlap() {
    let takeovers = isolate_nodes(FAULTS, |_| ()).await.unwrap();
    assert!(takeovers >= FAULTS / 3, "only {takeovers} takeovers");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_node_does_not_elect_a_second_leader() {
    elect_second_leader(ELECTIONS, |settings| settings.timing = Timing::with_multiplier(1))
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_tests_find_deliberate_bugs() {
    let found = isolate_nodes(FAULTS_MAX, |it| it.bug = Some(Bug::LeaseWithoutMajority)).await;
    println!("{}", found.unwrap_err());
    let found = isolate_nodes(FAULTS_MAX, |it| it.bug = Some(Bug::LockDuringTransfer)).await;
    println!("{}", found.unwrap_err());
    let found = elect_second_leader(TRIES_MAX, |settings| {
        settings.timing = Timing::with_multiplier(1);
        settings.bug = Some(Bug::VoteAfterRestart);
    });
    println!("{}", found.await.unwrap_err());
}
