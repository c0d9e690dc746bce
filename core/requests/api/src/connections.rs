//! Limits the number of open connections over all listeners, and closes idle ones to make room.

use std::{
    cmp::Reverse,
    collections::HashMap,
    future::Future,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use logical::{Code, Error};
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::{activity::Activity, log_limiter::LogLimiter};

#[cfg(test)]
mod tests;

/// Maximum number of connections, however many files may be open: each connection costs memory,
/// too.
const CONNECTIONS_MAX: u64 = 16_384;
/// File descriptors that are reserved for the storage, audit files, plugins and reloads. If fewer
/// than 2048 files may be open, half of them are reserved.
const DESCRIPTORS_RESERVED: u64 = 1024;
/// Fraction of all connections that is closed at a time (one in 64). Closing them singly would need
/// a search for each new client.
const CLOSE_ONE_IN: usize = 64;
/// Fraction of all connections that is reserved for health checks and revocations (one in 64). For
/// a client that has running requests on more than half of all connections, the reserve is twice as
/// large.
const RESERVED_ONE_IN: usize = 64;
/// Time to wait for a free connection slot before further connections are closed.
const SLOT_WAIT: Duration = Duration::from_millis(100);

/// The open connections of a server, and their maximum number.
///
/// When all connection slots are in use, idle connections are closed for new clients. Connections
/// of the network with the most connections are closed first, beginning with the longest idle one.
/// So a client that opens too many connections only displaces its own. Connections with a running
/// request stay open.
#[derive(Debug)]
pub struct Connections {
    max: usize,
    slots: Arc<Semaphore>,
    open: Mutex<OpenConnections>,
    full_log: LogLimiter,
}

#[derive(Debug, Default)]
struct OpenConnections {
    last_id: u64,
    connections: HashMap<u64, Connection>,
}

#[derive(Debug)]
struct Connection {
    network: IpAddr,
    activity: Arc<Activity>,
}

impl Connections {
    /// Computes the maximum number of connections from the limit of open files of the process.
    pub fn for_open_files(open_files: u64) -> Self {
        let reserved = DESCRIPTORS_RESERVED.min(open_files / 2);
        let max = (open_files - reserved).clamp(1, CONNECTIONS_MAX);
        let max = usize::try_from(max).unwrap_or(1);
        let slots = Arc::new(Semaphore::new(max));
        Self { max, slots, open: Mutex::default(), full_log: LogLimiter::default() }
    }

    /// Waits for a free connection slot, and closes idle connections if there is none.
    pub(crate) async fn acquire_slot(&self) -> Option<OwnedSemaphorePermit> {
        loop {
            let slot = Arc::clone(&self.slots);
            if let Ok(slot) = slot.try_acquire_owned() {
                return Some(slot);
            }

            let closed = self.close_idlest();
            if let Some(events) = self.full_log.count_event() {
                tracing::warn!(
                    connections = self.max,
                    closed,
                    events,
                    "the connection limit is reached; the server closes the longest idle \
                     connections to admit new clients. If this continues, raise the limit of open \
                     files (LimitNOFILE), or look for a client that opens too many connections"
                );
            }

            let slot = Arc::clone(&self.slots).acquire_owned();
            if let Ok(slot) = timeout(SLOT_WAIT, slot).await {
                return slot.ok();
            }
        }
    }

    /// Reports whether fewer slots are free than twice the reserve. Only then can
    /// [`check_reserve`](Self::check_reserve) reject a request.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.slots.available_permits() < 2 * (self.max / RESERVED_ONE_IN)
    }

    /// Rejects a request if too few connections are free or idle. This reserve lets new clients
    /// connect for health checks and revocations while the other connections wait for responses.
    pub(crate) fn check_reserve(&self, client: IpAddr) -> logical::Result<()> {
        let client = network(client);
        if self.has_reserve_for(client) {
            return Ok(());
        }

        let text = "nearly all connections of the server wait for a response; try again later";
        if let Some(events) = self.full_log.count_event() {
            tracing::warn!(%client, connections = self.max, events, "a request was rejected: {text}");
        }
        Err(Error::new(Code::Unavailable, text))
    }

    /// Reports whether enough slots are free or idle. A client that has running requests on more
    /// than half of all connections must leave twice the reserve.
    fn has_reserve_for(&self, client: IpAddr) -> bool {
        let reserve = self.max / RESERVED_ONE_IN;
        let mut spare = self.slots.available_permits();
        let mut busy_for_client = 0;
        for connection in self.open.lock().connections.values() {
            if spare >= 2 * reserve {
                break;
            }
            if !connection.activity.is_processing() {
                spare += 1;
            } else if connection.network == client {
                busy_for_client += 1;
            }
        }

        let needed = if busy_for_client > self.max / 2 { 2 * reserve } else { reserve };
        spare >= needed
    }

    /// Spawns the task that serves a connection. The task may be aborted to make room for other
    /// clients.
    pub(crate) fn spawn(
        self: Arc<Self>,
        address: SocketAddr,
        activity: Arc<Activity>,
        slot: OwnedSemaphorePermit,
        serving: impl Future<Output = ()> + Send + 'static,
    ) {
        let connection =
            Connection { network: network(address.ip()), activity: Arc::clone(&activity) };
        let id = self.open.lock().insert(connection);
        let entry = ConnectionGuard { connections: self, id, _slot: slot };

        let task = tokio::spawn(async move {
            let _entry = entry;
            serving.await;
        });
        activity.set_task(task.abort_handle());
    }

    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.open.lock().connections.len()
    }

    /// Closes the longest idle connections and returns their number.
    pub(crate) fn close_idlest(&self) -> usize {
        let closed = self.open.lock().idlest(self.max / CLOSE_ONE_IN + 1);
        // The lock is released first, because the tasks take the lock when they end.
        closed.iter().for_each(|connection| connection.close());
        closed.len()
    }
}

impl Default for Connections {
    /// Returns the connection limit for a process that may open 1024 files, the usual default of
    /// Linux.
    fn default() -> Self {
        Self::for_open_files(1024)
    }
}

impl OpenConnections {
    fn insert(&mut self, connection: Connection) -> u64 {
        self.last_id += 1;
        self.connections.insert(self.last_id, connection);
        self.last_id
    }

    /// Returns up to `count` idle connections, chosen as [`Connections`] describes.
    fn idlest(&self, count: usize) -> Vec<Arc<Activity>> {
        let mut sizes: HashMap<IpAddr, usize> = HashMap::new();
        for connection in self.connections.values() {
            *sizes.entry(connection.network).or_default() += 1;
        }

        let size = |network| sizes.get(network).copied().unwrap_or_default();
        let mut idle: Vec<_> = self
            .connections
            .values()
            .filter(|connection| !connection.activity.is_processing())
            .map(|it| ((Reverse(size(&it.network)), it.activity.idle_since()), &it.activity))
            .collect();

        if idle.len() > count {
            idle.select_nth_unstable_by_key(count, |(order, _)| *order);
            idle.truncate(count);
        }
        idle.into_iter().map(|(_, activity)| Arc::clone(activity)).collect()
    }
}

/// Entry of a connection in [`Connections`]. Dropping it removes the entry and frees the connection
/// slot.
struct ConnectionGuard {
    connections: Arc<Connections>,
    id: u64,
    _slot: OwnedSemaphorePermit,
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.connections.open.lock().connections.remove(&self.id);
    }
}

/// Returns the address that identifies a client for limits. For IPv6 this is the /64 network,
/// because a client usually has all its addresses.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}
