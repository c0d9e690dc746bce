//! Listing of the keys in a storage folder of the Raft state machine.

use std::collections::{BTreeSet, HashSet};

use plugin_api::Page;
use redb::ReadableTable;

use super::{StateError, changes::UnsavedChanges};

/// Maximum number of names in one page of a storage listing. Reading so many takes about a
/// millisecond.
const PAGE_MAX: usize = 1_000;

/// A listing of a storage folder, which collects the names greater than `after` from several
/// sources.
pub(super) struct Listing<'a> {
    prefix: &'a str,
    after: &'a str,
    limit: usize,
    names: BTreeSet<String>,
    /// Storage keys that were deleted since the Raft state machine's last checkpoint.
    deleted: HashSet<String>,
}

impl<'a> Listing<'a> {
    pub(super) fn new(prefix: &'a str, after: &'a str, limit: usize) -> Self {
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        Self { prefix, after, limit, names: BTreeSet::new(), deleted: HashSet::new() }
    }

    /// Adds to a folder listing the children that were written since the last checkpoint.
    pub(super) fn add_unsaved(&mut self, unsaved: &UnsavedChanges) -> Result<(), StateError> {
        for changes in [&unsaved.recent, &*unsaved.saving] {
            // Only the newest change of a key counts.
            let written = |(key, change): &(&String, &Option<_>)| {
                change.is_some() && matches!(unsaved.get(key), Some(Some(_)))
            };
            let deleted = |(key, change): &(&String, &Option<_>)| {
                change.is_none() && matches!(unsaved.get(key), Some(None))
            };
            self.add(|from| {
                let keys = changes.range(from.to_owned()..).filter(written);
                Ok(keys.map(|(key, _)| Ok(key.clone())))
            })?;
            let folder = changes.range(self.prefix.to_owned()..);
            let folder = folder.take_while(|(key, _)| key.starts_with(self.prefix));
            self.deleted.extend(folder.filter(deleted).map(|(key, _)| key.clone()));
        }
        Ok(())
    }

    /// Adds the folder's children from the database to the listing, except those deleted since the
    /// last checkpoint.
    pub(super) fn add_saved(
        &mut self,
        table: &impl ReadableTable<&'static str, &'static [u8]>,
    ) -> Result<(), StateError> {
        let deleted = std::mem::take(&mut self.deleted);
        self.add(|from| {
            let keys = table.range(from..)?.map(|entry| Ok(entry?.0.value().to_owned()));
            Ok(keys.filter(|key| !key.as_ref().is_ok_and(|key| deleted.contains(key))))
        })
    }

    /// Adds names from a source of sorted keys to the folder listing, until the page is full.
    /// `keys` returns the source's keys, starting at a given key.
    ///
    /// The search skips the remaining keys of each subfolder. So a large subfolder costs no more
    /// than a small one.
    fn add<I: Iterator<Item = Result<String, StateError>>>(
        &mut self,
        keys: impl Fn(&str) -> Result<I, StateError>,
    ) -> Result<(), StateError> {
        let mut found = 0;
        let mut from = format!("{}{}", self.prefix, self.after);
        'subtrees: loop {
            for key in keys(&from)? {
                let key = key?;
                let Some(rest) = key.strip_prefix(self.prefix) else { return Ok(()) };
                let subtree = rest.split_once('/').map(|(subtree, _)| subtree);
                let name = subtree.and_then(|subtree| rest.get(..=subtree.len())).unwrap_or(rest);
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

    pub(super) fn page(self) -> Page {
        let more = self.names.len() > self.limit;
        Page { keys: self.names.into_iter().take(self.limit).collect(), more }
    }
}
