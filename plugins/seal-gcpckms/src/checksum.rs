//! CRC32C, with which Cloud KMS and its clients detect data that was damaged on the way.

/// Castagnoli's polynomial, with the lowest bit first.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Returns the checksum of RFC 3720. Uses no table, so that the time does not depend on a secret.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    // Processes one bit. `wrapping_neg` turns the lowest bit into a mask of all zeros or all ones.
    let shift = |crc: u32, _| (crc >> 1) ^ (POLYNOMIAL & (crc & 1).wrapping_neg());
    !bytes.iter().fold(u32::MAX, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}
