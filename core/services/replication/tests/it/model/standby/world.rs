//! State of the model of standby reads: the storage, the active node, the standby and one request.
//!
//! An *index* counts the commits in the order of the storage. A *position* counts them in the order in
//! which they finish on the active node. A value is the index of the commit that has written it.

/// A set of keys or commits, with one bit for each.
pub(super) type Set = u8;

pub(super) const TOKEN: usize = 0;
pub(super) const SECRET: usize = 1;
pub(super) const ONLY_SECRET: Set = 1 << SECRET;
pub(super) const BOTH: Set = 1 << TOKEN | ONLY_SECRET;
/// The keys that each commit writes.
const WRITES: [Set; 3] = [BOTH, ONLY_SECRET, 1 << TOKEN];

#[derive(Clone, Copy, Default, Eq, Hash, PartialEq)]
pub(super) struct World {
    /// Number of commits that the active node has begun.
    pub(super) sent: u8,
    pub(super) stored: Order,
    pub(super) finished: Order,
    /// Index that a read on the active node sees. A Raft leader can apply a commit after a follower.
    pub(super) leader: u8,
    /// Index of the standby's own copy.
    pub(super) copy: u8,
    /// Index that every later read must see.
    pub(super) floor: u8,
    pub(super) activation: Activation,
    /// Position up to which the standby has invalidated its cache.
    pub(super) invalidated: u8,
    /// Position that new requests note.
    pub(super) position: u8,
    /// The last position that the standby has heard of, and the index that its copy needs for it.
    pub(super) known: (u8, u8),
    pub(super) cache: [Option<u8>; 2],
    pub(super) request: Option<Request>,
    pub(super) call: Option<Call>,
}

/// A sequence of different commits.
#[derive(Clone, Copy, Default, Eq, Hash, PartialEq)]
pub(super) struct Order {
    commits: [u8; 3],
    pub(super) length: u8,
}

/// The activation that the standby calls. After its end, another one makes the commits.
#[derive(Clone, Copy, Default, Eq, Hash, PartialEq)]
pub(super) enum Activation {
    #[default]
    Running,
    Ended,
    /// The node has lost its lease, but still answers with what it knew then.
    Unaware(ChangedKeys),
}

/// The answer of the active node to a call.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
pub(super) struct ChangedKeys {
    pub(super) position: u8,
    /// Keys of the running commits.
    pub(super) running: Set,
    /// Index of the active node's storage.
    pub(super) progress: u8,
}

#[derive(Clone, Copy, Eq, Hash, PartialEq)]
pub(super) struct Call {
    pub(super) stage: CallStage,
    /// Whether the request was waiting when the call was sent.
    pub(super) has_waiter: bool,
}

#[derive(Clone, Copy, Eq, Hash, PartialEq)]
pub(super) enum CallStage {
    Sent,
    /// The active node has read its index, but not the keys. Only one mistake has this stage.
    HasProgress(u8),
    Answered(ChangedKeys),
}

/// One attempt of a client's request on the standby.
#[derive(Clone, Copy, Default, Eq, Hash, PartialEq)]
pub(super) struct Request {
    /// The keys that the request needs.
    pub(super) keys: Set,
    /// The standby's position at the start.
    pub(super) start: u8,
    /// The floor at the start.
    pub(super) floor: u8,
    pub(super) values: [Option<u8>; 2],
    /// The key whose value the request has read from the copy, and is about to add to the cache.
    pub(super) fill: Option<u8>,
    pub(super) is_confirmed: bool,
}

impl Order {
    pub(super) fn push(&mut self, commit: u8) {
        self.commits[usize::from(self.length)] = commit;
        self.length += 1;
    }

    /// Returns the number of commits up to this one, if the sequence has it.
    pub(super) fn place(self, commit: u8) -> Option<u8> {
        (1..=self.length).find(|place| self.commits[usize::from(place - 1)] == commit)
    }

    /// Returns the keys of the commits after the place `after`, up to the place `until`.
    pub(super) fn keys(self, after: u8, until: u8) -> Set {
        let commits = (after..until).map(|place| self.commits[usize::from(place)]);
        commits.fold(0, |keys, commit| keys | WRITES[usize::from(commit)])
    }
}

impl World {
    /// Returns the value that a key has at an index.
    pub(super) fn value(&self, key: usize, index: u8) -> u8 {
        (1..=index).rfind(|index| self.stored.keys(index - 1, *index) & 1 << key != 0).unwrap_or(0)
    }

    pub(super) fn changed_keys(&self) -> ChangedKeys {
        let running = (0..self.sent).filter(|commit| self.finished.place(*commit).is_none());
        let running = running.fold(0, |keys, commit| keys | WRITES[usize::from(commit)]);
        ChangedKeys { position: self.finished.length, running, progress: self.leader }
    }
}

impl Request {
    /// Returns the next key that the request must read.
    pub(super) fn missing(self) -> Option<usize> {
        (TOKEN..=SECRET).find(|key| self.keys & 1 << key != 0 && self.values[*key].is_none())
    }

    pub(super) fn has_read(self) -> bool {
        self.missing().is_none() && self.fill.is_none()
    }
}
