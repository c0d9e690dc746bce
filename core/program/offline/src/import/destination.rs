//! Checks the destination of an import without creating a file or a table.

use std::{path::Path, sync::Arc};

use config::{Config, SourceConfig, Stanza};
use plugin_api::{Capabilities, ErrorKind, Existing, Settings, Storage};
use plugin_host::{Catalog, ProviderKind};
use rustix::fs::Access;
use server::{
    error::{Error, Result},
    providers::open_error,
    setup::{address_problem, uses_own_lock},
};

use crate::migration::{imported, open};

/// Storages whose `path` is a prefix of keys: the label, the default prefix, and the settings that
/// name the service.
const STORAGES_WITH_PREFIX: [(&str, &str, &[&str]); 5] = [
    ("consul", "vault", &["address"]),
    ("etcd", "vault", &["address", "discovery_srv"]),
    ("s3", "", &["endpoint", "bucket"]),
    ("gcs", "", &["bucket"]),
    ("azure", "", &["accountName", "container"]),
];

/// Refuses a configuration with which no import can succeed, or which would change the source.
pub(super) fn check_stanzas(
    catalog: &Catalog,
    config: &Config,
    old: Option<&SourceConfig>,
) -> Result {
    let stanza = &config.storage;
    open::check_server(catalog, config)?;

    let Some(old) = old else { return Ok(()) };
    if prefixes_overlap(&old.storage, stanza) {
        let problem = "the paths of the source and of the destination overlap; set path to a \
                       separate prefix, or use another bucket";
        return Err(Error::at(&stanza.location, problem));
    }
    open::check_folders(catalog, &old.storage, stanza)
}

/// Reports whether both stanzas may name the same service, and one key prefix contains the other.
///
/// This misses a service that the stanzas name differently. If the prefixes are equal, the import
/// still stops, because the destination is not empty.
fn prefixes_overlap(old: &Stanza, new: &Stanza) -> bool {
    let Some(&(label, default, service)) =
        STORAGES_WITH_PREFIX.iter().find(|(label, ..)| old.label == *label)
    else {
        return false;
    };
    if new.label != label || !service.iter().all(|setting| may_agree(old, new, setting)) {
        return false;
    }

    // Vault ignores `path` in these two storages.
    let from = if matches!(label, "gcs" | "azure") { Path::new("") } else { prefix(old, default) };
    let to = prefix(new, default);
    from.starts_with(to) || to.starts_with(from)
}

/// Reports whether a setting may have the same value in both stanzas.
fn may_agree(old: &Stanza, new: &Stanza, setting: &str) -> bool {
    match (old.settings.get(setting), new.settings.get(setting)) {
        (Some(old), Some(new)) => old.trim_end_matches('/') == new.trim_end_matches('/'),
        // A missing setting has a default, or comes from a variable.
        _ => true,
    }
}

/// Returns the prefix of the keys of a storage.
fn prefix<'a>(stanza: &'a Stanza, default: &'a str) -> &'a Path {
    Path::new(stanza.settings.get("path").map_or(default, String::as_str).trim_matches('/'))
}

/// Fails unless the import can write to the storage of `config`. Returns its limits.
pub(super) async fn inspect(catalog: &Catalog, config: &Config) -> Result<Capabilities> {
    let stanza = &config.storage;
    check_writable(catalog, stanza)?;

    let ExistingDestination { storage, limits } = open_existing(catalog, config).await?;
    if let Some(storage) = storage {
        let checked = imported::check_empty(open::with_layers(storage.clone())).await;
        open::close(storage.as_ref(), "the destination").await;
        checked.map_err(|error| Error::at(&stanza.location, error))?;
    }

    open::check_limits(catalog, stanza, limits)?;
    Ok(limits)
}

/// The destination, open for reading.
struct ExistingDestination {
    /// `None` if the storage does not exist yet.
    storage: Option<Arc<dyn Storage>>,
    limits: Capabilities,
}

impl ExistingDestination {
    fn missing(limits: Capabilities) -> Self {
        Self { storage: None, limits }
    }
}

/// Opens the destination for reading.
async fn open_existing(catalog: &Catalog, config: &Config) -> Result<ExistingDestination> {
    let stanza = &config.storage;
    let kind = ProviderKind::Storage;
    let settings = || Settings::new(stanza.flat());
    let provider = catalog.find(kind, &stanza.label).map_err(|error| open_error(stanza, &error))?;
    // Only some backends can tell their limits without being opened.
    let declared = provider.inspect(settings()).map_err(|error| cannot_open(stanza, &error))?;
    if let Some(limits) = declared
        && open::is_unused_folder(catalog, stanza)
    {
        return Ok(ExistingDestination::missing(limits));
    }

    let opened = match (provider.open_existing(settings()).await, declared) {
        (Ok(Existing::Open(opened)), _) => opened,
        (Ok(Existing::NoTables(limits)), _) => return Ok(ExistingDestination::missing(limits)),
        // A clustered backend returns this kind of error if its cluster has other voters.
        (Err(error), Some(limits))
            if limits.clustered && error.kind == ErrorKind::InvalidArgument =>
        {
            let problem = "it has data of a cluster with other nodes; set path to an empty folder";
            return Err(cannot_open(stanza, &plugin_api::Error::new(error.kind, problem)));
        }
        // A killed import may have created only some of the files. The copy checks the node again.
        (Err(error), Some(limits)) if limits.clustered && error.kind != ErrorKind::Conflict => {
            return Ok(ExistingDestination::missing(limits));
        }
        (Err(error), _) => return Err(cannot_open(stanza, &error)),
    };
    let Some(storage) = opened.storage else {
        let label = stanza.label.clone();
        return Err(open_error(stanza, &plugin_host::Error::WrongKind { kind, label }));
    };
    let limits = declared.unwrap_or_else(|| storage.capabilities());

    let has_lock = opened.ha_lock.is_some_and(|lock| uses_own_lock(config, lock.as_ref()));
    if (has_lock || config.ha_storage.is_some())
        && let Some(problem) = address_problem(config)
    {
        open::close(storage.as_ref(), "the destination").await;
        return Err(Error::at(&stanza.location, problem));
    }
    Ok(ExistingDestination { storage: Some(storage), limits })
}

/// Fails if this user cannot create the files of a local storage.
fn check_writable(catalog: &Catalog, stanza: &Stanza) -> Result {
    let folder = open::folder(catalog, stanza).unwrap_or_default();
    let Some(existing) = folder.ancestors().find(|path| path.exists()) else { return Ok(()) };
    let problem = match rustix::fs::access(existing, Access::WRITE_OK) {
        _ if !existing.is_dir() => "it is not a folder; set path to one".to_owned(),
        Ok(()) => return Ok(()),
        Err(error) => format!("{error}; run this command as the server's user"),
    };
    Err(Error::at(&stanza.location, format!("cannot write to {}: {problem}", existing.display())))
}

fn cannot_open(stanza: &Stanza, error: &plugin_api::Error) -> Error {
    let problem = match error.kind {
        ErrorKind::Conflict => "the destination is in use, so stop its server first",
        _ => "cannot use the destination",
    };
    Error::at(&stanza.location, format!("{problem}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::{Config, prefixes_overlap};

    fn overlap(old: &str, new: &str) -> bool {
        let stanza = |text| {
            let text = format!("storage {text}");
            Config::from_texts("test", &[&text], &|_| None).unwrap().config.storage
        };
        prefixes_overlap(&stanza(old), &stanza(new))
    }

    #[test]
    fn only_nested_prefixes_of_one_service_overlap() {
        assert!(overlap(r#""consul" {}"#, r#""consul" { path = "vault/new/" }"#));
        assert!(overlap(r#""etcd" { path = "/a/b" }"#, r#""etcd" { path = "a/" }"#));
        assert!(overlap(r#""s3" { bucket = "b" }"#, r#""s3" { bucket = "b" path = "new" }"#));
        assert!(!overlap(r#""consul" {}"#, r#""consul" { path = "vault2/" }"#));
        assert!(overlap(r#""consul" {}"#, r#""consul" { address = "a:1" path = "vault/new" }"#));
        assert!(overlap(
            r#""gcs" { bucket = "b" path = "a" }"#,
            r#""gcs" { bucket = "b" path = "c" }"#
        ));
        assert!(!overlap(r#""consul" {}"#, r#""etcd" {}"#));
        assert!(!overlap(r#""s3" { bucket = "a" }"#, r#""s3" { bucket = "b" }"#));
    }
}
