//! Responses of the endpoints for new unseal keys and recovery keys.

use crypto::Secret;
use sdk::JsonSchema;
use seal::{Rekey, RekeyStatus};
use serde::Serialize;

use crate::{attempts::Api, seals::Shares};

/// The result of a request that begins a rekey or enters a present key.
#[derive(JsonSchema, Serialize)]
#[serde(untagged)]
pub(super) enum Progress {
    /// More keys are needed.
    Running(Status),
    /// The new keys exist.
    Complete(IssuedKeys),
}

/// The state of a rekey. The endpoints of `rekey` also return the fields that do not apply.
#[derive(JsonSchema, Serialize)]
pub(super) struct Status {
    /// Whether a rekey is in progress.
    started: bool,
    /// New key threshold.
    t: usize,
    /// Number of new key shares.
    n: usize,
    /// Number of current key shares required.
    required: usize,
    #[serde(flatten)]
    running: Option<Running>,
    #[serde(flatten)]
    pgp: Option<Pgp>,
    /// Nonce for verifying the new keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    verification_nonce: Option<String>,
}

#[derive(JsonSchema, Serialize)]
struct Running {
    /// Nonce of the operation.
    nonce: String,
    /// Number of current key shares submitted.
    progress: usize,
    /// Whether the new keys take effect only after their holders have verified them.
    verification_required: bool,
}

#[derive(JsonSchema, Serialize)]
struct Pgp {
    /// Fingerprints of the PGP keys that encrypt the new keys.
    #[serde(rename = "pgp_fingerprints")]
    fingerprints: Option<Vec<String>>,
    /// Whether the server keeps a backup of the encrypted keys.
    backup: bool,
}

/// New unseal keys or recovery keys.
#[derive(JsonSchema, Serialize)]
pub(super) struct IssuedKeys {
    /// Nonce of the operation.
    nonce: String,
    /// Always true.
    complete: bool,
    #[serde(flatten)]
    shares: Shares,
    #[serde(flatten)]
    pgp: Pgp,
    /// Whether the new keys take effect only after their holders have verified them.
    verification_required: bool,
    /// Nonce for verifying the new keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    verification_nonce: Option<String>,
}

/// The result of a request that enters a new key.
#[derive(JsonSchema, Serialize)]
#[serde(untagged)]
pub(super) enum VerificationProgress {
    /// More keys are needed.
    Running(Verification),
    /// The new keys are in effect.
    Complete {
        /// Nonce of the verification.
        nonce: String,
        /// Always true.
        complete: bool,
    },
}

/// The state of the verification of new keys.
#[derive(JsonSchema, Serialize)]
pub(super) struct Verification {
    /// Nonce of the verification.
    nonce: String,
    /// Whether the new keys are awaiting verification.
    started: bool,
    /// Number of new key shares required.
    t: usize,
    /// Number of new key shares.
    n: usize,
    /// Number of new key shares submitted.
    progress: usize,
}

/// Describes a rekey in progress, or that there is none. `required` is the number of present keys
/// that are needed.
pub(super) fn status(api: Api, rekey: Option<&Rekey>, required: usize) -> Status {
    let is_running = rekey.is_some();
    let status = rekey.map(Rekey::status).unwrap_or_default();
    // During a rekey, the endpoints below `rotate/` return `verification_nonce` even if it is
    // empty. The other endpoints omit an empty one.
    let has_nonce = (api == Api::Token && is_running) || !status.verification_nonce.is_empty();
    Status {
        started: is_running,
        t: status.threshold,
        n: status.shares,
        required,
        pgp: (api.has_old_format() || !status.fingerprints.is_empty()).then(|| pgp(&status)),
        running: (api.has_old_format() || is_running).then_some(Running {
            nonce: status.nonce,
            progress: status.progress,
            verification_required: status.requires_verification,
        }),
        verification_nonce: has_nonce.then_some(status.verification_nonce),
    }
}

/// Returns the response that contains new unseal keys or recovery keys.
pub(super) fn new_keys(api: Api, status: &RekeyStatus, shares: &[Secret<Vec<u8>>]) -> IssuedKeys {
    let has_nonce = api == Api::Token || !status.verification_nonce.is_empty();
    IssuedKeys {
        nonce: status.nonce.clone(),
        complete: true,
        shares: Shares::encode(shares),
        pgp: pgp(status),
        verification_required: status.requires_verification,
        verification_nonce: has_nonce.then(|| status.verification_nonce.clone()),
    }
}

/// Describes the verification of a rekey's new keys.
pub(super) fn verification(rekey: &Rekey) -> Verification {
    let status = rekey.status();
    Verification {
        started: !status.verification_nonce.is_empty(),
        nonce: status.verification_nonce,
        t: status.threshold,
        n: status.shares,
        progress: status.verification_progress,
    }
}

fn pgp(status: &RekeyStatus) -> Pgp {
    let fingerprints = (!status.fingerprints.is_empty()).then(|| status.fingerprints.clone());
    Pgp { fingerprints, backup: status.backup }
}
