//! Tests with an attacker who can write to the storage, and replaces the records of the seal.

use std::sync::Arc;

use crypto::Secret;
use seal::{AutoSeal, ConfiguredSeal, Error, Protection, WrapMode};
use testkit::flaky::Kind;

use crate::{
    kms::Kms,
    opened::OpenStore,
    support::{recovery, secret},
};

/// Returns a seal without a data key, so that only the KMS can decrypt the recovery key.
fn direct(kms: &Arc<Kms>) -> ConfiguredSeal {
    ConfiguredSeal::auto(AutoSeal::new("kms", kms.clone(), WrapMode::Direct))
}

/// Returns a seal with which anybody can encrypt.
fn anonymous(service: &Arc<Kms>) -> ConfiguredSeal {
    ConfiguredSeal::auto(AutoSeal::new("kms", service.clone(), WrapMode::Anonymous))
}

async fn auto_store(kms: &Arc<Kms>) -> (OpenStore, Vec<Secret<Vec<u8>>>) {
    let protection = Protection::new(vec![direct(kms)]);
    let (opened, made) = OpenStore::initialize(Kind::Checked, protection, &recovery(1, 1)).await;
    opened.settle(None).await.unwrap();
    (opened, made.recovery_keys)
}

fn copy_entry(key: &str, from: &OpenStore, to: &OpenStore) {
    to.storage.set(key, from.storage.raw(key).unwrap());
}

#[tokio::test]
async fn forged_unseal_keys_authorize_nothing() {
    let store =
        async || OpenStore::initialize(Kind::Checked, Protection::shamir(), &secret(1, 1)).await;
    let ((victim, _), (attacker, forged)) = (store().await, store().await);
    copy_entry("core/hsm/barrier-unseal-keys", &attacker, &victim);
    assert_eq!(victim.verify(&forged.unseal_keys).await, Err(Error::InvalidKey));
}

#[tokio::test]
async fn forged_recovery_keys_authorize_nothing() {
    let (victim, _) = auto_store(&Kms::new()).await;
    let (attacker, forged) = auto_store(&Kms::new()).await;
    for key in ["core/recovery-config", "core/recovery-key"] {
        copy_entry(key, &attacker, &victim);
        assert_eq!(victim.verify(&forged).await, Err(Error::RecoveryMismatch));
        victim.barrier.delete("core/recovery-verifier").await.unwrap();
        assert_eq!(victim.verify(&forged).await, Err(Error::RecoveryMismatch));
        victim.settle(None).await.unwrap();
        assert_eq!(victim.verify(&forged).await, Err(Error::RecoveryMismatch));
    }
    victim.barrier.delete("core/recovery-key").await.unwrap();
    victim.settle(None).await.unwrap();
    assert_eq!(victim.verify(&forged).await, Err(Error::NoRecoveryKey));
}

#[tokio::test]
async fn recovery_keys_that_an_anonymous_seal_unwraps_authorize_nothing() {
    let service = Kms::new();
    let store = async || {
        let protection = Protection::new(vec![anonymous(&service)]);
        OpenStore::initialize(Kind::Checked, protection, &recovery(1, 1)).await
    };
    let ((victim, made), (attacker, forged)) = (store().await, store().await);
    victim.verify(&made.recovery_keys).await.unwrap();
    victim.settle(None).await.unwrap();

    for key in ["core/recovery-config", "core/recovery-key"] {
        copy_entry(key, &attacker, &victim);
    }
    assert_eq!(victim.verify(&forged.recovery_keys).await, Err(Error::RecoveryMismatch));

    // Neither a missing verifier nor the renewal of the records makes the forged key count.
    victim.barrier.delete("core/recovery-verifier").await.unwrap();
    service.rotate();
    victim.settle(None).await.unwrap();
    assert_eq!(victim.verify(&forged.recovery_keys).await, Err(Error::RecoveryMismatch));
}

#[tokio::test]
async fn a_seal_that_becomes_anonymous_keeps_its_recovery_key() {
    let service = Kms::new();
    let (opened, keys) = auto_store(&service).await;
    opened.protection.configure(vec![anonymous(&service)]);
    service.rotate();
    opened.settle(None).await.unwrap();

    // Without the verifier, only a recovery key under the new data key is accepted.
    opened.barrier.delete("core/recovery-verifier").await.unwrap();
    opened.verify(&keys).await.unwrap();
}

#[tokio::test]
async fn forged_recovery_keys_do_not_become_unseal_keys() {
    let kms = Kms::new();
    let (victim, _) = auto_store(&kms).await;
    let (attacker, forged) = auto_store(&Kms::new()).await;
    copy_entry("core/recovery-config", &attacker, &victim);
    victim.protection.configure(vec![ConfiguredSeal { is_disabled: true, ..direct(&kms) }]);
    assert_eq!(victim.settle(forged.first()).await, Err(Error::RecoveryMismatch));
}

#[tokio::test]
async fn an_existing_store_gets_the_verifier_in_its_barrier() {
    let kms = Kms::new();
    let (opened, keys) = auto_store(&kms).await;
    opened.barrier.delete("core/recovery-verifier").await.unwrap();
    opened.verify(&keys).await.unwrap();
    opened.settle(None).await.unwrap();
    kms.set_down(true);
    opened.verify(&keys).await.unwrap();
}
