//! The primary in the model of the stream: its storage, its activations, and its faults.

use std::{cell::Cell, collections::BTreeMap, rc::Rc};

use super::{
    Mistake,
    run::{Run, pause},
    world::{Data, Position, World, Write},
};

#[derive(Clone, Default)]
pub(super) struct Storage {
    pub(super) data: Data,
    /// Index of the data in the model's tree of states. No node knows it.
    pub(super) state: usize,
    /// The record of each batch, by the number of its last commit.
    pub(super) log: BTreeMap<u64, Record>,
    history: History,
    /// The activation whose commits the storage accepts.
    claim: Option<usize>,
    /// Whether the claim has the lineage of the history. A snapshot and an older release drop it.
    has_lineage: bool,
}

#[derive(Clone)]
pub(super) struct Record {
    /// Number of the first commit of the batch.
    pub(super) first: u64,
    pub(super) keys: Vec<usize>,
}

/// The activations, each with the number of the last commit before it.
#[derive(Clone, Default)]
pub(super) struct History(Vec<Position>);

/// What a node keeps in memory during one activation.
pub(super) struct Activation {
    pub(super) history: History,
    /// Number of the last finished commit.
    pub(super) head: u64,
    /// Number of the last commit that was sent to the storage.
    pub(super) assigned: u64,
    pub(super) buffer: BTreeMap<u64, Vec<Write>>,
    pub(super) has_lease: bool,
    pub(super) has_ended: bool,
}

/// Merged commits on their way to the storage.
struct Batch {
    node: usize,
    first: u64,
    commits: Vec<Vec<Write>>,
    /// Whether the storage has accepted the batch, once its answer has arrived.
    answer: Cell<Option<bool>>,
}

impl History {
    /// Returns the position after the commit with this number.
    pub(super) fn position(&self, number: u64) -> Position {
        let entry = self.0.iter().rfind(|entry| entry.number < number).unwrap_or(&self.0[0]);
        Position { activation: entry.activation, number }
    }
}

impl Activation {
    pub(super) fn contains(&self, position: Position) -> bool {
        (self.history.0[0].number..=self.head).contains(&position.number)
            && self.history.position(position.number) == position
    }
}

impl World {
    /// Reports whether the storage has lost the batch that ends with this commit, as far as a node can
    /// check that. The log always keeps its newest record.
    pub(super) fn has_lost(&self, number: u64) -> bool {
        self.has_checks && self.storage.last() < number
    }
}

impl Storage {
    fn last(&self) -> u64 {
        self.log.last_key_value().map_or(0, |(last, _)| *last)
    }
}

/// Replaces the claim, appends to the history, and starts the sequencer.
pub(super) fn activate(run: &Run) {
    let mut world = run.world();
    let (node, head) = (world.activations.len(), world.storage.last());
    let is_valid = world.storage.has_lineage || world.has(Mistake::IgnoreLineage);
    let (own, History(entries)) =
        (Position { activation: node, number: head }, &mut world.storage.history);
    if !is_valid {
        entries.clear();
    }
    // An activation without commits names no position, unless the history starts with it.
    if entries.len() > 1 && entries.last().is_some_and(|entry| entry.number == head) {
        entries.pop();
    }
    entries.push(own);
    if entries.len() == 1 {
        world.name(own);
    }
    (world.storage.claim, world.storage.has_lineage, world.active) = (Some(node), true, Some(node));
    let (history, buffer) = (world.storage.history.clone(), BTreeMap::new());
    let (assigned, has_lease, has_ended) = (head, true, false);
    world.activations.push(Activation { history, head, assigned, buffer, has_lease, has_ended });
    for _ in 0..if world.has(Mistake::TwoCallsAtOnce) { 2 } else { 1 } {
        run.spawn(sequence(run.clone(), node));
    }
}

/// Writes batches until the activation ends. After the faults it writes one more.
async fn sequence(run: Run, node: usize) {
    let mut is_last = false;
    while !is_last && !run.world().activations[node].has_ended {
        is_last = run.world().is_calm;
        write_batch(&run, node).await;
        run.linger(700).await;
    }
    pause().await;
    let has_ended = run.world().activations[node].has_ended;
    if has_ended && run.world().active == Some(node) {
        activate(&run);
    }
}

async fn write_batch(run: &Run, node: usize) {
    let count = 1 + u64::from(run.chance(250));
    let commits = (0..count).map(|_| run.world().new_commit()).collect();
    let first = run.world().activations[node].assigned + 1;
    run.world().activations[node].assigned += count;
    let batch = Rc::new(Batch { node, first, commits, answer: Cell::new(None) });
    run.spawn(store(run.clone(), Rc::clone(&batch)));
    while batch.answer.get().is_none() && !run.chance(10) {
        pause().await;
    }
    let is_early = |it: &Activation| it.head + 1 < first && !it.has_ended;
    while batch.answer.get() == Some(true) && is_early(&run.world().activations[node]) {
        pause().await;
    }
    let mut world = run.world();
    let continues = world.has(Mistake::ContinueAfterUnknownOutcome);
    let buffer_max = world.buffer_max;
    let activation = &mut world.activations[node];
    match batch.answer.get() {
        Some(true) => {
            activation.head = first + count - 1;
            activation.buffer.extend((first..).zip(batch.commits.iter().cloned()));
            while activation.buffer.len() > buffer_max {
                activation.buffer.pop_first();
            }
        }
        Some(false) => activation.has_ended = true,
        None if continues => activation.assigned = first - 1,
        None => {
            activation.has_ended = true;
            world.count("unknown outcome");
        }
    }
}

/// Carries out a batch in the storage, however long ago the node has given it up.
async fn store(run: Run, batch: Rc<Batch>) {
    run.linger(400).await;
    let Batch { node, first, .. } = *batch;
    let has_claim = || run.world().storage.claim == Some(node);
    let has_lost = !run.has(Mistake::CommitWithoutAnchor) && run.world().has_lost(first - 1);
    let is_accepted = has_claim() && !has_lost;
    if is_accepted {
        for (number, writes) in (first..).zip(&batch.commits) {
            run.world().store(writes);
            run.world().name(Position { activation: node, number });
        }
        if run.has(Mistake::LogInSecondBatch) {
            pause().await;
        }
        if has_claim() {
            let keys = batch.commits.iter().flatten().map(|(key, _)| *key).collect();
            let last = first + batch.commits.len() as u64 - 1;
            run.world().storage.log.insert(last, Record { first, keys });
        }
    }
    pause().await;
    batch.answer.set(Some(is_accepted));
}

/// Causes random faults on the primary.
pub(super) fn disturb(run: &Run) {
    let mut world = run.world();
    if world.chance(20) {
        let kept = 1 + world.below(3);
        while world.storage.log.len() > kept {
            world.storage.log.pop_first();
        }
    }
    let Some(node) = world.active.filter(|_| !world.is_calm) else { return };
    let backup_claim = world.backup.as_ref().map(|backup| backup.claim);
    match world.below(1_000) {
        0..20 => world.backup = Some(world.storage.clone()),
        20..23 if backup_claim.is_some() => {
            world.activations[node].has_ended |= !world.has(Mistake::StopAfterRestore);
            world.active = None;
            run.spawn(restore(run.clone(), node));
        }
        // The storage fails over to a replica that is behind, but has the claim.
        23..26 if world.has_checks && backup_claim == Some(Some(node)) => {
            world.count("lost commits");
            world.storage = world.backup.clone().unwrap();
        }
        fault @ 26..32 => {
            // The former node goes on until one of its commits fails.
            world.activations[node].has_lease = false;
            world.count(if fault == 26 { "older release" } else { "failover" });
            if fault == 26 {
                let writes = world.new_commit();
                world.store(&writes);
                world.storage.has_lineage = false;
            }
            drop(world);
            activate(run);
        }
        _ => {}
    }
}

/// Restores a snapshot, or a backup of the storage that has the lineage.
async fn restore(run: Run, node: usize) {
    pause().await;
    let backup = run.world().backup.clone().unwrap();
    let has_lineage = run.chance(700);
    run.world().storage = Storage { claim: None, has_lineage, ..backup };
    run.linger(800).await;
    run.world().activations[node].has_ended = true;
    run.world().count("restore");
    activate(&run);
}
