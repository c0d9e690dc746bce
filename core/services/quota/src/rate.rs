//! Counts the requests of clients, in intervals that begin with a client's first request.
//!
//! All quotas share one table of limited size. While it is full, new clients of a quota share one
//! rate. So a flood of addresses can neither exhaust the memory nor evade a quota.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::RateLimit;

const SHARDS: usize = 16;
/// Maximum number of counted addresses, for all quotas together.
pub(crate) const CLIENTS_MAX: usize = 200_000;
/// Minimum time between two searches of a shard for clients whose interval has ended.
const SWEEP_PAUSE: Duration = Duration::from_secs(1);
/// Time after which a shard is searched although it has room.
const SWEEP_PERIOD: Duration = Duration::from_secs(60);

/// The result of counting a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct RateDecision {
    /// Number of requests in each interval.
    pub limit: u64,
    /// Number of requests that are left in this interval.
    pub remaining: u64,
    /// Time until the interval ends.
    pub reset: Duration,
    /// For a refused request, the time until the client may send again.
    pub retry_after: Option<Duration>,
}

/// A client of one quota.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
struct Client {
    /// Serial number of the quota.
    serial: u64,
    /// `None` stands for all other clients.
    address: Option<IpAddr>,
}

/// The request counts of all clients of all quotas, in shards with a lock each.
#[derive(Default)]
pub(crate) struct Clients {
    shards: [Mutex<Shard>; SHARDS],
    hasher: RandomState,
}

#[derive(Default)]
struct Shard {
    windows: HashMap<Client, Window>,
    /// Time at which the ended intervals were last removed.
    swept: Option<Instant>,
}

/// The present interval of one client.
struct Window {
    ends: Instant,
    /// End of the client's block, which is in the past if there is none.
    blocked_until: Instant,
    used: u64,
}

impl Clients {
    /// Counts a request. `serial` identifies the quota.
    pub(crate) fn count(
        &self,
        serial: u64,
        limit: &RateLimit,
        address: IpAddr,
        now: Instant,
    ) -> Option<RateDecision> {
        if !limit.is_shared {
            let own = Client { serial, address: Some(address.to_canonical()) };
            if let Some(decision) = self.count_for(own, limit, now) {
                return Some(decision);
            }
        }
        self.count_for(Client { serial, address: None }, limit, now)
    }

    /// Counts a request of one client. Returns `None` for a new address if its shard is full.
    fn count_for(&self, client: Client, limit: &RateLimit, now: Instant) -> Option<RateDecision> {
        let mut shard = self.shards.get(self.hasher.hash_one(client) as usize % SHARDS)?.lock();
        Some(shard.window(client, now)?.count(limit, now))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().windows.len()).sum()
    }
}

impl Shard {
    /// Returns the interval of a client, after removing the ended ones if that is due. Returns
    /// `None` for a new address if the shard is full.
    fn window(&mut self, client: Client, now: Instant) -> Option<&mut Window> {
        let pause = if self.is_full() { SWEEP_PAUSE } else { SWEEP_PERIOD };
        if self.swept.is_none_or(|swept| now >= swept + pause) {
            self.windows.retain(|_, window| now < window.ends.max(window.blocked_until));
            self.windows.shrink_to_fit();
            self.swept = Some(now);
        }

        if self.is_full() && client.address.is_some() {
            return self.windows.get_mut(&client);
        }
        Some(self.windows.entry(client).or_insert(Window {
            ends: now,
            blocked_until: now,
            used: 0,
        }))
    }

    fn is_full(&self) -> bool {
        self.windows.len() >= CLIENTS_MAX / SHARDS
    }
}

impl Window {
    /// Counts a request. Begins a new interval if the last one has ended and the client is not
    /// blocked. A request above the limit starts the block.
    fn count(&mut self, rule: &RateLimit, now: Instant) -> RateDecision {
        let limit = (rule.rate.round() as u64).max(1);
        // A new window is recognized by its count and not by its times. Threads take the time
        // before they wait for the lock, so `now` may precede the window's creation.
        let is_new = self.used == 0;
        let is_blocked = !is_new && self.used >= limit && now < self.blocked_until;
        if is_new || (!is_blocked && now >= self.ends) {
            self.ends = now + Duration::from_secs(rule.interval);
            self.used = 0;
        }

        let is_allowed = self.used < limit;
        if is_allowed {
            self.used += 1;
        } else if !is_blocked {
            self.blocked_until = now + Duration::from_secs(rule.block_interval);
        }

        let free = self.ends.max(self.blocked_until);
        RateDecision {
            limit,
            remaining: limit - self.used,
            reset: self.ends.saturating_duration_since(now),
            retry_after: (!is_allowed).then(|| free.saturating_duration_since(now)),
        }
    }
}
