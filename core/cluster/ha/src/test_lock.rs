//! Shows whether two nodes have the same HA lock, with a test lock under a random key.
//!
//! One node acquires the test lock, and the other one tries to renew it. The texts of their stanzas
//! would prove nothing, because two addresses can lead to one service.

use std::{sync::Arc, time::Duration};

use plugin_api::{HaLock, Op};
use serde::{Deserialize, Serialize};

#[cfg(test)]
mod tests;

/// Lifetime of a test lock. It covers the question to the other node on a slow network.
const TTL: Duration = Duration::from_secs(30);
/// Time limit of each call of the provider.
const CALL_TIME_MAX: Duration = Duration::from_secs(5);
/// Length of the owner of a test lock, which is a UUID.
const OWNER_CHARS: usize = 36;

/// Whether two nodes have the same HA lock.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LockMatch {
    /// The lock of each node excludes the other node.
    Same,
    /// Both nodes can hold their locks at the same time.
    Other,
    /// A call has failed, or no test has run.
    #[default]
    Unknown,
}

/// Access to the test locks of a provider. It never touches the HA lock itself.
#[derive(Clone)]
pub struct TestLocks(Arc<dyn HaLock>);

impl TestLocks {
    /// Creates the access to the test locks of a provider.
    pub fn new(provider: Arc<dyn HaLock>) -> Self {
        Self(provider)
    }

    /// Holds a test lock while `ask` passes its owner to [`examine`](Self::examine) on another node.
    pub async fn compare<F>(&self, ask: impl FnOnce(String) -> F) -> LockMatch
    where
        F: Future<Output = LockMatch>,
    {
        let owner = crypto::random::uuid();
        let key = key_of(&owner);

        let found = match self.0.acquire(op(), &key, &owner, TTL).await {
            Ok(Some(_)) => ask(owner.clone()).await,
            Ok(None) | Err(_) => LockMatch::Unknown,
        };

        // The other node also finds the test lock free if a shared service has lost it. So `Other`
        // counts only if this node can still renew the test lock.
        let is_lost = found == LockMatch::Other
            && !matches!(self.0.renew(op(), &key, &owner, TTL).await, Ok(Some(_)));

        self.release(&key, &owner).await;
        if is_lost { LockMatch::Unknown } else { found }
    }

    /// Finds out whether this node's provider has the test lock that another node holds as `owner`.
    pub async fn examine(&self, owner: &str) -> LockMatch {
        let is_uuid = owner.len() == OWNER_CHARS
            && owner.chars().all(|it| it.is_ascii_hexdigit() || it == '-');
        if !is_uuid {
            return LockMatch::Unknown;
        }

        // Only a successful renewal for the other node's owner proves that the lock is the same. A
        // failed `acquire` would not, because a slow service also denies a lock.
        let key = key_of(owner);
        match self.0.renew(op(), &key, owner, TTL).await {
            Ok(Some(_)) => return LockMatch::Same,
            Ok(None) => {}
            Err(_) => return LockMatch::Unknown,
        }

        // The locks differ if this node can acquire the test lock while the other node holds it.
        let rival = crypto::random::uuid();
        let acquired = self.0.acquire(op(), &key, &rival, TTL).await;
        self.release(&key, &rival).await;
        if matches!(acquired, Ok(Some(_))) { LockMatch::Other } else { LockMatch::Unknown }
    }

    async fn release(&self, key: &str, owner: &str) {
        if let Err(error) = self.0.release(op(), key, owner).await {
            tracing::debug!(%error, "cannot release a test lock, which expires by itself");
        }
    }
}

/// Returns the key of a test lock. Snapshots and replication skip its prefix.
fn key_of(owner: &str) -> String {
    format!("core/check-{owner}")
}

fn op() -> Op {
    Op::within(CALL_TIME_MAX)
}
