//! Environment variables that change the configuration.

use std::sync::Arc;

use crate::{
    error::{Error, Location, Result},
    stanza::Stanza,
};

/// Prefixes of the server's environment variables. The first variable that is set counts, even if
/// it is empty.
const PREFIXES: [&str; 3] = ["STRONGROOM_", "BAO_", "VAULT_"];

/// Function that returns an environment variable by its name.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'e>(pub(crate) &'e dyn Fn(&str) -> Option<String>);

impl Environment<'_> {
    /// Returns an environment variable of the server by its name without prefix, such as
    /// `API_ADDR`.
    pub(crate) fn get(self, name: &str) -> Option<String> {
        self.named(name).map(|(_, value)| value)
    }

    /// Looks up an environment variable under each supported prefix. Returns the full name and the
    /// value of the first match, unless the value is empty.
    fn named(self, name: &str) -> Option<(String, String)> {
        PREFIXES
            .iter()
            .map(|prefix| format!("{prefix}{name}"))
            .find_map(|name| (self.0)(&name).map(|value| (name, value)))
            .filter(|(_, value)| !value.is_empty())
    }

    /// Parses an environment variable of the server. The error message of `parse` becomes part of
    /// the error.
    pub(crate) fn parsed<T>(
        self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>> {
        let Some((key, value)) = self.named(name) else { return Ok(None) };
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

    /// Adds the environment variables of a provider to its settings.
    pub(crate) fn apply(self, variables: &[Variable], stanza: &mut Stanza) {
        for variable in variables.iter().filter(|variable| variable.label == stanza.label) {
            let value = match variable.name.strip_prefix('_') {
                Some(name) => self.get(name),
                None => (self.0)(variable.name).filter(|value| !value.is_empty()),
            };
            let Some(value) = value else { continue };
            let key = variable.setting.to_owned();
            match variable.precedence {
                Precedence::Environment => {
                    stanza.settings.insert(key, value);
                }
                Precedence::File => {
                    stanza.settings.entry(key).or_insert(value);
                }
            }
        }
    }
}

/// Returns the location of a setting that comes from the environment.
pub(crate) fn location() -> Location {
    Location { file: Arc::from("environment"), line: 0 }
}

/// Order of precedence between an environment variable and the same setting in a file.
#[derive(Clone, Copy)]
pub(crate) enum Precedence {
    Environment,
    File,
}

/// Environment variable for a setting of a provider.
pub(crate) struct Variable {
    label: &'static str,
    /// Name of the environment variable. A name with a leading `_` stands for the names with the
    /// server's prefixes.
    name: &'static str,
    setting: &'static str,
    precedence: Precedence,
}

const fn overrides(label: &'static str, name: &'static str, setting: &'static str) -> Variable {
    Variable { label, name, setting, precedence: Precedence::Environment }
}

const fn default_for(label: &'static str, name: &'static str, setting: &'static str) -> Variable {
    Variable { label, name, setting, precedence: Precedence::File }
}

/// Environment variables for settings of storages.
pub(crate) const STORAGES: &[Variable] = &[
    overrides("raft", "_RAFT_NODE_ID", "node_id"),
    overrides("raft", "_RAFT_PATH", "path"),
    overrides("postgresql", "_PG_CONNECTION_URL", "connection_url"),
    overrides("etcd", "ETCD_ADDR", "address"),
    overrides("etcd", "ETCD_DISCOVERY_SRV", "discovery_srv"),
    overrides("etcd", "ETCD_HA_ENABLED", "ha_enabled"),
    overrides("etcd", "ETCD_USERNAME", "username"),
    overrides("etcd", "ETCD_PASSWORD", "password"),
];

/// Environment variables for settings of seals.
pub(crate) const SEALS: &[Variable] = &[
    overrides("static", "_STATIC_SEAL_CURRENT_KEY_ID", "current_key_id"),
    overrides("static", "_STATIC_SEAL_CURRENT_KEY", "current_key"),
    overrides("static", "_STATIC_SEAL_PREVIOUS_KEY_ID", "previous_key_id"),
    overrides("static", "_STATIC_SEAL_PREVIOUS_KEY", "previous_key"),
    overrides("awskms", "_AWSKMS_SEAL_KEY_ID", "kms_key_id"),
    overrides("awskms", "AWSKMS_WRAPPER_KEY_ID", "kms_key_id"),
    overrides("awskms", "AWS_KMS_ENDPOINT", "endpoint"),
    overrides("awskms", "AWSKMS_ENDPOINT", "endpoint"),
    // The provider itself reads the variables with credentials, because each source of credentials
    // must be used as a whole.
    default_for("awskms", "AWS_REGION", "region"),
    default_for("awskms", "AWS_DEFAULT_REGION", "region"),
    overrides("azurekeyvault", "AZURE_TENANT_ID", "tenant_id"),
    overrides("azurekeyvault", "AZURE_CLIENT_ID", "client_id"),
    overrides("azurekeyvault", "AZURE_CLIENT_SECRET", "client_secret"),
    overrides("azurekeyvault", "AZURE_ENVIRONMENT", "environment"),
    overrides("azurekeyvault", "AZURE_AD_RESOURCE", "resource"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_VAULT_NAME", "vault_name"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_KEY_NAME", "key_name"),
    overrides("azurekeyvault", "AZUREKEYVAULT_WRAPPER_VAULT_NAME", "vault_name"),
    overrides("azurekeyvault", "AZUREKEYVAULT_WRAPPER_KEY_NAME", "key_name"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_AUTH_METHOD", "auth_method"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_CERTIFICATE_PATH", "cert_path"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_CERTIFICATE_PASSWORD", "cert_password"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_MANAGED_IDENTITY_KIND", "managed_id_kind"),
    overrides("azurekeyvault", "_AZUREKEYVAULT_RESOURCE_ID", "resource_id"),
    overrides("transit", "_TRANSIT_SEAL_ADDR", "address"),
    overrides("transit", "_TRANSIT_SEAL_TOKEN", "token"),
    overrides("transit", "_TRANSIT_SEAL_KEY_NAME", "key_name"),
    overrides("transit", "_TRANSIT_SEAL_MOUNT_PATH", "mount_path"),
    overrides("transit", "_TRANSIT_SEAL_DISABLE_RENEWAL", "disable_renewal"),
    default_for("transit", "_ADDR", "address"),
    default_for("transit", "_TOKEN", "token"),
    overrides("pkcs11", "_HSM_LIB", "lib"),
    overrides("pkcs11", "_HSM_SLOT", "slot"),
    overrides("pkcs11", "_HSM_TOKEN_LABEL", "token_label"),
    overrides("pkcs11", "_HSM_SERIAL", "serial"),
    overrides("pkcs11", "_HSM_PIN", "pin"),
    overrides("pkcs11", "_HSM_KEY_LABEL", "key_label"),
    overrides("pkcs11", "_HSM_KEY_ID", "key_id"),
    overrides("pkcs11", "_HSM_MECHANISM", "mechanism"),
    overrides("pkcs11", "_HSM_RSA_OAEP_HASH", "rsa_oaep_hash"),
    overrides("pkcs11", "_HSM_DISABLE_SOFTWARE_ENCRYPTION", "disable_software_encryption"),
];
