//! Listing of the keys in a storage folder of the Raft state machine.

use std::collections::BTreeSet;

use plugin_api::Page;
use redb::ReadableTable;

use super::{StateError, changes::UnsavedChanges};

/// Maximum number of names in one page of a storage listing. Reading so many takes about a
/// millisecond.
const PAGE_MAX: usize = 1_000;

/// Returns the number of names in a page for a requested limit, where 0 means no limit.
pub(super) fn page_size(limit: usize) -> usize {
    if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) }
}

/// A listing of a storage folder, which collects the names greater than `after` from several
/// sources.
pub(super) struct Listing<'a> {
    prefix: &'a str,
    after: &'a str,
    limit: usize,
    names: BTreeSet<String>,
    /// Number of deleted keys that the search has passed.
    pub(super) skipped: usize,
}

impl<'a> Listing<'a> {
    pub(super) fn new(prefix: &'a str, after: &'a str, limit: usize) -> Self {
        Self { prefix, after, limit: page_size(limit), names: BTreeSet::new(), skipped: 0 }
    }

    /// Adds the folder's children from the database, except those deleted since the last
    /// checkpoint.
    pub(super) fn add_saved(
        &mut self,
        table: &impl ReadableTable<&'static str, &'static [u8]>,
        unsaved: &UnsavedChanges,
    ) -> Result<(), StateError> {
        self.add(unsaved, |from| {
            Ok(table.range(from..)?.map(|entry| Ok(entry?.0.value().to_owned())))
        })
    }

    /// Adds the folder's children that were written since the last checkpoint.
    pub(super) fn add_unsaved(&mut self, unsaved: &UnsavedChanges) -> Result<(), StateError> {
        for changes in [&*unsaved.saving, &unsaved.recent] {
            self.add(unsaved, |from| {
                Ok(changes.range(from.to_owned()..).map(|(key, _)| Ok(key.clone())))
            })?;
        }
        Ok(())
    }

    /// Adds names from a source of sorted keys to the folder listing, until the page is full.
    /// `keys` returns the source's keys, starting at a given key.
    ///
    /// The search skips the remaining keys of each subfolder, so a large subfolder costs no more
    /// than a small one. It also stops at the first name that is beyond the page, given the names
    /// from earlier sources.
    fn add<I: Iterator<Item = Result<String, StateError>>>(
        &mut self,
        unsaved: &UnsavedChanges,
        keys: impl Fn(&str) -> Result<I, StateError>,
    ) -> Result<(), StateError> {
        let mut found = 0;
        let first_beyond_page = self.names.iter().nth(self.limit).cloned();
        let mut from = format!("{}{}", self.prefix, self.after);

        'subtrees: loop {
            for key in keys(&from)? {
                let key = key?;
                let Some(rest) = key.strip_prefix(self.prefix) else { return Ok(()) };
                // The name of a subfolder includes its slash.
                let subtree = rest.split_once('/').map(|(subtree, _)| subtree);
                let name = subtree.and_then(|subtree| rest.get(..=subtree.len())).unwrap_or(rest);

                if first_beyond_page.as_deref().is_some_and(|end| name >= end) {
                    return Ok(());
                }
                let is_deleted = matches!(unsaved.get(&key), Some(None));
                if is_deleted {
                    self.skipped += 1;
                    continue;
                }

                if name > self.after {
                    self.names.insert(name.to_owned());
                    found += 1;
                }
                // One more name tells whether more names follow.
                if found > self.limit {
                    return Ok(());
                }

                if let Some(subtree) = subtree {
                    // '0' follows '/' in ASCII, so this is the first possible key behind the subtree.
                    from = format!("{}{subtree}0", self.prefix);
                    continue 'subtrees;
                }
            }
            return Ok(());
        }
    }

    /// Returns the first `limit` names, and whether more names follow.
    pub(super) fn page(self) -> Page {
        let more = self.names.len() > self.limit;
        Page { keys: self.names.into_iter().take(self.limit).collect(), more }
    }
}
