//! Tests of the order in which a recursive listing returns keys, and of the cost of a page.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use logical::{View, testing::Memory};

use super::*;

const KEYS: [&str; 9] = ["a", "b", "c", "b-2/w", "b/x", "b/y", "d/y", "b/deep/z", "e/f/g/h"];

/// A tree that counts the names that it has listed.
#[derive(Default)]
struct CountingTree {
    view: Memory,
    listed: AtomicUsize,
}

impl CountingTree {
    fn of(keys: impl IntoIterator<Item = impl std::fmt::Display>) -> Self {
        let tree = Self::default();
        for key in keys {
            tree.view.put(&format!("top/{key}"), Bytes::new()).unwrap();
        }
        tree
    }
}

#[async_trait]
impl KeyTree for CountingTree {
    type Error = Error;

    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page> {
        plugin_api::key::check_prefix(folder).unwrap();
        let page = self.view.list(folder, after, limit).await?;
        self.listed.fetch_add(page.keys.len(), Ordering::Relaxed);
        Ok(page)
    }
}

#[tokio::test]
async fn a_scan_visits_all_folders_breadth_first() {
    assert_eq!(keys(&CountingTree::of(KEYS), "top/", "", 0).await.unwrap(), KEYS);
}

#[tokio::test]
async fn a_scan_continues_after_any_text() {
    let tree = CountingTree::of(KEYS);
    let others = ["", "aa", "z", "b/", "c/x", "/", "b//x", "../a", "z/z/z", "a/a/a/a/a"];
    for after in KEYS.into_iter().chain(others) {
        for limit in 0..=KEYS.len() {
            let following =
                KEYS.into_iter().filter(|key| (depth(key), *key) > (depth(after), after));
            let want: Vec<_> =
                following.take(if limit == 0 { usize::MAX } else { limit }).collect();
            assert_eq!(keys(&tree, "top/", after, limit).await.unwrap(), want, "{after} {limit}");
        }
    }
}

#[tokio::test]
async fn a_page_of_a_scan_lists_few_names() {
    let tree = CountingTree::of((0..10_000).map(|n| format!("{}/{n:04}", n / 1000)));
    for (after, first) in [("", "0/0000"), ("7/7995", "7/7996")] {
        let page = keys(&tree, "top/", after, 10).await.unwrap();
        assert_eq!((page.len(), page[0].as_str()), (10, first));
        let listed = tree.listed.swap(0, Ordering::Relaxed);
        assert!(listed <= 2 * PAGE_MIN, "{listed} names after {after}");
    }
    let all = keys(&tree, "top/", "", 0).await.unwrap();
    assert_eq!((all.len(), tree.listed.into_inner()), (10_000, 10_010));
}
