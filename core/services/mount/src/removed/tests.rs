//! Tests of the cleanup after a mount is removed.

use logical::testing::Memory;

use super::*;
use crate::table::tests::new_table;

#[tokio::test]
async fn data_is_deleted_in_several_transactions() {
    let store = Memory::default();
    store.put("logical/other/x", Bytes::new()).unwrap();
    for n in 0..200 {
        store.put(&format!("logical/gone/{}/{}", n % 3, n), Bytes::new()).unwrap();
        store.put(&format!("local/logical/gone/{n}"), Bytes::new()).unwrap();
    }
    // Older versions wrote no record of the mount.
    let key = format!("{PURGE_INTENTS}gone");
    store.put(&key, Bytes::from_static(b"logical/gone/")).unwrap();
    let mut left = store.keys().len();
    while store.keys().contains(&key) {
        purge(&store, &key, false).await.unwrap();
        let now = store.keys().len();
        assert!(left - now <= PURGE_MAX + 1, "{left} {now}");
        left = now;
    }
    assert_eq!(store.keys(), ["logical/other/x"]);
}

#[tokio::test]
async fn an_engine_that_the_build_lacks_may_have_external_leases() {
    let (store, table) = new_table().await;
    for (class, kind, expected) in [
        (MountClass::Secret, "kv", false),
        (MountClass::Secret, "database", true),
        (MountClass::Auth, "ldap", false),
    ] {
        let record = MountRecord::new(class, "gone/", kind);
        start_purge(&store, class, &record.uuid, Some(&record)).unwrap();

        let mount = table.removed(&store, &data_prefix(class, &record.uuid)).await.unwrap();
        assert_eq!(mount.unwrap().has_external_leases, expected, "{kind}");
    }
}

#[tokio::test]
async fn a_removed_mount_is_known_until_its_data_is_deleted() {
    let (store, table) = new_table().await;
    let kind = crate::EnableRequest { kind: "kv".to_owned(), ..crate::EnableRequest::default() };
    table.enable(&store, MountClass::Secret, "kv", kind).await.unwrap();
    store.commit();
    let mount = table.at("kv").unwrap();
    mount.view(&store).put("data", Bytes::new()).unwrap();
    table.disable(&store, MountClass::Secret, "kv").await.unwrap();
    store.commit();
    let (prefix, key) = (mount.data_prefix(), format!("{PURGE_INTENTS}{}", mount.record.uuid));
    assert!(table.by_data_prefix(prefix).is_none());
    assert_eq!(table.removed(&store, prefix).await.unwrap().unwrap().path(), "kv/");
    purge(&store, &key, false).await.unwrap();
    assert!(table.removed(&store, prefix).await.unwrap().is_none());
    assert!(!store.keys().iter().any(|key| key.contains(&mount.record.uuid)));
}
