//! Tests of a barrier that lacks its copy of a seal's key, or of the recovery keys' verifier.

use crypto::Secret;
use seal::{
    AutoSeal, ConfiguredSeal, Error, InitParams, KeyChange, Protection, SHAMIR_KEK, WrapMode,
};
use testkit::flaky::Kind;

use crate::{
    faults::{direct, name, start, stored_keys},
    kms::Kms,
    opened::{OpenStore, configured},
    support::{KEY_A, key, recovery, secret},
};

const VERIFIER: &str = "core/recovery-verifier";

async fn shamir_without_its_key() -> OpenStore {
    let (store, _) =
        OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    store.barrier.delete(SHAMIR_KEK).await.unwrap();
    store
}

/// Deletes these entries, and then removes the first of two seals. Also returns the recovery keys.
async fn remove_main_seal_without(entries: &[&str]) -> (OpenStore, Vec<Secret<Vec<u8>>>) {
    let second = configured("b", &Kms::new());
    let seals = vec![configured("a", &Kms::new()), second.clone()];
    let (store, keys) = start(seals, &recovery(1, 1)).await;
    for entry in entries {
        store.barrier.delete(entry).await.unwrap();
    }

    store.protection.configure(vec![second]);
    assert_eq!(store.settle(None).await.unwrap(), []);
    assert_eq!(store.names(), ["b"]);
    (store, keys)
}

#[tokio::test]
async fn a_shamir_seal_without_its_key_gets_no_new_root_key_and_is_not_removed() {
    let store = shamir_without_its_key().await;
    assert_eq!(store.change(KeyChange::RootKey).await, Err(Error::InvalidKey));

    let transaction = store.barrier.begin();
    let removed =
        store.protection.remove_shamir(store.storage(), &transaction, &name("shamir")).await;
    assert_eq!(removed, Err(Error::InvalidKey));
}

#[tokio::test]
async fn a_shamir_seal_without_its_key_is_not_reported_as_damaged() {
    let store = shamir_without_its_key().await;
    let keys = stored_keys(&store).await;
    assert_eq!(store.protection.prove_any(&keys, &store.barrier).await, Ok(()));
}

#[tokio::test]
async fn new_recovery_keys_need_the_key_or_the_provider_of_the_main_seal() {
    let (store, _) = start(vec![ConfiguredSeal::auto(direct(Kms::new()))], &recovery(1, 1)).await;
    let config = store.protection.config().unwrap();
    let other = AutoSeal::new("other", Kms::new(), WrapMode::Direct);
    store.protection.configure(vec![ConfiguredSeal::auto(other)]);

    let change = KeyChange::RecoveryKeys { key: key(KEY_A), config };
    assert_eq!(store.change(change).await, Err(Error::NoRecoverySeal));
}

#[tokio::test]
async fn an_outage_is_not_mistaken_for_wrong_recovery_keys() {
    let kms = Kms::new();
    let seals = vec![ConfiguredSeal::auto(direct(kms.clone()))];
    let (store, keys) = start(seals, &recovery(1, 1)).await;
    store.barrier.delete(VERIFIER).await.unwrap();
    assert_eq!(store.verify(&keys).await, Ok(()));

    kms.set_down(true);
    let error = store.verify(&keys).await.unwrap_err();
    assert!(matches!(&error, Error::Seal(cause) if cause.retryable), "{error}");
}

#[tokio::test]
async fn the_verifier_keeps_recovery_keys_valid_that_no_seal_decrypts() {
    let (store, keys) = remove_main_seal_without(&[SHAMIR_KEK]).await;
    assert_eq!(store.storage.raw("core/recovery-key"), None);
    assert_eq!(store.verify(&keys).await, Ok(()));
    assert_eq!(store.verify(&[key(KEY_A)]).await, Err(Error::RecoveryMismatch));
}

#[tokio::test]
async fn recovery_keys_that_nothing_verifies_are_removed_with_their_seal() {
    let (store, _) = remove_main_seal_without(&[SHAMIR_KEK, VERIFIER]).await;
    assert_eq!(store.protection.authority(), None);
}

#[tokio::test]
async fn a_seal_stays_while_its_successor_has_an_outdated_root_key() {
    let kms = Kms::new();
    let seals = vec![configured("a", &Kms::new()), configured("b", &kms)];
    let (store, _) = start(seals, &InitParams::default()).await;
    let outdated = store.storage.raw("core/seals").unwrap();
    store.change(KeyChange::RootKey).await.unwrap();
    store.storage.set("core/seals", outdated);

    // Neither the copy of the seal's key nor its KMS can repair the record.
    store.barrier.delete("core/seal-keys/b").await.unwrap();
    kms.limit_wraps(0);

    store.protection.configure(vec![configured("b", &kms)]);
    let (seal, error) = store.maintain(None).await.unwrap().failures.pop().unwrap();
    assert_eq!(seal, name("a"));
    assert!(error.to_string().contains("not the one in use"), "{error}");
    assert_eq!(store.names(), ["a", "b"]);
}
