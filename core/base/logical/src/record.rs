//! Writes JSON records, and keeps the fields that only a newer release knows.
//!
//! serde drops unknown fields, and offers no list of a type's fields that covers `flatten`. So this
//! module finds the unknown fields by experiment:
//!
//! 1. It decodes the old record and encodes it again. Each member that gets lost is a *candidate*.
//! 2. Known members can get lost too, such as a default value or a former name. So each candidate
//!    is inserted twice into the new record. serde rejects that for a declared field, but ignores
//!    an unknown one.
//! 3. The ignored candidates are inserted into the text of the new record, whose other bytes stay
//!    the same.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, value::RawValue};

use crate::{Error, Result, View};

mod paths;
#[cfg(test)]
mod tests;

/// Initial capacity for a serialized value, in bytes. A buffer that grows is copied and wiped.
const VALUE_BYTES: usize = 1024;
/// Maximum number of distinct names that a record keeps. The check of each name decodes the record.
const NAMES_MAX: usize = 256;
/// Names of the members that identify an object. If the new object has another identity than the
/// old one, it is a different object and inherits no fields.
const IDENTITY: [&str; 5] = ["id", "uuid", "kid", "pkcs8", "created"];

/// Decodes a record and encodes it again. Only this step is compiled for each type of record.
pub type Recode = fn(&str) -> Option<Vec<u8>>;

type Members<'a> = BTreeMap<String, &'a RawValue>;

/// A member of the old record that the new record may need.
struct Candidate<'a> {
    /// The object that gets the member. It is a slice of the new record, not a copy.
    object: &'a str,
    /// The name, as JSON text.
    name: String,
    value: &'a str,
}

impl dyn View + '_ {
    /// Writes a record as JSON. If the transaction has read the entry with [`View::get`], the fields
    /// that `T` does not know stay in it.
    pub fn put_record<T: Serialize + DeserializeOwned>(&self, key: &str, record: &T) -> Result<()> {
        self.put_encoded(key, encode(key, record)?, recode::<T>)
    }

    /// Works like `put_record`, for a record that is already encoded.
    pub fn put_encoded(&self, key: &str, value: Bytes, recode: Recode) -> Result<()> {
        self.put(key, keep_unknown(self.seen(key).as_deref(), value, recode))
    }
}

/// Serializes the value of a storage entry as JSON.
pub fn encode<T: Serialize>(key: &str, content: &T) -> Result<Bytes> {
    let mut value = Vec::with_capacity(VALUE_BYTES);
    serde_json::to_writer(&mut value, content)
        .map_err(|_| Error::internal(format!("the storage entry \"{key}\" cannot be encoded")))?;
    Ok(value.into())
}

/// Implements [`Recode`] for the records of a type.
pub fn recode<T: Serialize + DeserializeOwned>(json: &str) -> Option<Vec<u8>> {
    let mut value = Vec::with_capacity(json.len());
    serde_json::to_writer(&mut value, &serde_json::from_str::<T>(json).ok()?).ok()?;
    Some(value)
}

/// Returns the record `new` with the unknown fields of `old`. The result decodes to the same value
/// as `new`. A corrupt old record contributes nothing.
pub fn keep_unknown(old: Option<&[u8]>, new: Bytes, recode: Recode) -> Bytes {
    old.and_then(|old| merge(old, &new, recode)).map_or(new, Bytes::from)
}

/// Returns the text of `new` with the unknown fields of `old`, or `None` if there is nothing to
/// keep.
fn merge(old: &[u8], new: &[u8], recode: Recode) -> Option<String> {
    let old = str::from_utf8(old).ok()?;
    let new = str::from_utf8(new).ok()?;
    if paths::are_kept(old, new) {
        return None;
    }

    let mut found = Vec::new();
    find_candidates(old.trim(), str::from_utf8(&recode(old)?).ok()?, new, &mut found);
    if found.is_empty() {
        return None;
    }
    // `insert` needs the candidates in the order of their positions in the new record.
    found.sort_by_key(|it| closing_brace(new, it.object));

    let expected = recode(new)?;
    let means_the_same = |json: &String| recode(json).is_some_and(|it| it == expected);
    let is_ignored = |name: &&str| {
        let named = found.iter().filter(|it| it.name == *name);
        // The probe inserts the member twice, with values of different types. A declared field
        // rejects the repetition. A map rejects one of the values, or gains an entry.
        let probe = insert(new, named.flat_map(|it| [(it, "true"), (it, "[[]]")]));
        probe.as_ref().is_some_and(means_the_same)
    };
    let names = BTreeSet::from_iter(found.iter().map(|it| it.name.as_str()));
    let unknown = BTreeSet::from_iter(names.into_iter().take(NAMES_MAX).filter(is_ignored));

    // The last filter makes sure that the kept members do not change what the record decodes to.
    let kept = found.iter().filter(|it| unknown.contains(it.name.as_str()));
    insert(new, kept.map(|it| (it, it.value))).filter(means_the_same)
}

/// Finds the candidates in a value. `known` is the old value after decoding and encoding. The
/// recursion follows only values that serde has decoded, so serde limits its depth.
fn find_candidates<'a>(old: &'a str, known: &str, new: &'a str, found: &mut Vec<Candidate<'a>>) {
    if old == known {
        return;
    }
    if old.starts_with('[') {
        return find_candidates_in_array(old, known, new, found);
    }

    let object = new;
    let (Some(old), Some(known), Some(new)) = (members(old), members(known), members(new)) else {
        return;
    };
    if identity(&known) != identity(&new) {
        return;
    }
    for (name, value) in old {
        // A member is a candidate if neither the recoded old record nor the new record has it.
        match (known.get(&name), new.get(&name)) {
            (Some(known), Some(new)) => find_candidates(value.get(), known.get(), new.get(), found),
            (None, None) => {
                let name = Value::String(name).to_string();
                found.push(Candidate { object, name, value: value.get() });
            }
            (Some(_), None) | (None, Some(_)) => {}
        }
    }
}

/// Finds the candidates in the elements of an array. Positions can change, so old and new elements
/// are paired by their identity, or else by their content.
fn find_candidates_in_array<'a>(
    old: &'a str,
    known: &str,
    new: &'a str,
    found: &mut Vec<Candidate<'a>>,
) {
    let old = elements(old);
    let known = elements(known);
    if old.len() != known.len() {
        return;
    }

    let mut by_key = BTreeMap::<&str, Vec<&str>>::new();
    // The order is reversed, so that `pop` returns elements with equal keys in their original
    // order.
    for element in elements(new).into_iter().rev() {
        by_key.entry(element_key(element)).or_default().push(element);
    }

    for (old, known) in old.into_iter().zip(known) {
        if let Some(new) = by_key.get_mut(element_key(known)).and_then(Vec::pop) {
            find_candidates(old, known, new, found);
        }
    }
}

fn members(json: &str) -> Option<Members<'_>> {
    serde_json::from_str(json).ok()
}

fn elements(json: &str) -> Vec<&str> {
    let all: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
    all.into_iter().map(RawValue::get).collect()
}

fn element_key(json: &str) -> &str {
    members(json).and_then(|all| identity(&all)).unwrap_or(json)
}

/// Returns the value of the first member in [`IDENTITY`] that an object has.
fn identity<'a>(members: &Members<'a>) -> Option<&'a str> {
    let values = IDENTITY.iter().filter_map(|name| members.get(*name).copied());
    // In a map of objects, a user may have given one of these names to an entry.
    values.map(RawValue::get).find(|value| !value.starts_with('{'))
}

/// Returns the position in `record` of the last byte of `object`, which is a slice of it.
fn closing_brace(record: &str, object: &str) -> Option<usize> {
    let start = object.as_ptr().addr().checked_sub(record.as_ptr().addr())?;
    Some(start + object.len().saturating_sub(1))
}

/// Adds members with the given values to the new record. The members are sorted by position.
fn insert<'a, 'b: 'a>(
    new: &str,
    members: impl Iterator<Item = (&'a Candidate<'b>, &'b str)>,
) -> Option<String> {
    let mut json = String::with_capacity(new.len() + VALUE_BYTES);
    let mut copied = 0;
    for (member, value) in members {
        let end = closing_brace(new, member.object)?;
        json.push_str(new.get(copied..end)?);
        let comma = if json.ends_with('{') { "" } else { "," };
        json.extend([comma, member.name.as_str(), ":", value]);
        copied = end;
    }
    json.push_str(new.get(copied..)?);
    Some(json)
}
