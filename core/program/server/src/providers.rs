//! The list of bundled providers: those that are linked into the binary.

use std::sync::Arc;

use config::{Config, Stanza};
use plugin_api::{EnvironmentLookup, Properties, Provider};
use plugin_host::{Catalog, ProviderKind};

pub use self::linked::Providers;
use crate::error::Error;

mod linked;
#[cfg(test)]
mod tests;

/// Providers that are part of the server only if it is built with the cargo feature of this name.
const OPTIONAL: [(ProviderKind, &str); 20] = [
    (ProviderKind::Storage, "consul"),
    (ProviderKind::HaLock, "consul"),
    (ProviderKind::Storage, "dynamodb"),
    (ProviderKind::HaLock, "dynamodb"),
    (ProviderKind::HaLock, "kubernetes"),
    (ProviderKind::Storage, "etcd"),
    (ProviderKind::HaLock, "etcd"),
    (ProviderKind::Storage, "postgresql"),
    (ProviderKind::HaLock, "postgresql"),
    (ProviderKind::Storage, "mysql"),
    (ProviderKind::HaLock, "mysql"),
    (ProviderKind::Storage, "raft"),
    (ProviderKind::Storage, "s3"),
    (ProviderKind::Storage, "azure"),
    (ProviderKind::Storage, "gcs"),
    (ProviderKind::Seal, "awskms"),
    (ProviderKind::Seal, "azurekeyvault"),
    (ProviderKind::Seal, "pkcs11"),
    (ProviderKind::Seal, "gcpckms"),
    (ProviderKind::Seal, "transit"),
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

type Bundled = (ProviderKind, Arc<dyn Provider>);

/// Returns all bundled providers. A storage that has an HA lock occurs twice, so that an
/// `ha_storage` stanza can use its lock.
fn providers_in(environment: EnvironmentLookup) -> Vec<Bundled> {
    let mut all: Vec<Bundled> = vec![
        (ProviderKind::Storage, Arc::new(storage::InmemProvider)),
        (ProviderKind::Storage, Arc::new(storage_file::FileProvider)),
        #[cfg(feature = "consul")]
        (ProviderKind::Storage, Arc::new(storage_consul::ConsulProvider::new(environment.clone()))),
        #[cfg(feature = "consul")]
        (ProviderKind::HaLock, Arc::new(storage_consul::ConsulProvider::new(environment.clone()))),
        #[cfg(feature = "dynamodb")]
        (
            ProviderKind::Storage,
            Arc::new(storage_dynamodb::DynamodbProvider::new(environment.clone())),
        ),
        #[cfg(feature = "dynamodb")]
        (
            ProviderKind::HaLock,
            Arc::new(storage_dynamodb::DynamodbProvider::new(environment.clone())),
        ),
        #[cfg(feature = "kubernetes")]
        (
            ProviderKind::HaLock,
            Arc::new(storage_kubernetes::KubernetesProvider::new(environment.clone())),
        ),
        #[cfg(feature = "etcd")]
        (ProviderKind::Storage, Arc::new(storage_etcd::EtcdProvider)),
        #[cfg(feature = "etcd")]
        (ProviderKind::HaLock, Arc::new(storage_etcd::EtcdProvider)),
        #[cfg(feature = "postgresql")]
        (ProviderKind::Storage, Arc::new(storage_postgresql::PostgresqlProvider)),
        #[cfg(feature = "postgresql")]
        (ProviderKind::HaLock, Arc::new(storage_postgresql::PostgresqlProvider)),
        #[cfg(feature = "mysql")]
        (ProviderKind::Storage, Arc::new(storage_mysql::MysqlProvider)),
        #[cfg(feature = "mysql")]
        (ProviderKind::HaLock, Arc::new(storage_mysql::MysqlProvider)),
        #[cfg(feature = "raft")]
        (ProviderKind::Storage, Arc::new(storage_raft::RaftProvider)),
        #[cfg(feature = "s3")]
        (ProviderKind::Storage, Arc::new(storage_s3::provider(environment.clone()))),
        #[cfg(feature = "azure")]
        (ProviderKind::Storage, Arc::new(storage_azure::provider(environment.clone()))),
        #[cfg(feature = "gcs")]
        (ProviderKind::Storage, Arc::new(storage_gcs::provider(environment.clone()))),
    ];
    all.extend(seals(environment));
    all
}

fn seals(environment: EnvironmentLookup) -> Vec<Bundled> {
    vec![
        #[cfg(feature = "awskms")]
        (ProviderKind::Seal, Arc::new(seal_awskms::AwsKmsProvider::new(environment.clone()))),
        #[cfg(feature = "azurekeyvault")]
        (
            ProviderKind::Seal,
            Arc::new(seal_azurekeyvault::AzureKeyVaultProvider::new(environment.clone())),
        ),
        #[cfg(feature = "gcpckms")]
        (ProviderKind::Seal, Arc::new(seal_gcpckms::GcpKmsProvider::new(environment.clone()))),
        #[cfg(feature = "transit")]
        (ProviderKind::Seal, Arc::new(seal_transit::TransitProvider::new(environment.clone()))),
        #[cfg(feature = "pkcs11")]
        (ProviderKind::Seal, Arc::new(seal_pkcs11::Pkcs11Provider::new(environment.clone()))),
        (ProviderKind::Seal, Arc::new(seal::StaticProvider::new(environment))),
    ]
}

/// Reports whether a cargo feature adds this provider to the server. The feature and the provider
/// have the same name.
pub(crate) fn is_optional(kind: ProviderKind, label: &str) -> bool {
    OPTIONAL.contains(&(kind, label))
}

/// Reports whether any build has a provider with this name. Environment variables and stored data
/// refer to these names, so they are also taken if a cargo feature is off.
pub(crate) fn is_reserved(name: &str) -> bool {
    ["inmem", "file", "static", seal::SHAMIR].contains(&provider_name(name))
        || OPTIONAL.iter().any(|(_, optional)| *optional == name)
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

/// Returns the properties of the configured storage backend, without loading its plugin file. The
/// start of the server reports a file that cannot be read.
pub fn properties_before_loading(catalog: &Catalog, config: &Config) -> Properties {
    let specs = crate::plugins::specs(config).unwrap_or_default();
    let name = provider_name(&config.storage.label);
    let spec = specs.iter().find(|it| it.kind == ProviderKind::Storage && it.name == name);

    match spec.and_then(|spec| plugin_host::describe(&spec.path).ok()) {
        Some(file) if file.manifest.declaration.is_some() => file.leak_declaration().properties,
        _ => catalog.properties(name),
    }
}

/// Returns the error for a stanza whose provider cannot be opened, with advice for the operator.
pub fn open_error(stanza: &Stanza, error: &plugin_host::Error) -> Error {
    Error::at(&stanza.location, format!("{error}{}", remedy(error)))
}

/// Returns advice for the operator, to append to the error of opening a storage, HA lock or seal.
pub fn remedy(error: &plugin_host::Error) -> String {
    match error {
        plugin_host::Error::NotFound { kind, label, .. } if is_optional(*kind, label) => {
            format!("; to add it, build the server with: cargo build --release --features {label}")
        }
        plugin_host::Error::NotFound { kind, label, .. } => {
            format!("; name one of these{}", migration_path(*kind, label))
        }
        plugin_host::Error::WrongKind { kind: ProviderKind::HaLock, .. } => {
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
        (ProviderKind::Storage, "pebbledb") => {
            ". To move the data of OpenBao, copy it to a storage \"raft\" with \"bao operator \
             migrate\", unseal OpenBao there, and save a snapshot. Then run \"strongroom operator \
             import -from=SNAPSHOT\""
        }
        (ProviderKind::Storage, _) if is_only_in_vault => {
            ". To move the data of Vault, copy it to a storage \"file\" with \"vault operator \
             migrate\". Then run \"strongroom operator import\""
        }
        (ProviderKind::Storage, "file_transactional") => IMPORT,
        (ProviderKind::HaLock, _)
            if is_only_in_vault || is_optional(ProviderKind::Storage, label) =>
        {
            IMPORT
        }
        _ => "",
    }
}
