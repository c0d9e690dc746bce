//! Listings of folders.
//!
//! A listing reads keys without values. If a response ends inside a subfolder, the next request
//! starts after this subfolder. So a listing reads only a small part of a large subfolder.
//!
//! Two sizes adapt while a listing runs: the number of keys that a request reads, and the width of
//! its [`KeyRange`].

use std::sync::Arc;

use etcd_client::{Client, GetOptions, GetResponse};
use plugin_api::{Op, Page, Result};

use crate::cluster::{Cluster, Repeat, kv};

/// Maximum number of names in one page of a storage listing.
const PAGE_MAX: usize = 10_000;
/// Minimum and maximum number of etcd keys that one request of a listing reads.
const KEYS_MIN: usize = 16;
const KEYS_MAX: usize = 1_024;
/// Number of requests after which a listing always raises the number of keys per request. That
/// saves round trips, even if most keys add no name.
const SMALL_REQUESTS_MAX: usize = 8;
/// Soft limit on the number of keys in each etcd key range of a listing. etcd needs about 5 ms to
/// visit that many keys.
const RANGE_MAX: usize = 10_000;

/// The range of etcd keys that the next request of a listing reads.
///
/// etcd before version 3.7 visits all keys of a range to count them, even if a request reads only
/// some. So a large folder is read in parts. A part is a range in which all names have the same
/// first `depth` bytes.
struct KeyRange<'a> {
    /// etcd key prefix of the listed folder, which ends in `/`.
    folder: &'a str,
    from: Vec<u8>,
    to: Vec<u8>,
    /// Length in bytes of the prefix that all names in the listed key range share. 0 means the
    /// whole folder.
    depth: usize,
}

/// Lists the children of a folder, which is an etcd prefix that ends in `/`.
pub(crate) async fn list(
    cluster: &Cluster,
    op: Op,
    folder: &str,
    after: &str,
    limit: usize,
) -> Result<Page> {
    let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
    let mut range = KeyRange::new(folder, after);
    let mut page = Page::default();

    // One more key than names tells whether more names follow.
    let mut count = (limit + 1).min(KEYS_MAX);
    // The revision 0 asks for the newest one.
    let mut revision = 0;
    let mut requests = 0;

    loop {
        let response = range.read(cluster, op, count, revision).await?;
        // All parts of a page are read at the same revision, so that it shows a batch as a whole.
        if revision == 0 {
            revision = response.header().map_or(0, |header| header.revision());
        }

        let known_names = page.keys.len();
        add_names(&mut page, folder, &response, limit);
        if page.more || !range.advance(&response, count) {
            return Ok(page);
        }
        if page.keys.len() == limit {
            page.more = true;
            return Ok(page);
        }

        // All keys of a subfolder give one name. If at least a quarter of the keys gave a new name,
        // the next request reads more keys. Otherwise the subfolders are large, and it reads fewer.
        let new_names = page.keys.len() - known_names;
        let is_useful = new_names * 4 >= response.kvs().len();
        requests += 1;
        let grows = is_useful || requests >= SMALL_REQUESTS_MAX;
        let wanted = if grows { count * 4 } else { count / 4 };
        count = wanted.clamp(KEYS_MIN, KEYS_MAX);
    }
}

/// Adds the names in an etcd response to a page. Sets `more` if a name exceeds the limit.
fn add_names(page: &mut Page, folder: &str, response: &GetResponse, limit: usize) {
    for name in response.kvs().iter().filter_map(|kv| child(folder, kv.key())) {
        // All keys of a subfolder have the same name, and follow each other.
        if page.keys.last().is_some_and(|last| last == name) {
            continue;
        }
        if page.keys.len() == limit {
            page.more = true;
            return;
        }
        page.keys.push(name.to_owned());
    }
}

impl<'a> KeyRange<'a> {
    /// Returns the etcd key range of all names greater than `after`.
    fn new(folder: &'a str, after: &str) -> Self {
        Self {
            folder,
            from: first_key(folder, after),
            to: subtree_end(folder.as_bytes()),
            depth: 0,
        }
    }

    /// Reads the first `count` keys of the range at a revision, without their values.
    async fn read(
        &self,
        cluster: &Cluster,
        op: Op,
        count: usize,
        revision: i64,
    ) -> Result<GetResponse> {
        let request = |client: Arc<Client>| async move {
            let options = GetOptions::new()
                .with_range(self.to.as_slice())
                .with_keys_only()
                .with_limit(i64::try_from(count).unwrap_or(i64::MAX))
                .with_revision(revision);
            kv(&client).get(self.from.as_slice(), Some(options)).await
        };
        cluster.call(op, Repeat::Allowed, request).await
    }

    /// Advances the listing past an etcd response that was limited to `count` keys. Returns `false`
    /// if no keys remain.
    fn advance(&mut self, response: &GetResponse, count: usize) -> bool {
        let visited = usize::try_from(response.count()).unwrap_or_default();
        let last = response.kvs().last().filter(|_| response.more());
        self.advance_after(last.map(|last| last.key()), visited, count)
    }

    /// Advances the key range of a listing after an etcd response. Returns `false` at the end of
    /// the folder.
    ///
    /// `last` is the last key of the response if the range has more keys. `visited` is the number
    /// of keys in the range, and `count` is the limit of the request.
    ///
    /// If the range was too large, the next part gets a longer prefix. If it was small, the prefix
    /// gets shorter.
    fn advance_after(&mut self, last: Option<&[u8]>, visited: usize, count: usize) -> bool {
        let start = self.from.clone();
        let start_name_bytes = start.len() - self.folder.len();

        if let Some(last) = last {
            self.from = key_after(self.folder, last);
            if visited <= RANGE_MAX {
                return true;
            }
        } else if self.to == subtree_end(self.folder.as_bytes()) {
            return false;
        } else {
            self.from.clone_from(&self.to);
        }

        if visited > RANGE_MAX {
            // The new prefix is one byte longer than the last one, or than what the old and the new
            // start have in common. A longer prefix would cost one request for each needless byte.
            let shared = start.iter().zip(&self.from).take_while(|(old, new)| old == new).count();
            self.depth = self.depth.max(shared.saturating_sub(self.folder.len())) + 1;
        } else if visited < count && start_name_bytes <= self.depth {
            // The request began at the start of its part, so the whole part was small, and not only
            // its end.
            self.depth -= 1;
        }

        self.to = self.end_of_part();
        true
    }

    /// Returns the first possible key after the part that contains `from`.
    fn end_of_part(&self) -> Vec<u8> {
        let mut end = self.from.clone();
        end.truncate(self.folder.len() + self.depth);

        // Increments the last byte of the prefix. A byte 0xff is dropped, like a carry.
        while end.len() > self.folder.len() {
            if let Some(next_byte) = end.pop().and_then(|byte| byte.checked_add(1)) {
                end.push(next_byte);
                return end;
            }
        }
        subtree_end(self.folder.as_bytes())
    }
}

/// Returns the first possible key after a subtree, whose prefix ends in `/`.
fn subtree_end(subtree: &[u8]) -> Vec<u8> {
    // '0' follows '/' in ASCII.
    let mut key = subtree.strip_suffix(b"/").unwrap_or(subtree).to_vec();
    key.push(b'0');
    key
}

/// Returns the first possible etcd key for a listing of the names in `folder` that are greater than
/// `after`.
fn first_key(folder: &str, after: &str) -> Vec<u8> {
    match after.split_once('/') {
        Some((subtree, _)) => subtree_end(format!("{folder}{subtree}/").as_bytes()),
        None if after.is_empty() => folder.as_bytes().to_vec(),
        None => format!("{folder}{after}\0").into_bytes(),
    }
}

/// Returns the first possible etcd key after the child of `folder` (entry or subfolder) that `key`
/// belongs to.
fn key_after(folder: &str, key: &[u8]) -> Vec<u8> {
    let name = key.get(folder.len()..).unwrap_or_default();
    match name.iter().position(|byte| *byte == b'/') {
        Some(slash) => subtree_end(key.get(..=folder.len() + slash).unwrap_or(key)),
        None => [key, b"\0"].concat(),
    }
}

/// Returns the name of the entry or subfolder in `folder` that an etcd key belongs to. Keys with an
/// empty segment belong to locks.
fn child<'a>(folder: &str, key: &'a [u8]) -> Option<&'a str> {
    let path = std::str::from_utf8(key.strip_prefix(folder.as_bytes())?).ok()?;
    let name = match path.find('/') {
        Some(slash) => path.get(..=slash)?,
        None => path,
    };
    (!name.is_empty() && name != "/").then_some(name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{KeyRange, child, first_key, key_after};

    #[test]
    fn children() {
        assert_eq!(child("/v/", b"/v/a"), Some("a"));
        assert_eq!(child("/v/", b"/v/a/b/c"), Some("a/"));
        assert_eq!(child("/v/", b"/v//lock"), None);
        assert_eq!(child("/v/", b"/v/\xff"), None);
    }

    #[test]
    fn subtrees_are_skipped() {
        assert_eq!(key_after("/v/", b"/v/a"), b"/v/a\0");
        assert_eq!(key_after("/v/", b"/v/a/b/c"), b"/v/a0");
        assert_eq!(key_after("/v/", b"/v//lock"), b"/v/0");
        assert_eq!(first_key("/v/", ""), b"/v/");
        assert_eq!(first_key("/v/", "a"), b"/v/a\0");
        assert_eq!(first_key("/v/", "a/"), b"/v/a0");
        assert_eq!(first_key("/v/", "a/zzz"), b"/v/a0");
    }

    /// Lists the children of `/v/` in a set of keys. Returns the numbers of visited keys and of
    /// requests, too.
    fn walk(keys: &BTreeSet<String>, count: usize) -> (Vec<String>, usize, usize) {
        let (mut range, mut names, mut sum) = (KeyRange::new("/v/", ""), Vec::new(), 0);
        let mut requests = 0;
        loop {
            requests += 1;
            let is_inside =
                |key: &&String| key.as_bytes() >= &range.from[..] && key.as_bytes() < &range.to[..];
            let found: Vec<&String> = keys.iter().filter(is_inside).collect();
            let read = &found[..found.len().min(count)];
            names.extend(read.iter().map(|key| child("/v/", key.as_bytes()).unwrap().to_owned()));
            sum += found.len();
            let last = read.last().filter(|_| found.len() > count).map(|key| key.as_bytes());
            if !range.advance_after(last, found.len(), count) {
                names.dedup();
                return (names, sum, requests);
            }
        }
    }

    #[track_caller]
    fn check(keys: impl Iterator<Item = String>, children: usize, visited_max: usize) {
        let keys: BTreeSet<String> = keys.collect();
        let (names, visited, _) = walk(&keys, 100);
        let mut want: Vec<_> =
            keys.iter().map(|key| child("/v/", key.as_bytes()).unwrap()).collect();
        want.dedup();
        assert_eq!(names, want);
        assert_eq!(names.len(), children);
        assert!(visited <= visited_max, "{visited} keys were visited");
    }

    #[test]
    fn long_names_need_no_further_requests() {
        let key = |n: u32| format!("/v/h{:08x}{:056}", n.wrapping_mul(0x9e37_79b9), 0);
        let (names, _, requests) = walk(&(0..30_000).map(key).collect(), super::KEYS_MAX);
        assert!(names.len() == 30_000 && requests < 45, "{requests} requests");
    }

    #[test]
    fn large_folders_are_read_in_parts() {
        check((0..50).map(|n| format!("/v/{n}")), 50, 50);
        check((0..30_000).map(|n| format!("/v/user-{n:06}")), 30_000, 1_500_000);
        let key = |n: u32| format!("/v/{:08x}-dir/{n}", (n % 30) * 0x0888_8888);
        check((0..30_000).map(key), 30, 200_000);
        let key = |n: u32| format!("/v/{}\u{10ffff}/{n}", ["a", "aa", "b"][n as usize % 3]);
        check((0..30_000).map(key), 3, 200_000);
    }
}
