//! The commit log, with which a read gets the state of one instant.
//!
//! DynamoDB first locks all items of a transaction, and then changes them one by one. `GetItem` and
//! `Query` ignore these locks, so they can see a part of a transaction. A listing also needs
//! several queries, between which other commits happen.
//!
//! So each commit has a number, and stores the keys that it changes in two items. The *head* always
//! records the latest commit. A ring of *slots* keeps the recent ones. A reader reads the head,
//! reads entries, and then replays the changes from that commit on, like a redo log. Readers never
//! block writers. Two rules make this exact:
//!
//! 1. A commit replaces exactly the head of its predecessor.
//! 2. A commit begins only after its predecessor has changed all its items (see `writer.rs`).

use std::collections::BTreeMap;

use plugin_api::{Op, Result, Write};
use serde_json::{Value, json};

use crate::{
    client::Client,
    failure::Cause,
    layout::{COMMITS, Id, Item, LAYOUT, binary, merged, number, primary_key},
    pauses::Pauses,
};

/// Number of commits that the ring keeps. A part of the stored format.
const SLOTS: u64 = 1_024;

/// Changed keys, each with `true` if the entry exists afterwards.
pub(crate) type ChangedKeys = BTreeMap<String, bool>;

/// The record of a commit. An empty table has the number 0.
#[derive(Default)]
pub(crate) struct Commit {
    pub(crate) number: u64,
    pub(crate) changes: ChangedKeys,
}

/// The two items that record a commit. They differ only in their primary keys.
pub(crate) struct CommitItems {
    pub(crate) head: Value,
    pub(crate) slot: Value,
}

impl Commit {
    pub(crate) fn new(number: u64, writes: &[Write]) -> Self {
        let change = |write: &Write| (write.key().to_owned(), matches!(write, Write::Put(..)));
        Self { number, changes: writes.iter().map(change).collect() }
    }

    /// Decodes the head or a slot.
    pub(crate) fn parse(item: Option<Item>) -> Result<Self> {
        let Some(item) = item else { return Ok(Self::default()) };
        item.check_layout()?;

        // A writer creates the head before its first commit.
        if !item.has("Number") {
            return Ok(Self::default());
        }

        let mut changes = ChangedKeys::new();
        for (name, exists) in [("Written", true), ("Deleted", false)] {
            changes.extend(item.texts(name)?.into_iter().map(|key| (key.to_owned(), exists)));
        }
        Ok(Self { number: item.number("Number")?, changes })
    }

    /// Returns the head and the slot that record this commit.
    pub(crate) fn items(&self, version: &Id) -> CommitItems {
        let attributes = json!({
            "Version": binary(version),
            "Layout": number(LAYOUT),
            "Number": number(self.number),
            "Written": self.key_list(true),
            "Deleted": self.key_list(false),
        });

        CommitItems {
            head: merged(head_key(), attributes.clone()),
            slot: merged(slot_key(self.number), attributes),
        }
    }

    /// Returns the list attribute with the written keys if `exists`, or else with the deleted keys.
    fn key_list(&self, exists: bool) -> Value {
        let changes = self.changes.iter().filter(|(_, it)| **it == exists);
        let keys: Vec<Value> = changes.map(|(key, _)| json!({"S": key})).collect();
        json!({"L": keys})
    }
}

/// Returns the primary key of the head.
pub(crate) fn head_key() -> Value {
    primary_key(COMMITS, "head")
}

/// Returns the primary key of the slot for a commit.
pub(crate) fn slot_key(number: u64) -> Value {
    primary_key(COMMITS, &format!("{:04}", number % SLOTS))
}

/// Returns the commit in the head. All earlier commits have changed all their items.
pub(crate) async fn head(client: &Client, op: Op) -> Result<Commit> {
    Commit::parse(client.get(op, head_key()).await?)
}

/// Returns the keys that `start` and all later commits have changed, or `None` if the ring no longer
/// has all these commits.
///
/// The caller gets `start` from [`head`], reads entries, and then calls this function. All other keys
/// were unchanged during its reads.
pub(crate) async fn changes_since(
    client: &Client,
    op: Op,
    start: Commit,
) -> Result<Option<ChangedKeys>> {
    let end = last_visible(client, op).await?;
    if end.number.checked_sub(start.number).is_none_or(|count| count > SLOTS) {
        return Ok(None);
    }

    let between = start.number.saturating_add(1)..end.number;
    let slots: Vec<Value> = between.clone().map(slot_key).collect();
    let items = client.get_when_idle(op, &slots).await?;

    // The commits are replayed in their order, so that the last change of each key remains.
    let mut changes = start.changes;
    for (number, slot) in between.zip(items) {
        let commit = Commit::parse(slot)?;
        // A later commit may have reused the slot.
        if commit.number != number {
            return Ok(None);
        }
        changes.extend(commit.changes);
    }
    changes.extend(end.changes);
    Ok(Some(changes))
}

/// Returns the newest commit that the earlier reads of the caller can have seen, or a later one.
///
/// A running transaction may have changed entries before it changes the head. So the head counts
/// only if no transaction includes it, or if it has advanced during this call.
async fn last_visible(client: &Client, op: Op) -> Result<Commit> {
    let mut pauses = Pauses::new();
    let mut first_number = None;

    loop {
        match client.get_if_idle(op, head_key()).await {
            Err(failure) if failure.cause == Cause::Conflict => {}
            idle => return Commit::parse(idle?),
        }

        // Under load, the head is rarely idle. But only one commit at a time can be ahead of the
        // head. So once the number has grown, the head has reached every commit that the caller can
        // have seen.
        let commit = head(client, op).await?;
        if commit.number > *first_number.get_or_insert(commit.number) {
            return Ok(commit);
        }

        pauses.wait(op).await?;
    }
}
