//! Random calls for the model. The sizes of keys, values, batches and pages come from the whole
//! range that the storage declares.

use plugin_api::Capabilities;

use super::{Expect, FOLDER_BYTES, Name, Step, folders_above};
use crate::{
    Random,
    storage::{
        Setup,
        sizes::{Value, draw},
    },
};

/// Names of each run. There are few, so that calls affect each other.
const NAMES: [&str; 9] = ["a", "a/b", "a/b/c", "a-b", "a0", "_a", "_a/b", "x/y/z", "x"];
/// Number of further names, each of which extends another name.
const DRAWN_NAMES: usize = 9;
/// Endings that a storage might add to a key for its own entries, or treat specially.
const ENDINGS: [&str; 14] =
    ["/0", "/1", ".0", ".1", "#0", ":0", "_0", "-1", "~", " ", "%2F", ".tmp", "é", "/𝄞"];
/// Characters of long names. Random ones keep a service from compressing its index.
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
/// Largest page size that the server asks for.
const LIMIT_MAX: usize = 100_000;
/// Maximum length of a value while the budget for large ones is used up.
const SMALL_VALUE_MAX: usize = 300;
/// Number of calls after which the budget grows.
const CALLS_PER_BUDGET: usize = 80;

/// Bytes and writes that large values and batches may still use. One call may overdraw the budget,
/// so that the largest sizes occur too.
#[derive(Clone, Copy, Default)]
struct Budget {
    bytes: isize,
    writes: isize,
}

/// A source of random calls.
pub(in crate::storage) struct Generator {
    random: Random,
    caps: Capabilities,
    /// Whether a single put may check its own key.
    can_swap: bool,
    /// Length of the model's prefix, in bytes.
    prefix_bytes: usize,
    value_max: usize,
    /// Maximum number of writes in a batch. `B12` tests larger limits.
    writes_max: usize,
    names: Vec<Name>,
    last_name: Name,
    last_value: Value,
    budget: Budget,
    budget_growth: Budget,
}

impl Generator {
    pub(in crate::storage) fn new(setup: &Setup<'_>, seed: u64, value_max: usize) -> Self {
        let mut random = Random::new(seed);
        let prefix_bytes = setup.prefix.len() + FOLDER_BYTES;
        let room = setup.caps.max_key_bytes.saturating_sub(prefix_bytes);

        let mut names = NAMES.map(Name::from).to_vec();
        for _ in 0..DRAWN_NAMES {
            let start = random.choose(&names).map(|name| name.0.clone()).unwrap_or_default();
            let name = extended(&mut random, start, room, setup.pick(4, 64));
            names.extend((name.len() <= room).then_some(Name(name)));
        }

        Self {
            random,
            caps: setup.caps,
            can_swap: setup.caps.checks || setup.factory.own_key_checks(),
            prefix_bytes,
            value_max,
            writes_max: setup.caps.max_batch_ops.min(setup.pick(20, 10_000)),
            names,
            last_name: "a".into(),
            last_value: Value::numbered(0, 0),
            budget: Budget::default(),
            budget_growth: Budget {
                bytes: setup.pick(16 << 10, 2 << 20),
                writes: setup.pick(10, 300),
            },
        }
    }

    /// Returns the next calls.
    pub(in crate::storage) fn steps(&mut self, count: usize) -> Vec<Step> {
        let step = |number: usize| {
            if number.is_multiple_of(CALLS_PER_BUDGET) {
                self.budget.bytes += self.budget_growth.bytes;
                self.budget.writes += self.budget_growth.writes;
            }
            self.step()
        };
        (0..count).map(step).collect()
    }

    fn step(&mut self) -> Step {
        match self.random.below(100) {
            0..25 => Step::Get(self.name()),
            25..40 => self.list(),
            40..50 => Step::SwitchInstance,
            50..60 => Step::Apply { checks: Vec::new(), writes: vec![(self.name(), None)] },
            60..80 if self.caps.atomic_batch() || self.caps.checks => self.batch(),
            _ => self.put(),
        }
    }

    /// Returns a name, and often the last one, so that its value grows and shrinks.
    fn name(&mut self) -> Name {
        if let (true, Some(name)) = (self.random.percent(50), self.random.choose(&self.names)) {
            self.last_name = name.clone();
        }
        self.last_name.clone()
    }

    fn value(&mut self) -> Value {
        let max = if self.budget.bytes > 0 { self.value_max } else { SMALL_VALUE_MAX };
        let length = draw(&mut self.random, max.min(self.value_max));

        // A storage may skip a write that seems to change nothing, or share equal chunks among keys.
        let last = self.last_value;
        self.last_value = match self.random.below(10) {
            0 if last.length <= max => last,
            1 => Value { length, ..last },
            2 => Value::repeated(&mut self.random, length),
            _ => Value::numbered(self.random.below(usize::MAX), length),
        };

        if self.last_value.length > SMALL_VALUE_MAX {
            self.budget.bytes -= self.last_value.length as isize;
        }
        self.last_value
    }

    fn expect(&mut self) -> Expect {
        match self.random.below(10) {
            0 => Expect::Outdated,
            1 => Expect::Opposite,
            _ => Expect::Holds,
        }
    }

    fn list(&mut self) -> Step {
        let Name(name) = self.name();
        let folder = self.random.choose(&folders_above(&name)).copied().unwrap_or_default();

        // The cursor is a name of the folder, or lies between two of them.
        let Name(other) = self.name();
        let path = other.strip_prefix(folder).unwrap_or_default();
        let child = path.split_inclusive('/').next().unwrap_or_default();
        let after = self.random.choose(&["", "", child, child, path, "b"]).copied();

        let max = if self.random.percent(70) { 4 } else { LIMIT_MAX };
        let limit = draw(&mut self.random, max);
        Step::List { folder: folder.into(), after: after.unwrap_or_default().into(), limit }
    }

    fn put(&mut self) -> Step {
        let name = self.name();
        let is_swap = self.can_swap && self.random.percent(30);
        let checks = if is_swap { vec![(name.clone(), self.expect())] } else { Vec::new() };
        let writes = vec![(name, Some(self.value()))];
        fitted(&self.caps, self.prefix_bytes, checks, writes)
    }

    fn batch(&mut self) -> Step {
        let is_large = self.budget.writes > 0 && self.random.percent(25);
        let count = if is_large {
            draw(&mut self.random, self.writes_max)
        } else {
            self.random.below(6).min(self.writes_max)
        };
        self.budget.writes -= if is_large { count as isize } else { 0 };

        let mut checks = Vec::new();
        if self.caps.checks {
            let checked = draw(&mut self.random, count.max(2).min(self.writes_max));
            checks.extend((0..checked).map(|number| (self.name_in_batch(number), Expect::Holds)));
        }
        let position = self.random.below(checks.len());
        if let Some((_, expect)) = checks.get_mut(position) {
            *expect = self.expect();
        }

        let write = |number| {
            let name = self.name_in_batch(number);
            let value = if name.0.starts_with("many/") {
                Value::numbered(self.random.below(usize::MAX), self.random.below(40))
            } else {
                self.value()
            };
            (name, self.random.percent(70).then_some(value))
        };
        let writes = (0..count).map(write).collect();
        fitted(&self.caps, self.prefix_bytes, checks, writes)
    }

    /// Returns the name for a position in a batch. Most positions of a large batch get their own name,
    /// so that no later write hides a lost one.
    fn name_in_batch(&mut self, position: usize) -> Name {
        if position < 5 || self.random.percent(2) {
            return self.name();
        }
        Name(format!("many/{position:05}"))
    }
}

/// Returns a name with an ending, with further folders, or with up to `room` bytes.
fn extended(random: &mut Random, mut name: String, room: usize, depth_max: usize) -> String {
    match random.below(3) {
        0 => name.push_str(random.choose(&ENDINGS).copied().unwrap_or_default()),
        1 => name.push_str(&"/d".repeat(draw(random, depth_max))),
        _ => {
            name.push_str(if random.percent(50) { "/l" } else { "l" });
            let missing = draw(random, room).saturating_sub(name.len());
            name.extend((0..missing).filter_map(|_| random.choose(LETTERS)).map(|it| *it as char));
        }
    }
    name
}

/// Returns a batch within the storage's limit of bytes. Drops the checks and writes whose keys do not
/// fit, and shortens the values.
pub(super) fn fitted(
    caps: &Capabilities,
    prefix_bytes: usize,
    mut checks: Vec<(Name, Expect)>,
    mut writes: Vec<(Name, Option<Value>)>,
) -> Step {
    let mut room = caps.max_batch_bytes;
    let mut take_room = |Name(name): &Name| {
        room.checked_sub(prefix_bytes + name.len()).inspect(|rest| room = *rest).is_some()
    };
    writes.retain(|(name, _)| take_room(name));
    checks.retain(|(name, _)| take_room(name));

    // The last write of a key decides its value, so it keeps its length.
    for value in writes.iter_mut().rev().filter_map(|(_, value)| value.as_mut()) {
        value.length = value.length.min(room);
        room -= value.length;
    }
    Step::Apply { checks, writes }
}
