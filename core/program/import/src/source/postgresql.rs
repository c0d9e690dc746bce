//! Reads the storage `postgresql`, in one read-only transaction.

use async_trait::async_trait;
use barrier::MIGRATION_MARKER;
use plugin_api::{EnvironmentLookup, Secret};
use storage_postgresql::Reader;

use super::{
    Backend, KEYRING, LOCK, OWN_KEY, SourceStanza,
    pass::{Found, HEAD_BYTES, Pass},
    request::{once, retried},
};
use crate::{Error, Result};

/// Default tables of Vault and of OpenBao.
const DEFAULTS: [Tables; 2] = [
    Tables { entries: "vault_kv_store", locks: "vault_ha_locks" },
    Tables { entries: "openbao_kv_store", locks: "openbao_ha_locks" },
];
/// Number of rows in a page.
const PAGE_ROWS: usize = 256;

pub(super) struct Postgresql {
    stanza: SourceStanza,
    environment: EnvironmentLookup,
}

struct Tables {
    entries: &'static str,
    locks: &'static str,
}

/// A read-only transaction. All columns of its queries must have the type `bytea`.
struct Transaction(Reader);

impl Postgresql {
    pub(super) fn new(stanza: SourceStanza, environment: EnvironmentLookup) -> Result<Self> {
        if stanza.get("auth_mode").is_some_and(|mode| mode != "standard") {
            return Err(Error::fatal(
                "the import cannot log in to PostgreSQL with the identity of a cloud; import from \
                 a copy of the configuration without \"auth_mode\", and with a password or an \
                 access token in PGPASSWORD",
            ));
        }
        Ok(Self { stanza, environment })
    }

    async fn begin(&self) -> Result<Transaction> {
        let url = Secret::new(self.stanza.get("connection_url").unwrap_or_default().to_owned());
        let reader = retried(|_| Reader::begin(url.clone(), self.environment.clone())).await;
        Ok(reader.map(Transaction)?)
    }

    /// Returns the name of the table of entries, if the table exists.
    ///
    /// The configuration does not show whether the default of Vault or that of OpenBao applies.
    /// Strongroom's own data may be in the other default table, so a table with data of the source
    /// wins.
    async fn entry_table(&self, transaction: &Transaction) -> Result<Option<String>> {
        if let Some(table) = self.stanza.get("table") {
            return Ok(transaction.has_table(table).await?.then(|| table.to_owned()));
        }

        let mut existing = Vec::new();
        let mut foreign = Vec::new();
        for Tables { entries: table, .. } in DEFAULTS {
            if !transaction.has_table(table).await? {
                continue;
            }
            existing.push(table);
            if transaction.has_foreign_data(table).await? {
                foreign.push(table);
            }
        }

        if let [first, second] = foreign.as_slice() {
            return Err(Error::fatal(format!(
                "both {first} and {second} contain data; name one with the setting \"table\""
            )));
        }
        Ok(foreign.first().or(existing.first()).map(|table| (*table).to_owned()))
    }

    /// Returns the name of the table of locks, if the table exists.
    async fn lock_table(&self, transaction: &Transaction) -> Result<Option<String>> {
        // The parser lowercases Vault's other name, `haTable`.
        let configured = self.stanza.get("ha_table").or_else(|| self.stanza.get("hatable"));
        let entries = self.entry_table(transaction).await?;
        let paired = DEFAULTS.iter().find(|tables| Some(tables.entries) == entries.as_deref());
        let candidates = match configured.or(paired.map(|tables| tables.locks)) {
            Some(table) => vec![table],
            None => DEFAULTS.map(|tables| tables.locks).to_vec(),
        };

        for table in candidates {
            if transaction.has_table(table).await? {
                return Ok(Some(table.to_owned()));
            }
        }
        Ok(None)
    }
}

#[async_trait]
impl Backend for Postgresql {
    fn name(&self) -> String {
        "the storage \"postgresql\" of the source".to_owned()
    }

    async fn is_locked(&self) -> Result<bool> {
        if !self.stanza.is_ha_enabled() {
            return Ok(false);
        }
        let transaction = self.begin().await?;
        let Some(table) = self.lock_table(&transaction).await? else { return Ok(false) };
        let table = identifier(&table);
        transaction
            .has_row(&format!("FROM {table} WHERE ha_key = '{LOCK}' AND valid_until > now()"))
            .await
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let transaction = self.begin().await?;
        let Some(table) = self.entry_table(&transaction).await? else { return Ok(()) };

        // The start of a value is enough for the fingerprint.
        let value = match pass.needs_values() {
            true => "value".to_owned(),
            false => format!("substring(value FROM 1 FOR {HEAD_BYTES})"),
        };
        // The column `path` has the folder of the key, with a slash before and after it.
        let cursor = format!(
            "DECLARE entries NO SCROLL CURSOR FOR \
             SELECT convert_to(substr(path, 2) || key, 'UTF8'), {value} FROM {}",
            identifier(&table)
        );
        transaction.query(&cursor).await?;

        loop {
            let rows = transaction.query(&format!("FETCH {PAGE_ROWS} FROM entries")).await?;
            if rows.is_empty() {
                return Ok(());
            }
            for [key, value] in rows.into_iter().flat_map(<[Vec<u8>; 2]>::try_from) {
                pass.add(Found::unversioned(&key, value))?;
            }
        }
    }
}

impl Transaction {
    async fn query(&self, sql: &str) -> Result<Vec<Vec<Vec<u8>>>> {
        Ok(once(self.0.query(sql)).await?)
    }

    /// Reports whether a query has a row. `clauses` follow the list of its columns.
    async fn has_row(&self, clauses: &str) -> Result<bool> {
        Ok(!self.query(&format!("SELECT ''::bytea {clauses}")).await?.is_empty())
    }

    async fn has_table(&self, table: &str) -> Result<bool> {
        let name = identifier(table).replace('\\', "\\\\").replace('\'', "''");
        self.has_row(&format!("WHERE to_regclass(E'{name}') IS NOT NULL")).await
    }

    /// Reports whether a default table is initialized, and not by Strongroom.
    async fn has_foreign_data(&self, table: &str) -> Result<bool> {
        Ok(self.has_entry(table, KEYRING).await?
            && !self.has_entry(table, OWN_KEY).await?
            && !self.has_entry(table, MIGRATION_MARKER).await?)
    }

    /// Reports whether a default table has an entry in the folder `core/`.
    async fn has_entry(&self, table: &str, key: &str) -> Result<bool> {
        let name = key.trim_start_matches("core/");
        self.has_row(&format!("FROM {table} WHERE path = '/core/' AND key = '{name}'")).await
    }
}

/// Returns the name of a table, quoted for SQL.
fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
