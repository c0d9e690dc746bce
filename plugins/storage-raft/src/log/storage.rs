//! Implements openraft's interface for writing to the Raft log.

use std::io;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use openraft::{
    OptionalSend,
    storage::{IOFlushed, LogState, RaftLogStorage},
};
use tokio::sync::oneshot;

use crate::{
    log::{LogError, LogStore, queue::Callback},
    types::{Entry, LogId, TypeConfig, Vote},
};

/// Does work while a vote is synced. openraft handles no other event in this time.
#[async_trait]
pub(crate) trait VoteObserver: Send + Sync + 'static {
    /// Runs `saved`, which makes the vote durable, and returns its result.
    async fn saving(&self, vote: &Vote, saved: BoxFuture<'_, io::Result<()>>) -> io::Result<()>;
}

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
        let shared = &self.0.shared;
        let stored = shared.with(|log| log.contents.state.vote.clone()).map(Vote::from);
        debug_assert!(
            stored.as_ref().is_none_or(|stored| stored.leader_id.term <= vote.leader_id.term),
            "the term of the vote never decreases"
        );

        // A "committed" vote names an elected leader. If this node has voted for that leader, the
        // vote itself is already durable, and a crash loses only the fact that the candidate has
        // won. So the call does not wait for the disk, which would delay the heartbeats.
        let only_confirms_winner = vote.committed
            && stored.is_some_and(|stored| !stored.committed && stored.leader_id == vote.leader_id);
        if only_confirms_winner {
            return Ok(shared.save_vote(vote.clone(), Box::new(drop))?);
        }

        let saved = until_durable(|callback| shared.save_vote(vote.clone(), callback));
        match self.0.vote_observer.get() {
            Some(observer) => observer.saving(vote, Box::pin(saved)).await,
            None => saved.await,
        }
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
        let first_deleted = last.map_or(0, |last| last.index + 1);
        self.0.shared.truncate(first_deleted)?;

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
