//! The two copies of a snapshot's checksums, which the seals and the keyring encrypt.
//!
//! The keyring outlasts rekeys and seal migrations, and emergency keys open it. So its copy proves
//! that a snapshot is complete after the seal that has encrypted the first copy is gone.

use activation::{Active, errors::seal_error};
use barrier::Barrier;
use logical::Result;
use mount::translate;
use seal::Protection;
use snapshot::Summary;

const PURPOSE: &[u8] = b"snapshot checksums";

/// What the encrypted checksums say about the content of a snapshot.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Verdict {
    Intact,
    /// The content differs from the checksums.
    Changed,
    /// No present key decrypts the checksums.
    Unknown,
}

impl Verdict {
    /// Converts the result of a comparison with decrypted checksums.
    pub(super) const fn of(is_match: bool) -> Self {
        if is_match { Self::Intact } else { Self::Changed }
    }
}

/// Adds the keyring's copy to the checksums that the seals have encrypted.
pub(super) fn add_copy(barrier: &Barrier, checksums: &[u8], sealed: Vec<u8>) -> Result<Vec<u8>> {
    let copy = barrier.encrypt_blob(PURPOSE, checksums).map_err(translate)?;
    Ok(snapshot::with_keyring_copy(sealed, copy))
}

/// Reports whether the content of a snapshot matches the checksums that the keyring has encrypted.
/// Returns `None` if the snapshot has no such checksums, or if this keyring cannot decrypt them.
pub fn match_keyring(barrier: &Barrier, summary: &Summary) -> Option<bool> {
    let checksums = barrier.decrypt_blob(PURPOSE, &summary.keyring_copy()).ok()?;
    Some(summary.has_checksums(&checksums))
}

/// Compares the checksums that a seal has encrypted. Fails if a seal may answer later.
pub(super) async fn match_seal(
    protection: &Protection,
    active: &Active,
    summary: &Summary,
) -> Result<Verdict> {
    let key = super::combined_key(protection, &active.barrier).await?;
    // Anybody can encrypt checksums with an anonymous seal, so it counts only beside the keyring.
    let unwrapped = if match_keyring(&active.barrier, summary) == Some(true) {
        protection.unwrap_trusted(key.as_ref(), &summary.sealed).await
    } else {
        protection.unwrap(key.as_ref(), &summary.sealed).await
    };

    match unwrapped {
        Ok(checksums) => Ok(Verdict::of(summary.has_checksums(checksums.expose()))),
        Err(seal::Error::Seal(error)) if error.retryable => {
            Err(seal_error(seal::Error::Seal(error)))
        }
        Err(_) => Ok(Verdict::Unknown),
    }
}
