//! The texts of tokens that Vault or OpenBao has issued before an import.
//!
//! The import converts all stored records, but it cannot convert what clients hold. So the server
//! reads two foreign formats, and accepts them only in a namespace with the record [`Imported`]:
//!
//! - A signed service token: `hvs.` and a message that contains the actual token.
//! - A batch token: `hvb.` or `b.`, and a message that the keyring has encrypted.
//!
//! The same keyring encrypts the storage. So someone who can read the storage backend could send an
//! encrypted entry as a batch token. Two defenses reject such a token:
//!
//! - An imported batch token is decrypted without associated data. All entries and blobs that this
//!   server writes have associated data, so their decryption fails.
//! - Entries in Vault's format version 1 have no associated data, and their version byte can be
//!   forged. They decrypt, but [`parse_batch_record`] accepts only a message that consists of the
//!   fields of a batch token.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use crypto::{Hmac, Secret};
use jiff::Timestamp;
use logical::{PeekView, ROOT_NAMESPACE, Result, TokenType, View};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::{
    BatchCipher, TokenEntry, Tokens, json, namespace_of_token,
    token::{TOKEN_BYTES_MAX, batch},
};

#[cfg(test)]
mod tests;

pub(crate) const SERVICE_PREFIX: &str = "hvs.";
pub(crate) const BATCH_PREFIX: &str = "hvb.";

/// Storage key of the record [`Imported`].
pub(crate) const IMPORTED: &str = "sys/token/imported";

/// Maximum length of a signed service token in bytes. Real ones have about 100.
const SIGNED_BYTES_MAX: usize = 256;

/// Value of [`Batch::kind`].
const BATCH_KIND: u32 = 2;

/// Record that marks the tokens of a namespace as imported.
#[derive(Deserialize, Serialize)]
pub(crate) struct Imported {
    /// Time of the import. The source has the same keys, but its later batch tokens are not valid.
    pub time: Timestamp,
    /// Key that has signed the service tokens; empty if the source had none.
    pub signing_key: String,
    /// Accessors of the imported auth methods, by their paths at the time of the import.
    pub methods: BTreeMap<String, String>,
}

/// The record [`Imported`], prepared for requests.
pub(crate) struct ImportedTokens {
    time: Timestamp,
    signer: Option<Hmac>,
    methods: BTreeMap<String, String>,
}

#[derive(Message)]
struct Signed {
    #[prost(uint64, tag = "1")]
    version: u64,
    #[prost(bytes = "vec", tag = "2")]
    signature: Vec<u8>,
    /// An encoded [`Inner`].
    #[prost(bytes = "vec", tag = "3")]
    inner: Vec<u8>,
}

/// The signed part of a service token. Its other fields are positions in the log of the source.
#[derive(Message)]
struct Inner {
    #[prost(string, tag = "1")]
    token: String,
}

/// The record in a batch token, without the fields that this server cannot enforce.
#[derive(Message)]
struct Batch {
    #[prost(string, tag = "3")]
    parent: String,
    #[prost(string, repeated, tag = "4")]
    policies: Vec<String>,
    #[prost(string, tag = "5")]
    path: String,
    #[prost(message, repeated, tag = "6")]
    meta: Vec<Pair>,
    #[prost(string, tag = "7")]
    display_name: String,
    /// Creation time, in seconds since 1970.
    #[prost(int64, tag = "9")]
    created: i64,
    /// Lifetime in nanoseconds.
    #[prost(int64, tag = "10")]
    ttl: i64,
    #[prost(string, tag = "12")]
    role: String,
    #[prost(string, tag = "14")]
    entity_id: String,
    #[prost(string, repeated, tag = "15")]
    bound_cidrs: Vec<String>,
    #[prost(string, tag = "16")]
    namespace_id: String,
    #[prost(uint32, tag = "18")]
    kind: u32,
}

/// An entry of a map. Go also encodes empty texts here, which `optional` preserves.
#[derive(Message)]
struct Pair {
    #[prost(string, optional, tag = "1")]
    key: Option<String>,
    #[prost(string, optional, tag = "2")]
    value: Option<String>,
}

impl ImportedTokens {
    /// Returns `None` unless the namespace was imported.
    pub(crate) async fn load(view: &dyn View) -> Result<Option<Self>> {
        let record = json::get::<Imported>(&PeekView(view), IMPORTED).await?;
        Ok(record.map(|Imported { time, signing_key, methods }| {
            let signer = (!signing_key.is_empty()).then(|| Hmac::new(signing_key.as_bytes()));
            Self { time, signer, methods }
        }))
    }

    /// Returns the accessor that the auth method at a path had at the time of the import.
    fn accessor(&self, path: &str) -> Option<&String> {
        path.match_indices('/').find_map(|(end, _)| self.methods.get(path.get(..=end)?))
    }
}

impl Tokens {
    /// Returns the actual token in a signed service token. Returns `None` if the signature is
    /// wrong, and for any other text.
    pub(super) fn verified_inner_token(&self, token: &str) -> Option<Secret<String>> {
        let signer = self.imported.as_ref()?.signer.as_ref()?;
        let signed = Signed::parse(token)?;
        signer.verify(&signed.inner, &signed.signature).then(|| signed.token()).flatten()
    }

    /// Returns the record of a batch token that the source of the import has issued in this
    /// namespace. The caller checks its expiry, its auth method and its parent.
    pub(super) fn read_imported_batch(&self, token: &str) -> Result<Option<TokenEntry>> {
        let Some(imported) = &self.imported else { return Ok(None) };
        let entry = read_batch(&*self.cipher, token, &self.namespace.id)?;

        let entry = entry.filter(|entry| entry.created <= imported.time);
        Ok(entry.and_then(|entry| self.resolve_imported(imported, entry)))
    }

    /// Gives an imported batch token the accessor of its auth method and the ID of its parent.
    /// Returns `None` if the auth method was not imported, or the parent's namespace is unrelated.
    fn resolve_imported(
        &self,
        imported: &ImportedTokens,
        mut entry: TokenEntry,
    ) -> Option<TokenEntry> {
        entry.mount_accessor = Some(imported.accessor(&entry.path)?.clone());
        if !entry.parent.is_empty() {
            entry.parent = self.resolve_token_text(&entry.parent)?;
        }
        Some(entry)
    }
}

impl Signed {
    /// Decodes the text of a signed service token. Does not check the signature.
    fn parse(token: &str) -> Option<Self> {
        let text =
            token.strip_prefix(SERVICE_PREFIX).filter(|_| token.len() <= SIGNED_BYTES_MAX)?;
        let bytes = Secret::new(URL_SAFE_NO_PAD.decode(text).ok()?);
        let signed = Self::decode(bytes.expose().as_slice()).ok()?;

        // Other encodings of the same token would have other hashes in the audit log.
        (signed.version == 1 && signed.encode_to_vec() == *bytes.expose()).then_some(signed)
    }

    fn token(&self) -> Option<Secret<String>> {
        let token = Inner::decode(self.inner.as_slice()).ok()?.token;
        token.starts_with(SERVICE_PREFIX).then(|| Secret::new(token))
    }
}

/// Returns the actual token in a signed service token, without a check of the signature.
pub(crate) fn unverified_inner_token(token: &str) -> Option<Secret<String>> {
    Signed::parse(token)?.token()
}

/// Decrypts a batch token of the namespace with this ID. The parent in the result is the text of a
/// token, and not its ID.
pub(crate) fn read_batch(
    cipher: &dyn BatchCipher,
    token: &str,
    namespace: &str,
) -> Result<Option<TokenEntry>> {
    let Some(blob) = decode_encrypted_record(token, namespace) else { return Ok(None) };
    let Some(record) = cipher.decrypt_imported(&blob)? else { return Ok(None) };
    Ok(parse_batch_record(record.expose(), namespace))
}

/// Returns the encrypted record in the text of a batch token, or `None` if the text is no batch
/// token of this namespace.
pub(super) fn decode_encrypted_record(token: &str, namespace: &str) -> Option<Vec<u8>> {
    let rest = token.strip_prefix(BATCH_PREFIX).or_else(|| token.strip_prefix(batch::PREFIX))?;
    if token.len() > TOKEN_BYTES_MAX || namespace_of_token(token)? != namespace {
        return None;
    }

    let text = match namespace {
        ROOT_NAMESPACE => rest,
        _ => rest.split_once('.')?.0,
    };
    URL_SAFE_NO_PAD.decode(text).ok()
}

/// Converts the decrypted record of a batch token. Returns `None` unless it is exactly a batch
/// token of this namespace with a positive TTL.
fn parse_batch_record(record: &[u8], namespace: &str) -> Option<TokenEntry> {
    let batch = Batch::decode(record).ok()?;
    // The decoder skips unknown fields. They could be restrictions, or data that is no token.
    let is_complete = batch.encoded_len() == record.len();
    if !is_complete || batch.kind != BATCH_KIND || batch.namespace_id != namespace {
        return None;
    }

    let ttl = Duration::from_nanos(u64::try_from(batch.ttl).ok().filter(|&ttl| ttl > 0)?);
    let pair = |pair: Pair| (pair.key.unwrap_or_default(), pair.value.unwrap_or_default());
    let mut entry = TokenEntry {
        kind: TokenType::Batch,
        parent: batch.parent,
        display_name: batch.display_name,
        meta: batch.meta.into_iter().map(pair).collect(),
        entity_id: batch.entity_id,
        bound_cidrs: batch.bound_cidrs,
        role: Some(batch.role).filter(|role| !role.is_empty()),
        ..TokenEntry::new(&batch.path, batch.policies, Timestamp::from_second(batch.created).ok()?)
    };

    entry.set_ttl(ttl);
    Some(entry)
}
