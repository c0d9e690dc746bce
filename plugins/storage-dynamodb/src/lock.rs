//! The records of the HA lock. Each is one item, which no transaction includes. The crate
//! `record_lock` has the rules of the lock.

use std::time::Duration;

use parking_lot::Mutex;
use plugin_api::{Op, Result, async_trait};
use record_lock::{Record, Records};
use serde_json::{Value, json};

use crate::{
    CAPABILITIES,
    client::Client,
    failure::Cause,
    layout::{Id, LAYOUT, LOCKS, binary, condition, merged, number, primary_key, random_id},
};

/// The items of the HA locks in a table.
pub(crate) struct LockRecords(pub(crate) Client);

impl LockRecords {
    /// Sends a request that takes effect only if its item has `version`. `None` means that the item
    /// must not exist. `members` returns the other fields of the request.
    ///
    /// Returns `false` if the item has another version. After a retry, that can be the version
    /// which the first attempt has stored.
    async fn change(
        &self,
        op: Op,
        action: &str,
        members: &(dyn Fn() -> Value + Sync),
        version: Option<&str>,
    ) -> Result<bool> {
        let version = version.map(|text| hex::decode(text).unwrap_or_default());
        let request = || self.0.in_table(merged(members(), condition(version.as_deref())));

        match self.0.call_with(op, action, &request).await {
            Ok(_) => Ok(true),
            Err(failure) if matches!(failure.cause, Cause::Condition(_)) => Ok(false),
            Err(failure) => Err(failure.error),
        }
    }
}

#[async_trait]
impl Records for LockRecords {
    async fn read(&self, op: Op, key: &str) -> Result<Option<Record>> {
        CAPABILITIES.check_entry(key, 0)?;

        let Some(item) = self.0.get(op, primary_key(LOCKS, key)).await? else { return Ok(None) };
        item.check_layout()?;

        Ok(Some(Record {
            owner: item.text("Owner")?.to_owned(),
            ttl: Duration::from_millis(item.number("Milliseconds")?),
            version: hex::encode(item.bytes("Version")?),
        }))
    }

    async fn write(
        &self,
        op: Op,
        key: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>> {
        let milliseconds = u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);

        // Each attempt has its own version, and only the last attempt can report success.
        let last_version = Mutex::new(String::new());
        let members = || {
            let version = random_id();
            *last_version.lock() = hex::encode(version);
            json!({"Item": lock_item(key, &version, owner, milliseconds)})
        };

        let is_written = self.change(op, "PutItem", &members, previous).await?;
        Ok(is_written.then(|| last_version.into_inner()))
    }

    async fn delete(&self, op: Op, key: &str, version: &str) -> Result<bool> {
        let members = || json!({"Key": primary_key(LOCKS, key)});
        self.change(op, "DeleteItem", &members, Some(version)).await
    }
}

/// Returns the item that stores the record of an HA lock.
fn lock_item(key: &str, version: &Id, owner: &str, milliseconds: u64) -> Value {
    let attributes = json!({
        "Version": binary(version),
        "Layout": number(LAYOUT),
        "Owner": {"S": owner},
        "Milliseconds": number(milliseconds),
    });
    merged(primary_key(LOCKS, key), attributes)
}
