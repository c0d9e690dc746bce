//! Counts and limits concurrent work for each key, such as a storage key, a client or a database.

use std::{
    collections::BTreeMap,
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::hash;

/// A counter and a semaphore for each key that is in use. Clones share them.
///
/// Work that must wait uses [`acquire`](Self::acquire) or [`lock`](Self::lock). Work that is only
/// counted or rejected uses [`enter`](Self::enter) or [`try_enter`](Self::try_enter).
///
/// Only a 64-bit hash of each key is stored. Two keys that collide would share one limit. All
/// callers must pass types with equal hashes, such as `&str` and `&String`.
#[derive(Clone, Debug)]
pub struct KeyedLimiter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    permits_per_key: u32,
    /// A key has an entry exactly while it has a ticket.
    entries: Mutex<BTreeMap<u64, Entry>>,
    /// Number of all tickets. It changes only while `entries` is locked.
    total: AtomicUsize,
}

#[derive(Debug, Default)]
struct Entry {
    tickets: usize,
    /// `None` until a ticket asks for a permit.
    semaphore: Option<Arc<Semaphore>>,
}

/// The present numbers of tickets, from which a caller of `try_enter` decides whether there is
/// room.
#[derive(Clone, Copy)]
pub struct Load {
    /// Tickets with the key of the new one.
    pub of_key: usize,
    /// Tickets of all keys.
    pub total: usize,
}

/// A guard for one piece of work. The work counts for its key, and keeps its permits, until the
/// guard is dropped.
#[must_use]
pub struct Ticket {
    shared: Arc<Shared>,
    key: u64,
    permits: Option<OwnedSemaphorePermit>,
}

impl Default for KeyedLimiter {
    /// Creates a limiter with one permit for each key.
    fn default() -> Self {
        Self::new(1)
    }
}

impl KeyedLimiter {
    /// Creates a limiter with this number of permits for each key.
    pub fn new(permits_per_key: u32) -> Self {
        Self(Arc::new(Shared { permits_per_key, entries: Mutex::default(), total: 0.into() }))
    }

    /// Reports whether no work runs or waits. Takes no lock.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.total.load(Ordering::SeqCst) == 0
    }

    /// Reports whether work with this key runs or waits.
    pub fn contains(&self, key: impl Hash) -> bool {
        self.0.entries.lock().contains_key(&hash(key))
    }

    /// Counts work without taking a permit.
    pub fn enter(&self, key: impl Hash) -> Ticket {
        self.issue(&mut self.0.entries.lock(), hash(key))
    }

    /// Counts work if `has_room` accepts the current load. Otherwise returns that load.
    pub fn try_enter(&self, key: impl Hash, has_room: fn(Load) -> bool) -> Result<Ticket, Load> {
        let key = hash(key);
        let mut entries = self.0.entries.lock();
        let of_key = entries.get(&key).map_or(0, |entry| entry.tickets);
        let load = Load { of_key, total: self.0.total.load(Ordering::SeqCst) };

        if has_room(load) { Ok(self.issue(&mut entries, key)) } else { Err(load) }
    }

    /// Takes one permit of a key, if one is free.
    pub fn try_acquire(&self, key: impl Hash) -> Option<Ticket> {
        let mut ticket = self.enter(key);
        ticket.permits = Some(ticket.semaphore().try_acquire_owned().ok()?);
        Some(ticket)
    }

    /// Waits for one permit of a key, in the order of arrival. The call may be cancelled.
    pub async fn acquire(&self, key: impl Hash) -> Ticket {
        self.enter(key).wait_for(1).await
    }

    /// Waits for all permits of a key, in the order of arrival. The call may be cancelled.
    pub async fn lock(&self, key: impl Hash) -> Ticket {
        self.enter(key).wait_for(self.0.permits_per_key).await
    }

    fn issue(&self, entries: &mut BTreeMap<u64, Entry>, key: u64) -> Ticket {
        entries.entry(key).or_default().tickets += 1;
        self.0.total.fetch_add(1, Ordering::SeqCst);
        Ticket { shared: Arc::clone(&self.0), key, permits: None }
    }
}

impl Ticket {
    async fn wait_for(mut self, permits: u32) -> Self {
        // The semaphore is never closed, so this cannot fail.
        self.permits = self.semaphore().acquire_many_owned(permits).await.ok();
        self
    }

    /// Returns the semaphore of this ticket's key, and creates it at the first use.
    fn semaphore(&self) -> Arc<Semaphore> {
        let new = || Arc::new(Semaphore::new(self.shared.permits_per_key as usize));
        let mut entries = self.shared.entries.lock();
        Arc::clone(entries.entry(self.key).or_default().semaphore.get_or_insert_with(new))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut entries = self.shared.entries.lock();
        match entries.get_mut(&self.key) {
            Some(entry) if entry.tickets > 1 => entry.tickets -= 1,
            _ => drop(entries.remove(&self.key)),
        }
        self.shared.total.fetch_sub(1, Ordering::SeqCst);
    }
}
