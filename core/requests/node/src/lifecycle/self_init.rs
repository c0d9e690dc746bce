//! Self-initialization: an initialization that also sends the requests of the `initialize` stanzas.
//!
//! The requests and the revocation of the root token happen while the storage has the marker of an
//! unfinished initialization. Until the last commit removes this marker, all nodes report that they
//! are uninitialized and serve no client. After a failure or a crash, the next attempt deletes the
//! data and starts again. So a cluster is either empty or completely configured.
//!
//! On a shared storage, the HA lock chooses the node. With Raft, the configuration chooses it.

mod founder;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    errors::{barrier_error, lock_error, seal_error},
    storage_calls::STORAGE_TIMEOUT,
};
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ha::{HeldLock, LeaderLease};
use logical::{
    Code, Data, Error, Flag, Namespace, Operation, Peer, Reason, Request, Response, Result,
};
use pipeline::serve;
use plugin_api::Secret;
use supervision::facts::transition::Transition;
use tokio::time::sleep;

pub use self::founder::FounderRule;
use super::init::{CONCURRENT_INIT, Content, InitialState, lost_lock, params};
use crate::{InitRequest, Node, node::cleanup::Cleanup};

/// Time between two looks at the state of this node while it waits for the HA lock.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The requests that configure a new server.
#[async_trait]
pub trait InitScript: Send + Sync {
    /// Sends all requests. The error is a message for the operator.
    async fn run(&self, session: &InitSession<'_>) -> Result<(), String>;
}

/// Access to a server that is being initialized, and that serves no client yet.
pub struct InitSession<'a> {
    active: &'a Active,
    root_token: &'a Secret<String>,
}

/// The final result of [`Node::initialize_itself`].
pub enum SelfInitOutcome {
    /// This node has initialized and configured the cluster.
    Done,
    /// The cluster is already initialized, or another node initializes it.
    NotNeeded,
    /// The script has failed with this message. The storage is still uninitialized.
    Failed(String),
}

/// The result of an attempt that must not be repeated.
enum Attempt {
    /// The storage is initialized and configured, and the node has yet to enter this state.
    Configured(InitialState),
    /// The storage was already initialized.
    NotNeeded,
    /// The server must stop with this message.
    Failed(String),
}

impl InitSession<'_> {
    /// Returns a request with the root token and without parameters.
    pub fn request(&self, operation: Operation, path: &str) -> Request {
        Request {
            id: crypto::random::uuid(),
            operation,
            path: path.to_owned(),
            namespace: Namespace::root(),
            token: Some(self.root_token.clone()),
            data: Data::new(),
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: None,
            body: None,
        }
    }

    /// Runs a request through the pipeline, with its policies and its audit devices.
    pub fn send(&self, request: Request) -> BoxFuture<'_, Result<Response>> {
        Box::pin(async move {
            if request.operation.writes() && crate::has_flag(&request.path, Flag::ChangesRole) {
                return Err(needs_running_cluster());
            }

            let response = serve::serve(self.active, request).await?;
            if response.then.is_some() { Err(needs_running_cluster()) } else { Ok(*response) }
        })
    }

    /// Runs the script, and then revokes the root token with its children.
    async fn configure(&self, script: &dyn InitScript) -> Result<(), String> {
        script.run(self).await?;
        match self.send(self.request(Operation::Update, "auth/token/revoke-self")).await {
            // A root token is only refused if the script has already revoked it.
            Err(error) if error.code != Code::PermissionDenied => {
                Err(format!("cannot revoke the root token: {}", error.with_cause()))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

impl Node {
    /// Makes the node refuse `sys/init`, which would skip the stanzas and give a root token to any
    /// client. Call this before the listeners serve requests.
    pub fn reserve_for_self_initialization(&self) {
        self.initialization.reserve();
    }

    /// Reports whether the node is reserved for self-initialization, and has the auto seal for it.
    pub fn initializes_itself(&self) -> bool {
        self.initialization.is_reserved() && self.facts.protection.is_auto()
    }

    /// Sets the warning that `sys/seal-status` shows to all clients while the node is uninitialized.
    pub fn set_self_init_status(&self, status: String) {
        *self.initialization.status.lock() = Some(status);
    }

    /// Returns the ID of this node in a clustered storage.
    pub fn storage_node_id(&self) -> Option<String> {
        self.facts.cluster().map(|clustered| clustered.this_node().id)
    }

    pub(super) fn refuse_beside_self_initialization(&self) -> Result<()> {
        if self.is_initialized() || !self.initialization.is_reserved() {
            return Ok(());
        }
        Err(Error::invalid(
            "this server initializes itself, and its log shows the progress or the problem; to \
             initialize it manually, remove the initialize stanzas from its configuration and \
             restart it",
        ))
    }

    /// Makes one attempt to initialize and configure the cluster, without recovery keys. An error
    /// says what the node waits for, and the caller tries again.
    pub fn initialize_itself<'a>(
        &'a self,
        script: &'a dyn InitScript,
        rule: FounderRule,
    ) -> BoxFuture<'a, Result<SelfInitOutcome>> {
        Box::pin(async move {
            let _flag = self.initialization.begin();
            if self.is_initialized() || !founder::is_founder(&self.facts, rule).await? {
                return Ok(SelfInitOutcome::NotNeeded);
            }

            if let Err(problem) = self.facts.store.check_minimums() {
                return Ok(SelfInitOutcome::Failed(problem));
            }
            self.facts.store.check_origin().await.map_err(barrier_error)?;
            let without_keys = params(&InitRequest::default());
            let keys = self.facts.protection.prepare(&without_keys).await.map_err(seal_error)?;

            self.set_self_init_status("self-initialization is waiting for the HA lock".to_owned());
            let Some(lock) = self.lock_for_initialization().await? else {
                return Ok(SelfInitOutcome::NotNeeded);
            };

            self.set_self_init_status("self-initialization is running".to_owned());
            let transition = self.transition.lock().await;
            let outcome = match self.write_configured(&transition, keys, script, lock.lease()).await
            {
                Ok(Attempt::Configured(InitialState { unsealed, active, .. })) => {
                    self.enter_first_state(&transition, &unsealed, active, lock).await;
                    return Ok(SelfInitOutcome::Done);
                }
                Ok(Attempt::NotNeeded) => Ok(SelfInitOutcome::NotNeeded),
                Ok(Attempt::Failed(message)) => Ok(SelfInitOutcome::Failed(message)),
                Err(error) => Err(error),
            };

            lock.release().await;
            outcome
        })
    }

    /// Creates the cluster of a clustered storage, and acquires the HA lock. Returns `None` if this
    /// node finds an initialized cluster meanwhile.
    async fn lock_for_initialization(&self) -> Result<Option<HeldLock>> {
        {
            // A running attempt to join a cluster ends first.
            let _transition = self.transition.lock().await;
            if self.is_initialized() {
                return Ok(None);
            }
            self.create_cluster().await?;
        }

        let initialized = async {
            while !self.is_initialized() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            lock = self.lock.acquire(STORAGE_TIMEOUT) => {
                let why = "another node holds the HA lock, and may be initializing the storage";
                lock.map_err(lock_error)?.map(Some).ok_or_else(|| Error::new(Code::Upstream, why))
            }
            () = initialized => Ok(None),
        }
    }

    /// Writes the initial state and runs the script, under the HA lock. Removes the data after a
    /// failure.
    async fn write_configured(
        &self,
        transition: &Transition<'_>,
        mut keys: seal::InitialKeys,
        script: &dyn InitScript,
        lease: &Arc<LeaderLease>,
    ) -> Result<Attempt> {
        if self.clear_unless_initialized(transition, lease).await? == Content::Initialized {
            return Ok(Attempt::NotNeeded);
        }
        let mut cleanup = Cleanup::prepare(&self.facts.storage, &mut keys.records).await?.cleanup;
        cleanup.keep_if_finished();

        let attempt = self.write_and_run(&keys, script, &cleanup, lease).await;
        if !matches!(attempt, Ok(Attempt::Configured(_))) {
            self.undo_initialization(cleanup, lease).await;
        }

        match attempt {
            // Without an HA lock, this server would take the storage away from the other one.
            Err(error) if error.reason == Reason::ConcurrentInit => {
                Ok(Attempt::Failed(CONCURRENT_INIT.into()))
            }
            attempt => attempt,
        }
    }

    /// Does the writes of one attempt.
    async fn write_and_run(
        &self,
        keys: &seal::InitialKeys,
        script: &dyn InitScript,
        cleanup: &Cleanup,
        lease: &Arc<LeaderLease>,
    ) -> Result<Attempt> {
        let state = self.write_initial_state(keys, None, cleanup, lease).await?;

        let session = InitSession { active: &state.active, root_token: &state.root_token };
        *self.initialization.configuring.lock() = Arc::downgrade(&state.active);
        let configured = session.configure(script).await;
        *self.initialization.configuring.lock() = Weak::new();

        if let Err(message) = configured {
            let has_lock = lease.is_still_owner().await;
            discard_state(&state);
            // The script is not at fault if another node has taken over.
            if !has_lock {
                return Err(lost_lock());
            }
            return self.explain_failed_script(message, cleanup).await;
        }

        if let Err(error) = self.finish(&state.active, cleanup).await {
            discard_state(&state);
            return Err(error);
        }
        Ok(Attempt::Configured(state))
    }

    /// Returns the message of a failed script, unless another server has replaced the marker.
    async fn explain_failed_script(&self, message: String, cleanup: &Cleanup) -> Result<Attempt> {
        match cleanup.own_marker(self.facts.storage.as_ref()).await {
            Ok(None) if self.has_ha() => Err(lost_lock()),
            Ok(None) => Ok(Attempt::Failed(CONCURRENT_INIT.to_owned())),
            Ok(Some(_)) | Err(_) => Ok(Attempt::Failed(message)),
        }
    }
}

/// Closes the namespaces of a failed attempt, and wipes its keys.
fn discard_state(state: &InitialState) {
    state.active.namespaces.close();
    state.unsealed.barrier.seal();
}

fn needs_running_cluster() -> Error {
    Error::invalid("this request needs a running cluster; send it after the start")
}
