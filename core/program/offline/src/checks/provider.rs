//! Checks that a storage, an HA lock or a seal works, without changing stored data.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use barrier::Store;
use config::{Config, LoadedConfig, Stanza};
use plugin_api::{
    Capabilities, ErrorKind, Existing, HaLock, Op, Opened, Placement, Properties, Settings, Storage,
};
use plugin_host::{Catalog, ProviderKind, Runtime};
use serde_json::{Value, json};
use server::criteria::local_folder;
use server::{
    ProviderInfo, plugins,
    providers::{limits, provider_name, remedy, storage_stanza},
    setup::{address_problem, uses_own_lock},
};

use super::{Checked, Finding, TIMEOUT, disk, failure, limit, passed, warning, with_warnings};
use crate::migration::open::is_unused_folder;

/// Time limit for loading plugins, which includes the compilation of WASM components.
const LOAD_TIMEOUT: Duration = Duration::from_secs(300);
/// Time after which the lock of a check expires if the check cannot release it.
const LOCK_TTL: Duration = Duration::from_secs(10);
/// Key that every initialized storage has.
const KEYRING: &str = "core/keyring";
/// Name of the configuration that [`provider`] generates, in its errors.
const SOURCE: &str = "the settings";
/// An empty configuration text.
const NO_STANZA: &str = "{}";
/// An `ha_storage` stanza, with which a storage backend opens as it would in a cluster. No check
/// opens this lock.
const ANY_LOCK: &str = "ha_storage \"inmem\" {}";

/// Checks a provider with these settings and the environment variables of this process. A setting
/// that a bundled provider does not know is a failure.
pub fn provider(
    providers: &Catalog,
    provider: &ProviderInfo,
    settings: &BTreeMap<String, String>,
) -> Finding {
    let loaded = configuration(provider, settings, NO_STANZA);
    loaded.and_then(|it| check(providers, provider.kind, &it)).unwrap_or_else(|problem| problem)
}

/// Works like [`provider`], for the storage of a cluster whose HA lock is another provider.
pub fn storage_beside_lock(
    providers: &Catalog,
    storage: &ProviderInfo,
    settings: &BTreeMap<String, String>,
) -> Finding {
    let loaded = configuration(storage, settings, ANY_LOCK);
    loaded.and_then(|it| check(providers, storage.kind, &it)).unwrap_or_else(|problem| problem)
}

/// Reports whether a storage opens with these settings, and then offers an HA lock.
pub fn offers_lock(
    providers: &Catalog,
    storage: &ProviderInfo,
    settings: &BTreeMap<String, String>,
) -> bool {
    let Ok(LoadedConfig { config, .. }) = configuration(storage, settings, NO_STANZA) else {
        return false;
    };
    let Ok(catalog) = load_plugins(providers.clone(), &config) else { return false };

    let offered = limit::within("the storage", TIMEOUT, move |_| async move {
        let opened = open(&catalog, ProviderKind::Storage, &config.storage, "").await?;
        if let Some(storage) = opened.storage {
            drop(storage.close().await);
        }
        Ok(opened.ha_lock.is_some())
    });
    offered.unwrap_or(false)
}

/// Checks the provider of this kind in a configuration.
fn check(providers: &Catalog, kind: ProviderKind, loaded: &LoadedConfig) -> Checked {
    let LoadedConfig { config, warnings } = loaded;
    let catalog = load_plugins(providers.clone(), config)?;

    let outcome = match (kind, &config.ha_storage, config.seals.first()) {
        (ProviderKind::HaLock, Some(stanza), _) => lock(&catalog, stanza, TIMEOUT),
        (ProviderKind::Seal, _, Some(stanza)) => seal(&catalog, &stanza.stanza, TIMEOUT),
        _ => storage(&catalog, config, TIMEOUT),
    };
    Ok(with_warnings(outcome, warnings))
}

/// Returns a configuration with only this provider and the stanza `other`. It passes through the
/// server's parser, so that environment variables apply as they would in a server.
fn configuration(
    provider: &ProviderInfo,
    settings: &BTreeMap<String, String>,
    other: &str,
) -> Checked<LoadedConfig> {
    let stanza = json!({ provider.name.as_str(): settings });
    // A storage with a lock needs the address of the node. Nothing connects to it.
    let unused = "https://127.0.0.1:8200";
    let inmem = json!({ "inmem": {} });
    let text: Value = match provider.kind {
        ProviderKind::Storage => json!({ "storage": stanza, "api_addr": unused }),
        ProviderKind::HaLock => json!({ "storage": inmem, "ha_storage": stanza }),
        ProviderKind::Seal => json!({ "storage": inmem, "seal": stanza }),
    };

    let texts = [&text.to_string(), provider.plugin_stanza.as_deref().unwrap_or(NO_STANZA), other];
    Config::from_texts(SOURCE, &texts, &plugin_api::variables::get).map_err(failure)
}

/// Adds the plugins of a configuration to a catalog. Writes no compiled code to the cache.
pub(super) fn load_plugins(mut catalog: Catalog, config: &Config) -> Checked<Catalog> {
    let mut specs = plugins::specs(config).map_err(failure)?;
    specs.iter_mut().for_each(|spec| spec.code_cache = None);
    catalog.add_programs(plugins::kms(config).map_err(failure)?);
    limit::within("a plugin", LOAD_TIMEOUT, move |_| async move {
        catalog.load(&specs).map_err(failure)?;
        Ok(catalog)
    })
}

/// Checks the storage backend of a configuration, and the HA lock that it offers.
pub(super) fn storage(catalog: &Catalog, config: &Config, time: Duration) -> Finding {
    let catalog = catalog.clone();
    let config = config.clone();
    let subject = format!("storage \"{}\"", config.storage.label);
    limit::run(&subject.clone(), time, move |op| async move {
        let stanza = &storage_stanza(&catalog, &config);
        let name = provider_name(&stanza.label);
        let provider = catalog.find(ProviderKind::Storage, name).map_err(not_opened)?;
        let properties = provider.properties();

        let folder = local_folder(stanza, properties);
        if let Some(folder) = folder {
            disk::nearest_folder(folder)?;
        }
        let inspected = provider.inspect(Settings::new(stanza.flat()));
        // A backend that can be inspected is not opened, because a server may be using its files.
        if let Some(declared) = inspected.map_err(|error| failure(format!("{subject}: {error}")))? {
            check_limits(&catalog, stanza, declared, !is_unused_folder(&catalog, stanza))?;
            let uses =
                folder.map(|it| format!(" and can use {}", it.display())).unwrap_or_default();
            return Ok(passed(format!("{subject} has valid settings{uses}")));
        }

        let kind = ProviderKind::Storage;
        let Opened { storage, ha_lock, .. } = open(&catalog, kind, stanza, &subject).await?;
        let storage = storage.ok_or_else(|| wrong_kind(kind, stanza))?;
        let lock = ha_lock.as_deref();
        let checked =
            test_storage(op, &catalog, &config, &subject, &storage, lock, properties).await;
        // The result of the calls says more than an error of `close`.
        drop(storage.close().await);
        checked
    })
}

/// Reads from an open storage backend. Also tests the backend's own HA lock, if the node would use
/// it.
async fn test_storage(
    op: Op,
    catalog: &Catalog,
    config: &Config,
    subject: &str,
    storage: &Arc<dyn Storage>,
    own_lock: Option<&dyn HaLock>,
    properties: Properties,
) -> Checked {
    let failed = |error| call_failed(subject, &error);
    storage.health(op).await.map_err(failed)?;
    let is_initialized = storage.get(op, KEYRING).await.map_err(failed)?.is_some();
    // The server does not start if this check fails, as on the closed source of a migration.
    let origin = Store::new(Arc::clone(storage)).check_origin().await;
    origin.map_err(|error| failure(format!("{subject}: {error}")))?;

    let own_lock = own_lock.filter(|lock| uses_own_lock(config, *lock));
    if (own_lock.is_some() || config.ha_storage.is_some())
        && let Some(problem) = address_problem(config)
    {
        return Err(failure(problem));
    }
    check_limits(catalog, &config.storage, storage.capabilities(), is_initialized)?;
    if properties.placement == Placement::Memory {
        return Ok(warning(format!(
            "{subject} loses all data when the server stops; use it only for tests"
        )));
    }

    let state = if is_initialized { "is initialized" } else { "is not initialized yet" };
    let tests_lock = config.ha_storage.is_none() && can_test_lock(properties);
    let Some(lock) = own_lock.filter(|_| tests_lock) else {
        return Ok(passed(format!("{subject} answers and {state}")));
    };
    test_lock(op, subject, lock).await?;
    Ok(passed(format!("{subject} answers and {state}, and its HA lock works")))
}

/// Ends a check if the limits of a storage are too low. That is only a warning if the storage may
/// have data, because a server still opens it.
fn check_limits(
    catalog: &Catalog,
    stanza: &Stanza,
    declared: Capabilities,
    may_have_data: bool,
) -> Checked<()> {
    let checked = limits(catalog, stanza).check(declared);
    checked.map_err(|problem| if may_have_data { warning(problem) } else { failure(problem) })
}

/// Checks the provider of an `ha_storage` stanza.
pub(crate) fn lock(catalog: &Catalog, stanza: &Stanza, time: Duration) -> Finding {
    let catalog = catalog.clone();
    let stanza = stanza.clone();
    let subject = format!("ha_storage \"{}\"", stanza.label);
    limit::run(&subject.clone(), time, move |op| async move {
        let kind = ProviderKind::HaLock;
        let provider = catalog.find(kind, provider_name(&stanza.label)).map_err(not_opened)?;
        if provider.properties().placement == Placement::Clustered {
            let inspected = provider.inspect(Settings::new(stanza.flat()));
            inspected.map_err(|error| failure(format!("{subject}: {error}")))?;
            return Ok(passed(format!("{subject} has valid settings")));
        }

        let lock = open(&catalog, kind, &stanza, &subject).await?.ha_lock;
        let lock = lock.ok_or_else(|| wrong_kind(kind, &stanza))?;
        if !can_test_lock(provider.properties()) {
            return Ok(passed(format!("{subject} opens and offers a lock")));
        }

        test_lock(op, &subject, lock.as_ref()).await?;
        Ok(passed(format!("{subject} grants and releases a lock")))
    })
}

/// Reports whether a test of the provider's lock leaves no trace. That is not so for the bucket of
/// an object storage, which `own_key_checks` identifies here. Any write would claim the bucket for
/// a cluster, which stops a single server.
const fn can_test_lock(properties: Properties) -> bool {
    !properties.own_key_checks
}

/// Acquires and releases a lock with a random name, which no node waits for.
async fn test_lock(op: Op, subject: &str, lock: &dyn HaLock) -> Checked<()> {
    let failed = |error| call_failed(subject, &error);
    let owner = crypto::random::uuid();
    let key = format!("core/check-{owner}");
    if lock.acquire(op, &key, &owner, LOCK_TTL).await.map_err(failed)?.is_none() {
        let problem = format!("{subject} did not grant a free lock; check the log of its service");
        return Err(failure(problem));
    }
    lock.release(op, &key, &owner).await.map_err(failed)
}

/// Checks that a seal wraps and unwraps a random key.
pub(super) fn seal(catalog: &Catalog, stanza: &Stanza, time: Duration) -> Finding {
    if stanza.label == seal::SHAMIR {
        return passed("the Shamir seal needs no KMS");
    }

    let catalog = catalog.clone();
    let stanza = stanza.clone();
    let subject = format!("seal \"{}\"", stanza.label);
    limit::run(&subject.clone(), time, move |op| async move {
        let opened = catalog.seal(&stanza.label, Settings::new(stanza.flat())).await;
        let seal = opened.map_err(not_opened)?;

        let key = crypto::random::secret(32);
        let blob = seal::with_retries(op, || seal.wrap(op, &key, &[])).await;
        let blob = blob.map_err(|error| call_failed(&format!("{subject} cannot wrap"), &error))?;

        match seal::with_retries(op, || seal.unwrap(op, &blob, &[])).await {
            Ok(unwrapped) if unwrapped == key => {
                Ok(passed(format!("{subject} wraps and unwraps a key")))
            }
            Ok(_) => Err(failure(format!(
                "{subject} unwraps another key than it has wrapped; use another seal"
            ))),
            Err(error) => Err(call_failed(&format!("{subject} cannot unwrap"), &error)),
        }
    })
}

/// Checks that the seals unwrap the stored root key. Skips a storage backend that is not shared,
/// because no server could start on it while this check has it open.
pub(super) fn check_root_key(catalog: &Catalog, config: &Config, time: Duration) -> Checked<()> {
    if catalog.properties(provider_name(&config.storage.label)).placement != Placement::Shared {
        return Ok(());
    }

    let catalog = catalog.clone();
    let config = config.clone();
    limit::within("the storage or a seal", time, move |_| async move {
        // The check of the storage has reported why it does not open.
        let opened =
            open(&catalog, ProviderKind::Storage, &storage_stanza(&catalog, &config), "").await;
        let Ok(Opened { storage: Some(storage), .. }) = opened else { return Ok(()) };
        let keys = seal::StoredKeys::read(storage.as_ref()).await;
        drop(storage.close().await);
        let keys = keys.map_err(failure)?;

        let seals = server::seals::open(&Runtime::new(catalog), &config).await;
        let seals = seals.map_err(failure)?;
        server::startup::try_unseal(seals, &keys).await.map_err(failure)
    })
}

/// Opens a storage backend or lock without changing it. `Err` ends the check, but may be a mere
/// note or warning. `subject` names the provider in that finding.
pub(super) async fn open(
    catalog: &Catalog,
    kind: ProviderKind,
    stanza: &Stanza,
    subject: &str,
) -> Checked<Opened> {
    let name = provider_name(&stanza.label);
    let error = match catalog.open_existing(kind, name, Settings::new(stanza.flat())).await {
        Ok(Existing::Open(opened)) => return Ok(opened),
        Ok(Existing::NoTables(declared)) => {
            if kind == ProviderKind::Storage {
                check_limits(catalog, stanza, declared, false)?;
            }
            let text = format!("{subject} answers; the server creates its tables at the start");
            return Err(passed(text));
        }
        Err(error) => error,
    };

    let plugin_host::Error::Open { source, .. } = &error else { return Err(not_opened(error)) };
    Err(match source.kind {
        ErrorKind::Conflict => {
            warning(format!("{error}; if this is the server, add -skip=storage"))
        }
        ErrorKind::Unsupported if catalog.properties(name).placement == Placement::Clustered => {
            warning(format!("{subject} is not checked: {source}"))
        }
        _ => not_opened(error),
    })
}

fn wrong_kind(kind: ProviderKind, stanza: &Stanza) -> Finding {
    not_opened(plugin_host::Error::WrongKind { kind, label: stanza.label.clone() })
}

fn not_opened(error: plugin_host::Error) -> Finding {
    match &error {
        plugin_host::Error::Open { kind, label, source } => {
            call_failed(&format!("{kind} \"{label}\""), source)
        }
        _ => failure(format!("{error}{}", remedy(&error))),
    }
}

/// Returns the failure for an error of a provider. Adds a remedy if the error has none.
fn call_failed(subject: &str, error: &plugin_api::Error) -> Finding {
    let remedy = match error.kind {
        ErrorKind::Unavailable | ErrorKind::Timeout => {
            "check the address, and that the service runs and can be reached"
        }
        ErrorKind::Unauthenticated => "check the credentials",
        ErrorKind::PermissionDenied => "check the names, and the permissions of this identity",
        ErrorKind::RateLimited => "try again later",
        _ => return failure(format!("{subject}: {error}")),
    };
    failure(format!("{subject}: {}", error.clone().or_remedy(remedy)))
}
