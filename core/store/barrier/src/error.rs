//! Errors of the barrier.

use plugin_api::ErrorKind;

/// Result of a call of the barrier.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error of a call of the barrier.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Another commit changed a key that this transaction has read. Run the handler again.
    #[error("another request has changed an entry that this request has read; retry the request")]
    Conflict,
    /// The claim (fencing token) was replaced, because a node became active or this node reloaded
    /// its state, or the storage has lost it. Nothing was written, and every further commit with
    /// this claim will fail.
    #[error(
        "this node is no longer the active one, or its storage was rolled back, so nothing was \
         written; retry the request"
    )]
    Deposed,
    /// The stream of this activation has ended, so the node needs a new activation. Nothing was
    /// written.
    #[error("the server is reloading its state, or is no longer active; retry the request")]
    StreamEnded,
    /// A secondary cluster has tried to change this key, which it receives from its primary. Nothing
    /// was written.
    #[error(
        "this cluster is a replication secondary, so it cannot change data that it receives from \
         its primary; send the request to the primary"
    )]
    Replicated(String),
    /// A standby has tried to commit. Nothing was written.
    #[error("this node is a standby, so it cannot write; send the request to the active node")]
    ReadOnly,
    /// The barrier is sealed.
    #[error("the barrier is sealed: data cannot be read or written until the server is unsealed")]
    Sealed,
    /// The store has no keyring.
    #[error("the barrier is not initialized: the storage has no encryption keys yet")]
    NotInitialized,
    /// The store already has a keyring.
    #[error("the barrier is already initialized: the storage already has encryption keys")]
    AlreadyInitialized,
    /// The store contains data of Vault or OpenBao. The value is the storage key that proves it.
    #[error(
        "the storage contains data of Vault or OpenBao (found {0:?}), which this server cannot \
         use; nothing was changed; give this server an empty storage, and move the data there with \
         \"strongroom operator import\""
    )]
    Foreign(&'static str),
    /// The store is the destination of a migration that has not verified its copy.
    #[error(
        "the storage contains the incomplete copy of a migration; run \"strongroom operator \
         migrate\" again to finish the copy, or with -reset to delete it"
    )]
    UnfinishedMigration,
    /// The store is the destination of an import that has not verified its copy.
    #[error(
        "the storage contains an incomplete import; run \"strongroom operator import\" again, which \
         replaces it"
    )]
    UnfinishedImport,
    /// The store is the source of a finished migration, and an operator has marked it.
    #[error(
        "the data of this storage backend was migrated to another one; use the new storage stanza, \
         or return to the old data with \"strongroom operator migrate -config=FILE -unmark-source\""
    )]
    Migrated,
    /// The root key does not decrypt the keyring. Either of them may be wrong.
    #[error(
        "the root key does not open the keyring: \"core/keyring\" is corrupt or of another store; \
         restore it from a backup"
    )]
    WrongRootKey,
    /// A stored entry is damaged, or was written by something other than the barrier.
    #[error("the entry {key:?} is corrupt: {reason}")]
    Corrupt {
        /// Storage key of the corrupt entry.
        key: String,
        /// Reason why the stored entry counts as corrupt.
        reason: Corruption,
    },
    /// The keyring has no key for the term of an entry. A standby gets this error until it has
    /// taken over a rotation.
    #[error("cannot decrypt the entry {key:?}: the keyring has no encryption key number {term}")]
    UnknownTerm {
        /// Storage key of the entry whose encryption key is not in the keyring.
        key: String,
        /// Number of the encryption key, from the header of the entry.
        term: u32,
    },
    /// A blob cannot be decrypted: it was changed, or made by another barrier or for another
    /// purpose.
    #[error("cannot decrypt the data: it was altered, or encrypted with another key or purpose")]
    Blob,
    /// The storage key is reserved for the barrier's own entries.
    #[error("cannot access the storage key {0:?}: it is reserved for the encryption layer")]
    Reserved(String),
    /// A key rotation setting is out of range. The text is the one of Vault.
    #[error("{0}")]
    RotationConfig(String),
    /// The keyring has reached the highest possible term (key number).
    #[error("cannot rotate the encryption key: the keyring has reached the highest key number")]
    TermsExhausted,
    /// A call of the storage failed.
    #[error("storage: {0}")]
    Storage(plugin_api::Error),
    /// A cryptographic operation failed.
    #[error(transparent)]
    Crypto(#[from] crypto::Error),
}

impl Error {
    /// Reports whether a read has failed because of its entry, and not because of the whole store.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt { .. } | Self::UnknownTerm { .. } => true,
            Self::Storage(cause) => cause.kind == ErrorKind::Corrupt,
            _ => false,
        }
    }

    /// Reports whether a scan has failed because the listings of the storage omit entries.
    pub fn is_omission(&self) -> bool {
        matches!(self, Self::Storage(cause) if storage::is_omission(cause))
    }

    pub(crate) fn corrupt(key: &str, reason: Corruption) -> Self {
        Self::Corrupt { key: key.to_owned(), reason }
    }
}

impl From<plugin_api::Error> for Error {
    fn from(error: plugin_api::Error) -> Self {
        match error.kind {
            ErrorKind::Conflict => Self::Conflict,
            _ => Self::Storage(error),
        }
    }
}

/// The way in which an encrypted storage entry is damaged.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Corruption {
    /// The encrypted entry is too short to hold a header and an authentication tag.
    #[error("the encrypted value is too short: it has only {0} bytes")]
    Short(usize),
    /// The version byte of the encrypted entry is unknown.
    #[error(
        "the encrypted value has the unknown format version {0}; if a newer server has written \
         it, use that server"
    )]
    Version(u8),
    /// The term (key number) in the entry's header is zero or unexpected.
    #[error("the encrypted value names the invalid key number {0}")]
    Term(u32),
    /// Authentication of an encrypted storage entry failed: it was changed, moved from another
    /// storage key, or encrypted with another key.
    #[error("message authentication failed")]
    Authentication,
    /// The storage entry decrypts to unexpected data.
    #[error("{0}")]
    Content(&'static str),
}
