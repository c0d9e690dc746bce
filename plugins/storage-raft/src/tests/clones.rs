//! Tests that a clone of a live member stays out of the cluster, and that real moves are automatic.

use std::{fs, sync::Arc};

use async_trait::async_trait;
use openraft::async_runtime::WatchReceiver as _;
use plugin_api::{
    Candidate, Connection, Error, ErrorKind, PeerService, Secret, Storage as _, Transport as _,
};
use simulation::{copy_directory, on_simulated_time};
use tempfile::TempDir;

use super::{
    nodes::{Nodes, op, open, until},
    replication::{put, wait_for_value},
};
use crate::{
    message::{MemberList, Reply, ReplyBody},
    node::Node,
    storage::RaftStorage,
};

const CLONE: &str = "clone:8201";

/// A member that answers each request with a list of members, but without the ID of its process.
struct Anonymous;

#[async_trait]
impl PeerService for Anonymous {
    async fn serve(&self, mut connection: Connection) {
        while let Ok(Some(_)) = connection.receiver.receive().await {
            let reply = Reply::encode(ReplyBody::Members(MemberList::default()));
            connection.sender.send(reply).await.unwrap();
        }
    }
}

/// Starts three nodes that have the same log. Returns them with the leader and a follower.
async fn cluster() -> (Nodes, usize, usize) {
    let nodes = Nodes::start(3).await;
    let leader = nodes.leader().await;

    put(&nodes, leader, "a", "1").await;
    for number in 0..3 {
        wait_for_value(&nodes, number, "a", "1").await;
    }
    (nodes, leader, (leader + 1) % 3)
}

fn image_of(nodes: &Nodes, number: usize) -> TempDir {
    let image = tempfile::tempdir().unwrap();
    copy_directory(nodes.folder(number), image.path());
    image
}

async fn start_clone(nodes: &Nodes, image: &TempDir) -> Result<Arc<Node>, Error> {
    open(&nodes.network, CLONE, image, |_| ()).await
}

fn assert_names_original(error: &Error, address: &str) {
    assert!(error.message.contains("is a clone") && error.message.contains(address), "{error}");
    assert!(!error.retryable, "{error}");
}

/// Waits until a node reports the conflict that stops its server.
async fn assert_stops(node: &Arc<Node>, original: &str) {
    let storage = RaftStorage::new(node.clone());
    until("the clone stops", async || storage.health(op()).await.is_err()).await;

    let error = storage.health(op()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Conflict, "{error}");
    assert_names_original(&error, original);
}

/// Returns the address that the node `viewer` has recorded for the node `number`.
fn recorded(nodes: &Nodes, viewer: usize, number: usize) -> String {
    nodes.node(viewer).known_members.address(&nodes.node(number).id).unwrap()
}

/// Waits until a node that has moved has its new address, and gets the leader's writes.
async fn assert_moves(nodes: &Nodes, leader: usize, moved: usize) {
    let is_recorded = async || recorded(nodes, leader, moved) == nodes.address(moved);
    until("the leader has the new address", is_recorded).await;

    put(nodes, leader, "a", "2").await;
    wait_for_value(nodes, moved, "a", "2").await;
    nodes.storage(moved).health(op()).await.unwrap();
}

#[test]
fn a_clone_does_not_start() {
    on_simulated_time(async || {
        let (nodes, leader, follower) = cluster().await;

        for original in [leader, follower] {
            let error = start_clone(&nodes, &image_of(&nodes, original)).await.err().unwrap();
            assert_names_original(&error, nodes.address(original));
        }
    });
}

#[test]
fn a_clone_does_not_start_a_recovery() {
    on_simulated_time(async || {
        let (nodes, _, original) = cluster().await;
        let image = image_of(&nodes, original);
        let peers = serde_json::json!([{"id": nodes.node(original).name, "address": CLONE}]);
        fs::write(image.path().join("raft/peers.json"), peers.to_string()).unwrap();

        let error = start_clone(&nodes, &image).await.err().unwrap();
        assert_names_original(&error, nodes.address(original));
    });
}

#[test]
fn the_leader_refuses_a_clone_that_cannot_reach_its_original() {
    on_simulated_time(async || {
        let (nodes, leader, original) = cluster().await;
        let image = image_of(&nodes, original);
        nodes.network.block(CLONE, nodes.address(original));
        nodes.network.block(CLONE, nodes.address((leader + 2) % 3));
        let clone = start_clone(&nodes, &image).await.unwrap();

        let joined = nodes.cluster(leader).add(op(), clone.identity(), Candidate::Voter).await;
        assert_names_original(&joined.unwrap_err(), nodes.address(original));

        assert_stops(&clone, nodes.address(original)).await;
        assert_eq!(recorded(&nodes, leader, original), nodes.address(original));
    });
}

/// Checks that a follower without a leader finds the original, before the clone asks for its vote.
#[test]
fn a_clone_stays_out_of_an_election() {
    on_simulated_time(async || {
        let (mut nodes, leader, original) = cluster().await;
        let third = (leader + 2) % 3;
        let image = image_of(&nodes, original);

        // The restarts close the idle connections, and leave the two followers without a leader.
        for number in [original, third, leader] {
            nodes.stop(number).await;
        }
        nodes.network.isolate(CLONE);
        let clone = start_clone(&nodes, &image).await.unwrap();
        let term = clone.metrics.borrow_watched().current_term;
        assert!(clone.may_be_clone());

        nodes.network.block(CLONE, nodes.address(original));
        nodes.network.block(nodes.address(original), nodes.address(third));
        nodes.restart(original).await;
        nodes.restart(third).await;
        nodes.network.heal(CLONE);

        assert_stops(&clone, nodes.address(original)).await;
        assert_eq!(clone.metrics.borrow_watched().current_term, term);
        assert_eq!(recorded(&nodes, third, original), nodes.address(original));
    });
}

#[test]
fn a_clone_with_the_address_of_its_original_stops() {
    on_simulated_time(async || {
        let (nodes, _, original) = cluster().await;
        let image = image_of(&nodes, original);
        let address = nodes.address(original);
        nodes.network.reserve(address);

        let clone = open(&nodes.network, address, &image, |_| ()).await.unwrap();
        assert_stops(&clone, address).await;
        nodes.storage(original).health(op()).await.unwrap();
    });
}

#[test]
fn a_member_that_returns_after_its_copy_has_replaced_it_stops() {
    on_simulated_time(async || {
        let (mut nodes, leader, original) = cluster().await;
        nodes.stop(original).await;
        let image = image_of(&nodes, original);

        let copy = start_clone(&nodes, &image).await.unwrap();
        until("the copy has replaced the member", async || copy.former_address().is_none()).await;

        nodes.restart(original).await;
        assert_stops(nodes.node(original), CLONE).await;
        assert_eq!(recorded(&nodes, leader, original), CLONE);
        assert!(copy.clones.verdict().is_none());
    });
}

#[test]
fn a_node_that_reaches_itself_at_its_old_address_moves() {
    on_simulated_time(async || {
        let (mut nodes, leader, moved) = cluster().await;
        nodes.stop(moved).await;
        nodes.network.redirect(nodes.address(moved), "name:8201");
        nodes.move_to(moved, "name:8201");
        nodes.restart(moved).await;

        assert_moves(&nodes, leader, moved).await;
    });
}

#[test]
fn a_node_whose_old_address_drops_all_packets_moves() {
    on_simulated_time(async || {
        let (mut nodes, leader, moved) = cluster().await;
        nodes.network.isolate(nodes.address(moved));
        nodes.stop(moved).await;
        nodes.move_to(moved, "elsewhere:8201");
        nodes.restart(moved).await;

        assert_moves(&nodes, leader, moved).await;
    });
}

#[test]
fn two_nodes_swap_their_addresses() {
    on_simulated_time(async || {
        let mut nodes = Nodes::start(5).await;
        let leader = nodes.leader().await;
        let pair = [(leader + 1) % 5, (leader + 2) % 5];
        put(&nodes, leader, "a", "1").await;

        let addresses = pair.map(|number| nodes.address(number).to_owned());
        for number in pair {
            wait_for_value(&nodes, number, "a", "1").await;
            nodes.stop(number).await;
        }
        for (number, address) in pair.into_iter().zip(addresses.iter().rev()) {
            nodes.move_to(number, address);
            nodes.restart(number).await;
        }

        for number in pair {
            assert_moves(&nodes, leader, number).await;
        }
    });
}

#[test]
fn a_moved_node_wins_an_election_although_its_old_address_drops_all_packets() {
    on_simulated_time(async || {
        let (mut nodes, leader, moved) = cluster().await;
        let third = (leader + 2) % 3;
        for number in [moved, third, leader] {
            nodes.stop(number).await;
        }

        nodes.network.isolate(nodes.address(moved));
        nodes.network.isolate(nodes.address(leader));
        nodes.move_to(moved, "elsewhere:8201");
        nodes.restart(third).await;
        nodes.restart(moved).await;

        assert_eq!(nodes.leader().await, moved);
        assert_moves(&nodes, moved, moved).await;
    });
}

/// Checks the answers of release 0.6.0, which names no process.
#[test]
fn a_member_that_names_no_process_keeps_its_address_while_it_answers() {
    on_simulated_time(async || {
        let (mut nodes, leader, original) = cluster().await;
        let id = nodes.node(original).id.clone();
        nodes.stop(original).await;
        let image = image_of(&nodes, original);

        let key = Secret::new(id.to_string().into_bytes());
        let address = nodes.address(original);
        nodes.network.transport(address).start(&key, Arc::new(Anonymous)).unwrap();

        let error = start_clone(&nodes, &image).await.err().unwrap();
        assert_names_original(&error, address);
        nodes.node(leader).check_move(&id, CLONE, None).await.unwrap_err();

        nodes.network.remove(address);
        nodes.node(leader).check_move(&id, CLONE, None).await.unwrap();
    });
}
