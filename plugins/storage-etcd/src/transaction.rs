//! Conversion of batches to transactions of etcd.
//!
//! A transaction compares the revision of each checked key. If all comparisons hold, it writes.
//! Otherwise it reads the checked keys, so that the failed check can be named.
//!
//! The version of an entry is its revision. The [`Generation`] counts the restores of etcd, after
//! which revisions can repeat.

use std::collections::HashSet;

use etcd_client::{Compare, CompareOp, GetOptions, Txn, TxnOp, TxnOpResponse, TxnResponse};
use plugin_api::{Check, Error, ErrorKind, Result, Version, Write};

use crate::{cluster::Generation, keys::Keys};

/// An etcd revision that no key has, so a version check against it always fails.
const NEVER: i64 = -1;

/// Builds the etcd transaction for the checks and writes of a storage batch.
pub(crate) fn transaction(
    generation: Generation,
    keys: &Keys,
    checks: &[Check],
    writes: &[Write],
) -> Txn {
    let compares: Vec<_> = checks.iter().map(|check| comparison(generation, keys, check)).collect();
    let writes: Vec<_> = last_writes(writes).iter().map(|write| operation(keys, write)).collect();
    let reads: Vec<_> = checks.iter().map(|check| read_of_revision(keys, check)).collect();
    Txn::new().when(compares).and_then(writes).or_else(reads)
}

fn comparison(generation: Generation, keys: &Keys, check: &Check) -> Compare {
    let revision = match check {
        // A missing key has the revision 0.
        Check::Absent(_) => 0,
        Check::VersionIs(_, version) => revision_of(generation, version).unwrap_or(NEVER),
    };
    Compare::mod_revision(keys.entry(check.key()), CompareOp::Equal, revision)
}

fn operation(keys: &Keys, write: &Write) -> TxnOp {
    match write {
        Write::Put(key, value) => TxnOp::put(keys.entry(key), value.as_ref(), None),
        Write::Delete(key) => TxnOp::delete(keys.entry(key), None),
    }
}

/// Returns the operation that reads a checked key without its value.
fn read_of_revision(keys: &Keys, check: &Check) -> TxnOp {
    TxnOp::get(keys.entry(check.key()), Some(GetOptions::new().with_keys_only()))
}

/// Converts the response to an etcd transaction into the versions of the written keys, or an error
/// that names the failed check.
pub(crate) fn outcome(
    generation: Generation,
    checks: &[Check],
    writes: &[Write],
    response: &TxnResponse,
) -> Result<Vec<Version>> {
    if response.succeeded() {
        let revision = response.header().map_or(0, |header| header.revision());
        return Ok(versions(writes, version(generation, revision)));
    }

    let present = response.op_responses().into_iter().map(|read| version_found(generation, &read));
    let failed = checks.iter().zip(present).position(|(check, found)| !check.holds(found.as_ref()));
    Err(match failed {
        Some(index) => Error::check_failed(index),
        None => Error::new(ErrorKind::Internal, "etcd refused a transaction without a reason"),
    })
}

/// Returns the version that a read in a transaction has found, or `None` if the key is missing.
fn version_found(generation: Generation, read: &TxnOpResponse) -> Option<Version> {
    let TxnOpResponse::Get(found) = read else { return None };
    found.kvs().first().map(|kv| version(generation, kv.mod_revision()))
}

/// Returns the version of each write in a batch: `version` for a put, and no version for a delete.
pub(crate) fn versions(writes: &[Write], version: Version) -> Vec<Version> {
    let written = |write: &Write| match write {
        Write::Put(..) => version,
        Write::Delete(_) => Version::NONE,
    };
    writes.iter().map(written).collect()
}

/// Returns the storage version of an entry that was last written at this etcd revision. After a
/// restore, the version also contains the generation, because revisions can repeat.
pub(crate) fn version(generation: Generation, revision: i64) -> Version {
    match generation {
        Generation(0) => Version::from(revision.cast_unsigned()),
        Generation(restores) => {
            let bytes = [revision.to_be_bytes().as_slice(), &restores.to_be_bytes()].concat();
            Version::new(&bytes).unwrap_or(Version::NONE)
        }
    }
}

/// Converts a storage version to an etcd revision. Returns `None` if no etcd entry can have this
/// version.
fn revision_of(generation: Generation, given: &Version) -> Option<i64> {
    let revision = i64::from_be_bytes(*given.as_bytes().first_chunk()?);
    (revision > 0 && version(generation, revision) == *given).then_some(revision)
}

/// Returns the last write of each key. A transaction of etcd may write a key only once.
pub(crate) fn last_writes(writes: &[Write]) -> Vec<&Write> {
    let mut seen = HashSet::new();
    writes.iter().rev().filter(|write| seen.insert(write.key())).collect()
}

#[cfg(test)]
mod tests {
    use plugin_api::{Bytes, Version, Write};

    use super::{Generation, last_writes, revision_of, version};

    #[test]
    fn a_key_is_written_once() {
        let put = |key: &str, value| Write::Put(key.to_owned(), Bytes::from_static(value));
        let writes =
            [put("a", b"1"), put("b", b"2"), Write::Delete("a".to_owned()), put("a", b"4")];
        assert_eq!(last_writes(&writes), [&put("a", b"4"), &put("b", b"2")]);
    }

    #[test]
    fn versions_are_revisions() {
        let first = Generation(0);
        assert_eq!(revision_of(first, &version(first, 7)), Some(7));
        let foreign = [
            version(first, 0),
            version(first, -1),
            version(Generation(1), 7),
            Version::NONE,
            Version::of_value(b"v"),
        ];
        for version in foreign {
            assert_eq!(revision_of(first, &version), None, "{version:?}");
        }
    }
}
