//! Tests of stores with several seals, any one of which unseals.

use std::sync::Arc;

use barrier::Barrier;
use crypto::Secret;
use plugin_api::{ErrorKind, Storage};
use seal::{
    AutoSeal, BlobInfo, ConfiguredSeal, Error, KeyChange, NextStep, Protection, RekeyTarget,
    SealName, WrapMode,
};
use testkit::flaky::{KINDS, Kind, Power};

use crate::{
    kms::Kms,
    opened::{OpenStore, configured},
    support::{enter_keys, recovery, secret, split},
};

fn name(name: &str) -> SealName {
    SealName::new(name).unwrap()
}

fn protection(seals: &[(&str, &Arc<Kms>)]) -> Protection {
    Protection::new(seals.iter().map(|(name, kms)| configured(name, kms)).collect())
}

/// Initializes a store with two seals.
async fn two_seals(kind: Kind) -> (OpenStore, [Arc<Kms>; 2], Vec<Secret<Vec<u8>>>) {
    let [a, b] = [Kms::new(), Kms::new()];
    let seals = protection(&[("a", &a), ("b", &b)]);
    let (opened, made) = OpenStore::initialize(kind, seals, &recovery(3, 2)).await;
    assert!(opened.settle(None).await.unwrap().is_empty());
    assert_eq!(opened.names(), ["a", "b"]);
    (opened, [a, b], made.recovery_keys)
}

async fn add_emergency_seal(opened: &OpenStore) -> Vec<Secret<Vec<u8>>> {
    let transaction = opened.barrier.begin();
    let storage = opened.storage();
    let added =
        opened.protection.add_shamir(storage, &transaction, name("emergency"), &split(3, 2)).await;
    transaction.commit().await.unwrap();
    added.unwrap()
}

/// Restarts the server, and unseals it with the keys of the emergency seal.
async fn restart_with_keys(
    opened: &OpenStore,
    protection: Protection,
    keys: &[Secret<Vec<u8>>],
) -> OpenStore {
    let storage = opened.storage.copy();
    protection.load(storage.as_ref()).await.unwrap();
    let seal = name("emergency");
    let mut unsealed = None;
    for key in keys {
        let entered = protection.enter_key(storage.as_ref(), Some(&seal), key.clone()).await;
        if let seal::UnsealOutcome::Unsealed(keys) = entered.unwrap() {
            unsealed = Some(keys);
        }
    }
    OpenStore::open(storage, protection, unsealed.unwrap()).await.unwrap()
}

#[tokio::test]
async fn either_seal_unseals() {
    for kind in KINDS {
        let (opened, [a, b], recovery_keys) = two_seals(kind).await;
        for (down, up) in [(&a, &b), (&b, &a)] {
            down.set_down(true);
            let restarted = opened.restart(protection(&[("a", &a), ("b", &b)])).await.unwrap();
            assert_eq!(restarted.root_key(), opened.root_key());
            // The recovery keys can be verified while the KMS of the main seal is down.
            restarted.verify(&recovery_keys[1..]).await.unwrap();
            up.set_down(true);
            let failed = opened.restart(protection(&[("a", &a), ("b", &b)])).await.err().unwrap();
            assert!(matches!(failed, Error::Seal(error) if error.kind == ErrorKind::Unavailable));
            down.set_down(false);
            up.set_down(false);
        }
    }
}

#[tokio::test]
async fn a_new_seal_does_not_hide_the_outage_of_the_old_one() {
    let [old, new] = [Kms::new(), Kms::new()];
    let seals = protection(&[("old", &old)]);
    let (opened, _) = OpenStore::initialize(Kind::Checked, seals, &recovery(1, 1)).await;
    old.set_down(true);

    let failed = opened.restart(protection(&[("new", &new), ("old", &old)])).await.err().unwrap();
    assert!(matches!(failed, Error::Seal(error) if error.kind == ErrorKind::Unavailable));
}

/// Checks that a seal still unseals if its KMS was down while the root key was replaced.
#[tokio::test]
async fn a_seal_that_was_away_has_the_new_root_key() {
    for kind in KINDS {
        let (opened, [a, b], mut recovery_keys) = two_seals(kind).await;
        for away in [&a, &b] {
            away.set_down(true);
            let before = opened.root_key();
            opened.change(KeyChange::RootKey).await.unwrap();
            assert_ne!(opened.root_key(), before);
            // New recovery keys need no KMS either.
            let new = opened.rekey(RekeyTarget::Recovery, &recovery_keys[1..]).await;
            assert_eq!(opened.verify(&recovery_keys[1..]).await, Err(Error::RecoveryMismatch));
            recovery_keys = new;
            let failed = opened.settle(None).await.unwrap();
            assert_eq!(failed.len(), 1);
            away.set_down(false);
        }
        for only in [("a", &a), ("b", &b)] {
            let restarted = opened.restart(protection(&[only])).await.unwrap();
            assert_eq!(restarted.root_key(), opened.root_key());
            restarted.verify(&recovery_keys[..2]).await.unwrap();
        }
    }
}

/// Only an envelope lets the server replace the root key while the KMS of the main seal is down.
#[tokio::test]
async fn a_main_seal_that_wraps_directly_gets_an_envelope_with_a_second_seal() {
    for is_second_a_kms in [true, false] {
        let a = Kms::new();
        let direct = ConfiguredSeal::auto(AutoSeal::new("kms", a.clone(), WrapMode::Direct));
        let main = ConfiguredSeal { name: name("a"), ..direct };
        let seals = Protection::new(vec![main.clone()]);
        let (opened, _) = OpenStore::initialize(Kind::Checked, seals, &recovery(1, 1)).await;
        let settles_with_envelope = async || {
            assert_eq!(opened.settle(None).await.unwrap(), []);
            let stored = opened.storage.raw("core/hsm/barrier-unseal-keys").unwrap();
            BlobInfo::decode_stored("a", &stored).unwrap().wrapped_key().is_some()
        };
        assert!(!settles_with_envelope().await);

        if is_second_a_kms {
            opened.protection.configure(vec![main.clone(), configured("b", &Kms::new())]);
        } else {
            add_emergency_seal(&opened).await;
        }
        assert!(settles_with_envelope().await, "{is_second_a_kms}");

        a.set_down(true);
        opened.change(KeyChange::RootKey).await.unwrap();
        a.set_down(false);

        let restarted = opened.restart(Protection::new(vec![main])).await.unwrap();
        assert_eq!(restarted.root_key(), opened.root_key());
    }
}

#[tokio::test]
async fn a_new_key_of_a_kms_renews_its_record() {
    let (opened, [a, b], _) = two_seals(Kind::Checked).await;
    let before = opened.storage.entries();
    opened.settle(None).await.unwrap();
    assert_eq!(opened.storage.entries(), before, "nothing has changed");
    for kms in [&a, &b] {
        let before = opened.storage.entries();
        kms.rotate();
        opened.settle(None).await.unwrap();
        assert_ne!(opened.storage.entries(), before);
        opened.restart(protection(&[("a", &a), ("b", &b)])).await.unwrap();
    }
}

/// Checks that the root key is not renewed without the recovery key. The recovery key would
/// otherwise need the old key of the KMS forever.
#[tokio::test]
async fn a_renewal_that_fails_half_way_changes_nothing() {
    let kms = Kms::new();
    let seal = ConfiguredSeal::auto(AutoSeal::new("kms", kms.clone(), WrapMode::Direct));
    let seals = Protection::new(vec![ConfiguredSeal { name: name("a"), ..seal }]);
    let (opened, _) = OpenStore::initialize(Kind::Checked, seals, &recovery(1, 1)).await;
    opened.settle(None).await.unwrap();
    let before = opened.storage.entries();
    kms.rotate();
    kms.limit_wraps(2);
    assert_eq!(opened.settle(None).await.unwrap(), [name("a")]);
    assert_eq!(opened.storage.entries(), before);
}

#[tokio::test]
async fn the_configuration_adds_and_removes_seals() {
    for kind in KINDS {
        let (opened, [a, b], recovery_keys) = two_seals(kind).await;
        let c = Kms::new();
        // The KMS of the removed main seal is gone.
        a.set_down(true);
        opened.protection.configure(vec![configured("b", &b), configured("c", &c)]);
        opened.protection.load(opened.storage()).await.unwrap();
        let before = opened.root_key();
        opened.settle(None).await.unwrap();
        assert_eq!(opened.names(), ["b", "c"]);
        assert_ne!(opened.root_key(), before, "the removed seal knows the old root key");
        a.set_down(false);
        assert!(opened.restart(protection(&[("a", &a)])).await.is_err());
        for only in [("b", &b), ("c", &c)] {
            let restarted = opened.restart(protection(&[only])).await.unwrap();
            restarted.verify(&recovery_keys[1..]).await.unwrap();
        }
    }
}

/// Checks that a node with an older configuration does not remove a seal that another node has
/// added.
#[tokio::test]
async fn an_old_configuration_removes_no_new_seal() {
    let [a, b] = [Kms::new(), Kms::new()];
    let (opened, _) =
        OpenStore::initialize(Kind::Checked, protection(&[("a", &a)]), &recovery(1, 1)).await;
    let old = protection(&[("a", &a)]);
    old.load(opened.storage()).await.unwrap();
    opened.protection.configure(vec![configured("b", &b)]);
    opened.protection.load(opened.storage()).await.unwrap();
    opened.settle(None).await.unwrap();
    assert_eq!(opened.names(), ["b"]);
    let old = OpenStore { protection: old, ..opened };
    assert_eq!(old.settle(None).await.unwrap(), [name("a")], "its key is retired");
    old.restart(protection(&[("b", &b)])).await.unwrap();

    a.rotate();
    old.settle(None).await.unwrap();
    assert_eq!(old.names(), ["b", "a"]);
    old.restart(protection(&[("b", &b)])).await.unwrap();
}

/// Checks that the emergency seal opens the store after the KMS key is destroyed, and that a new
/// KMS takes over.
#[tokio::test]
async fn an_emergency_seal_replaces_a_lost_kms() {
    for kind in KINDS {
        let [lost, new] = [Kms::new(), Kms::new()];
        let (opened, made) =
            OpenStore::initialize(kind, protection(&[("kms", &lost)]), &recovery(3, 2)).await;
        opened.settle(None).await.unwrap();
        lost.set_down(true);
        // The server is still unsealed, so operators can create the seal even now.
        let keys = add_emergency_seal(&opened).await;
        let opened = restart_with_keys(&opened, protection(&[("new", &new)]), &keys[1..]).await;
        assert!(opened.settle(None).await.unwrap().is_empty());
        assert_eq!(opened.names(), ["new", "emergency"]);
        let opened = opened.restart(protection(&[("new", &new)])).await.unwrap();
        let storage = opened.storage();
        opened.verify(&made.recovery_keys[1..]).await.unwrap();
        // The emergency seal knows the new root key, too.
        restart_with_keys(&opened, protection(&[("new", &new)]), &keys[..2]).await;

        let transaction = opened.barrier.begin();
        let emergency = name("emergency");
        new.set_down(true);
        let removed = opened.protection.remove_shamir(storage, &transaction, &emergency).await;
        assert!(matches!(removed, Err(Error::Seal(_))), "no other seal can open the store");
        new.set_down(false);
        opened.protection.remove_shamir(storage, &transaction, &emergency).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(opened.names(), ["new"]);
        assert!(opened.storage.raw("core/seals").is_none());
        opened.restart(protection(&[("new", &new)])).await.unwrap();
    }
}

#[tokio::test]
async fn wrong_names_are_refused() {
    let kms = Kms::new();
    let (opened, _) =
        OpenStore::initialize(Kind::Checked, protection(&[("kms", &kms)]), &recovery(1, 1)).await;
    add_emergency_seal(&opened).await;
    let (protection, storage) = (&opened.protection, opened.storage());
    for used in ["kms", "emergency"] {
        let transaction = opened.barrier.begin();
        let refused = protection.add_shamir(storage, &transaction, name(used), &split(1, 1)).await;
        assert_eq!(refused.err(), Some(Error::NameInUse(name(used))));
    }
    let key = || Secret::new(vec![7; 33]);
    let entered = protection.enter_key(storage, Some(&name("other")), key()).await;
    assert_eq!(entered.err(), Some(Error::UnknownSeal(name("other"))));
    let transaction = opened.barrier.begin();
    let removed = protection.remove_shamir(storage, &transaction, &name("kms")).await;
    assert_eq!(removed, Err(Error::NotShamir(name("kms"))));
    // The name of a Shamir seal cannot get another meaning.
    protection.configure(vec![configured("kms", &kms), configured("emergency", &kms)]);
    protection.load(storage).await.unwrap();
    let maintained = opened.maintain(None).await.unwrap();
    assert!(matches!(&maintained.failures[..], [(_, Error::NameInUse(_))]));
}

/// Checks that each seal still opens the store, whatever fails while the root key is replaced.
#[tokio::test]
async fn crashes_during_a_new_root_key() {
    for kind in KINDS {
        let (original, [a, b], _) = two_seals(kind).await;
        for power in (0..12).map(Power::CutAfter) {
            let context = format!("{kind:?} {power:?}");
            let opened = original.restart(protection(&[("a", &a), ("b", &b)])).await.unwrap();
            opened.storage.power(power);
            let _ = opened.change(KeyChange::RootKey).await;
            for first in [("a", &a), ("b", &b)] {
                let restarted = opened.restart(protection(&[first])).await;
                let restarted = restarted.unwrap_or_else(|error| panic!("{context}: {error}"));
                restarted.protection.configure(vec![configured("a", &a), configured("b", &b)]);
                restarted.settle(None).await.unwrap();
                for then in [("a", &a), ("b", &b)] {
                    let again = restarted.restart(protection(&[then])).await;
                    again.unwrap_or_else(|error| panic!("{context}: {error}"));
                }
            }
        }
    }
}

/// Checks that a rekey of the main seal keeps the other seals working.
#[tokio::test]
async fn new_unseal_keys_change_no_other_seal() {
    let kms = Kms::new();
    let seals = || vec![ConfiguredSeal::shamir(), configured("kms", &kms)];
    let (opened, made) =
        OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    opened.protection.configure(seals());
    opened.settle(None).await.unwrap();
    assert_eq!(opened.names(), ["shamir", "kms"]);
    let new = opened.rekey(RekeyTarget::Root, &made.unseal_keys).await;
    let restarted = opened.restart(Protection::new(seals())).await.unwrap();
    let storage: &dyn Storage = restarted.storage();
    let unsealed = enter_keys(&restarted.protection, storage, &new[1..]).await.unwrap();
    Barrier::open(restarted.storage.copy(), &unsealed.root_key).await.unwrap();
}

#[tokio::test]
async fn the_seal_with_the_lowest_priority_number_is_asked_first() {
    let (opened, [a, b], _) = two_seals(Kind::Checked).await;
    let unwraps = || [a.take_unwraps(), b.take_unwraps()];
    unwraps();
    for (priority, want) in [(1, [1, 0]), (3, [0, 1])] {
        let seals = vec![
            ConfiguredSeal { priority, ..configured("a", &a) },
            ConfiguredSeal { priority: 2, ..configured("b", &b) },
        ];
        opened.restart(Protection::new(seals)).await.unwrap();
        assert_eq!(unwraps(), want);
    }
}

#[tokio::test]
async fn the_last_working_seal_is_kept() {
    for (index, remaining, removed) in [(0, "a", "b"), (1, "b", "a")] {
        let (opened, all, _) = two_seals(Kind::Checked).await;
        let kms = &all[index];
        kms.set_disabled(true);
        opened.protection.configure(vec![configured(remaining, kms)]);
        assert_eq!(opened.settle(None).await.unwrap(), [name(remaining), name(removed)]);
        // The stanza names a KMS that works, but has another key.
        opened.protection.configure(vec![configured(remaining, &Kms::new())]);
        assert_eq!(opened.settle(None).await.unwrap(), [name(removed)]);
        assert_eq!(opened.names(), ["a", "b"]);
        kms.set_disabled(false);
        opened.protection.configure(vec![configured(remaining, kms)]);
        assert!(opened.settle(None).await.unwrap().is_empty());
        assert_eq!(opened.names(), [remaining]);
    }
}

#[tokio::test]
async fn a_removal_replaces_the_root_key_after_a_crash() {
    for kind in KINDS {
        let (opened, [a, _], _) = two_seals(kind).await;
        opened.protection.configure(vec![configured("a", &a)]);
        assert_eq!(opened.maintain(None).await.unwrap().next, NextStep::NewRootKey);
        let restarted = opened.restart(protection(&[("a", &a)])).await.unwrap();
        restarted.settle(None).await.unwrap();
        assert_ne!(restarted.root_key(), opened.root_key());
        assert!(restarted.storage.raw("core/retired-root-key").is_none());
    }
}

/// Checks that either of two seals wraps and unwraps secrets while the other is down. Joining nodes
/// and snapshots depend on such secrets.
#[tokio::test]
async fn any_seal_wraps_and_unwraps_secrets() {
    let (opened, [a, b], _) = two_seals(Kind::Checked).await;
    let (secret, joining) = (Secret::new(vec![7; 32]), protection(&[("a", &a), ("b", &b)]));
    let earlier = opened.protection.wrap(None, &secret).await.unwrap();
    for (down, up) in [(&a, &b), (&b, &a)] {
        down.set_down(true);
        up.set_down(false);
        for wrapped in [&earlier, &opened.protection.wrap(None, &secret).await.unwrap()] {
            assert_eq!(joining.unwrap(None, wrapped).await.unwrap(), secret);
        }
    }
    a.set_down(true);
    assert!(opened.protection.wrap(None, &secret).await.is_err());
    let failed = opened.protection.unwrap(None, &earlier).await;
    assert!(matches!(failed, Err(Error::Seal(error)) if error.retryable));
}

#[tokio::test]
async fn a_reload_ends_no_alarm_and_prevents_no_rewrap() {
    for kind in [Kind::Checked, Kind::Plain] {
        for (key, value) in [("core/hsm/barrier-unseal-keys", ""), ("core/seals", "[]")] {
            let params = crate::support::secret(1, 1);
            let (opened, _) = OpenStore::initialize(kind, Protection::shamir(), &params).await;
            let (seals, storage, barrier) = (&opened.protection, opened.storage(), &opened.barrier);
            let (t, split) = (barrier.begin(), crate::support::split(1, 1));
            seals.add_shamir(storage, &t, name("spare"), &split).await.unwrap();
            t.commit().await.unwrap();
            let passes = async || {
                let keys = seal::StoredKeys::read(storage).await.unwrap();
                seals.prove(&name("shamir"), &keys, barrier).await
            };
            assert!(passes().await);
            opened.storage.set(key, value);
            drop(seals.reload(storage).await);
            assert!(!passes().await, "{kind:?} {key}");
            let t = barrier.begin();
            seals.rewrap(&name("shamir"), storage, barrier, &t).await.unwrap();
            t.commit().await.unwrap();
            assert!(passes().await, "{kind:?} {key}");
            seals.load(storage).await.unwrap();
            assert_eq!(opened.names(), ["shamir", "spare"]);
        }
    }
}

#[tokio::test]
async fn two_seals_with_one_key_are_reported() {
    // The keys of both test KMSs have the same ID.
    let (opened, [a, b], _) = two_seals(Kind::Checked).await;
    assert_eq!(opened.maintain(None).await.unwrap().shared_keys, []);
    a.rotate();
    let reload = async |second: &Arc<Kms>| {
        let second = configured("b", second);
        second.provider.as_ref().unwrap().probe().await.unwrap();
        opened.protection.configure(vec![configured("a", &a), second]);
    };
    reload(&a).await;
    let shared = [(name("a"), name("b"))];
    assert_eq!(opened.maintain(None).await.unwrap().shared_keys, shared);
    opened.maintain(None).await.unwrap();
    a.take_unwraps();
    assert_eq!(opened.maintain(None).await.unwrap().shared_keys, shared);
    assert_eq!(a.take_unwraps(), 0);
    // The first version is retired.
    b.rotate();
    reload(&b).await;
    assert_eq!(opened.maintain(None).await.unwrap().shared_keys, []);
    opened.restart(protection(&[("b", &b)])).await.unwrap();
}

#[tokio::test]
async fn only_a_key_that_an_operator_has_configured_replaces_another() {
    let (opened, [a, _], _) = two_seals(Kind::Checked).await;
    let other = Kms::new();
    let seal = configured("b", &other);
    opened.protection.configure(vec![configured("a", &a), seal.clone()]);
    assert_eq!(opened.settle(None).await.unwrap(), std::slice::from_ref(&seal.name));
    seal.provider.unwrap().probe().await.unwrap();
    assert!(opened.settle(None).await.unwrap().is_empty());
    a.set_down(true);
    opened.restart(protection(&[("a", &a), ("b", &other)])).await.unwrap();
}
