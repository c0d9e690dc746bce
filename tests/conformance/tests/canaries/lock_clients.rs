//! Clients of a correct lock service. Each has at most one deliberate bug, in its calls or in
//! opening and closing an instance.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use conformance::ha_lock::{self, Factory};
use futures_util::future::join_all;
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result};

use crate::{
    assert_conforms, assert_found,
    locks::{Locks, TTL},
    options,
};

/// A deliberate bug of the client.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Fault {
    /// A new instance removes all locks, which it takes for remains of a crash.
    ReleasesOnOpen,
    /// A closed instance removes the locks that it has acquired.
    ReleasesOnClose,
    /// A closed instance removes the locks that it has waited for.
    ReleasesWantedOnClose,
    /// An instance renews only the locks that it has acquired itself.
    RenewsOnlyOwnLocks,
    IgnoresKey,
    /// Only the first 32 characters of an owner count.
    TruncatesOwners,
    /// `acquire` has a fixed timeout.
    WaitsTooLong,
    /// `acquire` returns an error instead of `None`.
    FailsIfHeld,
    /// `acquire` succeeds only for a free lock.
    ExcludesHolder,
    /// `renew` only checks the owner.
    RenewsNothing,
    /// `renew` sets the expiry before it checks the owner.
    SetsExpiryForAll,
    ReleasesNothing,
    /// `release` returns an error if the owner does not hold the lock.
    FailsIfNotHeld,
}

#[derive(Clone, Default)]
struct Service {
    locks: Locks,
    fault: Option<Fault>,
}

struct Client {
    service: Service,
    acquired: Mutex<BTreeSet<String>>,
    wanted: Mutex<BTreeSet<String>>,
}

impl Client {
    /// Returns the key and the owner as the client sends them.
    fn sent<'a>(&self, key: &'a str, owner: &'a str) -> (&'a str, &'a str) {
        match self.service.fault {
            Some(Fault::IgnoresKey) => ("lock", owner),
            Some(Fault::TruncatesOwners) => (key, owner.get(..32).unwrap_or(owner)),
            _ => (key, owner),
        }
    }

    fn holds(&self, key: &str, owner: &str) -> bool {
        self.service.locks.holder(key).is_some_and(|holder| holder == owner)
    }
}

#[async_trait]
impl HaLock for Client {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let (key, owner) = self.sent(key, owner);
        let wait = match self.service.fault {
            Some(Fault::ExcludesHolder) if self.holds(key, owner) => return Ok(None),
            Some(Fault::WaitsTooLong) => TTL * 3,
            _ => op.remaining().min(TTL / 8),
        };
        let granted = self.service.locks.acquire(Op::within(wait), key, owner, ttl).await?;
        if granted.is_none() && self.service.fault == Some(Fault::FailsIfHeld) {
            return Err(Error::new(ErrorKind::Conflict, "the lock is held"));
        }
        let keys = if granted.is_some() { &self.acquired } else { &self.wanted };
        keys.lock().insert(key.to_owned());
        Ok(granted)
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let (key, owner) = self.sent(key, owner);
        let is_own = self.acquired.lock().contains(key);
        match self.service.fault {
            Some(Fault::RenewsOnlyOwnLocks) if !is_own => return Ok(None),
            Some(Fault::RenewsNothing) => return Ok(self.holds(key, owner).then_some(ttl)),
            Some(Fault::SetsExpiryForAll) => _ = self.service.locks.expire(key, ttl),
            _ => (),
        }
        self.service.locks.renew(op, key, owner, ttl).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let (key, owner) = self.sent(key, owner);
        match self.service.fault {
            Some(Fault::ReleasesNothing) => Ok(()),
            Some(Fault::FailsIfNotHeld) if !self.holds(key, owner) => {
                Err(Error::new(ErrorKind::Conflict, "the lock is not held"))
            }
            _ => self.service.locks.release(op, key, owner).await,
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let keys = match self.service.fault {
            Some(Fault::ReleasesOnClose) => self.acquired.get_mut(),
            Some(Fault::ReleasesWantedOnClose) => self.wanted.get_mut(),
            _ => return,
        };
        for key in keys.iter() {
            self.service.locks.expire(key, Duration::ZERO);
        }
    }
}

#[async_trait]
impl Factory for Service {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        if self.fault == Some(Fault::ReleasesOnOpen) {
            self.locks.clear();
        }
        let (acquired, wanted) = Default::default();
        Ok(Arc::new(Client { service: self.clone(), acquired, wanted }))
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        self.open().await.map(Some)
    }

    fn ttl(&self) -> Duration {
        TTL
    }
}

async fn check(fault: Fault, id: &str, words: &str) {
    let service = || Service { fault: Some(fault), ..Service::default() };
    let run = async || ha_lock::run(&service(), &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

#[tokio::test]
async fn a_lock_that_grants_no_time_may_end_with_its_instance() {
    let service = Service { locks: Locks::session(), fault: Some(Fault::ReleasesOnClose) };
    assert_conforms(&ha_lock::run(&service, &options(&["H20"])).await, &[]);
}

#[tokio::test]
async fn faults_of_lock_clients_are_found() {
    let faults = [
        (Fault::IgnoresKey, "H01", "a lock with another key"),
        (Fault::WaitsTooLong, "H02", "an attempt with a deadline"),
        (Fault::FailsIfHeld, "H02", "the lock is held"),
        (Fault::ReleasesNothing, "H05", "a released lock could not be acquired"),
        (Fault::FailsIfNotHeld, "H05", "the lock is not held"),
        (Fault::ExcludesHolder, "H08", "could not acquire its lock again"),
        (Fault::RenewsNothing, "H18", "before the granted time"),
        (Fault::SetsExpiryForAll, "H18", "before the granted time"),
        (Fault::ReleasesOnOpen, "H20", "time, after a new instance was opened"),
        (Fault::ReleasesOnClose, "H20", "time, after the holder's instance was closed"),
        (Fault::ReleasesWantedOnClose, "H20", "time, after a waiting instance was closed"),
        (Fault::RenewsOnlyOwnLocks, "H20", "cannot renew its lock"),
        (Fault::TruncatesOwners, "H21", "a similar ID"),
    ];
    join_all(faults.map(|(fault, id, words)| check(fault, id, words))).await;
}
