//! The recovery keys in a draft: their verification, their replacement, and their move to a new
//! main seal.
//!
//! The *verifier* is an HMAC with which the combined recovery key can be checked. Everybody who can
//! write to the storage can forge the verifier in the seal records. So it counts only if it is
//! *confirmed*: the barrier has an equal copy.

use std::mem;

use crypto::Secret;
use prost::Message;

use super::Draft;
use crate::{
    AutoSeal, BlobInfo, Error, Result, SealConfig,
    configured::Configuration,
    records::{RECOVERY_KEY, Record, Recovery},
};

impl Draft<'_> {
    /// Replaces the recovery keys by new ones with this combined key.
    pub(crate) async fn set_recovery_key(
        &mut self,
        config: SealConfig,
        key: &Secret<Vec<u8>>,
        provider: Option<&AutoSeal>,
    ) -> Result<()> {
        let main = &self.records.main;
        let wrapped = if let Some(seal_key) = self.keys.get(&main.name()) {
            main.blob()?.with_secret(seal_key, key)?
        } else {
            let provider = provider.ok_or(Error::NoRecoverySeal)?;
            let stored = main.blob().ok();
            let wrapped = provider.wrap_to_store(key).await?;
            self.accept_key(provider, stored, &wrapped).await?;
            wrapped
        };

        let config = config.with_verifier(key);
        self.verifier.clone_from(&config.verifier);
        self.records.recovery =
            Some(Recovery { config, key: Some(wrapped.encode_to_vec().into()) });
        Ok(())
    }

    /// Reports whether the barrier contains the verifier of these recovery keys.
    fn is_confirmed(&self, config: &SealConfig) -> bool {
        self.verifier.is_some() && self.verifier == config.verifier
    }

    /// Verifies a combined recovery key. If the barrier does not confirm the verifier, the key is
    /// compared with the stored one, which the main seal has encrypted.
    pub(crate) async fn verify_recovery_key(
        &self,
        key: &Secret<Vec<u8>>,
        seals: &Configuration,
    ) -> Result<()> {
        let config = &self.records.recovery.as_ref().ok_or(Error::NoRecoveryKey)?.config;

        let is_correct = if self.is_confirmed(config) {
            config.verify(key) == Some(true)
        } else {
            let stored = self.recovery_key(seals.main_provider(&self.records)).await?;
            stored.as_ref() == Some(key)
        };
        if is_correct { Ok(()) } else { Err(Error::RecoveryMismatch) }
    }

    /// Stores the recovery key's verifier in the barrier if it is missing there. It is computed
    /// from the encrypted recovery key, because the verifier in the seal records may be forged. If
    /// that key is missing too, the recovery keys are removed. If it cannot be decrypted, nothing
    /// changes.
    pub(crate) async fn confirm_verifier(&mut self, seals: &Configuration) {
        let Some(recovery) = &self.records.recovery else { return };
        if self.is_confirmed(&recovery.config) {
            return;
        }

        if recovery.key.is_none() {
            tracing::warn!(
                "the recovery keys cannot be verified and are removed; create new ones with \
                 operator rekey -init -target=recovery"
            );
            self.records.recovery = None;
        } else if let Ok(Some(key)) = self.recovery_key(seals.main_provider(&self.records)).await {
            self.verifier = recovery.config.clone().with_verifier(&key).verifier;
        }
    }

    /// Returns the combined recovery key. Returns `None` if nobody can decrypt it any more, or if
    /// anybody may have stored it. Fails if the provider has a temporary error.
    pub(super) async fn recovery_key(
        &self,
        provider: Option<&AutoSeal>,
    ) -> Result<Option<Secret<Vec<u8>>>> {
        let Some(recovery) = &self.records.recovery else { return Ok(None) };
        let Some(stored) = &recovery.key else { return Ok(None) };
        let blob = BlobInfo::decode_stored(RECOVERY_KEY, stored)?;

        let seal_key = self.keys.get(&self.records.main.name());
        if let Some(key) = seal_key.and_then(|seal_key| blob.open(seal_key)) {
            return Ok(Some(key));
        }

        let Some(provider) = provider else { return Ok(None) };
        match provider.unwrap_blob(&blob).await {
            // Anybody can encrypt a key for an anonymous seal, so the barrier must confirm it.
            Ok(key) if provider.is_anonymous() => {
                let config = recovery.config.clone().with_verifier(&key.value);
                Ok(self.is_confirmed(&config).then_some(key.value))
            }
            Ok(key) => Ok(Some(key.value)),
            Err(Error::Seal(error)) if !error.retryable => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Makes the other seal at `index` the main seal, and removes the previous one. Unseal keys of a
    /// Shamir seal become recovery keys of an auto-unseal.
    pub(crate) async fn promote(&mut self, index: usize, seals: &Configuration) -> Result<()> {
        // This comes first, because it needs the key or the provider of the previous main seal.
        let has_verifier =
            self.records.recovery.as_ref().is_some_and(|it| self.is_confirmed(&it.config));
        let mut recovery_key = match self.recovery_key(seals.main_provider(&self.records)).await {
            // The KMS of a removed seal may be gone for good. Operators can still use the recovery
            // keys, because the verifier is enough to check them.
            Err(Error::Seal(_)) if has_verifier => None,
            result => result?,
        };

        // The successor may be the old main seal under another name, so its provider may unwrap the
        // recovery key.
        if recovery_key.is_none()
            && has_verifier
            && let Some(recovery) = &self.records.recovery
            && let Some(record) = self.records.others.get(index)
            && let Some(seal) = seals.owner(&self.records, record)
        {
            let key = self.recovery_key(seal.provider.as_ref()).await?;
            recovery_key = key.filter(|key| recovery.config.verify(key) == Some(true));
        }

        let successor = Record { becomes_main: false, ..self.records.others.remove(index) };
        let old = mem::replace(&mut self.records.main, successor);
        let old_key = self.keys.remove(&old.name());
        let recovery = self.records.recovery.take();
        // A Shamir seal has no recovery keys, so they stay removed.
        if self.records.main.is_shamir() {
            return Ok(());
        }

        let config = if old.is_shamir() {
            recovery_key = Some(old_key.ok_or(Error::InvalidKey)?);
            old.config
        } else {
            let Some(recovery) = recovery else { return Ok(()) };
            recovery.config
        };
        let config = SealConfig { name: None, ..config };

        let provider = seals.main_provider(&self.records);
        match recovery_key {
            Some(key) => self.set_recovery_key(config, &key, provider).await?,
            None if self.is_confirmed(&config) => {
                self.records.recovery = Some(Recovery { config, key: None });
            }
            // Nobody can verify the recovery keys any more, so operators must create new ones.
            None => {}
        }
        Ok(())
    }
}
