//! Recursive listing of keys for scan requests, with its order and size limit.

use logical::{Error, KeyTree, Result, Walk};

/// Maximum number of keys that a scan returns.
const KEYS_MAX: usize = 1_000_000;
/// Number of names in each listing of a scan. The file storage reads a whole folder for each page.
const PAGE_SIZE: usize = 100_000;

/// Returns all keys below a folder, relative to that folder. Clients expect breadth-first order.
pub(crate) async fn keys(
    tree: &(impl KeyTree<Error = Error> + ?Sized),
    folder: &str,
) -> Result<Vec<String>> {
    let mut keys = Walk::new(tree, folder).with_page_size(PAGE_SIZE).take(KEYS_MAX + 1).await?;
    if keys.len() > KEYS_MAX {
        return Err(Error::invalid(format!("there are more than {KEYS_MAX} keys below this path")));
    }
    // The sort is stable, so keys of the same depth keep the byte order of the walk.
    keys.sort_by_cached_key(|key| position(key).0);
    Ok(keys)
}

/// Returns the sort key of the order of a scan: the depth of a key, and then the key itself.
pub(crate) fn position(key: &str) -> (usize, &str) {
    (key.matches('/').count(), key)
}

#[cfg(test)]
mod tests;
