//! Tests with faulty providers, and with seal records that are damaged or outdated.

use std::{future::pending, sync::Arc, time::Duration};

use async_trait::async_trait;
use crypto::Secret;
use plugin_api::{Blob, ErrorKind, Op, Result, Seal, SealStatus};
use seal::{
    AutoSeal, ConfiguredSeal, Error, HealthChecks, InitParams, KeyChange, Protection, RekeyTarget,
    SealName, StoredKeys, WrapMode,
};
use serde_json::{Value, json};
use testkit::{flaky::Kind, poll};
use tokio::time::sleep;

use crate::{
    kms::Kms,
    opened::{OpenStore, configured},
    support::{KEY_A, enter_keys, key, recovery, secret},
};

/// Longer than the time after which a slow seal no longer delays the others.
const DELAY: Duration = Duration::from_millis(2200);

#[derive(PartialEq)]
enum Fault {
    WrongPlaintext,
    UnwrapHangs,
    Unhealthy,
    Slow,
}

struct FaultyKms {
    kms: Arc<Kms>,
    fault: Fault,
}

#[async_trait]
impl Seal for FaultyKms {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        Ok(SealStatus { healthy: self.fault != Fault::Unhealthy, ..self.kms.status(op).await? })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if self.fault == Fault::Slow {
            sleep(DELAY).await;
        }
        self.kms.wrap(op, plaintext, aad).await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        match self.fault {
            Fault::WrongPlaintext => Ok(key(KEY_A)),
            Fault::UnwrapHangs => pending().await,
            Fault::Slow => {
                sleep(DELAY).await;
                self.kms.unwrap(op, blob, aad).await
            }
            Fault::Unhealthy => self.kms.unwrap(op, blob, aad).await,
        }
    }
}

fn faulty(kms: &Arc<Kms>, fault: Fault) -> Arc<FaultyKms> {
    Arc::new(FaultyKms { kms: kms.clone(), fault })
}

pub(crate) fn direct(provider: Arc<dyn Seal>) -> AutoSeal {
    AutoSeal::new("kms", provider, WrapMode::Direct)
}

pub(crate) fn name(name: &str) -> SealName {
    SealName::new(name).unwrap()
}

pub(crate) async fn start(
    seals: Vec<ConfiguredSeal>,
    params: &InitParams,
) -> (OpenStore, Vec<Secret<Vec<u8>>>) {
    let (store, made) = OpenStore::initialize(Kind::Checked, Protection::new(seals), params).await;
    assert_eq!(store.settle(None).await.unwrap(), []);
    (store, made.recovery_keys)
}

pub(crate) async fn stored_keys(store: &OpenStore) -> StoredKeys {
    StoredKeys::read(store.storage()).await.unwrap()
}

/// Runs the proof of a seal, and reports whether it has passed.
pub(crate) async fn prove(store: &OpenStore, seal: &str) -> bool {
    store.protection.prove(&name(seal), &stored_keys(store).await, &store.barrier).await
}

async fn changes_by(store: &OpenStore, saved: &StoredKeys) -> Vec<String> {
    store.protection.changes_by(saved, store.storage(), &store.barrier).await.unwrap()
}

/// Changes one field of a stored JSON entry.
fn set_field(store: &OpenStore, entry: &str, field: &str, value: Value) {
    let mut config: Value = serde_json::from_slice(&store.storage.raw(entry).unwrap()).unwrap();
    config[field] = value;
    store.storage.set(entry, bytes::Bytes::from(config.to_string()));
}

#[tokio::test]
async fn a_provider_that_unwraps_to_another_value_is_rejected() {
    let kms = Kms::new();
    let wrong = direct(faulty(&kms, Fault::WrongPlaintext));
    let prepared = Protection::auto(wrong.clone()).prepare(&recovery(1, 1)).await;
    assert!(prepared.err().unwrap().to_string().contains("to another value"));

    let (store, _) = start(vec![ConfiguredSeal::auto(direct(kms.clone()))], &recovery(1, 1)).await;
    let replaced = store.protection.check_replacement(&name("kms"), &wrong).await;
    assert!(matches!(replaced, Err(Error::Seal(error)) if error.kind == ErrorKind::Corrupt));
    store.protection.check_replacement(&name("kms"), &direct(kms)).await.unwrap();
}

#[tokio::test]
async fn the_next_seal_unseals_while_the_first_one_hangs() {
    let kms = Kms::new();
    let second = configured("b", &Kms::new());
    let (store, _) = start(vec![configured("a", &kms), second.clone()], &recovery(1, 1)).await;

    let hanging = configured("a", &faulty(&kms, Fault::UnwrapHangs));
    let restarted = store.restart(Protection::new(vec![hanging, second])).await.unwrap();
    assert_eq!(restarted.root_key(), store.root_key());
}

#[tokio::test]
async fn an_unhealthy_provider_fails_its_proof_although_it_unwraps() {
    let kms = Kms::new();
    let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
    let keys = stored_keys(&store).await;
    assert!(store.protection.prove(&name("a"), &keys, &store.barrier).await);

    store.protection.configure(vec![configured("a", &faulty(&kms, Fault::Unhealthy))]);
    store.protection.prove_any(&keys, &store.barrier).await.unwrap();
    assert!(!store.protection.prove(&name("a"), &keys, &store.barrier).await);
}

#[tokio::test]
async fn a_late_proof_of_replaced_keys_does_not_fail_a_repaired_seal() {
    let (store, _) = start(vec![configured("a", &Kms::new())], &recovery(1, 1)).await;
    let keyring = store.storage.raw("core/keyring").unwrap();
    store.storage.set("core/keyring", bytes::Bytes::from("damaged"));
    let damaged = stored_keys(&store).await;

    store.storage.set("core/keyring", keyring);
    assert!(prove(&store, "a").await);

    assert!(!store.protection.prove(&name("a"), &damaged, &store.barrier).await);
    assert!(store.protection.failures().is_empty());
}

#[tokio::test]
async fn a_seal_without_a_record_proves_nothing() {
    let kms = Kms::new();
    let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
    store.protection.configure(vec![configured("a", &kms), configured("b", &Kms::new())]);
    kms.set_disabled(true);

    let proof = store.protection.prove_any(&stored_keys(&store).await, &store.barrier).await;
    assert!(matches!(proof, Err(Error::Seal(error)) if error.kind == ErrorKind::PermissionDenied));
}

#[tokio::test]
async fn a_changed_threshold_fails_the_proof_but_does_not_hinder_a_restore() {
    let (store, _) = start(vec![configured("a", &Kms::new())], &recovery(1, 1)).await;
    let saved = stored_keys(&store).await;
    for field in ["secret_shares", "secret_threshold"] {
        set_field(&store, "core/seal-config", field, json!(2));
    }

    let proof = store.protection.prove_any(&stored_keys(&store).await, &store.barrier).await;
    let reason = "the type or the threshold of a seal has changed";
    assert_eq!(proof, Err(Error::Corrupt { key: "core/seal-config".to_owned(), reason }));
    assert!(changes_by(&store, &saved).await.is_empty());
}

#[tokio::test]
async fn recovery_keys_that_cannot_be_verified_do_not_unseal() {
    let (store, keys) = start(vec![configured("a", &Kms::new())], &recovery(1, 1)).await;
    set_field(&store, "core/recovery-config", "verifier", Value::Null);
    store.barrier.delete("core/recovery-key").await.unwrap();

    let unsealed = enter_keys(&store.protection, store.storage(), &keys).await;
    assert_eq!(unsealed.err(), Some(Error::NoRecoveryKey));
}

#[tokio::test]
async fn only_the_main_kms_takes_recovery_keys() {
    let seals = vec![configured("a", &Kms::new()), configured("b", &Kms::new())];
    let (store, keys) = start(seals, &recovery(1, 1)).await;

    let second = name("b");
    let entered = store.protection.enter_key(store.storage(), Some(&second), keys[0].clone()).await;
    assert_eq!(entered.err(), Some(Error::NoUnsealKeys(second)));
}

#[tokio::test]
async fn a_store_without_recovery_keys_replaces_its_main_seal() {
    let second = configured("b", &Kms::new());
    let seals = vec![configured("a", &Kms::new()), second.clone()];
    let (store, _) = start(seals, &InitParams::default()).await;

    store.protection.configure(vec![second.clone()]);
    store.settle(None).await.unwrap();
    assert_eq!(store.names(), ["b"]);
    assert_eq!(store.protection.authority(), None);
    let restarted = store.restart(Protection::new(vec![second])).await.unwrap();
    assert_eq!(restarted.root_key(), store.root_key());
}

#[tokio::test]
async fn a_snapshot_from_before_a_rekey_needs_the_old_unseal_keys() {
    let (store, made) =
        OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    let saved = stored_keys(&store).await;
    store.rekey(RekeyTarget::Root, &made.unseal_keys).await;

    let changes = changes_by(&store, &saved).await;
    assert_eq!(changes.len(), 1);
    assert!(changes[0].starts_with("The unseal keys have changed"), "{changes:?}");
}

#[tokio::test]
async fn a_snapshot_with_the_same_data_key_is_compared_without_the_kms() {
    let kms = Kms::new();
    let seals = vec![configured("a", &kms), configured("b", &Kms::new())];
    let (store, _) = start(seals, &recovery(1, 1)).await;
    let saved = stored_keys(&store).await;

    kms.set_down(true);
    store.change(KeyChange::RootKey).await.unwrap();
    assert!(changes_by(&store, &saved).await.is_empty());
}

#[tokio::test]
async fn a_snapshot_needs_the_old_key_of_a_kms_after_a_rotation_or_a_replacement() {
    for (change, needs_old_key) in [("none", false), ("rotation", true), ("replacement", true)] {
        let kms = Kms::new();
        let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
        let saved = stored_keys(&store).await;

        match change {
            "rotation" => kms.rotate(),
            // The keys of both test KMSs have the same ID.
            "replacement" => store.protection.configure(vec![configured("a", &Kms::new())]),
            _ => {}
        }
        let t = store.barrier.begin();
        store.protection.rewrap(&name("a"), store.storage(), &store.barrier, &t).await.unwrap();
        t.commit().await.unwrap();

        let changes = changes_by(&store, &saved).await;
        assert_eq!(changes.len(), usize::from(needs_old_key), "{change}: {changes:?}");
        assert!(changes.iter().all(|it| it.starts_with(r#"The key of the seal "a" has changed"#)));
    }
}

#[tokio::test]
async fn recovery_keys_without_a_verifier_are_compared_by_their_nonce() {
    let (store, _) = start(vec![configured("a", &Kms::new())], &recovery(1, 1)).await;
    let saved = stored_keys(&store).await;
    set_field(&store, "core/recovery-config", "verifier", Value::Null);
    assert!(changes_by(&store, &saved).await.is_empty());

    set_field(&store, "core/recovery-config", "nonce", json!("another rekey"));
    let changes = changes_by(&store, &saved).await;
    assert_eq!(changes.len(), 1);
    assert!(changes[0].starts_with("The recovery keys have changed"), "{changes:?}");
}

#[tokio::test]
async fn a_slow_seal_is_awaited_if_no_other_one_exists() {
    let kms = Kms::new();
    let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
    let slow = Protection::new(vec![configured("a", &faulty(&kms, Fault::Slow))]);
    slow.load(store.storage()).await.unwrap();

    let challenge = key(KEY_A);
    let (unsealed, wrapped) =
        tokio::join!(slow.auto_unseal(store.storage()), slow.wrap(None, &challenge));
    assert_eq!(unsealed.unwrap().root_key, store.root_key());
    assert_eq!(store.protection.unwrap(None, &wrapped.unwrap()).await, Ok(challenge));
}

#[tokio::test]
async fn an_outage_is_not_mistaken_for_a_replaced_key() {
    let kms = Kms::new();
    let (store, _) = start(vec![ConfiguredSeal::auto(direct(kms.clone()))], &recovery(1, 1)).await;
    kms.set_down(true);

    let error = store.change(KeyChange::RootKey).await.unwrap_err();
    assert!(matches!(&error, Error::Seal(cause) if cause.retryable), "{error}");
}

#[tokio::test]
async fn a_throttled_unwrap_causes_no_later_rewrap() {
    let kms = Kms::new();
    let seals = vec![configured("a", &Kms::new()), configured("b", &kms)];
    let (store, _) = start(seals.clone(), &recovery(1, 1)).await;
    let store = store.restart(Protection::new(seals)).await.unwrap();
    let before = store.storage.entries();

    kms.set_throttled(true);
    assert_eq!(store.settle(None).await.unwrap(), [name("b")]);

    kms.set_throttled(false);
    assert_eq!(store.settle(None).await.unwrap(), []);
    assert_eq!(store.storage.entries(), before);
}

#[tokio::test]
async fn a_health_check_finds_a_provider_that_unwraps_to_another_value() {
    let wrong = direct(faulty(&Kms::new(), Fault::WrongPlaintext));
    let protection = Protection::auto(wrong.clone());

    let hour = Duration::from_hours(1);
    wrong.watch(HealthChecks { interval: hour, interval_unhealthy: hour, timeout: hour });
    let failure = || protection.failures().pop();
    poll::until("the check fails", async || failure().is_some()).await;
    assert_eq!(failure().unwrap().cause, "the provider unwrapped a test secret to another value");
}
