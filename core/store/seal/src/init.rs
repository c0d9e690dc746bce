//! Parameters and result of the initialization of the seals.

use crypto::{RootKey, Secret};
use plugin_api::Write;

use crate::{Error, Result, SplitRequest};

/// Numbers of key shares for an initialization.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct InitParams {
    /// Requested number and threshold of unseal keys. Only for a Shamir seal.
    pub secret: SplitRequest,
    /// Requested number and threshold of recovery keys. Only for auto-unseal, where they are
    /// optional.
    pub recovery: SplitRequest,
}

/// Keys and seal records that the initialization of a store creates. The caller writes `records` to
/// the store.
pub struct InitialKeys {
    /// Root key of the barrier.
    pub root_key: RootKey,
    /// Unseal keys that the initialization created. Empty for auto-unseal.
    pub unseal_keys: Vec<Secret<Vec<u8>>>,
    /// Recovery keys that the initialization created. Empty for a Shamir seal.
    pub recovery_keys: Vec<Secret<Vec<u8>>>,
    /// Key of the seal, if the server knows it. When the barrier is open, the node stores it with
    /// [`store_seal_key`](crate::store_seal_key).
    pub seal_key: Option<Secret<Vec<u8>>>,
    /// Storage entries of the seal. They should be written in one transaction with the keyring.
    pub records: Vec<Write>,
}

impl InitParams {
    /// Refuses initialization parameters that do not apply to the seal type. The error lists all of
    /// them.
    pub(crate) fn check_applicable(&self, kind: &str, is_auto: bool) -> Result<()> {
        let parameters = if is_auto {
            [
                ("secret_shares", self.secret.shares != 0),
                ("secret_threshold", self.secret.threshold != 0),
                ("pgp_keys", !self.secret.pgp_keys.is_empty()),
            ]
        } else {
            [
                ("recovery_shares", self.recovery.shares != 0),
                ("recovery_threshold", self.recovery.threshold != 0),
                ("recovery_pgp_keys", !self.recovery.pgp_keys.is_empty()),
            ]
        };
        Error::refuse_parameters(kind, parameters)
    }
}
