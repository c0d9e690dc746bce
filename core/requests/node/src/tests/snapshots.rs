//! Tests of snapshots of a clustered storage.

mod any_storage;
mod omissions;
mod recover;

use std::{fs::File, io::Write, sync::Arc};

use async_trait::async_trait;
use backup::schedule::{
    SavedSnapshot,
    SnapshotKind::{Extra, Regular},
    SnapshotSchedule,
};
use backup::schedules;
use crypto::Secret;
use logical::{Code, Namespace, Operation, Peer, Request, Response, Result, Upload};
use plugin_api::Storage;
use seal::Protection;
use serde_json::{Value, json};
use testkit::poll::until_true as until;

use crate::{
    HealthState, InitRequest, Lock, Node, UnsealRequest,
    tests::{
        READ, WRITE,
        replica::{Replica, TestCluster},
        server::{Server, TestRequest, allowing_unsaved},
    },
};

const SNAPSHOT: &str = "sys/storage/raft/snapshot";
const FORCE: &str = "sys/storage/raft/snapshot-force";

/// A test node that is the only member of its cluster. It has the secret `kv/a`.
struct SingleNode {
    node: Arc<Node>,
    root: String,
    key: Secret<Vec<u8>>,
}

/// A request body that was received completely.
#[derive(Debug)]
pub(super) struct CompleteUpload(pub(super) Arc<File>);

#[async_trait]
impl Upload for CompleteUpload {
    async fn file(&self) -> Result<Arc<File>> {
        Ok(Arc::clone(&self.0))
    }
}

impl SingleNode {
    async fn start() -> Self {
        let cluster = Arc::new(TestCluster::default());
        let storage = Arc::new(Replica::new(&cluster, "a"));
        Self::on(storage, Some(cluster.lock())).await
    }

    async fn on(storage: Arc<dyn Storage>, lock: Option<Lock>) -> Self {
        let mut components = Server::components(storage, Protection::shamir());
        components.lock = lock;
        let node = Node::start(components).await.unwrap();
        let one = Some(1);
        let request =
            InitRequest { secret_shares: one, secret_threshold: one, ..InitRequest::default() };
        let made = node.initialize(request).await.unwrap();
        let (key, root) = (made.unseal_keys[0].clone(), made.root_token.expose().clone());
        let server = Self { node, root, key };
        server.unseal(&server.key).await;
        server.write("sys/mounts/kv", json!({"type": "kv"})).await;
        server.write("kv/a", json!({"k": "old"})).await;
        server
    }

    async fn unseal(&self, key: &Secret<Vec<u8>>) {
        let request = UnsealRequest::Key { key: key.clone(), migrate: false, seal: None };
        self.node.unseal(request).await.unwrap();
        until(|| self.node.health_state() == HealthState::Active).await;
    }

    async fn send(&self, operation: Operation, path: &str, content: Content) -> Result<Response> {
        let (data, upload) = match content {
            Content::Data(data) => (data.as_object().cloned().unwrap(), None),
            Content::Archive(archive) => {
                (allowing_unsaved(path, &json!({})), Some(CompleteUpload(archive)))
            }
        };
        let request = Request {
            id: crypto::random::uuid(),
            operation,
            path: path.to_owned(),
            namespace: Namespace::root(),
            token: Some(Secret::new(self.root.clone())),
            data,
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: upload.map(|upload| Arc::new(upload) as Arc<dyn Upload>),
            body: None,
        };
        self.node.handle(request).await
    }

    async fn write(&self, path: &str, data: Value) {
        self.send(WRITE, path, Content::Data(data)).await.unwrap();
    }

    /// Reads a secret and returns its field `k`, or null if the secret does not exist.
    async fn read(&self, path: &str) -> Value {
        let response = self.send(READ, path, Content::Data(json!({}))).await.unwrap();
        response.data.map_or(Value::Null, |data| data["k"].clone())
    }

    async fn snapshot(&self) -> Arc<File> {
        let response = self.send(READ, SNAPSHOT, Content::Data(json!({}))).await.unwrap();
        response.archive.unwrap()
    }

    async fn restore(&self, path: &str, archive: &Arc<File>) -> Result<Response> {
        self.send(WRITE, path, Content::Archive(Arc::clone(archive))).await
    }
}

enum Content {
    Data(Value),
    Archive(Arc<File>),
}

#[tokio::test]
async fn a_snapshot_restores_local_data() {
    let server = SingleNode::start().await;
    server.write("sys/mounts/db", json!({"type": "simulated-database"})).await;
    let lease_id =
        server.send(READ, "db/session", Content::Data(json!({}))).await.unwrap().lease_id;
    let has_local_data = async || {
        let page =
            server.node.facts.storage.list(activation::storage_calls::op(), logical::LOCAL, "", 0);
        !page.await.unwrap().keys.is_empty()
    };
    let archive = server.snapshot().await;
    server.write("sys/leases/revoke", json!({ "lease_id": lease_id })).await;
    assert!(!has_local_data().await);
    server.restore(SNAPSHOT, &archive).await.unwrap();
    assert!(has_local_data().await);
}

#[tokio::test]
async fn a_snapshot_restores_the_data() {
    let server = SingleNode::start().await;
    let archive = server.snapshot().await;
    server.write("kv/a", json!({"k": "new"})).await;
    server.write("kv/b", json!({"k": "new"})).await;
    server.restore(SNAPSHOT, &archive).await.unwrap();
    assert_eq!(server.read("kv/a").await, "old");
    assert_eq!(server.read("kv/b").await, Value::Null);
    server.write("kv/b", json!({"k": "newer"})).await;
    assert_eq!(server.read("kv/b").await, "newer");
}

#[tokio::test]
async fn the_status_has_the_last_download_and_each_schedule() {
    let server = SingleNode::start().await;
    let status = async || {
        let path = "sys/storage/raft/snapshot-status";
        let response = server.send(READ, path, Content::Data(json!({}))).await.unwrap();
        Value::Object(response.data.unwrap())
    };
    assert_eq!(status().await, json!({"last_download": null, "schedules": {}}));
    server.snapshot().await;
    let folder = tempfile::tempdir().unwrap();
    let schedule = json!({"interval": "1h", "path_prefix": folder.path()});
    server.write("sys/storage/raft/snapshot-auto/config/hourly", schedule).await;
    let status = status().await;
    assert!(status["last_download"].is_string(), "{status}");
    assert_eq!(status["schedules"]["hourly"]["interval"], 3600);
    assert_eq!(status["schedules"]["hourly"]["consecutive_errors"], 0);
}

#[tokio::test]
async fn an_invalid_snapshot_changes_nothing() {
    let server = SingleNode::start().await;
    let mut archive = snapshot::temporary_file().unwrap();
    archive.write_all(b"this is not a gzip archive").unwrap();
    let archive = Arc::new(archive);
    for path in [SNAPSHOT, FORCE] {
        let refused = server.restore(path, &archive).await.unwrap_err();
        assert_eq!(refused.code, Code::InvalidRequest);
    }
    assert_eq!(server.read("kv/a").await, "old");
}

#[tokio::test]
async fn a_snapshot_of_another_cluster_needs_force() {
    let (server, other) = (SingleNode::start().await, SingleNode::start().await);
    other.write("kv/a", json!({"k": "other"})).await;
    let archive = other.snapshot().await;
    let refused = server.restore(SNAPSHOT, &archive).await.unwrap_err();
    assert!(refused.public.contains("different set of unseal keys"), "{refused}");
    assert_eq!(server.read("kv/a").await, "old");
    server.restore(FORCE, &archive).await.unwrap();
    assert_eq!(server.node.health_state(), HealthState::Sealed);
    server.unseal(&other.key).await;
    let server = SingleNode { root: other.root.clone(), ..server };
    assert_eq!(server.read("kv/a").await, "other");
}

#[tokio::test]
async fn a_snapshot_from_the_future_neither_delays_nor_replaces_others() {
    let server = SingleNode::start().await;
    let folder = tempfile::tempdir().unwrap();
    let schedule = SnapshotSchedule {
        interval: 3600,
        retain: 2,
        path_prefix: folder.path().to_str().unwrap().to_owned(),
        ..SnapshotSchedule::default()
    };
    let active = Arc::clone(server.node.facts.state.load().active().unwrap());
    let future = active.clock.now() + std::time::Duration::from_hours(24);
    std::fs::write(folder.path().join(schedule.file_name(future)), "").unwrap();
    assert_eq!(schedules::status(&active, "hourly", &schedule).await.unwrap().next, None);
    for files in [2, 3, 3] {
        server.node.archives.save_in_folder(&active, &schedule, Regular).await.unwrap();
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), files);
    }
}

#[tokio::test]
async fn old_automatic_snapshots_are_deleted() {
    let server = SingleNode::start().await;
    let folder = tempfile::tempdir().unwrap();
    let schedule = SnapshotSchedule {
        interval: 3600,
        retain: 2,
        path_prefix: folder.path().to_str().unwrap().to_owned(),
        ..SnapshotSchedule::default()
    };
    let active = Arc::clone(server.node.facts.state.load().active().unwrap());
    for (kind, saved) in [(Regular, 1), (Regular, 2), (Extra, 3), (Extra, 3), (Regular, 2)] {
        server.node.archives.save_in_folder(&active, &schedule, kind).await.unwrap();
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), saved);
    }
    let status = schedules::status(&active, "hourly", &schedule).await.unwrap();
    let SavedSnapshot { url: path, time } = status.last.unwrap();
    assert!(status.next.unwrap() > time);
    let archive = Arc::new(File::open(path).unwrap());
    server.restore(SNAPSHOT, &archive).await.unwrap();
    let small = SnapshotSchedule { local_max_space: 1, ..schedule };
    assert!(server.node.archives.save_in_folder(&active, &small, Regular).await.is_err());
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 2);
}

#[tokio::test]
async fn an_extra_snapshot_has_the_usual_name_and_needs_no_extra_space() {
    let server = SingleNode::start().await;
    let active = Arc::clone(server.node.facts.state.load().active().unwrap());
    for retain in [1, 3] {
        let folder = tempfile::tempdir().unwrap();
        let schedule = SnapshotSchedule {
            interval: 3600,
            retain,
            local_max_space: retain << 20,
            path_prefix: folder.path().to_str().unwrap().to_owned(),
            ..SnapshotSchedule::default()
        };
        let path = |time: i128| folder.path().join(format!("vault-snapshot-{time}.snap"));
        for time in 1..=retain {
            File::create(path(time.into())).unwrap().set_len(1 << 20).unwrap();
        }

        // Only the first change of keys costs a regular snapshot.
        for _ in 0..retain {
            let saved = server.node.archives.save_in_folder(&active, &schedule, Extra).await;
            assert!(path(saved.unwrap().time.as_nanosecond()).exists());
            assert!((2..=retain).all(|time| path(time.into()).exists()));
            assert_eq!(std::fs::read_dir(&folder).unwrap().count() as u64, retain);
        }
        assert!(schedules::status(&active, "hourly", &schedule).await.unwrap().next.is_some());
    }
}

#[tokio::test]
async fn other_storages_have_no_members() {
    let server = Server::start().await;
    for path in ["configuration", "autopilot/state", "autopilot/configuration"] {
        let path = format!("sys/storage/raft/{path}");
        server.check(TestRequest::new(READ, &path), Err(Code::InvalidRequest)).await;
    }
}
