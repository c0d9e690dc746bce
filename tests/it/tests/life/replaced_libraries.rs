//! Tests that a native library leaves no threads and file descriptors behind when a reload replaces it.

use std::{collections::BTreeSet, ffi::OsString, fs, path::Path};

use serde_json::json;
use tempfile::TempDir;
use testkit::{build::provider_library, poll};

use super::{data, mount_kv};
use crate::{
    cluster::store::{Store, StoreKind},
    plugin::projects::plugin_stanza,
    support::TestServer,
};

const RELOADS: usize = 2;

#[tokio::test]
async fn a_replaced_library_of_the_file_backend_leaves_nothing() {
    check_reloads("file", "storage \"file\" { path = \"{folder}/data\" }\n").await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_replaced_library_of_etcd_leaves_nothing() {
    let etcd = Store::start(StoreKind::Etcd).await;
    check_reloads("etcd", &(etcd.stanza("storage") + "disable_clustering = true\n")).await;
}

async fn check_reloads(label: &str, storage: &str) {
    let library = provider_library(&format!("storage-{label}"));
    let folder = TempDir::new().unwrap();
    let mut plugin = new_version(label, &library, folder.path(), 0);

    let (server, root, _keys) = TestServer::unsealed(&format!("{plugin}{storage}")).await;
    mount_kv(&root).await;
    let descriptors = lasting_descriptors(&server);

    for number in 1..=RELOADS {
        let threads = plugin_threads(&server);
        assert!(!threads.is_empty());

        let next = new_version(label, &library, folder.path(), number);
        let config = fs::read_to_string(server.config()).unwrap();
        fs::write(server.config(), config.replace(&plugin, &next)).unwrap();
        plugin = next;
        server.reload().await;

        root.write("kv/a", &json!({"n": number})).await.unwrap();
        let status = data(&root, &format!("sys/plugins/runtime/{label}")).await;
        assert_eq!(status["generation"], number + 1, "{status:#}");

        poll::until_true(|| plugin_threads(&server).is_disjoint(&threads)).await;
    }
    poll::until_true(|| lasting_descriptors(&server) <= descriptors).await;
}

/// Returns the stanza for a copy of a library with another digest. The appended bytes have no effect.
fn new_version(label: &str, library: &Path, folder: &Path, number: usize) -> String {
    let mut bytes = fs::read(library).unwrap();
    bytes.extend(number.to_le_bytes());

    let copy = folder.join(format!("{number}.so"));
    fs::write(&copy, bytes).unwrap();
    plugin_stanza("storage", label, &copy, "trust = \"full\"")
}

/// Returns the IDs of the threads that run the calls and the tasks of plugins.
fn plugin_threads(server: &TestServer) -> BTreeSet<OsString> {
    let threads = fs::read_dir(server.process().join("task")).unwrap().flatten();
    let is_of_plugin = |thread: &fs::DirEntry| {
        fs::read_to_string(thread.path().join("comm")).is_ok_and(|it| it.starts_with("plugin-"))
    };
    threads.filter(is_of_plugin).map(|thread| thread.file_name()).collect()
}

/// Counts the file descriptors, except the connections of the test's client, which come and go.
fn lasting_descriptors(server: &TestServer) -> usize {
    let port: u16 = server.url().rsplit(':').next().unwrap().parse().unwrap();
    let local_address = format!(":{port:04X}");

    let tcp = fs::read_to_string(server.process().join("net/tcp")).unwrap();
    let rows = tcp.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let of_api = rows.filter(|columns| columns[1].ends_with(&local_address));
    let sockets: BTreeSet<_> = of_api.map(|columns| format!("socket:[{}]", columns[9])).collect();

    let descriptors = fs::read_dir(server.process().join("fd")).unwrap().flatten();
    let targets = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    targets.filter(|target| !sockets.contains(&*target.to_string_lossy())).count()
}
