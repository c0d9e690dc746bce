//! PGP public keys of operators. They encrypt key shares and root tokens.
//!
//! Without the cargo feature `pgp`, every key is refused with an error that names the feature.

#[cfg(not(feature = "pgp"))]
use self::missing::Recipient;
#[cfg(feature = "pgp")]
use self::recipient::Recipient;
use crate::{Error, Result};

#[cfg(not(feature = "pgp"))]
mod missing;
#[cfg(feature = "pgp")]
mod recipient;

/// Maximum length of a PGP key in bytes. Clients without a token may send PGP keys.
pub const PGP_KEY_BYTES_MAX: usize = 128 << 10;

/// A PGP public key.
#[derive(Clone, Debug)]
pub struct PgpKey {
    text: String,
    recipient: Recipient,
}

impl PgpKey {
    /// Parses the base64 text of a public key, without armor. Fails if no subkey can encrypt.
    pub fn parse(text: &str) -> Result<Self> {
        if text.starts_with("keybase:") {
            return Err(Error::PgpKey("Keybase user names are not supported; send the PGP key"));
        }
        let key = crate::base64::decode(text).map_err(|_| Error::PgpKey("illegal base64 data"))?;
        if key.len() > PGP_KEY_BYTES_MAX {
            let reason = "it is longer than 128 KiB; export it without the signatures of others";
            return Err(Error::PgpKey(reason));
        }
        Ok(Self { text: text.to_owned(), recipient: Recipient::parse(&key)? })
    }

    /// Returns the base64 text of the PGP key.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the PGP key's fingerprint in hexadecimal. Operators compare it with the one that
    /// they know.
    pub fn fingerprint(&self) -> String {
        self.recipient.fingerprint()
    }

    /// Encrypts a message with the PGP public key. Returns a binary PGP message.
    pub fn encrypt(&self, plaintext: &[u8]) -> Result<Vec<u8>> {
        self.recipient.encrypt(plaintext)
    }
}

impl PartialEq for PgpKey {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for PgpKey {}
