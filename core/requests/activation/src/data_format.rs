//! The data format of a cluster, which keeps older releases away from data that they would misread.
//!
//! The first commit that uses one of the `features` raises the format. It fails while an older standby
//! or secondary is present. Afterwards, older releases cannot become active (`cluster_record`) or
//! connect as a secondary. So safety does not depend on knowing all peers.

mod features;
pub(crate) mod search;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use barrier::{CommitLog, Transaction};
use futures_util::future::BoxFuture;
use logical::{Error, Result};
use mount::{TransactionView, translate};
use plugin_api::{ErrorKind, Storage};
use replication::{
    Kind,
    link::{self, DATA_FORMAT, Reader},
};
use tokio::time::{Instant, sleep};

pub use self::features::{EngineFeature, EngineFeatures};
use self::features::{Feature, Use};
use crate::{
    active::{Active, cluster_record, known_nodes},
    errors::barrier_cause,
    migration::fence,
    settings::NodeSettings,
    storage_calls::op,
};

/// Time after a failover within which the running standbys and secondaries have announced themselves.
const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(6);
const POLL_PERIOD: Duration = Duration::from_millis(100);

/// The data format during one activation.
#[derive(Default)]
pub struct DataFormat {
    pub(crate) engines: EngineFeatures,
    stored: Arc<AtomicU32>,
    /// The newest format that the first release of this cluster supports.
    of_creator: AtomicU32,
    /// Held while a commit raises the format.
    raising: tokio::sync::Mutex<()>,
    start: OnceLock<Start>,
}

/// The start of an activation.
struct Start {
    time: Instant,
    /// The storage backend, which may know further nodes.
    storage: Arc<dyn Storage>,
}

impl DataFormat {
    pub(crate) fn new(settings: &NodeSettings) -> Self {
        Self { engines: EngineFeature::all(settings), ..Self::default() }
    }

    /// Returns the data format of the stored data.
    pub fn get(&self) -> u32 {
        self.stored.load(Ordering::SeqCst)
    }

    /// Returns a warning if the format has risen above `before`. There is none if the release that
    /// created the cluster supports the new format.
    pub fn warning_since(&self, before: u32) -> Option<String> {
        let format = self.get();
        if format <= before || format <= self.of_creator.load(Ordering::SeqCst) {
            return None;
        }

        Some(format!(
            "The first use of a newer feature has raised the data format to {format}. To roll back \
             to a release without this format, first run \"strongroom operator snapshot restore\" \
             with an earlier snapshot."
        ))
    }
}

impl Active {
    /// Reads the format when the node becomes active. If the storage accepts writes, also repairs
    /// what an older release may have left:
    ///
    /// - In format 2, writes the fence again, which release 0.2.0 overwrites (`migration/fence.rs`).
    /// - In format 1, raises the format if the root namespace uses a newer feature already.
    pub async fn load_format(&self, storage: &Arc<dyn Storage>) -> Result<()> {
        let format = cluster_record::stored_format(&self.barrier).await?;
        self.format.stored.store(format, Ordering::SeqCst);
        let of_creator = cluster_record::creator_format(&self.barrier).await?;
        self.format.of_creator.store(of_creator, Ordering::SeqCst);

        self.format
            .start
            .get_or_init(|| Start { time: Instant::now(), storage: Arc::clone(storage) });
        self.links.require_format(format);
        if self.claim.is_none() {
            return Ok(());
        }

        let recorded = if format == fence::FORMAT {
            let transaction = self.begin();
            fence::write(&transaction).await?;
            self.commit(transaction).await
        } else if format < search::UNRECORDED_MAX
            && let Some(feature) = search::in_root(self).await?
        {
            self.adopt_format(feature).await
        } else {
            Ok(())
        };

        // A full storage backend must not keep the node from serving.
        if let Err(error) = recorded {
            tracing::warn!(
                error = error.with_cause(),
                "cannot store the data format; do not start an older release on this storage backend"
            );
        }
        Ok(())
    }

    /// Commits the writes of this cluster, and raises the format if they use a new feature.
    pub(crate) fn commit_in_format(&self, transaction: Transaction) -> BoxFuture<'_, Result<()>> {
        let uses = features::uses(&self.format.engines, &transaction, self.format.get());
        if uses.is_empty() {
            Box::pin(self.gate.commit(transaction.commit()))
        } else {
            Box::pin(self.commit_first_use(transaction, uses))
        }
    }

    /// Commits writes that seem to use a new feature. Fails if they do, and a peer is too old for it.
    async fn commit_first_use(&self, transaction: Transaction, uses: Vec<Use<'_>>) -> Result<()> {
        let Some(feature) = features::confirm(&transaction, uses).await else {
            return self.gate.commit(transaction.commit()).await;
        };
        self.check_readers(feature.name, feature.format).await?;

        let _raising = self.format.raising.lock().await;
        // The links require the new format before the commit, so that no older secondary connects
        // in between.
        let before = self.links.try_require_format(feature.format);
        let before = before.map_err(|older| rejection(feature.name, &older))?;

        let committed = self.commit_raising(transaction, feature).await;
        // After an unknown outcome, the format may be stored, so the links keep requiring it.
        if committed.is_err() && self.gate.invalidation().is_none() {
            self.links.require_format(before);
        }
        committed
    }

    /// Raises the format for a feature that is in use already. Older peers cannot prevent that.
    async fn adopt_format(&self, feature: Feature) -> Result<()> {
        let _raising = self.format.raising.lock().await;
        if feature.format <= self.format.get() {
            return Ok(());
        }
        self.links.require_format(feature.format);
        self.commit_raising(self.begin(), feature).await
    }

    /// Commits a transaction together with the format of a feature. The caller holds the lock
    /// `raising`.
    async fn commit_raising(&self, transaction: Transaction, feature: Feature) -> Result<()> {
        let Feature { name, format } = feature;
        cluster_record::raise_format(&transaction, format).await?;

        let stored = Arc::clone(&self.format.stored);
        transaction.on_commit(Box::new(move || {
            if stored.fetch_max(format, Ordering::SeqCst) < format {
                tracing::info!(
                    "the data format is now {format}, because {name} is in use; releases without \
                     this format can no longer serve the data"
                );
            }
        }));
        self.gate.commit(transaction.commit()).await
    }

    /// Fails if `subject` would raise the format beyond what this node or a present peer supports.
    pub async fn check_readers(&self, subject: &str, format: u32) -> Result<()> {
        if format <= self.format.get() {
            return Ok(());
        }
        self.await_announcements().await;

        let mut older = self.readers();
        older.push(Reader { name: "the active node".to_owned(), format: DATA_FORMAT });
        older.retain(|reader| reader.format < format);
        if older.is_empty() { Ok(()) } else { Err(rejection(subject, &older)) }
    }

    /// Returns the *readers*: the standbys and secondaries that have sent a heartbeat recently,
    /// each with the newest format that its release supports.
    pub fn readers(&self) -> Vec<Reader> {
        let nodes = self.namespaces.shared.control.nodes();
        let standbys = nodes.iter().filter(|node| !node.active).map(|node| Reader {
            name: format!("the standby {:.200}", node.name.escape_debug().to_string()),
            format: node.data_format,
        });
        standbys.chain(self.links.readers()).collect()
    }

    /// Waits for the first heartbeats of the known peers, if the activation has just begun.
    async fn await_announcements(&self) {
        let Some(start) = self.format.start.get() else { return };

        let expected = self.count_known_peers(&*start.storage).await;
        while start.time.elapsed() < ANNOUNCEMENT_TIME && self.readers().len() < expected {
            sleep(POLL_PERIOD).await;
        }
    }

    /// Returns the number of the other nodes and of the secondaries. An unreadable list counts as empty.
    async fn count_known_peers(&self, storage: &dyn Storage) -> usize {
        let transaction = self.begin();
        let nodes = match storage.clustered() {
            Some(clustered) => clustered.members(op()).await.map_or(0, |it| it.len()),
            None if self.leader_lease.is_unlimited() => 0,
            None => known_nodes::read(&transaction).await.map_or(0, |it| it.len()),
        };

        let mut peers = nodes.saturating_sub(1);
        for kind in Kind::ALL {
            let ids = link::secondary_ids(&TransactionView(&transaction), kind).await;
            peers += ids.map_or(0, |it| it.len());
        }
        peers
    }
}

/// Commits the writes that a secondary has received. `active` is `None` while the node becomes active.
/// A new format gets an earlier commit, because the received writes may fill theirs.
pub(crate) async fn commit_received(
    engines: &[EngineFeature],
    active: Option<&Active>,
    log: &CommitLog,
    transaction: Transaction,
) -> barrier::Result<()> {
    let uses = features::uses(engines, &transaction, active.map_or(0, |it| it.format.get()));
    if let Some(feature) = features::confirm(&transaction, uses).await {
        let raised = match active {
            Some(active) => Box::pin(active.adopt_format(feature)).await,
            None => Box::pin(raise_before_activation(log, feature.format)).await,
        };
        raised.map_err(|error| barrier_cause(&error, ErrorKind::Internal))?;
    }

    match active {
        Some(active) => active.gate.commit_untranslated(transaction).await,
        None => transaction.commit().await,
    }
}

async fn raise_before_activation(log: &CommitLog, format: u32) -> Result<()> {
    mount::retry_conflicts(|_| async {
        let transaction = log.begin();
        cluster_record::raise_format(&transaction, format).await?;
        transaction.commit().await.map_err(translate)
    })
    .await
}

fn rejection(subject: &str, older: &[Reader]) -> Error {
    let names: Vec<&str> = older.iter().map(|reader| reader.name.as_str()).collect();
    Error::invalid(format!(
        "{subject} needs a newer release on {}; upgrade there first, or stop the older nodes and \
         retry after 30 seconds",
        names.join(" and ")
    ))
}
