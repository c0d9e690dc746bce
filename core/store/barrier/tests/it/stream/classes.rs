//! Tests of the classes of keys in commits and reads, and of the refusals of a secondary.

use barrier::{
    Change,
    Class::{self, Local, Private, Shared},
    Error, LogOptions,
};
use testkit::flaky::{KINDS, Kind};

use super::{Node, initialized, primary};

fn classes(changes: &[Change]) -> Vec<(&str, Class)> {
    changes.iter().map(|change| (change.key.as_str(), change.class)).collect()
}

#[tokio::test]
async fn local_and_shared_keys_are_not_private() {
    let (_, node) = Node::primary(Kind::Checked).await;

    assert!(node.log().is_private("core/x"));
    for key in ["local/x", "owner/m", "owned/m/x", "x"] {
        assert!(!node.log().is_private(key), "{key}");
    }
}

#[tokio::test]
async fn a_write_has_the_class_at_its_place_in_the_order() {
    let (storage, node) = Node::primary(Kind::Checked).await;
    storage.hold_next();
    let commits: [&[(&str, bool)]; 6] = [
        &[("owned/m/early", true)],
        &[("owned/m/first", true), ("owner/m", true)],
        &[("owned/m/live", true)],
        &[("local/purge", true), ("owned/m/first", false), ("owner/m", false)],
        &[("owned/m/late", true)],
        &[("owned/m/live", false)],
    ];
    let mut tasks = Vec::new();
    for writes in commits {
        let transaction = node.begin();
        for &(key, is_put) in writes {
            if is_put { transaction.put(key, "shared") } else { transaction.delete(key) }
        }
        tasks.push(node.spawn(transaction).await);
    }
    storage.held().await;
    storage.release();
    for task in tasks {
        task.await.unwrap().unwrap();
    }
    let commits = node.log().buffered(0, usize::MAX).unwrap().unwrap();
    let found: Vec<Vec<_>> =
        commits.iter().map(|it| it.changes.iter().map(|it| it.class).collect()).collect();
    let expected: [&[Class]; 6] =
        [&[Local], &[Shared, Shared], &[Shared], &[Local, Shared, Shared], &[Local], &[Local]];
    assert_eq!(found, expected);
}

#[tokio::test]
async fn reads_find_the_class_from_the_stored_owners() {
    let (_, node) = Node::primary(Kind::Checked).await;
    for (name, class) in [("a", "shared"), ("b", "local"), ("gone", "shared")] {
        let (owner, owned) = (format!("owner/{name}"), format!("owned/{name}/x"));
        node.write(&[(&owner, class), (&owned, "1"), ("core/x", "1")]).await.unwrap();
    }
    node.put("owner/gone", "").await;
    let shared = [("owned/a/x", Shared), ("owner/a", Shared)];
    assert_eq!(classes(&node.scan(Shared).await), shared);
    let mut all = vec![
        shared[0],
        ("owned/b/x", Local),
        ("owned/gone/x", Local),
        shared[1],
        ("owner/b", Local),
    ];
    assert_eq!(classes(&node.scan(Private).await), all);
    // Of a removed owner, performance secondaries get only the deletion of the owner itself.
    all.push(("owner/gone", Shared));
    assert_eq!(classes(&node.log().read(&node.logged(0).await.unwrap()).await.unwrap()), all);
}

#[tokio::test]
async fn a_secondary_writes_received_data_only_from_the_stream() {
    for kind in KINDS {
        for (writable, refused) in [(Local, "owned/m/x"), (Private, "local/x")] {
            let options = LogOptions { writable, ..primary() };
            let node = Node::start(initialized(kind).await, Some(options)).await;
            let received = node.log().begin();
            received.put("owner/m", "shared");
            received.commit().await.unwrap();
            let error = node.write(&[("core/x", "1"), ("local/x", "1"), ("owned/m/x", "1")]).await;
            assert_eq!(error, Err(Error::Replicated(refused.to_owned())), "{kind:?}");
            assert!(node.write(&[("owner/m", "")]).await.is_err());
            assert_eq!(node.barrier.get("core/x").await, Ok(None));
            assert_eq!(node.data().await.len(), 1);
            node.put("core/x", "1").await;
            let own = node.write(&[("owner/own", "local"), ("owned/own/x", "1")]).await;
            assert_eq!(own.is_ok(), writable == Local);
        }
    }
}

#[tokio::test]
async fn the_cache_of_owners_has_a_limit() {
    let (_, node) = Node::primary(Kind::Checked).await;
    let class_of_write = async || {
        let before = node.log().position().number;
        node.put("owned/m/x", "1").await;
        node.logged(before).await.unwrap()[0].1
    };
    assert_eq!(class_of_write().await, Local);

    // The stream misses a write without the claim, so the class shows whether the owner is cached.
    node.barrier.put("owner/m", "shared").await.unwrap();
    assert_eq!(class_of_write().await, Local);

    for commit in 0..1024 {
        let transaction = node.begin();
        for write in 0..32 {
            transaction.delete(&format!("owned/{commit}-{write}/x"));
        }
        transaction.commit().await.unwrap();
    }
    assert_eq!(class_of_write().await, Shared);
}
