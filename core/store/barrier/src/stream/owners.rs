//! Finds the class of a key from its rule and the stored entries that own it.
//!
//! An *owner* is an entry that decides the class of other keys. For example, the record of a mount
//! owns the keys of that mount. If the mount is local, its keys are local too (`class.rs`).

use std::{collections::HashMap, sync::Arc};

use plugin_api::Write;

use crate::{Barrier, Class, Classifier, Error, Result, Rule};

/// Maximum number of owners in the cache.
const CACHE_ENTRIES_MAX: usize = 32_768;
/// Maximum number of owners that are examined for one key. It ends a cycle of owners.
const STEPS_MAX: usize = 8;

/// A cache of the rule that each owner sets for the keys that it owns. The cache does not notice
/// commits, so a caller that keeps it must call [`forget`](Self::forget).
pub(super) struct Owners {
    barrier: Barrier,
    classifier: Arc<dyn Classifier>,
    cache: HashMap<String, Rule>,
}

impl Owners {
    pub(super) fn new(barrier: &Barrier, classifier: &Arc<dyn Classifier>) -> Self {
        Self { barrier: barrier.clone(), classifier: Arc::clone(classifier), cache: HashMap::new() }
    }

    /// Returns the class of a key with this rule. An owner that `commit` stores counts with its new
    /// value. One that it deletes counts with its old value, so a deletion reaches the clusters that
    /// have the entry.
    pub(super) async fn class(&mut self, rule: &Rule, commit: &[Write]) -> Result<Class> {
        if rule.class != Class::Shared {
            return Ok(rule.class);
        }

        // The key is shared only if its owners, and in turn their owners, are all shared.
        let mut direct = rule.owners.iter();
        let mut indirect = Vec::new();
        for _ in 0..STEPS_MAX {
            let popped: Option<String> = indirect.pop();
            let Some(owner) = popped.as_ref().or_else(|| direct.next()) else {
                return Ok(Class::Shared);
            };

            let owned = self.rule_of_owned(owner, commit).await?;
            if owned.class != Class::Shared {
                break;
            }
            indirect.extend(owned.owners);
        }
        // An owner is not shared, or the search has reached `STEPS_MAX`.
        Ok(Class::Local)
    }

    /// Removes a key from the cache, after a commit may have changed it.
    pub(super) fn forget(&mut self, key: &str) {
        self.cache.remove(key);
    }

    /// Returns the rule that an owner sets for its keys. A value that `commit` stores takes
    /// precedence over the stored value, and is not cached.
    async fn rule_of_owned(&mut self, owner: &str, commit: &[Write]) -> Result<Rule> {
        if let Some(Write::Put(_, value)) = commit.iter().rfind(|write| write.key() == owner) {
            return self.parse(owner, Some(value.as_ref()));
        }
        if let Some(rule) = self.cache.get(owner) {
            return Ok(rule.clone());
        }

        let stored = self.barrier.inner.store.get(owner).await?;
        let rule = self.parse(owner, stored.as_ref().map(|entry| &*entry.value))?;

        if self.cache.len() >= CACHE_ENTRIES_MAX {
            self.cache.clear();
        }
        self.cache.insert(owner.to_owned(), rule.clone());
        Ok(rule)
    }

    /// Returns the rule for the keys of an owner. A damaged owner counts as missing, so that an
    /// operator can still delete it.
    fn parse(&self, owner: &str, stored: Option<&[u8]>) -> Result<Rule> {
        let Some(stored) = stored else { return Ok(Rule::fixed(Class::Local)) };
        match self.barrier.with_keyring(|keyring| keyring.decrypt(owner, stored)) {
            Err(Error::Corrupt { .. }) => Ok(Rule::fixed(Class::Local)),
            value => Ok(self.classifier.rule_of_owned(owner, &value?)),
        }
    }
}
