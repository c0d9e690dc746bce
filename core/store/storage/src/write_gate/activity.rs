//! Tracks whether the data has changed, so that idle nodes send fewer requests. Cloud services
//! charge for each request.
//!
//! All writes pass the gate of the active node. That node counts them in a *revision*, and sends the
//! revision to its standbys. It also knows that an empty folder stays empty until it writes there.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use plugin_api::Write;

use super::WriteGate;
use crate::folders_of;

/// Time for which a standby relies on a revision. It gets one every 2 s.
const HEARD_AGE_MAX: Duration = Duration::from_secs(5);
/// Maximum number of empty folders that a node remembers. Clients choose some of their names.
const EMPTY_FOLDERS_MAX: usize = 16_384;

/// What this node knows about recent writes: its own, and those that the active node has reported.
pub(super) struct Activity {
    /// Starts at random, so that the revisions of two nodes differ.
    revision: u64,
    changed_at: Instant,
    /// Number of this node's storage calls that are writing.
    running: usize,
    empty_folders: HashSet<String>,
    /// The revision that the active node has reported last, if this node is a standby.
    heard: Option<HeardRevision>,
}

/// The latest sequence of reports in which the active node has named the same revision.
struct HeardRevision {
    revision: u64,
    /// Time of the first report of this revision. The data has not changed since.
    first: Instant,
    /// Time of the latest report of this revision.
    last: Instant,
}

/// Counts writes as running until it is dropped.
pub(super) struct RunningWrites<'a>(&'a Mutex<Activity>);

impl WriteGate {
    /// Returns a number that changes with each write. Returns `None` while a write is running or in
    /// doubt, or if no recent read shows that this node is the only writer.
    pub fn revision(&self) -> Option<u64> {
        // A write that ends in doubt holds back further writes before it stops counting as running.
        // So one of the two conditions below always covers it.
        let activity = self.activity.lock();
        let has_window = matches!(self.window(), Ok(Some(_)));
        (has_window && activity.running == 0).then_some(activity.revision)
    }

    /// Records the [`revision`](Self::revision) that the active node has reported to this standby.
    pub fn note_revision(&self, revision: Option<u64>) {
        let now = Instant::now();
        let heard = &mut self.activity.lock().heard;

        let same = heard.take().filter(|it| Some(it.revision) == revision);
        let first = same.map_or(now, |it| it.first);
        *heard = revision.map(|revision| HeardRevision { revision, first, last: now });
    }

    /// Reports whether no node has changed the data since `time`. On a standby, the result lags by
    /// seconds, and does not show that the storage responds.
    pub fn is_unchanged_since(&self, time: Instant) -> bool {
        if self.revision().is_some() {
            return self.activity.lock().changed_at <= time;
        }

        let is_current = |it: &HeardRevision| it.first <= time && it.last.elapsed() < HEARD_AGE_MAX;
        self.activity.lock().heard.as_ref().is_some_and(is_current)
    }
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            revision: RandomState::new().hash_one(()),
            changed_at: Instant::now(),
            running: 0,
            empty_folders: HashSet::new(),
            heard: None,
        }
    }
}

impl Activity {
    /// Forgets what is known about the data, because other nodes have written.
    pub(super) fn forget_all(&mut self) {
        self.empty_folders.clear();
        self.heard = None;
        self.note_change();
    }

    pub(super) fn is_empty_folder(&self, folder: &str) -> bool {
        self.empty_folders.contains(folder)
    }

    /// Remembers an empty folder, unless a write has begun since its listing began at `revision`.
    pub(super) fn note_empty_folder(&mut self, folder: &str, revision: u64) {
        if self.empty_folders.len() >= EMPTY_FOLDERS_MAX {
            self.empty_folders.clear();
        }
        if self.revision == revision {
            debug_assert_eq!(self.running, 0, "each write that begins changes the revision");
            self.empty_folders.insert(folder.to_owned());
        }
    }

    /// Records that the subfolders in a listing are not empty. So a snapshot also finds an entry that
    /// has not passed the gate, such as an object that an operator has restored.
    pub(super) fn note_names(&mut self, folder: &str, names: &[String]) {
        for name in names.iter().filter(|name| name.ends_with('/')) {
            self.empty_folders.remove(&format!("{folder}{name}"));
        }
    }

    fn note_change(&mut self) {
        self.revision = self.revision.wrapping_add(1);
        self.changed_at = Instant::now();
    }
}

impl<'a> RunningWrites<'a> {
    /// Counts a call as running, and forgets that the folders of its keys are empty.
    pub(super) fn begin(shared: &'a Mutex<Activity>, writes: &[Write]) -> Self {
        let mut activity = shared.lock();
        activity.running += 1;
        activity.note_change();

        for folder in writes.iter().map(Write::key).flat_map(folders_of).chain([""]) {
            activity.empty_folders.remove(folder);
        }
        Self(shared)
    }
}

impl Drop for RunningWrites<'_> {
    fn drop(&mut self) {
        let mut activity = self.0.lock();
        activity.running -= 1;
        activity.note_change();
    }
}
