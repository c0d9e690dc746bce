//! Batch tokens. A batch token contains its encrypted record, and nothing is stored.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use crypto::Secret;
use jiff::Timestamp;
use logical::{Result, TokenType, View};

use crate::{OLD_KEYS_TIME_MIN, TokenEntry, Tokens, time::whole_seconds, token::imported};

pub(crate) const PREFIX: &str = "b.";

/// Reports whether a text has the prefix of a batch token, also that of an imported one.
pub fn is_batch_token(token: &str) -> bool {
    token.starts_with(PREFIX) || token.starts_with(imported::BATCH_PREFIX)
}

/// Returns the encrypted record in a batch token. `suffix` names the namespace of the token.
pub(crate) fn blob(token: &str, suffix: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?.strip_suffix(suffix)?).ok()
}

impl Tokens {
    /// Encrypts a token's record and returns it as a batch token.
    pub(crate) fn seal_batch(&self, entry: &TokenEntry) -> Result<Secret<String>> {
        let record = serde_json::to_vec(entry).map_err(logical::Error::internal)?;
        let blob = self.cipher.encrypt(&record)?;
        Ok(Secret::new(format!("{PREFIX}{}{}", URL_SAFE_NO_PAD.encode(blob), self.suffix())))
    }

    /// Returns the record of a valid batch token. The token must not have expired, its auth method
    /// must still be enabled and not moved, and its parent must be valid.
    pub(crate) async fn open_batch(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Option<TokenEntry>> {
        let Some((entry, blob)) = self.read_batch(token)? else { return Ok(None) };
        if self.has_expired_key(&entry, &blob, now)? {
            return Ok(None);
        }

        let has_mount = self.has_mount(&entry);
        let has_moved =
            self.mounts.last_move(&entry.path).is_some_and(|moved| entry.created < moved);
        if !entry.is_live(now) || !has_mount || has_moved {
            return Ok(None);
        }

        if entry.parent.is_empty() {
            return Ok(Some(entry));
        }

        let parent = self.entry(view, &entry.parent, now).await?;
        // A revoked token with a custom ID can be created again. A token that is younger than this
        // one is not its parent.
        let has_valid_parent =
            parent.is_some_and(|parent| whole_seconds(parent.created) <= entry.created);
        Ok(has_valid_parent.then_some(entry))
    }

    /// Reports whether the auth method of a batch token is still enabled. The tokens of a disabled
    /// auth method are invalid, also if its path is used again. For a token without a mount
    /// accessor, any mount at its path counts.
    fn has_mount(&self, entry: &TokenEntry) -> bool {
        match &entry.mount_accessor {
            Some(_) => self.mounts.accessor(&entry.path) == entry.mount_accessor,
            None => self.mounts.limits(&entry.path).is_some(),
        }
    }

    /// Reports whether a token's key was replaced so long ago that all its real tokens have
    /// expired. Such a key may come from an old backup, so the times in the token prove nothing.
    fn has_expired_key(&self, entry: &TokenEntry, blob: &[u8], now: Timestamp) -> Result<bool> {
        let Some(rotated) = self.cipher.rotation_time(blob)? else { return Ok(false) };

        let max_ttl = self.mounts.limits(&entry.path).map(|limits| limits.max).unwrap_or_default();
        Ok(rotated.checked_add(max_ttl.max(OLD_KEYS_TIME_MIN)).is_ok_and(|end| end < now))
    }

    /// Returns the record of a batch token, and the blob that contains it. Returns `None` if
    /// neither this namespace nor the source of its import has created the token.
    fn read_batch(&self, token: &str) -> Result<Option<(TokenEntry, Vec<u8>)>> {
        if let Some(blob) = blob(token, &self.suffix())
            && let Some(record) = self.cipher.decrypt(&blob)?
        {
            let entry = serde_json::from_slice(record.expose()).ok();
            let entry = entry.filter(|entry: &TokenEntry| entry.kind == TokenType::Batch);
            return Ok(entry.zip(Some(blob)));
        }

        let entry = self.read_imported_batch(token)?;
        Ok(entry.zip(imported::decode_encrypted_record(token, &self.namespace.id)))
    }
}
