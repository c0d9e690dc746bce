//! Tests of concurrent commits on a storage without checks.

use std::sync::Arc;

use barrier::{Barrier, Error};
use futures_util::future::join_all;
use testkit::flaky::{FlakyStorage, Kind, Power};

use crate::support::{fresh, root};

const CLIENTS: usize = 8;

/// Adds 1 to a counter, and writes the new number to a second key.
async fn count(barrier: &Barrier, name: &str) -> Result<(), Error> {
    let t = barrier.begin();
    let next = t.get(&format!("count/{name}")).await?.map_or(1, |value| value[0] + 1);
    t.put(&format!("count/{name}"), vec![next]);
    t.put(&format!("copy/{name}"), vec![next]);
    t.put("last", name.to_owned());
    t.commit().await
}

async fn number(barrier: &Barrier, name: &str) -> u8 {
    let read = async |folder| barrier.get(&format!("{folder}/{name}")).await.unwrap();
    assert_eq!(read("count").await, read("copy").await, "a part of a commit is missing");
    read("count").await.map_or(0, |value| value[0])
}

/// Lets commits queue behind a first one. `power` applies from the release of that one.
async fn count_together(
    (storage, barrier): &(Arc<FlakyStorage>, Barrier),
    names: &[String],
    power: Power,
) -> Vec<Result<(), Error>> {
    storage.hold_next();
    let release = async {
        storage.held().await;
        storage.power(power);
        storage.release();
    };
    let commits = join_all(names.iter().map(|name| count(barrier, name)));
    let (_, results, ()) = tokio::join!(barrier.put("first", "1"), commits, release);
    results
}

fn names() -> Vec<String> {
    (0..CLIENTS).map(|client| client.to_string()).collect()
}

#[tokio::test]
async fn waiting_commits_share_one_record() {
    let store = fresh(Kind::Plain).await;
    // The first commit, the record, two entries for each client, `last` once, and the deletion.
    let results = count_together(&store, &names(), Power::CutAfter(2 * CLIENTS + 4)).await;
    assert_eq!(results, vec![Ok(()); CLIENTS]);
    let entries = store.0.entries();
    assert_eq!(entries.keys().filter(|key| key.starts_with("copy/")).count(), CLIENTS);
    assert!(!entries.keys().any(|key| key.starts_with("core/journal/")));
    assert_eq!(store.1.get("last").await.unwrap().unwrap(), names()[CLIENTS - 1]);
}

#[tokio::test]
async fn commits_that_wait_outlast_the_sealing() {
    let (storage, barrier) = fresh(Kind::Plain).await;
    storage.hold_next();
    let seal = async {
        storage.held().await;
        barrier.seal();
        storage.release();
    };
    let (a, b) = (count(&barrier, "a"), count(&barrier, "b"));
    let results = tokio::join!(biased; barrier.put("first", "1"), a, b, seal);
    assert_eq!(results, (Ok(()), Ok(()), Ok(()), ()));
    let reopened = Barrier::open(storage, &root()).await.unwrap();
    assert_eq!([number(&reopened, "a").await, number(&reopened, "b").await], [1, 1]);
}

#[tokio::test]
async fn only_one_of_two_changes_of_a_key_succeeds() {
    let store = fresh(Kind::Plain).await;
    let results = count_together(&store, &["a", "b", "a", "c"].map(String::from), Power::On).await;
    assert_eq!(results, [Ok(()), Ok(()), Err(Error::Conflict), Ok(())]);
    for name in ["a", "b", "c"] {
        assert_eq!(number(&store.1, name).await, 1);
    }
}

#[tokio::test]
async fn an_outdated_commit_fails_alone() {
    let (storage, barrier) = fresh(Kind::Plain).await;
    let outdated = barrier.begin();
    outdated.get("first").await.unwrap();
    outdated.put("count/late", vec![1]);
    outdated.put("copy/late", vec![1]);
    storage.hold_next();
    let release = async {
        storage.held().await;
        storage.release();
    };
    let (a, b) = (count(&barrier, "a"), count(&barrier, "b"));
    let results = tokio::join!(biased; barrier.put("first", "1"), a, outdated.commit(), b, release);
    assert_eq!(results, (Ok(()), Ok(()), Err(Error::Conflict), Ok(()), ()));
    assert_eq!(number(&barrier, "late").await, 0);
}

#[tokio::test]
async fn a_crash_at_any_write_keeps_each_acknowledged_commit_whole() {
    for cut in [Power::CutAfter, Power::LostAfter] {
        for writes in 0..2 * CLIENTS + 5 {
            let store = fresh(Kind::Plain).await;
            let results = count_together(&store, &names(), cut(writes)).await;
            let reopened = Barrier::open(store.0.copy(), &root()).await.unwrap();
            store.0.power(Power::On);
            store.1.put("later", "1").await.unwrap();
            for (name, result) in names().iter().zip(results) {
                let found = [number(&reopened, name).await, number(&store.1, name).await];
                match result {
                    Ok(()) => assert_eq!(found, [1, 1], "{:?}", cut(writes)),
                    Err(Error::Storage(error)) if error.maybe_applied => {}
                    Err(_) => assert_eq!(found, [0, 0], "{:?}", cut(writes)),
                }
            }
        }
    }
}

/// Writes one key, if another one does not exist.
async fn put_unless(barrier: &Barrier, key: &str, absent: &str) -> Result<(), Error> {
    let t = barrier.begin();
    assert_eq!(t.get(absent).await?, None);
    t.put(key, "1");
    t.commit().await
}

#[tokio::test]
async fn single_writes_do_not_wait_for_each_other() {
    for kind in [Kind::Plain, Kind::Batched] {
        let (storage, barrier) = fresh(kind).await;
        storage.hold_next();
        let observe = async {
            storage.held().await;
            storage.hold_next();
            storage.release();
            storage.held().await;
            // The storage has no other events, and all its calls yield.
            for _ in 0..100 {
                tokio::task::yield_now().await;
            }
            let written = names().iter().filter(|name| storage.raw(name).is_some()).count();
            storage.release();
            written
        };
        let names = names();
        let commits = join_all(names.iter().map(|name| put_unless(&barrier, name, "none")));
        let (_, results, written) =
            tokio::join!(biased; barrier.put("first", "1"), commits, observe);
        assert_eq!((results, written), (vec![Ok(()); CLIENTS], CLIENTS - 1), "{kind:?}");
    }
}

#[tokio::test]
async fn single_writes_keep_their_order_if_one_checks_the_key_of_another() {
    let conflict = Err(Error::Conflict);
    for kind in [Kind::Plain, Kind::Batched] {
        for (pairs, expected) in [
            ([("a", "a"), ("a", "a"), ("c", "c")], [Ok(()), conflict.clone(), Ok(())]),
            ([("a", "b"), ("b", "a"), ("c", "d")], [Ok(()), conflict.clone(), Ok(())]),
            ([("a", "x"), ("b", "a"), ("c", "b")], [Ok(()), conflict.clone(), Ok(())]),
            ([("a", "x"), ("c", "first"), ("x", "y")], [Ok(()), conflict.clone(), Ok(())]),
        ] {
            let (storage, barrier) = fresh(kind).await;
            storage.hold_next();
            let release = async {
                storage.held().await;
                storage.release();
            };
            let commits = join_all(pairs.map(|(key, absent)| put_unless(&barrier, key, absent)));
            let (_, results, ()) =
                tokio::join!(biased; barrier.put("first", "1"), commits, release);
            assert_eq!(results, expected, "{kind:?} {pairs:?}");
        }
    }
}

#[tokio::test]
async fn each_single_write_gets_its_own_result() {
    let (storage, barrier) = fresh(Kind::Plain).await;
    storage.hold_next();
    let release = async {
        storage.held().await;
        storage.power(Power::CutAfter(4));
        storage.release();
    };
    let names = names();
    let commits = join_all(names.iter().map(|name| put_unless(&barrier, name, "none")));
    let (_, results, ()) = tokio::join!(biased; barrier.put("first", "1"), commits, release);
    assert_eq!(results.iter().flatten().count(), 3);
    for (name, result) in names.iter().zip(results) {
        assert_eq!(storage.raw(name).is_some(), result.is_ok(), "{name}");
    }
}

/// Queues one commit for each list of keys behind a first one, and cuts the power after `writes`
/// further writes. Reports for each commit whether it has succeeded.
async fn written_first(commits: &[String], writes: usize) -> Vec<bool> {
    let (storage, barrier) = fresh(Kind::Plain).await;
    let start = |keys: &str| {
        let t = barrier.begin();
        for key in keys.split(' ') {
            t.put(key, "1");
        }
        tokio::spawn(t.commit())
    };
    storage.hold_next();
    let (first, mut tasks) = (start("first"), Vec::new());
    storage.held().await;
    for keys in commits {
        tasks.push(start(keys));
        tokio::task::yield_now().await;
    }
    storage.power(Power::CutAfter(writes + 1));
    storage.release();
    first.await.unwrap().unwrap();
    join_all(tasks).await.into_iter().map(|result| result.unwrap().is_ok()).collect()
}

#[tokio::test]
async fn a_backlog_of_single_writes_does_not_starve_the_journal() {
    // One single write, the record, its two entries, and its deletion.
    let written = written_first(&["a", "a", "a", "b c"].map(String::from), 5).await;
    assert_eq!(written, [true, false, false, true]);
}

#[tokio::test]
async fn a_backlog_of_one_mount_leaves_room_in_the_next_turn() {
    let mut commits: Vec<_> = (0..128).map(|number| format!("logical/a/{number}")).collect();
    commits.push("logical/b/0".to_owned());
    assert_eq!(written_first(&commits, 128).await[126..], [true, false, true]);
}
