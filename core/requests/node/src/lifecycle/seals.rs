//! Keeps the stored records of the seals up to date: after a change of the configuration, after a
//! KMS has a new version of its key, and during the migration to another seal.
//!
//! This is background work of an activation, because a KMS that does not answer must not delay a
//! failover.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{Active, background::StepResult, errors::seal_error};
use backup::schedules::Schedules;
use logical::Result;
use seal::{AutoSeal, ConfiguredSeal, KeyChange, NextStep, SHAMIR, SealName};
use tokio::time::timeout;

use crate::Node;

/// Time between two checks whether a KMS has a new version of its key.
const PERIOD: Duration = Duration::from_secs(3600);
/// Pause after an update of the stored seal records conflicts with another change.
const CONFLICT_PAUSE: Duration = Duration::from_secs(1);
/// Time for which a reload waits for the tests (proofs) of whether the previous seals still work.
const PROOF_TIME_MAX: Duration = Duration::from_secs(5);
/// Pause after a failed update of the seals' stored records.
const RETRY: Duration = Duration::from_secs(60);

/// The seal that `sys/seal-status` names.
pub(crate) struct ReportedSeal {
    pub(crate) kind: String,
    /// Whether operators have recovery keys instead of unseal keys.
    pub(crate) has_recovery_keys: bool,
}

/// Updates the stored records of the seals if necessary, and waits until the next check is due.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let Some(node) = node.upgrade() else { return Ok(StepResult::Done) };
    let pause = match node.maintain_seals(&active).await {
        Ok(pause) => pause,
        // A rekey has replaced the records in the meantime.
        Err(error) if error.is_conflict() => CONFLICT_PAUSE,
        Err(error) => {
            let error = error.with_cause();
            tracing::warn!(
                error,
                "cannot update the stored records of the seals, retrying in 60 s; a change of the \
                 seals or of their KMS keys may not be in effect yet"
            );
            RETRY
        }
    };

    // No further update follows soon. Automatic snapshots wait for this signal, because only the
    // updated records may open a snapshot.
    if pause >= RETRY {
        Schedules::of(&active).has_updated_seals.send_replace(true);
    }

    // A restart or a change in the DNS can lead a seal to this cluster without a change of its record.
    if pause == PERIOD
        && let Err(error) = node.check_independent_seal(None).await
    {
        tracing::error!(%error, "do not stop the cluster, because its seals cannot unseal it again");
    }

    // A restore or a rollback may have replaced the records, so the seals are tested again.
    node.facts.protection.request_proofs();
    let protection = Arc::clone(&node.facts.protection);
    drop(node);
    let _ = timeout(pause, protection.changed()).await;
    Ok(StepResult::Repeat)
}

impl Node {
    /// Checks that `new` can replace the seal with this name. A sealed node accepts any seal,
    /// because it has nothing to lose.
    pub async fn check_seal_replacement(
        &self,
        name: &SealName,
        new: &AutoSeal,
    ) -> seal::Result<()> {
        let Some(unsealed) = self.facts.state.load().unsealed().cloned() else { return Ok(()) };
        // Only a working seal restricts its replacement. Its key may have changed since its last test,
        // so the seals are tested again first.
        drop(timeout(PROOF_TIME_MAX, self.seal_proofs.prove_seals(&unsealed.barrier)).await);

        // The active node may have wrapped the key again since a standby has read the records.
        let protection = &self.facts.protection;
        if self.facts.state.load().active().is_none() {
            drop(timeout(PROOF_TIME_MAX, protection.reload(self.facts.storage.as_ref())).await);
        }
        protection.check_replacement(name, new).await
    }

    /// Replaces the seals in the configuration. The active node then updates the stored records.
    pub fn configure_seals(&self, seals: Vec<ConfiguredSeal>) {
        let could_unseal = !self.facts.protection.providers().is_empty();
        self.facts.protection.configure(seals);
        if !could_unseal {
            self.start_auto_unseal();
        }
    }

    /// Returns the seal that `sys/seal-status` names.
    ///
    /// This is the seal that unseals this node, which need not be the main seal: a Shamir seal
    /// stays the main one if a KMS seal is added beside it. Before the initialization
    /// and during a migration it is the seal of the configuration, as in Vault.
    pub(crate) fn reported_seal(&self) -> ReportedSeal {
        if self.is_witness() {
            return ReportedSeal { kind: "none".to_owned(), has_recovery_keys: false };
        }

        let stored = self.facts.protection.seals();
        let usable = stored.iter().filter(|seal| seal.is_configured);
        // The first auto seal wins, because `false` is less than `true`.
        if let Some(seal) = usable.min_by_key(|seal| seal.config.kind == SHAMIR) {
            let has_recovery_keys = seal.config.kind != SHAMIR && self.facts.protection.is_auto();
            return ReportedSeal { kind: seal.config.kind.clone(), has_recovery_keys };
        }

        match self.facts.protection.providers().first() {
            Some((_, provider)) => {
                ReportedSeal { kind: provider.kind().to_owned(), has_recovery_keys: true }
            }
            None => ReportedSeal { kind: SHAMIR.to_owned(), has_recovery_keys: false },
        }
    }

    /// Updates the records of the seals once. Returns the pause until the next time. Fails with a
    /// conflict if the records have changed in the meantime.
    pub(crate) async fn maintain_seals(&self, active: &Active) -> Result<Duration> {
        let storage = self.facts.storage.as_ref();
        let unsealed = self.facts.state.load().unsealed().cloned();
        let migration_key =
            unsealed.as_ref().and_then(|unsealed| unsealed.migration_key.lock().clone());

        let transaction = active.begin();
        let maintained =
            self.facts.protection.maintain(storage, &transaction, migration_key.as_ref());
        let maintained = maintained.await.map_err(seal_error)?;
        active.commit(transaction).await?;

        for (seal, error) in &maintained.failures {
            tracing::warn!(
                %seal,
                %error,
                "cannot update the stored key that this seal encrypts, retrying in {} s; keep the \
                 previous keys of its KMS until then, because unsealing may still need them",
                RETRY.as_secs()
            );
        }

        if let Some(unsealed) = unsealed
            && !self.facts.protection.is_migrating()
        {
            *unsealed.migration_key.lock() = None;
        }
        if maintained.next == NextStep::NewRootKey {
            let transaction = active.begin();
            let changed =
                self.facts.protection.change_keys(storage, &transaction, KeyChange::RootKey);
            changed.await.map_err(seal_error)?;
            active.commit(transaction).await?;
        }

        Ok(match maintained.next {
            NextStep::Repeat | NextStep::NewRootKey => Duration::ZERO,
            NextStep::Wait if !maintained.failures.is_empty() => RETRY,
            NextStep::Wait => PERIOD,
        })
    }
}
