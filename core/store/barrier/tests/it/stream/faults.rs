//! Tests of the log at crashes, unknown outcomes, and losses in the storage.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use barrier::{Barrier, Class, Ending, Error, Result, StreamOptions};
use plugin_api::{ErrorKind, Storage};
use testkit::{
    flaky::{FlakyStorage, KINDS, Kind, Power},
    listings::{Omission, Omitting},
};

use super::{Follower, Node, Probe, initialized, primary};
use crate::support::{claim, now, root};

/// Starts an activation, commits twice, and trims the log in between.
async fn work(barrier: Barrier, acknowledged: &mut u64) -> Result<()> {
    let claim = barrier.claim(barrier.find_claim("core/activation").await?).await?;
    let options = StreamOptions { has_standbys: false, replication: Some(primary()) };
    let node = Node { claim: barrier.start_stream(claim, options).await?, barrier };
    node.write(&[("a", "2"), ("b", "")]).await?;
    *acknowledged += 1;
    node.log().keep_after(2);
    node.stream().trim_log().await?;
    node.write(&[("c", "3")]).await?;
    *acknowledged += 1;
    Ok(())
}

#[tokio::test]
async fn the_log_has_exactly_the_commits_that_survive_a_crash() {
    for kind in KINDS {
        let (original, node) = Node::primary(kind).await;
        node.put("a", "1").await;
        node.put("b", "1").await;
        let follower = Follower::copy_of(&node).await;
        for cut in [Power::CutAfter, Power::LostAfter] {
            for writes in 0.. {
                let (storage, mut acknowledged) = (original.copy(), 2);
                let barrier = Barrier::open(storage.clone(), &root()).await.unwrap();
                storage.power(cut(writes));
                let done = work(barrier.clone(), &mut acknowledged).await;
                let was_cut = barrier.get("nothing").await.is_err();
                let restarted = Node::start(storage.copy(), Some(primary())).await;
                storage.power(Power::On);
                for node in [restarted, Node::activate(barrier, Some(primary())).await] {
                    let context = format!("{kind:?} {:?} {done:?}", cut(writes));
                    let (number, data) = (node.log().position().number, node.data().await);
                    assert!(number >= acknowledged, "{context}");
                    let text: Vec<_> =
                        data.iter().map(|(key, it)| format!("{key}{}", it[0] - b'0')).collect();
                    assert_eq!(
                        text.join(" "),
                        ["a1 b1", "a2", "a2 c3"][number as usize - 2],
                        "{context}"
                    );
                    let mut follower = follower.clone();
                    follower.catch_up(&node).await;
                    assert_eq!(follower.data, data, "{context}");
                }
                if done.is_ok() && !was_cut {
                    break;
                }
            }
        }
    }
}

#[tokio::test]
async fn a_late_batch_never_shares_its_number() {
    // Only a storage with checks can refuse a batch that arrives after the next claim.
    for (kind, is_before_claim) in
        [(Kind::Checked, true), (Kind::Checked, false), (Kind::Batched, true)]
    {
        let storage = initialized(kind).await;
        let probe = Probe::new(&storage, storage.capabilities());
        let old = Node::start(probe.clone(), Some(primary())).await;
        old.put("a", "1").await;
        let mut follower = Follower::copy_of(&old).await;
        probe.delays_next.store(true, SeqCst);
        let error = old.write(&[("late", "1")]).await.unwrap_err();
        assert!(matches!(error, Error::Storage(error) if error.maybe_applied));
        assert_eq!(old.write(&[("refused", "1")]).await, Err(Error::StreamEnded));
        assert_eq!(old.stream().ended().await, Ending::Outdated);
        assert_eq!(old.log().settled().await, Err(Error::StreamEnded));
        if is_before_claim {
            probe.apply_late().await.unwrap();
        }
        let claim = old.barrier.replace_claim(&old.claim).await.unwrap();
        let options = StreamOptions { has_standbys: false, replication: Some(primary()) };
        let claim = old.barrier.start_stream(claim, options).await.unwrap();
        let new = Node { barrier: old.barrier.clone(), claim };
        new.put("b", "1").await;
        if !is_before_claim {
            probe.apply_late().await.unwrap_err();
        }
        assert_eq!(new.log().position().number, 2 + u64::from(is_before_claim));
        follower.catch_up(&new).await;
        assert_eq!(follower.data, new.data().await);
        assert_eq!(follower.data.contains_key("late"), is_before_claim);
    }
}

#[tokio::test]
async fn commits_that_wait_behind_an_unknown_outcome_are_not_sent() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    storage.hold_next();
    let mut commits = Vec::new();
    for key in ["lost", "waiting"] {
        let transaction = node.begin();
        transaction.put(key, "1");
        commits.push(node.spawn(transaction).await);
    }
    storage.held().await;
    storage.power(Power::LostAfter(0));
    storage.release();
    assert_eq!(commits.pop().unwrap().await.unwrap(), Err(Error::StreamEnded));
    storage.power(Power::On);
    // A restore stores its marker after the end of the stream.
    node.put("core/restore", "1").await;
    let next = Node::start(storage, Some(primary())).await;
    assert_eq!(next.log().position().number, 1);
    assert_eq!(next.data().await.into_keys().collect::<Vec<_>>(), ["lost"]);
}

#[tokio::test]
async fn a_deposed_node_writes_no_record() {
    for kind in KINDS {
        let (storage, old) = Node::primary(kind).await;
        Node::activate(old.barrier.clone(), Some(primary())).await;
        assert_eq!(old.write(&[("a", "1")]).await, Err(Error::Deposed), "{kind:?}");
        assert_eq!(old.stream().ended().await, Ending::Deposed);
        assert!(super::records(&storage).is_empty());
    }
}

#[tokio::test]
async fn a_storage_that_loses_commits_ends_the_stream() {
    for by_commit in [true, false] {
        let (storage, node) = Node::primary(Kind::Checked).await;
        node.put("a", "1").await;
        let (replica, behind) = (storage.entries(), node.log().position());
        node.put("a", "2").await;
        let ahead = node.log().position();
        storage.clear();
        replica.into_iter().for_each(|(key, value)| storage.set(&key, value));
        let noticed = match by_commit {
            true => node.write(&[("b", "1")]).await,
            false => node.log().settled().await.map(drop),
        };
        assert_eq!(noticed, Err(Error::StreamEnded));
        assert_eq!(node.stream().ended().await, Ending::Outdated);
        let next = Node::activate(node.barrier, Some(primary())).await;
        next.put("b", "1").await;
        next.put("b", "2").await;
        assert!(next.log().contains(behind) && !next.log().contains(ahead));
    }
}

#[tokio::test]
async fn a_deposed_node_deletes_no_record() {
    let (storage, old) = Node::primary(Kind::Checked).await;
    old.put("a", "1").await;
    old.put("a", "2").await;
    Node::start(storage.clone(), Some(primary())).await;

    old.log().keep_after(2);
    assert_eq!(old.stream().trim_log().await, Err(Error::Deposed));
    assert_eq!(old.stream().check(), Err(Error::StreamEnded));
    assert_eq!(super::records(&storage).len(), 2);
}

#[tokio::test]
async fn a_folder_whose_name_leaves_no_room_for_a_keyring_has_none() {
    let storage = initialized(Kind::Checked).await;
    let limits = storage.capabilities();
    let node = Node::start(Probe::new(&storage, limits), Some(primary())).await;

    let folder = format!("{}/", "a".repeat(limits.max_key_bytes - 2));
    assert_eq!(node.log().has_unknown_keyring_at(&folder).await, Ok(false));
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_commit_that_has_waited_for_30_seconds_is_not_sent() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    storage.hold_next();
    let late = async {
        storage.held().await;
        let transaction = node.begin();
        transaction.put("late", "1");
        let commit = node.spawn(transaction).await;

        tokio::time::sleep(Duration::from_secs(31)).await;
        storage.release();
        commit.await.unwrap()
    };

    let ((), result) = tokio::join!(node.put("first", "1"), late);
    let Err(Error::Storage(error)) = result else { panic!("{result:?}") };
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Timeout, false));

    node.put("next", "1").await;
    assert_eq!(Vec::from_iter(node.data().await.into_keys()), ["first", "next"]);
}

#[tokio::test]
async fn the_full_copy_for_a_secondary_fails_if_a_listing_omits_entries() {
    let storage = Omitting::new(FlakyStorage::new(Kind::Checked));
    let barrier = Barrier::initialize(storage.clone(), &root(), now()).await.unwrap();
    let options = StreamOptions { has_standbys: false, replication: Some(primary()) };
    let claim = barrier.start_stream(claim(&barrier).await, options).await.unwrap();
    let node = Node { claim, barrier };
    node.write(&[("logical/m/a", "1"), ("sys/policy/default", "2")]).await.unwrap();

    storage.set(Omission::Path("sys/".to_owned()));
    let mut scan = node.log().scan(Class::Shared, "").await.unwrap();
    assert!(scan.next().await.is_err_and(|error| error.is_omission()));
}
