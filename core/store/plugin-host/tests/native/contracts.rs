//! Tests of libraries that were built for another version of the C ABI.

use plugin_api::Settings;
use plugin_host::{Catalog, PluginSpec, ProviderKind, Runtime, check_file, describe, load};
use testkit::native::c;

use crate::{
    fixtures::{faulty, op, spec},
    reload::reload,
};

/// Builds a storage plugin whose manifest names this version of the ABI.
fn built_for(version: &str) -> Option<PluginSpec> {
    let path = faulty(&[&format!("-DMANIFEST_ABI=\"{version}\"")])?;
    Some(spec(ProviderKind::Storage, &path))
}

fn frozen(kind: ProviderKind, file: &str) -> PluginSpec {
    spec(kind, &c(&format!("tests/contracts/abi-0.4/{file}"), &[]).unwrap())
}

#[test]
fn each_other_version_is_named_with_the_remedy() {
    for version in ["0.2", "0.3", "0.5", "1.4"] {
        let Some(spec) = built_for(version) else { return };
        let want = format!(
            "the plugin was built for C ABI {version}, but this server supports only C ABI 0.4; \
             rebuild it against C ABI 0.4, or use a server that supports C ABI {version}"
        );

        let error = load(&spec).unwrap_err().to_string();
        assert!(error.ends_with(&want), "{error}");
        assert_eq!(describe(&spec.path).unwrap_err().to_string(), want);

        let errors: Vec<_> = check_file(&spec).iter().map(ToString::to_string).collect();
        assert_eq!(errors, [want]);
    }
}

#[tokio::test]
async fn a_reload_with_another_version_keeps_the_running_plugin() {
    let Some(unsupported) = built_for("0.2") else { return };
    let plugins =
        [frozen(ProviderKind::Storage, "storage.c"), frozen(ProviderKind::HaLock, "lock.c")];
    let mut catalog = Catalog::default();
    catalog.load(&plugins).unwrap();

    let runtime = Runtime::new(catalog);
    let opened = runtime.storage("tested", Settings::default(), None).await.unwrap();
    runtime.ha_lock("tested", Settings::default()).await.unwrap();

    let refused = reload(&runtime, unsupported, Settings::default()).await.unwrap_err();
    assert!(refused.contains("was built for C ABI 0.2"), "{refused}");
    assert_eq!(opened.storage.get(op(), "missing").await.unwrap(), None);
}
