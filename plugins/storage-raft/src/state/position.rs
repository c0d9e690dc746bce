//! The position up to which a node has applied the log.

use prost::Message;
use redb::{ReadableTable, TableDefinition, WriteTransaction};

use super::StateError;
use crate::{
    codec::{LogId, Membership},
    types::{SnapshotMeta, StoredMembership},
};

/// Database table that stores the state machine's [`Position`]. It has only one entry.
pub(super) const POSITION: TableDefinition<'static, (), &'static [u8]> =
    TableDefinition::new("position");

/// The last applied log entry, and all other state of a node except its keys and values.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Position {
    /// ID of the last log entry whose changes the state contains.
    #[prost(message, optional, tag = "1")]
    pub(crate) applied: Option<LogId>,
    #[prost(message, optional, tag = "2")]
    pub(crate) membership: Option<Membership>,
    /// The Raft log entry with the membership.
    #[prost(message, optional, tag = "3")]
    pub(crate) membership_log_id: Option<LogId>,
    /// The import to which the staged entries belong, or 0.
    #[prost(uint64, tag = "4")]
    pub(crate) import: u64,
}

impl Position {
    pub(super) fn load(table: &impl ReadableTable<(), &'static [u8]>) -> Result<Self, StateError> {
        match table.get(())? {
            Some(stored) => Self::decode(stored.value()).map_err(|error| {
                StateError::Damaged(format!("the stored log position is invalid: {error}"))
            }),
            None => Ok(Self::default()),
        }
    }

    pub(crate) fn store(&self, write: &WriteTransaction) -> Result<(), StateError> {
        write.open_table(POSITION)?.insert((), self.encode_to_vec().as_slice())?;
        Ok(())
    }
}

impl From<Position> for SnapshotMeta {
    fn from(position: Position) -> Self {
        let membership = position.membership.map(Into::into).unwrap_or_default();
        Self {
            last_log_id: position.applied.map(Into::into),
            last_membership: StoredMembership::new(
                position.membership_log_id.map(Into::into),
                membership,
            ),
        }
    }
}
