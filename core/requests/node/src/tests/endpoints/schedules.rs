//! Tests of the endpoints for snapshot schedules.

use logical::{Code, Operation};
use serde_json::json;

use crate::tests::{
    LIST, READ, WRITE,
    server::{Server, TestRequest},
};

const DAILY: &str = "sys/storage/raft/snapshot-auto/config/daily";
const HOURLY: &str = "sys/storage/raft/snapshot-auto/config/hourly";

#[tokio::test]
async fn snapshots_can_be_scheduled() {
    let server = Server::start().await;
    server.stop_workers();
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path().to_str().unwrap();
    let refuse = |path, data| {
        server.check(TestRequest::new(WRITE, path).with(data), Err(Code::InvalidRequest))
    };

    refuse(DAILY, json!({"interval": "24h"})).await;
    let daily = json!({"interval": "24h", "path_prefix": folder, "storage_type": "local"});
    let response = server.send(TestRequest::new(WRITE, DAILY).with(daily)).await.unwrap();
    assert!(response.data.is_none() && response.warnings.is_empty(), "{response:?}");
    refuse(DAILY, json!({"storage_type": "aws-s3"})).await;
    refuse(DAILY, json!({"interval": "59s"})).await;
    refuse(DAILY, json!({"file_prefix": "../a"})).await;
    server.write(DAILY, json!({"retain": 3})).await;

    let shown = json!({
        "interval": 86400, "retain": 3, "path_prefix": folder, "storage_type": "local",
        "file_prefix": "vault-snapshot", "local_max_space": 0,
    });
    server.check(TestRequest::new(READ, DAILY), Ok(("", shown))).await;
    let list = TestRequest::new(LIST, "sys/storage/raft/snapshot-auto/config/");
    server.check(list, Ok(("", json!({"keys": ["daily"]})))).await;

    // Two schedules must not share their files.
    let mut hourly = json!({"interval": "1h", "path_prefix": format!("{folder}/")});
    refuse(HOURLY, hourly.clone()).await;
    hourly["file_prefix"] = json!("hourly");
    server.write(HOURLY, hourly).await;
    refuse(DAILY, json!({"file_prefix": "hourly"})).await;

    let status = json!({
        "last_snapshot_start": null, "last_snapshot_url": null, "last_snapshot_error": "",
        "next_snapshot_start": null, "consecutive_errors": 0,
    });
    let read_status = TestRequest::new(READ, "sys/storage/raft/snapshot-auto/status/daily");
    server.check(read_status, Ok(("", status))).await;

    server.send(TestRequest::new(Operation::Delete, DAILY)).await.unwrap();
    assert!(server.send(TestRequest::new(READ, DAILY)).await.unwrap().is_empty());
}
