//! The stanza `storage` of Vault and OpenBao, and its types.

use std::collections::BTreeMap;

use objects::Cloud;
use plugin_api::{EnvironmentLookup, Settings, units};

use super::{Backend, bucket, consul, dynamodb, etcd, folder, mysql, postgresql};
use crate::{Error, Result, shown};

/// Says how to import the data of a Raft storage.
pub(super) const RAFT_REMEDY: &str = "the folder of a Raft storage cannot be imported, because \
     one node may lack the newest writes; save a snapshot with \"vault operator raft snapshot save \
     backup.snap\" (or \"bao …\"), stop all nodes, and import with -from=backup.snap";

/// Says how to import the data of PebbleDB. OpenBao is removing its storage `file`.
const PEBBLEDB_REMEDY: &str = "the import cannot read the storage \"pebbledb\"; stop OpenBao, copy \
     its data to a storage \"raft\" with \"bao operator migrate\", and unseal it there. Then run \
     \"bao operator raft snapshot save backup.snap\", stop it, and import with -from=backup.snap";

/// A stanza `storage` or `ha_storage` in the configuration of Vault or OpenBao.
#[derive(Clone)]
pub struct SourceStanza {
    /// The label of the stanza, such as `consul`.
    pub kind: String,
    /// The settings of the stanza as text, with the overrides from environment variables.
    pub settings: BTreeMap<String, String>,
}

impl SourceStanza {
    /// Reports whether the import can read the HA lock of this type of storage.
    pub(super) fn has_readable_lock(&self) -> bool {
        ["consul", "dynamodb", "etcd", "gcs", "mysql", "postgresql"].contains(&self.kind.as_str())
    }

    pub(super) fn into_backend(self, environment: &EnvironmentLookup) -> Result<Box<dyn Backend>> {
        let environment = environment.clone();
        Ok(match self.kind.as_str() {
            "file" | "file_transactional" => Box::new(folder::Folder::new(&self)?),
            "postgresql" => Box::new(postgresql::Postgresql::new(self, environment)?),
            "mysql" => Box::new(mysql::Mysql::new(&self)),
            "etcd" => Box::new(etcd::Etcd::new(&self)),
            "consul" => Box::new(consul::Consul::new(&self, environment)),
            "dynamodb" => Box::new(dynamodb::Dynamodb::new(&self, environment)),
            "s3" => Box::new(bucket::Objects::new(Cloud::S3, self, environment)),
            "azure" => Box::new(bucket::Objects::new(Cloud::Azure, self, environment)),
            "gcs" => Box::new(bucket::Objects::new(Cloud::Gcs, self, environment)),
            kind => return Err(unsupported(kind)),
        })
    }

    /// Returns a setting, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn is_ha_enabled(&self) -> bool {
        self.get("ha_enabled").and_then(units::boolean) == Some(true)
    }

    /// Returns the settings for the client of a provider: those in `names`, and the `fixed` ones.
    /// The other settings of Vault concern only a running server.
    pub(super) fn select(&self, names: &[&str], fixed: &[(&str, &str)]) -> Settings {
        let mut values = self.settings.clone();
        values.retain(|name, _| names.contains(&name.as_str()));
        values.extend(fixed.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        // Empty values select the default, as they do in the server.
        Settings::new(values).tolerating_unknown(&[], drop)
    }
}

/// Returns the error for a type of storage that the import cannot read, with a remedy.
fn unsupported(kind: &str) -> Error {
    match kind {
        "raft" => Error::fatal(RAFT_REMEDY),
        "pebbledb" => Error::fatal(PEBBLEDB_REMEDY),
        _ if kind.starts_with("inmem") => Error::fatal(
            "the storage \"inmem\" exists only in the memory of its server, so it cannot be \
             imported; copy the secrets through the API",
        ),
        _ => Error::fatal(format!(
            "the import cannot read the storage \"{}\"; stop the old server, copy its data to a \
             storage \"file\" with \"vault operator migrate\", and import from a configuration \
             with that storage",
            shown(kind)
        )),
    }
}
