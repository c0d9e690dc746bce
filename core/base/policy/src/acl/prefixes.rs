//! Lookup of the longest pattern such as `kv/*` that matches a path.

use std::collections::BTreeMap;

use crate::acl::permissions::Permissions;

/// Permissions by path prefix. The prefixes have no `*` and are sorted by their bytes.
#[derive(Debug, Default)]
pub(super) struct Prefixes(Vec<(String, Permissions)>);

impl Prefixes {
    pub(super) fn new(sorted: BTreeMap<String, Permissions>) -> Self {
        Self(sorted.into_iter().collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Permissions)> {
        self.0.iter().map(|(prefix, permissions)| (prefix.as_str(), permissions))
    }

    /// Returns the longest policy rule prefix that matches a path, with its permissions.
    ///
    /// A prefix of the path never sorts after the path. So a binary search finds the last entry
    /// that does not sort after the path. If this entry is no prefix, the search continues with the
    /// part that the entry and the path have in common. No longer prefix can be in the list.
    pub(super) fn longest(&self, path: &str) -> Option<(&str, &Permissions)> {
        let path = path.as_bytes();
        let mut end = path.len();

        loop {
            let upper = path.get(..end)?;
            let after = self.0.partition_point(|(prefix, _)| prefix.as_bytes() <= upper);
            let (prefix, permissions) = self.0.get(after.checked_sub(1)?)?;

            let common = common_length(prefix.as_bytes(), upper);
            if common == prefix.len() {
                return Some((prefix, permissions));
            }
            end = common;
        }
    }

    /// Returns the permissions of all prefixes that match a path, from the longest to the shortest.
    pub(super) fn matching(&self, path: &str) -> impl Iterator<Item = &Permissions> {
        let found = std::iter::successors(self.longest(path), move |(prefix, _)| {
            let (last, _) = prefix.char_indices().next_back()?;
            self.longest(prefix.get(..last)?)
        });
        found.map(|(_, permissions)| permissions)
    }
}

fn common_length(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}
