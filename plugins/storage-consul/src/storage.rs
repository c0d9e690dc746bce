//! Implementation of the `Storage` trait for Consul.
//!
//! With `path = "vault/"`, the entry `core/keyring` has the key `vault/core/keyring`, as in Vault.
//! The version of an entry is its `ModifyIndex`.

use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
    async_trait, key,
};
use tokio::sync::OnceCell;

use crate::{
    agent::Agent,
    config::Config,
    list::list,
    lock::{LOCKS, is_reserved},
    switch,
    transaction::{self, Operation},
};

/// Maximum length of a storage key, in bytes.
const KEY_BYTES_MAX: usize = 2_048;
/// Bytes of a request that are reserved for each operation: its JSON, and the key of a check.
const OPERATION_BYTES: usize = 384;
/// Folder that each initialized storage has.
const CORE: &str = "core/";

/// An open storage in Consul.
pub(crate) struct ConsulStorage {
    agent: Agent,
    path: String,
    capabilities: Capabilities,
    /// Set once [`choose_lock_keys`](Self::choose_lock_keys) has succeeded.
    lock_keys_chosen: OnceCell<()>,
}

impl ConsulStorage {
    pub(crate) fn new(agent: Agent, config: &Config) -> Self {
        let reserved =
            config.max_txn_ops * (OPERATION_BYTES + config.path.len() + config.scope.bytes());
        // Values are sent in base64.
        let batch_bytes = (config.max_request_bytes - reserved) / 4 * 3;
        // Consul counts checks and writes together, while the contract limits each of them.
        let capabilities = Capabilities::basic()
            .with_batches(config.max_txn_ops / 2, batch_bytes)
            .with_checks()
            .with_entry_limits(KEY_BYTES_MAX, batch_bytes - KEY_BYTES_MAX);
        Self { agent, path: config.path.clone(), capabilities, lock_keys_chosen: OnceCell::new() }
    }

    /// Creates the marker key that selects the new [lock key](crate::lock), if the storage is not
    /// initialized yet. An initialized storage keeps the old lock key, because it may have nodes of
    /// an older release.
    async fn choose_lock_keys(&self, op: Op) -> Result<()> {
        if self.list(op, CORE, "", 1).await?.keys.is_empty() {
            switch::create_switch(&self.agent, op, &self.path).await?;
        }
        Ok(())
    }

    /// Returns the children of a folder that exist only for the locks.
    async fn hidden_children(&self, op: Op, prefix: &str) -> Result<Vec<&'static str>> {
        let mut names = if prefix.is_empty() { vec![LOCKS] } else { Vec::new() };
        names.extend(switch::hidden_child(self, op, prefix).await?);
        Ok(names)
    }

    /// Returns the key in Consul for an entry or a folder.
    fn consul_key(&self, key: &str) -> String {
        format!("{}{key}", self.path)
    }

    fn check_operation(&self, check: &Check) -> Operation {
        let index = match check {
            Check::Absent(_) => None,
            // A version that is not an index becomes 0. No key has that index, so the check fails.
            Check::VersionIs(_, it) => Some(it.as_bytes().try_into().map_or(0, u64::from_be_bytes)),
        };
        Operation::check(self.consul_key(check.key()), index)
    }

    fn write_operation(&self, write: &Write) -> Operation {
        match write {
            Write::Put(key, value) => Operation::replace(self.consul_key(key), value),
            Write::Delete(key) => Operation::delete(self.consul_key(key)),
        }
    }
}

#[async_trait]
impl Storage for ConsulStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities.check_entry(key, 0)?;
        let found = transaction::get_all(&self.agent, op, vec![self.consul_key(key)]).await?;
        let stored = found.and_then(|mut found| found.pop());
        Ok(stored.map(|it| Entry { value: it.value.into(), version: it.index.into() }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let hidden = self.hidden_children(op, prefix).await?;
        let listed = list(&self.agent, op, self.consul_key(prefix), hidden, after, limit).await;
        listed.map_err(|error| Error { maybe_applied: false, ..error })
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch(checks, writes)?;
        if let Some(key) = writes.iter().map(Write::key).find(|key| is_reserved(key)) {
            let text = format!("the key {key:?} is reserved for HA locks; use another key");
            return Err(Error::new(ErrorKind::InvalidArgument, text));
        }

        // The lock key is chosen before the first write below `core/`, after which the storage no
        // longer looks new.
        if writes.iter().any(|write| write.key().starts_with(CORE)) {
            self.lock_keys_chosen.get_or_try_init(|| self.choose_lock_keys(op)).await?;
        }

        let checks = checks.iter().map(|check| self.check_operation(check));
        let operations: Vec<_> =
            checks.chain(writes.iter().map(|it| self.write_operation(it))).collect();
        if operations.is_empty() {
            return Ok(Vec::new());
        }

        // Consul returns one index for each put, in the order of the writes.
        let mut indexes = transaction::commit(&self.agent, op, &operations).await?.into_iter();
        let version = |write: &Write| match write {
            Write::Put(..) => indexes.next().map_or(Version::NONE, Version::from),
            Write::Delete(_) => Version::NONE,
        };
        Ok(writes.iter().map(version).collect())
    }

    async fn health(&self, op: Op) -> Result<()> {
        // To a token without permissions, reads and listings may show an empty storage. This check
        // changes nothing, but needs the permission to write. It does not matter whether the check
        // holds.
        let check = [Operation::check(self.consul_key("core"), None)];
        match transaction::commit(&self.agent, op, &check).await {
            Err(error) if error.failed_check.is_none() => {
                Err(Error { maybe_applied: false, ..error })
            }
            _ => Ok(()),
        }
    }
}
