//! The position up to which a node has applied the Raft log.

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

/// Metadata of the Raft state machine: the last applied log entry, and all other state except keys
/// and values.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Position {
    /// ID of the last Raft log entry that the state machine has applied.
    #[prost(message, optional, tag = "1")]
    pub(crate) applied: Option<LogId>,
    #[prost(message, optional, tag = "2")]
    pub(crate) membership: Option<Membership>,
    /// ID of the Raft log entry that contains the cluster membership.
    #[prost(message, optional, tag = "3")]
    pub(crate) membership_log_id: Option<LogId>,
    /// ID of the snapshot import to which the staged entries belong, or 0 if there is none.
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
