//! Wraps the root key in memory under a seal's current key. This also rescues a seal that fails.

use barrier::{Barrier, Transaction};
use crypto::random;
use plugin_api::{Storage, Write};

use super::{Protection, draft::Draft};
use crate::{
    AutoSeal, BlobInfo, Error, Result, SealName, StoredKeys,
    records::{CheckedEntries, RECOVERY_KEY, Records},
    retired::OnRetired,
};

impl Protection {
    /// Adds the loaded records to a transaction, in place of those that the storage cannot read.
    pub fn repair_records(&self, keys: &StoredKeys, transaction: &Transaction) -> Result<()> {
        let loaded = self.records().ok_or(Error::NotInitialized)?.entries()?;
        let is_corrupt = |key: &str| keys.corrupt.iter().any(|corrupt| corrupt == key);

        for (key, value) in loaded.into_iter().filter(|(key, _)| is_corrupt(key)) {
            transaction.overwrite_plain(match value {
                Some(value) => Write::Put(key.to_owned(), value),
                None => Write::Delete(key.to_owned()),
            });
        }
        Ok(())
    }

    /// Adds a new record of a seal to a transaction, under the key that the seal has now. Only an
    /// operator may ask for this, because the owner of that key can then open the storage. Returns a
    /// warning if the key was retired.
    pub async fn rewrap(
        &self,
        name: &SealName,
        storage: &dyn Storage,
        barrier: &Barrier,
        transaction: &Transaction,
    ) -> Result<Option<String>> {
        let seals = self.configuration();
        let root_key = transaction.root_key()?;

        // The checks are read before the records, so any later change makes the commit fail.
        let CheckedEntries { checks, .. } = Records::read_entries(storage).await?;
        let keys = StoredKeys::read(storage).await?;
        let stored = self.intact_records(&keys).await.ok();
        let is_unreadable = stored.is_none();
        let records = stored.or_else(|| self.records().as_deref().cloned());
        let records = records.ok_or(Error::NotInitialized)?;

        let mut draft = Draft::new(records, checks, storage, transaction).await?;
        draft.writes_all = is_unreadable;
        draft.on_retired = OnRetired::Reinstate;
        if let Some(recovery) = &mut draft.records.recovery {
            // A corrupt recovery key would make the rewrap of the main seal fail.
            recovery.key.take_if(|key| BlobInfo::decode_stored(RECOVERY_KEY, key).is_err());
        }

        let mut warning = None;
        let configured = seals.enabled().find(|seal| seal.name == *name);
        match configured.and_then(|seal| Some((seal, seal.provider.as_ref()?))) {
            Some((seal, provider)) => {
                let provider = with_current_version(provider).await;
                // This is a copy, because `wrap_for` removes the provider's key from the list.
                let retired = draft.retired_keys().await?.clone();
                draft.wrap_for(&seals, seal, &provider, &root_key).await?;

                let before = seals.blob(&draft.before, seal);
                if let Some(new) = seals.blob(&draft.records, seal)
                    && retired.is_return_to_retired_key(&provider, before.as_ref(), &new).await?
                {
                    warning = Some(return_warning(name, before, &new));
                }
            }
            None => {
                let records = &draft.records;
                let key = self.unseal_key(records, records.find(name)?, &keys, barrier);
                draft.wrap_for_shamir(name, &key.ok_or(Error::InvalidKey)?, &root_key)?;
            }
        }

        self.maintain_after(transaction);
        draft.save(self, None)?;
        Ok(warning)
    }
}

/// Returns the warning that a seal has returned to a retired key.
fn return_warning(seal: &SealName, before: Option<BlobInfo>, new: &BlobInfo) -> String {
    let from = before.map(|it| format!(" from the key {:?}", it.shown_key_id()));
    format!(
        "The seal \"{seal}\" has returned{} to the retired key {:?}. If you did not intend this, \
         correct the seal stanzas of the active node, send SIGHUP, and rewrap again.",
        from.unwrap_or_default(),
        new.shown_key_id()
    )
}

/// Returns an instance of a provider that has the current version of its key. A plugin may look that
/// version up only when it opens, or for its status.
async fn with_current_version(running: &AutoSeal) -> AutoSeal {
    // The status call makes a plugin look up the current version.
    drop(running.status().await);

    // The new instance is used only if the running instance, which stays in use, can unwrap its
    // results.
    if let Ok(Some(fresh)) = running.open_new_instance().await
        && let Ok(blob) = fresh.wrap(&random::secret(32)).await
        && running.can_unwrap(&blob).await == Ok(true)
    {
        return fresh;
    }
    running.clone()
}
