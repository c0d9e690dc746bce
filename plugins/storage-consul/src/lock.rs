//! The records of HA locks in Consul. The crate `record_lock` has the rules of the lock.
//!
//! Consul's sessions are not used. They need at least 10 s, may last twice their time to live, and
//! end early if a health check fails.
//!
//! With `path = "vault/"`, the lock `core/lock` has the key `vault/.locks/core/lock` if the marker
//! key [`SWITCH`] exists. Otherwise it has the key `vault//core/lock`, which [older
//! releases](crate::switch) use. Each change checks the marker and both lock keys, so the marker
//! can be created or deleted while a node holds the lock.

use std::time::Duration;

use plugin_api::{Error, ErrorKind, Op, Result, async_trait};
use record_lock::{Record, Records};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{
    agent::Agent,
    list::key_url,
    switch::SWITCH,
    transaction::{self, Operation},
};

/// The folder of locks, below `path`.
pub(crate) const LOCKS: &str = ".locks/";

/// The keys of HA locks in Consul.
///
/// The version of a record consists of the `ModifyIndex` of the three [keys](Self::keys), separated
/// by commas. The index of a missing key is empty. For example, `7,12,` means that the marker and
/// the new lock key exist.
pub(crate) struct LockRecords {
    agent: Agent,
    path: String,
}

/// The value of a lock's key.
#[derive(Deserialize)]
struct Stored {
    owner: String,
    ttl_ms: u64,
}

impl LockRecords {
    pub(crate) fn new(agent: Agent, path: &str) -> Self {
        Self { agent, path: path.to_owned() }
    }

    /// Returns the three keys in Consul that belong to a lock: the marker [`SWITCH`], the new lock
    /// key, and the old lock key.
    fn keys(&self, key: &str) -> [String; 3] {
        let path = &self.path;
        [format!("{path}{SWITCH}"), format!("{path}{LOCKS}{key}"), format!("{path}/{key}")]
    }

    /// Sets a lock to `value`, or deletes it for `None`. Returns the new version, or `None` if the
    /// lock no longer has `version`. The lock key that is not in use is deleted.
    async fn change(
        &self,
        op: Op,
        key: &str,
        version: &str,
        value: Option<&str>,
    ) -> Result<Option<String>> {
        let mut parts = version.split(',');
        let keys = self.keys(key).map(|key| (key, parts.next().and_then(|it| it.parse().ok())));

        let mut operations: Vec<_> =
            keys.iter().map(|(key, index)| Operation::check(key.clone(), *index)).collect();

        let [(_, switch), (new, _), (old, _)] = keys;
        let (used, unused) = if switch.is_some() { (new, old) } else { (old, new) };
        operations.push(Operation::delete(unused));
        operations.push(match value {
            Some(value) => Operation::set(used, value.as_bytes()),
            None => Operation::delete(used),
        });

        let index = match transaction::commit(&self.agent, op, &operations).await {
            Err(error) if error.failed_check.is_some() => return Ok(None),
            result => result?.first().map(u64::to_string).unwrap_or_default(),
        };
        Ok(Some(match switch {
            Some(switch) => format!("{switch},{index},"),
            None => format!(",,{index}"),
        }))
    }
}

#[async_trait]
impl Records for LockRecords {
    async fn read(&self, op: Op, key: &str) -> Result<Option<Record>> {
        let keys = self.keys(key);
        let [switch, new, old] = &keys;
        let found = transaction::get_trees(&self.agent, op, &[switch, new, old]).await?;

        let mut owners = Vec::new();
        let mut ttl = Duration::ZERO;
        for (name, entry) in [new, old].into_iter().filter_map(|it| found.get_key_value(it)) {
            let Stored { owner, ttl_ms } =
                serde_json::from_slice(&entry.value).map_err(|_| foreign_lock(name))?;
            owners.push(owner);
            ttl = ttl.max(Duration::from_millis(ttl_ms));
        }

        let indexes = keys.map(|key| found.get(&key).map(|it| it.index.to_string()));
        let version = indexes.map(Option::unwrap_or_default).join(",");
        // Both lock keys exist if a node of an older release was unsealed before the marker was
        // created. No node has the joined owner name, so all other nodes give way to the older
        // node.
        Ok(Some(Record { owner: owners.join(" and "), ttl, version }))
    }

    async fn write(
        &self,
        op: Op,
        key: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>> {
        let ttl_ms = u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        // Consul keeps the index of a key whose value is unchanged. The field `replaces` makes each
        // value differ, so that each renewal gives a new version.
        let value = json!({"owner": owner, "ttl_ms": ttl_ms, "replaces": previous}).to_string();
        self.change(op, key, previous.unwrap_or_default(), Some(&value)).await
    }

    async fn delete(&self, op: Op, key: &str, version: &str) -> Result<bool> {
        Ok(self.change(op, key, version, None).await?.is_some())
    }

    /// Sends a blocking query for the new lock key. Returns at once if the old key is in use,
    /// because a URL cannot name that key. The caller then polls.
    async fn wait_for_change(&self, op: Op, key: &str, version: &str) {
        let [_, index, ""] = version.split(',').collect::<Vec<_>>()[..] else { return };
        let [_, new, _] = self.keys(key);

        let mut url = key_url(&self.agent, &new);
        let wait = format!("{}ms", op.remaining().as_millis().max(1));
        url.query_pairs_mut().append_pair("index", index).append_pair("wait", &wait);
        // The caller reads the record in any case.
        self.agent.send(op, Method::GET, url, Vec::new()).await.ok();
    }
}

fn foreign_lock(name: &str) -> Error {
    let text = format!(
        "the key {name:?} in Consul is no HA lock of this server; stop all nodes and delete it"
    );
    Error::new(ErrorKind::Corrupt, text)
}

/// Reports whether a key or folder of the storage belongs to the locks.
pub(crate) fn is_reserved(key: &str) -> bool {
    key == SWITCH || key.starts_with(LOCKS)
}
