//! Tests of snapshots and verification on a storage whose listings omit entries.

use std::{fs, path::Path, sync::Arc};

use backup::{
    schedule::{SnapshotKind::Regular, SnapshotSchedule},
    undo::Purpose,
};
use seal::Protection;
use serde_json::{Value, json};
use storage::Inmem;
use testkit::listings::{Omission, Omitting};

use super::{Content, SNAPSHOT, SingleNode};
use crate::{
    Node,
    tests::{READ, server::Server},
};

/// The start of the error. All test nodes call their storage backend `inmem`.
const INCOMPLETE: &str = "the storage backend \"inmem\" returns incomplete listings";

/// Returns a node with 20 secrets in its mount `kv`, and its storage.
async fn filled() -> (SingleNode, Arc<Omitting>) {
    let storage = Omitting::new(Arc::new(Inmem::default()));
    let server = SingleNode::on(storage.clone(), None).await;
    for number in 0..20 {
        server.write(&format!("kv/team/{number}"), json!({"k": "old"})).await;
    }
    (server, storage)
}

fn path(path: &str) -> Omission {
    Omission::Path(path.to_owned())
}

fn files_in(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder).unwrap().map(|file| file.unwrap().file_name());
    names.map(|name| name.into_string().unwrap()).collect()
}

#[tokio::test]
async fn a_snapshot_and_a_verification_fail_if_listings_omit_entries() {
    let (server, storage) = filled().await;
    let paths = ["core/mounts/", "core/auth/", "logical/", "sys/policy/default", "sys/token/id/"];

    for omission in paths.map(path).into_iter().chain([Omission::AfterRows(20), Omission::All]) {
        storage.set(omission.clone());
        for endpoint in [SNAPSHOT, "sys/verify"] {
            let error = server.send(READ, endpoint, Content::Data(json!({}))).await.unwrap_err();
            assert!(error.public.starts_with(INCOMPLETE), "{omission:?}, {endpoint}: {error}");
        }
    }

    // The node keeps serving, and needs no restart once the backend is repaired.
    assert_eq!(server.read("kv/a").await, "old");
    storage.set(Omission::None);
    server.snapshot().await;
}

#[tokio::test]
async fn a_failed_automatic_snapshot_leaves_no_file_and_deletes_none() {
    let (server, storage) = filled().await;
    let folder = tempfile::tempdir().unwrap();
    let schedule = SnapshotSchedule {
        interval: 3600,
        retain: 1,
        path_prefix: folder.path().to_str().unwrap().to_owned(),
        ..SnapshotSchedule::default()
    };
    let active = Arc::clone(server.node.facts.state.load().active().unwrap());
    server.node.archives.save_in_folder(&active, &schedule, Regular).await.unwrap();
    let good = files_in(folder.path());

    storage.set(path("sys/"));
    let saved = server.node.archives.save_in_folder(&active, &schedule, Regular).await;
    assert!(saved.is_err_and(|error| error.public.contains(INCOMPLETE)));
    assert_eq!(files_in(folder.path()), good);
}

#[tokio::test]
async fn a_safety_snapshot_fails_even_if_the_listings_hide_all_user_data() {
    let (server, storage) = filled().await;
    let folder = tempfile::tempdir().unwrap();
    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.backup.safety_folders.durable.push(folder.path().to_owned());
    let archives = Node::start(components).await.unwrap().archives.clone();
    let active = Arc::clone(server.node.facts.state.load().active().unwrap());

    storage.set(Omission::All);
    let saved = archives.save_first(&active, Purpose::Replacement { room: 0 }).await;
    assert!(saved.is_err_and(|error| error.public.contains(INCOMPLETE)));

    // Only the copy of the readable entries remains, and its name says that it may be incomplete.
    let files = files_in(folder.path());
    assert!(matches!(&files[..], [name] if name.contains("-unverified")), "{files:?}");
}

#[tokio::test]
async fn a_forced_restore_finishes_and_deletes_the_omitted_entries_that_it_finds() {
    let (server, storage) = filled().await;
    let archive = server.snapshot().await;
    server.write("kv/later", json!({"k": "new"})).await;

    storage.set(path("logical/"));
    server.restore(SNAPSHOT, &archive).await.unwrap();
    assert_eq!(server.read("kv/later").await, Value::Null);
    assert_eq!(server.read("kv/a").await, "old");
}
