//! Walks through a tree of storage keys, breadth first.
//!
//! Clients see this order in recursive lists. [`logical::Walk`] is depth first.

use std::collections::VecDeque;

use logical::{Entries, Error, Result};

/// Maximum number of keys that a walk returns.
pub(crate) const WALK_KEYS_MAX: usize = 1_000_000;

/// State of a walk. The caller lists each folder from [`BreadthFirstWalk::next_folder`].
#[derive(Debug)]
pub(crate) struct BreadthFirstWalk {
    folders: VecDeque<String>,
    found: Vec<String>,
}

impl BreadthFirstWalk {
    /// Starts a walk at the top folder, whose name is empty.
    pub(crate) fn new() -> Self {
        Self { folders: VecDeque::from([String::new()]), found: Vec::new() }
    }

    /// Returns the next folder to list, relative to the top folder.
    pub(crate) fn next_folder(&mut self) -> Option<String> {
        self.folders.pop_front()
    }

    /// Adds the content of a folder.
    pub(crate) fn add(&mut self, folder: &str, entries: Entries) -> Result<()> {
        for name in entries.keys {
            let full = format!("{folder}{name}");
            match name.ends_with('/') {
                true => self.folders.push_back(full),
                false => self.found.push(full),
            }
        }
        if self.found.len() + self.folders.len() > WALK_KEYS_MAX {
            let message = format!("there are more than {WALK_KEYS_MAX} keys below this path");
            return Err(Error::invalid(message));
        }
        Ok(())
    }

    /// Returns the number of keys so far.
    pub(crate) fn len(&self) -> usize {
        self.found.len()
    }

    /// Returns all keys, relative to the top folder.
    pub(crate) fn into_found(self) -> Vec<String> {
        self.found
    }
}

#[cfg(test)]
mod tests;
