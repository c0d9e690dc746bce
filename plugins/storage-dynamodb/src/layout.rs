//! The stored format: the items of the table, and their attributes in the JSON of DynamoDB.
//!
//! The table has Vault's primary key: the partition key `Path` and the sort key `Key`.
//!
//! | `Path`               | `Key`              | other attributes                                    |
//! |----------------------|--------------------|-----------------------------------------------------|
//! | `strongroom/entries` | key of an entry    | `Version`, `Value`                                  |
//! | `strongroom/commits` | `head`             | `Version`, `Layout`, `Number`, `Written`, `Deleted` |
//! | `strongroom/commits` | a slot of the log  | as for `head`                                       |
//! | `strongroom/locks`   | key of an HA lock  | `Version`, `Layout`, `Owner`, `Milliseconds`        |
//!
//! All entries share one partition key, so a query returns them in the byte order of their keys.
//! Vault has an item for each folder instead, but these items would not fit into a transaction.

use std::hash::{BuildHasher, RandomState};

use base64::{Engine, engine::general_purpose::STANDARD};
use plugin_api::{Error, ErrorKind, Result};
use serde_json::{Value, json};

/// Partition key of the entries.
pub(crate) const ENTRIES: &str = "strongroom/entries";
/// Partition key of the commit log.
pub(crate) const COMMITS: &str = "strongroom/commits";
/// Partition key of the HA locks.
pub(crate) const LOCKS: &str = "strongroom/locks";
/// Maximum length of a sort key in DynamoDB, in bytes.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
/// Version of the stored format, in the attribute `Layout`.
pub(crate) const LAYOUT: u64 = 1;

/// A random value that makes the versions of one write unique.
pub(crate) type Id = [u8; 16];

/// Returns a new ID. `RandomState` has random keys, so the hashes of two constants are random.
pub(crate) fn random_id() -> Id {
    let random = RandomState::new();
    let high = u128::from(random.hash_one(0_u8));
    let low = u128::from(random.hash_one(1_u8));
    ((high << 64) | low).to_be_bytes()
}

/// Returns the primary key of an item.
pub(crate) fn primary_key(path: &str, key: &str) -> Value {
    json!({"Path": {"S": path}, "Key": {"S": key}})
}

/// Returns a binary attribute.
pub(crate) fn binary(bytes: &[u8]) -> Value {
    json!({"B": STANDARD.encode(bytes)})
}

/// Returns a numeric attribute.
pub(crate) fn number(number: u64) -> Value {
    json!({"N": number.to_string()})
}

/// Returns the JSON fields that make a request depend on the version of its item. `None` means that
/// the item must not exist.
pub(crate) fn condition(version: Option<&[u8]>) -> Value {
    let test = match version {
        None => json!({"ConditionExpression": "attribute_not_exists(#version)"}),
        Some(version) => json!({
            "ConditionExpression": "#version = :version",
            "ExpressionAttributeValues": {":version": binary(version)},
        }),
    };
    merged(test, json!({"ExpressionAttributeNames": {"#version": "Version"}}))
}

/// Returns a JSON object with the members of two objects.
pub(crate) fn merged(mut first: Value, second: Value) -> Value {
    if let (Some(members), Value::Object(more)) = (first.as_object_mut(), second) {
        members.extend(more);
    }
    first
}

/// An item that DynamoDB has returned.
pub(crate) struct Item(pub(crate) Value);

impl Item {
    /// Returns the item in a member of a response, if the member exists.
    pub(crate) fn take(response: &mut Value, member: &str) -> Option<Self> {
        response.get_mut(member).map(Value::take).filter(Value::is_object).map(Self)
    }

    /// Reports whether the item has an attribute.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.get(name).is_some()
    }

    pub(crate) fn text(&self, name: &str) -> Result<&str> {
        self.scalar(name, "S").ok_or_else(|| self.damaged(name))
    }

    pub(crate) fn number(&self, name: &str) -> Result<u64> {
        self.scalar(name, "N").and_then(|it| it.parse().ok()).ok_or_else(|| self.damaged(name))
    }

    pub(crate) fn bytes(&self, name: &str) -> Result<Vec<u8>> {
        let decoded = self.scalar(name, "B").and_then(|it| STANDARD.decode(it).ok());
        decoded.ok_or_else(|| self.damaged(name))
    }

    /// Returns an attribute that is a list of strings.
    pub(crate) fn texts(&self, name: &str) -> Result<Vec<&str>> {
        let list = self.0.get(name).and_then(|it| it.get("L")?.as_array());
        let texts = list.and_then(|list| list.iter().map(|it| it.get("S")?.as_str()).collect());
        texts.ok_or_else(|| self.damaged(name))
    }

    /// Fails unless the item has the stored format of this release.
    pub(crate) fn check_layout(&self) -> Result<()> {
        match self.number("Layout")? {
            LAYOUT => Ok(()),
            other => Err(Error::new(
                ErrorKind::Corrupt,
                format!(
                    "the table has layout {other}, and this server knows only layout {LAYOUT}; use \
                     a newer version of the server"
                ),
            )),
        }
    }

    /// Returns the error for an attribute that is missing or has a wrong type.
    pub(crate) fn damaged(&self, name: &str) -> Error {
        let key = self.scalar("Key", "S").unwrap_or_default();
        let text = format!(
            "the item {key:?} in DynamoDB has no valid attribute {name}; check that no other \
             program writes to the table"
        );
        Error::new(ErrorKind::Corrupt, text)
    }

    /// Returns the text of an attribute. `kind` is DynamoDB's type: `S` (string), `N` (number) or
    /// `B` (binary).
    fn scalar(&self, name: &str, kind: &str) -> Option<&str> {
        self.0.get(name)?.get(kind)?.as_str()
    }
}
