//! The state machine for openraft.
//!
//! The snapshots of openraft are checkpoints of the [`State`]. A checkpoint writes the changes in
//! memory, the *unsaved changes*, to the database. openraft deletes log entries only up to the last
//! checkpoint, so a crash loses nothing.

use std::{io, iter};

use futures_util::{FutureExt, Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use tokio::{spawn, task::JoinHandle};

use crate::{
    snapshot::{Snapshot, SnapshotData},
    state::{State, StateError, blocking},
    types::{LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig},
};

#[cfg(test)]
mod tests;

/// Maximum number of Raft log entries that are applied at once. Their results are sent afterwards.
const ENTRIES_MAX: usize = 256;
/// Size of the Raft state machine's unsaved changes that triggers a checkpoint, in bytes. During
/// the checkpoint, the changes can reach twice this size. Larger checkpoints write fewer pages per
/// change, but need more memory.
const UNSAVED_BYTES_MAX: usize = 20 << 20;
/// Size of the unsaved changes at which a running checkpoint writes at full speed: 1.75 times
/// [`UNSAVED_BYTES_MAX`]. The checkpoint should end before the changes reach twice that limit,
/// where all writes wait for it.
pub(crate) const URGENT_BYTES: usize = UNSAVED_BYTES_MAX / 4 * 7;

/// Handle of an openraft node that uses this crate's state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// The Raft state machine of a node.
pub(crate) struct StateMachine {
    state: State,
    /// Raft members that replace the stored ones during a recovery.
    members: Option<Membership>,
    /// The last checkpoint that was started because the unsaved changes had grown too large.
    checkpoint: Option<JoinHandle<Result<(), StateError>>>,
}

/// Builds snapshots for openraft by making checkpoints of the state machine.
pub(crate) struct SnapshotBuilder(State);

impl StateMachine {
    pub(crate) fn new(state: State) -> Self {
        Self { state, members: None, checkpoint: None }
    }

    /// Sets the Raft members that openraft finds when it starts.
    pub(crate) fn replace_members(&mut self, members: Membership) {
        self.members = Some(members);
    }

    /// Begins a checkpoint if the changes in memory are large or slow down listings. Waits if they
    /// grow faster than checkpoints can write them.
    async fn limit_memory(&mut self) -> Result<(), StateError> {
        let bytes = self.state.unsaved_bytes();
        self.state.set_urgent(bytes >= URGENT_BYTES);

        let is_running = self.checkpoint.as_ref().is_some_and(|task| !task.is_finished());
        let is_due = bytes >= UNSAVED_BYTES_MAX || self.state.wants_checkpoint();
        if !is_due {
            return Ok(());
        }

        // Waiting for a running checkpoint delays all writes, and a checkpoint that fails on a full
        // disk stops the node. So both are avoided until the changes reach twice their usual limit.
        let should_postpone = is_running || self.state.lacks_space();
        if should_postpone && bytes < 2 * UNSAVED_BYTES_MAX {
            return Ok(());
        }

        if let Some(previous) = self.checkpoint.take() {
            previous.await.unwrap_or(Err(StateError::Interrupted))?;
        }
        let state = self.state.clone();
        self.checkpoint = Some(spawn(blocking(move || state.checkpoint().map(drop))));
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let SnapshotMeta { last_log_id, last_membership } = self.state.position().into();
        let members = match &self.members {
            Some(members) => StoredMembership::new(*last_membership.log_id(), members.clone()),
            None => last_membership,
        };
        Ok((last_log_id, members))
    }

    /// Applies the entries in groups, and sends each outcome to the write that waits for it.
    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut stream = entries.fuse();
        while let Some(first) = stream.next().await {
            // A group takes the entries that are ready without waiting. `ready_chunks` does the
            // same, but would allocate and wipe room for the largest group each time.
            let ready = iter::from_fn(|| stream.next().now_or_never().flatten());
            let group = iter::once(first).chain(ready).take(ENTRIES_MAX);
            let (entries, responders): (Vec<_>, Vec<_>) = group.collect::<io::Result<_>>()?;

            let outcomes = self.state.apply(entries).await?;
            for (responder, outcome) in responders.into_iter().zip(outcomes) {
                if let Some(responder) = responder {
                    responder.send(outcome);
                }
            }

            self.limit_memory().await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder(self.state.clone())
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let received = match snapshot {
            SnapshotData::Received(received) => received,
            // A local view is copied in the same way as the snapshot of another node.
            SnapshotData::Local(view) => self.state.receive(&mut view.messages()).await?,
        };
        let state = self.state.clone();
        Ok(blocking(move || state.install(received)).await?)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let view = self.state.view()?;
        let is_empty = view.position.applied.is_none();
        Ok((!is_empty).then(|| SnapshotData::Local(view).into_snapshot()))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let view = self.0.checkpoint_async().await?;
        Ok(SnapshotData::Local(view).into_snapshot())
    }
}
