//! Plugin files that have the name of a bundled provider.
//!
//! The C ABI and WIT carry neither properties nor `open_existing`. Such a file is usually another
//! build of the bundled provider, so the host supplies both.

use std::sync::Arc;

use plugin_api::{
    Capabilities, Existing, Opened, Placement, Properties, Provider, Result, Settings, async_trait,
};

use crate::Loader;

/// Databases that create tables, with their limits for keys and values in bytes. The host cannot
/// ask the bundled providers, because a binary that needs the plugin file usually lacks them.
const DATABASES: [(&str, usize, usize); 3] =
    [("dynamodb", 1_024, 392 << 10), ("mysql", 32_768, 1 << 20), ("postgresql", 2_048, 1 << 20)];
const SKIP_CREATION: &str = "skip_create_table";
/// First words of these databases' error for tables that [`SKIP_CREATION`] leaves missing.
const NO_TABLES: &str = "tables are missing";

/// A plugin, with what the host knows about the provider of the same name.
pub(super) struct Namesake {
    plugin: Arc<dyn Provider>,
    properties: Properties,
    /// Limits of an entry, if the plugin is one of the [`DATABASES`].
    database: Option<Capabilities>,
}

impl Namesake {
    /// Wraps the plugin of the stanza `name`. `replaced` describes the provider that had this name.
    pub(super) fn new(
        plugin: Arc<dyn Provider>,
        name: &str,
        loader: Loader,
        replaced: Properties,
    ) -> Self {
        // A plugin file gets no transport, so it cannot be clustered.
        let is_clustered = replaced.placement == Placement::Clustered;
        let mut properties = if is_clustered { Properties::default() } else { replaced };
        if loader == Loader::Wasm {
            // The setting names a grant, not a directory of this machine.
            properties.directory_setting = None;
        }
        let database = DATABASES
            .into_iter()
            .find(|(known, ..)| *known == name)
            .map(|(_, key, value)| Capabilities::basic().with_entry_limits(key, value));
        Self { plugin, properties, database }
    }
}

#[async_trait]
impl Provider for Namesake {
    fn name(&self) -> &str {
        self.plugin.name()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        self.plugin.open(settings).await
    }

    fn properties(&self) -> Properties {
        self.properties
    }

    async fn open_existing(&self, mut settings: Settings) -> Result<Existing> {
        let creates = matches!(settings.clone().take_bool(SKIP_CREATION), Ok(None | Some(false)));
        let Some(limits) = self.database.filter(|_| creates) else {
            return self.plugin.open_existing(settings).await;
        };
        settings.set(SKIP_CREATION, "true");
        match self.plugin.open(settings).await {
            Err(error) if error.message.starts_with(NO_TABLES) => Ok(Existing::NoTables(limits)),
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
                return Err(Error::new(ErrorKind::ConfigInvalid, NO_TABLES));
            }
            Ok(Opened::default())
        }
    }

    #[tokio::test]
    async fn only_the_server_creates_the_tables_of_a_known_database() {
        let plugin = |name: &str| {
            Namesake::new(Arc::new(NewDatabase), name, Loader::Native, Properties::default())
        };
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
            Namesake::new(Arc::new(NewDatabase), "any", loader, replaced).properties()
        };
        let local = Properties::new(Placement::Local);
        let with_directory = local.with_directory("path");
        assert_eq!(inherited(Loader::Native, with_directory), with_directory);
        assert_eq!(inherited(Loader::Wasm, with_directory), local);
        let clustered = Properties::new(Placement::Clustered);
        assert_eq!(inherited(Loader::Native, clustered), Properties::default());
    }
}
