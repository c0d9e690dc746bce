//! Stored form of a wrapped secret: Vault's protobuf message `BlobInfo`.

use crypto::{Aead, Secret, aead::NONCE_BYTES, random};
use plugin_api::Blob;
use prost::Message;

use crate::{Error, Result};

#[cfg(test)]
mod tests;

/// Start of the ciphertext of a [`Blob`] that also contains a wrapped data key.
const WITH_KEY: &[u8] = b"\0wrapped-key\0";

/// A secret that a seal has wrapped, in its stored format. The nonce is in `iv` or at the start of
/// `ciphertext`.
#[derive(Clone, Eq, Hash, Message, PartialEq)]
pub struct BlobInfo {
    /// Ciphertext of the secret that the seal has wrapped.
    #[prost(bytes = "vec", tag = "1")]
    pub ciphertext: Vec<u8>,
    /// Nonce with which the seal encrypted the secret, if it is not at the start of `ciphertext`.
    #[prost(bytes = "vec", tag = "2")]
    pub iv: Vec<u8>,
    /// HMAC in Vault's format for wrapped secrets. This server does not use it.
    #[prost(bytes = "vec", tag = "3")]
    pub hmac: Vec<u8>,
    /// Flag in Vault's format for wrapped secrets. This server does not use it.
    #[prost(bool, tag = "4")]
    pub wrapped: bool,
    /// Description of the seal's key that wrapped the secret.
    #[prost(message, optional, tag = "5")]
    pub key_info: Option<BlobKeyInfo>,
}

/// Description of the seal's key that wrapped a secret.
#[derive(Clone, Eq, Hash, Message, PartialEq)]
pub struct BlobKeyInfo {
    /// Number with which the seal provider identifies the encryption method.
    #[prost(uint64, tag = "1")]
    pub mechanism: u64,
    /// HMAC mechanism in Vault's format for wrapped secrets. This server does not use it.
    #[prost(uint64, tag = "2")]
    pub hmac_mechanism: u64,
    /// ID of the seal's key version that wrapped the secret.
    #[prost(string, tag = "3")]
    pub key_id: String,
    /// HMAC key ID in Vault's format for wrapped secrets. This server does not use it.
    #[prost(string, tag = "4")]
    pub hmac_key_id: String,
    /// Wrapped data key, if the secret is in an envelope.
    #[prost(bytes = "vec", tag = "5")]
    pub wrapped_key: Vec<u8>,
    /// Field of Vault's format for wrapped secrets that this server does not use.
    #[prost(uint64, tag = "6")]
    pub flags: u64,
    /// Length of the provider's nonce at the start of `wrapped_key`. Vault lacks this field.
    #[prost(uint32, tag = "100")]
    pub nonce_length: u32,
    /// Whether this server has made the envelope, although the provider makes whole records. Vault
    /// lacks this field.
    #[prost(bool, tag = "101")]
    pub is_own_envelope: bool,
    /// Name of the key, for operators. In Vault's format, some key IDs contain only the version.
    /// Vault lacks this field.
    #[prost(string, tag = "102")]
    pub key_name: String,
}

/// The input of an AES-GCM decryption.
pub(crate) struct Encrypted<'b> {
    pub(crate) nonce: [u8; NONCE_BYTES],
    pub(crate) ciphertext: &'b [u8],
}

/// Threshold and number of the unseal keys of a Shamir seal.
pub(crate) struct ShareCounts {
    pub(crate) threshold: usize,
    pub(crate) shares: usize,
}

impl<'b> Encrypted<'b> {
    /// Takes the nonce from `iv`, or from the start of `ciphertext` if `iv` is empty. Returns `None`
    /// if there is no nonce of the right length.
    pub(crate) fn parse(iv: &[u8], ciphertext: &'b [u8]) -> Option<Self> {
        if iv.is_empty() {
            let (&nonce, ciphertext) = ciphertext.split_first_chunk()?;
            Some(Self { nonce, ciphertext })
        } else {
            Some(Self { nonce: iv.try_into().ok()?, ciphertext })
        }
    }
}

impl BlobInfo {
    /// Returns the stored form of a secret that a Shamir seal has wrapped. Its key information is
    /// empty.
    pub fn shamir(nonce_and_ciphertext: Vec<u8>) -> Self {
        Self {
            ciphertext: nonce_and_ciphertext,
            key_info: Some(BlobKeyInfo::default()),
            ..Self::default()
        }
    }

    /// Records the threshold and the number of the unseal keys in the blob of a Shamir seal. Vault
    /// ignores them.
    pub(crate) fn with_split(mut self, threshold: usize, shares: usize) -> Self {
        let key_id = format!("{threshold} of {shares}");
        self.key_info = Some(BlobKeyInfo { key_id, ..BlobKeyInfo::default() });
        self
    }

    /// Returns the threshold and the number of key shares that [`with_split`](Self::with_split) has
    /// stored in the blob.
    pub(crate) fn split(&self) -> Option<ShareCounts> {
        let (threshold, shares) = self.key_id().split_once(" of ")?;
        Some(ShareCounts { threshold: threshold.parse().ok()?, shares: shares.parse().ok()? })
    }

    /// Converts a seal provider's blob to the stored format, for a secret that was wrapped without
    /// an envelope.
    pub fn direct(blob: Blob) -> Self {
        let key_info = BlobKeyInfo {
            mechanism: blob.mechanism,
            key_id: blob.key_id,
            ..BlobKeyInfo::default()
        };
        Self {
            ciphertext: blob.ciphertext,
            iv: blob.iv,
            key_info: Some(key_info),
            ..Self::default()
        }
    }

    /// Converts this value to a [`Blob`] for a provider that opens envelopes itself
    /// (`WrapMode::Whole`). A `Blob` has no field for the wrapped data key. So for an envelope, its
    /// ciphertext consists of `WITH_KEY`, the key's length (4 bytes, big-endian), the key, and the
    /// original ciphertext.
    pub fn packed(&self) -> Blob {
        let Some(key) = self.wrapped_key() else { return self.to_blob() };
        let length = u32::try_from(key.len()).unwrap_or(u32::MAX).to_be_bytes();
        Blob { ciphertext: [WITH_KEY, &length, key, &self.ciphertext].concat(), ..self.to_blob() }
    }

    /// Undoes [`packed`](Self::packed).
    pub fn unpacked(blob: Blob) -> Self {
        let mut record = Self::direct(blob);
        if let Some(packed) = record.ciphertext.strip_prefix(WITH_KEY)
            && let Some((length, rest)) = packed.split_first_chunk()
            && let Some((key, ciphertext)) =
                rest.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            record.key_info.get_or_insert_default().wrapped_key = key.to_vec();
            record.ciphertext = ciphertext.to_vec();
        }
        record
    }

    /// Parses a seal-wrapped secret. `key` is its storage key or name, for errors.
    pub fn decode_stored(key: &str, stored: &[u8]) -> Result<Self> {
        Self::decode(stored).map_err(|_| Error::corrupt(key, "invalid format for a wrapped secret"))
    }

    /// Returns the version of the key that wrapped the secret. Empty if the blob does not contain
    /// it.
    pub fn key_id(&self) -> &str {
        self.key_info.as_ref().map_or("", |info| &info.key_id)
    }

    /// Returns the key ID for operators, which starts with the key's name if the blob has one.
    pub(crate) fn shown_key_id(&self) -> String {
        match &self.key_info {
            Some(info) if !info.key_name.is_empty() => format!("{}:{}", info.key_name, info.key_id),
            _ => self.key_id().to_owned(),
        }
    }

    /// Returns a key ID that is equal in all regions. The replicas of a multi-Region key of AWS are
    /// one key, but each has its own ARN. For example, `arn:aws:kms:eu-west-1:1234:key/mrk-56`
    /// yields `mrk-56`.
    pub(crate) fn global_key_id(&self) -> &str {
        match self.key_id().split_once(":key/") {
            Some((_, id)) if id.starts_with("mrk-") => id,
            _ => self.key_id(),
        }
    }

    /// Returns the wrapped data key if the blob uses envelope encryption.
    pub fn wrapped_key(&self) -> Option<&[u8]> {
        let info = self.key_info.as_ref()?;
        (!info.wrapped_key.is_empty()).then_some(&info.wrapped_key)
    }

    /// Returns the nonce and the ciphertext of the seal-wrapped secret.
    pub(crate) fn nonce_and_ciphertext(&self) -> Option<Encrypted<'_>> {
        Encrypted::parse(&self.iv, &self.ciphertext)
    }

    /// Decrypts the secret with the key of the seal. Returns `None` if the key is wrong.
    pub(crate) fn open(&self, key: &Secret<Vec<u8>>) -> Option<Secret<Vec<u8>>> {
        let Encrypted { nonce, ciphertext } = self.nonce_and_ciphertext()?;
        Aead::new(key.expose()).ok()?.open_secret(nonce, &[], ciphertext).ok()
    }

    /// Returns a copy of this seal-wrapped blob with another secret. The seal decrypts it with the
    /// same key, so its provider is not needed.
    pub(crate) fn with_secret(
        &self,
        key: &Secret<Vec<u8>>,
        secret: &Secret<Vec<u8>>,
    ) -> Result<Self> {
        let nonce = random::nonce();
        let ciphertext = Aead::new(key.expose())?.seal(nonce, &[], secret.expose())?;
        let key_info = self.key_info.clone();

        // As in Vault, only envelopes have a separate nonce.
        Ok(match self.wrapped_key() {
            Some(_) => Self { ciphertext, iv: nonce.to_vec(), key_info, ..Self::default() },
            None => Self { key_info, ..Self::shamir([&nonce, ciphertext.as_slice()].concat()) },
        })
    }

    /// Converts this stored encrypted secret into the input of a seal provider's `unwrap`.
    pub fn to_blob(&self) -> Blob {
        Blob {
            ciphertext: self.ciphertext.clone(),
            iv: self.iv.clone(),
            key_id: self.key_id().to_owned(),
            mechanism: self.key_info.as_ref().map_or(0, |info| info.mechanism),
        }
    }
}
