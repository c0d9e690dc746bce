//! Implementations of the `Provider` and `Storage` traits for MySQL.

use std::{
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{
    Account, Capabilities, Check, Declaration, Entry, Error, Existing, HaLock, Op, Opened, Page,
    Provider, Result, Settings, Storage, Version, Write, key,
};

use crate::{
    batch::{self, Batch},
    config::{Config, DECLARATION, take_address},
    connector::Connector,
    list::Listing,
    lock::MysqlLock,
    pool::{Job, Pool, Session},
    schema::Schema,
    sql::{USUAL_IDLE_TIME, literal, read_only_guard, row_key, take, take_nullable},
    unconfirmed::{Keys, Unconfirmed},
};

/// Maximum number of writes in a storage batch.
const BATCH_OPS_MAX: usize = 10_000;
/// Maximum size of a storage batch, in bytes.
const BATCH_BYTES_MAX: usize = 32 << 20;
/// Maximum length of a storage entry's value, in bytes.
const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of names in a page of a listing.
const PAGE_MAX: usize = 10_000;
/// Maximum time for the first connection, and for checking and creating the tables.
const OPEN_TIME: Duration = Duration::from_secs(45);

/// The features and limits of this storage.
pub const CAPABILITIES: Capabilities = Capabilities::basic()
    .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
    .with_checks()
    .with_entry_limits(key::KEY_BYTES_MAX, VALUE_BYTES_MAX);

/// Provider of the `mysql` storage backend and its HA lock.
pub struct MysqlProvider;

/// An open MySQL storage.
struct MysqlStorage {
    pool: Arc<Pool>,
    table: Arc<str>,
    /// Random ID of this storage instance, with which each version that it writes begins. Counters
    /// of the database can repeat after a crash or a restore.
    id: [u64; 2],
    /// Number of batches that this storage instance has tried to apply.
    batches: AtomicU64,
    unconfirmed: Arc<Unconfirmed>,
}

/// The SQL statements that read an entry.
struct Get(String);

#[async_trait]
impl Provider for MysqlProvider {
    fn name(&self) -> &str {
        "mysql"
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    fn account(&self, mut settings: Settings) -> Result<Option<Account>> {
        settings.declare(DECLARATION.settings);
        let (host, port) = take_address(&mut settings)?;
        let user = settings.require_filled("username")?;
        Ok(Some(Account::Database { user, hosts: vec![(host, port)] }))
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
        let config = Config::from_settings(settings)?;
        let schema = Schema::new(&config);
        let connector = Arc::new(Connector::new(config.login));
        let pool = Pool::new(connector.clone(), config.limits);
        pool.run(Op::within(OPEN_TIME), schema).await?;

        // The operating system supplies the 128 bits of this hasher's key.
        let random = RandomState::new();
        let id = [0_u8, 1].map(|half| random.hash_one(half));
        let storage = MysqlStorage {
            pool,
            table: config.table.into(),
            id,
            batches: 0.into(),
            unconfirmed: Arc::default(),
        };

        let ha_lock = config.lock_table.map(|table| {
            Arc::new(MysqlLock::new(connector, config.limits, table)) as Arc<dyn HaLock>
        });
        Ok(Opened { storage: Some(Arc::new(storage)), ha_lock, ..Opened::default() })
    }
}

impl MysqlStorage {
    /// Returns a version that no other batch has: the ID of this instance and the number of the batch.
    fn next_version(&self) -> Result<Version> {
        let [high, low] = self.id;
        let number = self.batches.fetch_add(1, Ordering::Relaxed);
        batch::version([high, low, number].map(u64::to_be_bytes).as_flattened())
    }
}

#[async_trait]
impl Storage for MysqlStorage {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        CAPABILITIES.check_entry(key, 0)?;

        let guard = read_only_guard(USUAL_IDLE_TIME);
        let table = &self.table;
        let row = literal(row_key(key));
        let sql =
            format!("{guard}; SELECT vault_value, version FROM {table} WHERE vault_key = {row}");
        // The result is returned only after the running batches that write this key have ended.
        self.unconfirmed.read(op, Keys::One(key), || self.pool.run(op, Get(sql.clone()))).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };

        let list = || {
            let listing = Listing {
                table: self.table.clone(),
                prefix: prefix.to_owned(),
                after: after.to_owned(),
                limit,
            };
            self.pool.run(op, listing)
        };
        self.unconfirmed.read(op, Keys::WithPrefix(prefix), list).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        CAPABILITIES.check_batch(checks, writes)?;

        let version = self.next_version()?;
        let batch = Batch {
            table: self.table.clone(),
            checks: checks.to_vec(),
            writes: writes.to_vec(),
            version,
            unconfirmed: self.unconfirmed.clone(),
        };
        if let Some(index) = self.pool.run(op, batch).await? {
            return Err(Error::check_failed(index));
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

impl Job for Get {
    type Output = Option<Entry>;

    async fn run(self, session: &mut Session) -> Result<Option<Entry>> {
        let rows = session.request_with_retries(&self.0).await?;
        let Some(mut row) = rows.into_iter().next() else { return Ok(None) };
        let value = take_nullable(&mut row, 0).unwrap_or_default().into();
        Ok(Some(Entry { value, version: batch::version(&take(&mut row, 1)?)? }))
    }
}
