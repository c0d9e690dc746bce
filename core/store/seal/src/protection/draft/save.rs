//! Adds the changes of a draft to its transaction.

use std::collections::BTreeMap;

use crypto::{RootKey, Secret};
use plugin_api::Write;

use super::{Draft, SealKeys, VERIFIER};
use crate::{Protection, Result, records::Records, seal_key};

impl Draft<'_> {
    /// Adds the changed seal records and keys to the storage transaction, and a new root key if
    /// there is one.
    pub(crate) fn save(mut self, protection: &Protection, root_key: Option<RootKey>) -> Result<()> {
        if let Some(retired) = &self.retired {
            retired.save(self.transaction);
        }
        self.save_verifier();
        self.save_seal_keys();
        self.save_records(protection, root_key)
    }

    /// Updates the verifier in the barrier. Deletes it if there are no recovery keys.
    fn save_verifier(&mut self) {
        let verifier = self.verifier.take().filter(|_| self.records.recovery.is_some());
        if verifier == self.verifier_before {
            return;
        }

        match verifier {
            Some(verifier) => self.transaction.put(VERIFIER, verifier),
            None => self.transaction.delete(VERIFIER),
        }
    }

    /// Updates the copies of the seals' keys in the barrier.
    fn save_seal_keys(&self) {
        let old = keys_by_path(&self.before, &self.keys_before);
        let new = keys_by_path(&self.records, &self.keys);

        for path in old.keys().filter(|path| !new.contains_key(*path)) {
            self.transaction.delete(path);
        }
        for (path, key) in new {
            if old.get(&path) != Some(&key) {
                seal_key::put(self.transaction, &path, key);
            }
        }
    }

    /// Writes the changed entries of the records. The commit also checks the unchanged entries, so
    /// that changes of different seals never overwrite each other.
    fn save_records(self, protection: &Protection, root_key: Option<RootKey>) -> Result<()> {
        let Self { transaction, checks, before, records, writes_all, .. } = self;

        let mut changed = Vec::new();
        let entries = before.entries()?.into_iter().zip(records.entries()?).zip(checks);
        for (((_, old), (key, new)), check) in entries {
            match new {
                new if new == old && !writes_all => transaction.check_plain(check),
                Some(value) => changed.push((check, Write::Put(key.to_owned(), value))),
                None => changed.push((check, Write::Delete(key.to_owned()))),
            }
        }

        // A commit without writes checks nothing, so unchanged records may be outdated by then.
        if !changed.is_empty() {
            transaction.on_commit(protection.commit_callback(before, records));
        }

        if let Some(root_key) = root_key {
            transaction.change_root_key(root_key, changed);
        } else {
            for (check, write) in changed {
                transaction.write_plain(check, write);
            }
        }
        Ok(())
    }
}

/// Returns the known keys of the seals, by the storage key of their copy. That storage key changes
/// when a seal becomes the main seal.
fn keys_by_path(records: &Records, keys: &SealKeys) -> BTreeMap<String, Secret<Vec<u8>>> {
    let mut by_path = BTreeMap::new();
    for record in records.all() {
        if let Some(key) = keys.get(&record.name()) {
            by_path.insert(seal_key::path(records, record), key.clone());
        }
    }
    by_path
}
