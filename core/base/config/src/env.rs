//! Environment variables that change the configuration.

use std::sync::Arc;

use crate::{
    error::{Error, Location, Result},
    stanza::Stanza,
};

/// Function that replaces the templates in an address, such as `{{ GetPrivateIP }}:8200`.
pub type ExpandAddress = fn(&str) -> Result<String, String>;

/// The environment variables and network addresses of the machine, and the binary's storage backends.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'e> {
    /// Returns an environment variable by its name.
    pub(crate) lookup: &'e dyn Fn(&str) -> Option<String>,
    pub(crate) expand: ExpandAddress,
    /// Labels of the clustered storage backends, in the binary and in plugin files.
    pub(crate) clustered: &'e [String],
}

impl Environment<'_> {
    /// Reports whether the nodes of a storage backend replicate the data themselves. `raft` always
    /// counts, so that its stanza is parsed in the same way in a binary without that backend.
    pub(crate) fn is_clustered(self, label: &str) -> bool {
        label == "raft" || self.clustered.iter().any(|it| it == label)
    }

    /// Parses an address after it has replaced the templates in it.
    pub(crate) fn address<T>(
        self,
        text: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<T, String> {
        if text.contains("{{") { parse(&(self.expand)(text)?) } else { parse(text) }
    }

    /// Returns an environment variable of the server by its name without prefix, such as
    /// `API_ADDR`.
    pub(crate) fn get(self, name: &str) -> Option<String> {
        self.find_prefixed(name).map(|(_, value)| value)
    }

    /// Looks up an environment variable under each supported prefix. Returns the full name and the
    /// value of the first match. An empty value counts as unset, and hides the later prefixes.
    fn find_prefixed(self, name: &str) -> Option<(String, String)> {
        hcl::VARIABLE_PREFIXES
            .iter()
            .map(|prefix| format!("{prefix}{name}"))
            .find_map(|name| (self.lookup)(&name).map(|value| (name, value)))
            .filter(|(_, value)| !value.is_empty())
    }

    /// Parses an environment variable of the server. The error message of `parse` becomes part of
    /// the error.
    pub(crate) fn parsed<T>(
        self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>> {
        let Some((key, value)) = self.find_prefixed(name) else { return Ok(None) };
        parse(&value).map(Some).map_err(|problem| Error::Setting {
            location: location(),
            key,
            problem,
        })
    }

    /// Returns this node's URL for clients. `REDIRECT_ADDR` and `ADVERTISE_ADDR` are old names.
    pub(crate) fn api_addr(self) -> Option<(String, Location)> {
        ["API_ADDR", "REDIRECT_ADDR", "ADVERTISE_ADDR"]
            .into_iter()
            .find_map(|name| self.get(name))
            .map(|addr| (addr, location()))
    }

    /// Returns this node's URL for other nodes.
    pub(crate) fn cluster_addr(self) -> Option<(String, Location)> {
        self.get("CLUSTER_ADDR").map(|addr| (addr, location()))
    }

    /// Returns the full name and the value of a provider's variable, unless the value is empty.
    ///
    /// A leading `_` stands for each of the server's prefixes. For example, `_RAFT_PATH` finds both
    /// `STRONGROOM_RAFT_PATH` and `VAULT_RAFT_PATH`.
    pub(crate) fn variable(self, name: &str) -> Option<(String, String)> {
        match name.strip_prefix('_') {
            Some(name) => self.find_prefixed(name),
            None => Some((name.to_owned(), (self.lookup)(name).filter(|value| !value.is_empty())?)),
        }
    }

    /// Replaces settings of a storage by its environment variables.
    pub(crate) fn apply(self, variables: &[Variable], stanza: &mut Stanza) {
        for variable in variables.iter().filter(|variable| variable.label == stanza.label) {
            if let Some((_, value)) = self.variable(variable.name) {
                stanza.settings.insert(variable.setting.to_owned(), value);
            }
        }
    }
}

impl Stanza {
    /// Returns this storage stanza of Vault or OpenBao with that server's environment variables
    /// applied. `STRONGROOM_` variables do not apply, because they describe the new storage.
    #[must_use]
    pub fn with_source_variables(mut self, lookup: &dyn Fn(&str) -> Option<String>) -> Self {
        let source_lookup = |name: &str| {
            // PostgreSQL is the only database that OpenBao can use.
            let is_ignored = name.starts_with("STRONGROOM_") || name.starts_with("BAO_MYSQL_");
            lookup(name).filter(|value| !is_ignored && !value.is_empty())
        };

        let expand: ExpandAddress = |address| Ok(address.to_owned());
        Environment { lookup: &source_lookup, expand, clustered: &[] }.apply(STORAGES, &mut self);
        self
    }
}

/// Returns the location of a setting that comes from the environment.
pub(crate) fn location() -> Location {
    Location { file: Arc::from("environment"), line: 0 }
}

/// Environment variable for a setting of a storage.
pub(crate) struct Variable {
    label: &'static str,
    /// Name of the environment variable, as [`Environment::variable`] takes it.
    name: &'static str,
    setting: &'static str,
}

/// Declares that the variable `name` replaces `setting` in the storage stanzas with this label.
const fn overrides(label: &'static str, name: &'static str, setting: &'static str) -> Variable {
    Variable { label, name, setting }
}

/// Environment variables for settings of storages.
pub(crate) const STORAGES: &[Variable] = &[
    overrides("raft", "_RAFT_NODE_ID", "node_id"),
    overrides("raft", "_RAFT_PATH", "path"),
    overrides("postgresql", "_PG_CONNECTION_URL", "connection_url"),
    overrides("mysql", "_MYSQL_USERNAME", "username"),
    overrides("mysql", "_MYSQL_PASSWORD", "password"),
    overrides("etcd", "ETCD_ADDR", "address"),
    overrides("etcd", "ETCD_DISCOVERY_SRV", "discovery_srv"),
    overrides("etcd", "ETCD_HA_ENABLED", "ha_enabled"),
    overrides("etcd", "ETCD_USERNAME", "username"),
    overrides("etcd", "ETCD_PASSWORD", "password"),
    overrides("s3", "AWS_S3_BUCKET", "bucket"),
    overrides("s3", "AWS_S3_ENDPOINT", "endpoint"),
    // Of two variables for one setting, the later one counts.
    overrides("s3", "AWS_DEFAULT_REGION", "region"),
    overrides("s3", "AWS_REGION", "region"),
    overrides("dynamodb", "AWS_DYNAMODB_TABLE", "table"),
    overrides("dynamodb", "AWS_DYNAMODB_ENDPOINT", "endpoint"),
    overrides("dynamodb", "AWS_DEFAULT_REGION", "region"),
    overrides("dynamodb", "AWS_REGION", "region"),
    overrides("dynamodb", "AWS_DYNAMODB_REGION", "region"),
    overrides("dynamodb", "DYNAMODB_HA_ENABLED", "ha_enabled"),
    overrides("dynamodb", "AWS_DYNAMODB_BILLING_MODE", "billing_mode"),
    overrides("dynamodb", "AWS_DYNAMODB_READ_CAPACITY", "read_capacity"),
    overrides("dynamodb", "AWS_DYNAMODB_WRITE_CAPACITY", "write_capacity"),
    overrides("dynamodb", "AWS_DYNAMODB_MAX_RETRIES", "dynamodb_max_retries"),
    overrides("dynamodb", "AWS_DYNAMODB_ALLOW_UPDATES", "dynamodb_allow_updates"),
    overrides("azure", "AZURE_BLOB_CONTAINER", "container"),
    overrides("azure", "AZURE_ACCOUNT_NAME", "accountName"),
    overrides("azure", "AZURE_ACCOUNT_KEY", "accountKey"),
    overrides("azure", "AZURE_ENVIRONMENT", "environment"),
    overrides("azure", "AZURE_ARM_ENDPOINT", "arm_endpoint"),
    overrides("gcs", "GOOGLE_STORAGE_BUCKET", "bucket"),
    overrides("gcs", "GOOGLE_STORAGE_HA_ENABLED", "ha_enabled"),
];
