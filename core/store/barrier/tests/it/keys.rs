//! Tests of the keyring: initialization, rotation, encryption counts, root key changes, and
//! standbys.

use std::time::Duration;

use barrier::{
    Barrier, Error, ExportedKeys, RotationChange, RotationConfig, RotationReason, Store,
};
use plugin_api::{Check, Version, Write};
use testkit::flaky::{FlakyStorage, KINDS, Kind};

use crate::support::{change_root_key, fresh, now, other_root, root, rotate};

#[tokio::test]
async fn a_store_is_initialized_only_once() {
    for kind in KINDS {
        let storage = FlakyStorage::new(kind);
        let store = Store::from(storage.clone());
        assert!(!Barrier::is_initialized(&store).await.unwrap());
        let opened = Barrier::open(storage.clone(), &root()).await.map(|_| ());
        assert_eq!(opened, Err(Error::NotInitialized));
        let record = Write::Put("core/seal-config".to_owned(), "{}".into());
        Barrier::initialize_with(storage.clone(), &root(), vec![record], now()).await.unwrap();
        assert!(Barrier::is_initialized(&store).await.unwrap());
        assert_eq!(storage.raw("core/seal-config").unwrap(), "{}");
        let before = storage.entries();
        let again = Barrier::initialize(storage.clone(), &root(), now()).await.map(|_| ());
        assert_eq!(again, Err(Error::AlreadyInitialized));
        let other = Barrier::open(storage.clone(), &other_root()).await.map(|_| ());
        assert_eq!(other, Err(Error::WrongRootKey));
        assert_eq!(storage.entries(), before);
        let barrier = Barrier::open(storage, &root()).await.unwrap();
        assert!(barrier.verify_root_key(&root()).unwrap());
        assert!(!barrier.verify_root_key(&other_root()).unwrap());
    }
}

#[tokio::test]
async fn rotation() {
    for kind in KINDS {
        let (storage, barrier) = fresh(kind).await;
        barrier.put("a", "one").await.unwrap();
        let later = now() + jiff::SignedDuration::from_hours(1);
        assert_eq!(rotate(&barrier, later).await.unwrap().get(), 2);
        let info = barrier.key_info().unwrap();
        assert_eq!((info.term.get(), info.install_time, info.encryptions), (2, later, 0));
        barrier.put("b", "two").await.unwrap();
        assert_eq!(storage.raw("a").unwrap()[..5], [0, 0, 0, 1, 2]);
        assert_eq!(storage.raw("b").unwrap()[..5], [0, 0, 0, 2, 2]);
        assert_eq!(storage.raw("core/root-key").unwrap()[..5], [0, 0, 0, 2, 2]);
        assert_eq!(storage.raw("core/upgrade/1").unwrap()[..5], [0, 0, 0, 1, 2]);
        assert_eq!(storage.raw("core/keyring").unwrap()[..5], [0, 0, 0, 1, 2]);
        let reopened = Barrier::open(storage.clone(), &root()).await.unwrap();
        assert_eq!(reopened.get("a").await.unwrap().unwrap(), "one");
        assert_eq!(reopened.get("b").await.unwrap().unwrap(), "two");
        let t = barrier.begin();
        t.remove_upgrades().await.unwrap();
        t.commit().await.unwrap();
        assert_eq!(storage.raw("core/upgrade/1"), None);
    }
}

#[tokio::test]
async fn rotation_settings_are_kept() {
    let (storage, barrier) = fresh(Kind::Checked).await;
    assert_eq!(barrier.rotation_config().unwrap(), RotationConfig::default());
    let interval = Duration::from_secs(48 * 3600);
    let (one, two) = (barrier.begin(), barrier.begin());
    let operations = |max| RotationChange { max_operations: Some(max), ..Default::default() };
    assert!(matches!(one.configure_rotation(operations(1)), Err(Error::RotationConfig(_))));
    assert!(!one.has_writes());
    one.configure_rotation(operations(2_000_000)).unwrap();
    two.configure_rotation(RotationChange { interval: Some(interval), ..Default::default() })
        .unwrap();
    let (one, two) = tokio::join!(one.commit(), two.commit());
    one.and(two).unwrap();
    let reopened = Barrier::open(storage, &root()).await.unwrap();
    let config = RotationConfig { enabled: true, max_operations: 2_000_000, interval };
    assert_eq!(reopened.rotation_config().unwrap(), config);
    let at = |hours| now() + jiff::SignedDuration::from_hours(hours);
    assert_eq!(reopened.rotation_due(at(47)).unwrap(), None);
    assert_eq!(reopened.rotation_due(at(48)).unwrap(), Some(RotationReason::Interval));
}

/// Checks that the barrier key is not rotated if the commit of the transaction fails.
#[tokio::test]
async fn a_conflict_rotates_nothing() {
    for kind in KINDS {
        let (storage, barrier) = fresh(kind).await;
        let before = storage.raw("core/keyring");
        let t = barrier.begin();
        t.get("a").await.unwrap();
        t.put("b", "1");
        t.rotate(now());
        barrier.put("a", "1").await.unwrap();
        assert_eq!(t.commit().await, Err(Error::Conflict), "{kind:?}");
        assert_eq!(barrier.key_info().unwrap().term.get(), 1);
        assert_eq!((storage.raw("core/keyring"), storage.raw("b")), (before, None));
    }
}

#[tokio::test]
async fn counts_survive() {
    for kind in KINDS {
        let (storage, barrier) = fresh(kind).await;
        let persist = async || {
            let t = barrier.begin();
            t.persist_counters().unwrap();
            t.commit().await.unwrap();
        };
        for number in 0..10 {
            barrier.put(&format!("k{number}"), "v").await.unwrap();
        }
        assert_eq!(barrier.key_info().unwrap().encryptions, 10);
        persist().await;
        let stored = storage.raw("core/keyring");
        persist().await;
        assert_eq!(storage.raw("core/keyring"), stored, "nothing to count, nothing written");
        // After a crash the number is an estimate, which is up to 10 too high.
        let crashed = Barrier::open(storage.copy(), &root()).await.unwrap();
        assert_eq!(crashed.key_info().unwrap().encryptions, 20);
        barrier.encrypt_blob(b"", b"").unwrap();
        let (check, write) = barrier.seal().unwrap();
        let t = barrier.begin();
        t.write_plain(check, write);
        t.commit().await.unwrap();
        let reopened = Barrier::open(storage, &root()).await.unwrap();
        assert_eq!(reopened.key_info().unwrap().encryptions, 11);
        assert!(reopened.seal().is_none());
    }
}

#[tokio::test]
async fn another_root_key() {
    for kind in KINDS {
        let (storage, barrier) = fresh(kind).await;
        barrier.put("a", "one").await.unwrap();
        let record = Write::Put("core/hsm/barrier-unseal-keys".to_owned(), "new".into());
        change_root_key(&storage, &barrier, other_root(), vec![record]).await.unwrap();
        assert!(barrier.verify_root_key(&other_root()).unwrap());
        assert_eq!(storage.raw("core/hsm/barrier-unseal-keys").unwrap(), "new");
        assert_eq!(storage.raw("core/keyring-next"), None);
        rotate(&barrier, now()).await.unwrap();
        let old = Barrier::open(storage.clone(), &root()).await.map(|_| ());
        assert_eq!(old, Err(Error::WrongRootKey));
        let reopened = Barrier::open(storage, &other_root()).await.unwrap();
        assert_eq!(reopened.get("a").await.unwrap().unwrap(), "one");
    }
}

/// Checks that a root key change fails with a conflict if another writer has changed the seal's
/// record. The storage and the keys stay unchanged.
#[tokio::test]
async fn a_changed_seal_record_is_a_conflict() {
    for kind in KINDS {
        let (storage, barrier) = fresh(kind).await;
        let before = storage.entries();
        let t = barrier.begin();
        t.put("a", "1");
        let write = Write::Put("core/seal-config".to_owned(), "new".into());
        let check = Check::VersionIs("core/seal-config".to_owned(), Version::of_value(b"old"));
        t.change_root_key(other_root(), vec![(check, write)]);
        assert_eq!(t.commit().await, Err(Error::Conflict), "{kind:?}");
        assert_eq!(storage.entries(), before, "{kind:?}");
        assert!(barrier.verify_root_key(&root()).unwrap());
    }
}

/// Checks that a standby follows any sequence of key rotations and root key changes.
#[tokio::test]
async fn standbys_follow() {
    for steps in ["r", "k", "rk", "kr", "rrkrr", "krkrk"] {
        let (storage, active) = fresh(Kind::Checked).await;
        let standby = Barrier::open(storage.clone(), &root()).await.unwrap();
        let mut roots = [other_root(), root()].into_iter().cycle();
        for step in steps.chars() {
            match step {
                'r' => drop(rotate(&active, now()).await.unwrap()),
                _ => {
                    let root_key = roots.next().unwrap();
                    change_root_key(&storage, &active, root_key, Vec::new()).await.unwrap();
                }
            }
        }
        active.put("a", "new").await.unwrap();
        if steps.contains('r') {
            assert!(matches!(standby.get("a").await, Err(Error::UnknownTerm { .. })), "{steps}");
        }
        let term = standby.refresh().await.unwrap();
        assert_eq!(term, active.key_info().unwrap().term, "{steps}");
        assert_eq!(standby.get("a").await.unwrap().unwrap(), "new", "{steps}");
        // The standby becomes active and rotates the key again.
        assert_eq!(rotate(&standby, now()).await.unwrap().get(), term.get() + 1);
        active.refresh().await.unwrap();
        standby.put("b", "newer").await.unwrap();
        assert_eq!(active.get("b").await.unwrap().unwrap(), "newer", "{steps}");
    }
}

/// Checks that no key is lost if two nodes rotate the encryption key at the same time. One of the
/// nodes gets a conflict.
#[tokio::test]
async fn rotations_at_once() {
    let (storage, one) = fresh(Kind::Checked).await;
    let two = Barrier::open(storage.clone(), &root()).await.unwrap();
    let work = async |barrier: &Barrier, name: &str| {
        for number in 0..10 {
            while let Err(error) = rotate(barrier, now()).await {
                assert_eq!(error, Error::Conflict);
            }
            barrier.put(&format!("{name}{number}"), "v").await.unwrap();
        }
    };
    tokio::join!(work(&one, "one"), work(&two, "two"));
    let reopened = Barrier::open(storage, &root()).await.unwrap();
    assert_eq!(reopened.key_info().unwrap().term.get(), 21);
    for name in ["one", "two"] {
        for number in 0..10 {
            assert!(reopened.get(&format!("{name}{number}")).await.unwrap().is_some());
        }
    }
}

#[tokio::test]
async fn the_slower_of_two_initializations_replaces_no_keyring() {
    let storage = FlakyStorage::new(Kind::Checked);
    storage.hold_next();
    let slower = async { Barrier::initialize(storage.clone(), &other_root(), now()).await };
    let faster = async {
        storage.held().await;
        Barrier::initialize(storage.clone(), &root(), now()).await.unwrap();
        storage.release();
        storage.entries()
    };

    let (result, entries) = tokio::join!(slower, faster);
    assert_eq!(result.err(), Some(Error::AlreadyInitialized));
    assert_eq!(storage.entries(), entries);
}

#[tokio::test]
async fn a_wrong_root_key_does_not_drop_an_interrupted_root_key_change() {
    for kind in KINDS {
        let (storage, _) = fresh(kind).await;
        storage.set("core/keyring-next", storage.raw("core/keyring").unwrap());
        let before = storage.entries();

        let opened = Barrier::open(storage.clone(), &other_root()).await;
        assert_eq!(opened.err(), Some(Error::WrongRootKey), "{kind:?}");
        assert_eq!(storage.entries(), before, "{kind:?}");
    }
}

#[tokio::test]
async fn exported_keys_decrypt_only_entries_of_their_terms_at_the_same_path() {
    let (storage, barrier) = fresh(Kind::Checked).await;
    barrier.put("old", "one").await.unwrap();
    rotate(&barrier, now()).await.unwrap();
    barrier.put("new", "two").await.unwrap();

    let keys = ExportedKeys::parse(barrier.export_keys(1, now()).unwrap().expose()).unwrap();
    let stored = storage.raw("new").unwrap();
    assert_eq!(keys.decrypt_entry("new", &stored).unwrap(), b"two");
    assert_eq!(keys.decrypt_entry("moved", &stored), None);
    assert_eq!(keys.decrypt_entry("old", &storage.raw("old").unwrap()), None);
}

#[tokio::test]
async fn an_export_leaves_out_keys_that_were_replaced_earlier() {
    let (_, barrier) = fresh(Kind::Checked).await;
    let old = barrier.encrypt_blob(b"token", b"old").unwrap();
    let rotated = now() + Duration::from_secs(60);
    rotate(&barrier, rotated).await.unwrap();
    let new = barrier.encrypt_blob(b"token", b"new").unwrap();
    assert_eq!(barrier.rotation_time_of(&old), Ok(Some(rotated)));
    assert_eq!(barrier.rotation_time_of(&new), Ok(None));

    for (since, has_old) in [(rotated, true), (rotated + Duration::from_secs(1), false)] {
        let keys = ExportedKeys::parse(barrier.export_keys(9, since).unwrap().expose()).unwrap();
        assert_eq!(keys.decrypt_blob(b"token", &old).is_some(), has_old);
        assert!(keys.decrypt_blob(b"token", &new).is_some());
    }
}

#[tokio::test]
async fn a_rotation_that_ends_after_the_sealing_is_stored_but_does_not_unseal() {
    let (storage, barrier) = fresh(Kind::Checked).await;
    let old_term = barrier.key_info().unwrap().term;
    let t = barrier.begin();
    t.rotate(now());

    storage.hold_next();
    let seal = async {
        storage.held().await;
        barrier.seal();
        storage.release();
    };
    let (rotated, ()) = tokio::join!(t.commit(), seal);
    assert_eq!(rotated, Ok(()));
    assert_eq!(barrier.key_info().err(), Some(Error::Sealed));

    let reopened = Barrier::open(storage, &root()).await.unwrap();
    assert!(reopened.key_info().unwrap().term > old_term);
}
