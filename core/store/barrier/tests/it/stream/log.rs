//! Tests of the size of the buffer and the log, and of reading them.

use barrier::{Class, LogOptions};
use testkit::flaky::{KINDS, Kind, Power};

use super::{Follower, Node, initialized, primary, records, set_reserved};

#[tokio::test]
async fn a_secondary_behind_the_buffer_catches_up_from_the_log() {
    for kind in KINDS {
        let options = LogOptions { buffer_bytes: 2000, ..primary() };
        let node = Node::start(initialized(kind).await, Some(options)).await;
        node.put("deleted", "1").await;
        let mut follower = Follower::copy_of(&node).await;
        for number in 0..20 {
            node.put(&format!("local/{}", number % 7), &number.to_string()).await;
        }
        node.put("deleted", "").await;
        assert_eq!(node.log().buffered(1, usize::MAX), Ok(None));
        assert_eq!(node.log().buffered(20, 0).unwrap().unwrap().len(), 1);
        assert_eq!(node.log().buffered(22, 0), Ok(Some(Vec::new())));
        assert_eq!(node.log().buffered(23, 0), Ok(None));
        assert!(node.log().age(22).is_some() && node.log().age(1).is_none());
        follower.catch_up(&node).await;
        assert_eq!(follower.data, node.data().await, "{kind:?}");
    }
}

#[tokio::test]
async fn numbers_and_logged_keys_continue_across_folders() {
    let storage = std::sync::Arc::new(storage::Inmem::new());
    barrier::Barrier::initialize(storage.clone(), &crate::support::root(), crate::support::now())
        .await
        .unwrap();
    let node = Node::start(storage.clone(), Some(primary())).await;
    for number in 1..=4200 {
        node.put(&number.to_string(), "1").await;
    }
    let next = Node::start(storage, Some(primary())).await;
    assert_eq!(next.log().position(), node.log().position());
    for after in [0, 4094, 4095, 4096] {
        assert_eq!(next.logged(after).await.unwrap().len() as u64, 4200 - after);
    }
    next.log().keep_after(4150);
    next.trim().await;
    assert_eq!(next.logged(4149).await, None);
    assert_eq!(next.logged(4150).await.unwrap().len(), 50);
}

#[tokio::test]
async fn trimming_keeps_what_secondaries_need_and_the_last_number() {
    for kind in KINDS {
        let (storage, node) = Node::primary(kind).await;
        for _ in 0..10 {
            node.put("a", "1").await;
        }
        for (needless, kept) in [(0, 10), (4, 6), (2, 6), (u64::MAX, 1)] {
            node.log().keep_after(needless);
            node.trim().await;
            assert_eq!(records(&storage).len(), kept, "{kind:?}");
        }
        let reads = storage.reads();
        storage.power(Power::Off);
        node.trim().await;
        assert_eq!(storage.reads(), reads, "an idle log needs no storage call");
        storage.power(Power::On);
        let next = Node::start(storage, Some(primary())).await;
        assert_eq!(next.log().position().number, 10, "{kind:?}");
    }
}

#[tokio::test]
async fn the_log_stays_within_its_size_without_any_secondary() {
    let storage = initialized(Kind::Checked).await;
    for _ in 0..3 {
        let options = LogOptions { log_bytes: 4000, ..primary() };
        let node = Node::start(storage.clone(), Some(options)).await;
        for _ in 0..50 {
            node.put("a", "1").await;
        }
        node.trim().await;
        let bytes: usize = records(&storage).iter().map(|(_, bytes)| bytes).sum();
        assert!((3000..=4000).contains(&bytes), "{bytes}");
        assert_eq!(node.logged(0).await, None);
    }
}

#[tokio::test]
async fn a_damaged_record_forces_a_full_copy() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    for key in ["a", "b", "c"] {
        node.put(key, "1").await;
    }
    storage.set(&records(&storage)[1].0, "damaged");
    assert_eq!(node.logged(0).await, None);
    assert_eq!(node.logged(2).await, Some(vec![("c".to_owned(), Class::Shared)]));
}

#[tokio::test]
async fn a_cluster_without_secondaries_only_counts_its_commits() {
    let storage = initialized(Kind::Checked).await;
    let node =
        Node::start(storage.clone(), Some(LogOptions { is_source: false, ..primary() })).await;
    node.put("a", "1").await;
    node.put("a", "2").await;
    assert_eq!((node.log().buffered(1, 0), node.logged(1).await), (Ok(None), None));
    node.trim().await;
    assert_eq!((records(&storage).len(), node.log().position().number), (1, 2));
}

#[tokio::test]
async fn a_scan_includes_a_commit_that_waits_in_the_journal() {
    let (storage, node) = Node::primary(Kind::Plain).await;
    storage.power(Power::CutAfter(1));
    node.put("a", "1").await;
    storage.power(Power::On);
    assert!(storage.raw("a").is_none());
    assert_eq!(node.logged(0).await, Some(vec![("a".to_owned(), Class::Shared)]));
    assert_eq!(node.data().await.into_keys().collect::<Vec<_>>(), ["a"]);
}

#[tokio::test]
async fn a_record_with_an_unknown_class_forces_a_full_copy() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    node.put("a", "1").await;

    for (class, keys) in [(b'l', Some(vec![("b".to_owned(), Class::Local)])), (b'x', None)] {
        // A record has its version, the number of its first commit, and each key after its class.
        let record = [&[1][..], &1_u64.to_be_bytes(), &[class], b"b\0"].concat();
        set_reserved(&storage, &records(&storage)[0].0, &record);
        assert_eq!(node.logged(0).await, keys);
    }
}
