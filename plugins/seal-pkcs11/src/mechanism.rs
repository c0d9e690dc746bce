//! The supported mechanisms of PKCS#11, and the hash functions of RSA-OAEP.

use cryptoki::{
    mechanism::{
        MechanismType,
        rsa::{PkcsMgfType, PkcsOaepParams, PkcsOaepSource},
    },
    object::{Attribute, KeyType, ObjectClass},
};
use rsa::{
    PublicKey,
    sha2::{Digest, Sha224, Sha256, Sha384, Sha512},
};
use sha1::Sha1;

/// PKCS#11 encryption mechanism. The provider supports one mechanism for each type of key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Mechanism {
    AesGcm,
    RsaOaep,
}

impl Mechanism {
    /// All supported PKCS#11 mechanisms, in the order in which the provider looks for their keys.
    pub(crate) const ALL: [Self; 2] = [Self::AesGcm, Self::RsaOaep];

    /// Returns the number of the mechanism in the PKCS#11 standard.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::AesGcm => 0x1087,
            Self::RsaOaep => 0x0009,
        }
    }

    pub(crate) fn from_number(number: u64) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.number() == number)
    }

    /// Parses a PKCS#11 mechanism from its name (with or without `CKM_`) or its number.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("CKM_").unwrap_or(text) {
            "AES_GCM" => Some(Self::AesGcm),
            "RSA_PKCS_OAEP" => Some(Self::RsaOaep),
            _ => Self::from_number(number(text)?),
        }
    }

    /// Returns the attributes of the HSM keys that decrypt with this PKCS#11 mechanism.
    pub(crate) fn key_attributes(self) -> [Attribute; 2] {
        let (class, key_type) = match self {
            Self::AesGcm => (ObjectClass::SECRET_KEY, KeyType::AES),
            Self::RsaOaep => (ObjectClass::PRIVATE_KEY, KeyType::RSA),
        };
        [Attribute::Class(class), Attribute::KeyType(key_type)]
    }
}

/// Hash function of RSA-OAEP. The mask generation function uses it, too.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum OaepHash {
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
}

impl OaepHash {
    /// Parses the name of a hash function, such as `sha256`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "sha1" => Some(Self::Sha1),
            "sha224" => Some(Self::Sha224),
            "sha256" => Some(Self::Sha256),
            "sha384" => Some(Self::Sha384),
            "sha512" => Some(Self::Sha512),
            _ => None,
        }
    }

    /// Returns the RSA-OAEP mechanism with its parameters for the HSM.
    pub(crate) fn mechanism(self) -> cryptoki::mechanism::Mechanism<'static> {
        let (hash, mask) = match self {
            Self::Sha1 => (MechanismType::SHA1, PkcsMgfType::MGF1_SHA1),
            Self::Sha224 => (MechanismType::SHA224, PkcsMgfType::MGF1_SHA224),
            Self::Sha256 => (MechanismType::SHA256, PkcsMgfType::MGF1_SHA256),
            Self::Sha384 => (MechanismType::SHA384, PkcsMgfType::MGF1_SHA384),
            Self::Sha512 => (MechanismType::SHA512, PkcsMgfType::MGF1_SHA512),
        };
        PkcsOaepParams::new(hash, mask, PkcsOaepSource::empty()).into()
    }

    /// Encrypts with RSA-OAEP outside of the HSM.
    pub(crate) fn encrypt(self, key: &PublicKey, plaintext: &[u8]) -> rsa::Result<Vec<u8>> {
        match self {
            Self::Sha1 => key.oaep_encrypt::<Sha1>(plaintext),
            Self::Sha224 => key.oaep_encrypt::<Sha224>(plaintext),
            Self::Sha256 => key.oaep_encrypt::<Sha256>(plaintext),
            Self::Sha384 => key.oaep_encrypt::<Sha384>(plaintext),
            Self::Sha512 => key.oaep_encrypt::<Sha512>(plaintext),
        }
    }

    pub(crate) fn digest_bytes(self) -> usize {
        match self {
            Self::Sha1 => Sha1::output_size(),
            Self::Sha224 => Sha224::output_size(),
            Self::Sha256 => Sha256::output_size(),
            Self::Sha384 => Sha384::output_size(),
            Self::Sha512 => Sha512::output_size(),
        }
    }
}

/// Parses a decimal number, or a hexadecimal one that begins with `0x`.
pub(crate) fn number(text: &str) -> Option<u64> {
    match text.to_ascii_lowercase().strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}
