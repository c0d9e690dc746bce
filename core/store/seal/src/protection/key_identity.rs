//! Tests which key has wrapped the record of a seal.
//!
//! A key ID is not enough for this. Two HSMs can have different keys with the same label, and
//! operators choose the IDs of static keys.

use std::sync::Arc;

use plugin_api::ErrorKind;

use super::Protection;
use crate::{
    AutoSeal, BlobInfo, ConfiguredSeal, Error, Result, SealName,
    auto::WithDataKey,
    configured::{Configuration, UnwrapTest},
    records::Records,
};

impl Protection {
    /// Updates the configuration if a migration between two unnamed seals is already complete.
    ///
    /// Names cannot show this, because the new seal takes over the name of the old one. A node that
    /// still has both stanzas would migrate again. Calls a KMS only if the names are ambiguous.
    pub(super) async fn detect_completed_migration(&self, records: &Records) -> Result<()> {
        let seals = self.configuration();
        let Some(seal) = seals.possible_main(records) else { return Ok(()) };
        let Some(provider) = &seal.provider else { return Ok(()) };
        let blob = records.main.blob()?;

        // AWS KMS decrypts with any key of the account, so the IDs must be equal, too.
        if !can_unwrap(&seals, seal, &blob).await?
            || provider.status().await?.key_id != blob.key_id()
        {
            return Ok(());
        }

        let mut state = self.state.lock();
        // SIGHUP may have replaced the configuration in the meantime.
        if Arc::ptr_eq(&state.seals, &seals) {
            state.seals = Arc::new(seals.after_migration(seal, &records.main));
        }
        Ok(())
    }

    /// Checks that `new` may replace the running seal of this name. While the running seal works,
    /// `new` must unwrap the stored root key. A broken seal may get any key, because its own may be
    /// lost.
    pub async fn check_replacement(&self, name: &SealName, new: &AutoSeal) -> Result<()> {
        let seals = self.configuration();
        let Some(records) = self.records() else { return Ok(()) };

        // A seal with a new name or type replaces nothing. It gets a record of its own.
        let seal = seals.enabled().find(|seal| seal.name == *name && seal.kind() == new.kind());
        let Some(seal) = seal else { return Ok(()) };
        let Some(old) = &seal.provider else { return Ok(()) };
        let Some(record) = seals.record(&records, seal) else { return Ok(()) };

        // The old seal is broken if its test has failed. A failed proof is not enough, because a
        // proof opens a new instance, and perhaps only new logins fail. So the running instance
        // must then be unhealthy too.
        if old.health().has_failed_test()
            || (old.health().failure().is_some() && !old.status().await.is_ok_and(|it| it.healthy))
        {
            return Ok(());
        }

        let blob = record.blob()?;
        let Ok(WithDataKey { value: stored, .. }) = old.unwrap_blob(&blob).await else {
            return Ok(());
        };
        if new.unwrap_blob(&blob).await?.value != stored {
            let message = "the provider unwraps it to another value";
            return Err(Error::Seal(plugin_api::Error::new(ErrorKind::Corrupt, message)));
        }
        Ok(())
    }
}

/// Reports whether the provider of a seal decrypts a blob. A configuration asks the provider only
/// once for each data key. Fails if the provider has a temporary error.
pub(super) async fn can_unwrap(
    seals: &Configuration,
    seal: &ConfiguredSeal,
    blob: &BlobInfo,
) -> Result<bool> {
    let Some(provider) = &seal.provider else { return Ok(false) };
    let test = UnwrapTest {
        seal: seal.name.clone(),
        wrapped: blob.wrapped_key().unwrap_or(&blob.ciphertext).to_vec(),
    };
    if let Some(&answer) = seals.unwrap_results.lock().get(&test) {
        return Ok(answer);
    }

    let answer = provider.can_unwrap(blob).await?;
    seals.unwrap_results.lock().insert(test, answer);
    Ok(answer)
}

/// Returns the pairs of enabled seals whose records one key has wrapped, and logs a warning for
/// each pair.
pub(super) async fn seals_with_shared_key(
    seals: &Configuration,
    records: &Records,
) -> Vec<(SealName, SealName)> {
    let stored: Vec<_> =
        seals.enabled().filter_map(|seal| Some((seal, seals.blob(records, seal)?))).collect();

    let mut shared = Vec::new();
    for (index, (seal, blob)) in stored.iter().enumerate() {
        for (other, other_blob) in stored.iter().skip(index + 1) {
            // AWS KMS decrypts with any key of the account, so the IDs must be equal, too.
            if seal.kind() == other.kind()
                && blob.key_id() == other_blob.key_id()
                && can_unwrap(seals, seal, other_blob).await == Ok(true)
            {
                warn_of_shared_key(&seal.name, &other.name);
                shared.push((seal.name.clone(), other.name.clone()));
            }
        }
    }
    shared
}

fn warn_of_shared_key(name: &SealName, other: &SealName) {
    tracing::warn!(
        "the seals \"{name}\" and \"{other}\" use the same key, so neither unseals the server if \
         this key is lost; give each seal its own key, and check the environment variables of the \
         seals"
    );
}
