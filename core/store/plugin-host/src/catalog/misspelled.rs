//! Names the misspelled settings of a provider that fails because it misses one of them.
//!
//! A provider reports unknown settings only after it has read all known ones. So a typing error in
//! a required setting would otherwise show only as a missing setting.

use std::sync::Arc;

use plugin_api::{
    Account, Capabilities, Declaration, Error, ErrorKind, Existing, Opened, Properties, Provider,
    Result, Settings, Transport, async_trait, settings::nearest,
};

/// Wraps a bundled, native or WASM provider, and adds the misspelled settings to its errors.
pub(super) struct SpellChecked(Arc<dyn Provider>);

impl SpellChecked {
    pub(super) fn wrap(provider: Arc<dyn Provider>) -> Arc<dyn Provider> {
        Arc::new(Self(provider))
    }

    /// Adds each undeclared setting that resembles an unset one, if the error names such an unset
    /// setting. The text is only a hint, because a provider may accept undeclared aliases.
    fn explain(&self, mut error: Error, settings: Settings) -> Error {
        if error.kind != ErrorKind::ConfigInvalid {
            return error;
        }

        let written = settings.into_values();
        let declared = || self.declaration().settings.iter().map(|setting| &*setting.name);
        let is_unset = |name: &&str| written.keys().all(|key| !key.eq_ignore_ascii_case(name));
        let misspelled: Vec<(&String, &str)> = written
            .keys()
            .filter(|key| declared().all(|name| !name.eq_ignore_ascii_case(key)))
            .filter_map(|key| Some((key, nearest(key, declared().filter(is_unset))?)))
            .collect();

        let mut words =
            error.message.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        if !words.any(|word| misspelled.iter().any(|(_, meant)| *meant == word)) {
            return error;
        }

        let hints: Vec<String> = misspelled
            .iter()
            .filter(|(key, _)| !error.message.contains(&format!("\"{key}\"")))
            .map(|(key, meant)| {
                format!("; check the setting \"{key}\", which resembles \"{meant}\"")
            })
            .collect();
        error.message.push_str(&hints.concat());
        error
    }
}

#[async_trait]
impl Provider for SpellChecked {
    fn name(&self) -> &str {
        self.0.name()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.0.open(settings.clone()).await.map_err(|error| self.explain(error, settings))
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        let opened = self.0.open_clustered(settings.clone(), transport).await;
        opened.map_err(|error| self.explain(error, settings))
    }

    fn declaration(&self) -> Declaration {
        self.0.declaration()
    }

    fn properties(&self) -> Properties {
        self.0.properties()
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.0.account(settings.clone()).map_err(|error| self.explain(error, settings))
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.0.inspect(settings.clone()).map_err(|error| self.explain(error, settings))
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        self.0.open_existing(settings.clone()).await.map_err(|error| self.explain(error, settings))
    }
}
