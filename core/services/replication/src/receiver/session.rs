//! Turns the steps of one connection into commits.
//!
//! A change set is *open* until its [`Step::End`] arrives, and then *complete*. Complete sets wait
//! in memory while further messages are ready, and share one commit. A set that does not fit into
//! one commit goes to the stage (`stage.rs`). Only the first copy is written in place.

use std::mem;

use barrier::Position;
use bytes::Bytes;
use tokio::sync::{OwnedMutexGuard, mpsc, watch};

use super::{
    Received,
    comparison::Comparison,
    replica::{Admission, Load, Replica},
    stage::{self, GROUP_BYTES},
    tally::Tally,
};
use crate::{
    Change, Compared, Error, Phase, Result,
    message::{Hello, Step},
    state::{Mark, State, StoredConsent},
};

/// The writing side of one connection.
pub(super) struct Session {
    replica: OwnedMutexGuard<Replica>,
    /// The operator's consent to a full copy, if it was unused when the connection began.
    consent: Option<StoredConsent>,
    /// The newest position that this connection has stored.
    applied: watch::Sender<Option<Position>>,
    /// Generation of the primary's filter.
    generation: u64,
    /// Changes of complete sets that fit into one commit, and the position after them.
    complete: Changes,
    complete_at: Option<Position>,
    /// Changes of the open set that are only in memory.
    open: Changes,
    /// Number of parts that the open set has in the stage.
    parts: u64,
    /// Whether the primary reads the open set from its storage.
    is_catching_up: bool,
    /// Whether this connection has received all entries of a full copy.
    has_copied: bool,
    /// The running full copy, between its first step and [`Step::Copied`].
    comparison: Option<Comparison>,
    /// The differences of the open set, if the primary has asked for them.
    tally: Option<Tally>,
    compared: mpsc::Sender<Compared>,
}

#[derive(Default)]
struct Changes {
    list: Vec<Change>,
    load: Load,
}

impl Changes {
    fn push(&mut self, change: Change) {
        self.load = self.load.plus(Load::of(&change));
        self.list.push(change);
    }

    fn append(&mut self, other: Self) {
        self.list.extend(other.list);
        self.load = self.load.plus(other.load);
    }
}

impl Session {
    pub(super) async fn open(
        mut replica: OwnedMutexGuard<Replica>,
        applied: watch::Sender<Option<Position>>,
        compared: mpsc::Sender<Compared>,
    ) -> Result<Self> {
        replica.recover().await?;
        let consent = replica.state.unused_consent(replica.target.barrier(), replica.kind).await?;

        Ok(Self {
            generation: replica.state.generation,
            replica,
            consent,
            applied,
            complete: Changes::default(),
            complete_at: None,
            open: Changes::default(),
            parts: 0,
            is_catching_up: false,
            has_copied: false,
            comparison: None,
            tally: None,
            compared,
        })
    }

    pub(super) fn hello(&self) -> Hello {
        Hello {
            position: self.replica.state.position,
            generation: self.replica.state.generation,
            may_copy: self.consent.is_some(),
            must_copy: self.consent.is_some_and(|consent| consent.must_copy),
            wants_current_values: self.replica.wants_current_values,
        }
    }

    /// Applies messages until the channel is closed, and then discards the open set.
    pub(super) async fn run(mut self, mut messages: mpsc::Receiver<Received>) -> Result<()> {
        let mut result = self.apply_all(&mut messages).await;
        if matches!(result, Err(Error::TooLarge { .. })) {
            result = self.commit_complete().await.and(result);
            // The operator may overwrite the entry, but the primary's buffer keeps the old value.
            self.replica.wants_current_values = true;
        }

        if self.parts > 0 && self.replica.state.mark.is_none() {
            // This frees the space of a full disk at once. `recover` repeats it after a failure.
            drop(stage::discard(&self.replica).await);
        }
        result
    }

    async fn apply_all(&mut self, messages: &mut mpsc::Receiver<Received>) -> Result<()> {
        while let Some(Received { generation, steps, room }) = messages.recv().await {
            self.generation = generation;
            for step in steps {
                self.apply(step).await?;
            }
            drop(room);

            if messages.is_empty() {
                self.commit_complete().await?;
            }
        }
        self.commit_complete().await
    }

    async fn apply(&mut self, step: Step) -> Result<()> {
        // Changes need data to which they apply: a stored position, or a complete copy.
        let has_base = self.has_copied || !self.is_first_copy();

        match step {
            Step::Copy => self.begin_copy(None).await,
            Step::Compare => self.begin_copy(Some(Tally::default())).await,
            Step::Copied => self.end_copy().await,
            Step::Change(entry) if self.comparison.is_some() => self.compare(entry).await,
            _ if self.comparison.is_some() || !has_base => {
                Err(Error::protocol("changes before the end of the full copy"))
            }
            Step::Change(change) => {
                if let Some(tally) = &mut self.tally {
                    tally.note_change(&change.key);
                }
                self.add(change).await
            }
            Step::CatchUp => self.begin(Phase::CatchingUp).await,
            Step::End(position) => {
                self.report_comparison();
                self.end(position).await
            }
        }
    }

    /// Reports whether the secondary has no position yet, so that changes are written in place.
    fn is_first_copy(&self) -> bool {
        self.replica.state.position.is_none()
    }

    /// Begins a set that the primary reads from its storage.
    async fn begin(&mut self, phase: Phase) -> Result<()> {
        self.commit_complete().await?;
        self.is_catching_up = true;
        self.replica.progress.begin(phase);
        Ok(())
    }

    /// Begins a full copy. It is compared with the stored data, so it replaces the open set.
    async fn begin_copy(&mut self, tally: Option<Tally>) -> Result<()> {
        self.begin(Phase::Copying).await?;
        self.replica.target.purge_cache();
        self.tally = tally;

        self.open = Changes::default();
        self.comparison = None;
        if mem::take(&mut self.parts) > 0 {
            stage::discard(&self.replica).await?;
        }

        if self.is_first_copy() {
            self.replica.target.pause().await;
        }
        self.comparison = Some(Comparison::start(&self.replica).await?);
        Ok(())
    }

    /// Ends the entries of a full copy, and deletes the stored entries behind the last one.
    async fn end_copy(&mut self) -> Result<()> {
        let Some(mut comparison) = self.comparison.take() else {
            return Err(Error::protocol("an early end"));
        };

        self.has_copied = true;
        self.delete_missing(&mut comparison, None).await
    }

    /// Adds the changes that make the stored data equal to a full copy, up to this entry.
    async fn compare(&mut self, entry: Change) -> Result<()> {
        let Some(mut comparison) = self.comparison.take() else { return Ok(()) };
        comparison.check_order(&entry)?;
        self.replica.progress.count_copied(1, entry.key.len() + entry.value_bytes());

        self.delete_missing(&mut comparison, Some(&entry.key)).await?;
        if let Some(tally) = &mut self.tally {
            tally.entries += 1;
        }

        let is_equal = comparison.consume_and_compare(&entry);
        if !is_equal {
            self.note_difference(&entry.key);
            // The value is a slice of its message. Without a copy, a few small differences would
            // keep many whole messages in memory.
            let value = entry.value.as_deref().map(Bytes::copy_from_slice);
            self.add(Change { value, ..entry }).await?;
        }

        self.comparison = Some(comparison);
        Ok(())
    }

    /// Deletes the stored entries that the primary lacks, up to the key `before` or to the end.
    /// After a change of the path filter, the primary may only withhold such an entry, so the
    /// target can add a marker for it.
    async fn delete_missing(
        &mut self,
        comparison: &mut Comparison,
        before: Option<&str>,
    ) -> Result<()> {
        // The generation 0 means that the primary has no filter.
        let is_new_filter = !self.is_first_copy()
            && self.generation != 0
            && self.generation != self.replica.state.generation;

        while let Some(deletion) = comparison.next_deletion(&self.replica, before).await? {
            if is_new_filter && let Some(mark) = self.replica.target.mark_filtered(&deletion.key) {
                self.add(mark).await?;
            }
            self.note_difference(&deletion.key);
            self.add(deletion).await?;
        }
        Ok(())
    }

    fn note_difference(&mut self, key: &str) {
        if let Some(tally) = &mut self.tally {
            tally.note_difference(key);
        }
    }

    /// Passes on the result of a comparison that the primary has asked for, if one is running.
    fn report_comparison(&mut self) {
        let Some(result) = self.tally.take().map(|tally| tally.result()) else { return };
        if result.differences > 0 {
            tracing::warn!(
                differences = result.differences,
                "a comparison has found entries that differ from the primary, and writes them again; \
                 check the storage of this cluster"
            );
        }

        // The primary asks again only after it has got the previous result.
        let _ = self.compared.try_send(result);
    }

    /// Adds a change to the open set.
    async fn add(&mut self, change: Change) -> Result<()> {
        if self.replica.check(&change)? == Admission::Write {
            self.open.push(change);
        }

        if self.open.load.bytes >= GROUP_BYTES {
            self.spill().await?;
        }
        Ok(())
    }

    /// Moves the changes of the open set from memory to the stage. The first copy writes them in
    /// place instead.
    async fn spill(&mut self) -> Result<()> {
        self.commit_complete().await?;
        let changes = mem::take(&mut self.open).list;
        if changes.is_empty() {
            return Ok(());
        }

        if self.is_first_copy() {
            self.replica.prepare(&changes).await?;
            return self.replica.apply_in_pieces(changes).await;
        }

        // `parts` is not 0 during the write. So after a failure, `run` discards the parts that were
        // already stored.
        let next = mem::replace(&mut self.parts, u64::MAX);
        self.parts = stage::append(&self.replica, next, &changes).await?;
        Ok(())
    }

    /// Completes the open set, which leads to `position`. If the first set of a connection is
    /// neither a catch-up nor a copy, the phase becomes [`Phase::Streaming`] at once.
    async fn end(&mut self, position: Position) -> Result<()> {
        if mem::take(&mut self.is_catching_up) {
            self.replica.progress.end_set_at(position.number);
        } else if self.applied.borrow().is_none() && self.complete_at.is_none() {
            self.replica.progress.begin(Phase::Streaming);
        }

        let is_in_memory = !self.is_first_copy() && self.parts == 0;
        if is_in_memory && self.replica.fits_with_state(self.open.load) {
            self.queue_small_set(position).await
        } else {
            self.apply_large_set(position).await
        }
    }

    /// Lets a set that fits into one commit wait with the other complete sets.
    async fn queue_small_set(&mut self, position: Position) -> Result<()> {
        if !self.replica.fits_with_state(self.complete.load.plus(self.open.load)) {
            self.commit_complete().await?;
        }

        self.complete.append(mem::take(&mut self.open));
        self.complete_at = Some(position);
        Ok(())
    }

    /// Applies a set from the stage, or ends the first copy, which is written in place.
    async fn apply_large_set(&mut self, position: Position) -> Result<()> {
        let is_first_copy = self.is_first_copy();
        self.spill().await?;
        debug_assert!(self.complete_at.is_none(), "sets are applied in their order");
        stage::verify(&self.replica, self.parts).await?;

        // After this commit, `recover` finishes the set if the process stops.
        let mark = if is_first_copy { None } else { Some(Mark { next: 0, parts: self.parts }) };
        let state = State { mark, ..self.state_at(position) };
        self.replica.store(state).await?;

        if is_first_copy {
            self.replica.target.resume().await;
        } else {
            self.replica.target.pause().await;
            stage::apply(&mut self.replica).await?;
        }

        self.parts = 0;
        self.publish(position);
        Ok(())
    }

    /// Applies the waiting complete sets in one commit.
    async fn commit_complete(&mut self) -> Result<()> {
        let Some(position) = self.complete_at.take() else { return Ok(()) };
        debug_assert!(
            self.replica.fits_with_state(self.complete.load),
            "the sets fit into one commit"
        );
        let changes = mem::take(&mut self.complete).list;
        let state = self.state_at(position);

        self.replica.apply_atomically(changes, state).await?;
        self.publish(position);
        Ok(())
    }

    /// Returns the state to store with the set that leads to `position`. It marks the consent as
    /// used.
    fn state_at(&self, position: Position) -> State {
        let consent = self.consent.map(|consent| consent.id).or(self.replica.state.consent);
        State { position: Some(position), generation: self.generation, consent, mark: None }
    }

    /// Records the progress, and lets the connection acknowledge the position to the primary.
    fn publish(&mut self, position: Position) {
        debug_assert!(
            self.replica.state.position == Some(position) && self.replica.state.mark.is_none(),
            "a position is acknowledged only after it is stored and applied"
        );

        self.replica.wants_current_values = false;
        self.replica.progress.advance(position);
        self.applied.send_replace(Some(position));
    }
}
