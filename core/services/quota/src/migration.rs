//! Support for the rate limit exemptions that releases up to 0.2.0 have stored.
//!
//! An entry such as `kv/app` is ambiguous: it is an exact path up to release 0.2.0, and a prefix from
//! 0.3.0 on. Both releases store the same record, so newer records add the [`Meaning`] of each entry.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Config, config::DEFAULT_EXEMPT_PATHS};

/// What an entry without `*` exempts.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Meaning {
    /// Only the path itself.
    Exact,
    /// Each path that begins with the entry.
    Prefix,
}

impl Config {
    /// Gives `meaning` to the `entries` that have none, and forgets the meanings of removed
    /// entries. Known meanings stay, so a client that writes back a list turns no exact path into a
    /// prefix.
    pub fn define(&mut self, entries: &[String], meaning: Meaning) {
        let mut meanings = BTreeMap::new();
        for entry in self.ambiguous() {
            if let Some(known) = self.meanings.get(entry) {
                meanings.insert(entry.clone(), *known);
            } else if entries.contains(entry) {
                meanings.insert(entry.clone(), meaning);
            }
        }

        self.meanings = meanings;
    }

    /// Returns the ambiguous entries that have this meaning. `None` selects those without a
    /// meaning.
    pub fn entries_with(&self, meaning: Option<Meaning>) -> Vec<String> {
        self.ambiguous().filter(|it| self.meanings.get(*it).copied() == meaning).cloned().collect()
    }

    /// Returns a warning if an upgrade may have widened entries.
    pub fn widening_warning(&self) -> Option<String> {
        let entries = self.entries_with(None);
        if entries.is_empty() {
            return None;
        }

        Some(format!(
            "The rate limit exemptions {entries:?} are prefixes, but they were exact paths if a \
             release before 0.3.0 stored them. Remove those that exempt too much, or add \
             exceptions with \"!\". Writing their list to sys/quotas/config ends this warning."
        ))
    }

    /// Returns a warning that names the exact entries, because they look like prefixes.
    pub fn exact_warning(&self) -> Option<String> {
        let entries = self.entries_with(Some(Meaning::Exact));
        if entries.is_empty() {
            return None;
        }

        Some(format!(
            "The rate limit exemptions {entries:?} are exact paths, because a release before \
             0.3.0 stored them. Append \"*\" to make an entry a prefix."
        ))
    }

    /// Makes the entries without a meaning exact, and reports whether there were any.
    pub(crate) fn assume_exact(&mut self) -> bool {
        let entries = self.entries_with(None);
        self.define(&entries, Meaning::Exact);
        !entries.is_empty()
    }

    fn ambiguous(&self) -> impl Iterator<Item = &String> {
        self.exempt_paths.iter().chain(&self.absolute_exempt_paths).filter(|it| is_ambiguous(it))
    }
}

/// Reports whether the meaning of an entry depends on the release that has stored it.
fn is_ambiguous(entry: &str) -> bool {
    let is_explicit = entry.starts_with('!') || entry.ends_with('*');
    !(entry.is_empty() || is_explicit || DEFAULT_EXEMPT_PATHS.contains(&entry))
}
