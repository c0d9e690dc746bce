//! Tests of the migration to another seal, also with crashes at every write.

use std::sync::Arc;

use crypto::Secret;
use plugin_api::Storage;
use seal::{
    AutoSeal, ConfiguredSeal, InitParams, Protection, RESTORED_SHAMIR, UnsealOutcome, UnsealedKeys,
    WrapMode,
};
use testkit::flaky::{FlakyStorage, KINDS, Kind, Power};

use crate::{
    kms::Kms,
    opened::{OpenStore, configured},
    support::{op, recovery, secret},
};

/// The seal that a test configures before or after a seal migration.
#[derive(Clone)]
enum Seals {
    Shamir,
    Kms(&'static str, Arc<Kms>),
}

impl Seals {
    fn configured(&self) -> ConfiguredSeal {
        match self {
            Self::Shamir => ConfiguredSeal::shamir(),
            Self::Kms(name, kms) => configured(name, kms),
        }
    }

    fn params(&self) -> InitParams {
        match self {
            Self::Shamir => secret(3, 2),
            Self::Kms(..) => recovery(3, 2),
        }
    }
}

/// Returns the seal configuration during a seal migration, in which the old KMS is disabled.
fn migrating(old: &Seals, new: &Seals) -> Protection {
    let mut seals = vec![new.configured()];
    if let Seals::Kms(..) = old {
        seals.push(ConfiguredSeal { is_disabled: true, ..old.configured() });
    }
    Protection::new(seals)
}

/// Unseals the store with the configured auto seal, or else with the given keys.
async fn unseal(
    storage: &FlakyStorage,
    protection: &Protection,
    keys: &[Secret<Vec<u8>>],
) -> seal::Result<UnsealedKeys> {
    protection.load(storage).await?;
    if !protection.providers().is_empty()
        && let Ok(unsealed) = protection.auto_unseal(storage).await
    {
        return Ok(unsealed);
    }
    for key in keys {
        if let UnsealOutcome::Unsealed(unsealed) =
            protection.enter_key(storage, None, key.clone()).await?
        {
            return Ok(unsealed);
        }
    }
    Err(seal::Error::InvalidKey)
}

/// Restarts a server on a copy of the storage.
async fn restart(
    storage: &FlakyStorage,
    protection: Protection,
    keys: &[Secret<Vec<u8>>],
) -> seal::Result<(OpenStore, Option<Secret<Vec<u8>>>)> {
    let storage = storage.copy();
    let unsealed = unseal(&storage, &protection, keys).await?;
    let entered = unsealed.entered.clone();
    Ok((OpenStore::open(storage, protection, unsealed).await?, entered))
}

async fn migrate(kind: Kind, old: &Seals, new: &Seals) {
    let seals = Protection::new(vec![old.configured()]);
    let (original, made) = OpenStore::initialize(kind, seals, &old.params()).await;
    original.settle(None).await.unwrap();
    let keys = [made.unseal_keys, made.recovery_keys].concat();
    for cut in 0.. {
        let context = format!("{kind:?}, {cut} writes");
        let (opened, entered) =
            restart(&original.storage, migrating(old, new), &keys[1..]).await.unwrap();
        assert!(opened.protection.is_migrating());
        opened.storage.power(Power::CutAfter(cut));
        let done = opened.settle(entered.as_ref()).await;

        // The old seal or the new one opens the store.
        let only = |seals: &Seals| Protection::new(vec![seals.configured()]);
        let with_old = restart(&opened.storage, only(old), &keys[1..]).await;
        let (opened, entered) =
            match restart(&opened.storage, migrating(old, new), &keys[1..]).await {
                Ok(opened) => opened,
                Err(error) => panic!("{context}: {error}; old: {:?}", with_old.err()),
            };
        // The migration continues.
        opened.settle(entered.as_ref()).await.unwrap();
        assert!(!opened.protection.is_migrating(), "{context}");
        assert_eq!(opened.names(), [new.configured().name.as_str()], "{context}");
        let (opened, _) = restart(&opened.storage, only(new), &keys[..2]).await.unwrap();
        let storage: &dyn Storage = opened.storage.as_ref();
        opened.verify(&keys[1..]).await.unwrap();
        let old = only(old);
        let is_loaded = old.load(storage).await.is_ok();
        assert!(!is_loaded || old.auto_unseal(storage).await.is_err(), "{context}");
        if done.is_ok() {
            return;
        }
    }
}

#[tokio::test]
async fn a_migration_can_be_interrupted_at_any_write() {
    let kms = |name| Seals::Kms(name, Kms::new());
    for kind in KINDS {
        migrate(kind, &Seals::Shamir, &kms("kms")).await;
        migrate(kind, &kms("kms"), &Seals::Shamir).await;
        migrate(kind, &kms("old"), &kms("new")).await;
    }
}

#[tokio::test]
async fn a_restored_shamir_seal_is_removed_after_a_crash_at_any_write() {
    let kms = Kms::new();
    let seals = || vec![configured("kms", &kms)];
    for kind in KINDS {
        for cut in 0.. {
            let (store, made) =
                OpenStore::initialize(kind, Protection::shamir(), &secret(1, 1)).await;
            let transaction = store.barrier.begin();
            transaction.put(RESTORED_SHAMIR, "true");
            transaction.commit().await.unwrap();

            store.protection.configure(seals());
            store.storage.power(Power::CutAfter(cut));
            let done = store.settle(None).await;

            let keys = &made.unseal_keys;
            let (store, entered) =
                restart(&store.storage, Protection::new(seals()), keys).await.unwrap();
            store.settle(entered.as_ref()).await.unwrap();
            assert_eq!(store.names(), ["kms"], "{kind:?}, {cut} writes");
            assert_eq!(store.barrier.get(RESTORED_SHAMIR).await, Ok(None));
            store.verify(keys).await.unwrap();
            if done.is_ok() {
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_restored_shamir_seal_stays_once_the_configuration_asks_for_it() {
    let (store, _) =
        OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    let transaction = store.barrier.begin();
    transaction.put(RESTORED_SHAMIR, "true");
    transaction.commit().await.unwrap();

    store.settle(None).await.unwrap();
    assert_eq!(store.barrier.get(RESTORED_SHAMIR).await, Ok(None));

    store.protection.configure(vec![ConfiguredSeal::shamir(), configured("kms", &Kms::new())]);
    store.settle(None).await.unwrap();
    assert_eq!(store.names(), ["shamir", "kms"]);
}

#[tokio::test]
async fn nodes_with_one_or_both_unnamed_seals_migrate_only_once() {
    let kms = Kms::new();
    let (old, new) = (Seals::Kms("kms", Kms::new()), Seals::Kms("kms-1a2b3c4d", kms.clone()));
    let only_old = || Protection::new(vec![old.configured()]);
    let only_new = || Protection::new(vec![configured("kms", &kms)]);
    let (original, made) = OpenStore::initialize(KINDS[0], only_old(), &old.params()).await;
    let (migrated, entered) =
        restart(&original.storage, migrating(&old, &new), &made.recovery_keys).await.unwrap();
    assert!(migrated.protection.is_migrating());
    migrated.settle(entered.as_ref()).await.unwrap();
    let renamed = migrated.restart(only_new()).await.unwrap();
    renamed.settle(None).await.unwrap();

    // A node with both stanzas restarts, gets SIGHUP, or keeps running as a standby.
    let stale = renamed.restart(migrating(&old, &new)).await.unwrap();
    assert!(!stale.protection.is_migrating());
    let disabled = ConfiguredSeal { is_disabled: true, ..old.configured() };
    stale.protection.configure(vec![disabled, new.configured()]);
    stale.settle(None).await.unwrap();
    assert_eq!(stale.names(), ["kms"]);
    assert!(stale.root_key() == renamed.root_key());
    migrated.protection.reload(renamed.storage()).await.unwrap();
    assert!(!migrated.protection.is_migrating());

    // A snapshot brings the temporary name back. Only the new seal owns that record.
    for (node, is_owner) in [(only_new(), true), (only_old(), false)] {
        node.load(renamed.storage()).await.unwrap();
        assert_eq!(node.load(migrated.storage()).await.is_ok(), is_owner);
    }
}

#[tokio::test]
async fn a_repeated_migration_keeps_the_stored_recovery_key() {
    let kms = Kms::new();
    let direct = Protection::auto(AutoSeal::new("kms", kms.clone(), WrapMode::Direct));
    let (original, made) = OpenStore::initialize(KINDS[0], direct, &recovery(3, 2)).await;
    original.settle(None).await.unwrap();
    let both = migrating(&Seals::Kms("kms", Kms::new()), &Seals::Kms("new", kms));
    let opened = original.restart(both).await.unwrap();
    opened.settle(None).await.unwrap();
    assert_eq!(opened.names(), ["new"]);
    assert!(opened.storage().get(op(), "core/recovery-key").await.unwrap().is_some());
    opened.verify(&made.recovery_keys[1..]).await.unwrap();
}
