//! Tests of reloading native plugins while calls are running.

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use plugin_api::{Bytes, Entry, Settings, Storage};
use plugin_host::{Catalog, Change, PluginSpec, ProviderKind, Refusal, Runtime, StagedProviders};
use testkit::native::storage_file;

use crate::fixtures::{everything, op, settings, spec};

fn runtime(spec: &PluginSpec) -> Runtime {
    let mut catalog = Catalog::default();
    catalog.load(std::slice::from_ref(spec)).unwrap();
    Runtime::new(catalog)
}

/// Returns a stanza for a copy of a native plugin with another digest. Bytes after the last ELF
/// section have no effect.
fn new_version(kind: ProviderKind, library: &Path, folder: &Path, text: &str) -> PluginSpec {
    let mut bytes = std::fs::read(library).unwrap();
    bytes.extend_from_slice(text.as_bytes());
    let path = folder.join(format!("{text}.so"));
    std::fs::write(&path, bytes).unwrap();
    spec(kind, &path)
}

/// Reloads a plugin and the `storage` or `ha_storage` stanza that uses it. Each refusal is an error.
pub(crate) async fn reload(
    runtime: &Runtime,
    spec: PluginSpec,
    settings: Settings,
) -> Result<Change, String> {
    let mut reload = StagedProviders::new(runtime, Catalog::default());
    let change = match reload.load(spec.clone()).await {
        Ok(()) => reload.backend(spec.kind, &spec.name, settings).await,
        Err(error) => Err(error),
    };
    let change = change.map_err(|it| it.to_string()).inspect_err(|why| reload.note_refusal(why))?;
    reload.commit();
    match change {
        Change::Kept(why) | Change::Refused(why) => Err(why),
        change => Ok(change),
    }
}

/// Starts a task that writes and reads a storage key until `stop` is set. The task returns the
/// number of rounds. No call may fail.
fn traffic(
    storage: Arc<dyn Storage>,
    stop: Arc<AtomicBool>,
    number: usize,
) -> tokio::task::JoinHandle<u64> {
    tokio::spawn(async move {
        let (key, mut count) = (format!("traffic/{number}"), 0_u64);
        while !stop.load(Ordering::Relaxed) {
            let value = Bytes::from(count.to_string());
            let version = storage.put(op(), &key, value.clone()).await.unwrap();
            assert_eq!(storage.get(op(), &key).await.unwrap(), Some(Entry { value, version }));
            count += 1;
        }
        count
    })
}

/// Checks the reload of a storage plugin that locks its folder. The old version is closed first,
/// and calls wait.
#[tokio::test(flavor = "multi_thread")]
async fn storages_that_lock_their_folder_are_replaced() {
    let (library, folder) = (storage_file(), tempfile::tempdir().unwrap());
    let data = folder.path().join("data");
    let path = [("path", data.to_str().unwrap())];
    let first = spec(ProviderKind::Storage, &library);
    let runtime = runtime(&first);
    let storage = runtime.storage("tested", settings(&path), None).await.unwrap().storage;
    storage.put(op(), "kept/key", Bytes::from_static(b"value")).await.unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let calls: Vec<_> = (0..4).map(|i| traffic(storage.clone(), stop.clone(), i)).collect();
    assert_eq!(reload(&runtime, first, settings(&path)).await, Ok(Change::None));
    for generation in 2..=4 {
        let next = new_version(
            ProviderKind::Storage,
            &library,
            folder.path(),
            &format!("generation-{generation}"),
        );
        let done = reload(&runtime, next, settings(&path)).await;
        assert_eq!(done, Ok(Change::Replaced));
    }
    // The new version cannot be opened, so the old one is opened again.
    let next = new_version(ProviderKind::Storage, &library, folder.path(), "refused");
    let wrong = [("path", data.to_str().unwrap()), ("colour", "blue")];
    let why = reload(&runtime, next, settings(&wrong)).await.unwrap_err();
    assert!(why.contains("keeps its old version") && why.contains("colour"), "{why}");
    let present = new_version(ProviderKind::Storage, &library, folder.path(), "generation-4");
    assert_eq!(reload(&runtime, present.clone(), settings(&path)).await, Ok(Change::None));
    let elsewhere = folder.path().join("elsewhere");
    let staged = settings(&[("path", elsewhere.to_str().unwrap())]);
    let why = reload(&runtime, present, staged).await.unwrap_err();
    assert!(why.contains("another directory"), "{why}");
    assert!(!elsewhere.exists());
    stop.store(true, Ordering::Relaxed);
    for call in calls {
        assert!(call.await.unwrap() > 0);
    }
    assert_eq!(storage.get(op(), "kept/key").await.unwrap().unwrap().value, "value");
    let shown = &runtime.status()[0];
    assert_eq!((&shown["generation"], &shown["loader"]), (&4.into(), &"native".into()));
    assert!(shown["calls"]["put"]["count"].as_u64().unwrap() > 4);
    assert_eq!(shown["calls"]["put"]["errors"], 0);
    assert_eq!(shown["instances"]["open"], 1);
    storage.close().await.unwrap();
}

/// Counts the copies of a plugin file that this process has loaded, by the inodes of its mappings.
fn copies_in_memory(spec: &PluginSpec) -> usize {
    let digest = hex::encode(spec.sha256.unwrap());
    let mappings = std::fs::read_to_string("/proc/self/maps").unwrap();

    let of_plugin = mappings.lines().filter(|line| line.contains(&digest));
    let inodes: BTreeSet<_> = of_plugin.map(|line| line.split_whitespace().nth(4)).collect();
    inodes.len()
}

/// Checks that the reload of an in-memory storage plugin is refused, because its data would be
/// lost.
#[tokio::test(flavor = "multi_thread")]
async fn data_is_not_lost() {
    let (library, folder) = (everything(), tempfile::tempdir().unwrap());
    let runtime = runtime(&spec(ProviderKind::Storage, &library));
    let storage = runtime.storage("tested", settings(&[]), None).await.unwrap().storage;
    storage.put(op(), "a", Bytes::from_static(b"value")).await.unwrap();
    let next = new_version(ProviderKind::Storage, &library, folder.path(), "loaded once");
    // The second reload uses the loaded copy, because libraries are never unloaded.
    for _ in 0..2 {
        let why = reload(&runtime, next.clone(), settings(&[])).await.unwrap_err();
        assert!(why.contains("does not see the data of the old one"), "{why}");
    }
    assert_eq!(copies_in_memory(&next), 1);
    assert_eq!(storage.get(op(), "a").await.unwrap().unwrap().value, "value");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ha_lock_is_not_lost() {
    let spec = spec(ProviderKind::Storage, &everything());
    let runtime = runtime(&spec);
    let _opened = runtime.storage("tested", settings(&[]), None).await.unwrap();
    let why = reload(&runtime, spec, settings(&[("ha_enabled", "false")])).await.unwrap_err();
    assert!(why.contains("provides no HA lock"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_file_changes_nothing() {
    let (library, folder) = (everything(), tempfile::tempdir().unwrap());
    let runtime = runtime(&spec(ProviderKind::Storage, &library));
    let storage = runtime.storage("tested", settings(&[]), None).await.unwrap().storage;
    storage.put(op(), "a", Bytes::from_static(b"value")).await.unwrap();
    let text = folder.path().join("text.so");
    std::fs::write(&text, "not a library").unwrap();
    let mut wrong = new_version(ProviderKind::Storage, &library, folder.path(), "other");
    wrong.sha256 = Some([7; 32]);
    for (next, words) in [(spec(ProviderKind::Storage, &text), "text.so"), (wrong, "sha256")] {
        let why = reload(&runtime, next, settings(&[])).await.unwrap_err();
        assert!(why.contains(words), "{why}");
        assert_eq!(storage.get(op(), "a").await.unwrap().unwrap().value, "value");
        assert!(runtime.status()[0]["reload_error"].as_str().unwrap().contains(words));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_seal_stanza_has_its_own_instance() {
    let folder = tempfile::tempdir().unwrap();
    let first = spec(ProviderKind::Seal, &everything());
    let next = new_version(ProviderKind::Seal, &everything(), folder.path(), "next");
    let runtime = runtime(&first);
    for (spec, service, generations) in
        [(&first, "b", [1, 1]), (&first, "c", [1, 2]), (&next, "c", [2, 3]), (&next, "c", [2, 3])]
    {
        let mut reload = StagedProviders::new(&runtime, Catalog::default());
        reload.load(spec.clone()).await.unwrap();
        reload.seal("a", "tested", settings(&[])).await.unwrap();
        reload.seal("b", "tested", settings(&[("service", service)])).await.unwrap();
        reload.commit();
        assert_eq!(
            Vec::from_iter(runtime.status().iter().map(|it| it["generation"].clone())),
            generations
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_repairs_a_storage_whose_password_is_revoked() {
    for ha_enabled in ["false", "true"] {
        let folder = tempfile::tempdir().unwrap();
        let with = |service: &str, password: &str| {
            let file = folder.path().join(password);
            let (service, file) = (format!("{service}-{ha_enabled}"), file.to_str().unwrap());
            settings(&[("service", &service), ("password_file", file), ("ha_enabled", ha_enabled)])
        };
        std::fs::write(folder.path().join("old"), "").unwrap();
        let spec = spec(ProviderKind::Storage, &everything());
        let runtime = runtime(&spec);
        let storage = runtime.storage("tested", with("own", "old"), None).await.unwrap().storage;
        storage.put(op(), "a", Bytes::from_static(b"value")).await.unwrap();
        std::fs::rename(folder.path().join("old"), folder.path().join("new")).unwrap();
        storage.put(op(), "a", Bytes::from_static(b"refused")).await.unwrap_err();

        let why = reload(&runtime, spec.clone(), with("other", "new")).await.unwrap_err();
        assert!(why.contains("does not see the data"), "{why}");
        let why = reload(&runtime, spec.clone(), with("own", "wrong")).await.unwrap_err();
        assert!(why.contains("a test write of the new instance failed"), "{why}");
        let done = reload(&runtime, spec, with("own", "new")).await;
        assert_eq!(done, Ok(Change::Replaced));
        storage.put(op(), "b", Bytes::from_static(b"more")).await.unwrap();
        assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["a", "b"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_of_a_storage_plugin_serves_ha_storage_and_keeps_its_service() {
    let runtime = runtime(&spec(ProviderKind::Storage, &everything()));
    let _lock = runtime.ha_lock("tested", settings(&[("service", "locks")])).await.unwrap();
    let with = |service| settings(&[("service", service), ("ha_enabled", "true")]);

    let mut reload = StagedProviders::new(&runtime, runtime.catalog());
    let change = reload.backend(ProviderKind::HaLock, "tested", with("other locks")).await;
    assert!(matches!(change, Ok(Change::Kept(why)) if why.contains("does not see the HA locks")));

    // The restart check takes this result, but only for the same settings and plugin file.
    let plugins = [spec(ProviderKind::Storage, &everything())];
    let refusal = |service, plugins| {
        runtime.refusal_of_plugin(ProviderKind::HaLock, "tested", &with(service), plugins)
    };
    assert_eq!(refusal("other locks", &plugins), Some(Refusal::OtherLock));
    assert_eq!(refusal("third locks", &plugins), None);
    assert_eq!(refusal("other locks", &[]), None);

    reload.backend(ProviderKind::HaLock, "tested", with("locks")).await.unwrap();
    assert_eq!(runtime.status()[0]["generation"], 1);
    reload.commit();
    assert_eq!(runtime.status()[0]["generation"], 2);
}
