//! The HA lock contract. The node that holds the lock tries to become the active node.
//!
//! The lock does not protect the data: the server does, because it checks for each write that no
//! other node has become active. The lock decides which node tries, and for how long it may answer
//! reads from memory.
//!
//! A shared storage that can compare and swap one key needs no lock of its own: the server builds one.
//!
//! The server renews the lock and repeats failed attempts. A provider does no background work.

use std::time::Duration;

use async_trait::async_trait;

use crate::{Op, Result};

/// An open HA lock provider.
///
/// [`acquire`](Self::acquire) and [`renew`](Self::renew) return for how long the lock excludes all
/// other owners, counted from the **start** of the call. This must hold even if the connection to
/// the lock service breaks, so it is at most `ttl`. A lock that a broken connection releases cannot
/// promise this and returns zero.
///
/// The lock of a clustered storage always guarantees its time. There, zero means that the time has
/// already passed. It still proves that the node was the leader after the call began. Plugin files
/// return whole milliseconds, and always round down.
///
/// Opening or closing an instance must not release a lock in this time. After a reload of the
/// plugin, the owner renews its lock through the new instance.
///
/// A lock expires by the clock of its service, or by the monotonic clock of the node that waits for
/// it. A provider never compares the clocks of two machines.
///
/// If the service responds with an error, the lock is not reported as granted, lost or released.
#[async_trait]
pub trait HaLock: Send + Sync {
    /// Acquires the lock `key` for `owner`, which is a random ID of this acquisition. Waits until
    /// the lock is free or the deadline of the call passes.
    ///
    /// Returns `None` if another owner still holds the lock. The provider may return `None`
    /// earlier; the server then calls again. An owner that already holds the lock gets it again.
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>>;

    /// Extends the HA lock to `ttl` from now. Returns `None` if `owner` does not hold the lock.
    ///
    /// A success must prove that no other owner has held the lock since `owner` acquired it. While
    /// the service is slow, `ttl` grows.
    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>>;

    /// Releases the HA lock if `owner` holds it. Also succeeds if it does not.
    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()>;

    /// Reports whether the renewals of one owner may overlap, and take effect in any order without
    /// shortening what another has granted. The server then starts a renewal beside a slow one.
    fn renews_in_any_order(&self) -> bool {
        false
    }

    /// Reports whether a node without an address runs alone, instead of failing. Only the lock that
    /// the server builds on a storage says so.
    #[doc(hidden)]
    fn is_optional(&self) -> bool {
        false
    }
}
