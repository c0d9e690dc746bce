//! Unsealing with unseal keys or an auto seal, and sealing.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use activation::{
    Active,
    background::presence,
    cluster_record,
    errors::{barrier_error, removed, seal_error, unfinished_restore},
    status::{NodeSealStatus, UnsealRequest},
};
use backup::replace;
use barrier::Barrier;
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use logical::{Error, Result};
use plugin_api::{Check, Secret, Write};
use seal::{SealName, UnsealOutcome};
use supervision::{
    cluster::{
        join::{JoinFailure, JoinLog, JoinOutcome},
        witness,
    },
    facts::{
        state::{LeadershipCommand, SealedBy, State, Unsealed},
        transition::Transition,
    },
};
use sys::ReplayGuard;

use crate::{Node, lifecycle::activation::has_seal_key};

/// Maximum time that sealing waits for the encryption counter to be stored.
const COUNTER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two attempts to unseal. If a KMS could not be reached, the next attempt begins as
/// soon as it answers.
const RETRY: Duration = Duration::from_secs(5);

/// Maximum time that an unseal waits for the storage to apply its log, and the time between two checks.
const APPLYING_MAX: Duration = Duration::from_secs(10);
const APPLYING_PAUSE: Duration = Duration::from_millis(10);

/// Result of an attempt to unseal without an operator.
enum AutoUnseal {
    /// The node is unsealed, or no further attempt can unseal it.
    Ended,
    /// The auto seals have no record yet. They get one when operators enter keys on any node.
    AwaitsKeys,
}

/// What an unseal does with the main seal.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum MainSeal {
    Keep,
    /// The operators have passed the option `migrate`, so the new seal replaces the main seal.
    Migrate,
}

impl Node {
    /// Adds an unseal key to the current attempt, or resets the attempt. The last required key
    /// unseals the node.
    pub fn unseal(&self, request: UnsealRequest) -> BoxFuture<'_, Result<NodeSealStatus>> {
        Box::pin(async move {
            self.refuse_in_recovery_mode()?;
            witness::refuse(
                &self.facts,
                "it stays sealed; enter unseal keys only on the other nodes",
            )?;

            self.find_initialization().await?;
            if !self.is_initialized() {
                // Operators unseal the other nodes right after they have initialized the first one. An
                // error is logged by `wait_for_data`.
                let _ = self.try_to_join().await;
            }

            let transition = self.transition.lock().await;
            if self.facts.is_removed() {
                return Err(removed());
            }
            let state = self.facts.state.load_full();
            match (request, &*state) {
                (UnsealRequest::Reset, State::Standby(_) | State::Active(_)) => {
                    Err(Error::invalid("vault is unsealed"))
                }
                (UnsealRequest::Reset, _) => {
                    self.facts.protection.reset();
                    Ok(self.seal_status())
                }
                (UnsealRequest::Key { .. }, State::Uninitialized) => {
                    Err(Error::invalid("Vault is not initialized"))
                }
                (UnsealRequest::Key { .. }, State::Standby(_) | State::Active(_)) => {
                    Ok(self.seal_status())
                }
                (UnsealRequest::Key { key, .. }, State::Joining) => {
                    self.joining.enter_key_to_join(key)?;
                    Ok(self.seal_status())
                }
                (UnsealRequest::Key { key, migrate, seal }, State::Sealed(_)) => {
                    let main_seal = if migrate { MainSeal::Migrate } else { MainSeal::Keep };
                    self.enter_key(&transition, key, seal.as_deref(), main_seal).await
                }
            }
        })
    }

    /// Adds a key to the attempt of a sealed node, and unseals the node if that was the last one.
    async fn enter_key(
        &self,
        transition: &Transition<'_>,
        key: Secret<Vec<u8>>,
        seal_name: Option<&str>,
        main_seal: MainSeal,
    ) -> Result<NodeSealStatus> {
        // Another node may have changed the number of keys that are needed.
        self.load_seals().await?;
        let seal = seal_name.map(SealName::new).transpose().map_err(seal_error)?;
        let seal = seal.as_ref();
        self.check_migration(main_seal, seal)?;

        let outcome = self.facts.protection.enter_key(self.facts.storage.as_ref(), seal, key).await;
        if let UnsealOutcome::Unsealed(keys) = outcome.map_err(seal_error)? {
            self.activate_unsealed(transition, keys, main_seal).await?;
        }
        self.unseal_status(seal)
    }

    /// Reads the records of the seals before an attempt to unseal. Fails if data of Vault or
    /// OpenBao has arrived since the start, because the keys of that data would be accepted.
    pub(super) async fn load_seals(&self) -> Result<()> {
        self.await_committed_writes().await;

        // An interrupted restore may have replaced only some of the records, so it is finished
        // first.
        let finished = if self.facts.store.has_gate() {
            replace::finish_in_turn(&self.facts.store, &self.lock, self.facts.cache.as_deref())
                .await
        } else {
            self.archives.finish_restore(None).await
        };
        finished.map_err(unfinished_restore)?;

        self.facts.store.check_origin().await.map_err(barrier_error)?;
        self.facts.protection.load(self.facts.storage.as_ref()).await.map(drop).map_err(seal_error)
    }

    /// Waits until this node's copy of a clustered storage has applied the writes that it has
    /// received. A node that joins passes through all former seals and keys of its cluster.
    async fn await_committed_writes(&self) {
        let Some(clustered) = self.facts.storage.clustered() else { return };
        let committed = clustered.progress().committed;

        let begun = Instant::now();
        while clustered.progress().applied < committed && begun.elapsed() < APPLYING_MAX {
            tokio::time::sleep(APPLYING_PAUSE).await;
        }
    }

    /// Checks whether operators have to confirm that another seal replaces the main seal.
    fn check_migration(&self, main_seal: MainSeal, seal: Option<&SealName>) -> Result<()> {
        // Keys of one name in two services can get the same temporary seal name.
        let has_temporary_name =
            self.facts.protection.seals().iter().any(|it| it.name.is_temporary(&it.config.kind));
        let has_new_seal = self.facts.protection.is_migrating();

        match main_seal {
            MainSeal::Migrate if !has_new_seal && has_temporary_name => Err(Error::invalid(
                "migrate option passed, but seal migration is not possible: the storage already \
                 has a seal with the name of the new one; to migrate to another key, set an unused \
                 name in the stanza of the new seal on all nodes, and restart",
            )),
            MainSeal::Migrate if !has_new_seal => {
                Err(Error::invalid("migrate option passed, but seal migration is not possible"))
            }
            MainSeal::Keep if has_new_seal && seal.is_none() => Err(Error::invalid(
                "the configuration has a new seal: use the migrate option to replace the current \
                 seal, or add the stanza of the current seal to the configuration to keep it",
            )),
            MainSeal::Migrate | MainSeal::Keep => Ok(()),
        }
    }

    /// Returns the seal status. If `seal` is given, the key counts and the unseal progress refer to
    /// that seal.
    fn unseal_status(&self, seal: Option<&SealName>) -> Result<NodeSealStatus> {
        let status = self.seal_status();
        if seal.is_none() {
            return Ok(status);
        }

        let (keys, progress) = self.facts.protection.unseal_keys(seal).map_err(seal_error)?;
        Ok(NodeSealStatus {
            kind: keys.kind,
            threshold: keys.threshold,
            shares: keys.shares,
            progress: progress.entered,
            nonce: progress.nonce,
            ..status
        })
    }

    /// Unseals a node with an auto seal, or with the unseal keys that it got when it joined its
    /// cluster. Retries until this succeeds. Does nothing if an operator has sealed the node.
    ///
    /// In a cluster this first waits until the storage is initialized. Meanwhile, the node tries to
    /// join the clusters that the configuration names.
    pub fn auto_unseal(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.is_in_recovery_mode() {
                return;
            }
            self.wait_for_data().await;

            let mut logged = String::new();
            loop {
                match self.try_auto_unseal().await {
                    Ok(AutoUnseal::Ended) => break,
                    Ok(AutoUnseal::AwaitsKeys) => self.log_wait_for_keys(),
                    Err(error) => log_failed_unseal(&error, &mut logged),
                }
                self.wait_for_seals().await;
            }
            self.joining.forget_key();
        })
    }

    /// Waits until the storage is initialized and this node can read it. Meanwhile, the node tries
    /// to join a cluster. A single server does not wait, and neither does a removed node.
    async fn wait_for_data(&self) {
        let mut log = JoinLog::default();
        loop {
            if let Err(error) = self.find_initialization().await {
                tracing::warn!(%error, "cannot read whether the storage is initialized, retrying");
            }
            if !self.has_ha() || self.facts.has_data() || self.facts.is_removed() {
                return;
            }
            self.joining.pause_after(self.try_to_join().await, &mut log).await;
        }
    }

    /// Tries to join each known cluster once, unless this node is being initialized. Only an unsealed
    /// node joins the cluster of an HA lock.
    pub(crate) async fn try_to_join(&self) -> Result<Option<JoinOutcome>, JoinFailure> {
        if self.initialization.is_running() || self.facts.lock_storage().is_some() {
            return Ok(None);
        }

        match self.joining.try_to_join().await {
            // An initialization that has begun during the attempt looks like an interrupted one.
            Err(_) if self.initialization.is_running() || self.facts.has_data() => Ok(None),
            attempt => attempt,
        }
    }

    /// Waits before the next attempt to unseal.
    async fn wait_for_seals(&self) {
        let providers = self.facts.protection.providers();
        let answers = providers.iter().map(|(_, provider)| provider.wait_for_answer(RETRY));
        if answers.collect::<FuturesUnordered<_>>().next().await.is_none() {
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Reports whether the node is sealed, and neither an operator nor a takeover has sealed it.
    pub(super) fn may_unseal_itself(&self) -> bool {
        matches!(&**self.facts.state.load(), State::Sealed(SealedBy::Start))
    }

    /// Makes one attempt to unseal without an operator.
    async fn try_auto_unseal(&self) -> Result<AutoUnseal> {
        if !self.may_unseal_itself() || self.is_witness() {
            return Ok(AutoUnseal::Ended);
        }
        if self.facts.is_removed() {
            tracing::error!("{}", removed());
            return Ok(AutoUnseal::Ended);
        }

        let storage = self.facts.storage.as_ref();
        // Another node may have migrated to the seal of this node.
        self.load_seals().await?;
        let opened = match self.joining.combined_key() {
            Some(kek) => self.facts.protection.unseal_with(storage, kek).await,
            None if self.facts.protection.providers().is_empty() => {
                self.log_wait_for_keys();
                return Ok(AutoUnseal::Ended);
            }
            None => self.facts.protection.auto_unseal(storage).await,
        };
        let keys = match opened {
            Ok(keys) => keys,
            Err(seal::Error::Migration(_) | seal::Error::NotAuto) => {
                return Ok(AutoUnseal::AwaitsKeys);
            }
            Err(error) => return Err(auto_unseal_error(error)),
        };
        // Operators can enter unseal keys while a KMS does not answer.
        let transition = self.transition.lock().await;
        if self.may_unseal_itself() {
            self.activate_unsealed(&transition, keys, MainSeal::Keep).await?;
        }
        Ok(AutoUnseal::Ended)
    }

    /// Logs that the node is sealed until operators enter keys, once for each time that it is sealed.
    pub(crate) fn log_wait_for_keys(&self) {
        let state = self.facts.state.load_full();
        let current = Arc::downgrade(&state);
        let previous = std::mem::replace(&mut *self.logged_wait.lock(), current.clone());
        if !matches!(*state, State::Sealed(_)) || previous.ptr_eq(&current) {
            return;
        }

        let protection = &self.facts.protection;
        if protection.is_migrating() {
            tracing::info!(
                "the node waits for the keys of the previous seal, because the configuration has a \
                 new seal; enter them with \"strongroom operator unseal -migrate\""
            );
        } else if protection.is_auto() {
            tracing::info!(
                "the node waits for recovery keys; enter them with \"strongroom operator unseal\", \
                 or restart the server"
            );
        } else if self.awaits_peers() {
            tracing::info!("the node waits for the active node to unseal it, or for unseal keys");
        } else {
            tracing::info!(
                "the node waits for unseal keys; enter them with \"strongroom operator unseal\""
            );
        }
    }

    /// Seals the node. The keys are wiped and requests are rejected at once, even if the storage
    /// does not respond. Afterwards this waits up to 5 seconds until the encryption counter is
    /// stored, and releases the HA lock.
    pub fn seal(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let before = self.become_sealed(SealedBy::Operator).ok_or_else(Error::sealed)?;
            let Some(unsealed) = before.unsealed() else { return Ok(()) };

            let counter_write = unsealed.barrier.seal();
            // From now on, the task for the HA lock neither renews it nor acquires it again.
            unsealed.send(LeadershipCommand::Stop);
            tracing::info!("the node is sealed now, and serves no secrets until it is unsealed");

            if let Some(active) = before.active() {
                if let Some((check, write)) = counter_write {
                    store_encryption_counter(active, check, write).await;
                }
                if self.facts.may_have_rival() {
                    presence::remove(self.facts.storage.as_ref()).await;
                }
            }

            unsealed.release_lock().await;
            Ok(())
        })
    }

    /// Unseals the node with the root key. A single server is active afterwards. A node of a
    /// cluster is a standby, and becomes active as soon as it gets the HA lock. In a migration, the
    /// active node then replaces the main seal.
    pub(super) async fn activate_unsealed(
        &self,
        transition: &Transition<'_>,
        keys: seal::UnsealedKeys,
        main_seal: MainSeal,
    ) -> Result<()> {
        self.check_replay(&keys.root_key).await?;

        let barrier = Barrier::open(self.facts.store.clone(), &keys.root_key).await;
        let unsealed = Unsealed::new(barrier.map_err(barrier_error)?, keys.seal_key);
        match main_seal {
            MainSeal::Migrate => *unsealed.migration_key.lock() = keys.entered,
            // Only a migration needs the entered key, so it does not stay in memory.
            MainSeal::Keep => drop(keys.entered),
        }

        if self.has_ha() {
            self.load_standby_status(&unsealed).await;
        }
        if let Some(key) = unsealed.seal_key()
            && has_seal_key(&unsealed.barrier, &key).await?
        {
            unsealed.forget_seal_key();
        }

        let before = transition.enter(Arc::new(State::Standby(Arc::clone(&unsealed))));
        if !self.has_ha()
            && let Err(error) = self.lead_alone(transition, &unsealed).await
        {
            unsealed.barrier.seal();
            transition.enter(before);
            return Err(error);
        }

        tracing::info!("the node is unsealed");
        self.start_leadership(&unsealed);
        Ok(())
    }

    /// Reads the name, the ID and the roles of the cluster, which a standby reports too. If a read
    /// fails, the first activation sets them.
    async fn load_standby_status(&self, unsealed: &Unsealed) {
        let barrier = &unsealed.barrier;
        if let Ok(Some(cluster)) =
            cluster_record::stored_cluster(barrier, &self.facts.settings).await
        {
            unsealed.cluster.get_or_init(|| cluster);
        }
        if let Ok(roles) = replication::Roles::load(barrier).await {
            *unsealed.roles.lock() = roles;
        }
    }

    /// Activates a single server.
    async fn lead_alone(
        &self,
        transition: &Transition<'_>,
        unsealed: &Arc<Unsealed>,
    ) -> Result<()> {
        self.refuse_beside_cluster(unsealed).await?;
        self.fence_former_cluster().await;

        let lock = Arc::new(self.acquire_free_lock().await?);
        self.lead(transition, unsealed, &lock).await
    }

    /// Unseals a node with an auto seal in the background.
    pub(crate) fn start_auto_unseal(&self) {
        if let Some(node) = self.weak_self.upgrade() {
            tokio::spawn(async move { node.auto_unseal().await });
        }
    }
}

/// Commits the write with which a sealed barrier saves its number of encryptions.
async fn store_encryption_counter(active: &Active, check: Check, write: Write) {
    let transaction = active.begin();
    transaction.write_plain(check, write);
    let stored = tokio::time::timeout(COUNTER_TIMEOUT, active.commit(transaction)).await;

    // This is normal if all nodes of a clustered storage stop at the same time.
    if !matches!(stored, Ok(Ok(()))) {
        tracing::info!(
            "cannot store how often the encryption key was used; automatic key rotation uses an \
             estimate after the next unseal"
        );
    }
}

/// Converts the error of an auto seal. Rejected credentials stay the source, for [`is_rejection`].
fn auto_unseal_error(error: seal::Error) -> Error {
    match &error {
        seal::Error::Seal(cause) if cause.kind == plugin_api::ErrorKind::Unauthenticated => {
            Error { source: Some(Box::new(error.clone())), ..seal_error(error) }
        }
        _ => seal_error(error),
    }
}

/// Logs why an auto seal has not unsealed the node, unless this cause is `logged` already.
fn log_failed_unseal(error: &Error, logged: &mut String) {
    // The text about a damaged entry has the remedy.
    let cause = match &error.source {
        Some(source) if error.damaged_key().is_none() => source.to_string(),
        _ => error.to_string(),
    };
    if cause == *logged {
        return;
    }

    // Rejected credentials may get no further attempt.
    let outlook = if is_rejection(error) { "" } else { ", retrying until it succeeds" };
    tracing::warn!("auto unseal failed{outlook}: {cause}");
    *logged = cause;
}

/// Reports whether the service of a seal has rejected its credentials.
fn is_rejection(error: &Error) -> bool {
    let cause = error.source.as_ref().and_then(|source| source.downcast_ref::<seal::Error>());
    matches!(cause, Some(seal::Error::Seal(error))
        if error.kind == plugin_api::ErrorKind::Unauthenticated && !error.retryable)
}
