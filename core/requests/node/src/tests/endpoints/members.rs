//! Tests of the endpoints for the members of a clustered storage. `raft.jsonl` has requests to OpenBao,
//! with its responses.

use std::{sync::Arc, time::Duration};

use logical::{Code, Request};
use plugin_api::{Candidate, Member, NodeIdentity, Progress};
use seal::Protection;
use serde_json::{Value, json};
use supervision::cluster::leader::{as_ha_node, record_heartbeat};

use crate::{
    HaNode, HealthState, Node,
    tests::{
        READ, WRITE,
        joining::until,
        replica::{FixedReport, Replica, TestCluster},
        server::{Server, TestRequest},
    },
};

/// Starts the leader of a cluster with the members that OpenBao had during the recording.
async fn leader() -> Server {
    let cluster = Arc::new(TestCluster::default());
    let storage = Arc::new(Replica::new(&cluster, "n1"));
    let mut components = Server::components(storage, Protection::shamir());
    components.lock = Some(cluster.lock());
    components.settings.identity.cluster_addr = "https://n1:8201".to_owned();
    components.settings.identity.version = "2.0.0".to_owned();

    let server = Server::initialize(Arc::default(), Node::start(components).await.unwrap()).await;
    until(&server.node, HealthState::Active).await;
    // Autopilot would promote the new members.
    server.stop_workers();

    let members = vec![
        member("n1", Duration::ZERO),
        member("n2", Duration::new(2, 368_038_462)),
        member("n3", Duration::new(1, 239_894_203)),
    ];
    let progress = Progress { term: 3, committed: 31, applied: 31 };
    cluster.report(FixedReport { members, progress });

    let facts = &server.node.facts;
    for id in ["n2", "n3"] {
        let cluster_address = format!("https://{id}:8201");
        record_heartbeat(facts, HaNode { cluster_address, ..as_ha_node(facts, false) });
    }
    server
}

fn member(id: &str, silence: Duration) -> Member {
    let address = format!("{id}:8201");
    Member {
        node: NodeIdentity { id: id.to_owned(), address, fingerprint: String::new() },
        leader: id == "n1",
        voter: id == "n1",
        candidate: Candidate::Voter,
        last_contact: Some(silence),
        last_index: Some(31),
    }
}

/// Compares a response with the recorded one. A placeholder such as `$TIME` matches any text.
fn matches(want: &Value, got: &Value) -> bool {
    match (want, got) {
        (Value::String(want), got) if want.starts_with('$') => got.is_string(),
        (Value::Array(want), Value::Array(got)) => {
            want.len() == got.len() && want.iter().zip(got).all(|(want, got)| matches(want, got))
        }
        (Value::Object(want), Value::Object(got)) => {
            // Vault has this field, and OpenBao lacks it.
            got.keys().all(|name| want.contains_key(name) || name == "disable_upgrade_migration")
                && want.iter().all(|(name, it)| got.get(name).is_some_and(|got| matches(it, got)))
        }
        (want, got) => want == got,
    }
}

/// Sends a recorded request, and returns the status, the data and the errors of the response.
async fn replay(server: &Server, row: &Value) -> Value {
    let operation = if row["method"] == "GET" { READ } else { WRITE };
    let path = row["path"].as_str().unwrap().strip_prefix("/v1/").unwrap();
    let request = server.request(&TestRequest::new(operation, path).with(row["body"].clone()));
    let token = request.token.clone().filter(|_| row["headers"]["X-Vault-Token"].is_string());

    match server.node.handle(Request { token, ..request }).await {
        Ok(mut response) => {
            assert!(response.warnings.body().is_empty(), "{path}: {response:?}");
            response.decode().unwrap();
            let status = if response.data.is_some() { 200 } else { 204 };
            json!({"status": status, "data": response.data, "errors": null})
        }
        Err(error) => {
            let status = match error.code {
                Code::InvalidRequest => 400,
                Code::PermissionDenied => 403,
                _ => 500,
            };
            json!({"status": status, "data": null, "errors": [error.public]})
        }
    }
}

#[tokio::test]
async fn recorded_requests_to_a_clustered_storage_get_the_same_responses() {
    let server = leader().await;
    let lines: Vec<_> = include_str!("raft.jsonl").lines().collect();
    assert_eq!(lines.len(), 13);

    for line in lines {
        let row: Value = serde_json::from_str(line).unwrap();
        let body = &row["response"];
        let want = json!({"status": row["status"], "data": body["data"], "errors": body["errors"]});
        let got = replay(&server, &row).await;
        assert!(matches(&want, &got), "{}\n want {want}\n  got {got}", row["note"]);
    }
}

#[tokio::test]
async fn members_are_checked_before_they_are_changed() {
    let server = leader().await;
    let refused = Err(Code::InvalidRequest);
    let done = Ok(None);

    for (action, id, want) in [
        ("promote", "n2", &done),
        ("promote", "n1", &done),
        ("promote", "n9", &refused),
        ("demote", "n2", &done),
        ("demote", "n1", &refused),
        ("demote", "n9", &refused),
        ("remove-peer", "n2", &done),
        ("remove-peer", "n1", &refused),
    ] {
        let path = format!("sys/storage/raft/{action}");
        let request = TestRequest::new(WRITE, &path).with(json!({ "server_id": id }));
        let got = server.send(request).await.map(|it| it.data).map_err(|error| error.code);
        assert_eq!(&got, want, "{action} {id}");
    }
}

#[tokio::test]
async fn the_active_node_lists_the_nodes_and_steps_down() {
    let server = leader().await;
    let last = ("/nodes/2/cluster_address", json!("https://n3:8201"));
    server.check(TestRequest::new(READ, "sys/ha-status"), Ok(last)).await;

    let response = server.send(TestRequest::new(WRITE, "sys/step-down")).await.unwrap();
    assert!(response.data.is_none(), "{response:?}");
}
