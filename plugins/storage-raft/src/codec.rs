//! The encoding of log entries, votes and members, on disk and between nodes.
//!
//! All messages are Protocol Buffers, so that nodes of different versions understand each other:
//! fields can be added, and a field number never gets another meaning.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use bytes::Bytes;
use plugin_api::{Check, Version, Write};
use prost::{DecodeError, Message};

use crate::types::{self, NodeId, NodeInfo};

/// A command for the state machine, in encoded form. So it is encoded only once, and copying it is
/// cheap.
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Command(Bytes);

/// A decoded [`Command`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Change {
    /// Applies all writes if all checks hold.
    Apply { checks: Vec<Check>, writes: Vec<Write> },
    /// Stores entries of a snapshot that an operator restores, without showing them yet. The
    /// number distinguishes an import from earlier ones.
    Stage { import: u64, entries: Vec<(String, Bytes)> },
    /// Replaces all entries by those of an import. Fails if not exactly `entries` of them are staged,
    /// for example because another import has begun.
    Import { import: u64, entries: u64 },
    /// Deletes the staged entries of all imports.
    Discard,
}

#[derive(Clone, PartialEq, Message)]
struct CommandMessage {
    #[prost(enumeration = "CommandKind", tag = "1")]
    kind: i32,
    #[prost(message, repeated, tag = "2")]
    checks: Vec<CheckMessage>,
    #[prost(message, repeated, tag = "3")]
    writes: Vec<WriteMessage>,
    #[prost(uint64, tag = "4")]
    import: u64,
    #[prost(uint64, tag = "5")]
    entries: u64,
}

#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, prost::Enumeration)]
#[repr(i32)]
enum CommandKind {
    Apply = 0,
    Stage = 1,
    Import = 2,
    Discard = 3,
}

#[derive(Clone, PartialEq, Message)]
struct CheckMessage {
    #[prost(string, tag = "1")]
    key: String,
    /// Missing if the key must not exist.
    #[prost(bytes = "bytes", optional, tag = "2")]
    version: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct WriteMessage {
    #[prost(string, tag = "1")]
    key: String,
    /// Missing if the key is deleted.
    #[prost(bytes = "bytes", optional, tag = "2")]
    value: Option<Bytes>,
}

impl Command {
    /// Encodes a change.
    pub(crate) fn encode(change: Change) -> Self {
        let put = |(key, value)| WriteMessage { key, value: Some(value) };
        let message = match change {
            Change::Apply { checks, writes } => CommandMessage {
                kind: CommandKind::Apply.into(),
                checks: checks.into_iter().map(CheckMessage::from).collect(),
                writes: writes.into_iter().map(WriteMessage::from).collect(),
                ..CommandMessage::default()
            },
            Change::Stage { import, entries } => CommandMessage {
                kind: CommandKind::Stage.into(),
                writes: entries.into_iter().map(put).collect(),
                import,
                ..CommandMessage::default()
            },
            Change::Import { import, entries } => CommandMessage {
                kind: CommandKind::Import.into(),
                import,
                entries,
                ..CommandMessage::default()
            },
            Change::Discard => {
                CommandMessage { kind: CommandKind::Discard.into(), ..CommandMessage::default() }
            }
        };
        Self(message.encode_to_vec().into())
    }

    /// Returns the size of the encoded change.
    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// Decodes the change. The values share the memory of the command.
    pub(crate) fn decode(&self) -> Result<Change, DecodeError> {
        let CommandMessage { kind, checks, writes, import, entries } =
            CommandMessage::decode(self.0.clone())?;
        let entry = |write: WriteMessage| (write.key, write.value.unwrap_or_default());
        Ok(match CommandKind::try_from(kind) {
            Ok(CommandKind::Apply) => Change::Apply {
                checks: checks.into_iter().map(Check::from).collect(),
                writes: writes.into_iter().map(Write::from).collect(),
            },
            Ok(CommandKind::Stage) => {
                Change::Stage { import, entries: writes.into_iter().map(entry).collect() }
            }
            Ok(CommandKind::Import) => Change::Import { import, entries },
            Ok(CommandKind::Discard) => Change::Discard,
            Err(_) => {
                #[expect(deprecated, reason = "prost has no other way to create this error")]
                return Err(DecodeError::new(format!("unknown kind of command: {kind}")));
            }
        })
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({} bytes)", self.0.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl From<Check> for CheckMessage {
    fn from(check: Check) -> Self {
        match check {
            Check::Absent(key) => Self { key, version: None },
            Check::VersionIs(key, version) => {
                Self { key, version: Some(Bytes::copy_from_slice(version.as_bytes())) }
            }
        }
    }
}

impl From<CheckMessage> for Check {
    fn from(CheckMessage { key, version }: CheckMessage) -> Self {
        match version {
            None => Self::Absent(key),
            // A version that is too long belongs to no entry, like an empty one.
            Some(bytes) => Self::VersionIs(key, Version::new(&bytes).unwrap_or(Version::NONE)),
        }
    }
}

impl From<Write> for WriteMessage {
    fn from(write: Write) -> Self {
        match write {
            Write::Put(key, value) => Self { key, value: Some(value) },
            Write::Delete(key) => Self { key, value: None },
        }
    }
}

impl From<WriteMessage> for Write {
    fn from(WriteMessage { key, value }: WriteMessage) -> Self {
        match value {
            Some(value) => Self::Put(key, value),
            None => Self::Delete(key),
        }
    }
}

/// Term and index of a log entry.
#[derive(Clone, Copy, Eq, PartialEq, Message)]
pub(crate) struct LogId {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
}

impl From<types::LogId> for LogId {
    fn from(id: types::LogId) -> Self {
        Self { term: *id.leader_id, index: id.index }
    }
}

impl From<LogId> for types::LogId {
    fn from(id: LogId) -> Self {
        Self::new_term_index(id.term, id.index)
    }
}

/// The vote of a node, or the leadership of a node.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Vote {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(string, tag = "2")]
    pub(crate) node: String,
    #[prost(bool, tag = "3")]
    pub(crate) committed: bool,
}

impl From<types::Vote> for Vote {
    fn from(vote: types::Vote) -> Self {
        let types::Vote { leader_id, committed } = vote;
        Self { term: leader_id.term, node: leader_id.voted_for.to_string(), committed }
    }
}

impl From<Vote> for types::Vote {
    fn from(Vote { term, node, committed }: Vote) -> Self {
        match committed {
            true => Self::new_committed(term, NodeId::new(node)),
            false => Self::new(term, NodeId::new(node)),
        }
    }
}

/// A log entry. An entry without command and membership marks the begin of a term.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) command: Option<Bytes>,
    #[prost(message, optional, tag = "4")]
    pub(crate) membership: Option<Membership>,
}

impl From<types::Entry> for Entry {
    fn from(entry: types::Entry) -> Self {
        let LogId { term, index } = entry.log_id.into();
        let (command, membership) = match entry.payload {
            types::Payload::Blank => (None, None),
            types::Payload::Normal(Command(bytes)) => (Some(bytes), None),
            types::Payload::Membership(membership) => (None, Some(membership.into())),
        };
        Self { term, index, command, membership }
    }
}

impl From<Entry> for types::Entry {
    fn from(Entry { term, index, command, membership }: Entry) -> Self {
        let payload = match (command, membership) {
            (Some(bytes), _) => types::Payload::Normal(Command(bytes)),
            (None, Some(membership)) => types::Payload::Membership(membership.into()),
            (None, None) => types::Payload::Blank,
        };
        Self { log_id: LogId { term, index }.into(), payload }
    }
}

/// The members of a cluster. While the voters change, there are two groups of them.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Membership {
    #[prost(message, repeated, tag = "1")]
    pub(crate) voters: Vec<Voters>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) members: Vec<Member>,
}

/// IDs of nodes whose majority decides.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Voters {
    #[prost(string, repeated, tag = "1")]
    pub(crate) ids: Vec<String>,
}

/// A member of a cluster.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Member {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    #[prost(bool, tag = "4")]
    pub(crate) is_non_voter: bool,
}

impl From<types::Membership> for Membership {
    fn from(membership: types::Membership) -> Self {
        let voters = membership.get_joint_config().iter();
        let ids = |group: &BTreeSet<NodeId>| group.iter().map(|id| id.to_string()).collect();
        let member = |(id, info): (&NodeId, &NodeInfo)| Member {
            id: id.to_string(),
            address: info.address.clone(),
            name: info.name.clone(),
            is_non_voter: info.is_non_voter,
        };
        Self {
            voters: voters.map(|group| Voters { ids: ids(group) }).collect(),
            members: membership.nodes().map(member).collect(),
        }
    }
}

impl From<Membership> for types::Membership {
    /// An invalid membership, which only a bug can write, becomes an empty one.
    fn from(Membership { voters, members }: Membership) -> Self {
        let voters: Vec<BTreeSet<_>> = voters
            .into_iter()
            .map(|group| group.ids.into_iter().map(NodeId::new).collect())
            .collect();
        let nodes: BTreeMap<_, _> = members
            .into_iter()
            .map(|Member { id, address, name, is_non_voter }| {
                (NodeId::new(id), NodeInfo { name, address, is_non_voter })
            })
            .collect();
        Self::new(voters, nodes).unwrap_or_default()
    }
}
