//! Tests of the order, the continuation and the memory of a scan.

use std::collections::BTreeSet;

use super::*;
use crate::Inmem;

/// Returns a value that looks like a barrier entry.
fn encrypted(key: &str) -> Bytes {
    format!("\0\0\0\x01\x02{key}").into()
}

async fn storage_with(keys: &BTreeSet<String>) -> Arc<dyn Storage> {
    let storage = Arc::new(Inmem::default());
    for key in keys {
        storage.put(Op::within(CALL_TIME_MAX), key, encrypted(key)).await.unwrap();
    }
    storage
}

async fn keys_of(mut scan: EntryScan) -> Vec<String> {
    let mut keys = Vec::new();
    while let Some((key, value)) = scan.next_entry().await.unwrap() {
        assert_eq!(value, encrypted(&key));
        keys.push(key);
    }
    keys
}

#[tokio::test]
async fn scans_from_any_key_and_snapshots_skip_the_same_entries() {
    let own = [
        "a/b",
        "a/b-c/d",
        "core/keyring",
        "logical/1/core/keyring",
        "x/core/keyring",
        "x/core/seal-config",
    ];
    let neighbors =
        ["a/b/audit/1", "a/b/core/keyring", "a/b/sys/1/2", "m/auth/1", "n/sys/1", "s/sys.~/1"];
    let plain = [
        "a/.DS_Store",
        "a/b/.locks/1",
        "a/b/core/seal-config",
        "m/core/migration-state",
        "n/core/init-unfinished",
        "s/core.~/seal-config",
        "x/hardcore/keyring",
    ];
    let storage = storage_with(&own.into_iter().chain(neighbors).map(String::from).collect()).await;
    let mut in_snapshot = Foreign::default();
    in_snapshot.add("x/core/keyring", &encrypted(""));
    for key in plain {
        storage.put(Op::within(CALL_TIME_MAX), key, "{}".into()).await.unwrap();
        in_snapshot.add(key, b"{}");
    }

    for after in own.into_iter().chain(neighbors).chain(plain).chain(["", "a/b/sys/"]) {
        let expected: Vec<_> = own.into_iter().filter(|key| *key > after).collect();
        assert_eq!(keys_of(EntryScan::after(storage.clone(), 3, after)).await, expected, "{after}");
    }

    assert_eq!(Foreign::find(&storage).await.unwrap(), in_snapshot);
    assert!(own.iter().all(|key| !in_snapshot.has(key, &encrypted(key))));
    assert!(neighbors.iter().all(|key| in_snapshot.has(key, &encrypted(key))));
}

#[tokio::test]
async fn a_scan_continues_after_any_key_in_byte_order() {
    let names = ["a", "a-", "a0", "ä"];
    let two = names.iter().flat_map(|a| names.map(|b| format!("{a}/{b}")));
    let three = two.clone().flat_map(|a| names.map(|b| format!("{a}/{b}")));
    let keys: BTreeSet<_> = names.map(String::from).into_iter().chain(two).chain(three).collect();
    let storage = storage_with(&keys).await;
    let absent = ["", "a/b/c/d", "b/a", "zz"].map(String::from);
    for (after, parallel) in keys.iter().chain(&absent).zip([1, 3, 64].into_iter().cycle()) {
        let expected: Vec<_> = keys.iter().filter(|key| *key > after).cloned().collect();
        let scan = EntryScan::after(storage.clone(), parallel, after);
        assert_eq!(keys_of(scan).await, expected, "after {after}");
    }
}

#[tokio::test]
async fn a_scan_holds_only_a_few_pages() {
    let flat = (0..5_000).map(|number| format!("flat/{number}"));
    let nested = (0..10_000).map(|number| format!("nested/{}/{number}", number % 50));
    let keys: BTreeSet<_> = flat.chain(nested).collect();
    let mut scan = KeyScan::new(storage_with(&keys).await, 8);
    for key in &keys {
        assert_eq!(scan.next().await.unwrap().as_ref(), Some(key));
        assert!(scan.waiting.len() < PAGE_NAMES + 2_000, "{}", scan.waiting.len());
    }
    assert_eq!(scan.next().await.unwrap(), None);
}
