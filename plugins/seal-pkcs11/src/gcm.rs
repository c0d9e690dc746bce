//! AES-GCM in the HSM. HSMs differ in who chooses the initialization vector (IV), and where they
//! return it:
//!
//! | HSM | accepts | returns the IV |
//! |---|---|---|
//! | most | a random IV | not at all |
//! | AWS CloudHSM | 12 zeros | in place of the zeros |
//! | Thales Luna in FIPS mode | an empty IV | after the tag |
//! | Thales ProtectServer | any IV, which it may ignore | after the tag |

use cryptoki::{
    error::{Error as Pkcs11Error, RvError},
    mechanism::{Mechanism, aead::GcmParams},
    object::ObjectHandle,
    session::Session,
    types::Ulong,
};
use plugin_api::{Blob, Error, ErrorKind, Result};

use crate::error::convert;

/// Length of an IV that the provider chooses, in bytes.
const IV_BYTES: usize = 12;
/// Lengths of the IVs that HSMs choose, in bytes.
const IV_LENGTHS: [usize; 2] = [IV_BYTES, 16];
const TAG_BYTES: usize = 16;
const TAG_BITS: Ulong = Ulong::new(128);

/// An encrypted secret.
pub(crate) struct Encrypted {
    /// With AES-GCM, the ciphertext ends in its tag.
    pub(crate) ciphertext: Vec<u8>,
    /// The IV that the HSM has used. RSA has none.
    pub(crate) iv: Vec<u8>,
}

/// Encrypts a secret. Tries each kind of IV in the table above until the HSM accepts one.
pub(crate) fn encrypt(
    session: &Session,
    key: ObjectHandle,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<Encrypted> {
    let mut random = vec![0; IV_BYTES];
    session.generate_random_slice(&mut random).map_err(convert)?;

    let mut first_refusal = None;
    for mut iv in [random, vec![0; IV_BYTES], Vec::new()] {
        let encrypted =
            mechanism(&mut iv, aad).and_then(|gcm| session.encrypt(&gcm, key, plaintext));
        match encrypted {
            Ok(output) => return separate_iv(output, iv, plaintext.len()),
            Err(error) if refuses_parameters(&error) => {
                first_refusal = first_refusal.or(Some(error))
            }
            Err(Pkcs11Error::Pkcs11(RvError::MechanismInvalid, _)) => {
                let message = "the token does not support AES-GCM; use an RSA key instead";
                return Err(Error::new(ErrorKind::Unsupported, message));
            }
            Err(error) => return Err(convert(error)),
        }
    }
    Err(first_refusal.map_or_else(no_iv, convert))
}

/// Reports whether the HSM has rejected the parameters of the mechanism, and so this kind of IV.
fn refuses_parameters(error: &Pkcs11Error) -> bool {
    matches!(error, Pkcs11Error::Pkcs11(RvError::ArgumentsBad | RvError::MechanismParamInvalid, _))
}

/// Splits the output of the HSM into ciphertext and IV. Bytes after the tag are the IV. Otherwise
/// the IV is `parameter`: the IV argument after the call, which the HSM may have overwritten.
fn separate_iv(
    mut output: Vec<u8>,
    parameter: Vec<u8>,
    plaintext_length: usize,
) -> Result<Encrypted> {
    let length = plaintext_length + TAG_BYTES;
    let iv = if output.len() > length { output.split_off(length) } else { parameter };

    // Two ciphertexts with the same IV reveal their secrets, so an IV of zeros is never stored.
    if IV_LENGTHS.contains(&iv.len()) && iv.iter().any(|&byte| byte != 0) {
        Ok(Encrypted { ciphertext: output, iv })
    } else {
        Err(no_iv())
    }
}

fn no_iv() -> Error {
    let message = "the HSM has returned no usable IV for AES-GCM; use an RSA key instead";
    Error::new(ErrorKind::Unsupported, message)
}

/// Returns the IV and the ciphertext of a blob, or `None` if their lengths are impossible.
pub(crate) fn split(blob: &Blob) -> Option<(&[u8], &[u8])> {
    let (iv, ciphertext) = match blob.iv.as_slice() {
        // OpenBao 2.7 stores the IV at the start of the ciphertext.
        [] => blob.ciphertext.split_at_checked(IV_BYTES)?,
        iv => (iv, blob.ciphertext.as_slice()),
    };
    (IV_LENGTHS.contains(&iv.len()) && ciphertext.len() > TAG_BYTES).then_some((iv, ciphertext))
}

/// Decrypts a secret. All HSMs take the IV as a parameter for this.
pub(crate) fn decrypt(
    session: &Session,
    key: ObjectHandle,
    iv: &[u8],
    ciphertext: &[u8],
    aad: &[u8],
) -> Result<Vec<u8>, Pkcs11Error> {
    let mut iv = iv.to_vec();
    session.decrypt(&mechanism(&mut iv, aad)?, key, ciphertext)
}

fn mechanism<'a>(iv: &'a mut [u8], aad: &'a [u8]) -> Result<Mechanism<'a>, Pkcs11Error> {
    GcmParams::new(iv, aad, TAG_BITS).map(Mechanism::AesGcm)
}
