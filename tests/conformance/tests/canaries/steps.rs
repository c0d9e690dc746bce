//! A provider that does with several commands what its service can do with one.

use std::{collections::HashMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures_util::future::{BoxFuture, FutureExt, Shared};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, HaLock, Op, Page, Result, Storage, Version, Write,
};
use serde_json::json;

use crate::client::Client;

/// Number of writes that [`StepFault::SplitsLargeBatches`] sends at once.
const PART_WRITES: usize = 500;
/// Number of bytes that [`StepFault::ReadsInTwoParts`] reads at once.
const PART_BYTES: usize = 32 << 10;

/// The deliberate bugs of [`Stepwise`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum StepFault {
    /// A separate read checks that a key is absent, unless the batch writes this key.
    ChecksAbsenceFirst,
    SplitsLargeBatches,
    /// `get` reads the value and its version separately.
    ReadsVersionSeparately,
    /// `get` reads the start and the rest of a large value separately.
    ReadsInTwoParts,
    /// `apply` reads the new versions after the writes.
    ReadsVersionsBack,
    /// A read returns the result of a running read of the same key.
    JoinsRunningReads,
    /// A batch that times out leaves its first writes in a transaction, which the next one commits.
    LeavesTransactionsOpen,
    /// A read whose answer is cut off reports that the key is missing.
    TakesCutsForAbsence,
    /// A renewal reads the owner, and then sets the expiry.
    RenewsInTwoSteps,
    /// A release reads the owner, and then removes the lock.
    ReleasesInTwoSteps,
    /// A lock gets its expiry with a second command.
    ExpiresInSecondStep,
    /// A renewal succeeds if the connection is refused or closed.
    RenewsWithoutService,
}

type RunningRead = Shared<BoxFuture<'static, Result<Option<Entry>>>>;

/// A correct [`Client`] behind a layer with one bug.
pub(crate) struct Stepwise {
    client: Arc<Client>,
    fault: StepFault,
    reads: Mutex<HashMap<String, RunningRead>>,
    /// Writes of the transaction that is open on the connection.
    uncommitted: Mutex<Vec<Write>>,
}

impl Stepwise {
    pub(crate) fn new(client: Arc<Client>, fault: StepFault) -> Self {
        Self { client, fault, reads: Mutex::default(), uncommitted: Mutex::default() }
    }

    async fn join_read(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let (client, name) = (self.client.clone(), key.to_owned());
        let own = async move { client.get(op, &name).await }.boxed().shared();
        let running = self.reads.lock().entry(key.to_owned()).or_insert(own).clone();
        let entry = running.await;
        self.reads.lock().remove(key);
        entry
    }

    /// Sends one command for each write, and a further one that commits them.
    async fn transact(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        for write in writes {
            match self.client.get(op, write.key()).await {
                Ok(_) => self.uncommitted.lock().push(write.clone()),
                Err(error) if error.kind == ErrorKind::Timeout => return Err(error.maybe_applied()),
                Err(error) => {
                    self.uncommitted.lock().clear();
                    return Err(error);
                }
            }
        }
        let all = std::mem::take(&mut *self.uncommitted.lock());
        Ok(self.client.apply(op, checks, &all).await?.split_off(all.len() - writes.len()))
    }

    async fn is_holder(&self, op: Op, key: &str, owner: &str) -> Result<bool> {
        Ok(self.client.send(op, &json!({ "holder": [key] })).await? == owner)
    }

    /// Sets the time to live of a lock, whoever holds it.
    async fn expire(&self, op: Op, key: &str, ttl: Duration) -> Result<()> {
        self.client
            .send(op, &json!({ "expire": [key, "", ttl.as_millis() as u64] }))
            .await
            .map(drop)
    }
}

#[async_trait]
impl Storage for Stepwise {
    fn capabilities(&self) -> Capabilities {
        self.client.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        if self.fault == StepFault::JoinsRunningReads {
            return self.join_read(op, key).await;
        }
        let first = match self.client.get(op, key).await {
            Err(_) if self.fault == StepFault::TakesCutsForAbsence => return Ok(None),
            Ok(Some(first)) => first,
            other => return other,
        };
        let start = match self.fault {
            StepFault::ReadsVersionSeparately => first.value.clone(),
            StepFault::ReadsInTwoParts if first.value.len() > PART_BYTES => {
                first.value.slice(..PART_BYTES)
            }
            _ => return Ok(Some(first)),
        };
        Ok(self.client.get(op, key).await?.map(|second| {
            let rest = second.value.get(start.len()..).unwrap_or_default();
            Entry { value: [&start[..], rest].concat().into(), ..second }
        }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.client.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let client = &self.client;
        match (self.fault, checks) {
            (StepFault::ChecksAbsenceFirst, [Check::Absent(key)])
                if writes.iter().all(|write| write.key() != key) =>
            {
                client.compare(op, checks).await?;
                client.apply(op, &[], writes).await
            }
            (StepFault::SplitsLargeBatches, []) => {
                let mut versions = Vec::new();
                for part in writes.chunks(PART_WRITES) {
                    versions.extend(client.apply(op, &[], part).await?);
                }
                Ok(versions)
            }
            (StepFault::ReadsVersionsBack, _) => {
                let mut versions = client.apply(op, checks, writes).await?;
                for (write, version) in writes.iter().zip(&mut versions) {
                    let entry = client.get(op, write.key()).await?;
                    *version = entry.map_or(Version::NONE, |entry| entry.version);
                }
                Ok(versions)
            }
            (StepFault::LeavesTransactionsOpen, _) => self.transact(op, checks, writes).await,
            _ => client.apply(op, checks, writes).await,
        }
    }
}

#[async_trait]
impl HaLock for Stepwise {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        if self.fault != StepFault::ExpiresInSecondStep {
            return self.client.acquire(op, key, owner, ttl).await;
        }
        match self.client.acquire(op, key, owner, Duration::from_hours(1)).await? {
            Some(_) => self.client.renew(op, key, owner, ttl).await,
            None => Ok(None),
        }
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        if self.fault == StepFault::RenewsInTwoSteps {
            if !self.is_holder(op, key, owner).await? {
                return Ok(None);
            }
            return self.expire(op, key, ttl).await.map(|()| Some(ttl));
        }
        let hides_outages = self.fault == StepFault::RenewsWithoutService;
        match self.client.renew(op, key, owner, ttl).await {
            Err(error) if hides_outages && error.kind == ErrorKind::Unavailable => Ok(Some(ttl)),
            result => result,
        }
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        if self.fault != StepFault::ReleasesInTwoSteps {
            return self.client.release(op, key, owner).await;
        }
        if self.is_holder(op, key, owner).await? {
            self.expire(op, key, Duration::ZERO).await?;
        }
        Ok(())
    }
}
