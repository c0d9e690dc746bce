//! Recursive listing of keys for scan requests, with its order and size limit.
//!
//! Clients expect breadth-first order: by depth, and then by key. A scan with a limit stops after
//! that many keys, and a scan that continues after a key starts at that key.

use std::collections::VecDeque;

use async_trait::async_trait;
use logical::{Error, KeyTree, Page, ReadAhead, Result, Walk};

/// Maximum number of keys that a scan returns.
const KEYS_MAX: usize = 1_000_000;
/// Minimum number of names in each listing of a scan.
const PAGE_MIN: usize = 256;
/// Maximum number of names in each listing. The file storage reads a whole folder for each page.
const PAGE_MAX: usize = 100_000;

/// A tree of keys without the folders below a certain depth.
struct ShallowTree<'a, T: ?Sized> {
    tree: &'a T,
    depth_max: usize,
}

#[async_trait]
impl<T: KeyTree<Error = Error> + ?Sized> KeyTree for ShallowTree<'_, T> {
    type Error = Error;

    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page> {
        if depth(folder) > self.depth_max {
            return Ok(Page::default());
        }
        self.tree.children(folder, after, limit).await
    }
}

/// Returns the keys below the folder `top` that follow `after`, relative to that folder. A `limit`
/// of 0 returns all of them.
pub(crate) async fn keys(
    tree: &(impl KeyTree<Error = Error> + ?Sized),
    top: &str,
    after: &str,
    limit: usize,
) -> Result<Vec<String>> {
    // One key more than the maximum shows that there are too many.
    let limit = if limit == 0 { KEYS_MAX + 1 } else { limit.min(KEYS_MAX + 1) };

    let mut keys = Vec::new();
    // First finish the depth of `after`, with a walk that starts at that key. A client may send any
    // text as `after`, but the storage lists only valid folders.
    if plugin_api::key::check_key(&format!("{top}{after}")).is_ok() {
        keys = rest_of_level(tree, top, after, limit).await?;
    }
    let after = keys.last().map_or(after, String::as_str).to_owned();
    add_breadth_first(tree, top, &after, limit, &mut keys).await?;

    if keys.len() > KEYS_MAX {
        return Err(Error::invalid(format!(
            "there are more than {KEYS_MAX} keys below this path; scan its folders one by one"
        )));
    }
    Ok(keys)
}

/// Returns up to `limit` keys that follow `after` and have the same depth.
async fn rest_of_level(
    tree: &(impl KeyTree<Error = Error> + ?Sized),
    top: &str,
    after: &str,
    limit: usize,
) -> Result<Vec<String>> {
    let level = depth(after);
    let tree = ShallowTree { tree, depth_max: depth(top) + level };
    let tree = ReadAhead::new(&tree);
    let mut walk = Walk::after(&tree, top, after).with_page_size(limit.clamp(PAGE_MIN, PAGE_MAX));

    let mut keys = Vec::new();
    while keys.len() < limit
        && let Some(key) = walk.next().await?
    {
        if depth(&key) == level {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// Adds the keys that follow `after`, until there are `limit` keys.
async fn add_breadth_first(
    tree: &(impl KeyTree<Error = Error> + ?Sized),
    top: &str,
    after: &str,
    limit: usize,
    keys: &mut Vec<String>,
) -> Result<()> {
    let tree = ReadAhead::new(tree);
    // The order of a scan is by depth, and then by key.
    let after = (depth(after), after);

    let mut folders = VecDeque::from([String::new()]);
    while let Some(folder) = folders.pop_front() {
        let prefix = format!("{top}{folder}");
        let level = depth(&folder);

        let mut last = String::new();
        let mut page_size = limit.clamp(PAGE_MIN, PAGE_MAX);
        while keys.len() < limit {
            let page = tree.children(&prefix, &last, page_size).await?;
            for name in &page.keys {
                let key = format!("{folder}{name}");
                if name.ends_with('/') {
                    folders.push_back(key);
                } else if keys.len() < limit && (level, key.as_str()) > after {
                    keys.push(key);
                }
            }

            if !page.more {
                break;
            }
            let Some(name) = page.keys.last() else { break };
            last.clone_from(name);
            page_size = (page_size * 2).min(PAGE_MAX);
        }
    }
    Ok(())
}

fn depth(key: &str) -> usize {
    key.matches('/').count()
}

#[cfg(test)]
mod tests;
