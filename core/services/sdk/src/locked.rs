//! Text that the storage and its keys cannot reveal without a credential that only a client holds.

use crypto::{Aead, Hmac, Secret, aead::NONCE_BYTES, random};
use logical::{Error, Result};
use serde::{Deserialize, Serialize};

/// HMAC key that derives the encryption key from a credential. It differs from the salts of token
/// IDs and audit entries, so no stored digest of the credential is the encryption key.
const KEY_LABEL: &[u8] = b"strongroom locked text 1";

/// The plaintext is padded to a multiple of this size, which hides the length of a password.
const BLOCK_BYTES: usize = 256;

/// The byte between the text and the zeros that pad it.
const END_MARK: u8 = 0x80;

/// A text that is encrypted with AES-256-GCM, under a key that is derived from a credential.
///
/// The credential must be random and must not be stored, like a service token. The stored form is
/// the nonce and the ciphertext, in hexadecimal digits.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct LockedText(String);

impl LockedText {
    /// Encrypts a text for the holder of a credential.
    pub fn lock(text: &str, credential: &str) -> Result<Self> {
        let length = (text.len() + 1).next_multiple_of(BLOCK_BYTES);
        let mut padded = Vec::with_capacity(length);
        padded.extend_from_slice(text.as_bytes());
        padded.push(END_MARK);
        padded.resize(length, 0);
        let padded = Secret::new(padded);

        let nonce = random::nonce();
        let sealed = cipher(credential).and_then(|it| it.seal(nonce, b"", padded.expose()));
        Ok(Self(hex::encode(nonce) + &hex::encode(sealed.map_err(Error::internal)?)))
    }

    /// Returns the text, or `None` if it was encrypted for another credential.
    pub fn unlock(&self, credential: &str) -> Option<Secret<String>> {
        let stored = hex::decode(&self.0).ok()?;
        let (nonce, sealed) = stored.split_first_chunk::<NONCE_BYTES>()?;
        let padded = cipher(credential).and_then(|it| it.open_secret(*nonce, b"", sealed)).ok()?;

        let end = padded.expose().iter().rposition(|byte| *byte == END_MARK)?;
        let text = str::from_utf8(padded.expose().get(..end)?).ok()?;
        Some(Secret::new(text.to_owned()))
    }
}

fn cipher(credential: &str) -> crypto::Result<Aead> {
    let key = Secret::new(Hmac::new(KEY_LABEL).sign(credential.as_bytes()));
    Aead::new(key.expose())
}

#[cfg(test)]
mod tests {
    use super::LockedText;

    #[test]
    fn only_the_credential_shows_the_text_or_its_length() {
        let long = "\u{80}".repeat(127);
        let texts = ["", "pw\0", long.as_str()];
        let locked = texts.map(|text| LockedText::lock(text, "s.token").unwrap());

        for (text, locked) in texts.iter().zip(&locked) {
            assert_eq!(locked.unlock("s.token").unwrap().expose(), text);
            assert!(locked.unlock("s.other").is_none());
            assert_eq!(locked.0.len(), 568);
        }
    }
}
