//! Checks the tables, and creates the missing ones. Refuses the tables of Vault before the first
//! write.

use plugin_api::{Error, Result};

use crate::{
    config::Config,
    error::Failure,
    pool::{Job, Session},
    sql::take_text,
};

/// A column: its name, its type as `SHOW COLUMNS` prints it, and the rest of its definition.
type Column = (&'static str, &'static str, &'static str);

const PRIMARY_KEY: &str = " NOT NULL PRIMARY KEY";
/// Columns of the table of entries. Vault's table has only the first two.
const ENTRIES: &[Column] = &[
    ("vault_key", "varbinary(3072)", PRIMARY_KEY),
    ("vault_value", "mediumblob", ""),
    ("version", "varbinary(64)", " NOT NULL"),
    ("long_key", "blob", ""),
];
/// Columns of the table of HA locks. Vault's table has only the first two.
const LOCKS: &[Column] = &[
    ("node_job", "varbinary(512)", PRIMARY_KEY),
    ("current_leader", "varbinary(512)", ""),
    ("valid_until", "datetime(6)", " NOT NULL"),
];

/// The tables that the settings name.
pub(crate) struct Schema {
    database: String,
    tables: Vec<Table>,
    creates_tables: bool,
}

struct Table {
    /// Name of the setting that selects the table.
    setting: &'static str,
    /// Name of the table with its database, quoted for SQL.
    name: String,
    columns: &'static [Column],
}

// === impl Schema ===

impl Schema {
    pub(crate) fn new(config: &Config) -> Self {
        let entries = Table { setting: "table", name: config.table.clone(), columns: ENTRIES };
        let locks = |name| Table { setting: "lock_table", name, columns: LOCKS };
        let tables = [entries].into_iter().chain(config.lock_table.clone().map(locks)).collect();
        Self { database: config.database.clone(), tables, creates_tables: config.creates_tables }
    }
}

impl Job for Schema {
    type Output = ();

    async fn run(self, session: &mut Session) -> Result<()> {
        let mut missing = Vec::new();
        for table in &self.tables {
            if !table.check(session).await? {
                missing.push(table.definition());
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let tables = missing.join(";\n");
        let script = format!("CREATE DATABASE IF NOT EXISTS {};\n{tables}", self.database);
        if !self.creates_tables {
            let remedy = format!("create them with these statements:\n{script};");
            return Err(Error::missing_tables("the database", &remedy));
        }
        tracing::info!("creating the tables in the MySQL database");
        // A user may have the privilege to create the tables, but not their database.
        let mut created = session.request_with_retries(&tables).await;
        if created.as_ref().is_err_and(Failure::is_missing_table) {
            created = session.request_with_retries(&script).await;
        }
        created.map(drop).map_err(Error::from).map_err(|error| {
            let message = format!(
                "cannot create the tables: {error}; an administrator can create them with these \
                 statements:\n{script};"
            );
            Error { message, ..error }
        })
    }
}

// === impl Table ===

impl Table {
    /// Reports whether the table exists. Fails if the storage must not use it.
    async fn check(&self, session: &mut Session) -> Result<bool> {
        let Self { setting, name, .. } = self;
        let rows = match session.request(&format!("SHOW COLUMNS FROM {name}")).await {
            Err(failure) if failure.is_missing_table() => return Ok(false),
            rows => rows?,
        };
        // The fields are the name, the type, and the kind of index.
        let found: Vec<[String; 3]> =
            rows.into_iter().map(|mut row| [0, 1, 3].map(|it| take_text(&mut row, it))).collect();
        let names = found.iter().map(|[name, ..]| name.as_str());
        if names.eq(self.columns.iter().take(2).map(|(name, ..)| *name)) {
            let is_empty =
                session.request(&format!("SELECT 1 FROM {name} LIMIT 1")).await?.is_empty();
            let problem = match is_empty {
                true => "is an empty table of Vault",
                false => "contains data of Vault or OpenBao",
            };
            return Err(Error::config(format!(
                "the table {name} {problem}, which this server cannot use; nothing was changed. To \
                 start with an empty storage, set \"database\" or \"{setting}\" to a new name. \
                 \"strongroom operator import\" moves the data of Vault there"
            )));
        }
        let exists = |(name, kind, rest): &Column| {
            let is_primary = *rest == PRIMARY_KEY;
            found
                .iter()
                .any(|[a, b, index]| a == name && b == kind && is_primary == (index == "PRI"))
        };
        let keys = found.iter().filter(|[.., index]| index == "PRI").count();
        if keys != 1 || !self.columns.iter().all(exists) {
            return Err(Error::config(format!(
                "the table {name} has other columns than the storage needs; nothing was changed. \
                 Set \"{setting}\" to a new name, or give the table this form:\n{};",
                self.definition()
            )));
        }
        let rows = session.request(&format!("SHOW CREATE TABLE {name}")).await?;
        let definition: String = rows.into_iter().map(|mut row| take_text(&mut row, 1)).collect();
        if !definition.contains("\n) ENGINE=InnoDB") && !definition.contains(" */ ENGINE=InnoDB") {
            return Err(Error::config(format!(
                "the table {name} does not use the engine InnoDB, whose transactions the storage \
                 needs; convert it with: ALTER TABLE {name} ENGINE=InnoDB;"
            )));
        }
        Ok(true)
    }

    /// Returns the statement that creates the table. Older row formats have a shorter index.
    fn definition(&self) -> String {
        let line = |(name, kind, rest): &Column| format!("    {name} {kind}{rest}");
        let columns: Vec<String> = self.columns.iter().map(line).collect();
        format!(
            "CREATE TABLE IF NOT EXISTS {} (\n{}\n) ENGINE=InnoDB ROW_FORMAT=DYNAMIC",
            self.name,
            columns.join(",\n")
        )
    }
}
