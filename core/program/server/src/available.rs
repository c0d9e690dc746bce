//! The providers from which an operator can choose, with the settings to ask for.

mod plugin_copy;
mod plugin_files;

use std::path::Path;

use plugin_api::{Declaration, Placement, Properties, Setting, WrapMode};
use plugin_host::{Catalog, ProviderKind};
#[cfg(feature = "azurekeyvault")]
pub use seal_azurekeyvault::KEY_VAULT_CERTIFICATE_SETTINGS;

pub use self::plugin_copy::PluginCopy;

/// This build has no client of Azure, so the block `tls_azurekeyvault` has no known settings.
#[cfg(not(feature = "azurekeyvault"))]
pub const KEY_VAULT_CERTIFICATE_SETTINGS: &[Setting] = &[];

/// Description of a linked provider that declares none.
const CUSTOM_DESCRIPTION: &str = "A custom provider of this binary.";
/// Description of a clustered storage that serves only as the HA lock.
const CLUSTERED_LOCK: &str =
    "The nodes elect the active one themselves. Failover needs three nodes.";
const SHAMIR: Declaration = Declaration::new("People enter unseal keys after each start.", &[]);
/// The order in which providers are offered. The recommended ones come first, and unlisted ones last.
const ORDER: [&str; 19] = [
    "raft",
    "postgresql",
    "etcd",
    "consul",
    "kubernetes",
    "mysql",
    "dynamodb",
    "file",
    "s3",
    "azure",
    "gcs",
    "shamir",
    "awskms",
    "azurekeyvault",
    "gcpckms",
    "transit",
    "tang",
    "pkcs11",
    "static",
];

/// A storage, HA lock or seal that this machine has.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ProviderInfo {
    /// Kind of the provider.
    pub kind: ProviderKind,
    /// Label of the provider's stanza.
    pub name: String,
    /// Description of the provider in one line.
    pub description: String,
    /// Settings that the provider declares.
    pub settings: &'static [Setting],
    /// Properties of a storage backend.
    pub properties: Properties,
    /// How the server uses a seal.
    pub wrap_mode: WrapMode,
    /// Whether the provider has an HA lock of its own. Most offer it only with `ha_enabled = true`.
    pub has_lock: bool,
    /// The `plugin` stanza that the configuration needs, if the provider is not bundled.
    pub plugin_stanza: Option<String>,
}

/// Returns the bundled providers, the Shamir seal, and the plugins in a folder. Runs no code of a
/// plugin.
///
/// The result omits in-memory storage backends, and each plugin whose name is taken.
pub fn available_providers(
    catalog: &Catalog,
    plugin_directory: Option<&Path>,
) -> Vec<ProviderInfo> {
    let mut all = Vec::new();
    for kind in [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal] {
        let mut names = catalog.labels(kind);
        if kind == ProviderKind::Seal {
            names.push(seal::SHAMIR.to_owned());
        }
        all.extend(names.into_iter().map(|name| ProviderInfo::linked(catalog, kind, name)));
    }

    add_new(&mut all, plugin_directory.map(plugin_files::find).unwrap_or_default());
    // The first provider is the default, which must not depend on whether it is bundled or a file.
    let rank = |name: &str| ORDER.iter().position(|it| *it == name).unwrap_or(usize::MAX);
    all.sort_by_key(|it| (it.kind as u8, rank(&it.name)));

    // Some storage backends can also serve as the HA lock of another backend.
    let locks = all.iter().filter_map(ProviderInfo::as_lock).collect();
    add_new(&mut all, locks);

    all.retain(|it| {
        it.kind != ProviderKind::Storage || it.properties.placement != Placement::Memory
    });
    all
}

/// Returns the thumbprints that the Tang server at `url` claims for its signing keys. The list is
/// never empty. Anybody on the network can forge the response, so a person must confirm it.
#[cfg(feature = "tang")]
pub async fn tang_thumbprints(url: &str) -> plugin_api::Result<Vec<String>> {
    let environment = std::sync::Arc::new(plugin_api::variables::get);
    seal_tang::TangProvider::new(environment).thumbprints(url).await
}

/// Fails, because this build has no client of Tang.
#[cfg(not(feature = "tang"))]
pub async fn tang_thumbprints(_url: &str) -> plugin_api::Result<Vec<String>> {
    let message = "this binary cannot fetch the thumbprint; take it from \"tang-show-keys\"";
    Err(plugin_api::Error::new(plugin_api::ErrorKind::Unsupported, message))
}

/// Adds the providers whose names are not taken.
fn add_new(all: &mut Vec<ProviderInfo>, providers: Vec<ProviderInfo>) {
    for provider in providers {
        let is_same = |it: &ProviderInfo| (it.kind, &it.name) == (provider.kind, &provider.name);
        if !all.iter().any(is_same) {
            all.push(provider);
        }
    }
}

impl ProviderInfo {
    /// Describes a provider that is linked into the binary, or the Shamir seal.
    fn linked(catalog: &Catalog, kind: ProviderKind, name: String) -> Self {
        let Declaration { description, settings, properties, wrap_mode, .. } =
            if name == seal::SHAMIR { SHAMIR } else { catalog.declaration(kind, &name) };
        let description =
            if description.is_empty() { CUSTOM_DESCRIPTION } else { description }.to_owned();
        let has_lock =
            properties.lock_by_default || catalog.labels(ProviderKind::HaLock).contains(&name);

        let plugin_stanza = None;
        Self { kind, name, description, settings, properties, wrap_mode, has_lock, plugin_stanza }
    }

    /// Returns a storage as an HA lock, if its properties show that it can serve as `ha_storage`.
    fn as_lock(&self) -> Option<Self> {
        let description = match (self.kind, self.properties.placement) {
            (ProviderKind::Storage, Placement::Clustered) => CLUSTERED_LOCK,
            (ProviderKind::Storage, Placement::Shared) if self.properties.own_key_checks => {
                &self.description
            }
            _ => return None,
        };

        let description = description.to_owned();
        Some(Self { kind: ProviderKind::HaLock, description, has_lock: true, ..self.clone() })
    }

    /// Reports whether the value of a setting may be a secret. An undeclared setting counts as secret.
    pub fn is_secret(&self, setting: &str) -> bool {
        if self.kind != ProviderKind::Seal && setting == "ha_enabled" {
            return false;
        }
        self.settings.iter().find(|it| it.name == setting).is_none_or(|it| it.is_secret)
    }
}

#[cfg(test)]
mod tests;
