//! The states of a node. Everything that needs the encryption keys exists only in an unsealed node.

use std::sync::{Arc, OnceLock};

use activation::{
    Active,
    background::{Workers, interruption},
    status::Cluster,
};
use barrier::Barrier;
use crypto::Secret;
use ha::HeldLock;
use parking_lot::Mutex;
use replication::Roles;
use seal::Authorization;
use tokio::sync::watch;

use crate::cluster::sharing::Sharing;

/// Lifecycle state of a node, such as sealed, standby or active.
pub enum State {
    /// The storage is not initialized.
    Uninitialized,
    /// The node joins a cluster, or is a member of it, but has not received its data yet.
    Joining,
    /// The node is sealed.
    Sealed(SealedBy),
    /// The node is unsealed, and waits until it can become active.
    Standby(Arc<Unsealed>),
    /// The node is active and serves requests.
    Active(Activation),
}

/// The reason why a node is sealed. An auto seal unseals the node only after
/// [`Start`](Self::Start).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SealedBy {
    /// The node has not been unsealed since its start or its initialization. Or it has sealed
    /// itself, because a restore has brought data that its keys cannot decrypt.
    Start,
    /// An operator has sealed the node.
    Operator,
    /// Another server has taken over the storage.
    Takeover,
}

/// The state in memory and the background workers of an active node.
pub struct Activation {
    /// The loaded state.
    pub active: Arc<Active>,
    /// The background workers, which end with the activation.
    pub workers: Workers,
    /// The keys and the HA lock, which outlast the activation.
    pub unsealed: Arc<Unsealed>,
}

/// The part of a node's state that exists from its unsealing to its sealing.
pub struct Unsealed {
    /// The open barrier, which encrypts all stored data.
    pub barrier: Barrier,
    /// The key of the main seal. Each activation stores it inside the barrier, where a later change
    /// of the root key needs it.
    seal_key: Mutex<Option<Secret<Vec<u8>>>>,
    /// The combined key that operators have entered to migrate to another seal.
    /// The migration wipes it.
    pub migration_key: Mutex<Option<Secret<Vec<u8>>>>,
    /// Name and ID of the cluster, once they are known.
    pub cluster: OnceLock<Cluster>,
    /// The roles in replication, as this node has last read them.
    pub roles: Mutex<Roles>,
    /// The HA lock, while this node holds it.
    held_lock: Mutex<Option<Arc<HeldLock>>>,
    command: watch::Sender<LeadershipCommand>,
    /// Mutex that serializes the requests for a take-over.
    pub take_over: tokio::sync::Mutex<()>,
    /// What this node knows about the storage and the HA lock of the active node.
    pub sharing: Sharing,
    /// The keys that were entered to replace a Raft lock.
    pub(crate) lock_replacement: tokio::sync::Mutex<Option<Authorization>>,
}

/// Command for the task that holds the HA lock.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum LeadershipCommand {
    /// Tells the node to hold the HA lock and be active, or to wait for the lock.
    Lead,
    /// Become a standby and release the lock, so that another node can become active.
    StepDown,
    /// End the leadership task, because the node is sealed.
    Stop,
}

impl Activation {
    /// Ends the activation: the node answers no more requests from memory, and its background
    /// workers stop.
    pub fn end(&self) {
        self.active.leader_lease.end();
        self.stop();
    }

    /// Stops the background workers, and starts to close the backends of all mounts. Never blocks.
    pub fn stop(&self) {
        self.workers.stop();
        self.active.stop();
    }
}

impl State {
    /// Returns the loaded state, if the node is active.
    pub fn active(&self) -> Option<&Arc<Active>> {
        match self {
            Self::Active(activation) => Some(&activation.active),
            Self::Uninitialized | Self::Joining | Self::Sealed(_) | Self::Standby(_) => None,
        }
    }

    /// Returns the roles of the cluster in replication, or `None` if the node is sealed.
    pub fn roles(&self) -> Option<Roles> {
        let of_standby = || self.unsealed().map(|unsealed| *unsealed.roles.lock());
        self.active().map(|active| active.roles).or_else(of_standby)
    }

    /// Returns the keys and the HA lock, if the node is a standby or active.
    pub fn unsealed(&self) -> Option<&Arc<Unsealed>> {
        match self {
            Self::Active(activation) => Some(&activation.unsealed),
            Self::Standby(unsealed) => Some(unsealed),
            Self::Uninitialized | Self::Joining | Self::Sealed(_) => None,
        }
    }

    /// Returns the name and ID of the cluster, or `None` if the node is sealed.
    pub fn cluster(&self) -> Option<Cluster> {
        self.unsealed().and_then(|unsealed| unsealed.cluster.get().cloned())
    }
}

impl Unsealed {
    /// Creates the state of a node that has just been unsealed, and wants to become active.
    pub fn new(barrier: Barrier, seal_key: Option<Secret<Vec<u8>>>) -> Arc<Self> {
        Arc::new(Self {
            barrier,
            seal_key: Mutex::new(seal_key),
            migration_key: Mutex::default(),
            cluster: OnceLock::new(),
            roles: Mutex::default(),
            held_lock: Mutex::default(),
            command: watch::Sender::new(LeadershipCommand::Lead),
            take_over: tokio::sync::Mutex::default(),
            sharing: Sharing::new(),
            lock_replacement: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the main seal's key, if a copy of it may still have to be stored in the barrier.
    pub fn seal_key(&self) -> Option<Secret<Vec<u8>>> {
        self.seal_key.lock().clone()
    }

    /// Wipes the in-memory copy of the main seal's key, once the barrier stores the key.
    pub fn forget_seal_key(&self) {
        *self.seal_key.lock() = None;
    }

    /// Returns the HA lock, if this node holds it.
    pub fn held_lock(&self) -> Option<Arc<HeldLock>> {
        self.held_lock.lock().clone()
    }

    /// Keeps the HA lock that this node has acquired.
    pub fn set_held_lock(&self, held_lock: Arc<HeldLock>) {
        *self.held_lock.lock() = Some(held_lock);
    }

    /// Releases the HA lock if this node holds it. Before this call, the node must stop answering
    /// requests.
    pub async fn release_lock(&self) {
        let held_lock = self.held_lock.lock().take();
        if let Some(held_lock) = held_lock {
            held_lock.release().await;
        }
    }

    /// Sends a command to the task that holds the HA lock. After [`LeadershipCommand::Stop`],
    /// further commands are ignored.
    pub fn send(&self, next: LeadershipCommand) {
        self.command.send_if_modified(|command| {
            let changes = *command != LeadershipCommand::Stop && *command != next;
            if changes {
                *command = next;
            }
            changes
        });
    }

    /// Waits for a leadership command that ends this node's time as the active node, and returns
    /// the command.
    pub async fn wait_for_end(&self) -> LeadershipCommand {
        self.wait_for(|command| command != LeadershipCommand::Lead).await
    }

    /// Runs work that needs the keys. Its failures after the node is sealed are not logged.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let barrier = self.barrier.clone();
        interruption::scope(move || barrier.key_info().is_err(), work)
    }

    /// Waits until the node is sealed.
    pub async fn wait_for_seal(&self) {
        self.wait_for(|command| command == LeadershipCommand::Stop).await;
    }

    async fn wait_for(&self, wanted: impl Fn(LeadershipCommand) -> bool) -> LeadershipCommand {
        // The sender lives as long as `self`, so this cannot fail.
        let command =
            self.command.subscribe().wait_for(|command| wanted(*command)).await.map(|it| *it);
        command.unwrap_or(LeadershipCommand::Stop)
    }
}
