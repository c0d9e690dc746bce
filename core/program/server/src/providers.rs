//! The list of bundled providers: those that are linked into the binary.

use std::sync::Arc;

use config::{Config, Stanza};
use plugin_api::{EnvironmentLookup, Properties, Provider};
use plugin_host::{
    Catalog,
    ProviderKind::{self, HaLock, Seal, Storage},
};
use storage::ProviderLimits;

pub use self::linked::Providers;
use crate::error::Error;

mod linked;
#[cfg(test)]
mod tests;

/// Providers that are part of the server only if it is built with the cargo feature of this name.
const OPTIONAL: [(ProviderKind, &[&str]); 3] = [
    (Storage, &["consul", "dynamodb", "etcd", "postgresql", "mysql", "raft", "s3", "azure", "gcs"]),
    (HaLock, &["consul", "dynamodb", "etcd", "postgresql", "mysql", "kubernetes"]),
    (Seal, &["awskms", "azurekeyvault", "gcpckms", "pkcs11", "tang", "transit"]),
];

/// Storage backends of Vault that no build has, and that `operator import` cannot read.
const ONLY_IN_VAULT: [&str; 13] = [
    "aerospike",
    "alicloudoss",
    "cassandra",
    "cockroachdb",
    "couchdb",
    "couchdb_transactional",
    "foundationdb",
    "manta",
    "mssql",
    "oci",
    "spanner",
    "swift",
    "zookeeper",
];

/// A provider that is linked into the binary, with the kind of stanza that can select it.
type Bundled = (ProviderKind, Arc<dyn Provider>);

/// Returns all bundled providers. A storage that has an HA lock occurs twice, so that an
/// `ha_storage` stanza can use its lock.
#[allow(unused_variables, reason = "only optional providers use the environment")]
fn providers_in(environment: &EnvironmentLookup) -> Vec<Bundled> {
    let mut all = Vec::new();
    let mut add = |kinds: &[ProviderKind], provider: Arc<dyn Provider>| {
        all.extend(kinds.iter().map(|kind| (*kind, Arc::clone(&provider))));
    };

    add(&[Storage], Arc::new(storage::InmemProvider));
    add(&[Storage], Arc::new(storage_file::FileProvider));
    #[cfg(feature = "consul")]
    add(&[Storage, HaLock], Arc::new(storage_consul::ConsulProvider::new(environment.clone())));
    #[cfg(feature = "dynamodb")]
    add(&[Storage, HaLock], Arc::new(storage_dynamodb::DynamodbProvider::new(environment.clone())));
    #[cfg(feature = "kubernetes")]
    add(&[HaLock], Arc::new(storage_kubernetes::KubernetesProvider::new(environment.clone())));
    #[cfg(feature = "etcd")]
    add(&[Storage, HaLock], Arc::new(storage_etcd::EtcdProvider));
    #[cfg(feature = "postgresql")]
    add(&[Storage, HaLock], Arc::new(storage_postgresql::PostgresqlProvider));
    #[cfg(feature = "mysql")]
    add(&[Storage, HaLock], Arc::new(storage_mysql::MysqlProvider));
    #[cfg(feature = "raft")]
    add(&[Storage], Arc::new(storage_raft::RaftProvider));
    #[cfg(feature = "s3")]
    add(&[Storage], Arc::new(storage_s3::provider(environment.clone())));
    #[cfg(feature = "azure")]
    add(&[Storage], Arc::new(storage_azure::provider(environment.clone())));
    #[cfg(feature = "gcs")]
    add(&[Storage], Arc::new(storage_gcs::provider(environment.clone())));
    #[cfg(feature = "awskms")]
    add(&[Seal], Arc::new(seal_awskms::AwsKmsProvider::new(environment.clone())));
    #[cfg(feature = "azurekeyvault")]
    add(&[Seal], Arc::new(seal_azurekeyvault::AzureKeyVaultProvider::new(environment.clone())));
    #[cfg(feature = "gcpckms")]
    add(&[Seal], Arc::new(seal_gcpckms::GcpKmsProvider::new(environment.clone())));
    #[cfg(feature = "transit")]
    add(&[Seal], Arc::new(seal_transit::TransitProvider::new(environment.clone())));
    #[cfg(feature = "tang")]
    add(&[Seal], Arc::new(seal_tang::TangProvider::new(environment.clone())));
    #[cfg(feature = "pkcs11")]
    add(&[Seal], Arc::new(seal_pkcs11::Pkcs11Provider::new(environment.clone())));

    // White space can be part of a raw key, and `env://` can name any variable.
    let untrimmed: EnvironmentLookup = Arc::new(|variable| std::env::var(variable).ok());
    add(&[Seal], Arc::new(seal::StaticProvider::new(untrimmed)));
    all
}

/// Reports whether a cargo feature adds this provider to the server. The feature and the provider
/// have the same name.
pub(crate) fn is_optional(kind: ProviderKind, label: &str) -> bool {
    OPTIONAL.iter().any(|(of, labels)| *of == kind && labels.contains(&label))
}

/// Reports whether any build has a provider with this name. Environment variables and stored data
/// refer to these names, so they are also taken if a cargo feature is off.
pub(crate) fn is_reserved(name: &str) -> bool {
    ["inmem", "file", "static", seal::SHAMIR].contains(&provider_name(name))
        || OPTIONAL.iter().any(|(_, labels)| labels.contains(&name))
}

/// Returns the name of the provider for the label of a stanza. Vault has several labels for its
/// in-memory storage.
pub fn provider_name(label: &str) -> &str {
    match label {
        "inmem_ha" | "inmem_transactional" | "inmem_transactional_ha" => "inmem",
        other => other,
    }
}

/// Returns the properties of the storage backend that a stanza selects.
pub fn properties(catalog: &Catalog, stanza: &Stanza) -> Properties {
    catalog.properties(provider_name(&stanza.label))
}

/// Returns what checks and explains the limits of the storage backend that a stanza selects.
pub fn limits(catalog: &Catalog, stanza: &Stanza) -> ProviderLimits {
    let name = provider_name(&stanza.label);
    ProviderLimits::new(name, catalog.declaration(Storage, name))
}

/// Returns the `storage` stanza as a server opens it.
///
/// A backend that can only compare and swap single keys must know that it serves a cluster. So it
/// gets `ha_enabled` if an `ha_storage` stanza provides the HA lock.
pub fn storage_stanza(catalog: &Catalog, config: &Config) -> Stanza {
    let mut stanza = config.storage.clone();
    if config.ha_storage.is_some() && properties(catalog, &stanza).own_key_checks {
        stanza.settings.insert("ha_enabled".to_owned(), "true".to_owned());
    }
    stanza
}

/// Returns the properties of the configured storage backend, without loading its plugin file. The
/// start of the server reports a file that cannot be read.
pub fn properties_before_loading(catalog: &Catalog, config: &Config) -> Properties {
    let specs = crate::plugins::specs(config).unwrap_or_default();
    let name = provider_name(&config.storage.label);
    let spec = specs.iter().find(|it| it.kind == Storage && it.name == name);

    match spec.and_then(|spec| plugin_host::describe(&spec.path).ok()) {
        Some(file) if file.manifest.declaration.is_some() => file.leak_declaration().properties,
        _ => catalog.properties(name),
    }
}

/// Returns the error for a stanza whose provider cannot be opened, with advice for the operator.
pub fn open_error(stanza: &Stanza, error: &plugin_host::Error) -> Error {
    let message = format!("{error}{}", remedy(error));
    Error::at(&stanza.location_of(&message), message)
}

/// Returns advice for the operator, to append to the error of opening a storage, HA lock or seal.
pub fn remedy(error: &plugin_host::Error) -> String {
    match error {
        plugin_host::Error::NotFound { kind, label, .. }
            if is_optional(*kind, label) || (*kind == HaLock && is_optional(Storage, label)) =>
        {
            format!(
                "; to add it, load its file with a plugin stanza, or build the server with: cargo \
                 build --release --features {label}"
            )
        }
        plugin_host::Error::NotFound { kind, label, .. } => {
            format!("; name one of these{}", migration_path(*kind, label))
        }
        plugin_host::Error::WrongKind { kind: HaLock, .. } => {
            "; set ha_enabled = true in this stanza, or name another provider".to_owned()
        }
        _ => String::new(),
    }
}

/// Returns a sentence on how to leave a storage backend or HA lock of Vault or OpenBao that no build
/// has. It is empty for other labels.
fn migration_path(kind: ProviderKind, label: &str) -> &'static str {
    const IMPORT: &str = ". To move the data of Vault, run \"strongroom operator import\"";
    let is_only_in_vault = ONLY_IN_VAULT.contains(&label);
    match (kind, label) {
        (Storage, "pebbledb") => {
            ". To move the data of OpenBao, copy it to a storage \"raft\" with \"bao operator \
             migrate\", unseal OpenBao there, and save a snapshot. Then run \"strongroom operator \
             import -from=SNAPSHOT\""
        }
        (Storage, _) if is_only_in_vault => {
            ". To move the data of Vault, copy it to a storage \"file\" with \"vault operator \
             migrate\". Then run \"strongroom operator import\""
        }
        (Storage, "file_transactional") => IMPORT,
        (HaLock, _) if is_only_in_vault => IMPORT,
        _ => "",
    }
}
