//! Tests of snapshots of storages that have no export and import of their own.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read, Seek},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use activation::{ACTIVATION, Active};
use barrier::Barrier;
use bytes::Bytes;
use logical::Code;
use plugin_api::Storage;
use seal::Protection;
use serde_json::{Value, json};
use storage::InmemLock;
use supervision::facts::state::State;
use testkit::flaky::{FlakyStorage, KINDS, Kind, Power};

use super::{Content, FORCE, SNAPSHOT, SingleNode, until};
use crate::{
    HEARTBEAT_KEY, HOLD_MARKER, HealthState, Lock, Node, RESTORE_MARKER, UnsealRequest,
    tests::{READ, server::Server},
};

type Entries = BTreeMap<String, Bytes>;

const PARTS: &str = "core/restore-parts/";

/// Removes the entries that a restore does not replace.
fn comparable(mut entries: Entries) -> Entries {
    // The restore of another cluster's snapshot adds these entries.
    for key in [HOLD_MARKER, "core/restore-undo-id", "core/restore-replaced-ids"] {
        entries.remove(key);
    }
    entries.retain(|key, _| key != ACTIVATION && key != HEARTBEAT_KEY && !key.starts_with(PARTS));
    entries
}

fn entries_of(archive: &File) -> Entries {
    let mut entries = Entries::new();
    let add = |key, value| {
        entries.insert(key, value);
        Ok(())
    };
    snapshot::read(archive, add).unwrap();
    comparable(entries)
}

impl SingleNode {
    fn active(&self) -> Arc<Active> {
        Arc::clone(self.node.facts.state.load().active().unwrap())
    }

    fn stop_workers(&self) {
        if let State::Active(activation) = &**self.node.facts.state.load() {
            activation.workers.stop();
        }
    }

    /// Starts another sealed node for the same data.
    async fn again(&self, storage: Arc<dyn Storage>, lock: Option<Lock>) -> Self {
        let mut components = Server::components(storage, Protection::shamir());
        components.lock = lock;
        let node = Node::start(components).await.unwrap();
        Self { node, root: self.root.clone(), key: self.key.clone() }
    }

    /// Saves a snapshot, and then changes, creates and deletes a secret.
    async fn snapshot_and_change(&self) -> Arc<File> {
        self.write("kv/deleted", json!({"k": "old"})).await;
        let archive = self.snapshot().await;
        self.write("kv/a", json!({"k": "new"})).await;
        self.write("kv/created", json!({"k": "new"})).await;
        self.send(logical::Operation::Delete, "kv/deleted", Content::Data(json!({})))
            .await
            .unwrap();
        archive
    }

    async fn secrets(&self) -> Value {
        json!([
            self.read("kv/a").await,
            self.read("kv/created").await,
            self.read("kv/deleted").await
        ])
    }
}

/// Moves a pair of entries, at both ends of the key order, to the next number in each commit.
async fn move_pair(active: Arc<Active>, commits: Arc<AtomicUsize>) {
    loop {
        let (transaction, number) = (active.begin(), commits.load(SeqCst));
        for folder in ["a", "z"] {
            transaction.delete(&format!("{folder}/{number}"));
            transaction.put(&format!("{folder}/{}", number + 1), "value");
        }
        active.commit(transaction).await.unwrap();
        commits.fetch_add(1, SeqCst);
    }
}

#[tokio::test]
async fn a_snapshot_is_consistent_while_commits_continue() {
    for kind in KINDS {
        let server = SingleNode::on(FlakyStorage::new(kind), None).await;
        for number in 0..300 {
            // The snapshot then has several batches.
            server.active().barrier.put(&format!("m/{number}"), vec![0; 8 << 10]).await.unwrap();
        }
        let commits = Arc::new(AtomicUsize::new(0));
        let writer = tokio::spawn(move_pair(server.active(), Arc::clone(&commits)));
        until(|| commits.load(SeqCst) > 0).await;
        let before = commits.load(SeqCst);
        let entries = entries_of(&*server.snapshot().await);
        writer.abort();
        let below = |folder| -> Vec<usize> {
            entries.keys().filter_map(|key| key.strip_prefix(folder)?.parse().ok()).collect()
        };
        let (first, last) = (below("a/"), below("z/"));
        assert_eq!((first.len(), &first, below("m/").len()), (1, &last, 300), "{kind:?}");
        assert!((before..commits.load(SeqCst)).contains(&first[0]), "{kind:?}: commits waited");
        assert!(!entries.keys().any(|key| key.starts_with("core/journal/")), "{kind:?}");
    }
}

#[tokio::test]
async fn a_snapshot_fails_if_another_server_has_taken_over() {
    let storage = FlakyStorage::new(Kind::Checked);
    let server = SingleNode::on(storage.clone(), None).await;
    server.stop_workers();
    server.again(storage, None).await.unseal(&server.key).await;
    let error = server.send(READ, SNAPSHOT, Content::Data(json!({}))).await.unwrap_err();
    assert!(error.public.contains("has interrupted the snapshot"), "{error}");
}

#[tokio::test]
async fn a_power_cut_at_any_write_of_a_restore_leaves_the_old_or_the_new_data() {
    for kind in KINDS {
        for has_other_keys in [false, true] {
            for power in [Power::CutAfter, Power::LostAfter] {
                cut_power_at_each_write(kind, has_other_keys, power).await;
            }
        }
    }
}

async fn cut_power_at_each_write(kind: Kind, has_other_keys: bool, power: fn(usize) -> Power) {
    // With this limit, the archive has several parts.
    let original = FlakyStorage::with_values(kind, 2048);
    let owner = SingleNode::on(original.clone(), None).await;
    let mut archive = owner.snapshot_and_change().await;
    let other = SingleNode::start().await;
    if has_other_keys {
        archive = other.snapshot_and_change().await;
    }
    let (wanted, mut outcomes) = (entries_of(&archive), Vec::new());
    for writes in 0.. {
        let storage = original.copy();
        let server = owner.again(storage.clone(), None).await;
        server.unseal(&owner.key).await;
        server.stop_workers();
        let before = comparable(storage.entries());
        storage.power(power(writes));
        let restored = server.restore(FORCE, &archive).await;
        server.stop_workers();
        let (is_marked, copy) = (storage.raw(RESTORE_MARKER).is_some(), storage.copy());
        let node = owner.again(copy.clone(), None).await.node;
        let after = comparable(copy.entries());
        let is_new = after != before;
        assert!(restored.is_ok() || !is_new || after == wanted, "{kind:?} after {writes} writes");
        if let Err(error) = &restored {
            assert!(!is_new || error.code == Code::Unconfirmed, "{kind:?}, {writes}: {error}");
        }
        let keys = if is_new && has_other_keys { &other } else { &owner };
        let server = SingleNode { node, root: keys.root.clone(), key: keys.key.clone() };
        server.unseal(&keys.key).await;
        let secrets = [json!(["new", "new", null]), json!(["old", null, "old"])];
        assert_eq!(server.secrets().await, secrets[usize::from(is_new)], "{kind:?}, {writes}");
        let is_staged = |key: &String| key == RESTORE_MARKER || key.starts_with(PARTS);
        until(|| !copy.entries().keys().any(is_staged)).await;
        outcomes.push((is_marked, is_new));
        if restored.is_ok() {
            break;
        }
    }
    outcomes.dedup();
    assert_eq!(outcomes, [(false, false), (true, true), (false, true)], "{kind:?}");
}

#[tokio::test]
async fn a_standby_finishes_the_restore_and_late_writes_change_nothing() {
    let (storage, locks) = (FlakyStorage::new(Kind::Checked), InmemLock::new());
    let lock = || Some(Lock::new(Arc::new(locks.clone()), Duration::from_secs(60)));
    let first = SingleNode::on(storage.clone(), lock()).await;
    let second = first.again(storage.clone(), lock()).await;
    let request = UnsealRequest::Key { key: first.key.clone(), migrate: false, seal: None };
    second.node.unseal(request).await.unwrap();
    let archive = first.snapshot_and_change().await;
    let active = first.active();
    first.stop_workers();
    let fail_over = async {
        storage.held().await;
        while storage.raw(RESTORE_MARKER).is_none() {
            storage.hold_next();
            storage.release();
            storage.held().await;
        }
        // Neither a running request nor an earlier release can return the mixture.
        assert_eq!(active.if_still_active(Ok(())).await.unwrap_err().code, Code::Unavailable);
        let root_key = active.begin().root_key().unwrap();
        assert!(Barrier::open(storage.clone(), &root_key).await.is_err());
        // The standby does not take the mixture for the data of another cluster.
        let unsealed = second.node.facts.state.load().unsealed().cloned().unwrap();
        second.node.refresh_keys(&unsealed).await.unwrap_err();
        first.node.facts.step_down("the test wants it");
        until(|| second.node.health_state() == HealthState::Active).await;
        assert_eq!(second.secrets().await, json!(["old", null, "old"]));
        second.write("kv/a", json!({"k": "newest"})).await;
        storage.release();
    };
    storage.hold_next();
    let (_answer, ()) = tokio::join!(first.restore(SNAPSHOT, &archive), fail_over);
    assert_eq!(second.read("kv/a").await, "newest");
    assert_eq!(first.node.health_state(), HealthState::Standby);
}

#[tokio::test]
async fn an_unconfirmed_marker_is_deleted_on_a_storage_without_checks() {
    let storage = FlakyStorage::new(Kind::Plain);
    let server = SingleNode::on(storage.clone(), None).await;
    let archive = server.snapshot_and_change().await;
    server.stop_workers();
    // The archive has one part, and the marker follows.
    storage.power(Power::LostAfter(1));
    assert_eq!(server.restore(SNAPSHOT, &archive).await.unwrap_err().code, Code::Unconfirmed);
    assert!(storage.raw(RESTORE_MARKER).is_some());
    storage.power(Power::On);
    assert_eq!(server.secrets().await, json!(["new", "new", null]));
    assert_eq!(storage.raw(RESTORE_MARKER), None);
}

#[tokio::test]
async fn an_interrupted_restore_leaves_a_restoring_neighbor_alone() {
    let theirs = FlakyStorage::new(Kind::Checked);
    SingleNode::on(theirs.clone(), None).await.stop_workers();
    theirs.set("core/keyring", "a snapshot is being restored");

    let storage = FlakyStorage::new(Kind::Checked);
    let server = SingleNode::on(storage.clone(), None).await;
    server.active().barrier.put("x/core/keyring", "written before the neighbor").await.unwrap();
    let archive = server.snapshot_and_change().await;
    server.node.seal().await.unwrap();

    let mut bytes = Vec::new();
    (&*archive).rewind().unwrap();
    (&*archive).read_to_end(&mut bytes).unwrap();
    storage.set("core/restore", r#"{"id":"1f","parts":1}"#);
    storage.set("core/restore-parts/1f/00000000", bytes);
    let neighbor = theirs.entries();
    for (key, value) in &neighbor {
        storage.set(&format!("x/{key}"), value.clone());
    }

    server.unseal(&server.key).await;
    assert_eq!(server.secrets().await, json!(["old", null, "old"]));
    for (key, value) in neighbor {
        assert_eq!(storage.raw(&format!("x/{key}")), Some(value), "{key}");
    }
}

/// Checks the stored format of a stage, which later releases must still finish.
#[tokio::test]
async fn a_sealed_node_finishes_a_stored_stage_and_refuses_a_damaged_one() {
    let storage = FlakyStorage::new(Kind::Plain);
    let server = SingleNode::on(storage.clone(), None).await;
    let (archive, mut bytes) = (server.snapshot_and_change().await, Vec::new());
    (&*archive).rewind().unwrap();
    (&*archive).read_to_end(&mut bytes).unwrap();
    server.node.seal().await.unwrap();
    storage.set("core/restore", r#"{"id":"1f","parts":2}"#);
    storage.set("core/restore-parts/1f/00000000", bytes[..100].to_vec());
    storage.set("core/restore-parts/1f/00000001", bytes[101..].to_vec());
    let before = storage.entries();
    let components = Server::components(storage.clone(), Protection::shamir());
    let error = Node::start(components).await.err().unwrap().to_string();
    assert!(error.contains("the copy of the snapshot in the storage is damaged"), "{error}");
    assert_eq!(storage.entries(), before);
    storage.set("core/restore-parts/1f/00000001", bytes[100..].to_vec());
    server.unseal(&server.key).await;
    assert_eq!(server.secrets().await, json!(["old", null, "old"]));
}

/// Checks the stored format of a stage that opens an undo window.
#[tokio::test]
async fn a_stored_stage_opens_the_undo_window() {
    let storage = FlakyStorage::new(Kind::Plain);
    let server = SingleNode::on(storage.clone(), None).await;
    let archive = server.snapshot_and_change().await;
    server.node.seal().await.unwrap();

    let mut bytes = Vec::new();
    (&*archive).rewind().unwrap();
    (&*archive).read_to_end(&mut bytes).unwrap();
    storage.set("core/restore", r#"{"id":"1f","parts":1,"opens_undo_window":true}"#);
    storage.set("core/restore-parts/1f/00000000", bytes);

    let server = server.again(storage.clone(), None).await;
    assert_eq!(storage.raw("core/restore-undo-window"), Some("restored".into()));
    server.unseal(&server.key).await;
    assert!(server.active().hold().undo_window().is_some());
}

#[tokio::test]
async fn an_entry_that_the_storage_cannot_hold_is_refused_before_any_write() {
    let long_key = format!("kv/{}", "k".repeat(1100));
    for (path, bytes, part) in [("kv/large", 5000, "a value of"), (&long_key, 1, "a key of")] {
        let source = SingleNode::start().await;
        source.write(path, json!({"k": "v".repeat(bytes)})).await;
        let storage = FlakyStorage::with_values(Kind::Checked, 4096);
        let server = SingleNode::on(storage.clone(), None).await;
        server.stop_workers();
        let before = storage.entries();
        let error = server.restore(FORCE, &source.snapshot().await).await.unwrap_err();
        assert_eq!(error.code, Code::InvalidRequest);
        assert!(error.public.contains(part), "{error}");
        assert_eq!(storage.entries(), before);
    }
}
