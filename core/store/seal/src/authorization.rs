//! Authorization of an operation by the holders of the unseal keys or recovery keys.

use barrier::Transaction;
use crypto::{Secret, random};
use plugin_api::Storage;

use crate::{Error, Protection, Quorum, Result, SealConfig, ShareOutcome};

/// Keys that were entered to authorize an operation, such as a rekey.
#[derive(Clone)]
pub struct Authorization {
    nonce: String,
    /// Configuration of the unseal or recovery keys that authorize the operation. `None` if there
    /// are no keys yet.
    authority: Option<SealConfig>,
    quorum: Quorum,
}

impl Authorization {
    /// Begins to collect the key shares that authorize an operation, such as a rekey. Fails if
    /// there are neither unseal keys nor recovery keys.
    pub fn begin(protection: &Protection) -> Result<Self> {
        let authority = protection.authority().ok_or(Error::NoRecoveryKey)?;
        let quorum = Quorum::new(authority.threshold);
        Ok(Self { nonce: random::uuid(), authority: Some(authority), quorum })
    }

    /// Begins an authorization without key shares, because there are no recovery keys yet. The
    /// caller must authorize the operation itself.
    pub(crate) fn without_keys() -> Self {
        Self { nonce: random::uuid(), authority: None, quorum: Quorum::new(1) }
    }

    /// Reports whether the unseal or recovery keys that authorize this operation are still in use.
    /// Another operation may have replaced them.
    pub fn is_current(&self, protection: &Protection) -> bool {
        let mut current = protection.authority();
        // Imported recovery keys get their verifier (`SealConfig::verifier`) only after the first
        // unseal. The keys stay the same, so a verifier that was added since `begin` is ignored.
        if let Some(current) = &mut current
            && self.authority.as_ref().is_some_and(|authority| authority.verifier.is_none())
        {
            current.verifier = None;
        }
        current == self.authority
    }

    /// Returns the nonce of the operation that key holders authorize. Key holders send it with each
    /// key.
    pub fn nonce(&self) -> &str {
        &self.nonce
    }

    /// Returns the number of unseal or recovery keys that were entered.
    pub fn progress(&self) -> usize {
        self.quorum.progress().entered
    }

    /// Returns the number of unseal or recovery keys that are needed.
    pub fn required(&self) -> usize {
        self.authority.as_ref().map_or(0, |authority| authority.threshold)
    }

    /// Enters an unseal or recovery key. Returns true if the keys are complete and correct.
    ///
    /// If a key was wrong ([`Error::is_wrong_key`]), all keys must be entered again. After any
    /// other error, only this key must be entered again.
    pub async fn enter_key(
        &mut self,
        protection: &Protection,
        storage: &dyn Storage,
        transaction: &Transaction,
        nonce: &str,
        key: Secret<Vec<u8>>,
    ) -> Result<bool> {
        if nonce != self.nonce {
            return Err(Error::WrongNonce);
        }

        // The key goes into a copy, so that a storage error or a cancellation keeps the other keys.
        let mut quorum = self.quorum.clone();
        let verified = match quorum.enter_key(key)? {
            ShareOutcome::Repeated => return Err(Error::RepeatedKey),
            ShareOutcome::Incomplete => Ok(false),
            ShareOutcome::Complete(keys) => {
                protection.verify_quorum(storage, transaction, &keys).await.map(|()| true)
            }
        };

        if verified.as_ref().err().is_none_or(Error::is_wrong_key) {
            self.quorum = quorum;
        }
        verified
    }
}
