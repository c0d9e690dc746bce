//! The holder of a lease: a single server, or all nodes of a cluster together.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use super::record::random_id;

/// Time to live of a cluster's lease. It outlasts a failover.
pub(super) const CLUSTER_TTL: Duration = Duration::from_secs(30);
/// ID of the holder that all nodes of a cluster share.
pub(super) const CLUSTER: &str = "cluster";

/// Whether a single server or a cluster uses a bucket.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Tenancy {
    Server { ttl: Duration },
    Cluster,
}

/// The identity of a server. All storages that the server opens share it.
pub(crate) struct Holder {
    pub(super) id: String,
    /// Number of the server's open storages that have written.
    writers: AtomicUsize,
    /// Number of the server's storages that have written and are closed.
    former_writers: AtomicUsize,
}

impl Tenancy {
    /// Returns the time for which a request may still reach the service after the storage has given
    /// it up. For a single server, this is the last third of the lease.
    pub(crate) fn send_timeout(self) -> Duration {
        match self {
            Self::Server { ttl } => ttl / 3,
            Self::Cluster => dial::WRITE_DELAY_MAX,
        }
    }

    pub(super) const fn ttl(self) -> Duration {
        match self {
            Self::Server { ttl } => ttl,
            Self::Cluster => CLUSTER_TTL,
        }
    }
}

impl Holder {
    pub(crate) fn new() -> Self {
        Self { id: random_id(), writers: AtomicUsize::new(0), former_writers: AtomicUsize::new(0) }
    }

    /// Counts a storage that begins to write.
    pub(super) fn add_writer(&self) {
        self.writers.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a storage that no longer writes. Reports whether it was the last writer.
    pub(super) fn remove_writer(&self) -> bool {
        // In this order, `watch_writers` always sees the storage in one of the two counters.
        self.former_writers.fetch_add(1, Ordering::SeqCst);
        self.writers.fetch_sub(1, Ordering::SeqCst) == 1
    }

    /// Returns a function that reports whether the server has had only one writer since this call.
    pub(super) fn watch_writers(&self) -> impl Fn() -> bool {
        let before = self.former_writers.load(Ordering::SeqCst);
        move || {
            self.writers.load(Ordering::SeqCst) == 1
                && self.former_writers.load(Ordering::SeqCst) == before
        }
    }
}
