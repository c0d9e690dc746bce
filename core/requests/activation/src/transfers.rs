//! The senders and receivers of one activation, and their progress.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use async_trait::async_trait;
use barrier::{Barrier, CommitLog, Position, Stream, Transaction};
use logical::Namespace;
use mount::keys;
use outlined::outlined;
use parking_lot::Mutex;
use replication::{Error, Kind, Link, Progress, Receiver, Role, Sender, Source, Target, TookOver};
use storage::Cache;

use crate::{
    active::Active,
    data_format::{EngineFeatures, commit_received},
    performance,
};

/// A private key that a secondary deletes to find out whether its storage accepts writes again.
const PROBE: &str = "core/replication/dr/probe";

/// The transfers of data to the secondaries, and from the primary.
#[derive(Default)]
pub struct Transfers {
    /// The progress of each secondary, by kind and ID.
    secondaries: Mutex<BTreeMap<(Kind, String), Arc<Progress>>>,
    /// A receiver refers to the activation. So a background worker owns it, and ends the cycle.
    receivers: Mutex<BTreeMap<Kind, Weak<Receiver>>>,
}

/// The data of this activation, as the sender to a secondary reads it.
struct ActiveSource {
    active: Arc<Active>,
    log: CommitLog,
    /// The positions at which this cluster was promoted, at most one for each kind of replication.
    took_over: Vec<TookOver>,
}

/// The storage of a DR secondary, which keeps nothing of it in memory.
struct DrTarget {
    barrier: Barrier,
    log: CommitLog,
    engines: EngineFeatures,
    /// `None` before the activation has loaded its state.
    active: Option<Arc<Active>>,
    cache: Option<Arc<Cache>>,
}

// === impl Transfers ===

impl Transfers {
    /// Returns the progress of a secondary of this cluster.
    pub fn progress(&self, kind: Kind, id: &str) -> Arc<Progress> {
        Arc::clone(self.secondaries.lock().entry((kind, id.to_owned())).or_default())
    }

    /// Tells the sender of a secondary that somebody waits for the commits so far.
    pub fn hurry(&self, kind: Kind, id: &str) {
        if let Some(progress) = self.secondaries.lock().get(&(kind, id.to_owned())) {
            progress.hurry();
        }
    }

    /// Drops the progress of a revoked secondary, whose ID may be used again.
    pub fn forget(&self, kind: Kind, id: &str) {
        self.secondaries.lock().remove(&(kind, id.to_owned()));
    }

    /// Creates the receiver of a secondary, which exists as long as the caller keeps it. Returns
    /// `None` if the storage accepts no writes.
    pub fn open_receiver(
        &self,
        active: &Arc<Active>,
        kind: Kind,
        cache: Option<Arc<Cache>>,
    ) -> Option<Arc<Receiver>> {
        let log = log_of(active)?;
        let engines = Arc::clone(&active.format.engines);
        let receiver =
            Arc::new(new_receiver(kind, &active.barrier, log, engines, Some(active), cache));
        self.receivers.lock().insert(kind, Arc::downgrade(&receiver));
        Some(receiver)
    }

    /// Returns the receiver of a secondary.
    pub fn receiver(&self, kind: Kind) -> Option<Arc<Receiver>> {
        self.receivers.lock().get(&kind)?.upgrade()
    }

    /// Sends data to a secondary until the link fails. A demoted primary sends its remaining commits.
    pub async fn send(&self, active: &Arc<Active>, kind: Kind, id: &str, link: Link) -> Error {
        let Some(log) = log_of(active).cloned() else { return Error::Inactive };
        let mut took_over = Vec::new();
        for kind in Kind::ALL {
            let Ok(role) = Role::read(&active.begin(), kind).await else { return Error::Inactive };
            took_over.extend(role.took_over);
        }

        let source = ActiveSource { active: Arc::clone(active), log, took_over };
        let filter = (kind == Kind::Performance).then(|| performance::filter(active, id));
        let progress = self.progress(kind, id);
        let sender = Sender { source: Arc::new(source), kind, filter, progress };
        if active.roles.is_primary(kind) {
            sender.run(link).await
        } else {
            sender.run_demoted(link).await
        }
    }

    /// Finishes the changes that a secondary has received but not applied.
    pub async fn recover(
        &self,
        active: &Arc<Active>,
        kind: Kind,
    ) -> Result<Option<Position>, Error> {
        if active.claim.is_none() {
            // If the storage takes this write, a new activation begins.
            let transaction = active.begin();
            transaction.delete(PROBE);
            drop(active.commit(transaction).await);
            return Err(read_only());
        }
        self.receiver(kind).ok_or(Error::Inactive)?.recover().await
    }
}

/// Creates the receiver of a secondary. `active` is `None` before the activation has loaded its state.
pub fn new_receiver(
    kind: Kind,
    barrier: &Barrier,
    log: &CommitLog,
    engines: EngineFeatures,
    active: Option<&Arc<Active>>,
    cache: Option<Arc<Cache>>,
) -> Receiver {
    let target: Arc<dyn Target> = match kind {
        Kind::Dr => Arc::new(DrTarget {
            barrier: barrier.clone(),
            log: log.clone(),
            engines,
            active: active.cloned(),
            cache,
        }),
        Kind::Performance => performance::target(barrier, log, engines, active),
    };

    Receiver::new(target, kind)
}

/// Returns the problem of a secondary that could not store its claim.
pub fn read_only() -> Error {
    Error::Full("it accepts no writes".to_owned())
}

/// Returns the numbered commits of an activation, if the cluster replicates and can write.
pub fn log_of(active: &Active) -> Option<&CommitLog> {
    active.stream().and_then(Stream::log)
}

// === impl ActiveSource ===

#[async_trait]
#[outlined]
impl Source for ActiveSource {
    fn barrier(&self) -> &Barrier {
        &self.active.barrier
    }

    fn log(&self) -> &CommitLog {
        &self.log
    }

    fn took_over(&self) -> &[TookOver] {
        &self.took_over
    }

    async fn locate(&self, key: &str) -> Option<String> {
        let owner = keys::owner(key, None);
        let uuid = owner.mount?;
        let namespace = self.active.namespace(owner.namespace).await.ok()??;
        let routes = namespace.mounts.routes();
        let mount = routes.all().iter().find(|mount| mount.record.uuid == uuid)?;

        let (_, inner) = Namespace::split_key(key);
        let path = inner.split_once(mount.data_prefix()).map_or(inner, |(_, path)| path);
        let mount = format!("{}{}", namespace.namespace.path, mount.path());
        Some(format!("The entry is in the mount {mount}, and its path there begins with {path}"))
    }

    async fn confirm(&self) -> Result<(), Error> {
        self.active.if_still_active(Ok(())).await.map_err(|_| Error::Inactive)
    }
}

// === impl DrTarget ===

#[async_trait]
#[outlined]
impl Target for DrTarget {
    fn barrier(&self) -> &Barrier {
        &self.barrier
    }

    fn log(&self) -> &CommitLog {
        &self.log
    }

    async fn commit(&self, transaction: Transaction) -> barrier::Result<()> {
        commit_received(&self.engines, self.active.as_deref(), &self.log, transaction).await
    }

    fn is_replicated(&self, _: &str, _: bool) -> bool {
        true
    }

    fn purge_cache(&self) {
        if let Some(cache) = &self.cache {
            cache.purge();
        }
    }
}
