//! Tests of the sequencer: the order of commits, merged batches, and the limits of a storage.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use barrier::Error;
use plugin_api::{ErrorKind, Storage};
use testkit::flaky::{KINDS, Kind};

use super::{Data, Follower, Node, Probe, apply, initialized, primary};
use crate::support::{now, other_root};

const ACCOUNTS: usize = 12;

/// Starts a primary on a storage with at most `ops` writes per batch and short values.
async fn limited(kind: Kind, ops: usize, bytes: usize) -> (Arc<Probe>, Node) {
    let storage = initialized(kind).await;
    let limits = storage.capabilities().with_entry_limits(512, 1024);
    let limits = if kind == Kind::Plain { limits } else { limits.with_batches(ops, bytes) };
    let probe = Probe::new(&storage, limits);
    (probe.clone(), Node::start(probe, Some(primary())).await)
}

fn number(value: &[u8]) -> i64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

async fn transfer(node: &Node, from: usize, to: usize) {
    loop {
        let transaction = node.begin();
        for (account, amount) in [(from, -1), (to, 1)] {
            let key = format!("account/{}", account % ACCOUNTS);
            let balance = transaction.get(&key).await.unwrap().map_or(0, |it| number(&it));
            transaction.put(&key, (balance + amount).to_string());
        }
        transaction.put("last", format!("{from}"));
        match transaction.commit().await {
            Err(Error::Conflict) => {}
            done => return done.unwrap(),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_prefix_of_concurrent_commits_is_consistent() {
    for kind in KINDS {
        let (probe, node) = limited(kind, 12, 2048).await;
        let clients = (0..16).map(|client| {
            let node = node.clone();
            tokio::spawn(async move {
                for round in 0..10 {
                    transfer(&node, client + round, client + 2 * round + 1).await;
                }
            })
        });
        for client in clients.collect::<Vec<_>>() {
            client.await.unwrap();
        }
        let commits = node.log().buffered(0, usize::MAX).unwrap().unwrap();
        assert_eq!(commits.len(), 160, "{kind:?}");
        let mut data = Data::new();
        for (commit, expected) in commits.into_iter().zip(1..) {
            assert_eq!(commit.position.number, expected);
            apply(&mut data, commit.changes);
            let accounts = data.iter().filter(|(key, _)| key.starts_with("account/"));
            assert_eq!(accounts.map(|(_, it)| number(it)).sum::<i64>(), 0, "{kind:?} {expected}");
        }
        assert_eq!(data, node.data().await, "{kind:?}");
        assert_eq!(probe.running_max.load(SeqCst), 1, "{kind:?}");
    }
}

#[tokio::test]
async fn waiting_commits_share_batches_within_the_limits() {
    // The limits are the number of writes, the size of a batch, and the size of the log record.
    for (ops, bytes, key_bytes, batches) in
        [(32, 1 << 20, 8, 2), (64, 2048, 8, 2), (64, 1 << 20, 100, 6)]
    {
        let (probe, node) = limited(Kind::Checked, ops, bytes).await;
        probe.inner.hold_next();
        let mut commits = Vec::new();
        for number in 0..41 {
            let transaction = node.begin();
            transaction.put(&format!("{number:0key_bytes$}"), "a value");
            commits.push(node.spawn(transaction).await);
        }
        probe.inner.held().await;
        let before = probe.batches.load(SeqCst);
        probe.inner.release();
        for commit in commits {
            commit.await.unwrap().unwrap();
        }
        let sent = probe.batches.load(SeqCst) - before;
        assert!((batches..batches + 2).contains(&sent), "{ops} {bytes} {key_bytes}: {sent}");
        assert_eq!(node.logged(0).await.unwrap().len(), 41);
    }
}

#[tokio::test]
async fn a_conflict_or_a_refusal_fails_only_its_own_commit() {
    for kind in [Kind::Checked, Kind::Batched] {
        let (probe, node) = limited(kind, 32, 1 << 20).await;
        *probe.refused.lock() = "refused".to_owned();
        let mut transactions = Vec::new();
        let keys =
            [("x", "held"), ("held", "a"), ("x", "b"), ("b", "c"), ("x", "refused"), ("x", "d")];
        for (read, written) in keys {
            let transaction = node.begin();
            transaction.get(read).await.unwrap();
            transaction.put(written, "1");
            transactions.push(transaction);
        }
        probe.inner.hold_next();
        let mut commits = Vec::new();
        for transaction in transactions {
            commits.push(node.spawn(transaction).await);
        }
        probe.inner.held().await;
        probe.inner.release();
        let mut results = Vec::new();
        for commit in commits {
            results.push(match commit.await.unwrap() {
                Ok(()) => "ok",
                Err(Error::Conflict) => "conflict",
                Err(Error::Storage(error)) if error.message == "refused" => "refused",
                Err(error) => panic!("{error}"),
            });
        }
        assert_eq!(results, ["ok", "conflict", "ok", "conflict", "refused", "ok"], "{kind:?}");
        assert_eq!(node.log().position().number, 3);
        assert_eq!(node.data().await.into_keys().collect::<Vec<_>>(), ["b", "d", "held"]);
    }
}

#[tokio::test]
async fn a_commit_at_the_reported_limits_fits() {
    let (_, node) = limited(Kind::Checked, 8, 4096).await;
    let limits = node.log().limits();
    assert_eq!((limits.writes, limits.key_bytes), (7, 512));
    let commit = async |writes: usize, bytes: usize| {
        let transaction = node.log().begin();
        let overhead = writes * (1 + barrier::CommitLimits::WRITE_OVERHEAD);
        for number in 0..writes {
            let rest = if number == 0 { (bytes - overhead) % writes } else { 0 };
            transaction.put(&number.to_string(), vec![0; (bytes - overhead) / writes + rest]);
        }
        transaction.commit().await
    };
    commit(limits.writes, limits.bytes).await.unwrap();
    // The record had no room for the keys, so a secondary behind the buffer needs a full copy.
    assert_eq!(node.logged(0).await, None);
    assert_eq!(node.log().buffered(0, 0).unwrap().unwrap()[0].changes.len(), 7);
    for (writes, bytes) in [(limits.writes + 1, 1000), (limits.writes, limits.bytes + 1)] {
        let error = commit(writes, bytes).await.unwrap_err();
        assert!(matches!(error, Error::Storage(it) if it.kind == ErrorKind::TooLarge));
    }
    node.put("large", &"x".repeat(limits.value_bytes)).await;
    assert_eq!(node.logged(1).await.unwrap().len(), 1);
}

#[tokio::test]
async fn changes_of_the_keys_stay_out_of_the_stream() {
    for kind in KINDS {
        let (storage, node) = Node::primary(kind).await;
        let mut follower = Follower::copy_of(&node).await;
        node.put("before", "1").await;
        let transaction = node.begin();
        transaction.rotate(now());
        transaction.commit().await.unwrap();
        node.put("core/private", "1").await;
        assert_eq!(node.log().position().number, 1, "{kind:?}");
        let transaction = node.begin();
        transaction.put("with", "the root key");
        transaction.put("core/private", "2");
        let record = plugin_api::Write::Put("core/seal".to_owned(), "plain".into());
        let absent = plugin_api::Check::Absent("core/seal".to_owned());
        transaction.change_root_key(other_root(), vec![(absent, record)]);
        transaction.commit().await.unwrap();
        node.put("after", "1").await;
        let mut behind = follower.clone();
        follower.catch_up(&node).await;
        assert_eq!(follower.data.keys().collect::<Vec<_>>(), ["after", "before", "with"]);
        let barrier = barrier::Barrier::open(storage, &other_root()).await.unwrap();
        behind.catch_up(&Node::activate(barrier, Some(primary())).await).await;
        assert_eq!(behind.data, follower.data, "{kind:?}");
    }
}

#[tokio::test]
async fn settled_waits_for_the_running_batch() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    storage.hold_next();
    let transaction = node.begin();
    transaction.put("a", "1");
    let commit = node.spawn(transaction).await;
    storage.held().await;
    let (mut settled, mut beyond) =
        (Box::pin(node.log().settled()), Box::pin(node.log().wait_beyond(0)));
    assert!(futures_util::FutureExt::now_or_never(&mut settled).is_none());
    assert!(futures_util::FutureExt::now_or_never(&mut beyond).is_none());
    // The commit continues without its caller.
    commit.abort();
    storage.release();
    assert_eq!(settled.await.unwrap().number, 1);
    beyond.await.unwrap();
    let (waited, ()) = tokio::join!(node.log().wait_beyond(1), async { node.stream().stop() });
    assert_eq!(waited, Err(Error::StreamEnded));
}

#[tokio::test]
async fn commits_stay_concurrent_without_replication() {
    let storage = initialized(Kind::Checked).await;
    let node = Node::start(storage.clone(), None).await;
    storage.hold_next();
    let transaction = node.begin();
    transaction.put("slow", "1");
    let slow = node.spawn(transaction).await;
    storage.held().await;
    node.put("fast", "1").await;
    storage.release();
    slow.await.unwrap().unwrap();
    assert!(super::records(&storage).is_empty() && storage.raw("core/history").is_none());
}

#[tokio::test]
async fn tenants_take_turns_but_none_overtakes_the_change_of_an_owner() {
    let (probe, node) = limited(Kind::Checked, 12, 1 << 20).await;
    let mut keys: Vec<_> = (0..20).map(|number| format!("logical/a/{number}")).collect();
    keys.extend(["logical/b/0", "owner/c", "owned/c/0"].map(String::from));
    probe.inner.hold_next();
    let mut commits = Vec::new();
    for key in &keys {
        let transaction = node.begin();
        transaction.put(key, "1");
        commits.push(node.spawn(transaction).await);
    }
    probe.inner.held().await;
    probe.inner.release();
    for commit in commits {
        commit.await.unwrap().unwrap();
    }
    // The commit of mount b follows the running commit and the oldest waiting one.
    keys[2..=20].rotate_right(1);
    let buffered = node.log().buffered(0, usize::MAX).unwrap().unwrap();
    let changes = buffered.into_iter().flat_map(|commit| commit.changes);
    assert_eq!(changes.map(|change| change.key).collect::<Vec<_>>(), keys);
}
