//! Tests of nodes that return with an older disk image or a damaged log.

use std::{
    fs,
    path::{Path, PathBuf},
};

use plugin_api::{ErrorKind, Settings};
use simulation::on_simulated_time;

use super::{
    formats::files,
    full_disk::set_full,
    nodes::{Nodes, op, until},
    recovery::peers,
    replication::{put, wait_for_value},
};
use crate::{
    message::{Candidacy, ReplyBody, RequestBody},
    open_stopped,
    settings::Timing,
    types::Vote,
};

/// The files of a node at one time.
type Image = std::collections::BTreeMap<PathBuf, Vec<u8>>;

/// Starts a cluster whose first node stays the leader on a busy machine.
async fn steady(count: usize) -> Nodes {
    Nodes::start_with(count, |it| it.timing = Timing::with_multiplier(3)).await
}

fn put_back(folder: &Path, image: &Image) {
    fs::remove_dir_all(folder.join("raft")).unwrap();
    for (path, content) in image {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
}

/// Stops a node, and leaves its database as a crash would: without the last checkpoint.
async fn crash(nodes: &mut Nodes, number: usize) {
    let file = nodes.folder(number).join("raft/state.redb");
    let before = fs::read(&file).unwrap();
    nodes.stop(number).await;
    fs::write(file, before).unwrap();
}

/// Changes the log file that contains `text`. `change` gets the content and the text's position.
fn damage(folder: &Path, text: &str, change: fn(&mut Vec<u8>, usize)) {
    let (path, mut content) = files(&folder.join("raft/log")).pop_first().unwrap();
    let at = content.windows(text.len()).position(|it| it == text.as_bytes()).unwrap();
    change(&mut content, at);
    fs::write(path, content).unwrap();
}

/// Lets the node 1 acknowledge the key `lost`, and then returns its disk to the time before.
async fn roll_back(nodes: &mut Nodes) {
    nodes.stop(1).await;
    let image = files(nodes.folder(1));
    nodes.restart(1).await;
    put(nodes, 0, "lost", "1").await;
    let (leader, follower) = (nodes.node(0).clone(), nodes.node(1).id.clone());
    let term = nodes.cluster(0).progress().term;
    until("the leader has the acknowledgement", async || {
        leader.followers.acknowledged(&follower, term) == leader.log.last_log_id()
    })
    .await;
    nodes.stop(1).await;
    put_back(nodes.folder(1), &image);
}

/// Lets the node 1 learn of its loss without a repair, and then stops all `count` nodes.
async fn learn_loss_and_stop(nodes: &mut Nodes, count: usize) {
    nodes.network.isolate(nodes.address(1));
    nodes.restart(1).await;
    set_full(nodes, 1, true);
    nodes.network.heal(nodes.address(1));
    until("the node knows its loss", async || nodes.node(1).lost_entries.has_loss()).await;
    for number in 0..count {
        nodes.stop(number).await;
    }
}

async fn repaired(nodes: &Nodes, number: usize) {
    until("the node votes again", async || nodes.cluster(number).problem().is_none()).await;
    assert!(!nodes.folder(number).join("raft/lost-entries").exists());
}

#[test]
fn a_follower_with_an_older_disk_catches_up() {
    on_simulated_time(async || {
        let mut nodes = steady(3).await;
        roll_back(&mut nodes).await;
        nodes.restart(1).await;
        wait_for_value(&nodes, 1, "lost", "1").await;
        repaired(&nodes, 1).await;
        nodes.stop(2).await;
        put(&nodes, 0, "later", "2").await;
    });
}

/// Checks that a write survives although only the leader, which is down, still has it.
#[test]
fn a_node_that_knows_its_loss_elects_nobody() {
    on_simulated_time(async || {
        let mut nodes = steady(3).await;
        // A full disk keeps the entries away from a node, but the leader keeps its majority.
        set_full(&nodes, 2, true);
        roll_back(&mut nodes).await;
        learn_loss_and_stop(&mut nodes, 3).await;

        nodes.restart(1).await;
        nodes.restart(2).await;
        assert!(nodes.cluster(1).problem().unwrap().contains("has lost writes"));
        let is_free = async || nodes.node(1).promise.remaining().is_zero();
        until("the pause after the restart has ended", is_free).await;
        let vote = Vote::new(99, nodes.node(2).id.clone()).into();
        let last = nodes.node(2).log.last_log_id().map(Into::into);
        let reply = nodes.node(1).answer_vote(Candidacy { vote, last, is_transfer: false }).await;
        let Ok(ReplyBody::Refused(refusal)) = reply else { panic!("the node has voted") };
        assert!(refusal.reason.contains("has lost entries"));
        assert!(!nodes.node(1).is_leader() && !nodes.node(2).is_leader());

        nodes.restart(0).await;
        for number in 0..3 {
            wait_for_value(&nodes, number, "lost", "1").await;
        }
        repaired(&nodes, 1).await;
    });
}

#[test]
fn of_two_voters_the_one_with_a_loss_elects_the_other() {
    on_simulated_time(async || {
        let mut nodes = steady(2).await;
        roll_back(&mut nodes).await;
        learn_loss_and_stop(&mut nodes, 2).await;
        nodes.restart(1).await;
        assert!(nodes.node(1).loss_forbids_vote(nodes.node(1).log.last_log_id()));
        nodes.restart(0).await;
        wait_for_value(&nodes, 1, "lost", "1").await;
        repaired(&nodes, 1).await;
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_after_a_loss_takes_no_other_node_as_a_non_voter() {
    let mut nodes = steady(2).await;
    let both = [0, 1].map(|number| nodes.cluster(number).this_node());
    roll_back(&mut nodes).await;
    learn_loss_and_stop(&mut nodes, 2).await;
    nodes.write_peers(1, &peers(&both).replacen("false", "true", 1));
    let error = nodes.start_error(1).await;
    assert!(error.message.contains("make it a voter, or leave it out"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_is_repaired_from_the_other_nodes() {
    let changes: [fn(&mut Vec<u8>, usize); 2] = [|log, at| log[at] ^= 1, Vec::truncate];
    for change in changes {
        let mut nodes = steady(3).await;
        for key in ["first-key", "second-key", "third-key"] {
            put(&nodes, 0, key, "1").await;
            wait_for_value(&nodes, 1, key, "1").await;
        }
        crash(&mut nodes, 1).await;
        damage(nodes.folder(1), "first-key", change);
        nodes.restart(1).await;
        assert!(nodes.node(1).lost_entries.has_loss());
        repaired(&nodes, 1).await;
        wait_for_value(&nodes, 1, "first-key", "1").await;
        nodes.stop(0).await;
        put(&nodes, nodes.leader_except(0).await, "later", "2").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_is_cut_before_a_change_of_the_members_is_repaired() {
    let mut nodes = steady(2).await;
    put(&nodes, 0, "first-key", "1").await;
    let late = nodes.add_node().await;
    nodes.join(late).await;
    until("the new node is a member", async || nodes.node(late).is_member(&nodes.node(late).id))
        .await;
    nodes.cluster(0).promote(op(), &nodes.cluster(late).this_node().id).await.unwrap();
    put(&nodes, 0, "last-key", "1").await;
    for number in [late, 0] {
        wait_for_value(&nodes, number, "last-key", "1").await;
        crash(&mut nodes, number).await;
        damage(nodes.folder(number), "first-key", Vec::truncate);
        nodes.restart(number).await;
        assert!(nodes.node(number).lost_entries.has_loss());
        repaired(&nodes, number).await;
        wait_for_value(&nodes, number, "last-key", "1").await;
    }
}

#[test]
fn a_node_with_a_damaged_log_follows_no_leader_without_a_majority() {
    on_simulated_time(async || {
        let mut nodes = steady(3).await;
        put(&nodes, 0, "first-key", "1").await;
        wait_for_value(&nodes, 1, "first-key", "1").await;
        crash(&mut nodes, 1).await;
        damage(nodes.folder(1), "first-key", Vec::truncate);
        nodes.stop(2).await;
        until("no majority confirms the leader", async || nodes.node(0).leadership().is_none())
            .await;
        nodes.restart(1).await;
        nodes.node(1).ask_members().await;
        let vote = Vote::new(nodes.cluster(0).progress().term, nodes.node(0).id.clone());
        assert!(!nodes.node(1).may_serve_despite_loss(&RequestBody::Snapshot(vote.into())));
        assert_eq!(nodes.storage(1).get(op(), "first-key").await.unwrap(), None);
        nodes.restart(2).await;
        wait_for_value(&nodes, 1, "first-key", "1").await;
    });
}

fn settings(nodes: &Nodes) -> Settings {
    Settings::new([("path".to_owned(), nodes.folder(0).display().to_string())].into())
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_before_the_checkpoint_costs_a_single_node_nothing() {
    let mut nodes = Nodes::start(1).await;
    put(&nodes, 0, "first-key", "1").await;
    nodes.node(0).state.checkpoint_async().await.unwrap();
    put(&nodes, 0, "second-key", "2").await;
    crash(&mut nodes, 0).await;
    damage(nodes.folder(0), "first-key", |log, at| log[at] ^= 1);
    let stopped = open_stopped(settings(&nodes)).await.unwrap();
    assert_eq!(stopped.get(op(), "second-key").await.unwrap().unwrap().value, "2");
    drop(stopped);

    let raft = nodes.folder(0).join("raft");
    for is_interrupted in [true, false] {
        nodes.restart(0).await;
        wait_for_value(&nodes, 0, "first-key", "1").await;
        wait_for_value(&nodes, 0, "second-key", "2").await;
        put(&nodes, 0, "later", "3").await;
        nodes.stop(0).await;
        if is_interrupted {
            fs::rename(raft.join("log"), raft.join("log.new")).unwrap();
        }
    }
    assert!(raft.join("log.damaged").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_gives_up_the_writes_of_a_single_node() {
    let mut nodes = Nodes::start(1).await;
    let own = nodes.cluster(0).this_node();
    put(&nodes, 0, "first-key", "1").await;
    put(&nodes, 0, "second-key", "2").await;
    crash(&mut nodes, 0).await;
    damage(nodes.folder(0), "second-key", Vec::truncate);
    let before = files(&nodes.folder(0).join("raft/log"));
    for error in [nodes.start_error(0).await, open_stopped(settings(&nodes)).await.err().unwrap()] {
        assert_eq!(error.kind, ErrorKind::Corrupt, "{error}");
        assert!(error.message.contains("is cut off at byte"), "{error}");
        assert!(error.message.contains("peers.json"), "{error}");
    }
    assert!(files(&nodes.folder(0).join("raft/log")) == before, "the log has changed");

    // An attempt that is given up must not hide the loss.
    let file = nodes.write_peers(0, "[]");
    assert_eq!(nodes.start_error(0).await.kind, ErrorKind::ConfigInvalid);
    fs::remove_file(&file).unwrap();
    assert!(nodes.start_error(0).await.message.contains("has lost writes"));

    nodes.write_peers(0, &peers([&own]));
    nodes.restart(0).await;
    until("the file is deleted", async || !file.exists()).await;
    nodes.stop(0).await;
    nodes.restart(0).await;
    wait_for_value(&nodes, 0, "first-key", "1").await;
    assert_eq!(nodes.storage(0).get(op(), "second-key").await.unwrap(), None);
}
