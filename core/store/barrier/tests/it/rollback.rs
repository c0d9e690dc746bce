//! Tests of a protected claim on a storage that returns to an earlier state.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use barrier::{Barrier, Claim, Error, Result, RollbackOptions, Store};
use testkit::flaky::{FlakyStorage, Kind, Power};

use crate::support::{claim, fresh, now, root};

const CLAIM: &str = "core/activation";

#[derive(Clone)]
struct Node {
    storage: Arc<FlakyStorage>,
    store: Store,
    barrier: Barrier,
    claim: Claim,
}

impl Node {
    async fn new() -> Self {
        Self::activate(fresh(Kind::Checked).await.0).await
    }

    async fn activate(storage: Arc<FlakyStorage>) -> Self {
        let store = Store::from(storage.clone());
        let barrier = Barrier::open(store.clone(), &root()).await.unwrap();
        let claim = claim(&barrier).await;
        let options =
            RollbackOptions { is_structure: |key| key.starts_with("mounts/"), is_alone: false };
        barrier.protect_claim(&claim, options).await.unwrap();
        Self { storage, store, barrier, claim }
    }

    /// Commits one of the changes that the tests name.
    async fn change(&self, what: &str) -> Result<()> {
        let t = self.barrier.begin().with_claim(Some(self.claim.clone()));
        let (verb, key) = what.split_once(' ').unwrap_or((what, ""));
        if matches!(verb, "update" | "revoke") {
            t.get(key).await?;
        }
        match verb {
            "rotate" => t.rotate(now()),
            "fill" => (0..64).for_each(|number| t.put(&format!("{key}{number}"), "v")),
            "put" | "update" => t.put(key, "v"),
            _ => t.delete(key),
        }
        t.commit().await
    }

    /// Commits a change, which the storage then loses.
    async fn lose(&self, what: &str) {
        let backup = self.storage.copy();
        self.change(what).await.unwrap();
        self.storage.return_to(&backup);
    }

    async fn confirm(&self) -> Result<()> {
        self.barrier.confirm_claim(&self.claim).await
    }

    async fn finds_rollback(&self) -> bool {
        self.barrier.look_for_rollback(CLAIM).await.unwrap();
        self.store.take_rollback()
    }
}

#[tokio::test]
async fn a_new_version_of_the_same_claim_hides_no_lost_commit() {
    let node = Node::new().await;
    node.lose("put a").await;

    // The version is a digest of the ciphertext, which a second encryption changes.
    let other = Barrier::open(Store::from(node.storage.clone()), &root()).await.unwrap();
    let rewrite = other.begin();
    let claim = rewrite.get(CLAIM).await.unwrap().unwrap();
    rewrite.put(CLAIM, claim);
    rewrite.commit().await.unwrap();

    assert_eq!(node.confirm().await, Err(Error::Deposed));
    assert!(node.finds_rollback().await);
}

#[tokio::test]
async fn nothing_is_written_after_the_loss_of_a_mount_or_a_key() {
    for lost in ["put mounts/a", "rotate", "fill mounts/"] {
        let node = Node::new().await;
        node.lose(lost).await;
        let before = node.storage.entries();
        assert_eq!(node.change("put a").await, Err(Error::Deposed), "{lost}");
        assert_eq!(node.storage.entries(), before);
        assert!(node.finds_rollback().await && !node.finds_rollback().await, "{lost}");
        node.barrier.refresh().await.unwrap();
        let node = Node { claim: node.barrier.replace_claim(&node.claim).await.unwrap(), ..node };
        node.lose(lost).await;
        assert_eq!(node.change("put a").await, Err(Error::Deposed), "{lost}");
    }
}

#[tokio::test]
async fn the_loss_of_one_commit_is_noticed_behind_many_later_ones() {
    for lost in ["put new", "put token", "delete token"] {
        let node = Node::new().await;
        node.change("put token").await.unwrap();
        node.confirm().await.unwrap();
        node.lose(lost).await;
        for number in 0..200 {
            node.change(&format!("put later/{number}")).await.unwrap();
        }
        assert_eq!(node.confirm().await, Err(Error::Deposed), "{lost}");
        assert!(node.store.take_rollback());
        assert_eq!(node.change("put a").await, Err(Error::Deposed));
    }
}

#[tokio::test]
async fn sealing_before_a_renewal_hides_no_lost_commit() {
    let node = Node::new().await;
    let backup = node.storage.copy();
    node.change("put a").await.unwrap();

    // The second barrier reads the claim, like a check that began just before the sealing.
    let barrier = Barrier::open(node.store.clone(), &root()).await.unwrap();
    drop(node.barrier.seal());
    let node = Node { barrier, ..node };
    node.confirm().await.unwrap();
    assert!(!node.finds_rollback().await);

    node.storage.return_to(&backup);
    assert!(node.finds_rollback().await);
}

#[tokio::test]
async fn a_conflict_with_a_lost_write_is_not_retried() {
    let node = Node::new().await;
    let backup = node.storage.copy();
    node.change("put a").await.unwrap();
    let t = node.barrier.begin().with_claim(Some(node.claim.clone()));
    t.get("a").await.unwrap();
    t.put("a", "next");
    node.storage.return_to(&backup);
    assert_eq!(t.commit().await, Err(Error::Deposed));
    assert!(node.store.take_rollback());
}

#[tokio::test]
async fn a_second_update_does_not_hide_the_loss_of_the_first() {
    let node = Node::new().await;
    node.change("put a").await.unwrap();
    node.lose("update a").await;
    node.change("update a").await.unwrap();
    assert_eq!(node.confirm().await, Err(Error::Deposed));
}

#[tokio::test]
async fn a_former_active_node_notices_what_its_successor_cannot_know() {
    let changes = ["revoke token", "update token", "delete token", "rotate"];
    for (change, is_lost) in changes.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let node = Node::new().await;
        node.change("put token").await.unwrap();
        match is_lost {
            true => node.lose(change).await,
            false => node.change(change).await.unwrap(),
        }
        let successor = Node::activate(node.storage.clone()).await;
        for _ in 0..3 {
            successor.change("put mounts/b").await.unwrap();
        }
        assert_eq!(node.finds_rollback().await, is_lost, "{change}");
        assert_eq!(node.barrier.replace_claim(&node.claim).await.err(), Some(Error::Deposed));
    }
}

#[tokio::test]
async fn commits_do_not_wait_for_each_other_or_for_a_renewal() {
    let node = Node::new().await;
    for (slow, fast) in [("put a", "put mounts/a"), ("put mounts/b", "put b")] {
        node.storage.hold_next();
        let overtake = async {
            node.storage.held().await;
            node.change(fast).await.unwrap();
            node.storage.release();
        };
        tokio::join!(node.change(slow), overtake).0.unwrap();
    }
    node.confirm().await.unwrap();
    assert!(node.barrier.has_claim(&node.claim).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn contention_is_no_rollback() {
    let node = Node::new().await;
    let changes = ["put a", "update a", "delete a", "revoke a", "update b", "put mounts/a", ""];
    let tasks = changes.map(|what| {
        let node = node.clone();
        tokio::spawn(async move {
            for _ in 0..500 {
                let done =
                    if what.is_empty() { node.confirm().await } else { node.change(what).await };
                assert!(matches!(done, Ok(()) | Err(Error::Conflict)), "{what}: {done:?}");
            }
        })
    });
    for task in tasks {
        task.await.unwrap();
    }
    assert!(!node.finds_rollback().await);
}

#[tokio::test]
async fn damage_a_lost_answer_and_an_older_release_are_no_rollback() {
    let node = Node::new().await;
    node.change("put a").await.unwrap();
    node.storage.set("a", "damaged");
    node.storage.power(Power::LostAfter(0));
    assert!(matches!(node.confirm().await, Err(Error::Storage(_))));
    node.storage.power(Power::On);
    node.change("put b").await.unwrap();
    node.confirm().await.unwrap();
    // An idle node writes nothing.
    node.storage.power(Power::CutAfter(0));
    node.confirm().await.unwrap();
    node.storage.power(Power::On);

    node.barrier.put(CLAIM, crypto::random::bytes::<32>().to_vec()).await.unwrap();
    assert!(!node.finds_rollback().await);
    let backup = node.storage.copy();
    node.barrier.put(CLAIM, crypto::random::bytes::<32>().to_vec()).await.unwrap();
    let upgraded = Node::activate(node.storage.clone()).await;
    assert!(!node.finds_rollback().await);
    node.storage.return_to(&backup);
    assert!(upgraded.finds_rollback().await);
}

#[tokio::test]
async fn a_renewal_of_the_claim_does_not_prevent_a_takeover() {
    let node = Node::new().await;
    let standby = Barrier::open(node.storage.clone(), &root()).await.unwrap();
    let found = standby.find_claim(CLAIM).await.unwrap();
    node.change("put mounts/a").await.unwrap();

    let claim = standby.claim(found).await.unwrap();
    assert!(standby.has_claim(&claim).await.unwrap());
    assert_eq!(node.change("put a").await, Err(Error::Deposed));
}

#[tokio::test]
async fn a_sealed_barrier_does_not_treat_the_claim_as_damaged() {
    let node = Node::new().await;
    node.barrier.seal();
    assert_eq!(node.barrier.find_claim(CLAIM).await.err(), Some(Error::Sealed));
}

#[tokio::test]
async fn a_full_batch_whose_separate_renewal_fails_may_be_applied() {
    let node = Node::new().await;
    node.storage.power(Power::CutAfter(1));

    let result = node.change("fill mounts/").await;
    assert!(matches!(&result, Err(Error::Storage(error)) if error.maybe_applied), "{result:?}");
    assert!(node.storage.raw("mounts/63").is_some());
}

#[tokio::test]
async fn a_renewal_succeeds_after_one_whose_response_was_lost() {
    let node = Node::new().await;
    node.storage.power(Power::LostAfter(0));
    node.change("put mounts/a").await.unwrap_err();
    node.storage.power(Power::On);

    node.change("put mounts/b").await.unwrap();
    assert!(node.storage.raw("mounts/b").is_some());
    assert!(!node.finds_rollback().await);
}

#[tokio::test]
async fn a_commit_that_overtakes_the_verification_of_its_key_is_no_rollback() {
    let node = Node::new().await;
    node.change("put a").await.unwrap();

    node.storage.hold_next();
    let overtake = async {
        // The first call renews the claim, and the second one verifies the key.
        node.storage.held().await;
        node.storage.hold_next();
        node.storage.release();
        node.storage.held().await;

        node.change("put a").await.unwrap();
        node.storage.release();
    };
    let (confirmed, ()) = tokio::join!(node.confirm(), overtake);
    assert_eq!(confirmed, Ok(()));
    assert!(!node.finds_rollback().await);
}

#[tokio::test]
async fn at_most_100_000_keys_are_remembered_between_two_renewals() {
    let node = Node::new().await;
    for folder in 0..=100_000 / 64 {
        node.change(&format!("fill {folder}/")).await.unwrap();
    }
    node.lose("put a").await;
    assert_eq!(node.confirm().await, Ok(()));

    node.lose("put a").await;
    assert_eq!(node.confirm().await, Err(Error::Deposed));
}

#[tokio::test]
async fn a_store_is_idle_until_it_reads_a_renewed_claim_or_the_time_is_too_old() {
    const HOUR: Duration = Duration::from_secs(3600);
    let node = Node::new().await;
    node.confirm().await.unwrap();

    let time = Instant::now();
    assert!(node.store.is_idle_since(time, HOUR));
    assert!(!node.store.is_idle_since(time, Duration::ZERO));

    node.change("put mounts/a").await.unwrap();
    node.confirm().await.unwrap();
    assert!(!node.store.is_idle_since(time, HOUR));
}
