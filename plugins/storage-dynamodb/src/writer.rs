//! Commits batches, one at a time, and keeps the rules of the [commit log](crate::log).
//!
//! The *head* is the item that records the latest commit, and each commit replaces it. An instance
//! of the storage *takes* the head by giving it a new random version. The next commit of any other
//! instance then fails, until that instance takes the head again.
//!
//! Concurrent commits would gain nothing: each one checks the claim of the active node, and
//! DynamoDB cancels a transaction that shares an item with a running one.

use std::time::Instant;

use plugin_api::{Check, Error, ErrorKind, Op, Result, Version, Write};
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout_at},
};

use crate::{
    client::{Client, malformed},
    failure::{Cause, Failure},
    layout::{ENTRIES, Id, Item, LAYOUT, binary, condition, number, primary_key, random_id},
    log::{self, Commit, head_key, slot_key},
    pauses::{Pauses, busy},
    transaction::{Transaction, first_checks, first_impossible, versions},
};

/// Number of round trips for which an instance waits after another one has taken the head. The other
/// instance needs two of them for its commit.
const YIELD_ROUND_TRIPS: u32 = 5;

/// The writing side of a storage.
#[derive(Default)]
pub(crate) struct Writer {
    /// The head that this instance has written last. If another instance has replaced it, the next
    /// transaction fails, and this instance takes the head again.
    head: Mutex<Option<Head>>,
}

/// A head whose commit has changed all its items.
#[derive(Clone, Copy)]
struct Head {
    number: u64,
    version: Id,
}

/// The outcome of a commit that DynamoDB did not confirm.
struct CommitOutcome {
    /// The head that this instance has taken afterwards.
    head: Head,
    is_applied: bool,
}

impl Writer {
    /// Applies a batch that is within the limits of the storage.
    pub(crate) async fn apply(
        &self,
        client: &Client,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        let mut head =
            timeout_at(op.deadline.into(), self.head.lock()).await.map_err(|_| busy())?;

        // A check that can never hold is not sent. But the error must name the first check that
        // fails, so the earlier checks are verified.
        if let Some(index) = first_impossible(checks) {
            verify(client, op, checks.get(..index).unwrap_or_default()).await?;
            return Err(Error::check_failed(index));
        }
        if writes.is_empty() {
            return verify(client, op, checks).await.map(|()| Vec::new());
        }

        let mut pauses = Pauses::new();
        loop {
            let last = match *head {
                Some(last) => last,
                None => *head.insert(take_head(client, op).await?),
            };
            let next = Head { number: last.number.saturating_add(1), version: random_id() };
            let transaction = commit_transaction(client, checks, writes, last, next);

            let sent = Instant::now();
            let Err(failure) = transaction.send(op).await else {
                *head = Some(next);
                return Ok(versions(writes, &next.version));
            };

            // A retry of a transaction can fail its condition because an earlier attempt was
            // applied.
            if failure.error.maybe_applied && matches!(failure.cause, Cause::Condition(_)) {
                let outcome =
                    find_commit_outcome(client, op, next).await.map_err(Error::maybe_applied)?;
                *head = Some(outcome.head);
                if outcome.is_applied {
                    return Ok(versions(writes, &next.version));
                }
                continue;
            }

            if let Some(error) = final_error(failure, checks) {
                return Err(error);
            }

            // Another instance has taken the head. The pause gives it time for its commit.
            *head = None;
            sleep((sent.elapsed() * YIELD_ROUND_TRIPS).min(op.remaining() / 4)).await;
            pauses.wait(op).await?;
        }
    }
}

/// Returns the transaction that applies a batch, replaces the head `last`, and fills the next slot.
fn commit_transaction<'a>(
    client: &'a Client,
    checks: &[Check],
    writes: &[Write],
    last: Head,
    next: Head,
) -> Transaction<'a> {
    let mut transaction = Transaction::new(client, checks, writes, &next.version);

    // The head follows the checks, so that `final_error` can tell its condition from theirs.
    let items = Commit::new(next.number, writes).items(&next.version);
    transaction.put(items.head, condition(Some(&last.version)));
    transaction.put(items.slot, Value::Null);
    transaction
}

/// Finds out whether the commit `sent` was applied, from its slot in the commit log. First takes
/// the head, after which no attempt of that commit can succeed.
async fn find_commit_outcome(client: &Client, op: Op, sent: Head) -> Result<CommitOutcome> {
    let head = take_head(client, op).await?;
    if head.number < sent.number {
        return Ok(CommitOutcome { head, is_applied: false });
    }

    // The commit with this number may be that of another instance, which has another version.
    let slots = [slot_key(sent.number)];
    match client.get_when_idle(op, &slots).await?.pop().flatten() {
        Some(slot) if slot.number("Number")? == sent.number => {
            Ok(CommitOutcome { head, is_applied: slot.bytes("Version")? == sent.version })
        }
        _ => {
            let text =
                "DynamoDB did not confirm a commit, and its record is gone; check the network";
            Err(Error::new(ErrorKind::Unavailable, text))
        }
    }
}

/// Fails unless all checks hold at one instant.
pub(crate) async fn verify(client: &Client, op: Op, checks: &[Check]) -> Result<()> {
    if checks.is_empty() {
        return Ok(());
    }

    let transaction = Transaction::new(client, checks, &[], &Id::default());
    transaction.send(op).await.map_err(|mut failure| {
        // A transaction without writes changes nothing.
        failure.error.maybe_applied = false;
        final_error(failure, checks).unwrap_or_else(malformed)
    })
}

/// Returns the error of a batch, or `None` if only the condition on the head has failed.
fn final_error(failure: Failure, checks: &[Check]) -> Option<Error> {
    match failure.cause {
        Cause::Condition(action) => {
            first_checks(checks).nth(action).map(|(index, _)| Error::check_failed(index))
        }
        _ => Some(failure.error),
    }
}

/// Gives the head a new version, and waits until its commit has changed all items.
///
/// The new version stops the next commit of another instance. If this instance only read the head,
/// a busy instance would always commit first. A new active node could then not replace its claim.
async fn take_head(client: &Client, op: Op) -> Result<Head> {
    let request = || take_head_request(client);
    let mut response = match client.call_with(op, "UpdateItem", &request).await {
        // The condition fails only if the head has another layout. Reading the head gives the error
        // that says so.
        Err(failure) if matches!(failure.cause, Cause::Condition(_)) => {
            return Err(log::head(client, op).await.err().unwrap_or(failure.error));
        }
        response => response?,
    };

    let item = Item::take(&mut response, "Attributes").ok_or_else(malformed)?;
    let version = Id::try_from(item.bytes("Version")?).map_err(|_| item.damaged("Version"))?;
    let commit = Commit::parse(Some(item))?;

    // This read waits for the transaction of the commit, as rule 2 of the log requires.
    let keys: Vec<Value> = commit.changes.keys().map(|key| primary_key(ENTRIES, key)).collect();
    client.get_when_idle(op, &keys).await?;
    Ok(Head { number: commit.number, version })
}

/// Returns the `UpdateItem` request that gives the head a random version, unless it has another
/// layout.
fn take_head_request(client: &Client) -> Value {
    client.in_table(json!({
        "Key": head_key(),
        "UpdateExpression": "SET #version = :version, #layout = :layout",
        "ConditionExpression": "attribute_not_exists(#layout) OR #layout = :layout",
        "ExpressionAttributeNames": {"#version": "Version", "#layout": "Layout"},
        "ExpressionAttributeValues": {":version": binary(&random_id()), ":layout": number(LAYOUT)},
        "ReturnValues": "ALL_NEW",
    }))
}
