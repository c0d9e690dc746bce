//! Configuration of a seal or a recovery key, stored unencrypted at `core/seal-config` and
//! `core/recovery-config`.

use bytes::Bytes;
use crypto::{Hmac, Secret};
use serde::{Deserialize, Deserializer, Serialize};

use crate::{Error, Result, SealName, Split};

#[cfg(test)]
mod tests;

/// Type name of the Shamir seal.
pub const SHAMIR: &str = "shamir";
/// Text that the verifier of a recovery key authenticates.
const VERIFIER: &[u8] = b"strongroom recovery key";

/// Configuration of a seal, or of the recovery key of an auto-unseal.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct SealConfig {
    /// Type of the seal: `shamir`, or the type of the provider.
    #[serde(rename = "type", default = "shamir")]
    pub kind: String,
    /// Number of key shares. 1 for auto-unseal.
    #[serde(rename = "secret_shares")]
    pub shares: usize,
    /// Number of key shares that are needed to reconstruct the key. 1 for auto-unseal.
    #[serde(rename = "secret_threshold")]
    pub threshold: usize,
    /// PGP keys that the key shares were encrypted with.
    #[serde(default)]
    pub pgp_keys: Option<Vec<String>>,
    /// ID of the rekey that created this seal configuration. Empty after initialization.
    #[serde(default)]
    pub nonce: String,
    /// Whether the encrypted key shares are stored as a backup.
    #[serde(default)]
    pub backup: bool,
    /// Name of the seal, if it differs from the type.
    #[serde(default, deserialize_with = "name", skip_serializing_if = "Option::is_none")]
    pub name: Option<SealName>,
    /// HMAC of a fixed text with the combined recovery key. With it, the recovery keys can be
    /// verified while the KMS is down. The key is random, so nobody can guess it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verifier: Option<String>,
}

impl SealConfig {
    /// Creates the configuration of a seal or a recovery key from its type and its key share
    /// settings.
    pub fn new(kind: &str, split: &Split) -> Self {
        Self {
            kind: kind.to_owned(),
            shares: split.shares,
            threshold: split.threshold,
            pgp_keys: (!split.pgp_keys.is_empty())
                .then(|| split.pgp_keys.iter().map(|key| key.as_str().to_owned()).collect()),
            nonce: String::new(),
            backup: false,
            name: None,
            verifier: None,
        }
    }

    /// Parses the stored configuration of a seal. `key` is its storage key, for errors.
    pub(crate) fn decode(key: &str, stored: &[u8]) -> Result<Self> {
        let config = Self::parse(key, stored)?;
        config.check(key)?;
        Ok(config)
    }

    /// Parses the configuration of the recovery keys. OpenBao stores zeros if there are none.
    pub(crate) fn decode_recovery(key: &str, stored: &[u8]) -> Result<Option<Self>> {
        let config = Self::parse(key, stored)?;
        if config.shares == 0 {
            return Ok(None);
        }

        config.check(key)?;
        Ok(Some(config))
    }

    fn parse(key: &str, stored: &[u8]) -> Result<Self> {
        serde_json::from_slice(stored)
            .map_err(|_| Error::corrupt(key, "it is not valid JSON with the settings of a seal"))
    }

    /// Returns this recovery key configuration with an HMAC that verifies the combined recovery
    /// key.
    #[must_use]
    pub(crate) fn with_verifier(self, key: &Secret<Vec<u8>>) -> Self {
        Self { verifier: Some(Hmac::new(key.expose()).sign_hex(VERIFIER)), ..self }
    }

    /// Reports whether a combined recovery key is correct. Returns `None` without a verifier.
    pub(crate) fn verify(&self, key: &Secret<Vec<u8>>) -> Option<bool> {
        let expected = hex::decode(self.verifier.as_ref()?).ok()?;
        Some(Hmac::new(key.expose()).verify(VERIFIER, &expected))
    }

    /// Checks the numbers of key shares. `key` is the storage key, for the error.
    pub(crate) fn check(&self, key: &str) -> Result<()> {
        if self.threshold == 0 || self.threshold > self.shares || self.shares > 255 {
            return Err(Error::corrupt(key, "invalid key share count or threshold"));
        }
        Ok(())
    }

    pub(crate) fn encode(&self, key: &str) -> Result<Bytes> {
        let json = serde_json::to_vec(self);
        json.map(Bytes::from).map_err(|_| Error::corrupt(key, "cannot serialize the seal settings"))
    }
}

/// Returns the default seal type. Old stores contain no type, because `shamir` was the only one.
fn shamir() -> String {
    SHAMIR.to_owned()
}

/// Reads the name of a seal. Vault stores an empty text for a seal without a name.
fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SealName>, D::Error> {
    let name = Option::<SealName>::deserialize(deserializer)?;
    Ok(name.filter(|name| !name.as_str().is_empty()))
}
