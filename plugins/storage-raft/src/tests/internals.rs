//! Tests of the assumptions about openraft in `internals.rs`. They run on simulated time.

use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use simulation::{Machine, on_simulated_time};
use tokio::time::{sleep, timeout};

use super::{
    nodes::Nodes,
    replication::{put, wait_for_value},
};
use crate::{
    command::{Change, Command},
    message::{Append, Candidacy, ReplyBody},
    node::Node,
    settings::TIMEOUT_MAX,
    types::{LogId, NodeId, Vote},
};

const SECOND: Duration = Duration::from_secs(1);

/// Starts three nodes with equal logs, ends our timers, and waits for the end of the promises. The
/// first node is the leader.
async fn without_timers() -> Nodes {
    let nodes = Nodes::start(3).await;
    put(&nodes, 0, "a", "1").await;
    for number in 0..3 {
        wait_for_value(&nodes, number, "a", "1").await;
    }

    for number in 0..3 {
        nodes.node(number).tasks.lock().drain(..).for_each(|task| task.abort());
    }
    sleep(SECOND).await;
    nodes
}

async fn term(node: &Node) -> u64 {
    node.own_vote().await.unwrap().leader_id.term
}

/// Lets a node ask for pre-votes and then do some work. Reports whether its term has risen.
async fn is_elected_after(node: &Node, work: impl Future<Output = ()>) -> bool {
    let own = node.own_vote().await.unwrap();
    node.ask_for_pre_votes(own.clone()).await.unwrap();
    work.await;

    sleep(5 * SECOND).await;
    term(node).await > own.leader_id.term
}

fn heartbeat(vote: Vote, prev_log_id: Option<LogId>) -> Append {
    AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None }.into()
}

fn candidacy(term: u64, last: Option<LogId>) -> Candidacy {
    let vote = Vote::new(term, NodeId::new("candidate"));
    Candidacy { vote: vote.into(), last: last.map(Into::into), is_transfer: false }
}

#[test]
fn assumption_1_openraft_has_no_timers() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let follower = nodes.node(1);
        let before = (term(follower).await, *follower.leader_contact.lock());

        sleep(20 * TIMEOUT_MAX).await;
        assert_eq!((term(follower).await, *follower.leader_contact.lock()), before);
    });
}

#[test]
fn assumption_2_a_leader_accepts_writes_until_it_resigns() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        sleep(2 * TIMEOUT_MAX).await;

        let write = Command::encode(Change::Discard);
        nodes.node(0).raft.client_write(write).await.unwrap();
    });
}

#[test]
fn assumption_3_a_transfer_to_nobody_ends_the_lease() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let follower = nodes.node(1);
        let before = term(follower).await;

        follower.raft.trigger().elect(true).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(term(follower).await, before);

        nodes.network.set_round_trip(SECOND / 10);
        assert!(is_elected_after(follower, async {}).await);
    });
}

#[test]
fn assumption_4_pre_votes_without_a_majority_raise_no_term() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        nodes.network.isolate(nodes.address(1));

        assert!(!is_elected_after(nodes.node(1), async {}).await);
    });
}

#[test]
fn assumption_5_a_request_of_the_leader_cancels_the_pre_votes() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let follower = nodes.node(1);
        let leader = nodes.node(0).own_vote().await.unwrap();
        let request =
            async { drop(follower.deliver_heartbeat(heartbeat(leader, None)).await.unwrap()) };

        nodes.network.set_round_trip(SECOND / 10);
        assert!(!is_elected_after(follower, request).await);
    });
}

#[test]
fn assumption_6_a_transfer_overrides_only_the_lease() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let voter = nodes.node(1);
        let own = voter.own_vote().await.unwrap();
        let term = own.leader_id.term;
        let last = voter.last_entry();

        let plain = VoteRequest::new(candidacy(term + 1, last).vote.into(), last);
        assert!(!voter.raft.vote(plain).await.unwrap().vote_granted);

        // The node may have won its election after the caller has read its vote.
        let leader = nodes.node(0);
        let outdated = Vote::new(term, leader.id.clone());
        assert!(!leader.cast_vote(candidacy(term + 1, last), outdated).await.unwrap().is_granted);

        for (term, last, is_granted) in
            [(term, last, false), (term + 1, None, false), (term + 1, last, true)]
        {
            let reply = voter.cast_vote(candidacy(term, last), own.clone()).await.unwrap();
            assert_eq!(reply.is_granted, is_granted, "term {term} with {last:?}");
        }
    });
}

#[test]
fn assumption_7_a_heartbeat_is_accepted_before_the_disk_answers() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let leader = nodes.node(0).clone();
        let follower = nodes.node(1);
        let vote = leader.own_vote().await.unwrap();
        let acknowledged = follower.last_entry();

        Machine::current().set_sync_time(60 * SECOND);
        tokio::spawn(
            async move { leader.raft.client_write(Command::encode(Change::Discard)).await },
        );
        sleep(SECOND).await;
        assert!(follower.last_entry() > acknowledged);

        let unsynced = heartbeat(vote.clone(), follower.last_entry());
        assert!(
            timeout(SECOND, follower.raft.append_entries(unsynced.clone().into())).await.is_err()
        );
        let reply = timeout(SECOND, follower.deliver_heartbeat(unsynced)).await;
        assert!(matches!(reply, Ok(Ok(ReplyBody::Matches(_)))));

        let former = Vote::new_committed(vote.leader_id.term - 1, NodeId::new("former"));
        let reply = follower.deliver_heartbeat(heartbeat(former, None)).await.unwrap();
        assert!(!matches!(reply, ReplyBody::Matches(_)));
    });
}

#[test]
fn assumption_8_the_sync_of_a_vote_blocks_openraft() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let voter = nodes.node(1);
        let own = voter.own_vote().await.unwrap();
        let candidacy = candidacy(own.leader_id.term + 1, voter.last_entry());

        Machine::current().set_sync_time(60 * SECOND);
        assert!(timeout(SECOND, voter.cast_vote(candidacy, own)).await.is_err());
        assert!(voter.is_openraft_blocked() && timeout(SECOND, voter.own_vote()).await.is_err());

        voter.own_vote().await.unwrap();
        assert!(!voter.is_openraft_blocked());
    });
}

#[test]
fn assumption_9_the_metrics_show_the_stored_members() {
    on_simulated_time(async || {
        let mut nodes = without_timers().await;
        for number in 0..3 {
            nodes.stop(number).await;
        }

        nodes.restart(1).await;
        assert_eq!(nodes.node(1).members().voter_ids().count(), 3);
    });
}

#[test]
fn assumption_10_only_the_present_leader_transfers() {
    on_simulated_time(async || {
        let nodes = without_timers().await;
        let follower = nodes.node(1);
        let leader = follower.own_vote().await.unwrap();
        let before = leader.leader_id.term;
        let former = Vote::new_committed(before - 1, nodes.node(0).id.clone());

        for (from, expected) in [(former, before), (leader, before + 1)] {
            let transfer = TransferLeaderRequest::new(from, follower.id.clone(), None);
            follower.deliver_transfer(transfer.into()).await.unwrap();

            sleep(SECOND).await;
            assert_eq!(term(follower).await, expected);
        }
    });
}
