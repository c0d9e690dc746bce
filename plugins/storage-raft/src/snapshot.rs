//! Snapshots between nodes, as a sequence of messages.
//!
//! The first message has the position in the log. The following messages have the entries in the
//! order of their keys. The last message has the number of entries and a checksum of all messages
//! before it. The receiver stores the entries in tables of their own, and [`State::install`] then
//! replaces the present entries by them in one transaction. So a crash leaves either the old or the
//! new state.

use std::{ops::Bound, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use crc32fast::Hasher;
use plugin_api::MessageReceiver;
use prost::Message;
use redb::{CursorError, Durability};
use tokio::{
    sync::{OwnedMutexGuard, mpsc::Receiver},
    time::timeout,
};

use crate::{
    state::{
        ENTRIES, Position, RECEIVED, RECEIVED_STAGED, Record, STAGED, State, StateError, View,
        blocking, blocking_stream, clear, record,
    },
    types::{LeaderTerm, Membership},
};

#[cfg(test)]
mod tests;

/// Maximum wait for the next message before a snapshot transfer fails.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of snapshot messages after which the received entries are synced to disk.
const MESSAGES_PER_SYNC: u64 = 64;

/// A snapshot as openraft handles it.
pub(crate) type Snapshot = openraft::Snapshot<LeaderTerm, Membership, SnapshotData>;

/// The content of a Raft snapshot, either local or received from another node.
pub(crate) enum SnapshotData {
    /// A local snapshot: this node's Raft state machine at a checkpoint.
    Local(View),
    /// A Raft snapshot that was received from another node and is not installed yet.
    Received(ReceivedSnapshot),
}

/// A complete snapshot of another Raft node.
pub(crate) struct ReceivedSnapshot {
    position: Position,
    /// Lock guard that keeps another snapshot transfer from replacing the received entries.
    _receiving: OwnedMutexGuard<()>,
}

/// Stream of the encoded messages that transfer a Raft snapshot.
pub(crate) struct Messages(Receiver<Result<Bytes, StateError>>);

#[derive(Clone, Eq, PartialEq, Message)]
struct SnapshotMessage {
    /// Position of the snapshot in the Raft log. Only the first message has it.
    #[prost(message, optional, tag = "1")]
    position: Option<Position>,
    /// Whether the storage entries in this message belong to a snapshot that an operator is still
    /// restoring.
    #[prost(bool, tag = "2")]
    staged: bool,
    #[prost(message, repeated, tag = "3")]
    records: Vec<Record>,
    /// Entry count and checksum of the snapshot. Only the last message has them.
    #[prost(message, optional, tag = "4")]
    end: Option<End>,
}

#[derive(Clone, Copy, Eq, PartialEq, Message)]
struct End {
    #[prost(uint64, tag = "1")]
    records: u64,
    /// CRC-32 of all earlier messages of the snapshot transfer.
    #[prost(fixed32, tag = "2")]
    checksum: u32,
}

/// The entry count and the checksum of the messages that were sent or received so far.
#[derive(Default)]
struct Totals {
    records: u64,
    checksum: Hasher,
}

impl Totals {
    /// Adds an encoded message that contains this number of entries.
    fn add(&mut self, message: &[u8], records: usize) {
        self.records += records as u64;
        self.checksum.update(message);
    }

    fn into_end(self) -> End {
        End { records: self.records, checksum: self.checksum.finalize() }
    }
}

/// Sends the messages of a snapshot, and computes the totals for its last message.
struct SnapshotSender<'a> {
    send: &'a dyn Fn(Bytes) -> Result<(), StateError>,
    totals: Totals,
}

impl SnapshotSender<'_> {
    fn send(&mut self, message: &SnapshotMessage) -> Result<(), StateError> {
        let bytes = Bytes::from(message.encode_to_vec());
        self.totals.add(&bytes, message.records.len());
        (self.send)(bytes)
    }

    fn send_end(self) -> Result<(), StateError> {
        let end = Some(self.totals.into_end());
        let message = SnapshotMessage { end, ..SnapshotMessage::default() };
        (self.send)(message.encode_to_vec().into())
    }
}

impl SnapshotData {
    /// Converts the snapshot data to an openraft snapshot with its metadata.
    pub(crate) fn into_snapshot(self) -> Snapshot {
        let position = match &self {
            Self::Local(view) => &view.position,
            Self::Received(received) => &received.position,
        };
        Snapshot { meta: position.clone().into(), snapshot: self }
    }
}

impl View {
    /// Returns the messages that transfer this Raft snapshot to another node.
    pub(crate) fn messages(self) -> Messages {
        Messages(blocking_stream(move |send| {
            let mut sender = SnapshotSender { send, totals: Totals::default() };

            let position = Some(self.position.clone());
            sender.send(&SnapshotMessage { position, ..SnapshotMessage::default() })?;

            // The entries of an unfinished import belong to the state too, because a later log
            // entry may make them current.
            for (table, staged) in [(ENTRIES, false), (STAGED, true)] {
                self.batches(table, |records| {
                    sender.send(&SnapshotMessage { staged, records, ..SnapshotMessage::default() })
                })?;
            }

            sender.send_end()
        }))
    }
}

#[async_trait]
impl MessageReceiver for Messages {
    async fn receive(&mut self) -> plugin_api::Result<Option<Bytes>> {
        Ok(self.0.recv().await.transpose()?)
    }
}

impl State {
    /// Receives a snapshot, and makes sure that it is complete. The present state does not change.
    pub(crate) async fn receive(
        &self,
        messages: &mut dyn MessageReceiver,
    ) -> Result<ReceivedSnapshot, StateError> {
        let _receiving = self.lock_receiving().await;
        let mut totals = Totals::default();
        let mut first_position = None;

        for number in 0.. {
            let bytes = match timeout(MESSAGE_TIMEOUT, messages.receive()).await {
                Ok(Ok(Some(bytes))) => bytes,
                Ok(Ok(None)) => return Err(unusable("it is incomplete")),
                Ok(Err(error)) => return Err(unusable(error)),
                Err(_) => return Err(unusable("no message has arrived for 30 seconds")),
            };
            let SnapshotMessage { position, staged, records, end } =
                SnapshotMessage::decode(bytes.clone()).map_err(unusable)?;

            if let Some(end) = end {
                let is_complete = end == totals.into_end();
                return match first_position {
                    Some(position) if is_complete => Ok(ReceivedSnapshot { position, _receiving }),
                    _ => Err(unusable("its checksum is wrong")),
                };
            }

            totals.add(&bytes, records.len());
            first_position = first_position.or(position);
            let state = self.clone();
            blocking(move || state.store_received(number, staged, &records)).await?;
        }
        Err(unusable("it is too long"))
    }

    /// Stores the entries of the received snapshot message with this number.
    fn store_received(
        &self,
        number: u64,
        staged: bool,
        records: &[Record],
    ) -> Result<(), StateError> {
        let is_sync_due = number % MESSAGES_PER_SYNC == MESSAGES_PER_SYNC - 1;
        let durability = if is_sync_due { Durability::Immediate } else { Durability::None };

        self.write_with(durability, |write| {
            // An earlier transfer may have left entries.
            if number == 0 {
                clear(write, RECEIVED)?;
                clear(write, RECEIVED_STAGED)?;
            }

            // The entries arrive in the order of their keys, so each one goes to the table's end.
            let mut table = write.open_table(if staged { RECEIVED_STAGED } else { RECEIVED })?;
            let mut end = table.upper_bound_mut(Bound::<&str>::Unbounded)?;
            for Record { key, version, value } in records {
                let value = record::encode(key, *version, value);
                end.insert_before(key.as_str(), value.as_slice()).map_err(|error| match error {
                    CursorError::Storage(error) => error.into(),
                    _ => unusable("its entries are not in order"),
                })?;
            }
            Ok(end.close()?)
        })
    }

    /// Replaces the contents of the Raft state machine with a received snapshot, and makes them
    /// durable.
    pub(crate) fn install(&self, received: ReceivedSnapshot) -> Result<(), StateError> {
        self.install_received(received.position)
    }
}

fn unusable(reason: impl ToString) -> StateError {
    StateError::Snapshot(reason.to_string())
}
