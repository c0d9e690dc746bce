//! Commands for the Raft state machine. Their encoding follows the rules in `codec.rs`.

use std::fmt;

use bytes::Bytes;
use plugin_api::{Check, Version, Write};
use prost::{DecodeError, Message};

/// A command for the Raft state machine, in encoded form. So it is encoded only once, and copying
/// it is cheap.
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Command(pub(crate) Bytes);

/// A change of the Raft state machine: the decoded form of a [`Command`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Change {
    /// Raft command that applies all writes if all checks hold.
    Apply { checks: Vec<Check>, writes: Vec<Write> },
    /// Stores entries of a snapshot that an operator restores, but keeps them invisible to readers.
    /// `import` distinguishes this import from earlier ones.
    Stage { import: u64, entries: Vec<(String, Bytes)> },
    /// Replaces all storage entries by those of a snapshot import. Fails if not exactly `entries`
    /// of them are staged, for example because another import has begun.
    Import { import: u64, entries: u64 },
    /// Raft command that deletes the staged entries of all snapshot imports.
    Discard,
}

/// The encoding of a [`Change`]. `kind` says which of the other fields are used.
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
    /// Expected version of the storage key. Missing if the key must not exist.
    #[prost(bytes = "bytes", optional, tag = "2")]
    version: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct WriteMessage {
    #[prost(string, tag = "1")]
    key: String,
    /// New value of the storage key. Missing if the key is deleted.
    #[prost(bytes = "bytes", optional, tag = "2")]
    value: Option<Bytes>,
}

impl Command {
    /// Encodes a change. The entries of [`Change::Stage`] are encoded as writes.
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

    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// Decodes the Raft command. The values share the memory of the command.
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
            // A version that is too long cannot match any entry. Neither can `Version::NONE`, so
            // the check fails.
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
