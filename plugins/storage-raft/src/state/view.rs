//! Read-only view of the Raft state machine at a checkpoint.

use std::{mem, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::EntryStream;
use redb::{Database, ReadTransaction, ReadableTable};
use tokio::sync::mpsc::Receiver;

use super::{
    ENTRIES, Position, ReadFailure, Record, State, StateError, Table, blocking_stream, record,
};

/// Size in bytes of the storage keys and values that [`View::batches`] returns at once.
const BATCH_BYTES: usize = 1 << 20;

/// A view of the Raft state machine at a checkpoint. Later writes do not change it, and do not wait
/// for it. The database cannot reuse the pages of a view, so an old view makes its file grow.
pub(crate) struct View {
    pub(crate) position: Position,
    pub(super) read: ReadTransaction,
    pub(super) read_failure: ReadFailure,
    /// Reference that keeps the database open, because reads fail after it is closed.
    pub(super) _db: Arc<Database>,
}

impl View {
    /// Passes all entries of a state database table to `handle` in batches, in the order of their
    /// keys.
    pub(crate) fn batches(
        &self,
        table: Table,
        handle: impl FnMut(Vec<Record>) -> Result<(), StateError>,
    ) -> Result<(), StateError> {
        let read = || self.read_batches(table, handle);
        self.read_failure.watch(format_args!("the entries for a snapshot"), read)
    }

    fn read_batches(
        &self,
        table: Table,
        mut handle: impl FnMut(Vec<Record>) -> Result<(), StateError>,
    ) -> Result<(), StateError> {
        let table = self.read.open_table(table)?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for entry in table.iter()? {
            let (key, stored) = entry?;
            let (version, value) = record::decode(key.value(), stored.value())?;
            bytes += key.value().len() + value.len();
            let value = Bytes::copy_from_slice(value);
            batch.push(Record { key: key.value().to_owned(), version, value });
            if bytes >= BATCH_BYTES {
                handle(mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        if batch.is_empty() { Ok(()) } else { handle(batch) }
    }
}

/// The storage entries for an operator's snapshot.
struct Export(Receiver<Result<Vec<(String, Bytes)>, StateError>>);

impl State {
    /// Returns a stream of all current storage entries, for an operator's snapshot.
    pub(crate) async fn export(&self) -> Result<impl EntryStream + use<>, StateError> {
        let view = self.checkpoint_async().await?;
        Ok(Export(blocking_stream(move |send| {
            view.batches(ENTRIES, |records| {
                send(records.into_iter().map(|record| (record.key, record.value)).collect())
            })?;
            send(Vec::new())
        })))
    }
}

#[async_trait]
impl EntryStream for Export {
    async fn next(&mut self) -> plugin_api::Result<Vec<(String, Bytes)>> {
        // Without the empty batch at its end, the stream is incomplete.
        Ok(self.0.recv().await.unwrap_or(Err(StateError::Interrupted))?)
    }
}
