//! Limits how many copies of a large response the server builds for one client at a time.
//!
//! The budget counts a response only when it is complete, and its size is unknown before. But while
//! a large read is running, further reads of its path are probably large too. So they take turns.

use std::{
    collections::HashMap,
    hash::BuildHasher,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Backlog;
use crate::decode::{RequestHead, namespace_name};

/// Maximum number of concurrent large reads of one path by one client.
pub(super) const LARGE_READS_MAX: usize = 16;

/// The paths with running large reads, by the hash of client and path.
#[derive(Debug, Default)]
pub(super) struct LargeReads {
    /// The number of large reads of each path, and its permits.
    paths: Mutex<HashMap<u64, (usize, Arc<Semaphore>)>>,
    /// Whether `paths` has entries, so that most requests need no lock.
    has_paths: AtomicBool,
}

/// State of one request, which it keeps until its response is encoded.
pub(crate) struct ReadTurn<'a> {
    backlog: &'a Backlog,
    permit: OnceLock<OwnedSemaphorePermit>,
    /// Key of the path, once the read has turned out to be large.
    key: OnceLock<u64>,
}

impl Backlog {
    /// Waits while the client has too many large reads of this path.
    pub(crate) async fn read_turn(&self, head: &RequestHead<'_>) -> ReadTurn<'_> {
        let mut permit = OnceLock::new();
        if let Some(permits) = self.permits(head)
            && let Ok(acquired) = permits.acquire_owned().await
        {
            permit = OnceLock::from(acquired);
        }
        ReadTurn { backlog: self, permit, key: OnceLock::new() }
    }

    fn permits(&self, head: &RequestHead<'_>) -> Option<Arc<Semaphore>> {
        if !self.large_reads.has_paths.load(Ordering::Relaxed) || !head.method.reads() {
            return None;
        }
        let key = self.read_key(head);
        self.large_reads.paths.lock().get(&key).map(|(_, permits)| Arc::clone(permits))
    }

    fn read_key(&self, head: &RequestHead<'_>) -> u64 {
        self.hasher.hash_one((self.client(head), namespace_name(&head.parts.headers), head.path))
    }
}

impl ReadTurn<'_> {
    /// Records that the request is large.
    pub(crate) fn set_large(&self, head: &RequestHead<'_>) {
        let (reads, key) = (&self.backlog.large_reads, self.backlog.read_key(head));
        if !head.method.reads() || self.key.set(key).is_err() {
            return;
        }
        let mut paths = reads.paths.lock();
        reads.has_paths.store(true, Ordering::Relaxed);
        let permits = || match self.permit.get() {
            // Other reads may still wait for this semaphore.
            Some(permit) => Arc::clone(permit.semaphore()),
            None => Arc::new(Semaphore::new(LARGE_READS_MAX)),
        };
        let (count, permits) = paths.entry(key).or_insert_with(|| (0, permits()));
        *count += 1;
        if let Ok(permit) = Arc::clone(permits).try_acquire_owned() {
            self.permit.get_or_init(|| permit);
        }
    }
}

impl Drop for ReadTurn<'_> {
    fn drop(&mut self) {
        let Some(key) = self.key.get() else { return };
        let reads = &self.backlog.large_reads;
        let mut paths = reads.paths.lock();
        if let Some((count, permits)) = paths.remove(key)
            && count > 1
        {
            paths.insert(*key, (count - 1, permits));
        }
        reads.has_paths.store(!paths.is_empty(), Ordering::Relaxed);
    }
}
