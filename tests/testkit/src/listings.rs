//! A test storage whose listings omit entries that its reads still find.

use std::sync::Arc;

use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Op, Page, Result, Storage, Version, Write, async_trait,
};

/// The way in which listings are incomplete.
#[derive(Clone, Debug)]
pub enum Omission {
    /// Listings are complete.
    None,
    /// Listings are empty.
    All,
    /// The listing of its parent lacks this key or folder.
    Path(String),
    /// A listing folds at most this number of keys into names, and then claims to have ended.
    AfterRows(usize),
    /// Like `AfterRows`, but the keys below the name after which the listing begins count too.
    AfterRowsFromCursor(usize),
}

/// Wrapper that makes the listings of a storage incomplete on demand.
pub struct Omitting {
    inner: Arc<dyn Storage>,
    omission: Mutex<Omission>,
}

impl Omitting {
    /// Wraps a storage. Its listings stay complete until [`set`](Self::set) is called.
    pub fn new(inner: Arc<dyn Storage>) -> Arc<Self> {
        Arc::new(Self { inner, omission: Mutex::new(Omission::None) })
    }

    /// Chooses what the following listings omit.
    pub fn set(&self, omission: Omission) {
        *self.omission.lock() = omission;
    }

    /// Returns all names in a folder after `after`.
    async fn names(&self, op: Op, folder: &str, after: &str) -> Result<Vec<String>> {
        let mut names: Vec<String> = Vec::new();
        loop {
            let after = names.last().map_or(after, String::as_str);
            let page = self.inner.list(op, folder, after, 0).await?;
            names.extend(page.keys);
            if !page.more {
                return Ok(names);
            }
        }
    }

    /// Returns the number of keys at or below a path.
    async fn rows(&self, op: Op, path: String) -> Result<usize> {
        let (mut paths, mut rows) = (vec![path], 0);
        while let Some(path) = paths.pop() {
            if path.ends_with('/') {
                let names = self.names(op, &path, "").await?;
                paths.extend(names.iter().map(|name| format!("{path}{name}")));
            } else {
                rows += 1;
            }
        }
        Ok(rows)
    }
}

#[async_trait]
impl Storage for Omitting {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let omission = self.omission.lock().clone();
        let (mut rows_left, hidden) = match omission {
            Omission::None => return self.inner.list(op, prefix, after, limit).await,
            Omission::All => return Ok(Page::default()),
            Omission::Path(path) => (None, path),
            Omission::AfterRowsFromCursor(rows) if after.ends_with('/') => {
                let used = self.rows(op, format!("{prefix}{after}")).await?;
                (Some(rows.saturating_sub(used)), String::new())
            }
            Omission::AfterRows(rows) | Omission::AfterRowsFromCursor(rows) => {
                (Some(rows), String::new())
            }
        };

        let mut page = Page::default();
        for name in self.names(op, prefix, after).await? {
            let path = format!("{prefix}{name}");
            if path == hidden {
                continue;
            }
            page.more = limit > 0 && page.keys.len() == limit;
            if page.more || rows_left == Some(0) {
                break;
            }

            if let Some(left) = &mut rows_left {
                *left = left.saturating_sub(self.rows(op, path).await?);
            }
            page.keys.push(name);
        }
        Ok(page)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.inner.apply(op, checks, writes).await
    }
}
