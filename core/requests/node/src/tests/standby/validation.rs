//! Tests of the calls of the active node, and of the standby's position.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use jiff::Timestamp;
use logical::{Clock, Code};
use replication::{Kind, link::Superseded};
use serde_json::json;

use super::{Call, Held, LONG, Link, Pair, read, read_as, until, value};
use crate::{
    ActiveLink, Forward, HealthState,
    tests::{
        LIST, WRITE,
        replica::{Replica, TestCluster},
        server::TestRequest,
    },
};

#[tokio::test]
async fn an_overwritten_secret_and_a_changed_list_are_read_again() {
    let pair = Pair::start().await;
    let change = async {
        pair.active.write("kv/a", json!({"k": "new"})).await;
        pair.active.write("kv/b", json!({"k": "b"})).await;
    };
    let requests = [read(), TestRequest::new(LIST, "kv/"), TestRequest { path: "kv/b", ..read() }];
    let answers = pair.answers_after(change, &requests).await;
    assert_eq!(answers, [value("new"), Ok(json!({"keys": ["a", "b"]})), value("b")]);
}

#[tokio::test]
async fn the_standby_of_a_superseded_primary_answers_no_reads() {
    let pair = Pair::start().await;
    let superseded = Superseded { kind: Kind::Dr, by: "east".to_owned() };
    pair.active.active().hold().supersede(superseded);
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Unavailable));

    pair.active.write("sys/hold/release", json!({})).await;
    assert_eq!(pair.answer(&read()).await, value("old"));
}

#[tokio::test]
async fn a_listed_prefix_counts_as_read() {
    let pair = Pair::start().await;
    let mut held = pair.link.hold();
    let idle = held.next().await;
    let list = pair.run(&TestRequest::new(LIST, "kv/")).await;
    pair.active.write("kv/b", json!({"k": "b"})).await;
    drop(held);
    idle.finish().await;
    assert_eq!(list.await.unwrap(), Ok(json!({"keys": ["a", "b"]})));
}

#[tokio::test]
async fn requests_share_the_next_call_and_other_commits_do_not_disturb_them() {
    let pair = Pair::start().await;
    let mut held = pair.link.hold();
    let running_call = held.next().await;
    let reads = pair.run_all(&vec![read(); 20]).await;
    pair.active.write("kv/other", json!({"k": "v"})).await;
    pair.reader_token().await;
    pair.active.write("identity/entity", json!({"name": "new"})).await;
    running_call.finish().await;
    let next_call = held.next().await;
    assert!(reads.iter().all(|read| !read.is_finished()));
    next_call.finish().await;
    // All further calls are held, so one call has confirmed all requests at their first attempt.
    until(|| reads.iter().all(tokio::task::JoinHandle::is_finished)).await;
    for read in reads {
        assert_eq!(read.await.unwrap(), value("old"));
    }
}

#[tokio::test]
async fn the_value_of_a_running_commit_is_not_returned() {
    let pair = Pair::start().await;
    pair.active.storage.block_next_return();
    let write = pair.active.write("kv/a", json!({"k": "new"}));
    let read_meanwhile = async {
        pair.active.storage.call_blocked().await;
        // The storage has the new value, but the active node does not know that yet.
        let answer = pair.begin(&read()).await.unwrap();
        pair.active.storage.unblock();
        answer
    };
    assert_eq!(tokio::join!(write, read_meanwhile).1, Err(Forward::Conflict));
    assert_eq!(pair.answer(&read()).await, value("new"));
}

#[tokio::test]
async fn a_request_is_forwarded_after_three_conflicts() {
    let pair = Pair::start().await;
    for (conflicts, wanted) in [(2, value("2")), (3, Err(Forward::Conflict))] {
        pair.settle().await;
        let mut held = pair.link.hold();
        let read = pair.begin(&read());
        for number in 1..=conflicts {
            let validation = next_validation(&pair, &mut held).await;
            pair.active.write("kv/a", json!({"k": number.to_string()})).await;
            validation.finish().await;
        }
        drop(held);
        assert_eq!(read.await.unwrap(), wanted);
    }
}

/// Returns the next call that the only running request waits for, and finishes idle calls.
async fn next_validation(pair: &Pair, held: &mut Held<'_>) -> Call {
    loop {
        let call = held.next().await;
        // An attempt needs no timer and no other thread.
        for _ in 0..1000 {
            tokio::task::yield_now().await;
        }
        match pair.state().waiters() {
            0 => return call,
            _ => call.finish().await,
        }
    }
}

#[tokio::test]
async fn a_node_without_its_lease_confirms_nothing() {
    let pair = Pair::start().await;
    let mut held = pair.link.hold();
    let call = held.next().await;
    let read = pair.run(&read()).await;
    pair.active.active().leader_lease.end();
    // The node has not noticed yet that it is no longer active.
    assert_eq!(pair.active.node.health_state(), HealthState::Active);
    let call = call.arrive().await;
    assert_eq!(call.answer.as_ref().unwrap().as_ref().unwrap_err().code, Code::Standby);
    call.finish().await;
    assert_eq!(read.await.unwrap(), Err(Forward::Unavailable));
    assert!(!pair.standby.node.reads_on_standby());
}

#[tokio::test]
async fn an_unknown_outcome_stops_the_reads_until_the_next_activation() {
    let pair = Pair::start().await;
    let write = pair.active.write_with_timeout(WRITE, "kv/a", json!({"k": "new"}));
    assert_eq!(pair.answers_after(write, &[read()]).await, [Err(Forward::Unavailable)]);
    // This request lets the active node reload its state. No call ever names the written key.
    pair.active.check(read(), Ok(("/k", json!("new")))).await;
    pair.active.stop_workers();
    assert_eq!(pair.answer(&read()).await, value("new"));
}

#[tokio::test]
async fn a_former_active_node_reads_what_its_successor_has_written() {
    let pair = Pair::start().await;
    let link = Link::connect(&pair.active.node, &pair.standby.node, LONG);
    pair.active.check(read(), Ok(("/k", json!("old")))).await;
    let mut held = link.hold();
    pair.active.write("sys/step-down", json!({})).await;
    let first_call = held.next().await;
    until(|| pair.standby.node.health_state() == HealthState::Active).await;
    assert!(!pair.standby.node.reads_on_standby());
    pair.standby.stop_workers();
    pair.standby.write("kv/a", json!({"k": "new"})).await;
    drop((held, first_call));
    let pair = Pair { active: pair.standby, standby: pair.active, link };
    assert_eq!(pair.answer(&read()).await, value("new"));
    let state = pair.state();
    pair.standby.node.seal().await.unwrap();
    until(|| state.position().is_none()).await;
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Unavailable));
}

#[tokio::test]
async fn a_standby_that_has_missed_commits_loads_everything_again() {
    let pair = Pair::start().await;
    assert_eq!(pair.answer(&read()).await, value("old"));
    let (before, mut held) = (pair.state(), pair.link.hold());
    let call = held.next().await;
    pair.active.write("kv/a", json!({"k": "new"})).await;
    // The active node keeps 4 MiB of keys.
    let active = pair.active.active();
    for commit in 0..100 {
        let transaction = active.begin();
        for key in 0..60 {
            transaction.delete(&format!("local/logical/none/{}/{commit}-{key}", "x".repeat(900)));
        }
        active.commit(transaction).await.unwrap();
    }
    drop((held, call));
    assert_eq!(pair.answer(&read()).await, value("new"));
    assert!(!Arc::ptr_eq(&before, &pair.state()));
}

#[tokio::test]
async fn the_position_waits_for_the_copy_of_a_clustered_storage() {
    let cluster = Arc::new(TestCluster::default());
    let [leader, follower] = ["a", "b"].map(|id| Arc::new(Replica::new(&cluster, id)));
    let joins = |_: &mut _, is_standby| {
        if is_standby {
            follower.become_member();
        }
    };
    let wait = Duration::from_millis(20);
    let pair = Pair::start_on([leader, follower.clone()], Arc::default(), wait, joins).await;
    pair.active.write("kv/b", json!({"k": "b"})).await;
    let pair = pair.reading().await;
    follower.fall_behind().await;
    pair.active.write("kv/a", json!({"k": "new"})).await;
    let calls = pair.link.calls.load(SeqCst);
    until(|| pair.link.calls.load(SeqCst) > calls + 1).await;
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Conflict));
    let unchanged = TestRequest { path: "kv/b", ..read() };
    assert_eq!(pair.begin(&unchanged).await.unwrap(), value("b"));
    // The cache now has the old value of the copy.
    cluster.set_late("");
    assert_eq!(pair.answer(&read()).await, value("new"));
}

#[tokio::test]
async fn a_token_expires_by_the_clock_of_the_active_node() {
    let now = Timestamp::now();
    let clocks = [Clock::manual(now), Clock::manual(now)];
    let pair = Pair::start_with(|node, is_standby| {
        node.clock = clocks[usize::from(is_standby)].clone();
    });
    let pair = pair.await.reading().await;
    let token = pair.active.token(json!({"policies": ["reader"], "ttl": "1s"})).await;
    assert_eq!(pair.answer(&read_as(&token)).await, value("old"));
    clocks[0].advance(Duration::from_secs(1));
    assert_eq!(pair.answer(&read_as(&token)).await, Err(Forward::Refused));
    assert_eq!(pair.answer(&read()).await, value("old"));
    clocks[0].advance(Duration::from_secs(1));
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Unavailable));
    let problem = || pair.standby.node.standby_read_problem().unwrap_or_default();
    until(|| problem().contains("synchronize the clocks")).await;
    clocks[1].advance(Duration::from_secs(2));
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert_eq!(problem(), "");
}

#[tokio::test]
async fn a_standby_of_another_version_forwards() {
    let pair = Pair::start_with(|node, is_standby| {
        node.settings.identity.version = if is_standby { "2" } else { "1" }.to_owned();
    });
    check_forwards(pair.await).await;
}

#[tokio::test]
async fn a_standby_of_another_commit_forwards() {
    let pair = Pair::start_with(|node, is_standby| {
        node.settings.commit = if is_standby { "b" } else { "a" };
    });
    check_forwards(pair.await).await;
}

async fn check_forwards(pair: Pair) {
    pair.standby.unseal().await.unwrap();
    let problem = || pair.standby.node.standby_read_problem().unwrap_or_default();
    until(|| problem().contains("another version")).await;
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Unavailable));
    let garbage = pair.link.call("{".into()).await;
    assert_eq!(garbage.unwrap_err().code, Code::UnsupportedPath);
}
