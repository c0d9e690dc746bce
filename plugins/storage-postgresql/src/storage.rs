//! Implementations of the `Provider` and `Storage` traits for PostgreSQL.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::{
    Account, Capabilities, Check, Declaration, Entry, EnvironmentLookup, Error, ErrorKind,
    Existing, HaLock, Op, Opened, Page, Provider, Result, Settings, Storage, Version, Write, key,
};
use tokio_postgres::{Row, types::FromSqlOwned};

use crate::{
    batch::{Batch, split},
    config::{Config, take_url},
    environment::Environment,
    hosts::Hosts,
    lock::PostgresqlLock,
    pool::Pool,
    query::Query,
    schema::{self, Schema},
};

/// Maximum number of writes in a storage batch.
const BATCH_OPS_MAX: usize = 10_000;
/// Maximum size of a storage batch, in bytes.
const BATCH_BYTES_MAX: usize = 32 << 20;
/// Maximum length of a storage key, in bytes. An index entry of PostgreSQL has at most 2,704 bytes.
const KEY_BYTES_MAX: usize = 2_048;
/// Maximum length of a storage entry's value, in bytes.
const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of names in a page of a listing.
const PAGE_MAX: usize = 10_000;

/// The features and limits of this storage.
pub const CAPABILITIES: Capabilities = Capabilities::basic()
    .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
    .with_checks()
    .with_entry_limits(KEY_BYTES_MAX, VALUE_BYTES_MAX);

/// Provider of the `postgresql` storage backend and its HA lock.
pub struct PostgresqlProvider;

/// An open PostgreSQL storage.
struct PostgresqlStorage {
    pool: Arc<Pool>,
    /// The query that lists a folder.
    list: Query,
    /// Random ID of this storage instance. Each version that the instance writes begins with this
    /// ID.
    id: Vec<u8>,
    /// Number of batches that this storage instance has tried to apply.
    batches: AtomicU64,
}

// === impl PostgresqlProvider ===

impl PostgresqlProvider {
    /// Opens the storage with other environment variables than those of the process.
    pub async fn open_with_environment(
        settings: Settings,
        environment: EnvironmentLookup,
    ) -> Result<Opened> {
        let config = Config::from_settings(settings)?;
        let hosts = Arc::new(Hosts::new(config.url.clone(), Environment(environment)).await?);
        let connection = hosts.connect_first().await?;
        let Schema { list, random_id } = schema::open(&connection, &config).await?;

        let ha_lock: Option<Arc<dyn HaLock>> = if config.ha_enabled {
            Some(Arc::new(PostgresqlLock::new(hosts.clone(), config.tables.clone())))
        } else {
            None
        };

        let pool = Pool::new(hosts, config.tables, config.connections_max, config.idle_max);
        pool.add(connection);
        let storage = PostgresqlStorage { pool, list, id: random_id, batches: AtomicU64::new(0) };
        Ok(Opened { storage: Some(Arc::new(storage)), ha_lock, ..Opened::default() })
    }
}

#[async_trait]
impl Provider for PostgresqlProvider {
    fn name(&self) -> &str {
        "postgresql"
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    fn account(&self, mut settings: Settings) -> Result<Option<Account>> {
        let environment = Environment(Arc::new(plugin_api::variables::get));
        crate::address::account(&take_url(&mut settings)?, &environment)
    }

    async fn open_existing(&self, mut settings: Settings) -> Result<Existing> {
        let creates = settings.take_bool("skip_create_table")? != Some(true);
        settings.set("skip_create_table", "true");
        match self.open(settings).await {
            Err(error) if creates && error.is_missing_tables() => {
                Ok(Existing::NoTables(CAPABILITIES))
            }
            opened => opened.map(Existing::Open),
        }
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        Self::open_with_environment(settings, Arc::new(plugin_api::variables::get)).await
    }
}

// === impl PostgresqlStorage ===

impl PostgresqlStorage {
    /// Returns a unique version for a write batch.
    fn next_version(&self) -> Result<Version> {
        let number = self.batches.fetch_add(1, Ordering::Relaxed);
        let bytes = [self.id.as_slice(), &number.to_be_bytes()].concat();
        Version::new(&bytes).ok_or_else(|| unexpected("a random ID"))
    }
}

#[async_trait]
impl Storage for PostgresqlStorage {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        CAPABILITIES.check_entry(key, 0)?;
        let (path, name) = split(key);
        let rows = self.pool.query(op, Query::Get, &[&path, &name]).await?;
        let Some(row) = rows.first() else { return Ok(None) };

        // OpenBao stores null for an empty value.
        let value: Option<&[u8]> = row.try_get(0).map_err(|_wrong| unexpected("a value"))?;
        let version: &[u8] = row.try_get(1).map_err(|_wrong| unexpected("a version"))?;
        Ok(Some(Entry {
            value: Bytes::copy_from_slice(value.unwrap_or_default()),
            version: Version::new(version).ok_or_else(|| unexpected("a version"))?,
        }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;

        // `0` follows `/` in ASCII, so `end` is the first path after all subfolders.
        let folder = format!("/{prefix}");
        let end = format!("{}0", folder.strip_suffix('/').unwrap_or_default());
        // If `after` is in a subfolder, the listing continues after this subfolder.
        let begin = match after.split_once('/') {
            Some((subfolder, _)) => format!("{folder}{subfolder}0"),
            None => format!("{folder}{after}"),
        };

        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        // One more name tells whether there is a next page.
        let rows_max = limit as i64 + 1;
        let arguments: [&(dyn tokio_postgres::types::ToSql + Sync); 5] =
            [&folder, &begin, &end, &after, &rows_max];
        let rows = self.pool.query(op, self.list, &arguments).await?;

        let keys: Result<Vec<String>> = rows.iter().take(limit).map(|row| column(row, 0)).collect();
        Ok(Page { keys: keys?, more: rows.len() > limit })
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        CAPABILITIES.check_batch(checks, writes)?;

        let version = self.next_version()?;
        let batch = Batch::new(checks, writes);
        let bytes = version.as_bytes();
        let (query, arguments) = batch.statement(&bytes);
        let rows = self.pool.query(op, query, &arguments).await?;

        // The statement returns the number of the first failed check, counted from 1, or null.
        let failed: Option<i64> = column(rows.first().ok_or_else(|| unexpected("a result"))?, 0)?;
        if let Some(number) = failed {
            return Err(Error::check_failed(usize::try_from(number - 1).unwrap_or_default()));
        }

        let version_of = |write: &Write| match write {
            Write::Put(..) => version,
            Write::Delete(_) => Version::NONE,
        };
        Ok(writes.iter().map(version_of).collect())
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.get(op, "core").await.map(drop)
    }

    async fn close(&self) -> Result<()> {
        self.pool.close().await;
        Ok(())
    }
}

fn column<T: FromSqlOwned>(row: &Row, index: usize) -> Result<T> {
    row.try_get(index).map_err(|_wrong_type| unexpected("a column"))
}

/// Returns the error for a database response of an unexpected type.
fn unexpected(what: &str) -> Error {
    let message = format!("the database returned {what} of an unexpected type; check its tables");
    Error::new(ErrorKind::Corrupt, message)
}
