//! Tests of what commands, metrics and the log say about failed and removed members of a Raft cluster.

use client::ApiRequest;
use serde_json::json;

use super::{has_line, metrics, strongroom, value};
use crate::{
    cluster::{
        nodes::{Cluster, NODES},
        raft::node_id,
    },
    support::create_token,
};

const CONNECTIVITY: &str = "operator connectivity";

/// Waits until the metrics of the active node have these values. `None` means that a metric does
/// not exist.
async fn metrics_are(cluster: &Cluster, wanted: &[(&str, Option<f64>)]) {
    let has_values = async |_: &client::Client| {
        let text = metrics(&cluster[cluster.active().await].root).await;
        wanted.iter().all(|(name, wanted)| value(&text, name) == *wanted)
    };
    cluster[0].server.until(&format!("report {wanted:?}"), has_values).await;
}

#[tokio::test]
async fn a_dead_voter_is_reported_by_a_node_that_never_had_its_heartbeat() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let token = create_token(&cluster[0].root, json!({})).await;
    let healthy = [
        ("vault_autopilot_healthy ", Some(1.0)),
        ("vault_autopilot_failure_tolerance ", Some(1.0)),
        ("vault_raft_peers ", Some(3.0)),
    ];
    metrics_are(&cluster, &healthy).await;
    let dead = cluster.active().await;
    cluster.kill(dead);
    let active = cluster.active_except(dead).await;
    let id = node_id(dead);

    // The command does not wait for the other standby, because a dead node needs the operator.
    let server = &cluster[active].server;
    let standby = node_id((0..NODES).find(|it| ![dead, active].contains(it)).unwrap());
    let standby_is_well = async |_: &_| {
        let report = strongroom(server, &token, CONNECTIVITY).await;
        report.text.lines().any(|row| row.starts_with(&standby) && row.ends_with("ok"))
    };
    server.until("get a heartbeat of the other standby", standby_is_well).await;
    let failed = strongroom(server, &token, CONNECTIVITY).await;
    let row = failed.text.lines().find(|line| line.starts_with(&id));
    assert!(row.is_some_and(|row| row.ends_with("problem")), "{failed:?}");
    assert!(failed.says(&["does not respond", "remove-peer", "no further failure"]), "{failed:?}");
    assert_eq!(failed.code, 2);
    let dead_node = format!("vault_autopilot_node_healthy{{node_id=\"{id}\"}}");
    let degraded = [
        ("vault_autopilot_healthy ", Some(0.0)),
        ("vault_autopilot_failure_tolerance ", Some(0.0)),
        (&dead_node, Some(0.0)),
    ];
    metrics_are(&cluster, &degraded).await;
    let text = metrics(&cluster[active].root).await;
    let lag = format!("vault_raft_storage_follower_applied_index_delta{{peer_id=\"{id}\"}}");
    for name in [&lag, "vault_raft_storage_stats_commit_index{", "vault_raft_storage_stats_term{"] {
        assert!(value(&text, name) > Some(0.0), "{name}\n{text}");
    }

    // A sealed member votes, but the cluster is not well.
    cluster[dead].server.start_again().await;
    let sealed = strongroom(&cluster[active].server, &token, CONNECTIVITY).await;
    assert!(sealed.says(&["cannot become active until it is unsealed"]), "{sealed:?}");
    assert_eq!(sealed.code, 2);
    cluster.unseal(dead).await;
    let well = strongroom(&cluster[active].server, &token, CONNECTIVITY).await;
    assert!(well.code == 0 && well.text.ends_with("\nConnected\n"), "{well:?}");
}

#[tokio::test]
async fn a_removed_node_says_so_and_cannot_join() {
    let cluster = Cluster::start_raft(2).await;
    let token = create_token(&cluster[0].root, json!({})).await;
    let number = 1 - cluster.active().await;
    let (active, removed, id) = (&cluster[1 - number], &cluster[number].server, node_id(number));
    let join = format!("operator raft join {}", active.server.url());
    let repeated = strongroom(removed, "", &join).await;
    assert!(repeated.code == 0 && repeated.text.contains("nothing has changed"), "{repeated:?}");
    let gauge = format!("vault_autopilot_node_healthy{{node_id=\"{id}\"}}");
    metrics_are(&cluster, &[(&gauge, Some(1.0)), ("vault_raft_peers ", Some(2.0))]).await;

    cluster.change_member("remove-peer", number).await;
    removed.logged("the node is sealed now").await;
    let refused = strongroom(removed, "", &join).await;
    assert!(refused.code == 2 && refused.text.contains("delete the folder"), "{refused:?}");
    let status = strongroom(removed, "", "status").await;
    assert!(status.text.contains("Removed From Cluster    true"), "{status:?}");
    assert!(status.code == 2 && !status.text.contains("standby"), "{status:?}");

    active.server.logged(&format!("the cluster member \"{id}\" was removed")).await;
    assert!(has_line(&active.server, &["a client has removed", &id, "client=127.0.0.1"]));
    metrics_are(&cluster, &[(&gauge, None), ("vault_raft_peers ", Some(1.0))]).await;
    let alone = strongroom(&active.server, &token, CONNECTIVITY).await;
    assert!(alone.code == 0 && !alone.text.contains(&id), "{alone:?}");
    assert!(alone.says(&["is no longer a member", "does not survive a failure"]), "{alone:?}");
}

/// Leaves one node of a cluster alone: the active one, or the one at `distance` from it. Checks its
/// responses and its log.
async fn check_missing_majority(distance: usize) {
    const CAUSE: &str = "needs a majority of 2 of its 3 voters";
    let mut cluster = Cluster::start_raft(NODES).await;
    let left = (cluster.active().await + distance) % NODES;
    let others: Vec<usize> = (0..NODES).filter(|number| *number != left).collect();
    cluster.end("KILL", &others);
    let node = &cluster[left];
    node.server.logged(CAUSE).await;
    let reply = node.root.send(&ApiRequest::get("sys/mounts")).await.unwrap();
    assert!(reply.status == 503 && reply.text.contains(CAUSE), "{} {}", reply.status, reply.text);
    let health = ApiRequest::get("sys/health").query("standbycode", "200");
    let health = node.root.send(&health).await.unwrap();
    assert!(health.status == 503 && health.text.contains("no-majority"), "{}", health.text);
    assert!(distance != 0 || has_line(&node.server, &["WARN", "steps down, because"]));
}

#[tokio::test]
async fn the_former_leader_and_a_follower_name_the_missing_majority() {
    tokio::join!(check_missing_majority(0), check_missing_majority(1));
}
