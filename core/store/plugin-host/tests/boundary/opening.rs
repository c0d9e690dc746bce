//! The methods of `Provider`, with the capabilities and the flags of what they open.

use plugin_api::{
    Capabilities, ErrorKind, Existing, Opened, Provider, Result, Settings, key::KEY_BYTES_MAX,
};
use plugin_host::{Loader, ProviderKind};

use crate::{
    pair::{Round, as_logged, assert_same, load, report, rounds, storage},
    provider::ScriptedProvider,
};

/// What the server learns from opening a provider.
#[derive(Debug, PartialEq)]
enum Outcome {
    Open {
        capabilities: Capabilities,
        /// `None` if the instance has no HA lock.
        renews_in_any_order: Option<bool>,
        /// Digest of the method that has opened the instance, and of its settings.
        digest: Option<u64>,
    },
    NoTables(Capabilities),
}

#[tokio::test]
async fn through_the_c_abi_and_the_channel() {
    check_provider(Loader::Native).await;
}

#[tokio::test]
async fn through_wit() {
    check_provider(Loader::Wasm).await;
}

async fn check_provider(loader: Loader) {
    let plugin = load(loader, ProviderKind::Storage);
    assert!(plugin.has_open_existing);

    let loaded = plugin.provider.as_ref();
    for Round { settings, .. } in rounds() {
        let account = ScriptedProvider.account(settings.clone()).map_err(as_logged);
        assert_same("account", &account, &loaded.account(settings.clone()));

        check_inspect(loaded, loader, &settings);

        let direct = ScriptedProvider.open(settings.clone()).await.map(Existing::Open);
        let opened = loaded.open(settings.clone()).await.map(Existing::Open);
        check_outcome("open", direct, opened, loader).await;

        let direct = match ScriptedProvider.open_existing(settings.clone()).await {
            Err(error) if is_missing_method(error.kind, loader) => {
                ScriptedProvider.open(settings.clone()).await.map(Existing::Open)
            }
            direct => direct,
        };
        let opened = loaded.open_existing(settings).await;
        check_outcome("open_existing", direct, opened, loader).await;
    }
}

/// Reports whether the host runs the default of a method after this error. The channel answers an
/// unknown method with `unsupported`.
fn is_missing_method(kind: ErrorKind, loader: Loader) -> bool {
    kind == ErrorKind::Unsupported && loader == Loader::Native
}

/// Returns the limits as the server applies them. A limit never grows.
fn carried(mut capabilities: Capabilities, loader: Loader) -> Capabilities {
    let most = match loader {
        Loader::Native => usize::MAX,
        Loader::Wasm => u32::MAX as usize,
    };

    capabilities.max_batch_ops = capabilities.max_batch_ops.min(most);
    capabilities.max_batch_bytes = capabilities.max_batch_bytes.min(most);
    capabilities.max_value_bytes = capabilities.max_value_bytes.min(most);
    with_valid_keys(capabilities)
}

/// Removes the part of the key limit that no valid key can use.
fn with_valid_keys(mut capabilities: Capabilities) -> Capabilities {
    capabilities.max_key_bytes = capabilities.max_key_bytes.min(KEY_BYTES_MAX);
    capabilities
}

fn check_inspect(loaded: &dyn Provider, loader: Loader, settings: &Settings) {
    let direct = match ScriptedProvider.inspect(settings.clone()) {
        Err(error) if is_missing_method(error.kind, loader) => Ok(None),
        Err(error) => Err(as_logged(error)),
        Ok(capabilities) => Ok(capabilities.map(|it| carried(it, loader))),
    };

    let inspected = loaded.inspect(settings.clone()).map(|it| it.map(with_valid_keys));
    assert_same("inspect", &direct, &inspected);
}

async fn check_outcome(
    method: &str,
    direct: Result<Existing>,
    loaded: Result<Existing>,
    loader: Loader,
) {
    let direct = outcome(direct.map_err(as_logged), |it| carried(it, loader)).await;
    assert_same(method, &direct, &outcome(loaded, with_valid_keys).await);
}

async fn outcome(
    existing: Result<Existing>,
    adjust: impl Fn(Capabilities) -> Capabilities,
) -> Result<Outcome> {
    Ok(match existing? {
        Existing::NoTables(capabilities) => Outcome::NoTables(adjust(capabilities)),
        Existing::Open(opened) => Outcome::Open {
            capabilities: adjust(storage(&opened).capabilities()),
            renews_in_any_order: opened.ha_lock.as_ref().map(|lock| lock.renews_in_any_order()),
            digest: digest(&opened).await,
        },
    })
}

/// Returns the digest of an instance, unless its limits are too low for the report.
async fn digest(opened: &Opened) -> Option<u64> {
    let limits = storage(opened).capabilities();
    if limits.max_key_bytes.min(limits.max_value_bytes) < 100 {
        return None;
    }
    Some(report(storage(opened)).await.digest)
}
