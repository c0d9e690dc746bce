//! The records of HA locks as `Lease` objects.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use kubernetes::{Client, Lease};
use plugin_api::{Error, Op, Result, async_trait, digest};
use record_lock::{Record, Records};

/// Key of the lock for which the nodes compete. Its Lease has exactly the configured name.
pub(crate) const SERVER_LOCK: &str = "core/lock";
/// Annotation with the version that a write has replaced. It makes each write change the object,
/// because Kubernetes keeps the version of an unchanged object. `renewTime` alone would not change
/// if the clock stood still.
const REPLACES: &str = "strongroom-replaces";
/// Number of hexadecimal digits that distinguish the Leases of other locks.
const SUFFIX_LENGTH: usize = 16;

/// The Leases of one cluster of servers.
pub(crate) struct Leases {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Leases {
    /// Returns the name of a lock's Lease. `operator diagnose` uses a lock with a random key.
    fn name_of(&self, key: &str) -> String {
        if key == SERVER_LOCK {
            return self.name.clone();
        }
        format!("{}-{:.SUFFIX_LENGTH$}", self.name, hex::encode(digest::sha256(key.as_bytes())))
    }
}

#[async_trait]
impl Records for Leases {
    async fn read(&self, op: Op, key: &str) -> Result<Option<Record>> {
        let namespace = &self.namespace;
        let name = self.name_of(key);
        let Some(lease) = self.client.lease(op, namespace, &name).await? else { return Ok(None) };

        // Every Lease that this server writes has the annotation.
        if !lease.holder.is_empty() && !lease.annotations.contains_key(REPLACES) {
            let text = format!(
                "the Lease {name} in the namespace {namespace} belongs to another program; set \
                 another lease_name"
            );
            return Err(Error::config(text));
        }

        let ttl = Duration::from_secs(lease.seconds.unsigned_abs().into());
        Ok(Some(Record { owner: lease.holder, ttl, version: lease.version.unwrap_or_default() }))
    }

    async fn write(
        &self,
        op: Op,
        key: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>> {
        let seconds = ttl.as_nanos().div_ceil(1_000_000_000).max(1);
        let lease = Lease {
            version: previous.map(str::to_owned),
            annotations: BTreeMap::from([(REPLACES.into(), previous.unwrap_or("none").into())]),
            holder: owner.to_owned(),
            seconds: seconds.try_into().unwrap_or(i32::MAX),
            // The date is for people. No node reads it.
            renewed: Some(format!("{:.6}", Timestamp::now())),
        };
        self.client.set_lease(op, &self.namespace, &self.name_of(key), &lease).await
    }

    async fn delete(&self, op: Op, key: &str, version: &str) -> Result<bool> {
        self.client.delete_lease(op, &self.namespace, &self.name_of(key), version).await
    }
}
