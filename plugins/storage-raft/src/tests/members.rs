//! Tests of adding, moving and removing Raft members.

use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::{
    ChangeMembers, RaftLogReader as _, async_runtime::WatchReceiver as _,
    raft::AppendEntriesRequest, storage::RaftLogStorage as _,
};
use plugin_api::{Candidate, ErrorKind, Membership, Op};
use simulation::on_simulated_time;

use super::{
    nodes::{Nodes, op, until},
    replication::{put, wait_for_value},
};
use crate::settings::Timing;

#[test]
fn a_removed_node_knows_it() {
    on_simulated_time(async || {
        let nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let removed = (leader + 1) % 3;
        let node = nodes.cluster(removed).this_node();
        nodes.cluster(leader).remove(op(), &node.id).await.unwrap();
        assert_eq!(nodes.cluster(leader).members(op()).await.unwrap().len(), 2);
        wait_for_removal(&nodes, removed).await;
        // The leader must step down first.
        let own = nodes.cluster(leader).this_node();
        let error = nodes.cluster(leader).remove(op(), &own.id).await.unwrap_err();
        assert!(error.message.contains("step-down"), "{error}");
    });
}

#[test]
fn a_node_that_has_received_its_removal_knows_it() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let removed = remove_and_replicate(&nodes).await;
        wait_for_removal(&nodes, removed).await;
        nodes.stop(removed).await;
        nodes.restart(removed).await;
        wait_for_removal(&nodes, removed).await;
    });
}

/// Removes a follower, gives it the log entries of its removal, and returns its number. A leader
/// sends these entries only by chance, just before it stops the replication.
async fn remove_and_replicate(nodes: &Nodes) -> usize {
    let leader = nodes.leader().await;
    let removed = (leader + 1) % 3;
    put(nodes, leader, "a", "1").await;
    wait_for_value(nodes, removed, "a", "1").await;
    nodes.network.isolate(nodes.address(removed));
    let (sender, receiver) = (nodes.node(leader), nodes.node(removed));
    nodes.cluster(leader).remove(op(), &receiver.name).await.unwrap();

    let prev_log_id = receiver.log.last_log_id();
    let mut log = sender.log.clone().get_log_reader().await;
    let entries = log.try_get_log_entries(prev_log_id.unwrap().index + 1..).await.unwrap();
    let vote = sender.metrics.borrow_watched().vote.clone();
    let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: prev_log_id };
    receiver.raft.append_entries(request).await.unwrap().unwrap();
    until("the node has the entries", async || !receiver.is_member(&receiver.id)).await;
    nodes.network.heal(nodes.address(removed));
    removed
}

async fn wait_for_removal(nodes: &Nodes, node: usize) {
    until("the node knows that it was removed", async || {
        nodes.cluster(node).membership() == Membership::Removed
    })
    .await;
}

#[test]
fn a_wiped_node_is_refused_until_it_is_removed() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let wiped = (leader + 1) % 3;
        let old = nodes.cluster(wiped).this_node();
        nodes.stop(wiped).await;
        nodes.wipe(wiped);
        nodes.restart(wiped).await;
        let mut new = nodes.cluster(wiped).this_node();
        assert_ne!(new.fingerprint, old.fingerprint);
        new.id = old.id.clone();
        let error =
            nodes.cluster(leader).add(op(), new.clone(), Candidate::Voter).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Conflict);
        assert!(error.message.contains("remove-peer"), "{error}");
        nodes.cluster(leader).remove(op(), &old.id).await.unwrap();
        nodes.join(wiped).await;
        until("the node has all members", async || {
            nodes.cluster(wiped).membership() == Membership::Member
        })
        .await;
    });
}

#[test]
fn a_change_that_needs_a_dead_member_is_refused_and_changes_nothing() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let healthy = nodes.node((leader + 1) % 3).name.clone();
        let dead = nodes.node((leader + 2) % 3).name.clone();
        put(&nodes, leader, "a", "1").await;
        nodes.stop((leader + 2) % 3).await;
        let cluster = nodes.cluster(leader);
        let is_refused = |changed: plugin_api::Result<()>| {
            let error = changed.unwrap_err();
            assert_eq!(error.kind, ErrorKind::Conflict);
            assert!(error.message.contains(&format!("{dead:?} does not respond")), "{error}");
        };

        let before = nodes.node(leader).members();
        is_refused(cluster.remove(op(), &healthy).await);
        is_refused(cluster.demote(op(), &healthy).await);
        cluster.promote(op(), &dead).await.expect("the member votes already");
        put(&nodes, leader, "a", "2").await;
        assert_eq!(nodes.node(leader).members(), before);

        cluster.demote(op(), &dead).await.unwrap();
        cluster.remove(op(), &healthy).await.unwrap();
        is_refused(cluster.promote(op(), &dead).await);
        cluster.remove(op(), &dead).await.unwrap();
        put(&nodes, leader, "a", "3").await;
    });
}

#[test]
fn a_member_that_responds_but_stays_behind_counts_as_failed() {
    on_simulated_time(async || {
        let nodes = Nodes::start(2).await;
        let leader = nodes.leader().await;
        let id = &nodes.node(1 - leader).id;
        let check = |index| nodes.node(leader).check_member(id, nodes.address(1 - leader), index);

        check(nodes.cluster(leader).progress().committed).await.unwrap();
        assert_eq!(check(u64::MAX).await.unwrap_err(), "has not stored the latest writes");
    });
}

#[test]
fn two_removals_at_once_keep_the_quorum() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(4).await;
        let leader = nodes.leader().await;
        nodes.stop((leader + 3) % 4).await;

        let name = |offset: usize| &nodes.node((leader + offset) % 4).name;
        let cluster = nodes.cluster(leader);
        let removed = tokio::join!(cluster.remove(op(), name(1)), cluster.remove(op(), name(2)));
        assert_ne!(removed.0.is_ok(), removed.1.is_ok(), "{removed:?}");
        put(&nodes, leader, "a", "1").await;
    });
}

#[test]
fn a_moved_node_is_found() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let moved = (leader + 1) % 3;
        nodes.stop(moved).await;
        nodes.move_to(moved, "elsewhere:8201");
        nodes.restart(moved).await;
        until("the members know the new address", async || {
            let members = nodes.cluster(leader).members(op()).await.unwrap();
            members.iter().any(|member| member.node.address == "elsewhere:8201")
        })
        .await;
        put(&nodes, leader, "a", "1").await;
        wait_for_value(&nodes, moved, "a", "1").await;
    });
}

#[test]
fn a_demoted_member_does_not_count() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        for node in others {
            let id = nodes.cluster(node).this_node().id;
            nodes.cluster(leader).demote(op(), &id).await.unwrap();
        }
        for node in others {
            nodes.stop(node).await;
        }
        put(&nodes, leader, "a", "1").await;
    });
}

/// Checks that a Raft non-voter learns of its removal, although it starts no election that could be
/// refused.
#[test]
fn a_removed_non_voter_knows_it() {
    on_simulated_time(async || {
        let nodes = Nodes::start(2).await;
        let leader = nodes.leader().await;
        let removed = 1 - leader;
        let id = nodes.cluster(removed).this_node().id;
        nodes.cluster(leader).demote(op(), &id).await.unwrap();
        put(&nodes, leader, "a", "1").await;
        wait_for_value(&nodes, removed, "a", "1").await;
        nodes.cluster(leader).remove(op(), &id).await.unwrap();
        wait_for_removal(&nodes, removed).await;
    });
}

#[test]
fn a_node_accepts_a_leader_that_joined_while_it_was_down() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let new = nodes.add_node().await;
        let old = nodes.leader().await;
        let absent = (old + 1) % 3;
        nodes.stop(absent).await;
        nodes.join(new).await;
        nodes.cluster(old).promote(op(), &nodes.node(new).name).await.unwrap();
        until("the new node is the leader", async || {
            let leader = nodes.leader().await;
            nodes.node(leader).hand_over(Some(nodes.node(new).id.clone())).await;
            nodes.node(new).leadership().is_some()
        })
        .await;
        nodes.cluster(new).remove(op(), &nodes.node(old).name).await.unwrap();
        nodes.stop(old).await;
        put(&nodes, new, "a", "1").await;
        nodes.restart(absent).await;
        wait_for_value(&nodes, absent, "a", "1").await;
    });
}

/// Checks that a Raft node finds the leader after both have changed their addresses. Node 0 keeps
/// its address. It reaches nobody, so node 1 becomes the leader.
#[test]
fn a_moved_node_finds_a_moved_leader() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        put(&nodes, nodes.leader().await, "a", "1").await;
        for node in 0..3 {
            wait_for_value(&nodes, node, "a", "1").await;
        }
        for node in [0, 2, 1] {
            nodes.stop(node).await;
        }
        nodes.move_to(1, "new-1:8201");
        nodes.move_to(2, "new-2:8201");
        nodes.restart(0).await;
        nodes.restart(1).await;
        put(&nodes, nodes.leader().await, "a", "2").await;
        nodes.restart(2).await;
        wait_for_value(&nodes, 2, "a", "2").await;
    });
}

/// Checks that a Raft member whose removal is interrupted stays a non-voter. The runtime has one
/// thread, so that each poll advances the removal by at most one step.
#[test]
fn an_interrupted_removal_leaves_no_candidate_for_a_vote() {
    on_simulated_time(async || {
        let nodes = Nodes::start(3).await;
        let leader = nodes.leader().await;
        let (cluster, raft) = (nodes.cluster(leader), &nodes.node(leader).raft);
        let id = nodes.cluster((leader + 1) % 3).this_node().id;
        let mut removal = cluster.remove(op(), &id);
        until("the removal is half done", async || {
            assert!(removal.as_mut().now_or_never().is_none());
            let groups = raft.with_raft_state(|state| {
                state.membership_state.effective().membership().get_joint_config().len()
            });
            groups.await.unwrap() == 2
        })
        .await;
        drop(removal);
        let member = async || {
            cluster.members(op()).await.unwrap().into_iter().find(|member| member.node.id == id)
        };
        until("the member has no vote", async || !member().await.unwrap().voter).await;
        assert_eq!(member().await.unwrap().candidate, Candidate::NonVoter);
        cluster.remove(op(), &id).await.unwrap();
        until("the member is removed", async || member().await.is_none()).await;
    });
}

/// Checks that a node is not shown as a voter while the cluster still needs all earlier voters. An
/// operator would think that one of them may be stopped.
#[test]
fn an_incomplete_promotion_is_not_shown() {
    on_simulated_time(async || {
        let mut nodes =
            Nodes::start_with(2, |settings| settings.timing = Timing::with_multiplier(5)).await;
        let new = nodes.add_node().await;
        nodes.join(new).await;
        let (leader, name) = (nodes.leader().await, &nodes.node(new).name);
        let is_voter = async || {
            let members = nodes.cluster(leader).members(op()).await.unwrap();
            members.iter().any(|member| member.node.id == *name && member.voter)
        };
        nodes.network.isolate(nodes.address(1 - leader));
        let short = Op::within(Duration::from_millis(100));
        let change = ChangeMembers::AddVoterIds([nodes.node(new).id.clone()].into());
        nodes.node(leader).change_members(short, change, true).await.unwrap_err();
        let has_begun = async || nodes.node(leader).members().voter_ids().count() == 3;
        until("the promotion has begun", has_begun).await;
        assert!(!is_voter().await);
    });
}

/// A take-over relies on this: each of two voters has all commits, or knows that the voters change.
#[test]
fn one_of_two_voters_cannot_change_the_voters_alone() {
    on_simulated_time(async || {
        let nodes = Nodes::start(2).await;
        let leader = nodes.leader().await;
        put(&nodes, leader, "a", "1").await;
        nodes.network.isolate(nodes.address(1 - leader));
        let change = ChangeMembers::RemoveVoters([nodes.node(1 - leader).id.clone()].into());
        let (leader, op) = (nodes.node(leader), Op::within(Duration::from_millis(300)));
        leader.change_members(op, change, true).await.unwrap_err();
        assert_eq!(leader.members().voter_ids().count(), 2);
    });
}

#[test]
fn a_restarted_follower_names_its_leader_only_after_a_contact() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(3).await;
        let follower = (nodes.leader().await + 1) % 3;
        nodes.stop(follower).await;
        nodes.network.isolate(nodes.address(follower));
        nodes.restart(follower).await;

        let members = async || nodes.cluster(follower).members(op()).await.unwrap();
        let names_leader = async || members().await.iter().any(|member| member.leader);
        until("the follower knows the members", async || !members().await.is_empty()).await;
        assert!(!names_leader().await);

        nodes.network.heal(nodes.address(follower));
        until("the follower names the leader", names_leader).await;
    });
}
