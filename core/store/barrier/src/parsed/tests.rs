//! Tests of the limits of the cache of parsed values, and of the identity of entries.

use super::*;

const ID: TypeId = TypeId::of::<()>();

fn source(version: u64, byte: u8) -> Source {
    Source::new(&Entry { value: vec![byte; 40].into(), version: version.into() }, u64::MAX)
}

fn enabled() -> ParsedCache {
    let cache = ParsedCache::default();
    cache.reset(true);
    cache
}

fn insert(cache: &ParsedCache, key: &str, bytes: usize) {
    cache.insert(key, &source(1, 1), bytes, ID, &(Arc::new(()) as Parsed));
}

#[test]
fn a_repeated_version_with_another_value_is_another_entry() {
    let cache = enabled();
    insert(&cache, "a", 40);
    let has = |version, byte| cache.get("a", &source(version, byte).identity, ID).is_some();
    assert_eq!([has(1, 1), has(1, 2), has(2, 1)], [true, false, false]);
}

#[test]
fn the_cache_stays_within_its_limits_and_keeps_what_is_used() {
    for (count, bytes) in [(PARSED_ENTRIES_MAX * 5 / 4, 1), (2000, 100_000)] {
        let cache = enabled();
        insert(&cache, "used", bytes);
        for number in 0..count {
            assert!(cache.get("used", &source(1, 1).identity, ID).is_some(), "after {number}");
            insert(&cache, &number.to_string(), bytes);
        }
        let sum = |of: fn(&Shard) -> usize| cache.shards.iter().map(|it| of(&it.0.read())).sum();
        let (entries, size): (usize, usize) = (sum(|it| it.slots.len()), sum(|it| it.bytes));
        assert_eq!(size, sum(|it| it.slots.values().map(|slot| slot.bytes).sum()));
        assert!(entries <= PARSED_ENTRIES_MAX && size <= PARSED_BYTES_MAX, "{entries} {size}");
        assert!(entries > PARSED_ENTRIES_MAX / 2 || size > PARSED_BYTES_MAX / 2);
    }
}

#[test]
fn large_values_share_a_budget() {
    let cache = enabled();
    insert(&cache, "small", 40);
    for key in ["a", "b", "c", "c", "d"] {
        insert(&cache, key, LARGE_BYTES_MAX / 3);
    }
    insert(&cache, "huge", LARGE_BYTES_MAX);
    cache.forget(&[cache.hash("d")]);
    let mut kept = vec!["small", "a", "b", "c", "d", "huge"];
    kept.retain(|key| cache.get(key, &source(1, 1).identity, ID).is_some());
    assert_eq!(kept, ["small", "b", "c"]);
}
