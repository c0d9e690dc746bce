//! JSON format of the keyring and of single keys. It is Vault's format.

use crypto::Secret;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Corruption;

/// Plaintext of `core/keyring`.
#[derive(Deserialize, Serialize)]
pub(crate) struct KeyringRecord {
    #[serde(rename = "MasterKey", with = "base64_secret")]
    pub(crate) root_key: Secret<Vec<u8>>,
    #[serde(rename = "Keys")]
    pub(crate) keys: Vec<KeyRecord>,
    #[serde(rename = "RotationConfig", default)]
    pub(crate) rotation: RotationRecord,
}

/// One key of the keyring; also the plaintext of `core/root-key` and `core/upgrade/<term>`.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyRecord {
    pub(crate) term: u32,
    pub(crate) version: u32,
    #[serde(with = "base64_secret")]
    pub(crate) value: Secret<Vec<u8>>,
    pub(crate) install_time: Timestamp,
    #[serde(
        rename = "encryptions",
        alias = "Encryptions",
        default,
        skip_serializing_if = "is_zero"
    )]
    pub(crate) encryptions: u64,
}

/// Stored settings of the automatic key rotation. Old keyrings have zeros, which stand for the
/// defaults.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct RotationRecord {
    pub(crate) disabled: bool,
    pub(crate) max_operations: i64,
    /// Age at which the encryption key is rotated, in nanoseconds.
    pub(crate) interval: i64,
}

/// Format version of the key records in the keyring.
pub(crate) const KEY_VERSION: u32 = 1;

/// Install time in the record of a root key: the zero value of Go's `time.Time`.
pub(crate) const NO_TIME: Timestamp = Timestamp::constant(-62_135_596_800, 0);

/// Encodes the record of a keyring or a key as JSON. `size` must be large enough: a buffer that
/// grows leaves copies of the keys in memory.
pub(crate) fn encode(record: &impl Serialize, size: usize) -> Result<Secret<Vec<u8>>, Corruption> {
    let mut buffer = Vec::with_capacity(size);
    serde_json::to_writer(&mut buffer, record)
        .map_err(|_| Corruption::Content("it cannot be encoded"))?;
    Ok(Secret::new(buffer))
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

mod base64_secret {
    use base64::{Engine, engine::general_purpose::STANDARD};
    use crypto::Secret;
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(
        key: &Secret<Vec<u8>>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(Secret::new(STANDARD.encode(key.expose())).expose())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Secret<Vec<u8>>, D::Error> {
        // `Secret` wipes this copy of the key.
        let text = Secret::new(String::deserialize(deserializer)?);
        let key = STANDARD.decode(text.expose());
        key.map(Secret::new).map_err(|_| de::Error::custom("the key is not valid base64"))
    }
}
