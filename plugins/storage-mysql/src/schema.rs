//! Checks the tables, and creates the missing ones. Refuses the tables of Vault before the first
//! write.

use mysql_async::Row;
use plugin_api::{Error, Result};

use crate::{
    config::Config,
    error::Failure,
    pool::{Job, Session},
    sql::take_text,
};

/// A column that the storage needs.
struct Column {
    name: &'static str,
    /// The type, as `SHOW COLUMNS` prints it.
    kind: &'static str,
    /// The rest of the definition.
    constraints: &'static str,
}

/// A column of an existing table.
struct FoundColumn {
    name: String,
    kind: String,
    is_primary: bool,
}

const PRIMARY_KEY: &str = " NOT NULL PRIMARY KEY";
/// Columns of the table of entries. Vault's table has only the first two.
const ENTRIES: &[Column] = &[
    Column { name: "vault_key", kind: "varbinary(3072)", constraints: PRIMARY_KEY },
    Column { name: "vault_value", kind: "mediumblob", constraints: "" },
    Column { name: "version", kind: "varbinary(64)", constraints: " NOT NULL" },
    Column { name: "long_key", kind: "blob", constraints: "" },
];
/// Columns of the table of HA locks. Vault's table has only the first two.
const LOCKS: &[Column] = &[
    Column { name: "node_job", kind: "varbinary(512)", constraints: PRIMARY_KEY },
    Column { name: "current_leader", kind: "varbinary(512)", constraints: "" },
    Column { name: "valid_until", kind: "datetime(6)", constraints: " NOT NULL" },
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
        let mut tables = vec![entries];
        if let Some(name) = config.lock_table.clone() {
            tables.push(Table { setting: "lock_table", name, columns: LOCKS });
        }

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

// === impl FoundColumn ===

impl FoundColumn {
    /// Converts a row of `SHOW COLUMNS`.
    fn from_row(mut row: Row) -> Self {
        Self {
            name: take_text(&mut row, 0),
            kind: take_text(&mut row, 1),
            is_primary: take_text(&mut row, 3) == "PRI",
        }
    }

    fn matches(&self, needed: &Column) -> bool {
        self.name == needed.name
            && self.kind == needed.kind
            && self.is_primary == (needed.constraints == PRIMARY_KEY)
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
        let found: Vec<FoundColumn> = rows.into_iter().map(FoundColumn::from_row).collect();

        if self.has_form_of_vault(&found) {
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

        if !self.has_needed_columns(&found) {
            return Err(Error::config(format!(
                "the table {name} has other columns than the storage needs; nothing was changed. \
                 Set \"{setting}\" to a new name, or give the table this form:\n{};",
                self.definition()
            )));
        }

        let rows = session.request(&format!("SHOW CREATE TABLE {name}")).await?;
        let definition: String = rows.into_iter().map(|mut row| take_text(&mut row, 1)).collect();
        // The engine follows the closing parenthesis of the columns, or a comment after it.
        if !definition.contains("\n) ENGINE=InnoDB") && !definition.contains(" */ ENGINE=InnoDB") {
            return Err(Error::config(format!(
                "the table {name} does not use the engine InnoDB, whose transactions the storage \
                 needs; convert it with: ALTER TABLE {name} ENGINE=InnoDB;"
            )));
        }
        Ok(true)
    }

    /// Reports whether the table has exactly the two columns of Vault's table.
    fn has_form_of_vault(&self, found: &[FoundColumn]) -> bool {
        let vault_names = self.columns.iter().take(2).map(|column| column.name);
        found.iter().map(|column| column.name.as_str()).eq(vault_names)
    }

    fn has_needed_columns(&self, found: &[FoundColumn]) -> bool {
        let primary_columns = found.iter().filter(|column| column.is_primary).count();
        let exists = |needed: &Column| found.iter().any(|column| column.matches(needed));
        primary_columns == 1 && self.columns.iter().all(exists)
    }

    /// Returns the statement that creates the table. Older row formats have a shorter index.
    fn definition(&self) -> String {
        let line =
            |Column { name, kind, constraints }: &Column| format!("    {name} {kind}{constraints}");
        let columns: Vec<String> = self.columns.iter().map(line).collect();
        format!(
            "CREATE TABLE IF NOT EXISTS {} (\n{}\n) ENGINE=InnoDB ROW_FORMAT=DYNAMIC",
            self.name,
            columns.join(",\n")
        )
    }
}
