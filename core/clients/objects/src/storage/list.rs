//! Lists the keys of a folder in byte order, from the pages of a service.
//!
//! The service lists most names in the right order, so a listing can start at `after`. Escaped
//! names (see `names.rs`) are out of order. They are rare, so each call reads all of them in a
//! second pass.
//!
//! With versioning or soft delete, a service answers with empty pages while it walks over deleted
//! names. A listing follows them until the caller's deadline, which may be hours away. A later call
//! never continues such a listing, because it would miss the names written in between.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use object_store::{ListResult, list::PaginatedListOptions};
use plugin_api::{Op, Page, Result};

use super::{
    names::{ESCAPED, NAME_BYTES_MAX, Names},
    remote::Remote,
};

/// Maximum number of names in a page of S3 and GCS.
const REQUEST_NAMES_MAX: usize = 1000;
/// Number of names that a request needs beyond a page: `after` itself, and one to see the end.
const EXTRA_NAMES: usize = 2;

/// One call of `list`.
struct Listing<'a> {
    remote: &'a Remote,
    names: &'a Names,
    op: Op,
    /// Start of the names of all objects in the listed folder.
    folder: String,
    after: &'a str,
    limit: usize,
    /// The smallest names found so far, at most one more than `limit`.
    found: BTreeSet<String>,
}

/// An entry of the listed folder.
struct Child {
    name: String,
    /// Whether the name of its object is escaped, so that the service lists it out of order.
    is_escaped: bool,
}

/// Returns the names in the folder `prefix` that follow `after`.
pub(super) async fn page(
    remote: &Remote,
    names: &Names,
    op: Op,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<Page> {
    let limit = if limit == 0 { REQUEST_NAMES_MAX - EXTRA_NAMES } else { limit };
    let folder = names.folder(prefix);
    let Some(name_bytes_left) = NAME_BYTES_MAX.checked_sub(folder.len()) else {
        return Ok(Page::default());
    };

    // The start of the listing is cut to the bytes that a name in this folder can have.
    let bound = names.lower_bound(after);
    let bound = bound.get(..bound.floor_char_boundary(name_bytes_left)).unwrap_or_default();
    let mut listing = Listing { remote, names, op, folder, after, limit, found: BTreeSet::new() };

    let has_reached_end = listing.read("", bound).await?;

    // A pass over the whole folder has already seen the escaped names.
    let has_read_all = has_reached_end && bound.is_empty();
    if !has_read_all && name_bytes_left > ESCAPED.len() {
        listing.read(ESCAPED, "").await?;
    }

    let more = listing.found.len() > limit;
    Ok(Page { keys: listing.found.into_iter().take(limit).collect(), more })
}

impl Listing<'_> {
    /// Adds the objects whose names begin with `start` and follow `bound`. Stops when it has more
    /// unescaped names than `limit`, and reports whether it has reached the end.
    async fn read(&mut self, start: &str, bound: &str) -> Result<bool> {
        let prefix = format!("{}{start}", self.folder);
        let mut options = PaginatedListOptions {
            offset: (!bound.is_empty()).then(|| format!("{}{bound}", self.folder)),
            delimiter: Some("/".into()),
            max_keys: Some(self.limit.saturating_add(EXTRA_NAMES).min(REQUEST_NAMES_MAX)),
            ..PaginatedListOptions::default()
        };

        let mut unescaped_count = 0;
        loop {
            let page = self.remote.list(self.op, &prefix, options.clone()).await?;
            unescaped_count += self.add(page.result).await?;

            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() || unescaped_count > self.limit {
                return Ok(options.page_token.is_none());
            }

            // A service may ignore the offset, as Azurite does.
            options.max_keys = Some(REQUEST_NAMES_MAX);
        }
    }

    /// Adds the names of a page that follow `after`. Returns how many of them are not escaped.
    async fn add(&mut self, page: ListResult) -> Result<usize> {
        let objects = page.objects.iter().map(|object| (object.location.as_ref(), false));
        let folders = page.common_prefixes.iter().map(|folder| (folder.as_ref(), true));

        let mut candidates = Vec::new();
        for (path, is_folder) in objects.chain(folders) {
            if let Some(stored) = path.strip_prefix(&self.folder)
                && let Some(name) = self.names.child(stored, is_folder)
                && name.as_str() > self.after
            {
                let child = Child { name, is_escaped: stored.starts_with(ESCAPED) };
                candidates.push(self.unless_empty_folder(child, path));
            }
        }
        let children = try_join_all(candidates).await?;

        let mut unescaped_count = 0;
        for Child { name, is_escaped } in children.into_iter().flatten() {
            let is_new = self.found.insert(name);
            if is_new && !is_escaped {
                unescaped_count += 1;
            }

            // One name beyond the limit stays, because it shows that another page follows.
            if self.found.len() - 1 > self.limit {
                self.found.pop_last();
            }
        }
        Ok(unescaped_count)
    }

    /// Returns `child`, unless its `path` is a folder without objects.
    async fn unless_empty_folder(&self, child: Child, path: &str) -> Result<Option<Child>> {
        let is_empty = child.name.ends_with('/')
            && self.remote.keeps_empty_folders()
            && !self.remote.has_objects(self.op, &format!("{path}/")).await?;
        Ok((!is_empty).then_some(child))
    }
}
