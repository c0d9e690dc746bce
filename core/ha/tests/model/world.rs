//! State of the model: two nodes, the lock, the store, and the requests under way between them.

mod history;
mod search;
mod steps;

pub(crate) use search::Search;

/// Parameters of a run of the HA model checker.
#[derive(Clone, Copy)]
pub(crate) struct Model {
    /// Time for which the HA lock excludes other nodes. With 0 it excludes nobody.
    pub(crate) grant: u8,
    pub(crate) bounds: Bounds,
    /// The rule that the nodes or the services break.
    pub(crate) mistake: Option<Mistake>,
}

/// Limits that keep the number of HA model states finite.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    /// Last point in time that the HA model explores.
    pub(crate) time: u8,
    /// Maximum number of times that each node acquires the HA lock.
    pub(crate) acquisitions: u8,
    /// Maximum number of claims (fencing tokens) that each node writes.
    pub(crate) claims: u8,
    pub(crate) writes: u8,
    pub(crate) reads: u8,
    pub(crate) renewals: u8,
}

/// A rule that is dropped, named by what happens instead.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Mistake {
    /// The deadline of a node counts from the answer of `acquire`, not from the start of the call.
    DeadlineFromAnswer,
    /// A node writes its fencing token without checking the deadline of its HA lock.
    ClaimAfterDeadline,
    /// A node releases the HA lock and still answers requests.
    ReleaseWhileActive,
    /// All acquisitions of a node have the same owner ID.
    SharedOwnerId,
    /// A node loads its state before its claim takes effect.
    LoadBeforeClaim,
    /// The store does not check the claim of a commit.
    ClaimUnchecked,
    /// The store checks the claim of a commit first and writes later.
    CheckBeforeWrite,
    /// The lock becomes free before its time, for example because a connection breaks.
    LockFreedEarly,
    /// A node acquires the lock again and continues its activation.
    ActivationKept,
    /// After an unknown outcome, a node loads its state again but keeps its claim.
    ClaimKept,
    /// After an unknown outcome, a node replaces any claim, not only its own.
    AnyClaimReplaced,
    /// A slow read from the store of an old activation fills the cache of a new one.
    CacheShared,
    /// A request of an old activation is answered by a new one.
    RequestKept,
    /// Injected bug: a node answers a read from memory without checking its stored fencing token or
    /// the deadline of its HA lock.
    AnswerWithoutLook,
}

/// Complete state of the HA model at one moment.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct World {
    now: u8,
    lock: Option<Lock>,
    /// Content of the entry `core/activation`.
    claim: Option<Id>,
    /// The only value in the storage of the HA model. It counts the commits.
    value: u8,
    /// Highest value that any client has seen.
    seen: u8,
    a: Node,
    b: Node,
    messages: Messages,
    used: Used,
    wrong: Option<Wrong>,
}

/// The HA lock as its service sees it. An expired lock keeps its owner until another one acquires
/// it.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Lock {
    owner: Id,
    until: u8,
}

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Name {
    A,
    B,
}

/// An owner ID of the lock or a claim: the first, second, … of a node.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Id {
    node: Name,
    number: u8,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct Node {
    phase: Phase,
    /// The node answers from memory only before this time.
    deadline: u8,
    /// The value in memory, while the node is active.
    memory: u8,
    /// Number of acquisitions of the HA lock. The last one is the current owner ID.
    acquisitions: u8,
    /// Number of claims (fencing tokens) that the node has sent. The last one is its current claim.
    claims: u8,
    /// Number of the commit whose answer the node waits for.
    commit: Option<u8>,
    read: Option<Read>,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
enum Phase {
    #[default]
    Standby,
    /// The HA lock is acquired. The node does not know it yet.
    Acquired,
    /// The node has the lock, and has read which claim it must replace.
    ClaimRead(Option<Id>),
    /// The node's claim (fencing token) is under way.
    Claiming,
    /// The node's claim (fencing token) has taken effect. It must load its state.
    Claimed,
    Active,
    /// The outcome of a commit is unknown. The node answers nothing.
    InDoubt,
}

/// A client's request that has taken its value from memory and is not answered yet.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Read {
    value: u8,
    /// Whether a client had already seen a newer value when this request began.
    is_old: bool,
}

/// A request to the lock or to the store. It may take effect at any later time, or never.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Message {
    /// Replaces a claim, if it is still the expected one.
    Claim {
        expected: Option<Id>,
        new: Id,
    },
    /// Replaces the value by the next one, if the claim is still `claim`.
    Commit {
        claim: Id,
        number: u8,
        based_on: u8,
    },
    /// A commit whose claim (fencing token) is already checked. Only [`Mistake::CheckBeforeWrite`]
    /// has this.
    CheckedCommit {
        claim: Id,
        number: u8,
        based_on: u8,
    },
    Release {
        owner: Id,
    },
    /// A value on its way to the cache of a node. Only [`Mistake::CacheShared`] has this.
    CacheFill {
        claim: Id,
        value: u8,
    },
}

/// Number of messages that can be under way at a time. [`World::send`] fails if it is too small.
const MESSAGES_MAX: usize = 8;

/// The messages under way, in a fixed order, so that equal states are recognized.
type Messages = [Option<Message>; MESSAGES_MAX];

/// Numbers of writes, reads and renewals so far, which the [`Bounds`] limit.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct Used {
    writes: u8,
    reads: u8,
    renewals: u8,
}

/// A result that no client may ever see.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
enum Wrong {
    StaleRead,
    LostUpdate,
}

impl World {
    fn node(&self, name: Name) -> &Node {
        match name {
            Name::A => &self.a,
            Name::B => &self.b,
        }
    }

    fn node_mut(&mut self, name: Name) -> &mut Node {
        match name {
            Name::A => &mut self.a,
            Name::B => &mut self.b,
        }
    }

    fn send(&mut self, message: Message) {
        let free = self.messages.iter_mut().find(|slot| slot.is_none());
        *free.expect("MESSAGES_MAX is too small") = Some(message);
        self.sort_messages();
    }

    fn remove(&mut self, message: Message) {
        if let Some(slot) = self.messages.iter_mut().find(|slot| **slot == Some(message)) {
            *slot = None;
        }
        self.sort_messages();
    }

    /// Removes the messages for which `keep` returns false.
    fn retain_messages(&mut self, keep: impl Fn(&Self, Message) -> bool) {
        let before = *self;
        for slot in &mut self.messages {
            *slot = slot.filter(|message| keep(&before, *message));
        }
        self.sort_messages();
    }

    fn sort_messages(&mut self) {
        self.messages.sort_unstable_by(|one, other| other.cmp(one));
    }
}
