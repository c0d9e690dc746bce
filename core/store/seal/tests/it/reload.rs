//! Tests of what a seal keeps when the configuration is reloaded, or its provider gets another form.

use std::sync::Arc;

use seal::{AutoSeal, ConfiguredSeal, Error, Protection, WrapMode};

use crate::{
    faults::{name, prove, start},
    kms::Kms,
    opened::configured,
    support::recovery,
};

#[tokio::test]
async fn only_a_proof_ends_the_failure_of_a_reloaded_seal() {
    let kms = Kms::new();
    let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
    let reload = || {
        store.protection.configure(vec![configured("a", &kms)]);
        Vec::from_iter(store.protection.failures().into_iter().map(|it| (it.seal, it.since)))
    };

    kms.set_disabled(true);
    assert!(!prove(&store, "a").await);
    let since = store.protection.failures()[0].since;

    kms.set_disabled(false);
    assert_eq!(reload(), [(name("a"), since)]);

    assert!(prove(&store, "a").await);
    assert_eq!(reload(), []);
}

#[tokio::test]
async fn a_reload_accepts_another_key_only_for_a_seal_that_works() {
    for works in [true, false] {
        let kms = Kms::new();
        let (store, _) = start(vec![configured("a", &kms)], &recovery(1, 1)).await;
        kms.set_disabled(!works);
        assert_eq!(prove(&store, "a").await, works);

        let other = Kms::new();
        other.rotate();
        let seal = configured("a", &other);
        seal.provider.as_ref().unwrap().probe().await.unwrap();
        store.protection.configure(vec![seal]);

        let failures = store.maintain(None).await.unwrap().failures;
        match failures.as_slice() {
            [] if works => assert_eq!(store.protection.wrapping_keys()[0].key_id, "2"),
            [(_, Error::KeyReplaced(..))] if !works => {}
            _ => panic!("works: {works}, {failures:?}"),
        }
    }
}

#[tokio::test]
async fn a_plugin_opens_the_envelope_of_the_bundled_provider_with_the_same_key() {
    let seal = |kms: &Arc<Kms>, mode| ConfiguredSeal::auto(AutoSeal::new("kms", kms.clone(), mode));
    let plugin = |kms: &Arc<Kms>| Protection::new(vec![seal(kms, WrapMode::Whole)]);
    let kms = Kms::new();
    let (store, _) = start(vec![seal(&kms, WrapMode::Envelope)], &recovery(1, 1)).await;

    let restarted = store.restart(plugin(&kms)).await.unwrap();
    assert_eq!(restarted.root_key(), store.root_key());

    assert!(store.restart(plugin(&Kms::new())).await.is_err());

    // A temporary error does not show that the plugin rejects the format, so no other one is tried.
    kms.set_throttled(true);
    kms.take_unwraps();
    assert!(store.restart(plugin(&kms)).await.is_err());
    assert_eq!(kms.take_unwraps(), 4, "one call has four attempts");
}
