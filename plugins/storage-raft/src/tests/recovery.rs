//! Tests of the recovery with `peers.json` after the majority of the voters is lost.

use bytes::Bytes;
use plugin_api::{ErrorKind, Membership, NodeIdentity};

use super::{
    nodes::{Nodes, op, until},
    replication::{put, wait_for_value},
};

/// Returns the content of a `peers.json` file with these members.
pub(super) fn peers<'a>(members: impl IntoIterator<Item = &'a NodeIdentity>) -> String {
    let peer = |node: &NodeIdentity| {
        format!(r#"{{"id": "{}", "address": "{}", "non_voter": false}}"#, node.id, node.address)
    };
    format!("[{}]", members.into_iter().map(peer).collect::<Vec<_>>().join(","))
}

async fn stop_all(nodes: &mut Nodes, count: usize) -> Vec<NodeIdentity> {
    let members = (0..count).map(|number| nodes.cluster(number).this_node()).collect();
    for number in 0..count {
        nodes.stop(number).await;
    }
    members
}

/// Checks that after a recovery, the two remaining Raft nodes elect the node with the latest data.
#[tokio::test(flavor = "multi_thread")]
async fn the_remaining_nodes_continue_with_the_latest_data() {
    let mut nodes = Nodes::start(5).await;
    let leader = nodes.leader().await;
    let [behind, latest, lost, other] = [1, 2, 3, 4].map(|distance| (leader + distance) % 5);
    nodes.stop(behind).await;
    put(&nodes, leader, "a", "latest").await;
    wait_for_value(&nodes, latest, "a", "latest").await;
    nodes.restart(behind).await;
    nodes.network.isolate(nodes.address(behind));
    let members = stop_all(&mut nodes, 5).await;
    nodes.network.heal(nodes.address(behind));

    let text = peers([&members[behind], &members[latest]]);
    let files = [behind, latest].map(|node| nodes.write_peers(node, &text));
    nodes.restart(behind).await;
    nodes.restart(latest).await;
    let leader = nodes.leader().await;
    let entry = nodes.storage(leader).get(op(), "a").await.unwrap().unwrap();
    assert_eq!(entry.value, "latest");
    until("the files are deleted", async || files.iter().all(|file| !file.exists())).await;
    let found = nodes.cluster(leader).members(op()).await.unwrap();
    let mut found: Vec<_> = found.into_iter().map(|member| (member.node, member.voter)).collect();
    let mut expected = [behind, latest].map(|node| (members[node].clone(), true));
    found.sort_by(|a, b| a.0.id.cmp(&b.0.id));
    expected.sort_by(|a, b| a.0.id.cmp(&b.0.id));
    assert_eq!(found, expected);

    // The new members are stored, and others can join.
    nodes.wipe(lost);
    nodes.restart(lost).await;
    nodes.join(lost).await;
    nodes.stop(behind).await;
    nodes.restart(behind).await;
    until("the cluster accepts a write without the file", async || {
        let leader = nodes.leader().await;
        nodes.storage(leader).put(op(), "b", Bytes::new()).await.is_ok()
    })
    .await;
    // A lost node that returns with its old data learns that it does not belong to the cluster.
    nodes.restart(other).await;
    until("the node knows that it was removed", async || {
        nodes.cluster(other).membership() == Membership::Removed
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_continues_alone() {
    let mut nodes = Nodes::start(3).await;
    let leader = nodes.leader().await;
    nodes.storage(leader).put(op(), "a", Bytes::new()).await.unwrap();
    let members = stop_all(&mut nodes, 3).await;
    let file = nodes.write_peers(leader, &peers([&members[leader]]));
    nodes.restart(leader).await;
    assert!(nodes.storage(leader).get(op(), "a").await.unwrap().is_some());
    nodes.storage(leader).put(op(), "b", Bytes::new()).await.unwrap();
    until("the file is deleted", async || !file.exists()).await;
    nodes.stop(leader).await;
    nodes.restart(leader).await;
    assert!(nodes.storage(leader).get(op(), "b").await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unusable_file_is_refused_with_the_reason() {
    let mut nodes = Nodes::start(2).await;
    let members = stop_all(&mut nodes, 2).await;
    let [own, other] = [&members[0], &members[1]];
    let stranger = NodeIdentity { id: "node-9".to_owned(), ..other.clone() };
    let url = NodeIdentity { address: "https://node-0:8201".to_owned(), ..own.clone() };
    for (text, problem) in [
        ("[{".to_owned(), "line 1 column 2"),
        ("[]".to_owned(), "it does not contain this node"),
        (peers([other]), "it does not contain this node"),
        (peers([own, &stranger]), "the cluster has no member \"node-9\"; its members are"),
        (peers([own, own]), "twice"),
        (peers([&url]), "\"https://node-0:8201\" is no address"),
        (peers([own]).replace("false", "true"), "at least one member must be a voter"),
        (peers([own]).replace("non_voter", "voter"), "unknown field `voter`"),
    ] {
        let file = nodes.write_peers(0, &text);
        let error = nodes.start_error(0).await;
        assert_eq!(error.kind, ErrorKind::ConfigInvalid, "{error}");
        let message = &error.message;
        assert!(message.contains("/raft/peers.json: ") && message.contains(problem), "{message}");
        assert!(file.exists());
    }
    let file = nodes.write_peers(0, &peers([own]));
    nodes.restart(0).await;
    until("the file is deleted", async || !file.exists()).await;
    // A node without data has nothing to recover.
    let new = nodes.add_node().await;
    nodes.stop(new).await;
    nodes.write_peers(new, &peers([own]));
    assert!(nodes.start_error(new).await.message.contains("this node has no data"));
}
