//! Read-only view of the Raft state machine at a checkpoint.

use std::{collections::BTreeMap, mem, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::EntryStream;
use redb::{Database, ReadTransaction, ReadableTable};
use tokio::sync::mpsc::Receiver;

use super::{
    ENTRIES, Position, ReadFailure, Record, State, StateError, Table, blocking, blocking_stream,
    changes::Changes,
    record::{self, Decoded},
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

        let mut batch = Vec::new();
        let mut bytes = 0;
        for entry in table.iter()? {
            let (key, stored) = entry?;
            let Decoded { version, value } = record::decode(key.value(), stored.value())?;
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

/// Keys and values that an export sends at once. An empty batch marks the end of the export.
type Batch = Vec<(String, Bytes)>;

/// The last checkpoint and a copy of all later changes. Together they are the current entries.
struct CurrentEntries {
    view: View,
    changes: Changes,
}

/// The storage entries for an operator's snapshot.
struct Export(Receiver<Result<Batch, StateError>>);

impl State {
    /// Returns a stream of all current storage entries, for an operator's snapshot. Writes nothing.
    pub(crate) async fn export(&self) -> Result<impl EntryStream + use<>, StateError> {
        let state = self.clone();
        let entries = blocking(move || state.current_entries()).await?;
        Ok(Export(blocking_stream(move |send| entries.send_all(send))))
    }

    fn current_entries(&self) -> Result<CurrentEntries, StateError> {
        // No checkpoint may end between the copy of the changes and the creation of the view.
        let _saving = self.0.saving.lock();
        let unsaved = self.0.unsaved.read();

        let mut changes = Changes::clone(&unsaved.saving);
        changes.extend(unsaved.recent.clone());
        Ok(CurrentEntries { view: self.view()?, changes })
    }
}

impl CurrentEntries {
    /// Sends all entries in the order of their keys, and then the empty batch.
    fn send_all(self, send: &dyn Fn(Batch) -> Result<(), StateError>) -> Result<(), StateError> {
        let Self { view, mut changes } = self;
        view.batches(ENTRIES, |records| {
            // Each batch is merged with the changes up to its last key. `end` is the smallest key
            // after that one: the last key with a zero byte appended.
            let end = records.last().map(|last| format!("{}\0", last.key)).unwrap_or_default();
            let later = changes.split_off(&end);
            let changes_in_batch = mem::replace(&mut changes, later);
            send_changed(records, changes_in_batch, send)
        })?;

        // The remaining changes come after the last saved key.
        send_changed(Vec::new(), changes, send)?;
        send(Vec::new())
    }
}

/// Applies changes to saved entries, and sends the result in batches that are never empty.
fn send_changed(
    saved: Vec<Record>,
    changes: Changes,
    send: &dyn Fn(Batch) -> Result<(), StateError>,
) -> Result<(), StateError> {
    let mut entries: BTreeMap<_, _> =
        saved.into_iter().map(|record| (record.key, record.value)).collect();
    for (key, change) in changes {
        match change {
            Some(written) => entries.insert(key, written.value),
            None => entries.remove(&key),
        };
    }

    let mut batch = Vec::new();
    let mut bytes = 0;
    for (key, value) in entries {
        bytes += key.len() + value.len();
        batch.push((key, value));
        if bytes >= BATCH_BYTES {
            send(mem::take(&mut batch))?;
            bytes = 0;
        }
    }

    if batch.is_empty() { Ok(()) } else { send(batch) }
}

#[async_trait]
impl EntryStream for Export {
    async fn next(&mut self) -> plugin_api::Result<Batch> {
        // Without the empty batch at its end, the stream is incomplete.
        Ok(self.0.recv().await.unwrap_or(Err(StateError::Interrupted))?)
    }
}
