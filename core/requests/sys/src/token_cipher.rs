//! Encryption of a new root token for the client that has requested it.

use access::SERVICE_TOKEN_LENGTH;
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use crypto::{PgpKey, Secret};
use logical::{Error, Result};

/// Lengths of one-time passwords. Scripts for Vault 1.10 and later make their own with 28 characters.
const OTP_LENGTHS: [usize; 2] = [SERVICE_TOKEN_LENGTH, 28];

/// Encryption method for a new root token.
#[derive(Clone)]
pub(crate) enum TokenCipher {
    OneTimePassword(Secret<String>),
    Pgp(Box<PgpKey>),
}

impl TokenCipher {
    /// Returns the cipher that a client has chosen for a new root token. A one-time password takes
    /// precedence.
    pub(crate) fn choose(otp: &str, pgp_key: &str) -> Result<Self> {
        match (otp, pgp_key) {
            ("", key) => {
                let key = PgpKey::parse(key).map_err(|error| Error::invalid(error.to_string()))?;
                Ok(Self::Pgp(Box::new(key)))
            }
            (otp, _) if OTP_LENGTHS.contains(&otp.len()) => {
                Ok(Self::OneTimePassword(Secret::new(otp.to_owned())))
            }
            _ => Err(Error::invalid("OTP string has incorrect length")),
        }
    }

    /// Returns the length of the token. Clients decrypt only a token that is as long as its password.
    pub(crate) fn token_length(&self) -> usize {
        match self {
            Self::OneTimePassword(otp) => otp.expose().len(),
            Self::Pgp(_) => SERVICE_TOKEN_LENGTH,
        }
    }

    /// Encrypts a new root token, and encodes the result in base64.
    pub(crate) fn encrypt(&self, token: &str) -> Result<String> {
        match self {
            Self::OneTimePassword(otp) => {
                Ok(STANDARD_NO_PAD.encode(xor(token.as_bytes(), otp.expose().as_bytes())))
            }
            Self::Pgp(key) => {
                let message = key.encrypt(token.as_bytes());
                Ok(STANDARD.encode(message.map_err(|error| Error::invalid(error.to_string()))?))
            }
        }
    }

    /// Returns the fingerprint of the PGP key, or an empty text if there is none.
    pub(crate) fn fingerprint(&self) -> String {
        match self {
            Self::OneTimePassword(_) => String::new(),
            Self::Pgp(key) => key.fingerprint(),
        }
    }
}

/// Decrypts a token that was encrypted with a one-time password.
pub(crate) fn decrypt(encoded: &str, otp: &str) -> Result<String> {
    let token = crypto::base64::decode_unpadded(encoded);
    let token = token.map_err(|_| Error::invalid("error decoding base64'd token"))?;
    if token.len() != otp.len() {
        return Err(Error::invalid("the encoded token and the OTP have different lengths"));
    }
    let token = String::from_utf8(xor(&token, otp.as_bytes()));
    token.map_err(|_| Error::invalid("the OTP does not belong to this token"))
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}
