//! The secondary in the model of the stream: its storage, its stage, and its receiver.
//!
//! A function returns `None` after a commit with an unknown outcome.

use std::{collections::BTreeMap, mem};

use super::{
    Mistake,
    run::{Run, pause},
    world::{Data, Position, World, Write, apply},
};

/// Number of changes in a commit of the secondary. A commit of the primary has up to three.
const COMMIT_MAX: usize = 2;
/// Number of changes in a part of the stage.
const PART_MAX: usize = 3;

/// The storage of the secondary.
#[derive(Default)]
pub(super) struct Replica {
    pub(super) data: Data,
    pub(super) state: State,
    /// Whether the operator has permitted a full copy. The next set uses the consent up.
    pub(super) has_consent: bool,
    stage: BTreeMap<u64, Vec<Write>>,
    claim: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct State {
    /// `None` until the first copy has ended. With a mark, it is the position after the stage.
    pub(super) position: Option<Position>,
    /// The first part of a complete stage that is not applied yet, and the number of all parts.
    mark: Option<(u64, u64)>,
}

/// One atomic write of the secondary.
enum Commit {
    Changes(Vec<Write>),
    /// The changes of complete sets, if any, and the state after them.
    Set(Vec<Write>, State),
    Mark(Option<(u64, u64)>),
    Part(u64, Vec<Write>),
    DeletePart(u64),
}

/// The receiver of one connection.
pub(super) struct Receiver {
    run: Run,
    /// Changes of the incomplete set that are only in memory.
    open: Vec<Write>,
    /// Number of parts that the incomplete set has in the stage.
    parts: u64,
}

impl World {
    /// Checks the data that the secondary would serve if it were promoted now.
    pub(super) fn check_promotion(&mut self) {
        let Replica { mut data, state: State { position, mark }, .. } = self.replica;
        let Some(position) = position else { return };
        let (next, parts) =
            mark.filter(|_| !self.has(Mistake::PromoteWithoutRecovery)).unwrap_or_default();
        for number in next..parts {
            match self.replica.stage.get(&number) {
                Some(writes) => apply(&mut data, writes),
                None => return self.require(false, "a marked stage lacks a part"),
            }
        }
        let is_equal = self.truth.data(position) == Some(data);
        self.require(is_equal, "a promoted secondary differs from the primary at its position");
    }

    fn commit_on_secondary(&mut self, commit: Commit) {
        match commit {
            Commit::Changes(writes) => apply(&mut self.replica.data, &writes),
            Commit::Set(writes, state) => {
                apply(&mut self.replica.data, &writes);
                let before = mem::replace(&mut self.replica.state, state).position;
                let keeps = |(new, old)| self.truth.includes(new, old);
                let keeps_all = state.position.zip(before).is_none_or(keeps);
                let has_consent = mem::take(&mut self.replica.has_consent);
                self.require(keeps_all || has_consent, "the secondary discards commits on its own");
            }
            Commit::Mark(mark) => self.replica.state.mark = mark,
            Commit::Part(number, writes) => drop(self.replica.stage.insert(number, writes)),
            Commit::DeletePart(number) => drop(self.replica.stage.remove(&number)),
        }
    }
}

impl Receiver {
    /// Replaces the claim, finishes a marked stage, and discards an unmarked one.
    pub(super) async fn open(run: Run) -> Option<Self> {
        if !run.has(Mistake::SecondaryKeepsClaim) {
            run.world().replica.claim += 1;
        }
        let receiver = Self { run, open: Vec::new(), parts: 0 };
        receiver.apply_stage().await?;
        receiver.discard_stage().await?;
        Some(receiver)
    }

    /// Begins a full copy. It is compared with the stored data, so it replaces the incomplete set.
    pub(super) async fn begin_copy(&mut self) -> Option<()> {
        self.run.world().count("full copy");
        if self.run.has(Mistake::CopyKeepsStage) {
            return Some(());
        }
        (self.open, self.parts) = (Vec::new(), 0);
        self.discard_stage().await
    }

    /// Adds an entry of a full copy, if it differs from the stored one.
    pub(super) async fn compare(&mut self, (key, value): Write) -> Option<()> {
        if self.run.world().replica.data[key] == value {
            return Some(());
        }
        self.add((key, value)).await
    }

    pub(super) async fn add(&mut self, write: Write) -> Option<()> {
        self.open.push(write);
        if self.open.len() < PART_MAX { Some(()) } else { self.spill().await }
    }

    /// Completes a change set.
    pub(super) async fn end(&mut self, position: Position) -> Option<()> {
        let state = State { position: Some(position), mark: None };
        if self.parts == 0 && self.open.len() <= COMMIT_MAX {
            let writes = mem::take(&mut self.open);
            return self.commit(Commit::Set(writes, state)).await;
        }
        self.spill().await?;
        let mark = Some((0, mem::take(&mut self.parts)));
        self.commit(Commit::Set(Vec::new(), State { mark, ..state })).await?;
        self.run.world().count("marked stage");
        self.apply_stage().await
    }

    /// Moves the incomplete set from memory to the storage. The first copy is written in place.
    async fn spill(&mut self) -> Option<()> {
        let writes = mem::take(&mut self.open);
        let is_first_copy = self.run.world().replica.state.position.is_none();
        if is_first_copy || self.run.has(Mistake::NoStage) {
            return self.apply_in_pieces(&writes).await;
        }
        self.parts += 1;
        self.commit(Commit::Part(self.parts - 1, writes)).await
    }

    async fn apply_stage(&self) -> Option<()> {
        let (first, parts) = self.run.world().replica.state.mark.unwrap_or_default();
        for next in first..parts {
            let writes = self.run.world().replica.stage.get(&next).cloned()?;
            self.apply_in_pieces(&writes).await?;
            if self.run.has(Mistake::DeletePartBeforeMark) {
                self.commit(Commit::DeletePart(next)).await?;
            }
            self.commit(Commit::Mark((next + 1 < parts).then_some((next + 1, parts)))).await?;
            self.commit(Commit::DeletePart(next)).await?;
        }
        Some(())
    }

    async fn discard_stage(&self) -> Option<()> {
        let parts: Vec<u64> = self.run.world().replica.stage.keys().copied().collect();
        for number in parts {
            self.commit(Commit::DeletePart(number)).await?;
        }
        Some(())
    }

    async fn apply_in_pieces(&self, writes: &[Write]) -> Option<()> {
        for piece in writes.chunks(COMMIT_MAX) {
            self.commit(Commit::Changes(piece.to_vec())).await?;
        }
        Some(())
    }

    /// Commits, or times out. The commit then takes effect later, unless the claim is replaced.
    async fn commit(&self, commit: Commit) -> Option<()> {
        pause().await;
        if !self.run.chance(5) {
            self.run.world().commit_on_secondary(commit);
            return Some(());
        }
        let (run, claim) = (self.run.clone(), self.run.world().replica.claim);
        self.run.spawn(async move {
            run.linger(800).await;
            if run.world().replica.claim == claim {
                run.world().count("late commit of the secondary");
                run.world().commit_on_secondary(commit);
            }
        });
        self.run.linger(800).await;
        None
    }
}
