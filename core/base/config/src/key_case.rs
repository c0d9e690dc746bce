//! Explains the errors that an upper-case key causes.
//!
//! Vault ignores the case of most keys. This server ignores such keys with a warning, so a failed
//! start would otherwise ask for a key that seems to be there.

use std::collections::BTreeSet;

use hcl::Item;

use crate::{
    error::Error,
    repeated,
    section::{Entry, Section},
};

/// Adds a hint to an error that asks for a key, such as `storage`, if the files have this key with
/// upper-case letters, such as `Storage`.
pub(crate) fn explain(error: Error, root: &Section<'_>) -> Error {
    let message = error.to_string();
    let words: BTreeSet<_> = message.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    // The key itself must not be in the message, or else the error would already be about this
    // spelling.
    let is_meant = |key: &str| !words.contains(key) && words.contains(key.to_lowercase().as_str());

    for &Entry { file, item } in root.entries() {
        if let Some(item) = find(item, &is_meant) {
            let location = Entry { file, item }.location();
            return Error::KeyCase { error: Box::new(error), location, key: item.key.clone() };
        }
    }
    error
}

/// Returns the first item with a matching key, at any depth.
fn find<'a>(item: &'a Item, matches: &dyn Fn(&str) -> bool) -> Option<&'a Item> {
    if matches(&item.key) {
        return Some(item);
    }

    let mut inner = repeated::bodies(&item.value).into_iter().flat_map(|body| &body.items);
    inner.find_map(|item| find(item, matches))
}
