//! The recent writes that the storage has confirmed. The node remembers each write until it has
//! renewed its claim, and has verified that the storage still has the write (`rollback.rs`).

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;
use plugin_api::{Check, Result, Version, Write};

/// Maximum number of remembered keys. The next renewal covers further writes without a verification.
const KEYS_MAX: usize = 100_000;
/// Number of keys that are verified for a commit that only deletes. Some may never have existed.
const DELETIONS_MAX: usize = 8;

/// A time, measured by the number of commits that have succeeded.
pub(super) type Tick = u64;

/// Whether the writes under a claim are still verified. It changes only towards the last variant.
#[derive(Clone, Copy, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Phase {
    #[default]
    Recording,
    /// Others may change the entries: a snapshot is restored, or another node has taken over.
    Closed,
    /// The storage has lost a commit. No further commit under this claim is sent.
    LostCommit,
}

/// What the result of a commit shows about the earlier commits.
#[derive(Clone, Copy, Eq, PartialEq)]
#[must_use]
pub(super) enum Finding {
    Nothing,
    /// The commit has replaced a version that an earlier commit had replaced already.
    LostCommit,
}

/// The versions that recently written entries must have. Where the order or the outcome of writes
/// is unknown, it expects no version. So it may miss a loss, but does not invent one.
#[derive(Default)]
pub(super) struct RecentWrites(Mutex<State>);

#[derive(Default)]
struct State {
    /// Empty unless the phase is `Recording`.
    keys: HashMap<String, KeyState>,
    now: Tick,
    phase: Phase,
}

#[derive(Default)]
struct KeyState {
    /// Number of writes that may still take effect.
    running: usize,
    /// The time at which the storage has confirmed the last write.
    written: Tick,
    /// The version that the storage must have. `None` after writes whose order is unknown.
    version: Option<Version>,
    /// The version before the last write, if its commit has read it.
    replaced: Option<Version>,
}

impl RecentWrites {
    /// Registers writes before they are sent. Returns the time for [`end`](Self::end).
    pub(super) fn begin(&self, writes: &[Write]) -> Tick {
        let mut state = self.0.lock();
        if state.phase == Phase::Recording {
            for write in writes {
                state.keys.entry(write.key().to_owned()).or_default().running += 1;
            }
        }
        state.now
    }

    /// Registers the result of writes, and reports whether it reveals a lost commit. `checks` tell
    /// the versions before the writes. Writes with an unknown outcome count as running for ever.
    pub(super) fn end<'c>(
        &self,
        began: Tick,
        checks: impl Iterator<Item = &'c Check>,
        writes: &[Write],
        result: &Result<Vec<Version>>,
    ) -> Finding {
        if result.as_ref().is_err_and(|error| error.maybe_applied) {
            return Finding::Nothing;
        }

        let checked: HashMap<_, _> = checks.map(|it| (it.key(), version_of(it))).collect();
        let State { keys, now, .. } = &mut *self.0.lock();
        if result.is_ok() {
            *now += 1;
        }

        let mut finding = Finding::Nothing;
        for (index, write) in writes.iter().enumerate() {
            let Some(key) = keys.get_mut(write.key()) else { continue };
            key.running = key.running.saturating_sub(1);

            if let Ok(versions) = result {
                let old = checked.get(write.key()).copied();
                let new = versions.get(index).copied();
                if key.is_rolled_back_to(old, began) {
                    finding = Finding::LostCommit;
                }
                key.note_written(old, new, began, *now);
            }

            if key.running == 0 && keys.len() > KEYS_MAX {
                keys.remove(write.key());
            }
        }
        finding
    }

    pub(super) fn phase(&self) -> Phase {
        self.0.lock().phase
    }

    pub(super) fn now(&self) -> Tick {
        self.0.lock().now
    }

    /// Reports whether a check must have held at all times since `since`.
    pub(super) fn guarantees(&self, check: &Check, since: Tick) -> bool {
        let expected = self.0.lock().keys.get(check.key()).and_then(|key| key.version_since(since));
        expected == Some(version_of(check))
    }

    /// Returns checks that hold if the storage has all commits up to a time. Commits are atomic, so
    /// one check of a written value proves a whole commit. A commit without such a value gets a
    /// check for each of up to [`DELETIONS_MAX`] deleted keys.
    pub(super) fn expected_versions(&self, until: Tick) -> Vec<Check> {
        let mut commits = BTreeMap::<Tick, Vec<Check>>::new();
        for (name, key) in &self.0.lock().keys {
            let Some(version) = key.version_since(until) else { continue };
            let checks = commits.entry(key.written).or_default();
            if matches!(checks.first(), Some(Check::VersionIs(..))) {
                continue;
            }

            if version != Version::NONE {
                *checks = vec![Check::VersionIs(name.clone(), version)];
            } else if checks.len() < DELETIONS_MAX {
                checks.push(Check::Absent(name.clone()));
            }
        }
        commits.into_values().flatten().collect()
    }

    /// Returns one check for each of the newest commits, as far as a version that the commit has
    /// replaced is known. The check expects that old version, so it holds only if the commit is
    /// lost.
    pub(super) fn replaced_versions(&self, commits_max: usize) -> Vec<Check> {
        let state = self.0.lock();
        let by_commit: BTreeMap<_, _> = state
            .keys
            .iter()
            .filter_map(|(name, key)| Some((key.written, (name, key.replaced?))))
            .collect();

        let newest = by_commit.into_values().rev().take(commits_max);
        newest.map(|(name, version)| Check::VersionIs(name.clone(), version)).collect()
    }

    /// Forgets the commits up to a time.
    pub(super) fn forget(&self, until: Tick) {
        self.0.lock().keys.retain(|_, key| key.running > 0 || key.written > until);
    }

    /// Forgets all commits, and stops recording new ones.
    pub(super) fn close(&self) {
        let mut state = self.0.lock();
        *state = State { phase: state.phase.max(Phase::Closed), ..State::default() };
    }

    /// Forgets all commits like [`close`](Self::close), and remembers that one was lost.
    pub(super) fn close_after_loss(&self) {
        *self.0.lock() = State { phase: Phase::LostCommit, ..State::default() };
    }
}

impl KeyState {
    /// Returns the version that the key has had since a time, unless a write may have changed it.
    fn version_since(&self, since: Tick) -> Option<Version> {
        self.version.filter(|_| self.running == 0 && self.written <= since)
    }

    /// Reports whether a commit that began at `began` has found the version that the previous write
    /// had replaced.
    fn is_rolled_back_to(&self, found: Option<Version>, began: Tick) -> bool {
        self.version_since(began).is_some() && found.is_some() && found == self.replaced
    }

    /// Records a write from version `old` to `new`, which began at `began` and is confirmed `now`.
    fn note_written(&mut self, old: Option<Version>, new: Option<Version>, began: Tick, now: Tick) {
        // An absent entry or an unchanged version can be found again without a rollback.
        self.replaced = old.filter(|old| *old != Version::NONE && Some(*old) != new);
        // If another write has ended since this one began, either may be the stored one.
        self.version = new.filter(|_| self.written <= began);
        self.written = now;
    }
}

const fn version_of(check: &Check) -> Version {
    match check {
        Check::Absent(_) => Version::NONE,
        Check::VersionIs(_, version) => *version,
    }
}
