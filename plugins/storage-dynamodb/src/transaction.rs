//! Converts a batch to the actions of a transaction, in which each item may appear only once.

use std::collections::BTreeMap;

use plugin_api::{Check, Op, Version, Write};
use serde_json::{Value, json};

use crate::{
    client::{COMMIT, Client},
    failure::Failure,
    layout::{ENTRIES, Id, binary, condition, merged, primary_key},
};

/// The actions of a `TransactWriteItems` request.
pub(crate) struct Transaction<'a> {
    client: &'a Client,
    actions: Vec<Value>,
}

/// A write, with the version that its commit gives to the entry.
struct VersionedWrite<'a> {
    write: &'a Write,
    version: Version,
}

impl<'a> Transaction<'a> {
    /// Creates one action for each key. The actions with a check come first, in the order of the
    /// checks. All checks of one key must be equal. `id` is the random ID of the commit, from which
    /// the versions are derived.
    pub(crate) fn new(client: &'a Client, checks: &[Check], writes: &[Write], id: &Id) -> Self {
        let mut transaction = Self { client, actions: Vec::new() };

        // A later write of a key replaces an earlier one.
        let mut last_writes = BTreeMap::new();
        for (write, version) in writes.iter().zip(versions(writes, id)) {
            last_writes.insert(write.key(), VersionedWrite { write, version });
        }

        // With this order, the index of a failed action identifies its check.
        for (_, check) in first_checks(checks) {
            let precondition = match check {
                Check::Absent(_) => condition(None),
                Check::VersionIs(_, version) => condition(Some(version.as_bytes())),
            };
            transaction.add_entry(check.key(), last_writes.remove(check.key()), precondition);
        }

        for (key, write) in last_writes {
            transaction.add_entry(key, Some(write), Value::Null);
        }
        transaction
    }

    /// Adds the only action for an entry. Without a write, the action only checks `precondition`.
    fn add_entry(&mut self, key: &str, write: Option<VersionedWrite<'_>>, precondition: Value) {
        let key = primary_key(ENTRIES, key);
        let Some(VersionedWrite { write, version }) = write else {
            return self.add("ConditionCheck", json!({"Key": key}), precondition);
        };

        match write {
            Write::Delete(_) => self.add("Delete", json!({"Key": key}), precondition),
            Write::Put(_, value) => {
                let content =
                    json!({"Version": binary(version.as_bytes()), "Value": binary(value)});
                self.put(merged(key, content), precondition);
            }
        }
    }

    /// Adds an action that stores an item. `precondition` is a [`condition`], or null.
    pub(crate) fn put(&mut self, item: Value, precondition: Value) {
        self.add("Put", json!({"Item": item}), precondition);
    }

    fn add(&mut self, kind: &str, members: Value, precondition: Value) {
        self.actions.push(json!({kind: self.client.in_table(merged(members, precondition))}));
    }

    pub(crate) async fn send(self, op: Op) -> Result<(), Failure> {
        self.client.call(op, COMMIT, json!({"TransactItems": self.actions})).await.map(drop)
    }
}

/// Returns the versions that the commit with this ID gives to its writes: the ID, followed by the
/// index of the write.
pub(crate) fn versions(writes: &[Write], id: &Id) -> Vec<Version> {
    let version = |(write, index): (&Write, u8)| match write {
        Write::Put(..) => Version::new(&[&id[..], &[index]].concat()).unwrap_or(Version::NONE),
        Write::Delete(_) => Version::NONE,
    };
    writes.iter().zip(0..=u8::MAX).map(version).collect()
}

/// Returns the first check of each key with its index, in the order of their actions.
pub(crate) fn first_checks(checks: &[Check]) -> impl Iterator<Item = (usize, &Check)> {
    let is_first = |(index, check): &(usize, &Check)| {
        checks.iter().take(*index).all(|earlier| earlier.key() != check.key())
    };
    checks.iter().enumerate().filter(is_first)
}

/// Returns the index of the first check that must fail if all earlier checks hold. Such a check
/// contradicts an earlier one, or expects a version that no entry has.
pub(crate) fn first_impossible(checks: &[Check]) -> Option<usize> {
    checks.iter().enumerate().position(|(index, check)| {
        let expects_no_version =
            matches!(check, Check::VersionIs(_, version) if *version == Version::NONE);
        let contradicts = |earlier: &Check| earlier.key() == check.key() && earlier != check;
        expects_no_version || checks.iter().take(index).any(contradicts)
    })
}
