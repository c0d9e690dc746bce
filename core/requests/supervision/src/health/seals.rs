//! Proves on an unsealed node that its seals could unseal it again, and rescues those that could not.
//!
//! A *proof* tests that a seal can still decrypt the stored keys.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    errors::{seal_error, unfinished_restore},
};
use backup::Archives;
use barrier::Barrier;
use futures_util::future::{join, join_all};
use health_checks::{Next, repeat};
use logical::{Error, Result};
use mount::translate;
use plugin_api::Storage;
use seal::{Protection, RESCUE, SealFailure, SealName, StoredKeys};
use sys::{Fault, Finding};

use crate::facts::Facts;

/// Time between two looks for due proofs. A look uses only the memory.
const PERIOD: Duration = Duration::from_millis(250);
/// Time between two reads of the stored keys while a seal fails. Another node may rewrap them.
const FAILING_PERIOD: Duration = Duration::from_millis(1250);

/// Tests the seals of a node against the stored keys.
pub struct SealProofs {
    storage: Arc<dyn Storage>,
    protection: Arc<Protection>,
    archives: Arc<Archives>,
}

/// Runs each proof when it is due.
pub async fn watch(proofs: Weak<SealProofs>, barrier: Barrier) {
    let mut last_proved = StoredKeys::default();

    repeat(PERIOD, async move || {
        let Some(proofs) = proofs.upgrade() else { return Next::Stop(()) };
        let mut due = proofs.protection.take_due();
        let has_failures = !proofs.protection.failures().is_empty();
        if due.is_empty() && !has_failures {
            return Next::After(PERIOD);
        }

        let Ok(keys) = proofs.stored_keys().await else {
            // Other conditions report a storage that fails.
            proofs.protection.request_proofs();
            return Next::After(FAILING_PERIOD);
        };

        let pause = if due.is_empty() { FAILING_PERIOD } else { PERIOD };
        // New stored keys may have repaired a failing seal, so all seals are proved again.
        if has_failures && keys != last_proved {
            due = proofs.protection.names();
        }
        proofs.prove(&due, &keys, &barrier).await;
        last_proved = keys;
        Next::After(pause)
    })
    .await;
}

/// Returns a warning for each seal whose key is not the stored one.
pub(super) fn key_conditions(facts: &Facts) -> Vec<Finding> {
    let mut keys = facts.protection.key_mismatches();
    // A standby keeps only the keys that are not retired, because its readiness reports the retired
    // ones. The active node keeps only the retired keys, because it stores any other key itself.
    keys.retain(|key| key.is_retired == facts.as_standby().is_none());
    keys.iter().map(|it| Fault::SEAL_KEY.about(format!("Seal {}", it.seal), &it.message)).collect()
}

impl SealProofs {
    /// Creates the checks of the seals, none of which has run.
    pub fn new(facts: &Facts, archives: &Arc<Archives>) -> Self {
        Self {
            storage: Arc::clone(&facts.storage),
            protection: Arc::clone(&facts.protection),
            archives: Arc::clone(archives),
        }
    }

    /// Proves all seals now, and returns those that do not work.
    pub async fn prove_seals(&self, barrier: &Barrier) -> Result<Vec<SealFailure>> {
        self.prove(&self.protection.names(), &self.stored_keys().await?, barrier).await;
        Ok(self.protection.failures())
    }

    /// Fails if this node could not be unsealed again without emergency keys.
    pub async fn check_restart(&self, barrier: &Barrier) -> Result<()> {
        let proved = self.protection.prove_any(&self.stored_keys().await?, barrier).await;
        proved.map_err(|cause| Error::invalid(format!("no seal can unseal: {cause}; {RESCUE}")))
    }

    /// Proves the seals in `all`, and compares the key of each with the stored one. Returns the
    /// seals whose proofs have failed.
    async fn prove(&self, all: &[SealName], keys: &StoredKeys, barrier: &Barrier) -> Vec<SealName> {
        let proofs: Vec<_> =
            all.iter().map(|it| self.protection.prove(it, keys, barrier)).collect();
        let comparisons: Vec<_> =
            all.iter().map(|it| self.protection.compare_key(it, barrier)).collect();

        // The next proof repeats a comparison that has failed.
        let (passed, _) = join(join_all(proofs), join_all(comparisons)).await;
        all.iter().zip(passed).filter(|(_, passed)| !passed).map(|(it, _)| it.clone()).collect()
    }

    /// Reads the keys, unless a restore is replacing them one by one.
    pub async fn stored_keys(&self) -> Result<StoredKeys> {
        let keys = StoredKeys::read(self.storage.as_ref()).await.map_err(seal_error)?;
        if self.archives.has_unfinished_restore().await.map_err(unfinished_restore)? {
            let text = "a snapshot is being restored; retry the request";
            return Err(Error::unavailable(text, "the stored keys are being replaced"));
        }
        Ok(keys)
    }

    /// Stores the keys in memory again for each provider, and for each Shamir seal that fails its
    /// proof. Returns the names of these seals, and warnings. Fails if a seal still does not work.
    pub async fn rewrap_seals(&self, active: &Active) -> Result<(Vec<String>, Vec<String>)> {
        let barrier = &active.barrier;
        let keys = self.stored_keys().await?;
        let failed = self.prove(&self.protection.names(), &keys, barrier).await;
        let mut seals = BTreeSet::from_iter(failed);
        // Only the key holders may give the new seal of a migration its record.
        if !self.protection.is_migrating() {
            seals.extend(self.protection.providers().into_iter().map(|(name, _)| name));
        }

        let transaction = active.begin();
        self.protection.repair_records(&keys, &transaction).map_err(seal_error)?;
        barrier.repair_keyring(&transaction).await.map_err(translate)?;
        active.commit(transaction).await?;

        let mut warnings = Vec::new();
        let mut refusals = Vec::new();
        for seal in &seals {
            let transaction = active.begin();
            match self.protection.rewrap(seal, self.storage.as_ref(), barrier, &transaction).await {
                Ok(warning) => {
                    active.commit(transaction).await?;
                    tracing::warn!(%seal, warning, "an operator has rewrapped the root key for this seal");
                    warnings.extend(warning);
                }
                Err(error) => refusals.push((seal.clone(), error.to_string())),
            }
        }

        if refusals.is_empty() {
            let failures = self.prove_seals(barrier).await?;
            refusals.extend(failures.into_iter().map(|it| (it.seal, it.cause)));
        }
        if refusals.is_empty() {
            return Ok((seals.iter().map(SealName::to_string).collect(), warnings));
        }
        Err(still_failing(&refusals))
    }
}

/// Returns the error for the seals that a rewrap has not repaired, each with its cause.
fn still_failing(seals: &[(SealName, String)]) -> Error {
    let causes = seals
        .iter()
        .map(|(seal, cause)| format!("the seal \"{seal}\" still does not work: {cause}; "));
    Error::invalid(format!(
        "{}do not restart any node; give the seal a working key, and run this command again",
        causes.collect::<String>()
    ))
}
