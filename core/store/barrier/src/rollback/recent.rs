//! The writes that the storage has confirmed, and that no verified renewal of the claim covers yet.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;
use plugin_api::{Check, Result, Version, Write};

/// Maximum number of remembered keys. The next renewal covers further writes without a verification.
const KEYS_MAX: usize = 100_000;
/// Number of keys that are verified for a commit that only deletes. Some may never have existed.
const DELETIONS_MAX: usize = 8;

/// A time, measured by the number of commits that have succeeded.
pub(super) type Tick = u64;

#[derive(Default)]
pub(super) struct RecentWrites(Mutex<State>);

#[derive(Default)]
struct State {
    keys: HashMap<String, KeyState>,
    now: Tick,
    is_closed: bool,
}

#[derive(Default)]
struct KeyState {
    /// Number of writes that may still take effect.
    running: usize,
    written: Tick,
    /// The version that the storage must have. `None` after writes whose order is unknown.
    version: Option<Version>,
    /// The version before the last write, if its commit has read it.
    replaced: Option<Version>,
}

impl RecentWrites {
    /// Registers writes before they are sent.
    pub(super) fn begin(&self, writes: &[Write]) -> Tick {
        let mut state = self.0.lock();
        if !state.is_closed {
            for write in writes {
                state.keys.entry(write.key().to_owned()).or_default().running += 1;
            }
        }
        state.now
    }

    /// Registers the result of writes. Those with an unknown outcome count as running for ever.
    /// Returns whether a write has found a version that an earlier one had replaced.
    pub(super) fn end<'c>(
        &self,
        began: Tick,
        checks: impl Iterator<Item = &'c Check>,
        writes: &[Write],
        result: &Result<Vec<Version>>,
    ) -> bool {
        if result.as_ref().is_err_and(|error| error.maybe_applied) {
            return false;
        }
        let checked: HashMap<_, _> = checks.map(|it| (it.key(), version_of(it))).collect();
        let State { keys, now, .. } = &mut *self.0.lock();
        *now += Tick::from(result.is_ok());
        let mut was_undone = false;
        for (index, write) in writes.iter().enumerate() {
            let Some(key) = keys.get_mut(write.key()) else { continue };
            key.running = key.running.saturating_sub(1);
            if let Ok(versions) = result {
                let version = versions.get(index).copied();
                let replaced = checked.get(write.key()).copied();
                was_undone |=
                    key.settled(began).is_some() && replaced.is_some() && replaced == key.replaced;
                key.replaced = replaced.filter(|it| *it != Version::NONE && Some(*it) != version);
                key.version = version.filter(|_| key.written <= began);
                key.written = *now;
            }
            if key.running == 0 && keys.len() > KEYS_MAX {
                keys.remove(write.key());
            }
        }
        was_undone
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.lock().is_closed
    }

    pub(super) fn now(&self) -> Tick {
        self.0.lock().now
    }

    /// Reports whether a check must have held at all times since `since`.
    pub(super) fn guarantees(&self, check: &Check, since: Tick) -> bool {
        self.0.lock().keys.get(check.key()).and_then(|key| key.settled(since))
            == Some(version_of(check))
    }

    /// Returns checks that hold if the storage has all commits up to a time. Commits are atomic, so
    /// one written value is enough for each.
    pub(super) fn evidence(&self, until: Tick) -> Vec<Check> {
        let mut commits = BTreeMap::<Tick, Vec<Check>>::new();
        for (name, key) in &self.0.lock().keys {
            let Some(version) = key.settled(until) else { continue };
            let checks = commits.entry(key.written).or_default();
            match checks.first() {
                Some(Check::VersionIs(..)) => {}
                _ if version != Version::NONE => {
                    *checks = vec![Check::VersionIs(name.clone(), version)];
                }
                _ if checks.len() < DELETIONS_MAX => checks.push(Check::Absent(name.clone())),
                _ => {}
            }
        }
        commits.into_values().flatten().collect()
    }

    /// Returns a check for each of the newest commits that holds only if the commit is undone.
    pub(super) fn evidence_of_loss(&self, commits_max: usize) -> Vec<Check> {
        let state = self.0.lock();
        let replaced =
            state.keys.iter().filter_map(|(name, key)| Some((key.written, (name, key.replaced?))));
        let newest = replaced.collect::<BTreeMap<_, _>>().into_values().rev().take(commits_max);
        newest.map(|(name, version)| Check::VersionIs(name.clone(), version)).collect()
    }

    /// Forgets the commits up to a time.
    pub(super) fn forget(&self, until: Tick) {
        self.0.lock().keys.retain(|_, key| key.running > 0 || key.written > until);
    }

    /// Forgets all commits, also those that follow.
    pub(super) fn close(&self) {
        *self.0.lock() = State { is_closed: true, ..State::default() };
    }
}

impl KeyState {
    /// Returns the version that the key has had since a time.
    fn settled(&self, since: Tick) -> Option<Version> {
        self.version.filter(|_| self.running == 0 && self.written <= since)
    }
}

const fn version_of(check: &Check) -> Version {
    match check {
        Check::Absent(_) => Version::NONE,
        Check::VersionIs(_, version) => *version,
    }
}
