//! Implements openraft's interface for writing to the Raft log.

use std::io;

use openraft::{
    OptionalSend,
    storage::{IOFlushed, LogState, RaftLogStorage},
};
use tokio::sync::oneshot;

use crate::{
    log::{LogError, LogStore, queue::Callback},
    types::{Entry, LogId, TypeConfig, Vote},
};

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        Ok(self.0.shared.with(|log| LogState {
            last_purged_log_id: log.contents.state.purged.map(Into::into),
            last_log_id: log.contents.last().map(Into::into),
        }))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        until_durable(|callback| self.0.shared.save_vote(vote.clone(), callback)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.0.shared.save_committed(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.0.shared.with(|log| log.contents.state.committed.map(Into::into)))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let callback = |result| callback.io_completed(result);
        Ok(self.0.shared.append(entries, Box::new(callback))?)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.0.shared.truncate(last.map_or(0, |last| last.index + 1))?;
        // openraft may install a snapshot next. After a power failure, it would refuse to start
        // with this snapshot and the deleted entries.
        self.sync().await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        Ok(self.0.shared.purge(last)?)
    }
}

impl LogStore {
    /// Waits until all previous Raft log changes are durable. Creates the first file of a new log.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        until_durable(|callback| self.0.shared.sync(callback)).await
    }
}

/// Changes the Raft log, and waits until the writer thread reports that the change is durable.
async fn until_durable(change: impl FnOnce(Callback) -> Result<(), LogError>) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    change(Box::new(|result| drop(sender.send(result))))?;
    // The writer calls every callback, unless it has panicked.
    receiver.await.unwrap_or_else(|_| Err(LogError::Closed.into()))
}
