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
    /// Deliberate bug in the HA model: the rule that the nodes or the services break.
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
    /// Time by which a renewal may ask for more than [`Model::grant`].
    pub(crate) growth: u8,
}

/// A deliberate violation of one rule of the HA protocol in the model. Each variant names the wrong
/// behavior.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Mistake {
    /// Deliberate bug: a node counts the deadline of its HA lock from the answer of `acquire`, not
    /// from the start of the call.
    DeadlineFromAnswer,
    /// A node writes its fencing token without checking the deadline of its HA lock.
    ClaimAfterDeadline,
    /// A node releases the HA lock and still answers requests.
    ReleaseWhileActive,
    /// Deliberate bug: a node uses the same owner ID each time it acquires the HA lock.
    SharedOwnerId,
    /// Deliberate bug: a node loads its state before its claim (fencing token) takes effect.
    LoadBeforeClaim,
    /// Deliberate bug: the store does not check the claim (fencing token) of a commit.
    ClaimUnchecked,
    /// Deliberate bug: the store checks a commit's claim (fencing token) first, and writes in a
    /// later step.
    CheckBeforeWrite,
    /// Deliberate bug: the HA lock becomes free before it expires, for example because a connection
    /// breaks.
    LockFreedEarly,
    /// Deliberate bug: a node acquires the HA lock again and stays active with its old state.
    ActivationKept,
    /// Deliberate bug: after a write with an unknown outcome, a node reloads its state but keeps
    /// its claim (fencing token).
    ClaimKept,
    /// Deliberate bug: after a write with an unknown outcome, a node replaces any claim (fencing
    /// token), not only its own.
    AnyClaimReplaced,
    /// Deliberate bug: a slow storage read from a node's previous active period fills the cache of
    /// the new period.
    CacheShared,
    /// Deliberate bug: a node that has become active again answers a request from its previous
    /// active period.
    RequestKept,
    /// Deliberate bug: a node answers a read from memory without checking its stored fencing token or
    /// the deadline of its HA lock.
    AnswerWithoutCheck,
    /// After its deadline, a node relies on a confirmation that began before the request.
    ConfirmedBeforeRead,
    /// A node relies on a long renewal, although a short one is still under way.
    LateRenewalIgnored,
    /// A node asks for a time to live that ends before its deadline.
    RenewalShortens,
}

/// Complete state of the HA model at one moment.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct World {
    now: u8,
    lock: Option<Lock>,
    /// The stored claim (fencing token): the content of the entry `core/activation`.
    claim: Option<Id>,
    /// The only value in the storage of the HA model. It counts the commits.
    value: u8,
    /// Highest stored value that any client in the HA model has seen.
    seen: u8,
    a: Node,
    b: Node,
    messages: Messages,
    used: EventCounts,
    violation: Option<Violation>,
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

/// ID of a lock owner or of a storage claim in the HA model: a node and a sequence number.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
struct Id {
    node: Name,
    number: u8,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct Node {
    phase: Phase,
    /// Time until which the node may answer requests from memory.
    deadline: u8,
    /// The model node's in-memory copy of the stored value, while the node is active.
    memory: u8,
    /// Number of acquisitions of the HA lock. The last one is the current owner ID.
    acquisitions: u8,
    /// Number of claims (fencing tokens) that the node has sent. The last one is its current claim.
    claims: u8,
    /// Number of the commit whose answer the model node waits for.
    commit: Option<u8>,
    read: Option<Read>,
    /// Whether the node has given up waiting for a renewal with the shortest time to live.
    has_unsettled_renewal: bool,
    /// Whether the node keeps a confirmation. Only [`Mistake::ConfirmedBeforeRead`] does so.
    is_confirmed: bool,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
enum Phase {
    #[default]
    Standby,
    /// The HA lock is acquired. The node does not know it yet.
    Acquired,
    /// The node holds the HA lock, and has read the stored claim (fencing token) that it must
    /// replace.
    ClaimRead(Option<Id>),
    /// The node is writing its claim (fencing token) to the store.
    Claiming,
    /// Phase in which the node's claim (fencing token) has taken effect, and the node must load its
    /// state.
    Claimed,
    Active,
    /// Phase in which the node answers no requests, because the outcome of a commit is unknown.
    InDoubt,
}

/// A client's read in the HA model. The node has taken the value from memory, but has not answered
/// yet.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Read {
    value: u8,
    /// Whether a client had already seen a newer value when this request began.
    is_old: bool,
}

/// A request to the lock or to the store in the HA model. It may take effect at any later time, or
/// never.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
enum Message {
    /// Request in the HA model to replace the stored claim (fencing token), if it is still the
    /// expected one.
    Claim {
        expected: Option<Id>,
        new: Id,
    },
    /// Request to increment the HA model's stored value, if the stored claim (fencing token) is
    /// still `claim`.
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
    /// A renewal for [`Model::grant`] whose answer the node never gets.
    Renewal {
        owner: Id,
    },
    Release {
        owner: Id,
    },
    /// A message that puts a value into a node's cache. Occurs only with the deliberate bug
    /// [`Mistake::CacheShared`].
    CacheFill {
        claim: Id,
        value: u8,
    },
}

/// Maximum number of messages in transit in the HA model. [`World::send`] fails if this limit is
/// too small.
const MESSAGES_MAX: usize = 8;

/// The messages in transit in the HA model. Their order is fixed, so that equal states are
/// recognized.
type Messages = [Option<Message>; MESSAGES_MAX];

/// Numbers of writes, reads and renewals so far in the HA model. [`Bounds`] limits them.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct EventCounts {
    writes: u8,
    reads: u8,
    renewals: u8,
}

/// A consistency violation in the HA model, which no client may ever see.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
enum Violation {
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

    /// Removes the HA model's messages in transit for which `keep` returns false.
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
