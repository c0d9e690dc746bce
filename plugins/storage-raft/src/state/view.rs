//! Read-only view of the Raft state machine at a checkpoint.

use std::{collections::BTreeMap, mem, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::EntryStream;
use redb::{Database, ReadTransaction, ReadableTable};
use tokio::sync::mpsc::Receiver;

use super::{
    ENTRIES, Position, ReadFailure, Record, State, StateError, Table, blocking, blocking_stream,
    changes::Changes, record,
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
    /// Returns a stream of all current storage entries, for an operator's snapshot. Writes nothing.
    pub(crate) async fn export(&self) -> Result<impl EntryStream + use<>, StateError> {
        let state = self.clone();
        let (view, mut changes) = blocking(move || state.view_with_changes()).await?;
        Ok(Export(blocking_stream(move |send| {
            view.batches(ENTRIES, |records| {
                let end = records.last().map(|last| format!("{}\0", last.key)).unwrap_or_default();
                let later = changes.split_off(&end);
                send_changed(records, mem::replace(&mut changes, later), send)
            })?;
            send_changed(Vec::new(), changes, send)?;
            send(Vec::new())
        })))
    }

    /// Returns the view of the last checkpoint, and a copy of all later changes.
    fn view_with_changes(&self) -> Result<(View, Changes), StateError> {
        let _saving = self.0.saving.lock();
        let unsaved = self.0.unsaved.read();
        let mut changes = Changes::clone(&unsaved.saving);
        changes.extend(unsaved.recent.clone());
        Ok((self.view()?, changes))
    }
}

/// Applies changes to saved entries, and sends the result in batches that are never empty.
fn send_changed(
    saved: Vec<Record>,
    changes: Changes,
    send: &dyn Fn(Vec<(String, Bytes)>) -> Result<(), StateError>,
) -> Result<(), StateError> {
    let mut entries: BTreeMap<_, _> = saved.into_iter().map(|it| (it.key, it.value)).collect();
    for (key, change) in changes {
        match change {
            Some((_, value)) => entries.insert(key, value),
            None => entries.remove(&key),
        };
    }
    let (mut batch, mut bytes) = (Vec::new(), 0);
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
    async fn next(&mut self) -> plugin_api::Result<Vec<(String, Bytes)>> {
        // Without the empty batch at its end, the stream is incomplete.
        Ok(self.0.recv().await.unwrap_or(Err(StateError::Interrupted))?)
    }
}
