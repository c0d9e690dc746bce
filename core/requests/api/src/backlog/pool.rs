//! A limited resource of which one token gets a quarter, and one client address a half.
//!
//! A client below its limit may take any amount, so a single response always fits. The total counts
//! each client only up to its limit, so one huge response cannot block other clients.
//!
//! For example, in a pool of 100, a client that holds 80 is full, but adds only 25 to the sums of
//! its address and of the pool.

use std::{
    collections::HashMap,
    hash::Hash,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use parking_lot::Mutex;

/// The sender of a request. The token separates tenants behind one load balancer.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(super) struct Client {
    pub(super) network: IpAddr,
    /// Hash of the token, which may be invalid or missing.
    pub(super) token: u64,
}

#[derive(Debug)]
pub(super) struct Pool {
    max: usize,
    /// Changes only while `usage` is locked.
    total: AtomicUsize,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    by_client: HashMap<Client, usize>,
    by_network: HashMap<IpAddr, usize>,
}

/// An amount that a client holds until this value is dropped. The default belongs to no pool.
#[derive(Default)]
pub(crate) struct Share(Option<Holding>);

struct Holding {
    pool: Arc<Pool>,
    client: Client,
    amount: usize,
}

/// An amount before and after a change.
#[derive(Clone, Copy)]
struct Change {
    old: usize,
    new: usize,
}

impl Pool {
    pub(super) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, total: AtomicUsize::new(0), usage: Mutex::default() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.total.load(Ordering::Relaxed) == 0
    }

    /// Reports whether any client may have reached a limit.
    pub(super) fn is_busy(&self) -> bool {
        self.total.load(Ordering::Relaxed) >= self.max / 4
    }

    /// Reports whether a client, its address or all clients together have reached their limit.
    pub(super) fn is_full(&self, client: Client) -> bool {
        if !self.is_busy() {
            return false;
        }

        let usage = self.usage.lock();
        self.total.load(Ordering::Relaxed) >= self.max
            || usage.by_network.get(&client.network).is_some_and(|it| *it >= self.max / 2)
            || usage.by_client.get(&client).is_some_and(|it| *it >= self.max / 4)
    }

    /// Takes an amount, even if the pool is full.
    pub(super) fn take(self: &Arc<Self>, client: Client, amount: usize) -> Share {
        self.apply(client, Change { old: 0, new: amount });
        Share(Some(Holding { pool: Arc::clone(self), client, amount }))
    }

    /// Replaces an old amount of a client by a new amount.
    fn apply(&self, client: Client, change: Change) {
        let mut usage = self.usage.lock();
        let of_client = replace_term(&mut usage.by_client, client, change, self.max / 4);
        let of_network =
            replace_term(&mut usage.by_network, client.network, of_client, self.max / 2);

        let total = self.total.load(Ordering::Relaxed) - of_network.old + of_network.new;
        self.total.store(total, Ordering::Relaxed);
    }
}

/// Replaces `term.old` by `term.new` in the sum for `key`. Returns the old and the new sum, each
/// capped at `max`. The caller applies this change to the next higher sum.
fn replace_term<K: Eq + Hash>(
    sums: &mut HashMap<K, usize>,
    key: K,
    term: Change,
    max: usize,
) -> Change {
    let before = sums.remove(&key).unwrap_or_default();
    let after = before - term.old + term.new;
    if after > 0 {
        sums.insert(key, after);
    }
    Change { old: before.min(max), new: after.min(max) }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Some(Holding { pool, client, amount }) = &self.0 {
            pool.apply(*client, Change { old: *amount, new: 0 });
        }
    }
}
