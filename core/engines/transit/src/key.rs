//! The use of a key: which versions a request may use, and the keys that are derived from them.

use std::{ops::Deref, sync::Arc};

use aws_lc_rs::hkdf;
use keypair::{PrivateComponents, PrivateKey, PublicKey};
use sdk::{Error, Reason, Result, View};
use zeroize::Zeroizing;

use crate::{
    kind::KeyType,
    record::{KEYS, Material, Record, Version},
};

/// Units of work (see [`logical::budget::spend`]) for parsing or deriving the private key of one
/// version.
pub(crate) const PRIVATE_KEY_UNITS: usize = 16;

pub(crate) const PREFIX: &str = "vault:v";
const MISSING_CONTEXT: &str = "missing 'context' for key derivation; the key was created using a \
                               derived key, which means additional, per-request information must \
                               be included in order to perform operations with the key";

/// A key that requests share until its stored record changes. Equality compares addresses, so a
/// repeated request never reuses a result from before a change.
#[derive(Clone)]
pub(crate) struct Key(pub(crate) Arc<Record>);

impl Key {
    /// Reads a key for use. Fails if the key is soft-deleted.
    pub(crate) async fn load(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let key = KEYS.get_cached(view, name).await?.map(Self);
        if let Some(key) = &key {
            key.check_usable()?;
        }
        Ok(key)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Deref for Key {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.0
    }
}

/// Returns the start of each ciphertext, signature and HMAC of a version.
pub(crate) fn prefix(version: u32) -> String {
    format!("{PREFIX}{version}:")
}

impl Record {
    /// Returns the versions from `min_decryption_version` on. Older ones cannot be used or exported.
    pub(crate) fn usable_versions(&self) -> impl Iterator<Item = (u32, &Version)> {
        self.versions.range(self.min_decryption_version..).map(|(number, it)| (*number, it))
    }

    /// Returns a version, unless it is below `min_decryption_version`.
    pub(crate) fn version(&self, number: u32) -> Result<&Version> {
        match self.versions.get(&number) {
            Some(version) if number >= self.min_decryption_version => Ok(version),
            _ => Err(Error::invalid("no such key version")),
        }
    }

    /// Returns the version with which a request may encrypt or sign. 0 requests the latest version.
    pub(crate) fn version_for(&self, requested: i64, purpose: &str) -> Result<u32> {
        let problem = match u32::try_from(requested) {
            Ok(0) => return Ok(self.latest()),
            _ if requested < 0 => "negative",
            Ok(number) if number < self.min_encryption_version => {
                "less than the minimum encryption key version"
            }
            Ok(number) if number <= self.latest() => return Ok(number),
            _ => "higher than the latest key version",
        };
        Err(Error::invalid(format!("requested version for {purpose} is {problem}")))
    }

    /// Splits `vault:v1:…` into a usable version and the rest. `what` names the text in errors.
    pub(crate) fn split<'t>(&self, text: &'t str, what: &str) -> Result<(u32, &'t str)> {
        let invalid = |why: &str| Error::invalid(format!("invalid {what}: {why}"));
        let text = sdk::trim(text);
        let rest = text.strip_prefix(PREFIX).ok_or_else(|| invalid("no prefix"))?;
        let (number, rest) =
            rest.split_once(':').ok_or_else(|| invalid("wrong number of fields"))?;
        let number = number.parse::<u32>();
        // The first releases of Vault counted versions from 0.
        let number = number.map_err(|_| invalid("version number could not be decoded"))?.max(1);

        if number > self.latest() {
            return Err(invalid("version is too new"));
        }
        if number < self.min_decryption_version {
            let text = "ciphertext or signature version is disallowed by policy (too old)";
            return Err(Error::invalid(text).with_reason(Reason::KeyVersionTooOld));
        }
        Ok((number, rest))
    }

    pub(crate) fn hmac_key(&self, number: u32) -> Result<&[u8]> {
        let version = self.version(number)?;
        let key = if self.kind == KeyType::Hmac { &version.secret } else { &version.hmac_key };
        if key.is_empty() {
            return Err(Error::invalid("no HMAC key exists for that key version; rotate the key"));
        }
        Ok(&**key)
    }

    /// Returns the private key of a version, or the one derived for `context` if the key is derived.
    pub(crate) fn private_key(&self, number: u32, context: &[u8]) -> Result<PrivateKey> {
        let missing = || Error::invalid("requested version does not contain a private part");
        let key = self.version(number)?.private_key()?.ok_or_else(missing)?;
        if !self.derived {
            return Ok(key.clone());
        }
        let seed = self.derive(&ed25519_secret(key)?, context, 32)?;
        PrivateKey::from_components(&PrivateComponents::Ed25519 { seed }).map_err(Error::internal)
    }

    /// Returns the public key of a version, or the one derived for `context` if the key is derived.
    pub(crate) fn public_key(&self, number: u32, context: &[u8]) -> Result<PublicKey> {
        if self.derived {
            return Ok(self.private_key(number, context)?.public_key().clone());
        }
        self.version(number)?.public()
    }

    /// Derives `size` bytes from the secret of a version.
    pub(crate) fn derive(
        &self,
        secret: &[u8],
        context: &[u8],
        size: usize,
    ) -> Result<Zeroizing<Vec<u8>>> {
        if context.is_empty() {
            return Err(Error::invalid(MISSING_CONTEXT).with_reason(Reason::ContextRequired));
        }

        if self.counter_kdf {
            derive_in_counter_mode(secret, context, size)
        } else {
            derive_with_hkdf(secret, context, size)
        }
    }
}

fn derive_in_counter_mode(
    secret: &[u8],
    context: &[u8],
    size: usize,
) -> Result<Zeroizing<Vec<u8>>> {
    // The single round has the counter 0 and ends with the size of the output in bits.
    let round = [&0_u32.to_be_bytes(), context, &256_u32.to_be_bytes()].concat();
    let derived = Zeroizing::new(crypto::Hmac::new(secret).sign(&round));

    match derived.get(..size) {
        Some(bytes) => Ok(bytes.to_vec().into()),
        None => Err(Error::invalid("the key's kdf cannot derive a key of this size")),
    }
}

fn derive_with_hkdf(secret: &[u8], context: &[u8], size: usize) -> Result<Zeroizing<Vec<u8>>> {
    let mut derived = Zeroizing::new(vec![0; size]);
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, &[]).extract(secret);
    let filled = extracted.expand(&[context], Size(size)).and_then(|it| it.fill(&mut derived));
    filled.map_err(Error::internal)?;
    Ok(derived)
}

/// Returns an Ed25519 key as Vault exports it and derives from it: the seed, then the public key.
pub(crate) fn ed25519_secret(key: &PrivateKey) -> Result<Material> {
    match &key.components().map_err(Error::internal)? {
        PrivateComponents::Ed25519 { seed } => {
            Ok([seed.as_slice(), key.public_key().key_bytes()].concat().into())
        }
        _ => Err(Error::internal("the stored key is not an Ed25519 key")),
    }
}

/// The size of the output of HKDF, in bytes.
struct Size(usize);

impl hkdf::KeyType for Size {
    fn len(&self) -> usize {
        self.0
    }
}
