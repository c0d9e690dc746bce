//! The providers that a custom binary adds to the bundled ones.

use std::sync::Arc;

use plugin_api::Provider;
use plugin_host::{Catalog, ProviderKind};

use super::{Bundled, is_reserved, providers_in};
use crate::error::{Error, Result};

const NAME_BYTES_MAX: usize = 64;

/// The storage backends, HA locks and seals that a binary has in addition to the bundled ones.
#[derive(Default)]
#[must_use]
pub struct Providers(Vec<Bundled>);

impl Providers {
    /// Returns an empty list.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a provider for `storage` stanzas. It may be clustered, and may have its own HA lock.
    pub fn storage(self, provider: impl Provider + 'static) -> Self {
        self.with(ProviderKind::Storage, Arc::new(provider))
    }

    /// Adds a provider for `ha_storage` stanzas.
    pub fn ha_lock(self, provider: impl Provider + 'static) -> Self {
        self.with(ProviderKind::HaLock, Arc::new(provider))
    }

    /// Adds a provider for `seal` stanzas.
    pub fn seal(self, provider: impl Provider + 'static) -> Self {
        self.with(ProviderKind::Seal, Arc::new(provider))
    }

    fn with(mut self, kind: ProviderKind, provider: Arc<dyn Provider>) -> Self {
        self.0.push((kind, provider));
        self
    }

    /// Returns the catalog of the program. Fails if the name of a provider is invalid or taken.
    #[doc(hidden)]
    pub fn into_catalog(self) -> Result<Catalog> {
        // Each command that loads plugins begins with this call.
        plugin_host::set_key_opener(crate::cloud_keys::open);

        let environment: plugin_api::EnvironmentLookup = Arc::new(plugin_api::variables::get);
        let mut all = providers_in(&environment);
        for (kind, provider) in self.0 {
            let name = provider.name();
            if let Some(problem) = name_problem(kind, name, &all) {
                return Err(Error::new(format!(
                    "cannot add the {kind} {name:?}: {problem}; return another name from \
                     Provider::name"
                )));
            }
            all.push((kind, provider));
        }
        Ok(Catalog::new(all))
    }
}

/// Returns the reason why a custom provider cannot have this name, if there is one.
fn name_problem(kind: ProviderKind, name: &str, others: &[Bundled]) -> Option<String> {
    let is_valid = name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.len() <= NAME_BYTES_MAX
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    if !is_valid {
        return Some(format!(
            "a name starts with a letter, and has at most {NAME_BYTES_MAX} characters of a-z, 0-9, - \
             and _"
        ));
    }
    if is_reserved(name) {
        return Some("the name is reserved for a provider of Strongroom".to_owned());
    }
    let is_taken = others.iter().any(|(of, other)| *of == kind && other.name() == name);
    is_taken.then(|| "a provider with this name was already added".to_owned())
}

#[cfg(test)]
mod tests {
    use plugin_api::{Opened, Provider, Result, Settings, async_trait};

    use super::{ProviderKind, Providers};

    struct Named(&'static str);

    #[async_trait]
    impl Provider for Named {
        fn name(&self) -> &str {
            self.0
        }

        async fn open(&self, _: Settings) -> Result<Opened> {
            Ok(Opened::default())
        }
    }

    #[test]
    fn each_kind_can_use_a_name_once_and_the_wizard_offers_it() {
        let providers = Providers::new().storage(Named("a")).ha_lock(Named("a")).seal(Named("a"));
        let offered = crate::available_providers(&providers.into_catalog().unwrap(), None);
        let kinds: Vec<_> = offered.iter().filter(|it| it.name == "a").map(|it| it.kind).collect();
        assert_eq!(kinds, [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal]);
    }

    #[test]
    fn invalid_and_taken_names_are_rejected() {
        for (name, problem) in [
            ("mine", "already added"),
            ("file", "reserved"),
            ("etcd", "reserved"),
            ("inmem_ha", "reserved"),
            ("shamir", "reserved"),
            ("", "starts with a letter"),
            ("myStore", "a-z"),
        ] {
            let providers = Providers::new().storage(Named("mine")).storage(Named(name));
            let error = providers.into_catalog().map(drop).unwrap_err().to_string();
            assert!(error.contains(problem), "{name}: {error}");
        }
    }
}
