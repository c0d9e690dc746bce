//! Implementation of the `Storage` trait for etcd.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use etcd_client::Client;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write, key,
};

use crate::{
    cluster::{Cluster, Repeat, kv},
    config::Config,
    error::full,
    keys::Keys,
    list::list,
    status,
    transaction::{last_writes, outcome, transaction, version, versions},
};

/// Maximum length of a storage key, in bytes.
const KEY_BYTES_MAX: usize = 2_048;
/// Number of bytes in an etcd request that are reserved for checks and framing.
const OVERHEAD_BYTES: usize = 128 << 10;

/// An open storage on an etcd cluster.
pub(crate) struct EtcdStorage {
    cluster: Cluster,
    keys: Keys,
    capabilities: Capabilities,
}

impl EtcdStorage {
    pub(crate) fn new(cluster: Cluster, keys: Keys, config: &Config) -> Self {
        let batch_bytes = config.max_request_bytes - OVERHEAD_BYTES;
        let capabilities = Capabilities::basic()
            .with_batches(config.max_txn_ops, batch_bytes)
            .with_checks()
            .with_entry_limits(KEY_BYTES_MAX, batch_bytes - KEY_BYTES_MAX);

        Self { cluster, keys, capabilities }
    }

    async fn read(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let key = &self.keys.entry(key);
        let request =
            |client: Arc<Client>| async move { kv(&client).get(key.as_str(), None).await };

        // The version must name the generation of the cluster that has answered.
        let generation = self.cluster.generation();
        let mut response = self.cluster.call_in(generation, op, Repeat::Allowed, request).await?;

        Ok(response.take_kvs().pop().map(|found| Entry {
            version: version(generation, found.mod_revision()),
            value: Bytes::from(found.into_key_value().1),
        }))
    }

    /// Finds out whether etcd has written a batch although it reported that it is full. Returns the
    /// versions of the batch if so.
    ///
    /// etcd checks its quota before and after a transaction is replicated. The second check returns
    /// the error, too, but the transaction is then carried out all the same.
    async fn written_when_full(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Option<Vec<Version>>> {
        // One value is enough, because a batch is written as a whole.
        let put = last_writes(writes).into_iter().find_map(|write| match write {
            Write::Put(key, value) => Some((key, value)),
            Write::Delete(_) => None,
        });
        let Some((key, value)) = put else { return Ok(None) };

        let Some(entry) = self.read(op, key).await? else { return Ok(None) };
        // An entry with the version that the batch expected was not written, even if its value
        // matches.
        let unchanged = checks.contains(&Check::VersionIs(key.clone(), entry.version));
        if unchanged || entry.value != *value {
            return Ok(None);
        }
        Ok(Some(versions(writes, entry.version)))
    }
}

#[async_trait]
impl Storage for EtcdStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities.check_entry(key, 0)?;
        self.read(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        list(&self.cluster, op, &self.keys.entry(prefix), after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch(checks, writes)?;
        if checks.is_empty() && writes.is_empty() {
            return Ok(Vec::new());
        }

        let generation = self.cluster.generation();
        let request = |client: Arc<Client>| async move {
            kv(&client).txn(transaction(generation, &self.keys, checks, writes)).await
        };

        match self.cluster.call_in(generation, op, Repeat::Forbidden, request).await {
            Ok(response) => outcome(generation, checks, writes, &response),
            Err(error) if error.kind == ErrorKind::Full => {
                match self.written_when_full(op, checks, writes).await {
                    Ok(written) => written.ok_or(error),
                    Err(_unknown) => Err(error.maybe_applied()),
                }
            }
            Err(error) => Err(error),
        }
    }

    async fn health(&self, op: Op) -> Result<()> {
        // This read needs a majority of the members. It also records the keys by which the provider
        // recognizes its data after a restore of etcd.
        let read = |client: Arc<Client>| async move { self.cluster.read_marks(&client).await };
        self.cluster.call(op, Repeat::Allowed, read).await?;

        let request = |client: Arc<Client>| async move { status::alarm(&client).await };
        match self.cluster.call(op, Repeat::Allowed, request).await? {
            None => Ok(()),
            Some(alarm) if alarm.starts_with("NOSPACE") => Err(full()),
            Some(alarm) => {
                let message = format!("etcd reports the alarm {alarm}");
                Err(Error::new(ErrorKind::Unavailable, message))
            }
        }
    }

    async fn close(&self) -> Result<()> {
        self.cluster.close();
        Ok(())
    }
}
