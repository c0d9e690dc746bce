//! A rekey: the holders of the present keys create new unseal keys or recovery keys.
//!
//! A [`Rekey`] is the state of one attempt. It exists only in memory and writes nothing. It ends in
//! a [`KeyChange`], which puts the new keys into effect.

use std::time::{Duration, Instant};

use barrier::Transaction;
use crypto::{Secret, random};
use plugin_api::Storage;

use crate::{
    Authorization, Error, KeyChange, Protection, Purpose, Quorum, Result, SHAMIR, SealConfig,
    ShareOutcome, Split, SplitRequest, shamir, split,
};

#[cfg(test)]
mod tests;

/// Time for which the new keys of a finished rekey can be requested again.
const REPEAT_MAX: Duration = Duration::from_secs(600);

/// Selects which keys a rekey replaces.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RekeyTarget {
    /// The rekey replaces the root key, and the unseal keys of a Shamir seal.
    Root,
    /// The recovery keys of an auto-unseal.
    Recovery,
}

/// Parameters of a rekey.
#[derive(Clone, Debug, Default)]
pub struct RekeyRequest {
    /// Number and threshold of the rekey's new keys. Ignored if the root key of an auto-unseal is
    /// replaced, because there are no unseal keys.
    pub split: SplitRequest,
    /// Whether the server keeps a copy of the encrypted new keys.
    pub backup: bool,
    /// Whether the rekey's new keys take effect only after their holders have entered them.
    pub require_verification: bool,
}

/// A rekey in progress.
#[derive(Clone)]
pub struct Rekey {
    target: RekeyTarget,
    authorization: Authorization,
    /// Number and threshold of the new key shares. `None` if no shares are created.
    split: Option<Split>,
    backup: bool,
    requires_verification: bool,
    stage: Stage,
}

#[derive(Clone)]
enum Stage {
    /// The rekey waits until the key holders have entered their current keys.
    Authorization,
    /// The rekey waits until the key holders have entered their new keys.
    Verification(Verification),
    /// The rekey's new keys are in effect.
    Finished(FinishedRekey),
}

#[derive(Clone)]
struct Verification {
    nonce: String,
    /// The combined new key, which the entered shares must produce.
    new_key: Secret<Vec<u8>>,
    shares: Vec<Secret<Vec<u8>>>,
    quorum: Quorum,
}

/// The data with which a finished rekey repeats its last response.
#[derive(Clone)]
struct FinishedRekey {
    /// The share that has completed the authorization. Only this share gets the new keys again.
    last_key: Secret<Vec<u8>>,
    shares: Vec<Secret<Vec<u8>>>,
    since: Instant,
}

/// Keys that a rekey has created.
pub struct NewKeys {
    /// Shares for the key holders, encrypted if the rekey has PGP keys. Empty if an auto-unseal has
    /// got a new root key.
    pub shares: Vec<Secret<Vec<u8>>>,
    /// The change that puts the rekey's new keys into effect. `None` if the keys must be verified
    /// first, or if they are in effect already.
    pub change: Option<KeyChange>,
}

/// Parameters and progress of a rekey.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct RekeyStatus {
    /// ID of the rekey.
    pub nonce: String,
    /// Number of key shares that the rekey creates.
    pub shares: usize,
    /// Threshold of the key shares that the rekey creates.
    pub threshold: usize,
    /// Number of current key shares entered so far to authorize the rekey.
    pub progress: usize,
    /// Fingerprints of the PGP keys that encrypt the rekey's new key shares.
    pub fingerprints: Vec<String>,
    /// Whether the server keeps a copy of the encrypted keys that the rekey creates.
    pub backup: bool,
    /// Whether the rekey's new keys must be verified.
    pub requires_verification: bool,
    /// Nonce of the rekey's verification. Empty before the new keys exist.
    pub verification_nonce: String,
    /// Number of new key shares entered so far to verify the rekey.
    pub verification_progress: usize,
}

impl Rekey {
    /// Begins a rekey.
    pub fn begin(
        protection: &Protection,
        target: RekeyTarget,
        request: &RekeyRequest,
    ) -> Result<Self> {
        let is_auto = protection.is_auto();
        let split = match target {
            RekeyTarget::Recovery if !is_auto => return Err(Error::NoRecoverySeal),
            RekeyTarget::Recovery => Some(request.check(Purpose::Recovery)?),
            RekeyTarget::Root if is_auto => {
                request.check_without_shares(&protection.kind())?;
                None
            }
            RekeyTarget::Root => Some(request.check(Purpose::Rekey)?),
        };

        let authorization = Authorization::begin(protection)?;
        Ok(Self::new(target, authorization, split, request))
    }

    /// Creates the first recovery keys of an auto-unseal that was initialized without them. No key
    /// can authorize this, so the caller must do so.
    pub fn create_recovery_keys(request: &RekeyRequest) -> Result<(Self, NewKeys)> {
        let split = Some(request.check(Purpose::Recovery)?);
        let authorization = Authorization::without_keys();
        let mut rekey = Self::new(RekeyTarget::Recovery, authorization, split, request);
        // The empty key stands for the last entered share. No share equals it, so nobody can
        // request the new keys again.
        let new_keys = rekey.create(Secret::new(Vec::new()))?;
        Ok((rekey, new_keys))
    }

    fn new(
        target: RekeyTarget,
        authorization: Authorization,
        split: Option<Split>,
        request: &RekeyRequest,
    ) -> Self {
        Self {
            target,
            authorization,
            split,
            backup: request.backup,
            requires_verification: request.require_verification,
            stage: Stage::Authorization,
        }
    }

    /// Reports whether this rekey still waits for keys. That ends when the new keys are in effect,
    /// or when another operation has replaced the keys that authorize this one.
    pub fn is_running(&self, protection: &Protection) -> bool {
        !matches!(self.stage, Stage::Finished(_)) && self.authorization.is_current(protection)
    }

    /// Reports whether the server can forget this rekey. A finished rekey is no longer running, but
    /// not over for 10 minutes, because [`enter_key`](Self::enter_key) may repeat its response.
    pub fn is_over(&self, protection: &Protection) -> bool {
        match &self.stage {
            Stage::Finished(finished) => finished.since.elapsed() >= REPEAT_MAX,
            Stage::Authorization | Stage::Verification(_) => !self.is_running(protection),
        }
    }

    /// Returns the parameters and the progress of the rekey.
    pub fn status(&self) -> RekeyStatus {
        let split = self.split.as_ref();
        let keys = split.map_or(&[][..], |split| &split.pgp_keys);
        let verification = match &self.stage {
            Stage::Verification(verification) => Some(verification),
            Stage::Authorization | Stage::Finished(_) => None,
        };

        RekeyStatus {
            nonce: self.authorization.nonce().to_owned(),
            shares: split.map_or(0, |split| split.shares),
            threshold: split.map_or(0, |split| split.threshold),
            progress: self.authorization.progress(),
            fingerprints: keys.iter().map(crypto::PgpKey::fingerprint).collect(),
            backup: self.backup,
            requires_verification: self.requires_verification,
            verification_nonce: verification.map_or_else(String::new, |it| it.nonce.clone()),
            verification_progress: verification.map_or(0, |it| it.quorum.progress().entered),
        }
    }

    /// Enters a current key share to authorize the rekey. The last required key creates the new
    /// keys.
    ///
    /// If the response with the new keys was lost, the same call returns them again for 10 minutes.
    /// Otherwise a broken connection could lock everybody out.
    pub async fn enter_key(
        &mut self,
        protection: &Protection,
        storage: &dyn Storage,
        transaction: &Transaction,
        nonce: &str,
        key: Secret<Vec<u8>>,
    ) -> Result<Option<NewKeys>> {
        match &self.stage {
            Stage::Authorization => {}
            Stage::Verification(_) => return Err(Error::VerificationPending),
            Stage::Finished(_) if nonce != self.authorization.nonce() => {
                return Err(Error::WrongNonce);
            }
            Stage::Finished(finished) if key != finished.last_key => {
                return Err(Error::RepeatedKey);
            }
            Stage::Finished(finished) => {
                return Ok(Some(NewKeys { shares: finished.shares.clone(), change: None }));
            }
        }

        let entered =
            self.authorization.enter_key(protection, storage, transaction, nonce, key.clone());
        let is_authorized = entered.await?;
        if is_authorized { self.create(key).map(Some) } else { Ok(None) }
    }

    /// Enters a new key share of a rekey, to prove that its holder has received it. After the last
    /// required share, returns the change that puts the new keys into effect. The caller must then
    /// drop the rekey, because its stage does not change.
    pub fn verify_key(&mut self, nonce: &str, key: Secret<Vec<u8>>) -> Result<Option<KeyChange>> {
        let Stage::Verification(verification) = &mut self.stage else {
            return Err(Error::NoVerification);
        };
        if nonce != verification.nonce {
            return Err(Error::WrongNonce);
        }

        let mut quorum = verification.quorum.clone();
        let keys = match quorum.enter_key(key)? {
            ShareOutcome::Repeated => return Err(Error::RepeatedKey),
            ShareOutcome::Incomplete => {
                verification.quorum = quorum;
                return Ok(None);
            }
            ShareOutcome::Complete(keys) => keys,
        };

        let new_key = verification.new_key.clone();
        if split::combine(&keys).ok().as_ref() != Some(&new_key) {
            // The complete quorum is empty again, so all shares must be entered again.
            verification.quorum = quorum;
            return Err(Error::NotNewKeys);
        }
        self.change(new_key).map(Some)
    }

    /// Returns the new shares that wait for their verification, as their holders have received them.
    pub fn pending_shares(&self) -> &[Secret<Vec<u8>>] {
        match &self.stage {
            Stage::Verification(verification) => &verification.shares,
            Stage::Authorization | Stage::Finished(_) => &[],
        }
    }

    /// Restarts the verification of a rekey: discards the new keys that were entered, and changes
    /// the nonce.
    pub fn restart_verification(&mut self) {
        if let Stage::Verification(verification) = &mut self.stage {
            verification.quorum.reset();
            verification.nonce = random::uuid();
        }
    }

    /// Creates the new keys, and moves to the verification or finishes the rekey.
    fn create(&mut self, last_key: Secret<Vec<u8>>) -> Result<NewKeys> {
        let Some(split) = &self.split else {
            return Ok(self.finish(last_key, Vec::new(), KeyChange::RootKey));
        };
        let new_key = shamir::generate_key();
        let shares = split.issue(&new_key)?;

        if self.requires_verification {
            self.stage = Stage::Verification(Verification {
                nonce: random::uuid(),
                new_key,
                shares: shares.clone(),
                quorum: Quorum::new(split.threshold),
            });
            return Ok(NewKeys { shares, change: None });
        }

        let change = self.change(new_key)?;
        Ok(self.finish(last_key, shares, change))
    }

    fn finish(
        &mut self,
        last_key: Secret<Vec<u8>>,
        shares: Vec<Secret<Vec<u8>>>,
        change: KeyChange,
    ) -> NewKeys {
        let finished = FinishedRekey { last_key, shares: shares.clone(), since: Instant::now() };
        self.stage = Stage::Finished(finished);
        NewKeys { shares, change: Some(change) }
    }

    /// Returns the change that puts a rekey's new unseal key or recovery key into effect.
    fn change(&self, key: Secret<Vec<u8>>) -> Result<KeyChange> {
        let split = self.split.as_ref().ok_or(Error::NoVerification)?;
        let config = SealConfig {
            // The nonce makes this configuration differ from all earlier ones.
            nonce: self.authorization.nonce().to_owned(),
            backup: self.backup,
            ..SealConfig::new(SHAMIR, split)
        };

        Ok(match self.target {
            RekeyTarget::Root => KeyChange::UnsealKeys { key, config },
            RekeyTarget::Recovery => KeyChange::RecoveryKeys { key, config },
        })
    }
}

impl RekeyRequest {
    fn check(&self, purpose: Purpose) -> Result<Split> {
        if self.backup && self.split.pgp_keys.is_empty() {
            return Err(Error::PlainBackup);
        }
        self.split.check(purpose)
    }

    /// Refuses rekey parameters that need new key shares. The number of shares and the threshold
    /// are ignored, because existing clients always send them.
    fn check_without_shares(&self, kind: &str) -> Result<()> {
        let parameters = [
            ("pgp_keys", !self.split.pgp_keys.is_empty()),
            ("backup", self.backup),
            ("require_verification", self.require_verification),
        ];
        Error::refuse_parameters(kind, parameters)
    }
}
