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
    /// Creates one action for each key. Those with a check come first, in the order of the checks.
    /// All checks of one key must be equal.
    pub(crate) fn new(client: &'a Client, checks: &[Check], writes: &[Write], id: &Id) -> Self {
        let mut transaction = Self { client, actions: Vec::new() };

        // A later write of a key replaces an earlier one.
        let mut last_writes = BTreeMap::new();
        for (write, version) in writes.iter().zip(versions(writes, id)) {
            last_writes.insert(write.key(), VersionedWrite { write, version });
        }

        // With this order, the index of a failed action identifies its check.
        for (_, check) in first_checks(checks) {
            let test = match check {
                Check::Absent(_) => condition(None),
                Check::VersionIs(_, version) => condition(Some(version.as_bytes())),
            };
            transaction.add_entry(check.key(), last_writes.remove(check.key()), test);
        }

        for (key, write) in last_writes {
            transaction.add_entry(key, Some(write), Value::Null);
        }
        transaction
    }

    /// Adds the only action for an entry. Without a write, the action only checks `test`.
    fn add_entry(&mut self, key: &str, write: Option<VersionedWrite<'_>>, test: Value) {
        let key = primary_key(ENTRIES, key);
        let Some(VersionedWrite { write, version }) = write else {
            return self.add("ConditionCheck", json!({"Key": key}), test);
        };

        match write {
            Write::Delete(_) => self.add("Delete", json!({"Key": key}), test),
            Write::Put(_, value) => {
                let content =
                    json!({"Version": binary(version.as_bytes()), "Value": binary(value)});
                self.put(merged(key, content), test);
            }
        }
    }

    /// Adds an action that stores an item. `test` is a [`condition`], or null.
    pub(crate) fn put(&mut self, item: Value, test: Value) {
        self.add("Put", json!({"Item": item}), test);
    }

    fn add(&mut self, kind: &str, members: Value, test: Value) {
        self.actions.push(json!({kind: self.client.in_table(merged(members, test))}));
    }

    pub(crate) async fn send(self, op: Op) -> Result<(), Failure> {
        self.client.call(op, COMMIT, json!({"TransactItems": self.actions})).await.map(drop)
    }
}

/// Returns the versions that the commit with this ID gives to its writes.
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

/// Returns the index of the first check that must fail if all earlier checks hold.
pub(crate) fn first_impossible(checks: &[Check]) -> Option<usize> {
    checks.iter().enumerate().position(|(index, check)| {
        let expects_no_version =
            matches!(check, Check::VersionIs(_, version) if *version == Version::NONE);
        let contradicts = |earlier: &Check| earlier.key() == check.key() && earlier != check;
        expects_no_version || checks.iter().take(index).any(contradicts)
    })
}
