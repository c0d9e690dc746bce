//! Encryption of a short message for the holder of an X25519 private key.
//!
//! The ciphertext begins with a public key that the sender generates for this message. The AES key
//! is an HMAC of both public keys under the shared secret, so it encrypts only one message.

use aws_lc_rs::agreement::{PrivateKey, UnparsedPublicKey, X25519, agree};

use crate::{Aead, Error, Hmac, Result, Secret, aead::NONCE_BYTES, random};

/// Length of a private or public key.
pub const KEY_BYTES: usize = 32;
/// Label in the derivation of the AES key, which separates it from other uses of the secret.
const CONTEXT: &[u8] = b"strongroom sealed box";

/// Returns the public key of a private key. Any 32 random bytes are a private key.
pub fn public_key(private: &Secret<[u8; KEY_BYTES]>) -> Result<[u8; KEY_BYTES]> {
    let public = load(private)?.compute_public_key().map_err(|_| Error::AgreementKey)?;
    public.as_ref().try_into().map_err(|_| Error::AgreementKey)
}

/// Encrypts a message for the holder of the private key of `recipient`.
pub fn seal(recipient: &[u8; KEY_BYTES], message: &[u8]) -> Result<Vec<u8>> {
    let private = Secret::new(random::bytes());
    let sender = public_key(&private)?;
    let aead = shared_key(&private, recipient, [&sender, recipient])?;
    let mut sealed = sender.to_vec();
    // A fixed nonce is safe, because each message has its own AES key.
    aead.seal_onto([0; NONCE_BYTES], &[], message, &mut sealed)?;
    Ok(sealed)
}

/// Decrypts a message. Fails if it was changed, or encrypted for another key.
pub fn open(private: &Secret<[u8; KEY_BYTES]>, sealed: &[u8]) -> Result<Secret<Vec<u8>>> {
    let (sender, ciphertext) = sealed.split_first_chunk().ok_or(Error::Authentication)?;
    let aead = shared_key(private, sender, [sender, &public_key(private)?])?;
    aead.open_secret([0; NONCE_BYTES], &[], ciphertext)
}

fn load(private: &Secret<[u8; KEY_BYTES]>) -> Result<PrivateKey> {
    PrivateKey::from_private_key(&X25519, private.expose()).map_err(|_| Error::AgreementKey)
}

/// Derives the AES key of one message from our private key and the `other` side's public key. Both
/// sides pass the public keys of the sender and the recipient in this order.
fn shared_key(
    private: &Secret<[u8; KEY_BYTES]>,
    other: &[u8; KEY_BYTES],
    [sender, recipient]: [&[u8; KEY_BYTES]; 2],
) -> Result<Aead> {
    let other = UnparsedPublicKey::new(&X25519, other);
    agree(&load(private)?, other, Error::AgreementKey, |shared| {
        let key = Secret::new(Hmac::new(shared).sign(&[CONTEXT, sender, recipient].concat()));
        Aead::new(key.expose())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_opens_an_unchanged_message() {
        let (private, other) = (Secret::new([1; 32]), Secret::new([2; 32]));
        let mut sealed = seal(&public_key(&private).unwrap(), b"text").unwrap();
        assert_eq!(open(&private, &sealed).unwrap().expose(), b"text");
        assert!(open(&other, &sealed).is_err());
        sealed[0] ^= 1;
        assert!(open(&private, &sealed).is_err());
        // This point would make the shared secret zero.
        assert_eq!(seal(&[0; 32], b"text"), Err(Error::AgreementKey));
    }
}
