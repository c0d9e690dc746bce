//! Collects and verifies the unseal keys and recovery keys that operators enter.

use barrier::Transaction;
use crypto::Secret;
use plugin_api::Storage;

use super::{Protection, draft::Draft};
use crate::{
    Error, Quorum, QuorumProgress, Result, SealConfig, SealName, ShareOutcome, UnsealOutcome,
    UnsealedKeys,
    records::{RECOVERY_KEY, Records},
    shamir, split,
};

/// Keys that operators have entered to unseal.
#[derive(Default)]
pub(super) struct UnsealAttempt {
    /// Configuration of the unseal or recovery keys that are being entered. Keys for another seal,
    /// or after a rekey, begin a new attempt.
    keys: Option<SealConfig>,
    quorum: Option<Quorum>,
}

impl Protection {
    /// Returns the configuration of the keys that operators enter to unseal with this seal, and how
    /// many of them were entered. `None` stands for the main seal.
    pub fn unseal_keys(&self, seal: Option<&SealName>) -> Result<(SealConfig, QuorumProgress)> {
        let records = self.records().ok_or(Error::NotInitialized)?;
        let keys = key_config(&records, seal)?;

        let attempt = &self.state.lock().attempt;
        let quorum = attempt.quorum.as_ref().filter(|_| attempt.keys.as_ref() == Some(&keys));
        let progress = quorum.map(Quorum::progress).unwrap_or_default();
        Ok((keys, progress))
    }

    /// Returns the number of keys of the main seal that were entered.
    pub fn progress(&self) -> QuorumProgress {
        self.unseal_keys(None).map(|(_, progress)| progress).unwrap_or_default()
    }

    /// Discards the unseal or recovery keys that were entered to unseal.
    pub fn reset(&self) {
        self.state.lock().attempt = UnsealAttempt::default();
    }

    /// Enters an unseal key of a Shamir seal, or a recovery key if the main seal is an auto-unseal.
    /// `None` stands for the main seal.
    ///
    /// The last required key unseals. If a key was wrong, all keys must be entered again.
    pub async fn enter_key(
        &self,
        storage: &dyn Storage,
        seal: Option<&SealName>,
        key: Secret<Vec<u8>>,
    ) -> Result<UnsealOutcome> {
        let Some(shares) = self.collect_share(seal, key)? else {
            let (_, progress) = self.unseal_keys(seal)?;
            return Ok(UnsealOutcome::Progress(progress));
        };

        let records = Records::require(storage).await?;
        let record = records.record_to_unseal(seal)?;

        let unsealed = if record.is_shamir() {
            let kek = shamir::combine(&shares)?;
            let root_key = record.open_shamir(&kek)?;
            let seal_key = records.is_main(record).then(|| kek.clone());
            UnsealedKeys { root_key, seal_key, entered: Some(kek) }
        } else {
            // Recovery keys decrypt nothing, so a provider must still unwrap the root key.
            let key = self.verify_recovery_key(&records, &shares).await?;
            let unsealed = if self.is_migrating() {
                self.open_main(&records).await?
            } else {
                self.open(&records).await?
            };
            UnsealedKeys { entered: Some(key), ..unsealed }
        };
        Ok(UnsealOutcome::Unsealed(unsealed))
    }

    /// Adds an unseal or recovery key to the current attempt. Returns all keys of the attempt when
    /// they are complete.
    pub(super) fn collect_share(
        &self,
        seal: Option<&SealName>,
        key: Secret<Vec<u8>>,
    ) -> Result<Option<Vec<Secret<Vec<u8>>>>> {
        let records = self.records().ok_or(Error::NotInitialized)?;
        let keys = key_config(&records, seal)?;

        let attempt = &mut self.state.lock().attempt;
        if attempt.keys.as_ref() != Some(&keys) {
            attempt.quorum = None;
        }
        let quorum = attempt.quorum.get_or_insert_with(|| Quorum::new(keys.threshold));
        attempt.keys = Some(keys);

        Ok(match quorum.enter_key(key)? {
            ShareOutcome::Complete(shares) => Some(shares),
            ShareOutcome::Repeated | ShareOutcome::Incomplete => None,
        })
    }

    /// Verifies a complete set of keys that authorizes an operation without a token: unseal keys of
    /// a Shamir seal, or recovery keys.
    ///
    /// The records alone prove nothing, because everybody who can write to the storage can replace
    /// them. So the keys must also match the barrier of the transaction.
    pub async fn verify_quorum(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        keys: &[Secret<Vec<u8>>],
    ) -> Result<()> {
        let draft = Draft::read(storage, transaction).await?;
        let main = &draft.records.main;
        if !main.is_shamir() {
            let key = split::combine(keys).map_err(|_| Error::RecoveryMismatch)?;
            return draft.verify_recovery_key(&key, &self.configuration()).await;
        }

        let root_key = main.open_shamir(&shamir::combine(keys)?)?;
        if root_key == transaction.root_key()? { Ok(()) } else { Err(Error::InvalidKey) }
    }

    /// Returns the combined recovery key if it matches the stored seal records. This is enough to
    /// unseal, which also needs the KMS, but not to authorize an operation.
    async fn verify_recovery_key(
        &self,
        records: &Records,
        shares: &[Secret<Vec<u8>>],
    ) -> Result<Secret<Vec<u8>>> {
        let recovery = records.recovery.as_ref().ok_or(Error::NoRecoveryKey)?;
        let given = split::combine(shares).map_err(|_| Error::RecoveryMismatch)?;

        let is_correct = match recovery.config.verify(&given) {
            Some(is_correct) => is_correct,
            // Vault stores no verifier.
            None => {
                let stored = recovery.key.as_ref().ok_or(Error::NoRecoveryKey)?;
                let provider = self.main_provider(records)?;
                provider.unwrap(RECOVERY_KEY, stored).await? == given
            }
        };
        if is_correct { Ok(given) } else { Err(Error::RecoveryMismatch) }
    }
}

/// Returns the configuration of the keys that operators enter for a seal.
pub(super) fn key_config(records: &Records, seal: Option<&SealName>) -> Result<SealConfig> {
    let record = records.record_to_unseal(seal)?;
    if record.is_shamir() {
        return Ok(record.config.clone());
    }
    if !records.is_main(record) {
        return Err(Error::NoUnsealKeys(record.name()));
    }

    let recovery = records.recovery.as_ref().ok_or(Error::NoRecoveryKey)?;
    Ok(recovery.config.clone())
}
