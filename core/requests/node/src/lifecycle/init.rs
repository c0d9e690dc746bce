//! Initialization: creates the unseal keys, the barrier and the first root token.

use std::{sync::Arc, time::Duration};

use activation::{
    ACTIVATION, Active,
    errors::{barrier_error, seal_error},
    status::{InitRequest, InitResult, InitStatus},
    storage_calls::{op, storage_error},
};
use barrier::{Barrier, Claim};
use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::PgpKey;
use futures_util::future::{BoxFuture, join_all};
use ha::{HeldLock, LeaderLease};
use logical::{Error, Reason, Result};
use plugin_api::{Check, Membership, Secret};
use seal::{InitParams, SplitRequest};
use supervision::{
    cluster::witness,
    facts::{
        state::{SealedBy, State, Unsealed},
        transition::Transition,
    },
};
use tokio::time::timeout;

use crate::{
    ClusterContact, Node,
    node::{
        cleanup::{Cleanup, PreparedCleanup},
        stored::{self, StoredState},
    },
};

/// Time limit of the request that asks whether another node is initialized.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// End of the warning about a `retry_join` node that gives no answer.
const UNCHECKED: &str = "the initialization cannot check whether a cluster already exists there";

const DELETING: &str = "deleting the data of an unfinished initialization";
pub(super) const CONCURRENT_INIT: &str = "another server is initializing the same storage backend, \
    and this server has no HA lock; set ha_enabled in the storage stanza of all servers, or stop \
    the other server and restart this one";

/// The result of a successful initialization.
pub(super) struct InitialState {
    pub(super) unsealed: Arc<Unsealed>,
    pub(super) active: Arc<Active>,
    pub(super) root_token: Secret<String>,
}

/// A complete initialization, whose marker of unfinished work is removed from the storage.
struct Finished {
    state: InitialState,
    /// Warnings for the operator.
    warnings: Vec<String>,
}

/// What the storage contains after [`Node::clear_unless_initialized`].
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Content {
    /// No data of a cluster, so an initialization may begin.
    Cleared,
    Initialized,
}

impl Node {
    /// Initializes the storage and returns the keys and the root token. They are never shown again.
    ///
    /// With an auto seal the node is active afterwards, otherwise it is sealed. A failed
    /// initialization removes everything that it has written.
    pub fn initialize(&self, request: InitRequest) -> BoxFuture<'_, Result<InitResult>> {
        Box::pin(async move {
            self.refuse_in_recovery_mode()?;
            witness::refuse(&self.facts, "it cannot be initialized; initialize another node")?;
            self.refuse_beside_self_initialization()?;

            // Another node may have initialized the shared storage since this node was started.
            // Without this read, this node would create a second Raft cluster for its HA lock.
            if self.facts.lock_storage().is_some() {
                self.find_initialization().await?;
            }
            let transition = self.transition.lock().await;
            if self.is_initialized() {
                return Err(already_initialized());
            }

            self.facts.store.check_minimums().map_err(Error::invalid)?;
            let token_key = token_key(&request.root_token_pgp_key)?;
            // Vault may have written to the storage since this server was started.
            self.facts.store.check_origin().await.map_err(barrier_error)?;

            // The other nodes must see this flag before this node asks them. Otherwise two nodes could
            // be initialized at the same time, and create two clusters.
            let _flag = self.initialization.begin();
            self.refuse_second_cluster().await?;

            let mut prepared =
                self.facts.protection.prepare(&params(&request)).await.map_err(seal_error)?;
            self.create_cluster().await?;
            let lock = self.acquire_free_lock().await?;
            let written =
                self.write_under_lock(&transition, &mut prepared, token_key.as_ref(), lock.lease());
            let Finished { state, warnings } = match written.await {
                Ok(finished) => finished,
                Err(error) => {
                    lock.release().await;
                    return Err(error);
                }
            };

            tracing::info!("the storage is initialized");
            let InitialState { unsealed, active, root_token } = state;
            self.enter_first_state(&transition, &unsealed, active, lock).await;
            self.log_wait_for_keys();

            Ok(InitResult {
                unseal_keys: prepared.unseal_keys,
                recovery_keys: Some(prepared.recovery_keys).filter(|keys| !keys.is_empty()),
                root_token,
                warnings,
            })
        })
    }

    /// Makes the node active after its initialization if it has an auto seal, and otherwise sealed.
    pub(super) async fn enter_first_state(
        &self,
        transition: &Transition<'_>,
        unsealed: &Arc<Unsealed>,
        active: Arc<Active>,
        lock: HeldLock,
    ) {
        if self.facts.protection.is_auto() {
            transition.enter(Arc::new(State::Standby(Arc::clone(unsealed))));
            tracing::info!("the node is unsealed");
            unsealed.set_held_lock(Arc::new(lock));
            self.install(unsealed, active, None);
            self.start_leadership(unsealed);
        } else {
            unsealed.barrier.seal();
            lock.release().await;
            transition.enter(Arc::new(State::Sealed(SealedBy::Start)));
        }
    }

    /// Fails if another node is initialized, or is being initialized. This node must then join its
    /// cluster instead of creating another one. Nodes that do not respond are ignored.
    async fn refuse_second_cluster(&self) -> Result<()> {
        // Only the configured clusters count. An initialization overrides a join request.
        let targets = &self.facts.settings.join.targets;
        let checks = targets.iter().map(|target| self.check_nodes(target.contact.as_ref()));
        join_all(checks).await.into_iter().collect()
    }

    /// Asks the nodes of one `retry_join` block. It repeats addresses, because a load balancer leads to
    /// several nodes.
    async fn check_nodes(&self, contact: &dyn ClusterContact) -> Result<()> {
        let Ok(Ok(nodes)) = timeout(STATUS_TIMEOUT, contact.nodes()).await else {
            tracing::warn!("cannot find the retry_join nodes; {UNCHECKED}");
            return Ok(());
        };

        let tries = self.facts.settings.join.tries().max(nodes.len());
        let checks = nodes.iter().cycle().take(tries).map(|node| self.check_node(contact, node));
        join_all(checks).await.into_iter().collect()
    }

    async fn check_node(&self, contact: &dyn ClusterContact, node: &str) -> Result<()> {
        let response = timeout(STATUS_TIMEOUT, contact.send(node, "sys/init", None)).await;
        let response = response.ok().and_then(Result::ok);
        let Some(Ok(status)) = response.map(serde_json::from_value::<InitStatus>) else {
            tracing::warn!(node, "a retry_join node does not report its status; {UNCHECKED}");
            return Ok(());
        };

        if status.initialized {
            return Err(Error::invalid(format!(
                "{node} belongs to a cluster, which this node joins by itself; to create another \
                 cluster, remove the retry_join blocks from the configuration"
            )));
        }
        // The address may lead back to this node.
        if status.initializing.is_some_and(|id| id != self.facts.id) {
            return Err(Error::invalid(format!(
                "{node} is being initialized at the same time; this node joins its cluster \
                 afterwards. If both nodes return this error, initialize one of them again"
            )));
        }
        Ok(())
    }

    /// Creates the cluster of a clustered storage, with this node as its only member. An
    /// interrupted initialization may have done this already.
    pub(super) async fn create_cluster(&self) -> Result<()> {
        match self.facts.cluster() {
            Some(clustered) if clustered.membership() == Membership::None => {
                clustered.bootstrap(op()).await.map_err(storage_error)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Replaces the data of an unfinished initialization by the initial data, and removes this data
    /// after a failure. The caller holds the HA lock.
    async fn write_under_lock(
        &self,
        transition: &Transition<'_>,
        prepared: &mut seal::InitialKeys,
        token_key: Option<&PgpKey>,
        lease: &Arc<LeaderLease>,
    ) -> Result<Finished> {
        if self.clear_unless_initialized(transition, lease).await? == Content::Initialized {
            return Err(already_initialized());
        }
        let PreparedCleanup { cleanup, warnings } =
            Cleanup::prepare(&self.facts.storage, &mut prepared.records).await?;

        let written = match self.write_initial_state(prepared, token_key, &cleanup, lease).await {
            Ok(state) => {
                let finished = self.finish(&state.active, &cleanup).await;
                finished.map(|()| Finished { state, warnings })
            }
            Err(error) => Err(error),
        };

        if written.is_err() {
            self.undo_initialization(cleanup, lease).await;
        }
        written
    }

    /// Removes the data of this node's failed initialization. The next attempt repeats the cleanup,
    /// because a write that has timed out may take effect later.
    pub(super) async fn undo_initialization(&self, cleanup: Cleanup, lease: &LeaderLease) {
        if let Err(error) = self.clean_up(&cleanup, lease).await {
            tracing::error!(
                error = error.with_cause(),
                "cannot remove the data of a failed initialization; initialize again, or empty the \
                 storage if the server reports that it is initialized"
            );
        }
        self.facts.store.forget_commits();
        *self.initialization.pending_cleanup.lock().await = Some(cleanup);
    }

    /// Removes the marker of the unfinished initialization, unless another node has taken over.
    pub(super) async fn finish(&self, active: &Active, cleanup: &Cleanup) -> Result<()> {
        let transaction = active.begin();
        Cleanup::remove_marker_in(&transaction, self.require_marker(cleanup).await?);
        let Err(error) = active.commit(transaction).await else { return Ok(()) };

        // If another server has replaced the marker, that is the more useful error. A missing
        // marker proves no takeover, because the failed commit may have taken effect.
        if matches!(Cleanup::interrupted(self.facts.storage.as_ref()).await, Ok(Some(_))) {
            self.require_marker(cleanup).await?;
        }
        Err(error)
    }

    /// Fails if another server has replaced the marker of this node's initialization.
    async fn require_marker(&self, cleanup: &Cleanup) -> Result<Check> {
        let marker =
            cleanup.own_marker(self.facts.storage.as_ref()).await.map_err(storage_error)?;
        marker.ok_or_else(|| if self.has_ha() { lost_lock() } else { concurrent_init_error() })
    }

    /// Claims the storage for an initialization that no HA lock protects. The marker is checked after
    /// the claim is read, so this never replaces the claim of a later initialization.
    async fn claim_without_lock(&self, barrier: &Barrier, cleanup: &Cleanup) -> Result<Claim> {
        let found = barrier.find_claim(ACTIVATION).await;
        self.require_marker(cleanup).await?;
        barrier.claim(found.map_err(barrier_error)?).await.map_err(barrier_error)
    }

    /// Deletes the data of an unfinished initialization. Without an HA lock, only data that this
    /// process has written or has found at its start is deleted. Other data proves that a second
    /// server is running.
    pub(super) async fn clear_unless_initialized(
        &self,
        transition: &Transition<'_>,
        lease: &LeaderLease,
    ) -> Result<Content> {
        if self.is_initialized() {
            return Ok(Content::Initialized);
        }
        self.open_write_gate().await?;

        let storage = self.facts.storage.as_ref();
        let mut pending = self.initialization.pending_cleanup.lock().await;
        if let Some(cleanup) = pending.as_ref() {
            if cleanup.own_marker(storage).await.map_err(storage_error)?.is_some() {
                tracing::warn!("{DELETING}");
            }
            self.clean_up(cleanup, lease).await?;
            *pending = None;
        }

        let StoredState { state, cleanup: unfinished } = stored::read_again(&self.facts).await?;
        if !matches!(state, State::Uninitialized) {
            // Another server has initialized the storage. In a cluster, `auto_unseal` is already
            // waiting for that data. A single server unseals only if it initializes itself: a
            // rejected `sys/init` must not make it take the storage from the other server.
            if self.has_ha() {
                transition.enter(Arc::new(state));
            } else if self.initializes_itself() {
                transition.enter(Arc::new(state));
                self.start_auto_unseal();
            }
            return Ok(Content::Initialized);
        }

        let Some(unfinished) = unfinished else { return Ok(Content::Cleared) };
        if !self.has_ha() {
            return Err(concurrent_init_error());
        }
        tracing::warn!("{DELETING}");
        self.clean_up(&unfinished, lease).await?;
        Ok(Content::Cleared)
    }

    /// Runs a cleanup as long as this node holds the HA lock. Afterwards, the cleanup could delete
    /// the entries of the next holder.
    async fn clean_up(&self, cleanup: &Cleanup, lease: &LeaderLease) -> Result<()> {
        let cleared = lease.guard(cleanup.run(&self.facts.storage)).await;
        cleared.ok_or_else(lost_lock)?.map_err(storage_error)
    }

    /// Writes the seal records, the barrier and the initial server state with the root token. The
    /// marker of an unfinished initialization stays. If there is a `token_key`, the returned token
    /// is encrypted.
    pub(super) async fn write_initial_state(
        &self,
        prepared: &seal::InitialKeys,
        token_key: Option<&PgpKey>,
        cleanup: &Cleanup,
        lease: &Arc<LeaderLease>,
    ) -> Result<InitialState> {
        let records = prepared.records.clone();
        let now = self.facts.clock.now();
        let store = self.facts.store.clone();
        let barrier = Barrier::initialize_with(store, &prepared.root_key, records, now)
            .await
            .map_err(barrier_error)?;

        let written = self.activate_first(barrier, prepared, token_key, cleanup, lease).await;
        if written.is_err() {
            // A takeover by another server is the more useful error.
            self.require_marker(cleanup).await?;
        }
        written
    }

    /// Loads the first activation from a new barrier, and stores the root token.
    async fn activate_first(
        &self,
        barrier: Barrier,
        prepared: &seal::InitialKeys,
        token_key: Option<&PgpKey>,
        cleanup: &Cleanup,
        lease: &Arc<LeaderLease>,
    ) -> Result<InitialState> {
        let now = self.facts.clock.now();
        let claim = if self.has_ha() {
            None
        } else {
            Some(self.claim_without_lock(&barrier, cleanup).await?)
        };
        let unsealed = Unsealed::new(barrier, prepared.seal_key.clone());
        let active = self.activate(&unsealed, lease, claim.as_ref()).await?;

        let transaction = active.begin();
        let namespace = active.namespaces.root();
        let root = namespace.access.tokens.create_root(&namespace.view(&transaction), now).await?;
        let root_token = match token_key {
            None => root.token,
            Some(key) => {
                let message = key.encrypt(root.token.expose().as_bytes()).map_err(pgp_error)?;
                Secret::new(STANDARD.encode(message))
            }
        };

        active.commit(transaction).await?;
        self.facts.protection.load(self.facts.storage.as_ref()).await.map_err(seal_error)?;
        Ok(InitialState { unsealed, active, root_token })
    }
}

/// Returns how the keys of a new cluster are split.
pub(super) fn params(request: &InitRequest) -> InitParams {
    InitParams {
        secret: SplitRequest {
            shares: request.secret_shares.unwrap_or(0),
            threshold: request.secret_threshold.unwrap_or(0),
            pgp_keys: request.pgp_keys.clone(),
        },
        recovery: SplitRequest {
            shares: request.recovery_shares.unwrap_or(0),
            threshold: request.recovery_threshold.unwrap_or(0),
            pgp_keys: request.recovery_pgp_keys.clone(),
        },
    }
}

/// Parses the PGP key for the root token, if the request has one.
fn token_key(text: &str) -> Result<Option<PgpKey>> {
    if text.is_empty() {
        return Ok(None);
    }
    PgpKey::parse(text).map(Some).map_err(pgp_error)
}

fn concurrent_init_error() -> Error {
    Error::invalid(CONCURRENT_INIT).with_reason(Reason::ConcurrentInit)
}

fn already_initialized() -> Error {
    barrier_error(barrier::Error::AlreadyInitialized)
}

pub(super) fn lost_lock() -> Error {
    Error::unavailable("this node has lost the HA lock", "another node may initialize the cluster")
}

fn pgp_error(error: crypto::Error) -> Error {
    seal_error(seal::Error::Crypto(error))
}
