//! Plugin files that have the name of a bundled provider.
//!
//! Such a file is usually another build of the bundled provider. The host supplies `open_existing`,
//! which WIT and older libraries lack, and the declaration of a file that has none.

use std::sync::Arc;

use plugin_api::{
    Account, Capabilities, Declaration, Existing, Opened, Placement, Properties, Provider, Result,
    Settings, Transport, WrapMode, async_trait,
};

use crate::{Loader, declared};

/// Seals whose files up to 0.3.0 need envelopes, so that Vault can unwrap their keys too.
const ENVELOPE_SEALS: [&str; 3] = ["awskms", "azurekeyvault", "gcpckms"];
/// Databases that create tables, with their limits for keys and values in bytes. The host cannot
/// ask the bundled providers, because a binary that needs the plugin file usually lacks them.
const DATABASES: [(&str, usize, usize); 3] =
    [("dynamodb", 1_024, 392 << 10), ("mysql", 32_768, 1 << 20), ("postgresql", 2_048, 1 << 20)];
const SKIP_CREATION: &str = "skip_create_table";

/// Returns the declaration of a file that has none. `replaced` is that of the provider that had
/// its name, or the default.
pub(super) fn inherited(name: &str, loader: Loader, mut replaced: Declaration) -> Declaration {
    // Only its own declaration makes a file clustered.
    if replaced.properties.placement == Placement::Clustered {
        replaced.properties = Properties::default();
    }
    // A file without a declaration is older than this property.
    replaced.properties.own_key_checks = false;
    // Only the bundled code is known not to repeat a wrong PIN.
    replaced.retry_rejected_credentials = None;
    if ENVELOPE_SEALS.contains(&name) {
        replaced.wrap_mode = WrapMode::Envelope;
    }
    declared::for_loader(replaced, loader)
}

/// A plugin, with what the host knows about the provider of the same name.
pub(super) struct NamedPlugin {
    plugin: Arc<dyn Provider>,
    declaration: Declaration,
    /// Limits of an entry, if the plugin is one of the [`DATABASES`].
    database: Option<Capabilities>,
}

impl NamedPlugin {
    /// Wraps the plugin of the stanza `name`.
    pub(super) fn new(plugin: Arc<dyn Provider>, name: &str, declaration: Declaration) -> Self {
        let database = DATABASES
            .into_iter()
            .find(|(known, ..)| *known == name)
            .map(|(_, key, value)| Capabilities::basic().with_entry_limits(key, value));
        Self { plugin, declaration, database }
    }
}

#[async_trait]
impl Provider for NamedPlugin {
    fn name(&self) -> &str {
        self.plugin.name()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.plugin.open(settings).await
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        self.plugin.open_clustered(settings, transport).await
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.plugin.account(settings)
    }

    fn declaration(&self) -> Declaration {
        self.declaration
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.plugin.inspect(settings)
    }

    async fn open_existing(&self, mut settings: Settings) -> Result<Existing> {
        let creates = matches!(settings.clone().take_bool(SKIP_CREATION), Ok(None | Some(false)));
        let Some(limits) = self.database.filter(|_| creates) else {
            return self.plugin.open_existing(settings).await;
        };
        settings.set(SKIP_CREATION, "true");
        match self.plugin.open(settings).await {
            Err(error) if error.is_missing_tables() => Ok(Existing::NoTables(limits)),
            opened => opened.map(Existing::Open),
        }
    }
}

#[cfg(test)]
mod tests {
    use plugin_api::{Error, ErrorKind};

    use super::*;

    /// A database that opens only if it may create its tables.
    struct NewDatabase;

    #[async_trait]
    impl Provider for NewDatabase {
        fn name(&self) -> &str {
            "database"
        }

        async fn open(&self, mut settings: Settings) -> Result<Opened> {
            if settings.take_bool(SKIP_CREATION)? == Some(true) {
                return Err(Error::new(ErrorKind::ConfigInvalid, "tables are missing"));
            }
            Ok(Opened::default())
        }
    }

    #[tokio::test]
    async fn only_the_server_creates_the_tables_of_a_known_database() {
        let plugin =
            |name: &str| NamedPlugin::new(Arc::new(NewDatabase), name, Declaration::default());
        let (known, other) = (plugin("postgresql"), plugin("other"));
        let mut settings = Settings::default();
        assert!(matches!(known.open_existing(settings.clone()).await, Ok(Existing::NoTables(_))));
        assert!(matches!(other.open_existing(settings.clone()).await, Ok(Existing::Open(_))));
        assert!(known.open(settings.clone()).await.is_ok());
        settings.set(SKIP_CREATION, "true");
        assert!(known.open_existing(settings).await.is_err());
    }

    #[test]
    fn a_plugin_inherits_the_properties_that_it_can_have() {
        let inherited = |loader, replaced| {
            inherited("any", loader, Declaration::default().with_properties(replaced)).properties
        };
        let local = Properties::new(Placement::Local);
        let with_directory = local.with_directory("path");
        assert_eq!(inherited(Loader::Native, with_directory), with_directory);
        assert_eq!(inherited(Loader::Wasm, with_directory), local);
        let clustered = Properties::new(Placement::Clustered);
        assert_eq!(inherited(Loader::Native, clustered), Properties::default());
    }
}
