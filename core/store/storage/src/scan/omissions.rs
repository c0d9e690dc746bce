//! Detects listings that omit entries, so that no scan ends as if it were complete.
//!
//! A scan looks for omitted names in three places: among the [expected](super::expected) names,
//! after the end of a large folder, and before the key at which the scan has continued another one.
//!
//! A name that it finds there may simply be new. So only this sequence counts as proof:
//!
//! 1. A read finds an encrypted entry at or below the name.
//! 2. The listing is repeated, and omits the name.
//! 3. A second read finds the same entry.
//!
//! Each encryption has a new nonce, so the entry has existed during the whole listing. Without this
//! proof, the scan returns what it has found like any listed name.

use std::sync::Arc;

use plugin_api::{Entry, Error, ErrorKind, Op, Page, Result, key::check_key};

use super::{CALL_TIME_MAX, Listing, PAGE_NAMES, Reader, Waiting, classify, expected};
use crate::{
    list_patiently,
    ownership::{has_own_prefix, is_encrypted, shown},
};

#[cfg(test)]
mod tests;

/// Number of keys below a folder from which a scan checks that the folder's listing has really
/// ended. Smaller folders are so frequent that the check would slow down the scan.
pub(super) const LARGE_FOLDER_KEYS: usize = 500;
/// Maximum number of calls in the search for an encrypted entry below a name.
const SEARCH_CALLS_MAX: usize = 64;
/// Page size in that search.
const SEARCH_PAGE_NAMES: usize = 8;
/// The words by which [`is_omission`] recognizes the error.
const OMISSION: &str = "returns incomplete listings";

/// What direct calls have found at or below a name.
enum Found {
    Nothing,
    /// Only entries that prove nothing, because they may be deleted and return with the same value.
    Unproven,
    Encrypted(String, Entry),
}

/// Reports whether a scan has failed because a listing omits entries. The message of such an error
/// names the cause and the remedy, and contains no text of the provider.
pub fn is_omission(error: &Error) -> bool {
    error.kind == ErrorKind::Internal && error.message.contains(OMISSION)
}

impl Reader {
    /// Returns the items for a page: its names, the expected names that it lacks, and what follows it.
    pub(super) async fn items_of(&self, listing: Listing, page: Page) -> Result<Vec<Waiting>> {
        if page.more && page.keys.is_empty() && self.is_strict {
            let folder = shown(&listing.folder);
            return Err(self.omission(&format!("an empty page of {folder} announces more names")));
        }

        let end = page.keys.last().filter(|_| page.more);
        let storage = self.storage.as_ref();
        let mut unlisted = expected::names(storage, &listing, end.map(String::as_str)).await?;
        for name in &page.keys {
            unlisted.remove(name);
        }

        let listing = Arc::new(listing);
        let to_item = |name| Waiting::Unlisted { listing: Arc::clone(&listing), name };
        let mut unlisted = unlisted.into_iter().peekable();
        let mut items = Vec::with_capacity(page.keys.len() + 1);
        for name in &page.keys {
            while let Some(earlier) = unlisted.next_if(|other| other < name) {
                items.push(to_item(earlier));
            }
            items.push(classify(&listing.folder, name));
        }

        // The layer `Limits` checks the end of a page that has many names itself.
        let has_folders = page.keys.iter().chain([&listing.after]).any(|name| name.ends_with('/'));
        if let Some(end) = end {
            items.push(Waiting::Folder { prefix: listing.folder.clone(), after: end.clone() });
        } else if has_folders || self.has_started_in(&listing.folder) {
            let last = page.keys.last().unwrap_or(&listing.after).clone();
            items.push(Waiting::End { listing: Arc::clone(&listing), last });
        }
        items.extend(unlisted.map(to_item));
        Ok(items)
    }

    /// Looks for an expected name that a listing lacks. Returns its item if the name exists.
    pub(super) async fn find_unlisted(
        self,
        listing: Arc<Listing>,
        name: String,
    ) -> Result<Vec<Waiting>> {
        let exists = self.check(&listing, &name).await?;
        Ok(Vec::from_iter(exists.then(|| classify(&listing.folder, &name))))
    }

    /// Asks for names after the `last` one of a listing, and returns the items for them.
    ///
    /// Some backends fold a limited number of rows into names, so a large subtree hides the names
    /// after it.
    pub(super) async fn find_rest(&self, listing: &Listing, last: &str) -> Result<Vec<Waiting>> {
        // After `a/`, such a backend may again read only the rows below `a/`. They precede `a0`.
        let behind_subtree = last.strip_suffix('/').map(|name| format!("{name}0"));

        for after in [last.to_owned()].into_iter().chain(behind_subtree) {
            let rest = Listing { folder: listing.folder.clone(), after, limit: PAGE_NAMES };
            let page = self.page(&rest).await?;
            let Some(first) = page.keys.first().filter(|first| **first > rest.after) else {
                continue;
            };
            self.check(listing, first).await?;

            // The names are new, or the scan tolerates faults. New names could follow forever.
            let mut items = self.items_of(rest, page).await?;
            items.retain(|item| !(self.is_strict && matches!(item, Waiting::End { .. })));
            return Ok(items);
        }
        Ok(Vec::new())
    }

    /// Fails if a listing from the beginning of a folder ends before `last`, which the scan has reached
    /// from a later position. `operator verify` would otherwise pass where a snapshot fails.
    pub(super) async fn check_from_beginning(&self, folder: &str, last: &str) -> Result<()> {
        if !self.is_strict || last.is_empty() || !self.has_started_in(folder) {
            return Ok(());
        }

        let whole = Listing { folder: folder.to_owned(), after: String::new(), limit: PAGE_NAMES };
        if omits(&self.page(&whole).await?, last) {
            self.check(&whole, last).await?;
        }
        Ok(())
    }

    /// Reports whether the key after which the scan has started is below a folder.
    fn has_started_in(&self, folder: &str) -> bool {
        !self.start.is_empty() && self.start.starts_with(folder)
    }

    /// Reports whether a name exists that a listing has lacked. Fails if the listing provably omits it.
    async fn check(&self, listing: &Listing, name: &str) -> Result<bool> {
        let (key, entry) = match self.search(format!("{}{name}", listing.folder)).await? {
            Found::Nothing => return Ok(false),
            Found::Encrypted(key, entry) if self.is_strict => (key, entry),
            Found::Encrypted(..) | Found::Unproven => return Ok(true),
        };

        if omits(&self.page(listing).await?, name) && self.read(&key).await? == Some(entry) {
            let folder = match listing.folder.as_str() {
                "" => "the top level".to_owned(),
                folder => shown(folder),
            };
            let (key, name) = (shown(&key), shown(name));
            let proof = format!("it has the entry {key}, but its listing of {folder} omits {name}");
            return Err(self.omission(&proof));
        }
        Ok(true)
    }

    /// Searches for an encrypted entry of this cluster at a key, or below a folder.
    async fn search(&self, path: String) -> Result<Found> {
        // The well-known keys come first, because they need no listing.
        let known = expected::paths_below(&path).filter(|rest| !rest.ends_with('/'));
        let known: Vec<_> = known.map(|rest| format!("{path}{rest}")).collect();
        let mut paths = if path.ends_with('/') { [vec![path], known].concat() } else { vec![path] };

        let mut found = Found::Nothing;
        for _ in 0..SEARCH_CALLS_MAX {
            let Some(path) = paths.pop() else { return Ok(found) };
            let folder = path.strip_suffix('/');
            if !has_own_prefix(&path) || check_key(folder.unwrap_or(&path)).is_err() {
                continue;
            }

            if folder.is_some() {
                let first =
                    Listing { folder: path, after: String::new(), limit: SEARCH_PAGE_NAMES };
                let names = self.page(&first).await?.keys;
                paths.extend(names.iter().rev().map(|name| format!("{}{name}", first.folder)));
            } else if let Some(entry) = self.read(&path).await? {
                if is_encrypted(&entry.value) {
                    return Ok(Found::Encrypted(path, entry));
                }
                found = Found::Unproven;
            }
        }
        Ok(Found::Unproven)
    }

    /// Returns the page of a listing.
    pub(super) async fn page(&self, listing: &Listing) -> Result<Page> {
        let Listing { folder, after, limit } = listing;
        list_patiently(self.storage.as_ref(), folder, after, *limit).await
    }

    /// Reads an entry. A corrupt entry, and a key that is too long for the storage, count as missing.
    async fn read(&self, key: &str) -> Result<Option<Entry>> {
        use ErrorKind::{Corrupt, TooLarge};
        match self.storage.get(Op::within(CALL_TIME_MAX), key).await {
            Err(error) if matches!(error.kind, Corrupt | TooLarge) => Ok(None),
            entry => entry,
        }
    }

    fn omission(&self, proof: &str) -> Error {
        let name = match &*self.backend {
            "" => String::new(),
            name => format!(" {name:?}"),
        };
        let message = format!(
            "the storage backend{name} {OMISSION}, so a copy of its data would lack entries: \
             {proof}; update or repair its plugin or service, and check it with \"strongroom plugin \
             test\""
        );
        Error::new(ErrorKind::Internal, message)
    }
}

/// Reports whether a page lacks a name that no later page can have.
fn omits(page: &Page, name: &str) -> bool {
    let may_follow = page.more && page.keys.last().is_none_or(|last| last.as_str() < name);
    !may_follow && page.keys.iter().all(|listed| listed != name)
}
