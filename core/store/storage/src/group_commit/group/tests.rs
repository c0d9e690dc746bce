//! Tests that a group commit has the same result as its batches applied one after the other.

use std::{collections::BTreeMap, time::Instant};

use conformance::{Random, seed};
use plugin_api::{Bytes, Capabilities, Check, Error, Result, Version, Write};
use tokio::sync::oneshot;

use super::{Batch, Group};

/// Versions of all present storage keys.
type Content = BTreeMap<String, Version>;

fn apply(
    content: &mut Content,
    version: Version,
    checks: &[Check],
    writes: &[Write],
) -> Result<Vec<Version>> {
    if let Some(failed) = checks.iter().position(|check| !check.holds(content.get(check.key()))) {
        return Err(Error::check_failed(failed));
    }
    let write = |write: &Write| match write {
        Write::Put(key, _) => {
            content.insert(key.clone(), version);
            version
        }
        Write::Delete(key) => {
            content.remove(key);
            Version::NONE
        }
    };
    Ok(writes.iter().map(write).collect())
}

/// Returns a random write batch whose checks usually hold for `content`.
fn batch(random: &mut Random, content: &Content) -> Batch {
    let key = |random: &mut Random| format!("key-{}", random.below(12));
    let check = |random: &mut Random| {
        let key = key(random);
        match content.get(&key) {
            Some(_) if random.percent(5) => Check::Absent(key),
            Some(version) => Check::VersionIs(key, *version),
            None if random.percent(5) => Check::VersionIs(key, Version::from(0)),
            None => Check::Absent(key),
        }
    };
    let write = |random: &mut Random| match random.percent(70) {
        true => Write::Put(key(random), Bytes::new()),
        false => Write::Delete(key(random)),
    };
    Batch {
        deadline: Instant::now(),
        checks: (0..random.below(4)).map(|_| check(random)).collect(),
        writes: (0..random.below(3)).map(|_| write(random)).collect(),
        result: oneshot::channel().0,
    }
}

/// Reports whether a later batch in the group commit also writes `key`.
fn is_replaced(group: &Group<'_>, waiting: &[Batch], number: usize, key: &str) -> bool {
    let later = waiting.iter().zip(&group.members).skip(number + 1);
    let mut members = later.filter(|(_, is_member)| **is_member);
    members.any(|(batch, _)| batch.writes.iter().any(|write| write.key() == key))
}

#[test]
fn a_group_has_the_results_of_its_batches_one_after_the_other() {
    let seed = seed();
    println!("CONFORMANCE_SEED={seed}");
    let mut random = Random::new(seed);
    let limits = Capabilities::basic().with_batches(8, usize::MAX).with_checks();
    let (mut content, mut merged) = (Content::new(), 0);
    let mut versions = (1..).map(Version::from);
    for _ in 0..5_000 {
        let mut waiting: Vec<_> = (0..8).map(|_| batch(&mut random, &content)).collect();
        while !waiting.is_empty() {
            let version = versions.next().unwrap();
            let group = Group::new(&waiting, &limits, usize::MAX);
            merged += group.len() - 1;
            let mut serial = content.clone();
            let result = apply(&mut content, version, group.checks(), group.writes());
            let results = group.results(&waiting, &result);
            let mut order: Vec<usize> = (0..waiting.len()).collect();
            order.sort_by_key(|number| !group.members[*number]);
            for number in order {
                let Some(result) = &results[number] else { continue };
                let Batch { checks, writes, .. } = &waiting[number];
                let mut alone = apply(&mut serial, version, checks, writes);
                if let Ok(versions) = &mut alone {
                    for (version, write) in versions.iter_mut().zip(writes) {
                        if is_replaced(&group, &waiting, number, write.key()) {
                            *version = Version::NONE;
                        }
                    }
                }
                assert_eq!(*result, alone, "{checks:?} {writes:?}");
            }
            assert_eq!(serial, content);
            let before = waiting.len();
            let mut results = results.into_iter();
            waiting.retain(|_| results.next().unwrap().is_none());
            assert!(waiting.len() < before, "a group ended without any result");
        }
    }
    assert!(merged > 5_000, "only {merged} batches were merged");
}

#[test]
fn an_ordinary_batch_does_not_share_the_reserve_of_another() {
    let batch = |key: &str| Batch {
        deadline: Instant::now(),
        checks: Vec::new(),
        writes: vec![Write::Delete(key.to_owned())],
        result: oneshot::channel().0,
    };
    let waiting = ["a", crate::RESERVE_KEY, "b", crate::RESERVE_KEY].map(batch);
    let limits = plugin_api::Storage::capabilities(&crate::Inmem::default());
    for three in waiting.windows(3) {
        assert_eq!(Group::new(three, &limits, usize::MAX).members(), [true, false, true]);
    }
}
