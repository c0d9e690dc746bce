//! Prints the steps of the HA model as numbered sentences.

use std::fmt;

use super::{Id, Name, Violation};

/// A step from one state of the HA model to the next.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Tick { now: u8 },
    AcquireLock { node: Name, until: u8 },
    RenewLock { node: Name, until: u8 },
    SendRenewal { owner: Id },
    RenewalTakesEffect { owner: Id, until: u8 },
    ReadClaim { node: Name, found: Option<Id>, deadline: u8 },
    SendClaim { expected: Option<Id>, new: Id },
    ClaimTakesEffect { new: Id },
    LoadState { node: Name, value: u8 },
    SendCommit { claim: Id, value: u8 },
    CommitTakesEffect { claim: Id, value: u8, answer: CommitReply },
    CommitTimesOut { node: Name },
    BeginRead { node: Name, value: u8, seen: u8 },
    AnswerRead { node: Name, value: u8 },
    Crash { node: Name },
    Resign { node: Name },
    ReleaseTakesEffect { owner: Id },
    // Steps that only a mistake makes possible.
    LoseLock,
    ConfirmEarly { node: Name },
    AcquireLockAgain { node: Name, until: u8 },
    ReleaseWhileActive { node: Name },
    ReloadUnderOldClaim { node: Name, value: u8 },
    ClaimIsChecked { claim: Id },
    BeginCacheFill { node: Name, value: u8 },
    CacheFillEnds { node: Name, value: u8 },
}

/// Whether the storage's reply to a commit arrives in time, arrives late, or is lost.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum CommitReply {
    Arrives,
    IsLost,
    /// The node has stopped waiting for the reply.
    IsLate,
}

/// The steps of the HA model that lead to a wrong result.
pub(crate) struct History {
    pub(super) steps: Vec<Step>,
    pub(super) violation: Violation,
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.violation {
            Violation::StaleRead => "a client reads an old value",
            Violation::LostUpdate => "a commit overwrites a value that its node has not seen",
        })?;
        for (index, step) in self.steps.iter().enumerate() {
            write!(f, "\n{:4}. {step}.", index + 1)?;
        }
        writeln!(f)
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |claim: &Option<Id>| claim.map_or("none".to_owned(), |claim| claim.to_string());
        match self {
            Self::Tick { now } => write!(f, "The time is {now}"),
            Self::AcquireLock { node, until } => {
                write!(f, "{node} acquires the lock until {until}; the answer is under way")
            }
            Self::RenewLock { node, until } => write!(f, "{node} renews the lock until {until}"),
            Self::SendRenewal { owner } => write!(f, "A short renewal of {owner} times out"),
            Self::RenewalTakesEffect { owner, until } => {
                write!(f, "The late renewal of {owner} lets the lock expire at {until}")
            }
            Self::ConfirmEarly { node } => write!(f, "{node} confirms that it is still active"),
            Self::ReadClaim { node, found, deadline } => {
                let found = shown(found);
                write!(
                    f,
                    "{node} learns of its lock (deadline {deadline}) and reads the claim: {found}"
                )
            }
            Self::SendClaim { expected, new } => {
                write!(f, "{} sends its claim {new}, to replace {}", new.node, shown(expected))
            }
            Self::ClaimTakesEffect { new } => write!(f, "The claim {new} takes effect"),
            Self::LoadState { node, value } => {
                write!(f, "{node} loads the value {value} and becomes active")
            }
            Self::SendCommit { claim, value } => {
                write!(
                    f,
                    "{} sends a commit of the value {value} under the claim {claim}",
                    claim.node
                )
            }
            Self::CommitTakesEffect { claim, value, answer } => {
                let answer = match answer {
                    CommitReply::Arrives => "the client learns of it",
                    CommitReply::IsLost => "the answer is lost",
                    CommitReply::IsLate => "nobody waits for the answer",
                };
                write!(
                    f,
                    "The commit of {} takes effect: the value is {value}; {answer}",
                    claim.node
                )
            }
            Self::CommitTimesOut { node } => write!(f, "The commit of {node} times out"),
            Self::BeginRead { node, value, seen } => {
                write!(f, "{node} reads {value} from memory for a client; clients have seen {seen}")
            }
            Self::AnswerRead { node, value } => write!(f, "{node} answers the client: {value}"),
            Self::Crash { node } => write!(f, "{node} crashes and restarts"),
            Self::Resign { node } => write!(f, "{node} stops answering and releases the lock"),
            Self::ReleaseTakesEffect { owner } => {
                write!(f, "The release by {} takes effect", owner.node)
            }
            Self::LoseLock => write!(f, "The lock becomes free before its time"),
            Self::AcquireLockAgain { node, until } => {
                write!(f, "{node} acquires the lock again until {until} and stays active")
            }
            Self::ReleaseWhileActive { node } => {
                write!(f, "{node} releases the lock and stays active")
            }
            Self::ReloadUnderOldClaim { node, value } => {
                write!(f, "{node} loads the value {value} again and keeps its claim")
            }
            Self::ClaimIsChecked { claim } => {
                write!(f, "The store checks the claim {claim} of a commit, and will write later")
            }
            Self::BeginCacheFill { node, value } => {
                write!(f, "{node} reads {value} from the store for its cache; the answer is slow")
            }
            Self::CacheFillEnds { node, value } => {
                write!(f, "The slow answer {value} arrives in the cache of {node}")
            }
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::A => "A",
            Self::B => "B",
        })
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.node, self.number)
    }
}
