//! Counts the leases of lease-count quotas.
//!
//! A counter is a set of hashes of lease IDs, so a lease that is reported twice counts once. It is
//! filled from the storage when the first lease needs it, and not when the node becomes active.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
    sync::{Arc, LazyLock},
};

use logical::{Code, Error, Result};
use parking_lot::Mutex;

use crate::{Limit, Quota};

static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The leases of one quota.
#[derive(Default)]
pub(crate) struct Counter {
    state: Mutex<Leases>,
    /// Mutex that lets only one request fill the counter.
    filling: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Leases {
    live: HashSet<u64>,
    is_filled: bool,
    /// Leases that have ended during the filling, and that its listing may still contain. `None`
    /// outside a filling.
    ended: Option<HashSet<u64>>,
}

/// The place of an uncommitted lease in its quota. Dropping this value frees the place.
pub struct Admission(Option<Reservation>);

/// The hash of a lease ID that an [`Admission`] has added to a counter.
struct Reservation {
    counter: Arc<Counter>,
    hash: u64,
}

/// The reason why [`Quota::admit`] has ended an attempt: [`Quota::fill`] must first count the
/// leases of this quota.
pub struct Uncounted(pub Arc<Quota>);

impl Quota {
    /// Reserves room for a new lease. `path` is the path of the request, for the error.
    pub fn admit(self: &Arc<Self>, lease_id: &str, path: &str) -> Result<Admission> {
        let Limit::Leases(max) = self.record.limit else { return Ok(Admission(None)) };

        let mut leases = self.counter.state.lock();
        if !leases.is_filled {
            return Err(Error::needs(Uncounted(Arc::clone(self))));
        }
        if leases.live.len() as u64 >= max {
            metrics::counter!("vault.quota.lease_count.violation", "name" => self.name.clone())
                .increment(1);
            let text = format!("request path \"{path}\": lease count quota exceeded");
            return Err(Error::listed(Code::RateLimited, text));
        }

        let hash = HASHER.hash_one(lease_id);
        if !leases.live.insert(hash) {
            // The lease is counted already, so this admission has no room to free.
            return Ok(Admission(None));
        }
        Ok(Admission(Some(Reservation { counter: Arc::clone(&self.counter), hash })))
    }

    /// Counts a stored lease.
    pub fn add(&self, lease_id: &str) {
        let mut leases = self.counter.state.lock();
        let hash = HASHER.hash_one(lease_id);
        let counts = match &leases.ended {
            Some(ended) => !ended.contains(&hash),
            // Before the filling begins, the lease is left to the listing.
            None => leases.is_filled,
        };
        if counts {
            leases.live.insert(hash);
        }
    }

    /// Stops counting a lease that was deleted. Does nothing for the lease of another quota.
    pub(crate) fn remove(&self, lease_id: &str) {
        let mut leases = self.counter.state.lock();
        let hash = HASHER.hash_one(lease_id);
        leases.live.remove(&hash);
        if let Some(ended) = &mut leases.ended {
            ended.insert(hash);
        }
    }

    /// Counts the stored leases, unless they are counted already. `list` must call
    /// [`add`](Self::add) for each lease of the quota. Returns the number of leases.
    pub async fn fill(&self, list: impl Future<Output = Result<()>>) -> Result<usize> {
        let Counter { state, filling } = &*self.counter;
        let _filling = filling.lock().await;
        if let Some(count) = self.lease_count() {
            return Ok(count);
        }

        *state.lock() = Leases { ended: Some(HashSet::new()), ..Leases::default() };
        let _reset = ResetUnlessFilled(state);
        list.await?;

        let mut leases = state.lock();
        leases.is_filled = true;
        leases.ended = None;
        Ok(leases.live.len())
    }

    /// Returns the number of leases, or `None` if they are not counted yet.
    pub fn lease_count(&self) -> Option<usize> {
        let leases = self.counter.state.lock();
        if leases.is_filled { Some(leases.live.len()) } else { None }
    }

    /// Sets the gauges of a lease-count quota whose leases are counted.
    pub fn set_gauges(&self) {
        if let (Limit::Leases(max), Some(count)) = (self.record.limit, self.lease_count()) {
            let labels = [("name", self.name.clone())];
            metrics::gauge!("vault.quota.lease_count.counter", &labels).set(count as f64);
            metrics::gauge!("vault.quota.lease_count.max", &labels).set(max as f64);
        }
    }
}

/// Frees the memory of a filling that has failed or was cancelled.
struct ResetUnlessFilled<'a>(&'a Mutex<Leases>);

impl Drop for ResetUnlessFilled<'_> {
    fn drop(&mut self) {
        let mut leases = self.0.lock();
        if !leases.is_filled {
            *leases = Leases::default();
        }
    }
}

impl Admission {
    /// Keeps the room, because the lease is committed.
    pub fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        if let Some(Reservation { counter, hash }) = &self.0 {
            counter.state.lock().live.remove(hash);
        }
    }
}
