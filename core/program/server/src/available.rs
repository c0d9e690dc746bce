//! The providers from which an operator can choose, with the settings to ask for.

mod plugin_files;
mod settings;

use std::path::Path;

use plugin_api::Placement;
use plugin_host::{Catalog, ProviderKind};

pub use self::settings::{KEY_VAULT_CERTIFICATE_SETTINGS, SettingInfo};

/// Description of a provider that was added through [`Providers`](crate::Providers).
const ADDED: &str = "A custom provider of this binary.";
const NO_SETTINGS: &[SettingInfo] = &[];

/// A storage, HA lock or seal that this machine has.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ProviderInfo {
    /// Kind of the provider.
    pub kind: ProviderKind,
    /// Label of the provider's stanza.
    pub name: String,
    /// Description of the provider in one line.
    pub description: String,
    /// Known settings. A plugin does not declare its settings.
    pub settings: &'static [SettingInfo],
    /// Whether the provider has an HA lock. Most offer it only with `ha_enabled = true`.
    pub has_lock: bool,
    /// The `plugin` stanza that the configuration needs, if the provider is not bundled.
    pub plugin_stanza: Option<String>,
}

/// Returns the bundled providers that keep their data, the Shamir seal, and the plugins in a folder.
/// Runs no code of a plugin. Leaves out a plugin whose name is taken.
pub fn available_providers(
    catalog: &Catalog,
    plugin_directory: Option<&Path>,
) -> Vec<ProviderInfo> {
    let is_present = |kind, name: &str| {
        (kind, name) == (ProviderKind::Seal, seal::SHAMIR) || catalog.find(kind, name).is_ok()
    };
    let mut all = Vec::new();
    for kind in [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal] {
        let present = settings::BUNDLED.iter().filter(|(name, ..)| is_present(kind, name));
        let labels = catalog.labels(kind);
        let is_added = |name: &&String| {
            !crate::providers::is_reserved(name)
                && (kind != ProviderKind::Storage
                    || catalog.properties(name).placement != Placement::Memory)
        };
        let added = labels.iter().filter(is_added).map(|name| (name.as_str(), ADDED, NO_SETTINGS));
        let described: Vec<(&str, &str, &'static [SettingInfo])> = present.copied().collect();
        all.extend(described.into_iter().chain(added).map(|(name, description, settings)| {
            ProviderInfo {
                kind,
                name: name.to_owned(),
                description: description.to_owned(),
                settings,
                has_lock: catalog.properties(name).lock_by_default
                    || is_present(ProviderKind::HaLock, name),
                plugin_stanza: None,
            }
        }));
    }
    for plugin in plugin_directory.map(plugin_files::find).unwrap_or_default() {
        let is_same = |it: &ProviderInfo| (it.kind, &it.name) == (plugin.kind, &plugin.name);
        if !all.iter().any(is_same) {
            all.push(plugin);
        }
    }
    all
}

/// Reports whether the value of a provider's setting may be a secret. An unknown setting counts as
/// secret.
pub fn is_secret_setting(kind: ProviderKind, provider: &str, setting: &str) -> bool {
    if kind != ProviderKind::Seal && setting == "ha_enabled" {
        return false;
    }
    settings::of(provider).iter().find(|it| it.name == setting).is_none_or(|it| it.is_secret)
}

#[cfg(test)]
mod tests;
