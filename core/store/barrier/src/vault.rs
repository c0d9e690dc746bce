//! Support for the entries and keys of old Vault releases.

use jiff::SignedDuration;

/// Format version of an encrypted entry without associated data. This version is only read.
pub(crate) const VERSION_WITHOUT_AAD: u8 = 1;

/// Maximum age of a barrier key that has no encryption count.
const UNCOUNTED_AGE_MAX: SignedDuration = SignedDuration::from_hours(365 * 24);

/// Returns the associated data that authenticates an entry of this format version.
pub(crate) const fn aad_of_version(version: u8, aad: &[u8]) -> &[u8] {
    if version == VERSION_WITHOUT_AAD { &[] } else { aad }
}

/// Reports whether a key needs a rotation because its use is unknown. Old Vault releases did not
/// count encryptions.
pub(crate) fn is_old_and_uncounted(encryptions: u64, age: SignedDuration) -> bool {
    encryptions == 0 && age > UNCOUNTED_AGE_MAX
}
