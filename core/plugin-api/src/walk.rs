//! Iteration over all storage keys below a prefix.

use std::vec;

use async_trait::async_trait;

use crate::Page;

/// Default number of names in each page that a walk over storage keys lists.
const PAGE_SIZE: usize = 1024;

/// A tree of storage keys that a [`Walk`] can read.
#[async_trait]
pub trait KeyTree: Sync {
    /// Error of a failed listing of storage keys.
    type Error;

    /// Lists the direct children of a folder, like [`Storage::list`](crate::Storage::list). May
    /// return fewer names than `limit` even if more follow.
    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page, Self::Error>;
}

/// Iterator over all keys below a prefix, in byte order within each folder. A later iteration can
/// continue after any key.
pub struct Walk<'a, T: ?Sized> {
    tree: &'a T,
    root: String,
    page_size: usize,
    /// Storage folders that the walk is reading, the outermost first.
    frames: Vec<Frame>,
}

/// A storage folder that a recursive listing is reading.
struct Frame {
    /// Path of the listed folder, relative to the prefix at which the iteration began; empty or
    /// with a trailing `/`.
    folder: String,
    /// Names in the storage folder that the walk has listed but not yet returned.
    names: vec::IntoIter<String>,
    /// Last name in the storage folder that the walk has returned.
    last: String,
    /// Whether the store may have further names in the folder being listed.
    more: bool,
}

impl<'a, T: KeyTree + ?Sized> Walk<'a, T> {
    /// Iterates over all keys below `root`, which is empty or ends in `/`.
    pub fn new(tree: &'a T, root: impl Into<String>) -> Self {
        Self {
            tree,
            root: root.into(),
            page_size: PAGE_SIZE,
            frames: vec![Frame::after("", String::new())],
        }
    }

    /// Continues an earlier walk over storage keys after `key`.
    pub fn after(tree: &'a T, root: impl Into<String>, key: &str) -> Self {
        // Rebuilds the stack that the earlier walk had at `key`. For `a/b/c`, the root continues
        // after `a/`, the folder `a/` after `b/`, and the folder `a/b/` after `c`.
        let mut frames = Vec::new();
        let mut folder = 0;
        for (slash, _) in key.match_indices('/') {
            let before = key.get(..folder).unwrap_or("");
            let name = key.get(folder..=slash).unwrap_or("");
            frames.push(Frame::after(before, name.to_owned()));
            folder = slash + 1;
        }

        let (before, name) = key.split_at_checked(folder).unwrap_or((key, ""));
        frames.push(Frame::after(before, name.to_owned()));
        Self { tree, root: root.into(), page_size: PAGE_SIZE, frames }
    }

    /// Sets the number of names in each page that a walk over storage keys lists. A small page is
    /// cheaper if few keys are needed.
    pub fn with_page_size(self, page_size: usize) -> Self {
        Self { page_size, ..self }
    }

    /// Returns the next storage key of the iteration, relative to the iterated prefix.
    pub async fn next(&mut self) -> Result<Option<String>, T::Error> {
        loop {
            let Some(frame) = self.frames.last_mut() else { return Ok(None) };
            if let Some(name) = frame.names.next() {
                let full = format!("{}{name}", frame.folder);
                let is_folder = name.ends_with('/');
                frame.last = name;
                if is_folder {
                    self.frames.push(Frame::after(&full, String::new()));
                    continue;
                }
                return Ok(Some(full));
            }

            if !frame.more {
                self.frames.pop();
                continue;
            }

            let prefix = format!("{}{}", self.root, frame.folder);
            let page = self.tree.children(&prefix, &frame.last, self.page_size).await?;
            frame.more = page.more && !page.keys.is_empty();
            frame.names = page.keys.into_iter();
        }
    }

    /// Returns up to `limit` further storage keys below the iterated prefix.
    pub async fn take(&mut self, limit: usize) -> Result<Vec<String>, T::Error> {
        let mut keys = Vec::new();
        while keys.len() < limit {
            match self.next().await? {
                Some(key) => keys.push(key),
                None => break,
            }
        }
        Ok(keys)
    }
}

impl Frame {
    /// Returns a frame that lists `folder` from the first name after `last`.
    fn after(folder: &str, last: String) -> Self {
        Self { folder: folder.to_owned(), names: Vec::new().into_iter(), last, more: true }
    }
}
