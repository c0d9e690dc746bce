//! The storage of a native plugin. The host refuses calls that the plugin does not claim to
//! support, and calls with invalid keys or sizes. So a plugin need not check them.

use std::time::Duration;

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write, key,
};

use crate::{
    check::{ensure, violation},
    native::{
        call::{NativeCall, Output},
        instance::Instance,
    },
};

/// The storage of an opened native plugin instance.
pub(super) struct NativeStorage {
    pub(super) instance: Instance,
    pub(super) capabilities: Capabilities,
    pub(super) is_clustered: bool,
}

#[async_trait]
impl Storage for NativeStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities.check_entry(key, 0)?;

        let call = NativeCall::Get { key: key.to_owned() };
        let Output::Entry(entry) = self.instance.call(op, call).await? else {
            return Err(unexpected());
        };

        // Another node of a clustered storage may have written with a higher limit.
        let longest = self.capabilities.max_value_bytes;
        let fits = entry.as_ref().is_none_or(|entry| entry.value.len() <= longest);
        ensure(self.is_clustered || fits, "a value is longer than the limit that it claims")?;
        Ok(entry)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let call = NativeCall::List { prefix: prefix.to_owned(), after: after.to_owned(), limit };
        match self.instance.call(op, call).await? {
            Output::Page(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch_or_swap(checks, writes)?;
        let call = NativeCall::Apply { checks: checks.to_vec(), writes: writes.to_vec() };
        match self.instance.call(op, call).await? {
            Output::Applied(versions) => Ok(versions),
            _ => Err(unexpected()),
        }
    }

    async fn health(&self, op: Op) -> Result<()> {
        match self.instance.call(op, NativeCall::Health).await {
            // The function is optional.
            Err(error) if error.kind == ErrorKind::Unsupported => Ok(()),
            answer => answer.map(drop),
        }
    }

    async fn close(&self) -> Result<()> {
        self.instance.close().await
    }
}

/// Returns a duration in milliseconds, rounded up.
pub(super) fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// Returns the error for a plugin result whose type does not fit the call. The conversion of
/// answers prevents this.
pub(super) fn unexpected() -> Error {
    violation("it returned the result of another function")
}
