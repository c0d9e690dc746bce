//! Concurrent reads of many entries or folders, which would otherwise take one round trip each.
//!
//! All callers of [`read_each`] in the process share [`READS_MAX`] reads in equal parts. Each caller
//! may always run one read, like any other request. So no caller waits for another, and calls can nest.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
    time::Duration,
};

use async_trait::async_trait;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::task::coop::has_budget_remaining;

use crate::{Error, KeyTree, Page, Result, View, Walk, budget};

#[cfg(test)]
mod tests;

/// Maximum number of concurrent reads. The smallest default pool of a storage backend has 64
/// connections, so a quarter remains for requests.
const READS_MAX: usize = 48;
/// Time without throttling after which one more read may run.
const RECOVERY_STEP: Duration = Duration::from_millis(250);
/// Maximum number of names in a listing. The file storage reads a whole folder for each page.
const PAGE_MAX: usize = 100_000;
/// Maximum number of names in a listing that is read in advance.
const EARLY_PAGE_MAX: usize = 1_024;
/// Number of unused names at which a [`ReadAhead`] lists no further folders in advance.
const EARLY_NAMES_MAX: usize = 65_536;

static SHARED: Load = Load::new();

/// The counters of the concurrent reads of all callers in the process.
struct Load {
    /// Number of callers that have wanted to run more than one read.
    callers: AtomicUsize,
    reads: AtomicUsize,
}

impl Load {
    const fn new() -> Self {
        Self { callers: AtomicUsize::new(0), reads: AtomicUsize::new(0) }
    }
}

/// One caller's part of a [`Load`]. The caller counts in `Load::callers` until this is dropped.
struct Share<'a> {
    load: &'a Load,
    reads: usize,
}

impl<'a> Share<'a> {
    fn new(load: &'a Load) -> Self {
        load.callers.fetch_add(1, Relaxed);
        Self { load, reads: 0 }
    }

    /// Sets the number of the caller's running reads.
    fn set(&mut self, reads: usize) {
        self.load.reads.fetch_add(reads, Relaxed);
        self.load.reads.fetch_sub(std::mem::replace(&mut self.reads, reads), Relaxed);
    }

    /// Reports whether the caller may start another read. It must be below its equal part of the
    /// limit, and all callers together must be below the limit.
    fn has_room(&self) -> bool {
        let limit = limit_after(backoff::throttling::elapsed());
        self.reads * self.load.callers.load(Relaxed) < limit
            && self.load.reads.load(Relaxed) < limit
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.set(0);
        self.load.callers.fetch_sub(1, Relaxed);
    }
}

/// Returns the limit on concurrent reads. `throttled` is the time since the storage backend last
/// throttled a read. The limit starts again at 1 then, and grows with each [`RECOVERY_STEP`].
fn limit_after(throttled: Option<Duration>) -> usize {
    let steps = throttled.map_or(usize::MAX, |time| time.div_duration_f64(RECOVERY_STEP) as usize);
    steps.clamp(1, READS_MAX)
}

/// Runs `read` for each item concurrently, and returns what the reads find in the order of the items.
///
/// A further read starts only while the others wait. After an error, no further read starts, and the
/// running ones finish. The result is then the error of the earliest item.
pub fn read_each<'a, I, T, F>(
    items: I,
    read: impl FnMut(I::Item) -> F + Send + 'a,
) -> BoxFuture<'a, Result<Vec<T>>>
where
    I: IntoIterator,
    I::IntoIter: Send + 'a,
    T: Send + 'a,
    F: Future<Output = Result<Option<T>>> + Send + 'a,
{
    run(&SHARED, items.into_iter().map(read))
}

/// Implements [`read_each`]. Each poll collects the finished reads, and then starts as many new
/// ones as the caller's [`Share`] allows.
fn run<'a, T, F>(
    load: &'a Load,
    reads: impl Iterator<Item = F> + Send + 'a,
) -> BoxFuture<'a, Result<Vec<T>>>
where
    T: Send + 'a,
    F: Future<Output = Result<Option<T>>> + Send + 'a,
{
    let mut waiting = reads.fuse().enumerate();
    // The box keeps the code of the set from being compiled for each caller.
    let mut running = FuturesUnordered::<BoxFuture<'a, (usize, Result<Option<T>>)>>::new();
    let mut finished = Finished { found: Vec::new(), errors: BTreeMap::new() };
    let mut share: Option<Share<'a>> = None;

    Box::pin(poll_fn(move |context| {
        loop {
            while let Poll::Ready(Some((index, result))) = running.poll_next_unpin(context) {
                finished.add(index, result);
            }

            let has_more = finished.errors.is_empty() && waiting.size_hint().1 != Some(0);
            // A further read helps only if the running ones wait for the storage. Once the task has
            // used up its budget (see `budget`), they wait for Tokio's scheduler instead.
            let wants_more = has_more && !running.is_empty() && has_budget_remaining();
            if wants_more && share.is_none() {
                share = Some(Share::new(load));
            }
            if let Some(share) = &mut share {
                share.set(running.len());
            }

            let has_room = wants_more && share.as_ref().is_some_and(Share::has_room);
            // One read may always run, so that no caller waits for another.
            let may_start = has_room || (has_more && running.is_empty());
            if !may_start {
                break;
            }
            let Some((index, read)) = waiting.next() else { break };
            running.push(Box::pin(read.map(move |result| (index, result))));
        }

        if running.is_empty() { Poll::Ready(finished.take()) } else { Poll::Pending }
    }))
}

/// The results of the finished reads, each with the index of its item.
struct Finished<T> {
    /// Sorted by index.
    found: Vec<(usize, T)>,
    errors: BTreeMap<usize, Error>,
}

impl<T> Finished<T> {
    fn add(&mut self, index: usize, result: Result<Option<T>>) {
        match result {
            Ok(None) => {}
            // Reads finish almost in order, so few results move.
            Ok(Some(value)) => {
                let before = self.found.iter().rposition(|other| other.0 < index);
                self.found.insert(before.map_or(0, |it| it + 1), (index, value));
            }
            Err(error) => drop(self.errors.insert(index, error)),
        }
    }

    /// Removes and returns the error of the earliest item, or else all values.
    fn take(&mut self) -> Result<Vec<T>> {
        match self.errors.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(std::mem::take(&mut self.found).into_iter().map(|it| it.1).collect()),
        }
    }
}

/// Returns the first `max` keys at any depth below a folder, relative to that folder.
pub async fn keys_below(view: &dyn View, folder: &str, max: usize) -> Result<Vec<String>> {
    let tree = ReadAhead::new(view);
    let mut walk = Walk::new(&tree, folder).with_page_size(max.min(PAGE_MAX));
    let mut keys = Vec::new();
    while keys.len() < max {
        let Some(key) = walk.next().await? else { break };
        budget::spend(1).await;
        keys.push(key);
    }
    Ok(keys)
}

/// A tree of keys for one [`Walk`], which lists the following folders together with the requested one.
///
/// The number of such listings grows with the number of visited folders. So a short walk wastes few.
pub struct ReadAhead<'a, T: ?Sized> {
    tree: &'a T,
    folders: Mutex<Folders>,
}

#[derive(Default)]
struct Folders {
    /// Folders that a listing has named, and that are not listed yet.
    unlisted: BTreeSet<String>,
    /// First pages that the walk has not asked for yet.
    early: BTreeMap<String, Page>,
    /// Total number of names in `early`.
    early_names: usize,
    /// Number of folders that the walk has entered.
    visited: usize,
}

impl Folders {
    /// Records that the walk enters a folder, and returns its first page if that is already read.
    fn enter(&mut self, folder: &str) -> Option<Page> {
        self.visited += 1;
        self.unlisted.remove(folder);
        let page = self.early.remove(folder)?;
        self.early_names -= page.keys.len();
        Some(page)
    }

    /// Removes and returns the folders to list together with `folder`.
    fn take_following(&mut self, folder: &str) -> Vec<String> {
        // The first two folders do not count: a walk enters them even if it needs only one key.
        let count = self.visited.saturating_sub(2).min(READS_MAX - 1);
        let count = if self.early_names < EARLY_NAMES_MAX { count } else { 0 };
        let following: Vec<String> =
            self.unlisted.range(folder.to_owned()..).take(count).cloned().collect();
        for name in &following {
            self.unlisted.remove(name);
        }
        following
    }

    fn add_subfolders(&mut self, folder: &str, page: &Page) {
        let names = page.keys.iter().filter(|name| name.ends_with('/'));
        self.unlisted.extend(names.map(|name| format!("{folder}{name}")));
    }

    fn add_early(&mut self, folder: String, page: Page) {
        self.early_names += page.keys.len();
        self.early.insert(folder, page);
    }
}

impl<'a, T: ?Sized> ReadAhead<'a, T> {
    /// Wraps a tree. The walk must ask for the first page of each folder with the same limit.
    pub fn new(tree: &'a T) -> Self {
        Self { tree, folders: Mutex::default() }
    }

    fn folders(&self) -> MutexGuard<'_, Folders> {
        self.folders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl<T: KeyTree<Error = Error> + ?Sized> KeyTree for ReadAhead<'_, T> {
    type Error = Error;

    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page> {
        let mut listed = vec![folder.to_owned()];
        // Only the first page of a folder is read in advance.
        if after.is_empty() {
            let mut folders = self.folders();
            if let Some(page) = folders.enter(folder) {
                return Ok(page);
            }
            listed.extend(folders.take_following(folder));
        }

        let pages = read_each(listed, |name| async move {
            let limit = if name == folder { limit } else { limit.min(EARLY_PAGE_MAX) };
            let page = self.tree.children(&name, after, limit).await;
            // The error of a listing in advance is dropped, because the walk may never reach that
            // folder. If it does, it repeats the listing.
            if name != folder && page.is_err() {
                return Ok(None);
            }

            let page = page?;
            self.folders().add_subfolders(&name, &page);
            if name == folder {
                return Ok(Some(page));
            }
            self.folders().add_early(name, page);
            Ok(None)
        });
        Ok(pages.await?.pop().unwrap_or_default())
    }
}
