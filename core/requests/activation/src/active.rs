//! The [`Active`] state: everything that an unsealed node needs to serve requests.
//!
//! Requests and background work share this state. Mounts, policies, tokens and leases belong to one
//! of the `namespaces`. Each commit passes the `gate`, and adds its intents to the `intent_queue`.
//! A standby has a read-only state (`read_state`), in which it replaces what is `outdated`.

mod attached;
pub mod cluster_record;
pub(crate) mod contention;
mod detached;
pub(crate) mod gate;
pub(crate) mod health;
pub mod hold;
pub(crate) mod intent_queue;
pub mod known_nodes;
pub(crate) mod lease_counts;
pub(crate) mod mounts;
pub(crate) mod namespaces;
pub(crate) mod outdated;
pub(crate) mod performance;
pub(crate) mod plugin_host;
pub mod read_state;
pub(crate) mod removals;
pub(crate) mod usage;
pub(crate) mod versions;
mod write_pause;

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use audit::{Broker, DeclaredDevice};
use barrier::{Barrier, Claim, FoundClaim, MIGRATED, MIGRATION_MARKER, Stream, Transaction};
use futures_util::future::join;
use ha::{LeaderLease, LeaderLeaseState};
use logical::{Clock, Code, Error, Result};
use mount::{NamespaceView, TransactionView, view::translate};
use plugin_api::Storage;
use replication::{DR_SECONDARY_FOLDER, Roles};
use sys::{Control, Endpoints};

use crate::{
    active::{
        contention::Contention,
        gate::{Gate, Invalidation},
        health::ActiveHealth,
        intent_queue::IntentQueue,
        namespaces::{Namespaces, SharedServices},
        performance::Performance,
    },
    data_format::DataFormat,
    errors::{barrier_error, no_longer_active},
    metrics::Metrics,
    migration,
    settings::NodeSettings,
    status::Cluster,
    storage_calls::op,
    transfers::Transfers,
    waits::Waits,
};

/// Storage key of the claim of the active node.
pub const ACTIVATION: &str = barrier::CLAIM_KEY;
/// Storage key of the active node's addresses.
pub const LEADER: &str = "core/leader";

/// The namespaces and audit devices of one activation, that is, one period in which this node is
/// active. A new activation reads them from the storage again.
///
/// A public field is plain data, or a part with its own methods. The methods for the other parts
/// stand in the modules of those parts.
pub struct Active {
    /// Name and ID of the cluster.
    pub cluster: Cluster,
    /// The roles of the cluster in replication. A change of role ends the activation.
    pub roles: Roles,
    /// The senders and receivers of replication.
    pub replication: Transfers,
    /// The state of performance replication.
    pub performance: Performance,
    /// The connections to other clusters.
    pub links: Arc<replication::link::LinkState>,
    /// Versions of the server that have been active, the oldest first.
    pub versions: Vec<sys::InstalledVersion>,
    /// The data format that commits must keep to.
    pub format: DataFormat,
    /// The source of the current time.
    pub clock: Clock,
    /// The open barrier, which encrypts all stored data.
    pub barrier: Barrier,
    /// The time for which this node may answer requests from memory.
    pub leader_lease: Arc<LeaderLease>,
    /// Fencing token that each commit checks. `None` if the storage accepted no writes when this
    /// node became active.
    pub claim: Option<Claim>,
    /// The root namespace, and the others that are loaded.
    pub namespaces: Namespaces,
    /// The audit devices.
    pub audit: Arc<Broker>,
    /// The tasks that background work must still carry out.
    pub(crate) intents: Arc<IntentQueue>,
    /// Gate that runs every commit of the active node, and detects when the state in memory may
    /// differ from the storage.
    pub gate: Gate,
    /// The queue of requests that keep conflicting on a key.
    contention: Contention,
    /// The running calls that may change other systems outside a transaction.
    pub(crate) detached: detached::DetachedCalls,
    /// The keys whose writes must wait for the recovery of an object.
    write_pause: write_pause::WritePause,
    /// Failures that requests and workers have noticed.
    pub health: ActiveHealth,
    /// The metrics of requests.
    pub metrics: Metrics,
    attached: attached::Attached,
    is_stopped: AtomicBool,
    /// Address of this node for clients (`api_addr`), or empty.
    pub address: String,
}

impl Active {
    /// Loads the server state from an open barrier. An empty barrier gets the default mounts,
    /// policies and cluster name.
    pub async fn start(
        barrier: Barrier,
        claim: Option<Claim>,
        leader_lease: Arc<LeaderLease>,
        settings: &NodeSettings,
        declared_audit: &[DeclaredDevice],
        control: Arc<dyn Control>,
        clock: Clock,
    ) -> Result<Self> {
        let roles = Roles::load(&barrier).await?;
        let performance = Performance::load(&barrier, roles, &settings.waits).await?;
        let transaction = performance.for_loading(barrier.begin().with_claim(claim.clone()));
        let now = clock.now();
        // Without a claim, the storage accepts no writes.
        let is_writable = claim.is_some();

        let root = TransactionView(&transaction);
        let cluster = cluster_record::open(&root, settings, !roles.owns_shared_data()).await?;
        let history = versions::open(&root, settings, is_writable, now).await?;

        let view = served_view(&transaction, roles);
        let audit = load_audit(settings, &clock, &view, declared_audit, claim.as_ref()).await?;

        let quotas = quota::Quotas::load(&view).await?;
        // This must share the commit of `versions::open`, because only the history tells which
        // release has stored the exemptions.
        migration::exemptions::keep_exact(&quotas, &view, &history, roles, is_writable).await?;

        let shared = SharedServices {
            barrier: barrier.clone(),
            audit: Arc::clone(&audit),
            quotas: Arc::new(quotas),
            batch_keys: Arc::new(access::BatchKeys::new(&cluster.id)),
            endpoints: control.endpoints(),
            control,
            hold: Arc::default(),
            usage: Arc::new(usage::Usage::new(settings.maximum_gauge_cardinality)),
            active: Arc::default(),
            settings: settings.clone(),
        };
        let namespaces = Namespaces::open(&view, shared, now).await?;
        drop(view);
        transaction.commit().await.map_err(translate)?;

        Ok(Self {
            gate: Gate::new(claim.as_ref().and_then(Claim::stream).cloned()),
            cluster,
            roles,
            replication: Transfers::default(),
            links: Arc::default(),
            performance,
            versions: history.versions,
            format: DataFormat::new(settings),
            clock,
            barrier,
            leader_lease,
            claim,
            namespaces,
            audit,
            intents: Arc::new(IntentQueue::new(settings.waits.late_call)),
            contention: Contention::default(),
            detached: detached::DetachedCalls::default(),
            write_pause: write_pause::WritePause::default(),
            health: ActiveHealth::default(),
            metrics: Metrics::new(),
            attached: attached::Attached::default(),
            is_stopped: AtomicBool::new(false),
            address: settings.identity.api_addr.clone(),
        })
    }

    /// Returns state that another crate keeps for this activation, such as that of the snapshot
    /// schedules. The first call creates it. The owner of the type wraps this call in a function.
    pub fn attached<T: Any + Default + Send + Sync>(&self) -> &T {
        self.attached.get()
    }

    /// Returns the time limits that have no configuration key.
    pub fn waits(&self) -> &Waits {
        &self.namespaces.shared.settings.waits
    }

    /// Returns the endpoints below `sys/`, with their flags.
    #[inline]
    pub fn endpoints(&self) -> &'static Endpoints {
        self.namespaces.shared.endpoints
    }

    /// Returns the hold on work and links.
    pub fn hold(&self) -> &hold::Hold {
        &self.namespaces.shared.hold
    }

    /// Reports whether this cluster relays a request to its primary. A cluster does so after a
    /// move, in which a new cluster has replaced it.
    ///
    /// Reads of snapshots and metrics are relayed only while the primary is reachable. Otherwise
    /// operators get those of this cluster.
    pub fn relays_request(&self, is_in_root: bool, path: &str, is_read: bool) -> bool {
        if !self.roles.relays {
            return false;
        }

        let is_read_for_primary = is_read && !self.health.cannot_relay();
        self.endpoints().is_relayed(is_in_root, path, is_read_for_primary)
    }

    /// Returns the stream of the commits of this activation. There is none without a claim.
    pub fn stream(&self) -> Option<&Stream> {
        self.claim.as_ref()?.stream()
    }

    /// Begins a transaction that fails to commit once another server has taken over the storage.
    pub fn begin(&self) -> Transaction {
        self.barrier.begin().with_claim(self.claim.clone())
    }

    /// Commits a transaction. After a conflict ([`Error::is_conflict`]) the caller must retry with
    /// a new transaction, as [`mount::retry_conflicts`] does.
    pub async fn commit(&self, transaction: Transaction) -> Result<()> {
        if transaction.has_writes() {
            self.admit_writes(&transaction, None).await?;
        }
        self.commit_awaiting(transaction, None).await
    }

    /// Stops the stream of commits, and starts to close the backends of all mounts. Never blocks.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        self.gate.stop_stream();
        self.namespaces.close();
    }

    /// Reports whether this activation is over: the node has replaced it, has given up the HA lock,
    /// or is sealed.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
            || self.leader_lease.state() == LeaderLeaseState::Ended
            || self.barrier.key_info().is_err()
    }

    /// Commits a transaction. `awaited` is the key of an intent that the caller carries out itself.
    /// The background worker skips this intent for the duration of one attempt. The caller must have
    /// called [`admit_writes`](Self::admit_writes).
    pub async fn commit_awaiting(
        &self,
        transaction: Transaction,
        awaited: Option<&str>,
    ) -> Result<()> {
        if !transaction.has_writes() {
            return transaction.commit().await.map_err(translate);
        }

        self.intents.add_on_commit(&transaction, awaited);
        self.apply_removals_on_commit(&transaction);
        match &self.claim {
            Some(_) => self.commit_in_format(transaction).await,
            None => Box::pin(self.claim_writable_storage()).await,
        }
    }

    /// Claims a storage that accepted no writes when the activation began. The current commit fails
    /// even if the claim succeeds: the node must first read its state again under the claim.
    async fn claim_writable_storage(&self) -> Result<()> {
        let claim = async {
            self.barrier.claim(self.barrier.find_claim(ACTIVATION).await?).await?;
            self.gate.invalidate(Invalidation::Outdated);
            Ok(())
        };
        self.gate.commit(claim).await?;

        let why =
            "the storage accepts writes again, and the server reloads its state; retry the request";
        Err(Error::unavailable(why, "the storage was read-only when this node became active"))
    }

    /// Returns the result of a request that has committed nothing, or an error if another node may
    /// be active by now. Such a result comes from memory, which may then be outdated. So the caller
    /// must read nothing from memory after this call.
    pub async fn if_still_active<T>(&self, result: Result<T>) -> Result<T> {
        // The next active node must not repeat a request that may have taken effect, and a sealed
        // node forwards nothing.
        if matches!(&result, Err(Error { code: Code::Unconfirmed | Code::Sealed, .. })) {
            return result;
        }

        self.gate.check_reads()?;
        // If the leader lease is not valid now, `confirm` waits for its renewal. It reads the
        // stored claim instead only if the HA lock guarantees no time.
        let is_active = match (self.leader_lease.state(), &self.claim) {
            (LeaderLeaseState::Valid, _) => true,
            (_, Some(_)) => Box::pin(self.leader_lease.confirm(self.keeps_claim())).await?,
            (_, None) => false,
        };
        if is_active { result } else { Err(no_longer_active()) }
    }

    /// Reads the stored claim, and reports whether no other node has replaced the claim of this
    /// activation. Otherwise this node steps down, whatever its HA lock says.
    pub async fn keeps_claim(&self) -> Result<bool> {
        let Some(claim) = &self.claim else { return Ok(true) };

        let is_stored = self.barrier.has_claim(claim).await.map_err(translate)?;
        if !is_stored {
            self.gate.invalidate(Invalidation::Deposed);
        }
        Ok(is_stored)
    }

    /// Runs work that may change other systems. It pauses while the leader lease has lapsed, and is
    /// cancelled when the activation ends, because the next activation takes over.
    pub async fn while_leading<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        tokio::select! {
            biased;
            _ = self.gate.invalidated() => Err(no_longer_active()),
            done = self.leader_lease.guard(Box::pin(work)) => done.ok_or_else(no_longer_active),
        }
    }

    /// Waits until this node stops being active, or must reload its state.
    pub async fn ended(&self) {
        tokio::select! {
            () = self.leader_lease.ended() => {}
            _ = self.gate.invalidated() => {}
        }
    }
}

async fn load_audit(
    settings: &NodeSettings,
    clock: &Clock,
    view: &NamespaceView<'_>,
    declared: &[DeclaredDevice],
    claim: Option<&Claim>,
) -> Result<Arc<Broker>> {
    let audit = Arc::new(Broker::new(clock.clone(), settings.audit_restrictions.clone()));
    audit.load(view, declared).await?;
    // Without a claim, the storage accepts no writes.
    if claim.is_some() {
        audit.store_declared(view, declared).await?;
    }
    Ok(audit)
}

/// Returns the view from which an activation loads its root namespace and its audit devices. A DR
/// secondary must not use the replicated data, so it has a folder of its own.
pub fn served_view(transaction: &Transaction, roles: Roles) -> NamespaceView<'_> {
    NamespaceView::new(transaction, if roles.is_dr_secondary() { DR_SECONDARY_FOLDER } else { "" })
}

/// Stores a claim again if the stored keyring cannot decrypt it, because a restore has undone a key
/// rotation. Otherwise the next active node would not continue the history of replication.
pub async fn keep_claim_readable(
    barrier: &Barrier,
    storage: &dyn Storage,
    lease: &LeaderLease,
    own: Option<Claim>,
) -> Result<Option<Claim>> {
    match own {
        Some(own) if barrier.get(ACTIVATION).await.is_err() => {
            claim(barrier, storage, lease, Some(&own)).await
        }
        own => Ok(own),
    }
}

/// Stores a new claim (fencing token), so that earlier active nodes can no longer write. `previous`
/// is the claim of this node that it replaces.
///
/// Returns `None` if the storage rejects writes, for example because the disk is full. A single
/// server can then still serve reads. Fails on a source that a migration has closed. `storage` is the
/// storage below `barrier`.
pub async fn claim(
    barrier: &Barrier,
    storage: &dyn Storage,
    lease: &LeaderLease,
    previous: Option<&Claim>,
) -> Result<Option<Claim>> {
    let claimed = match previous {
        Some(previous) => match check_not_migrated(storage).await {
            Ok(()) => barrier.replace_claim(previous).await,
            Err(error) => Err(error),
        },
        None => match find_claim_unless_migrated(barrier, storage).await {
            // If the lock is lost, the claim that was found may belong to a newer active node, and
            // must not be replaced.
            Ok(_) if !lease.is_still_owner().await => return Err(no_longer_active()),
            Ok(found) => barrier.claim(found).await,
            Err(error) => Err(error),
        },
    };

    match claimed {
        Ok(claim) => Ok(Some(claim)),
        // Only a single server has an unlimited leader lease. It continues without a claim if the
        // storage has definitely rejected the write.
        Err(barrier::Error::Storage(cause))
            if lease.is_unlimited() && !cause.retryable && !cause.maybe_applied =>
        {
            tracing::warn!(
                error = %cause,
                "the storage rejects writes, so the server is read-only; fix the storage, for \
                 example free disk space"
            );
            Ok(None)
        }
        // Clients wait for this reload, and can retry on a server of the destination.
        Err(error @ barrier::Error::Migrated) if previous.is_some() => {
            Err(Error::unavailable(error.to_string(), error))
        }
        Err(error @ barrier::Error::Migrated) => Err(barrier_error(error)),
        Err(error) => Err(translate(error)),
    }
}

/// Reads the stored claim. Fails if a migration has closed the storage since this node was unsealed.
async fn find_claim_unless_migrated(
    barrier: &Barrier,
    storage: &dyn Storage,
) -> barrier::Result<FoundClaim> {
    // The reads are concurrent, so that the marker adds no round trip to a failover.
    let (found, checked) = join(barrier.find_claim(ACTIVATION), check_not_migrated(storage)).await;
    checked?;

    // A migration stores the marker and then removes the claim, possibly between the two reads.
    let found = found?;
    if found.owner().is_none() {
        check_not_migrated(storage).await?;
    }
    Ok(found)
}

/// Fails if a migration has closed the storage.
async fn check_not_migrated(storage: &dyn Storage) -> barrier::Result<()> {
    match storage.get(op(), MIGRATION_MARKER).await? {
        Some(marker) if marker.value == MIGRATED => Err(barrier::Error::Migrated),
        _ => Ok(()),
    }
}
