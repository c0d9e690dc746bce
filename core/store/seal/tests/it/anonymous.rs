//! Tests of seals whose service authenticates nobody.

use std::sync::Arc;

use seal::{AutoSeal, ConfiguredSeal, Error, Protection, WrapMode, wrapping_key_ids};
use storage::Inmem;

use crate::{
    kms::Kms,
    opened::configured,
    support::{KEY_A, initialize, key, recovery, secret},
};

fn anonymous(service: &Arc<Kms>) -> ConfiguredSeal {
    ConfiguredSeal::auto(AutoSeal::new("open", service.clone(), WrapMode::Anonymous))
}

/// Returns the seals of somebody who reaches the service, and ignores the declaration.
fn stranger(service: &Arc<Kms>) -> Protection {
    Protection::new(vec![configured("stranger", service)])
}

fn refusal<T>() -> seal::Result<T> {
    Err(Error::Anonymous("open".to_owned()))
}

#[tokio::test]
async fn it_unseals_but_proves_nothing_in_either_direction() {
    let (service, storage) = (Kms::new(), Inmem::new());
    let member = Protection::new(vec![anonymous(&service)]);
    let made = initialize(&member, &storage, &recovery(1, 1)).await.unwrap();
    assert!(made.seal_key.is_some(), "the seal uses an envelope");
    assert_eq!(member.auto_unseal(&storage).await.unwrap().root_key, made.root_key);

    assert_eq!(member.wrap(None, &key(KEY_A)).await, refusal());
    let foreign = stranger(&service).wrap(None, &key(KEY_A)).await.unwrap();
    assert_eq!(member.unwrap(None, &foreign).await, refusal());

    let public = member.wrap_public(None, &key(KEY_A)).await.unwrap();
    assert_eq!(member.unwrap_trusted(None, &public).await, Ok(key(KEY_A)));
}

#[tokio::test]
async fn it_does_not_replace_another_seal_that_is_down() {
    let [service, kms] = [Kms::new(), Kms::new()];
    let member = Protection::new(vec![anonymous(&service), configured("kms", &kms)]);
    initialize(&member, &Inmem::new(), &recovery(1, 1)).await.unwrap();

    let wrapped = member.wrap(None, &key(KEY_A)).await.unwrap();
    assert_eq!(wrapping_key_ids(&wrapped).len(), 1);
    assert_eq!(member.unwrap(None, &wrapped).await, Ok(key(KEY_A)));
    assert!(stranger(&service).unwrap(None, &wrapped).await.is_err());

    let foreign = stranger(&service).wrap(None, &key(KEY_A)).await.unwrap();
    assert!(matches!(member.unwrap(None, &foreign).await, Err(Error::Seal(_))));

    kms.set_down(true);
    assert!(matches!(member.wrap(None, &key(KEY_A)).await, Err(Error::Seal(_))));
}

#[tokio::test]
async fn it_proves_nothing_beside_unseal_keys() {
    let (service, storage) = (Kms::new(), Inmem::new());
    let made = initialize(&Protection::shamir(), &storage, &secret(1, 1)).await.unwrap();
    let member = Protection::new(vec![ConfiguredSeal::shamir(), anonymous(&service)]);
    member.load(&storage).await.unwrap();

    let kek = made.seal_key.as_ref();
    let wrapped = member.wrap(kek, &key(KEY_A)).await.unwrap();
    assert_eq!(member.unwrap(kek, &wrapped).await, Ok(key(KEY_A)));
    assert!(stranger(&service).unwrap(None, &wrapped).await.is_err());

    let foreign = stranger(&service).wrap(None, &key(KEY_A)).await.unwrap();
    assert!(member.unwrap(kek, &foreign).await.is_err());
    assert!(member.unwrap(None, &foreign).await.is_err());
}

#[tokio::test]
async fn it_proves_nothing_as_the_old_seal_of_a_migration() {
    let ([service, kms], storage) = ([Kms::new(), Kms::new()], Inmem::new());
    let before = Protection::new(vec![anonymous(&service)]);
    initialize(&before, &storage, &recovery(1, 1)).await.unwrap();
    let disabled = ConfiguredSeal { is_disabled: true, ..anonymous(&service) };

    let to_kms = Protection::new(vec![disabled.clone(), configured("kms", &kms)]);
    to_kms.load(&storage).await.unwrap();
    let wrapped = to_kms.wrap(None, &key(KEY_A)).await.unwrap();
    assert!(stranger(&service).unwrap(None, &wrapped).await.is_err());

    let to_shamir = Protection::new(vec![disabled]);
    to_shamir.load(&storage).await.unwrap();
    assert_eq!(to_shamir.wrap(None, &key(KEY_A)).await, refusal());
}
