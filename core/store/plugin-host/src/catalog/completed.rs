//! Completes plugin files that lack a declaration or `open_existing`. Both are optional.
//!
//! A file with the name of a bundled provider stands in for that provider. So the host supplies what
//! is missing from what it knows about the name. The pages `declaration.md` and `sdk.md` in
//! `docs/reference/plugins` promise this.

use std::sync::Arc;

use plugin_api::{
    Account, Capabilities, Declaration, Existing, Opened, Provider, Result, Settings, Transport,
    async_trait,
};

use super::inherited;
use crate::LoadedPlugin;

/// The databases that create tables. The host cannot ask the bundled providers for their limits,
/// because a binary that needs the plugin file usually lacks them.
const DATABASES: [Database; 3] = [
    Database { name: "dynamodb", key_bytes_max: 1_024, value_bytes_max: 392 << 10 },
    Database { name: "mysql", key_bytes_max: 32_768, value_bytes_max: 1 << 20 },
    Database { name: "postgresql", key_bytes_max: 2_048, value_bytes_max: 1 << 20 },
];
/// The setting that keeps each of the [`DATABASES`] from creating its tables.
const SKIP_CREATION: &str = "skip_create_table";

/// A bundled storage backend that creates tables, and its limits for an entry.
struct Database {
    name: &'static str,
    key_bytes_max: usize,
    value_bytes_max: usize,
}

/// Returns the provider of a plugin file. Wraps it if the file lacks a declaration or
/// `open_existing`. `replaced` is the declaration of the provider that had this name before.
pub(super) fn complete(
    loaded: &LoadedPlugin,
    name: &str,
    replaced: Declaration,
) -> Arc<dyn Provider> {
    let plugin = Arc::clone(&loaded.provider);
    let declaration = match loaded.manifest.declaration {
        Some(_) if loaded.has_open_existing => return plugin,
        Some(_) => plugin.declaration(),
        None => inherited::declaration(name, loaded.loader, replaced),
    };

    let database = database_limits(name).filter(|_| !loaded.has_open_existing);
    Arc::new(CompletedPlugin { plugin, declaration, database })
}

/// Returns the limits of an entry, if the name is that of one of the [`DATABASES`].
fn database_limits(name: &str) -> Option<Capabilities> {
    let known = DATABASES.into_iter().find(|known| known.name == name)?;
    Some(Capabilities::basic().with_entry_limits(known.key_bytes_max, known.value_bytes_max))
}

/// A plugin file, completed with what the host knows about the bundled provider of the same name.
struct CompletedPlugin {
    plugin: Arc<dyn Provider>,
    declaration: Declaration,
    /// Limits of an entry, if the host supplies `open_existing` for one of the [`DATABASES`].
    database: Option<Capabilities>,
}

#[async_trait]
impl Provider for CompletedPlugin {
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

    /// Emulates `open_existing` for a known database, by opening it with [`SKIP_CREATION`]. If the
    /// stanza has that setting already, missing tables remain an error.
    async fn open_existing(&self, mut settings: Settings) -> Result<Existing> {
        let would_create_tables =
            matches!(settings.clone().take_bool(SKIP_CREATION), Ok(None | Some(false)));
        let Some(limits) = self.database.filter(|_| would_create_tables) else {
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
        let plugin = |name: &str| CompletedPlugin {
            plugin: Arc::new(NewDatabase),
            declaration: Declaration::default(),
            database: database_limits(name),
        };
        let known = plugin("postgresql");
        let other = plugin("other");

        let mut settings = Settings::default();
        assert!(matches!(known.open_existing(settings.clone()).await, Ok(Existing::NoTables(_))));
        assert!(matches!(other.open_existing(settings.clone()).await, Ok(Existing::Open(_))));
        assert!(known.open(settings.clone()).await.is_ok());
        settings.set(SKIP_CREATION, "true");
        assert!(known.open_existing(settings).await.is_err());
    }
}
