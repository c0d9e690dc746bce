//! State of the model of the stream, and what the model knows beyond the two clusters.

use std::collections::BTreeMap;

use super::{Mistake, primary, secondary::Replica};

/// Number of keys.
pub(super) const KEYS: usize = 5;
/// The events that the runs count. Each must occur, or the model has not tested its rules.
pub(super) const EVENTS: [&str; 11] = [
    "catch-up",
    "divergence",
    "failover",
    "full copy",
    "late commit of the secondary",
    "lost commits",
    "marked stage",
    "older release",
    "restore",
    "second round",
    "unknown outcome",
];

/// The value of each key. There are few values, so that a key often returns to an earlier one.
pub(super) type Data = [Option<u64>; KEYS];
/// A key, and its new value or `None` for a deletion.
pub(super) type Write = (usize, Option<u64>);
pub(super) type Counts = BTreeMap<&'static str, u64>;

/// The activation that has made a commit, and the number of this commit.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Position {
    pub(super) activation: usize,
    pub(super) number: u64,
}

#[derive(Default)]
pub(super) struct World {
    pub(super) mistake: Option<Mistake>,
    pub(super) random: u64,
    /// Whether the faults have ended.
    pub(super) is_calm: bool,
    /// Whether the primary's storage can check a version in a batch.
    pub(super) has_checks: bool,
    /// Number of commits whose values an activation keeps in memory.
    pub(super) buffer_max: usize,
    pub(super) storage: primary::Storage,
    pub(super) backup: Option<primary::Storage>,
    pub(super) activations: Vec<primary::Activation>,
    /// The newest activation. `None` during a restore.
    pub(super) active: Option<usize>,
    pub(super) replica: Replica,
    pub(super) truth: Truth,
    pub(super) counts: Counts,
    pub(super) violation: Option<&'static str>,
}

/// All states that the primary's data has had. They form a tree, because a restore goes back.
pub(super) struct Truth {
    /// The data of each state, and the index of the state before it.
    states: Vec<(Data, Option<usize>)>,
    names: BTreeMap<Position, usize>,
}

impl Default for Truth {
    fn default() -> Self {
        Self { states: vec![(Data::default(), None)], names: BTreeMap::new() }
    }
}

impl Truth {
    pub(super) fn data(&self, position: Position) -> Option<Data> {
        Some(self.states[*self.names.get(&position)?].0)
    }

    /// Reports whether a position has all commits of another one.
    pub(super) fn includes(&self, later: Position, earlier: Position) -> bool {
        let first = self.names.get(&later).copied();
        let mut states = std::iter::successors(first, |state| self.states[*state].1);
        states.any(|state| Some(&state) == self.names.get(&earlier))
    }
}

impl World {
    pub(super) fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Returns a pseudorandom number below a bound (SplitMix64).
    pub(super) const fn below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((bits ^ bits >> 31) % bound as u64) as usize
    }

    /// Returns true in this number of a thousand calls, until the faults end.
    pub(super) const fn chance(&mut self, per_thousand: usize) -> bool {
        !self.is_calm && self.below(1_000) < per_thousand
    }

    pub(super) fn count(&mut self, event: &'static str) {
        *self.counts.entry(event).or_default() += 1;
    }

    pub(super) fn require(&mut self, holds: bool, violation: &'static str) {
        self.violation = self.violation.or((!holds).then_some(violation));
    }

    /// Returns the writes of a new commit: one to three different keys.
    pub(super) fn new_commit(&mut self) -> Vec<Write> {
        let (first, count) = (self.below(KEYS), 1 + self.below(3));
        let write = |key| (key % KEYS, (!self.chance(250)).then_some(self.below(2) as u64));
        (first..first + count).map(write).collect()
    }

    /// Applies a commit to the primary's storage.
    pub(super) fn store(&mut self, writes: &[Write]) {
        apply(&mut self.storage.data, writes);
        self.truth.states.push((self.storage.data, Some(self.storage.state)));
        self.storage.state = self.truth.states.len() - 1;
    }

    /// Gives the present state of the primary's storage a name.
    pub(super) fn name(&mut self, position: Position) {
        let is_new = self.truth.names.insert(position, self.storage.state).is_none();
        self.require(is_new, "a position names two states");
    }
}

pub(super) fn apply(data: &mut Data, writes: &[Write]) {
    for (key, value) in writes {
        data[*key] = *value;
    }
}
