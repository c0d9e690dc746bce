//! The copy of a snapshot's checksums that the keyring encrypts.
//!
//! The keyring outlasts rekeys and seal migrations, and emergency keys open it. So this copy proves
//! that a snapshot is complete after the seal that has encrypted the first copy is gone.

use barrier::Barrier;
use logical::Result;
use mount::translate;
use snapshot::Summary;

const PURPOSE: &[u8] = b"snapshot checksums";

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
