//! The components in `tests/components`, and functions that load them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use plugin_api::{Op, Opened, Seal, Settings, Storage, digest};
use plugin_host::{
    Catalog, GrantTls, LoadedPlugin, PluginLimits, PluginSpec, ProviderKind, Runtime, SandboxGrant,
    load,
};

/// Returns the folder of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").canonicalize().unwrap()
}

/// Returns the path of a compiled component in the repository.
pub(crate) fn component(name: &str) -> PathBuf {
    root().join("tests/components").join(name)
}

/// Returns the configuration of a plugin, with the correct digest of its file.
pub(crate) fn spec(kind: ProviderKind, path: &Path) -> PluginSpec {
    let bytes = std::fs::read(path).unwrap();
    PluginSpec {
        kind,
        name: "tested".to_owned(),
        path: path.to_owned(),
        sha256: Some(digest::sha256(&bytes)),
        trust_full: false,
        report: None,
        code_cache: Some(testkit::build::code_cache()),
        grants: Vec::new(),
        limits: PluginLimits { call_time: Duration::from_secs(20), ..PluginLimits::default() },
    }
}

pub(crate) fn folder(name: &str, path: &Path, writable: bool) -> SandboxGrant {
    SandboxGrant::Dir { name: name.to_owned(), path: path.to_owned(), writable }
}

/// Returns an HTTP grant with the name `kms` that allows all methods.
pub(crate) fn http_grant(origins: &[&str], tls: GrantTls) -> SandboxGrant {
    let origins = origins.iter().map(|origin| (*origin).to_owned()).collect();
    SandboxGrant::Http { name: "kms".to_owned(), origins, methods: Vec::new(), tls }
}

pub(crate) fn runtime(spec: &PluginSpec) -> Runtime {
    let mut catalog = Catalog::default();
    catalog.load(std::slice::from_ref(spec)).unwrap();
    Runtime::new(catalog)
}

pub(crate) fn settings(pairs: &[(&str, &str)]) -> Settings {
    let owned = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
    Settings::new(owned.collect::<BTreeMap<_, _>>())
}

pub(crate) async fn open(
    loaded: &LoadedPlugin,
    pairs: &[(&str, &str)],
) -> plugin_api::Result<Opened> {
    loaded.provider.open(settings(pairs)).await
}

pub(crate) async fn storage(spec: &PluginSpec, settings: &[(&str, &str)]) -> Arc<dyn Storage> {
    open(&load(spec).unwrap(), settings).await.unwrap().storage.unwrap()
}

pub(crate) async fn seal(spec: &PluginSpec, settings: &[(&str, &str)]) -> Arc<dyn Seal> {
    open(&load(spec).unwrap(), settings).await.unwrap().seal.unwrap()
}

pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(10))
}

/// Checks that the test components have the digests in `SHA256SUMS`.
#[test]
fn digests() {
    let sums = std::fs::read_to_string(component("SHA256SUMS")).unwrap();
    let mut count = 0;
    for line in sums.lines() {
        let (digest, name) = line.split_once("  ./").unwrap();
        let bytes = std::fs::read(component(name)).unwrap();
        assert_eq!(
            hex::encode(digest::sha256(&bytes)),
            digest,
            "{name}: run tests/components/build"
        );
        count += 1;
    }
    assert_eq!(count, 11);
}

/// Reloads a plugin that no stanza uses. Reports whether its file was loaded again.
pub(crate) async fn loads_again(runtime: &Runtime, spec: &PluginSpec) -> bool {
    let provider = || runtime.catalog().loaded().first().unwrap().1.provider.clone();
    let before = provider();
    let mut reload = plugin_host::StagedProviders::new(runtime, Catalog::default());
    reload.load(spec.clone()).await.unwrap();
    reload.commit();
    !Arc::ptr_eq(&before, &provider())
}
