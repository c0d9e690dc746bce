//! Tests of the bundled providers as a whole.

#[cfg(all(
    feature = "awskms",
    feature = "azure",
    feature = "azurekeyvault",
    feature = "consul",
    feature = "dynamodb",
    feature = "etcd",
    feature = "gcpckms",
    feature = "gcs",
    feature = "kubernetes",
    feature = "mysql",
    feature = "postgresql",
    feature = "s3",
    feature = "tang",
    feature = "transit"
))]
mod dns;
#[cfg(all(
    feature = "awskms",
    feature = "azure",
    feature = "azurekeyvault",
    feature = "consul",
    feature = "dynamodb",
    feature = "etcd",
    feature = "gcpckms",
    feature = "gcs",
    feature = "kubernetes",
    feature = "mysql",
    feature = "postgresql",
    feature = "s3",
    feature = "transit"
))]
mod rotation;

use plugin_host::{Error, ProviderKind};

use super::remedy;

#[test]
fn a_missing_provider_names_its_cargo_feature() {
    let missing = |kind, label: &str| {
        remedy(&Error::NotFound { kind, label: label.to_owned(), known: Vec::new() })
    };
    for label in ["awskms", "azurekeyvault", "gcpckms", "pkcs11", "tang", "transit"] {
        let text = missing(ProviderKind::Seal, label);
        assert!(text.ends_with(&format!("cargo build --release --features {label}")), "{text}");
        assert!(!missing(ProviderKind::Storage, label).contains("--features"));
    }
}

#[test]
fn a_storage_of_vault_or_openbao_names_its_migration_path() {
    let missing = |kind, label: &str| {
        remedy(&Error::NotFound { kind, label: label.to_owned(), known: Vec::new() })
    };
    for (kind, label, step) in [
        (ProviderKind::Storage, "pebbledb", "bao operator migrate"),
        (ProviderKind::Storage, "spanner", "vault operator migrate"),
        (ProviderKind::Storage, "file_transactional", "name one of these"),
        (ProviderKind::HaLock, "zookeeper", "name one of these"),
    ] {
        let text = missing(kind, label);
        assert!(text.contains(step) && text.contains("operator import"), "{label}: {text}");
    }
    assert_eq!(missing(ProviderKind::Storage, "flie"), "; name one of these");
}
