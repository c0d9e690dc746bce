//! Errors of seals. Texts that clients of Vault know are unchanged.

use std::fmt;

use crate::{BlobInfo, SealName};

/// Result of a seal operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error of a seal operation.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request has parameters that do not apply to the seal type.
    #[error("parameters {names} not applicable to seal type {kind}")]
    NotApplicable {
        /// Names of the parameters that do not apply to this seal type, separated by commas.
        names: String,
        /// Type of the seal that does not accept the request's parameters.
        kind: String,
    },
    /// The numbers of key shares are invalid.
    #[error("invalid {purpose} configuration: {fault}")]
    Split {
        /// Purpose of the key shares whose settings are invalid.
        purpose: Purpose,
        /// Reason why the settings for the key shares are invalid.
        fault: SplitError,
    },
    /// An unseal key or recovery key is too short.
    #[error("key is shorter than minimum {0} bytes")]
    KeyTooShort(usize),
    /// An unseal key or recovery key is too long.
    #[error("key is longer than maximum {0} bytes")]
    KeyTooLong(usize),
    /// The store has no configuration of this seal.
    #[error("the seal is not initialized")]
    NotInitialized,
    /// The type of the configured seal differs from the stored one.
    #[error(
        "the storage was initialized with the seal \"{stored}\", but the configuration has the \
         seal \"{configured}\": add the seal stanza with which the storage was initialized, and set \
         disabled = true in it if another seal is to replace it"
    )]
    KindMismatch {
        /// Type of the seal with which the storage was initialized.
        stored: String,
        /// Type of the seal in the configuration.
        configured: String,
    },
    /// The unseal keys do not decrypt the stored root key.
    #[error(
        "unable to retrieve stored keys: invalid key: failed to decrypt keys from storage: \
         cipher: message authentication failed"
    )]
    InvalidKey,
    /// The recovery keys do not belong to this store.
    #[error("recovery key does not match submitted values")]
    RecoveryMismatch,
    /// The store has no recovery key.
    #[error(
        "this operation needs recovery keys, but the server has none; create them on the unsealed \
         server with a request to sys/rotate/recovery/init"
    )]
    NoRecoveryKey,
    /// A Shamir seal has unseal keys instead of recovery keys.
    #[error("recovery rekeying not supported")]
    NoRecoverySeal,
    /// A rekey requests a backup of the new keys, but has no PGP keys to encrypt them.
    #[error("cannot request a backup of the new keys without providing PGP keys for encryption")]
    PlainBackup,
    /// The nonce does not belong to the running rekey or root token generation.
    #[error("incorrect nonce supplied")]
    WrongNonce,
    /// The same unseal or recovery key was entered twice for one operation.
    #[error("given key has already been provided during this generation operation")]
    RepeatedKey,
    /// The rekey has already created the new keys, which must be verified now.
    #[error("rekey operation already finished; verification must be performed")]
    VerificationPending,
    /// The rekey has no new keys to verify.
    #[error("no rekey verification in progress")]
    NoVerification,
    /// The key shares entered to verify a rekey are not the new shares.
    #[error("rekey verification failed; incorrect key shares supplied")]
    NotNewKeys,
    /// The operation needs auto-unseal, but this is a Shamir seal.
    #[error("a Shamir seal cannot unseal itself; enter the unseal keys")]
    NotAuto,
    /// The name of a seal is invalid.
    #[error("the seal name {0:?} must have 1 to 64 letters, digits, '-' and '_'")]
    InvalidName(String),
    /// Another seal has this name.
    #[error("a stored or configured seal has the name \"{0}\" already: choose another name")]
    NameInUse(SealName),
    /// The store has no seal with this name.
    #[error("there is no seal \"{0}\"")]
    UnknownSeal(SealName),
    /// The configuration has no stanza for a stored seal.
    #[error("the configuration has no stanza for the seal \"{0}\": add its seal stanza")]
    NotConfigured(SealName),
    /// The seal unseals with a KMS, not with keys.
    #[error("the seal \"{0}\" has no unseal keys, because it is not a Shamir seal")]
    NoUnsealKeys(SealName),
    /// The seal to remove is a KMS seal, which only a change of the configuration can remove.
    #[error(
        "to remove the seal \"{0}\", remove its stanza on all nodes and reload them; if no node has \
         the stanza, restart the nodes one by one"
    )]
    NotShamir(SealName),
    /// The seal cannot be removed, because no other seal could open the store.
    #[error("no other seal can replace the seal \"{0}\": first add one to the configuration")]
    OnlySeal(SealName),
    /// A seal cannot be removed, because the remaining seals do not work. Contains their error.
    #[error("the seal is not removed yet, because no remaining seal can unseal the server: {0}")]
    StillNeeded(Box<Self>),
    /// The only seal that would remain depends on its own cluster. Contains the seal's name, and
    /// the provider's error for the [`StopProbe`](crate::StopProbe).
    #[error(
        "the seal \"{0}\" works only while this cluster runs, so nothing would unseal the cluster \
         after a full stop; keep or add the stanza of an independent seal, or have emergency keys \
         from \"strongroom operator seals create\" (the seal's error: {1})"
    )]
    NeedsCluster(String, String),
    /// No seal can prove that a node belongs to a cluster. Contains the type of an anonymous seal.
    #[error(
        "the seal \"{0}\" authenticates nobody, so it cannot prove that a node belongs to the \
         cluster; join with a token from \"strongroom operator peer create\", or give all nodes a \
         second seal of another type"
    )]
    Anonymous(String),
    /// The key of a seal is not the one that has wrapped its record. Contains the provider's error.
    #[error(
        "the key of the seal \"{0}\" does not unwrap the stored root key ({1}); {rescue}",
        rescue = crate::RESCUE
    )]
    KeyReplaced(SealName, Box<Self>),
    /// A provider wraps with a key that the seal no longer uses. Contains the ID of this key.
    #[error(
        "the seal has the retired key {0:?}; configure the key that \"strongroom operator seals \
         list\" shows, or return to the retired key on all nodes and run \"strongroom operator \
         seals rewrap\""
    )]
    RetiredKey(String),
    /// The configuration still has a seal that the cluster has removed.
    #[error(
        "the cluster has removed the seal; remove its stanza on this node, and send SIGHUP, or add \
         the seal again with \"strongroom operator seals rewrap\""
    )]
    RemovedSeal,
    /// Unsealing is refused, because a seal migration needs the keys of the previous seal.
    #[error(
        "the seal \"{0}\" is new: to migrate to it, enter the keys of the previous seal with \
         operator unseal -migrate"
    )]
    Migration(SealName),
    /// A seal's storage entry or a seal-wrapped secret is invalid.
    #[error("the entry {key:?} is corrupt: {reason}")]
    Corrupt {
        /// Storage key of the invalid seal entry, or the name of the seal-wrapped secret.
        key: String,
        /// Reason why the seal entry or seal-wrapped secret is invalid.
        reason: &'static str,
    },
    /// The seal provider returned an error.
    #[error("seal: {0}")]
    Seal(plugin_api::Error),
    /// The storage returned an error during a seal operation.
    #[error("storage: {0}")]
    Storage(plugin_api::Error),
    /// The barrier returned an error during a seal operation.
    #[error(transparent)]
    Barrier(#[from] barrier::Error),
    /// A cryptographic operation failed.
    #[error(transparent)]
    Crypto(#[from] crypto::Error),
}

impl Error {
    /// Reports whether the unseal keys or recovery keys were wrong. After other errors, the same
    /// keys may be accepted.
    pub fn is_wrong_key(&self) -> bool {
        matches!(self, Self::InvalidKey | Self::RecoveryMismatch)
    }

    /// Fails with [`Error::NotApplicable`] if the request has any of these parameters. Each entry
    /// maps the name of a parameter to whether it is set.
    pub(crate) fn refuse_parameters(kind: &str, parameters: [(&str, bool); 3]) -> Result<()> {
        let names: Vec<&str> =
            parameters.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err(Self::NotApplicable { names: names.join(","), kind: kind.to_owned() })
    }

    /// Returns the error for a retired key that has wrapped `new`. `stored` is the seal's record.
    pub(crate) fn retired(stored: Option<&BlobInfo>, new: &BlobInfo) -> Self {
        stored.map_or(Self::RemovedSeal, |_| Self::RetiredKey(new.shown_key_id()))
    }

    pub(crate) fn corrupt(key: &str, reason: &'static str) -> Self {
        Self::Corrupt { key: key.to_owned(), reason }
    }
}

/// Purpose of a set of key shares, as named in error messages.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Purpose {
    /// The key shares are the unseal keys of an initialization.
    Seal,
    /// Recovery keys of an initialization.
    Recovery,
    /// New unseal keys of a rekey.
    Rekey,
}

/// Reason why numbers of key shares are invalid.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum SplitError {
    /// The number of key shares is zero or negative.
    #[error("shares must be at least one")]
    NoShares,
    /// The threshold of key shares is zero or negative.
    #[error("threshold must be at least one")]
    NoThreshold,
    /// The threshold is one, although there are several key shares.
    #[error("threshold must be greater than one for multiple shares")]
    ThresholdOfOne,
    /// There are more than 255 key shares.
    #[error("shares must be less than 256")]
    TooManyShares,
    /// The threshold is larger than the number of key shares.
    #[error("threshold cannot be larger than shares")]
    ThresholdAboveShares,
    /// The number of PGP keys differs from the number of shares.
    #[error("count mismatch between number of provided PGP keys and number of shares")]
    PgpKeys,
    /// A PGP key is invalid.
    #[error(transparent)]
    PgpKey(crypto::Error),
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Seal => "seal",
            Self::Recovery => "recovery",
            Self::Rekey => "rekey seal",
        })
    }
}
