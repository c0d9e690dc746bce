//! An engine whose reads are counted, and whose store can change between two reads of a request.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};

use async_trait::async_trait;
use bytes::Bytes;
use logical::{Backend, Call, Page, PrefixView, Response, Result, View, testing::Memory};

use crate::mount::Mount;

/// A wrapper of an engine, for requests that only read.
pub(crate) struct Watched {
    engine: Arc<dyn Backend>,
    /// The store for the first `changes_after` reads of a request.
    before: Memory,
    /// The store for all later reads.
    after: Memory,
    changes_after: usize,
    /// The values that the request has read. As in a transaction, it gets them again.
    known: Mutex<BTreeMap<String, Option<Bytes>>>,
    /// Number of reads of the last request.
    pub(crate) reads: AtomicUsize,
    /// Whether the last response had encoded data.
    pub(crate) was_encoded: AtomicBool,
}

impl Watched {
    /// Wraps the engine of a mount. After `changes_after` reads, a request sees the store `after`.
    pub(crate) fn install(mount: &mut Mount, changes_after: usize, after: Memory) -> Arc<Self> {
        let watched = Arc::new(Self {
            engine: Arc::clone(&mount.kit.backend),
            before: mount.kit.storage.fork(),
            after,
            changes_after,
            known: Mutex::default(),
            reads: AtomicUsize::new(0),
            was_encoded: AtomicBool::new(false),
        });
        mount.kit.backend = watched.clone();
        watched
    }

    fn count_read(&self) -> &Memory {
        if self.reads.fetch_add(1, Relaxed) < self.changes_after {
            &self.before
        } else {
            &self.after
        }
    }
}

#[async_trait]
impl Backend for Watched {
    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        self.reads.store(0, Relaxed);
        self.known.lock().unwrap().clear();
        let response = self.engine.handle(Call { view: self, ..call }).await?;
        self.was_encoded.store(response.encoded_data.is_some(), Relaxed);
        Ok(response)
    }
}

#[async_trait]
impl View for Watched {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        let value = self.count_read().get(key).await?;
        Ok(self.known.lock().unwrap().entry(key.to_owned()).or_insert(value).clone())
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.get(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.count_read().list(prefix, after, limit).await
    }

    fn put(&self, key: &str, _: Bytes) -> Result<()> {
        panic!("a read writes {key}")
    }

    fn delete(&self, key: &str) -> Result<()> {
        panic!("a read deletes {key}")
    }

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }

    fn on_commit(&self, _: Box<dyn FnOnce() + Send>) {}
}
