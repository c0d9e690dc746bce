//! The length of the salt in an RSA-PSS signature (RFC 8017, section 9.1).
//!
//! Vault accepts any length by default, but `aws-lc-rs` must know it in advance. The code here only
//! reads the length with the public key. The library then verifies the signature.

use num_bigint::BigUint;

use crate::Digest;

/// Returns the longest salt in bytes that fits a modulus of this number of bits. The encoded
/// message also contains the hash and two fixed bytes.
pub(crate) fn bytes_max(bits: u32, digest: Digest) -> usize {
    encoded_bytes(bits).saturating_sub(digest.bytes() + 2)
}

/// Returns the length of the salt in a signature, for the public key with the modulus `n` and the
/// exponent `e`. For an invalid signature, the result has no meaning.
pub(crate) fn detect(n: &[u8], e: &[u8], digest: Digest, signature: &[u8]) -> Option<usize> {
    if signature.len() != n.len() {
        return None;
    }
    let [n, e, signature] = [n, e, signature].map(BigUint::from_bytes_be);
    let bits = u32::try_from(n.bits()).ok().filter(|bits| *bits > 0)?;
    let length = encoded_bytes(bits);
    let number = signature.modpow(&e, &n).to_bytes_be();
    let mut encoded = vec![0; length.checked_sub(number.len())?];
    encoded.extend(number);

    // The encoded message consists of the masked block, the seed of the mask, and a last byte.
    let (block, rest) = encoded.split_at_mut_checked(length.checked_sub(digest.bytes() + 1)?)?;
    let seed = rest.get(..digest.bytes())?;
    // Removes the mask, which MGF1 derives from the seed.
    for (counter, part) in (0_u32..).zip(block.chunks_mut(digest.bytes())) {
        let mask = digest.hash(&[seed, counter.to_be_bytes().as_slice()].concat());
        part.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
    }
    // The encoded message has only `bits - 1` bits, so the surplus bits of its first byte are
    // cleared.
    *block.first_mut()? &= 0xff >> (8 * length + 1 - bits as usize);

    // The block consists of zeros, a byte with the value 1, and the salt.
    Some(block.len() - 1 - block.iter().position(|byte| *byte != 0)?)
}

/// Returns the length of the encoded message (`emLen`) for a modulus of this number of bits.
fn encoded_bytes(bits: u32) -> usize {
    bits.saturating_sub(1).div_ceil(8) as usize
}
