//! Encryption and decryption with a key in the PKCS#11 token.

use cryptoki::{
    object::{Attribute, AttributeType, ObjectHandle},
    session::Session,
};
use plugin_api::{Blob, Error, ErrorKind, Result, Secret};
use rsa::{BoxedUint, PublicKey};

use crate::{
    config::Config,
    error::convert,
    gcm::{self, Encrypted},
    key::{KeyName, find, find_public},
    mechanism::Mechanism,
};

/// Maximum length of the modulus of an RSA key that encrypts outside of the HSM.
const MODULUS_BITS_MAX: usize = 16_384;

/// Encrypts a secret with an HSM key. RSA keys ignore `aad`.
pub(crate) fn encrypt(
    session: &Session,
    config: &Config,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<Blob> {
    let (mechanism, key) = find(session, &config.key, config.mechanism)?;
    let Encrypted { ciphertext, iv } = match mechanism {
        Mechanism::AesGcm => gcm::encrypt(session, key, plaintext, aad)?,
        Mechanism::RsaOaep => Encrypted {
            ciphertext: encrypt_with_rsa(session, config, key, plaintext)?,
            iv: Vec::new(),
        },
    };
    Ok(Blob { ciphertext, iv, key_id: config.key.to_string(), mechanism: mechanism.number() })
}

/// Encrypts with the public key that belongs to `private_key`. By default, this process reads the
/// public key and does the encryption itself.
fn encrypt_with_rsa(
    session: &Session,
    config: &Config,
    private_key: ObjectHandle,
    plaintext: &[u8],
) -> Result<Vec<u8>> {
    let key = find_public(session, &config.key, private_key)?;
    if config.rsa.encrypts_in_hsm {
        check_length(session, config, key, plaintext)?;
        return session.encrypt(&config.rsa.hash.mechanism(), key, plaintext).map_err(convert);
    }

    let parts = [AttributeType::Modulus, AttributeType::PublicExponent];
    let parts = session.get_attributes(key, &parts).map_err(convert)?;
    let [Attribute::Modulus(modulus), Attribute::PublicExponent(exponent)] = parts.as_slice()
    else {
        let message = "the token does not reveal the public key; set disable_software_encryption";
        return Err(Error::new(ErrorKind::PermissionDenied, message));
    };
    let modulus = BoxedUint::from_be_slice_vartime(modulus);
    let exponent = BoxedUint::from_be_slice_vartime(exponent);

    // The HSM decides which keys are too short.
    PublicKey::new_with_size_limits(modulus, exponent, 0..=MODULUS_BITS_MAX)
        .and_then(|key| config.rsa.hash.encrypt(&key, plaintext))
        .map_err(|error| {
            let kind = match error {
                rsa::Error::MessageTooLong => ErrorKind::TooLarge,
                _ => ErrorKind::PermissionDenied,
            };
            Error::new(kind, format!("encryption with the HSM's RSA public key failed: {error}"))
        })
}

/// Fails if a secret is too long for an RSA key. The check comes first because tpm2-pkcs11 reports
/// a long secret like an outage. It is skipped if the token does not reveal the modulus.
fn check_length(
    session: &Session,
    config: &Config,
    public_key: ObjectHandle,
    plaintext: &[u8],
) -> Result<()> {
    let found = session.get_attributes(public_key, &[AttributeType::Modulus]).unwrap_or_default();
    let [Attribute::Modulus(modulus)] = found.as_slice() else { return Ok(()) };

    // This is the size of the OAEP padding (RFC 8017, section 7.1.1).
    let padding = 2 * config.rsa.hash.digest_bytes() + 2;
    if !modulus.is_empty() && plaintext.len() + padding > modulus.len() {
        return Err(Error::new(ErrorKind::TooLarge, "the secret is too long for the RSA key"));
    }
    Ok(())
}

/// Decrypts a blob with the HSM key that it names.
pub(crate) fn decrypt(
    session: &Session,
    config: &Config,
    blob: &Blob,
    aad: &[u8],
) -> Result<Secret<Vec<u8>>> {
    let malformed = || Error::new(ErrorKind::Corrupt, "the ciphertext for the HSM is malformed");
    let name = KeyName::parse(&blob.key_id).ok_or_else(malformed)?;
    let wanted = stored_mechanism(blob)?;
    let (mechanism, key) = find(session, &name, wanted)?;

    let plaintext = match mechanism {
        Mechanism::AesGcm => {
            let (iv, ciphertext) = gcm::split(blob).ok_or_else(malformed)?;
            gcm::decrypt(session, key, iv, ciphertext, aad)
        }
        Mechanism::RsaOaep => session.decrypt(&config.rsa.hash.mechanism(), key, &blob.ciphertext),
    };
    plaintext.map(Secret::new).map_err(convert)
}

/// Returns the mechanism that has encrypted a blob, or `None` for a blob of OpenBao, which stores
/// no mechanism.
fn stored_mechanism(blob: &Blob) -> Result<Option<Mechanism>> {
    let number = blob.mechanism;
    if number == 0 {
        return Ok(None);
    }

    let Some(mechanism) = Mechanism::from_number(number) else {
        let message = format!("the mechanism {number:#x} of the wrapped secret is unknown");
        return Err(Error::new(ErrorKind::Corrupt, message));
    };
    Ok(Some(mechanism))
}
