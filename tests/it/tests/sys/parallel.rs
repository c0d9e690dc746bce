//! Test of many clients that change the configuration at once, as Terraform does.

use client::ApiRequest;
use futures_util::future::join_all;
use serde_json::json;

use super::{data, set};
use crate::support::{FILE, TestServer};

/// More clients than a request has attempts.
const CLIENTS: usize = 60;

#[tokio::test]
async fn concurrent_changes_of_the_mount_table_all_succeed() {
    let (_server, root, _keys) = TestServer::unsealed(FILE).await;
    let root = &root;
    join_all((0..CLIENTS).map(|number| async move {
        let (engine, method) = (format!("sys/mounts/team{number}"), format!("sys/auth/m{number}"));
        set(root, &engine, json!({"type": "kv"})).await;
        set(root, &method, json!({"type": "approle"})).await;
        set(root, &format!("{engine}/tune"), json!({"description": "tuned"})).await;
        root.send(&ApiRequest::delete(&method)).await.unwrap().check().unwrap();
    }))
    .await;
    let mounts = data(root, "sys/mounts").await;
    let tuned = mounts.as_object().unwrap().values().filter(|it| it["description"] == "tuned");
    assert_eq!(tuned.count(), CLIENTS);
    assert_eq!(data(root, "sys/auth").await.as_object().unwrap().len(), 1);
}
