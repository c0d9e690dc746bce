//! Envelope encryption: a new data key encrypts the secret, and a KMS wraps the data key.
//!
//! This suits providers that are slow or accept short secrets only. The format is Vault's, so
//! envelopes of Vault can be opened with the same KMS.

use crypto::{Aead, Secret, random};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal};

use crate::{BlobInfo, BlobKeyInfo, blob::Encrypted};

const DATA_KEY_BYTES: usize = 32;

/// Result of [`seal_envelope`].
pub struct SealedEnvelope {
    /// The encrypted secret with the wrapped data key, in the stored format.
    pub blob: BlobInfo,
    /// The data key in plaintext.
    pub data_key: Secret<Vec<u8>>,
}

/// Result of [`open_envelope`].
pub struct OpenedEnvelope {
    /// The decrypted secret.
    pub secret: Secret<Vec<u8>>,
    /// The data key in plaintext.
    pub data_key: Secret<Vec<u8>>,
}

/// Encrypts a secret with a new data key, which the provider wraps.
pub async fn seal_envelope(
    seal: &dyn Seal,
    op: Op,
    plaintext: &Secret<Vec<u8>>,
    aad: &[u8],
) -> Result<SealedEnvelope> {
    let data_key = random::secret(DATA_KEY_BYTES);
    let nonce = random::nonce();
    let ciphertext = Aead::new(data_key.expose())
        .and_then(|aead| aead.seal(nonce, aad, plaintext.expose()))
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;

    let wrapped = seal.wrap(op, &data_key, aad).await?;
    let key_info = BlobKeyInfo {
        mechanism: wrapped.mechanism,
        key_id: wrapped.key_id,
        // Vault's format has no separate field for the nonce of the wrapped key.
        nonce_length: u32::try_from(wrapped.iv.len()).unwrap_or(u32::MAX),
        wrapped_key: [wrapped.iv, wrapped.ciphertext].concat(),
        ..BlobKeyInfo::default()
    };

    let iv = nonce.to_vec();
    let blob = BlobInfo { ciphertext, iv, key_info: Some(key_info), ..BlobInfo::default() };
    Ok(SealedEnvelope { blob, data_key })
}

/// Decrypts an envelope of [`seal_envelope`] or of Vault.
pub async fn open_envelope(
    seal: &dyn Seal,
    op: Op,
    blob: &BlobInfo,
    aad: &[u8],
) -> Result<OpenedEnvelope> {
    let wrapped = wrapped_key(blob)?;
    let inner = BlobInfo::unpacked(wrapped.clone());
    let data_key = if inner.wrapped_key().is_some() {
        // A KMS plugin of the same type has put the data key into an envelope of its own.
        open_packed(seal, op, &inner, aad).await?.secret
    } else {
        seal.unwrap(op, &wrapped, aad).await?
    };

    Ok(OpenedEnvelope { secret: decrypt(blob, &data_key, aad)?, data_key })
}

/// Works like [`open_envelope`] for a provider that takes [packed](BlobInfo::packed) blobs.
pub(crate) async fn open_packed(
    seal: &dyn Seal,
    op: Op,
    blob: &BlobInfo,
    aad: &[u8],
) -> Result<OpenedEnvelope> {
    let data_key = seal.unwrap(op, &wrapped_key(blob)?, aad).await?;
    Ok(OpenedEnvelope { secret: decrypt(blob, &data_key, aad)?, data_key })
}

/// Returns the data key of an envelope as the provider has wrapped it.
fn wrapped_key(blob: &BlobInfo) -> Result<Blob> {
    if blob.nonce_and_ciphertext().is_none() {
        return Err(malformed());
    }

    let length = blob.key_info.as_ref().map_or(0, |info| info.nonce_length as usize);
    let parts = blob.wrapped_key().and_then(|key| key.split_at_checked(length));
    let (iv, key) = parts.ok_or_else(malformed)?;
    Ok(Blob { ciphertext: key.to_vec(), iv: iv.to_vec(), ..blob.to_blob() })
}

fn decrypt(blob: &BlobInfo, data_key: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
    let Encrypted { nonce, ciphertext } = blob.nonce_and_ciphertext().ok_or_else(malformed)?;
    Aead::new(data_key.expose())
        .and_then(|aead| aead.open_secret(nonce, aad, ciphertext))
        .map_err(|error| Error::new(ErrorKind::Corrupt, error.to_string()))
}

fn malformed() -> Error {
    Error::new(ErrorKind::Corrupt, "the seal's ciphertext is malformed")
}
