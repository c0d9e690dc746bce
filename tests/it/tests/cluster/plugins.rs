//! Tests of clusters whose storage, HA lock and seal are all loaded from files.
//!
//! The plugin `tests/components/gateway` is the storage on one etcd server, and the HA lock on
//! another one. The faults and the check of the history are those of the bundled providers.

use std::path::Path;

use serde_json::json;
use tempfile::TempDir;
use testkit::native;

use super::{
    faults::FAULTS,
    linearizability::check,
    nodes::{Cluster, SHORT_LOCK_TTLS},
    store::{Store, StoreKind},
};
use crate::{
    plugin::{
        kms::Kms,
        projects::{Lang, Projects, Service, plugin_stanza},
    },
    support::repository,
};

/// Kind and name of each plugin in the configuration of the nodes.
const PLUGINS: [(&str, &str); 3] = [("storage", "data"), ("ha-lock", "lock"), ("seal", "key")];

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_of_wasm_plugins_see_one_state_during_faults() {
    let (kms, folder) = (Kms::start(), repository().join("tests/components"));
    let grant = format!("grant \"http\" \"kms\" {{ origins = [{:?}] }}", kms.address);
    let plugin = plugin_stanza("seal", "key", &folder.join("seal-rust-http.wasm"), &grant);
    let seal = format!(
        "{plugin}seal \"key\" {{\n address = {:?}\n token = \"development\"\n \
         key_name = \"unseal\"\n}}\n",
        kms.address
    );
    let grant = |address: &str| format!("grant \"tcp\" \"etcd\" {{ address = {address:?} }}");
    check_plugins("wasm", &folder.join("gateway.wasm"), grant, &seal).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_of_native_plugins_see_one_state_during_faults() {
    check_native_plugins(&Projects::new(), Lang::C, &native::gateway()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_of_native_plugins_in_go_see_one_state_during_faults() {
    let projects = Projects::new();
    let file = projects.build_etcd_in_go();
    projects.assert_fit_for_a_cluster(&file, "gateway", &Service::etcd());
    // Each node has three Go runtimes.
    check_native_plugins(&projects, Lang::Go, Path::new(&file)).await;
}

/// Checks a cluster with a library for etcd, and with the template of a seal in a language.
async fn check_native_plugins(projects: &Projects, seal: Lang, gateway: &Path) {
    const TRUST: &str = "trust = \"full\"";
    let file = projects.build("seal", seal).path;
    let plugin = plugin_stanza("seal", "key", Path::new(&file), TRUST);
    let key = "5a".repeat(32);
    let seal = format!("{plugin}seal \"key\" {{\n key_id = \"one\"\n key = \"{key}\"\n}}\n");
    check_plugins("native", gateway, |_| TRUST.to_owned(), &seal).await;
}

/// Starts a cluster with the plugin `gateway` and the stanzas of a seal, and causes all faults.
/// `rights` returns the line that lets the plugin connect to an address.
async fn check_plugins(loader: &str, gateway: &Path, rights: impl Fn(&str) -> String, seal: &str) {
    // The nodes share the machine code of the components, and keep it when they restart.
    let cache = TempDir::new().unwrap();
    let mut config = format!("plugin_cache_directory = {:?}\n{seal}", cache.path().join("code"));
    let mut stores = Vec::new();
    for ((kind, name), stanza) in PLUGINS.into_iter().zip(["storage", "ha_storage"]) {
        let store = Store::start(StoreKind::Etcd).await;
        let address = store.address();
        config += &plugin_stanza(kind, name, gateway, &rights(&address));
        let ha = if stanza == "ha_storage" { " ha_enabled = true\n" } else { "" };
        config += &format!("{stanza} {name:?} {{\n address = {address:?}\n{ha}}}\n");
        stores.push(store);
    }
    let cluster = Cluster::start_with(&config, stores, SHORT_LOCK_TTLS).await;
    assert!(cluster.keys.keys.is_empty(), "only the seal can unseal a node after a restart");
    cluster.wait_until_serving().await;
    let root = &cluster[cluster.active().await].root;
    for (kind, name) in PLUGINS {
        let reply = root.read(&format!("sys/plugins/runtime/{name}")).await.unwrap().unwrap();
        let shown = reply.data().unwrap();
        assert_eq!((&shown["kind"], &shown["loader"]), (&json!(kind), &json!(loader)));
        assert!(!shown["calls"].as_object().unwrap().is_empty(), "{shown:#}");
    }
    check(cluster, &FAULTS).await;
}
