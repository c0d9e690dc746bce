//! Tests of the adapter for ABI 0.2: buffers, threads, error kinds, and the limit to a single node.

use plugin_api::{ErrorKind, Settings};
use plugin_host::{Catalog, EarlierContract, PluginSpec, ProviderKind, Runtime, load};
use testkit::native::{abi_0_2, c};

use crate::fixtures::{faulty, op, open, spec, storage};

const SINGLE_NODE: &str = "the storage plugin \"tested\" was built for ABI 0.2 and serves only a \
                           single node; remove ha_enabled and ha_storage";

fn frozen(kind: ProviderKind, file: &str) -> PluginSpec {
    spec(kind, &c(&format!("tests/contracts/{file}"), &[]).unwrap())
}

fn earlier_storage() -> PluginSpec {
    spec(ProviderKind::Storage, &abi_0_2(&[]))
}

#[tokio::test]
async fn the_plugin_sees_a_server_of_its_own_version() {
    let storage = storage(&earlier_storage(), &[]).await;
    let read = async |key| storage.get(op(), key).await.unwrap().unwrap().value;
    assert_eq!(read("abi").await, "0.2");
    // The plugin sets SR_BLOCKING, which has the number of SR_NONBLOCKING.
    assert_eq!(read("thread").await, "plugin-tested");
    assert_eq!(storage.get(op(), "missing").await.unwrap(), None);
    // SR_FENCED has the number of SR_FULL.
    let error = storage.get(op(), "fenced").await.unwrap_err();
    assert_eq!(
        (error.kind, error.message.as_str()),
        (ErrorKind::Internal, "the fence is outdated")
    );
    assert_eq!(read("unreleased").await, "0");
}

#[tokio::test]
async fn the_lock_and_the_changes_are_not_used() {
    let loaded = load(&earlier_storage()).unwrap();
    assert_eq!(loaded.earlier_contract, Some(EarlierContract::Abi02));
    let opened = open(&loaded, &[("ha_enabled", "false")]).await.unwrap();
    assert!(opened.ha_lock.is_none());
    let capabilities = opened.storage.unwrap().capabilities();
    assert!(capabilities.checks && !capabilities.changes, "{capabilities:?}");
    let error = open(&loaded, &[("ha_enabled", "true")]).await.err().unwrap();
    assert!(error.message.starts_with(SINGLE_NODE), "{error}");

    let lock = faulty(&["-DMANIFEST_ABI=\"0.2\"", "-DKINDS=\"\\\"ha-lock\\\"\""]).unwrap();
    let error = load(&spec(ProviderKind::HaLock, &lock)).unwrap_err().to_string();
    assert!(error.contains("was built for ABI 0.2, whose HA locks do not say"), "{error}");
}

/// Opens a storage plugin, with a lock plugin in the catalog.
async fn runtime(storage: PluginSpec) -> Runtime {
    let mut catalog = Catalog::default();
    catalog.load(&[storage, frozen(ProviderKind::HaLock, "abi-0.4/lock.c")]).unwrap();
    let runtime = Runtime::new(catalog);
    runtime.storage("tested", Settings::default(), None).await.unwrap();
    runtime
}

#[tokio::test]
async fn another_lock_is_refused_at_the_start_and_at_a_reload() {
    let alone = runtime(earlier_storage()).await;
    let error = alone.ha_lock("tested", Settings::default()).await.err().unwrap();
    assert!(error.to_string().starts_with(SINGLE_NODE), "{error}");

    let cluster = runtime(frozen(ProviderKind::Storage, "abi-0.4/storage.c")).await;
    cluster.ha_lock("tested", Settings::default()).await.unwrap();
    let refused = crate::reload::reload(&cluster, earlier_storage(), Settings::default()).await;
    assert!(refused.as_ref().unwrap_err().contains(SINGLE_NODE), "{refused:?}");
}
