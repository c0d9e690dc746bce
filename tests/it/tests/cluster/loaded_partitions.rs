//! Tests that clients see one state while Raft and etcd from plugin files meet many partitions.

use testkit::build::provider_library;

use super::{
    faults::Fault,
    linearizability,
    nodes::{Cluster, NODES},
    raft_plugin,
    store::{Store, StoreKind},
};
use crate::plugin::projects::plugin_stanza;

/// Only a few partitions end with a grant so short that the C ABI rounds it down to zero.
const PARTITIONS: usize = 100;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_loaded_raft_see_one_state() {
    let cluster = raft_plugin::start(NODES).await;
    linearizability::check(cluster, &[Fault::IsolateActive; PARTITIONS]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_loaded_etcd_see_one_state() {
    let library = provider_library("storage-etcd");
    let plugin = plugin_stanza("storage", "etcd", &library, "trust = \"full\"");

    let etcd = Store::start(StoreKind::Etcd).await;
    // The nodes would otherwise learn the direct address from etcd.
    let storage = etcd.stanza("storage").replace('}', " sync = false\n}");

    let cluster = Cluster::start_behind_proxies(&(plugin + &storage), &etcd.address()).await;
    linearizability::check(cluster, &[Fault::IsolateFromStore; PARTITIONS]).await;
}
