//! Begin and end of an activation: the node claims the storage, loads its state, and starts the
//! background workers. Afterwards it is a standby or sealed.
//!
//! An activation is one period as the active node. Its claim is the fencing token that each of its
//! commits checks. The claim is `None` only on a single server whose storage rejects writes. That
//! server still serves reads.

use std::sync::Arc;

use activation::{
    Active,
    background::{
        Workers, carry_out_intents, load_namespaces, maintain_keyring, maintain_mounts, presence,
        run_namespace_workers, start, trim_commit_log, watch_stream, with,
    },
    errors::{seal_error, unfinished_restore},
};
use backup::{schedules, stage};
use barrier::{
    Barrier, Claim,
    Error::{NotInitialized, WrongRootKey},
};
use crypto::Secret;
use ha::LeaderLease;
use logical::{Error, Result};
use mount::view::translate;
use supervision::{
    cluster::{autopilot, known_nodes, leader, lock_cluster, peer_unseal},
    facts::{
        HoldFlag,
        state::{Activation, LeadershipCommand, SealedBy, State, Unsealed},
    },
    health,
};

use crate::{
    Node,
    lifecycle::{checks, hold, read_ahead, reopen, seals},
    node::control::NodeControl,
    roles,
};

impl Node {
    /// Claims the storage and loads the server state from the barrier. If this node already has a
    /// claim, `previous` is that claim, and only that claim is replaced.
    pub(crate) async fn activate(
        &self,
        unsealed: &Unsealed,
        lease: &Arc<LeaderLease>,
        previous: Option<&Claim>,
    ) -> Result<Arc<Active>> {
        let barrier = unsealed.barrier.clone();

        // This check must precede the new claim, which replaces the evidence of a rollback.
        self.rollback.look_for_rollback(&barrier).await?;
        // The next claim must not be encrypted with a key that the storage has lost.
        if self.facts.observed.has(sys::Fault::STORAGE_ROLLBACK) {
            drop(barrier.refresh().await);
        }

        // The claim must come before all reads. Late writes of an earlier activation then either
        // took effect before the claim or are rejected.
        let claim =
            activation::claim(&barrier, self.facts.storage.as_ref(), lease, previous).await?;

        // An interrupted restore may have left a mixture of old and new entries. This node has no
        // local copy of the archive, so the restore reads it from the storage.
        let local_archive = None;
        self.archives.finish_restore(local_archive).await.map_err(unfinished_restore)?;

        // Another node may have changed any entry that this node has cached.
        if let Some(cache) = &self.facts.cache {
            cache.purge();
        }
        let caches_parsed_values = self.facts.cache.is_some();
        barrier.reset_parsed_values(caches_parsed_values);

        // Without a claim, another server could change what was read ahead.
        let cache = if claim.is_some() { self.facts.cache.as_deref() } else { None };
        read_ahead::during(cache, Box::pin(self.load_state(unsealed, lease, claim))).await
    }

    /// Loads the server state under a new claim, and announces this node to the standbys.
    async fn load_state(
        &self,
        unsealed: &Unsealed,
        lease: &Arc<LeaderLease>,
        claim: Option<Claim>,
    ) -> Result<Arc<Active>> {
        let barrier = unsealed.barrier.clone();

        // The keys come first, because another node or a restore may have changed the keyring. If a
        // restore has removed the key that encrypts the claim, the claim is stored again.
        self.refresh_keys(unsealed).await?;

        let storage = self.facts.storage.as_ref();
        let readable_claim =
            activation::keep_claim_readable(&barrier, storage, lease, claim).await?;

        // From here on, commits fail if the storage has lost what they depend on.
        self.rollback.protect_claim(&barrier, readable_claim.as_ref()).await?;

        // The stream reports commits to standbys and secondaries. Its start also applies the rest
        // of an interrupted change set, so it must precede the loading of the state.
        let settings = &self.facts.settings;
        let streaming_claim =
            roles::begin::start_stream(&barrier, readable_claim, self.has_ha(), settings).await?;

        let control = Arc::new(NodeControl::new(self.weak_self.clone()));
        let lease = Arc::clone(lease);
        let clock = self.facts.clock.clone();
        let audit = self.facts.declared_audit.load_full();
        let active =
            Active::start(barrier, streaming_claim, lease, settings, &audit, control, clock)
                .await?;
        let active = Arc::new(active);

        // The reasons for a hold must be known before the activation does any work.
        hold::begin(self, &active).await?;
        Box::pin(active.load_format(&self.facts.storage)).await?;
        active.namespaces.shared.active.get_or_init(|| Arc::downgrade(&active));
        activation::performance::start(&active).await?;

        // If a change of the replication role has ended the previous activation, this finishes it.
        roles::begin::complete(&active, &self.replication.links(&active)).await?;
        store_seal_key(&active, unsealed).await?;
        if self.has_ha() {
            lock_cluster::migration::record_removals(&self.facts, &active, unsealed).await?;
            leader::announce(&active, &self.facts, unsealed).await?;
        }
        Ok(active)
    }

    /// Makes the node serve requests with a newly loaded active state. It replaces the standby
    /// state, or the activation `before`. Returns `false` if the node was sealed or has lost the HA
    /// lock in the meantime.
    pub(crate) fn install(
        &self,
        unsealed: &Arc<Unsealed>,
        active: Arc<Active>,
        before: Option<&Arc<Active>>,
    ) -> bool {
        unsealed.cluster.get_or_init(|| active.cluster.clone());
        *unsealed.roles.lock() = active.roles;
        unsealed.sharing.note_activation(&self.facts);

        let workers = self.start_workers(&active);
        let activation = Activation { active, workers, unsealed: Arc::clone(unsealed) };
        let next = Arc::new(State::Active(activation));
        let replaced = self.transition.replace_state(&next, |state| match (state, before) {
            (State::Standby(current), None) => Arc::ptr_eq(current, unsealed),
            (State::Active(current), Some(before)) => Arc::ptr_eq(&current.active, before),
            _ => false,
        });

        match replaced.as_deref() {
            // Running requests may keep the replaced activation for a while.
            Some(State::Active(replaced)) => replaced.stop(),
            Some(_) if self.has_ha() => tracing::info!("this node is active now"),
            Some(_) | None => {}
        }
        replaced.is_some()
    }

    /// Starts all background work of an activation.
    fn start_workers(&self, active: &Arc<Active>) -> Workers {
        let node = &self.weak_self;
        let facts = &Arc::downgrade(&self.facts);
        let archives = &Arc::downgrade(&self.archives);

        let mut workers = roles::workers::start_all(active, node);
        workers.extend(checks::start_while_active(self, active));

        // A DR secondary must not revoke the leases of its primary, or run its tasks.
        if !active.roles.is_dr_secondary() && active.performance.has_data() {
            workers.extend([
                start(active, "starting the work of namespaces", run_namespace_workers),
                start(active, "loading namespaces", load_namespaces),
                start(active, "unfinished background work", carry_out_intents),
                start(active, "periodic maintenance of mounts", maintain_mounts),
            ]);
        }

        workers.extend([
            start(active, "replication links", with(node, crate::links::run)),
            start(active, "watching the stream of commits", watch_stream),
            start(active, "deleting old records of the commit log", trim_commit_log),
            start(active, "the hold on work", with(node, hold::run)),
            start(active, "ending the undo window", hold::await_undo_window),
            // This searches the namespaces for features that need a higher data format.
            start(active, "finding the data format", activation::search_namespaces),
            start(active, "keyring maintenance", maintain_keyring),
            start(active, "updating the seals", with(node, seals::run)),
            start(active, "metrics of replication", with(node, roles::status_worker::run)),
            start(active, "autopilot", with(facts, autopilot::run)),
            start(active, "storing the known nodes", with(facts, known_nodes::run)),
            start(active, "deleting unseal tickets", with(facts, peer_unseal::records::run)),
            // This deletes the marker of a Raft cluster that no longer provides the HA lock.
            start(active, "forgetting a former HA lock", with(facts, lock_cluster::unmark)),
            start(active, "automatic snapshots", with(archives, schedules::run)),
            start(active, "deleting the copy of a restored snapshot", with(archives, stage::clean)),
            start(active, "reloading the server state from the storage", with(node, reopen::run)),
        ]);

        // Another node may use this storage with a different HA lock. The heartbeat shows that node
        // that this one is still active.
        if self.facts.may_have_rival() {
            let step = with(&self.facts.heartbeats, presence::run);
            workers.push(start(active, "the heartbeat in the storage", step));
        }
        Workers(workers)
    }

    /// Makes an active node a standby. From then on, the node answers no requests from memory.
    pub(crate) fn become_standby(&self, unsealed: &Arc<Unsealed>) {
        // The node goes on reporting its outages until it reaches the next active node.
        health::keep_outages(&self.facts);

        let standby = Arc::new(State::Standby(Arc::clone(unsealed)));
        let before = self.transition.replace_state(&standby, |state| {
            matches!(state, State::Active(current) if Arc::ptr_eq(&current.unsealed, unsealed))
        });
        if let Some(State::Active(activation)) = before.as_deref() {
            // Parsed values are plaintext, and a standby does not see the commits that outdate
            // them.
            let caches_parsed_values = false;
            unsealed.barrier.reset_parsed_values(caches_parsed_values);
            activation.end();
            tracing::info!("this node is a standby now");
        }
    }

    /// Changes the state of an unsealed node to sealed, and stops its background workers. Returns
    /// the previous state. Never blocks. The caller must seal the barrier.
    pub(crate) fn become_sealed(&self, by: SealedBy) -> Option<Arc<State>> {
        let sealed = Arc::new(State::Sealed(by));
        let before = self.transition.replace_state(&sealed, |state| state.unsealed().is_some())?;
        if let State::Active(activation) = &*before {
            activation.end();
            if self.has_ha() {
                tracing::info!("this node steps down, because it is being sealed or stopped");
            }
        }
        Some(before)
    }

    /// Reads the keyring and the configuration of the seal again.
    ///
    /// Succeeds also if the stored keyring is damaged, as long as the keys in memory still fit the
    /// storage. Fails during a restore. If a restore has brought data with other keys, this node
    /// seals itself and then fails.
    pub(crate) async fn refresh_keys(&self, unsealed: &Unsealed) -> Result<()> {
        if let Err(error) = self.facts.protection.reload(self.facts.storage.as_ref()).await {
            tracing::warn!(
                %error,
                "cannot read the configuration of the seal; keeping the previous one"
            );
        }
        let Err(error) = unsealed.barrier.refresh().await else { return Ok(()) };

        // In the middle of a restore, the keyring says nothing about the keys of the snapshot.
        if self.archives.has_unfinished_restore().await.map_err(unfinished_restore)? {
            return Err(Error::unavailable(
                "a snapshot is being restored; retry the request",
                error,
            ));
        }
        // The restore may have ended after the first attempt.
        let Err(error) = unsealed.barrier.refresh().await else { return Ok(()) };

        // If the keys in memory still fit the storage, only the stored keyring is damaged, and
        // sealing would wipe its only intact copy. A proof tests whether a seal opens the stored
        // keys, so the next proofs report the damage.
        let may_be_damage = error.is_damage() || matches!(error, WrongRootKey | NotInitialized);
        if may_be_damage && unsealed.barrier.has_stored_keys().await.map_err(translate)? {
            self.facts.protection.request_proofs();
            return Ok(());
        }

        // The keyring is not just damaged, so these errors mean that the storage has other keys.
        let has_other_keys = matches!(
            error,
            WrongRootKey | barrier::Error::Corrupt { .. } | barrier::Error::UnknownTerm { .. }
        );
        if has_other_keys {
            self.seal_for_other_keys(unsealed, &error).await;
        }
        Err(translate(error))
    }

    /// Seals a node whose keys do not decrypt the storage, and lets its auto seal try the new data.
    async fn seal_for_other_keys(&self, unsealed: &Unsealed, error: &barrier::Error) {
        // `Start` is the only reason for sealing after which an auto seal may unseal the node.
        if self.become_sealed(SealedBy::Start).is_none() {
            return;
        }
        unsealed.barrier.seal();
        unsealed.send(LeadershipCommand::Stop);
        unsealed.release_lock().await;

        tracing::warn!(
            %error,
            "the keys of this node cannot decrypt the storage, so the node is sealed; unseal \
             it with the keys of the restored snapshot"
        );
        self.start_auto_unseal();
    }

    /// Holds all work on other systems until an operator releases it. Call this before the unseal.
    pub fn hold_work(&self) {
        *self.facts.hold_flag.lock() =
            Some(HoldFlag { since: self.facts.clock.now(), has_served: false });
    }
}

/// Moves the key of the main seal from memory into the barrier, if this node still has that key.
async fn store_seal_key(active: &Active, unsealed: &Unsealed) -> Result<()> {
    let Some(key) = unsealed.seal_key() else { return Ok(()) };

    if !has_seal_key(&active.barrier, &key).await? {
        let transaction = active.begin();
        seal::store_seal_key(&transaction, key);
        active.commit(transaction).await?;
    }
    unsealed.forget_seal_key();
    Ok(())
}

/// Reports whether the barrier contains this key of the main seal.
pub(crate) async fn has_seal_key(barrier: &Barrier, key: &Secret<Vec<u8>>) -> Result<bool> {
    let stored = seal::stored_seal_key(barrier).await.map_err(seal_error)?;
    Ok(stored.is_some_and(|stored| stored == *key))
}
