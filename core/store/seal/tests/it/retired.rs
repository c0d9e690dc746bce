//! Tests of the rewrap, and of keys that a seal has left.

use std::sync::Arc;

use plugin_api::Seal;
use seal::{
    AutoSeal, ConfiguredSeal, Error, KeyChange, Protection, RekeyTarget, SealName, WrapMode,
};
use testkit::flaky::KINDS;

use crate::{
    kms::Kms,
    opened::{OpenStore, configured},
    support::{KEY_A, KEY_B, key, provider, recovery},
};

const LIST: &str = "core/seals-retired";
const A: (&str, &str) = ("a", KEY_A);
const B: (&str, &str) = ("b", KEY_B);

fn stanza(provider: Arc<dyn Seal>, mode: WrapMode) -> Vec<ConfiguredSeal> {
    vec![ConfiguredSeal::auto(AutoSeal::new("kms", provider, mode))]
}

async fn keys(keys: &[(&str, &str)]) -> Vec<ConfiguredSeal> {
    stanza(provider(keys).await, WrapMode::Direct)
}

async fn start(seals: Vec<ConfiguredSeal>) -> OpenStore {
    OpenStore::initialize(KINDS[0], Protection::new(seals), &recovery(1, 1)).await.0
}

/// Gives the store other seals, and returns the errors of their maintenance.
async fn follow(store: &OpenStore, seals: Vec<ConfiguredSeal>) -> Vec<Error> {
    store.protection.configure(seals);
    store.maintain(None).await.unwrap().failures.into_iter().map(|it| it.1).collect()
}

async fn rewrap(store: &OpenStore) -> Option<String> {
    let transaction = store.barrier.begin();
    let name = SealName::new("kms").unwrap();
    let warning =
        store.protection.rewrap(&name, store.storage(), &store.barrier, &transaction).await;
    transaction.commit().await.unwrap();
    warning.unwrap()
}

/// Returns whether the provider's key is retired, or `None` if it is the stored one.
async fn mismatch(store: &OpenStore) -> Option<bool> {
    let name = SealName::new("kms").unwrap();
    store.protection.compare_key(&name, &store.barrier).await.unwrap();
    store.protection.key_mismatches().first().map(|it| it.is_retired)
}

/// Returns the IDs of the keys that wrap the root key and the recovery key.
fn ids(store: &OpenStore) -> [String; 2] {
    let key = store.protection.wrapping_keys().remove(0);
    [key.key_id, key.recovery_key_id.unwrap()]
}

fn retired(id: &str) -> Error {
    Error::RetiredKey(id.to_owned())
}

#[tokio::test]
async fn only_a_rewrap_returns_to_a_retired_key() {
    for mode in [WrapMode::Direct, WrapMode::Envelope, WrapMode::Whole] {
        let former = stanza(provider(&[A, B]).await, mode);
        let next = stanza(provider(&[B, A]).await, mode);
        let store = start(former.clone()).await;
        store.protection.configure(next.clone());
        assert_eq!(mismatch(&store).await, Some(false));
        assert_eq!(follow(&store, next.clone()).await, []);

        assert_eq!(follow(&store, former).await, [retired("a")]);
        assert_eq!(mismatch(&store).await, Some(true));
        let config = store.protection.authority().unwrap();
        for change in [KeyChange::RootKey, KeyChange::RecoveryKeys { key: key(KEY_A), config }] {
            let expected = if mode == WrapMode::Envelope { Ok(()) } else { Err(retired("a")) };
            assert_eq!(store.change(change).await, expected);
        }
        assert_eq!(ids(&store), ["b", "b"]);

        assert!(rewrap(&store).await.unwrap().contains(r#"key "b" to the retired key "a""#));
        assert_eq!(rewrap(&store).await, None);
        assert_eq!(ids(&store), ["a", "a"]);
        assert_eq!(mismatch(&store).await, None);
        assert_eq!(follow(&store, next).await, [retired("b")]);
    }
}

#[tokio::test]
async fn keys_are_compared_again_after_a_mismatch_or_a_change_of_the_record() {
    let kms = Kms::new();
    let store = start(stanza(kms.clone(), WrapMode::Envelope)).await;
    assert_eq!(mismatch(&store).await, None);

    kms.rotate();
    assert_eq!(mismatch(&store).await, None, "a match needs no further call of the KMS");

    // The envelope keeps its data key, which the first version has wrapped.
    store.change(KeyChange::RootKey).await.unwrap();
    assert_eq!(mismatch(&store).await, Some(false));

    kms.rotate();
    assert_eq!(mismatch(&store).await, Some(false));
    let message = store.protection.key_mismatches().remove(0).message;
    assert!(message.contains(r#"from the key "1" to "3""#), "{message}");
}

#[tokio::test]
async fn both_stored_keys_follow_the_current_version_after_a_key_change() {
    for mode in [WrapMode::Direct, WrapMode::Envelope] {
        let kms = Kms::new();
        let protection = Protection::new(stanza(kms.clone(), mode));
        let (store, made) = OpenStore::initialize(KINDS[0], protection, &recovery(1, 1)).await;

        kms.rotate();
        store.change(KeyChange::RootKey).await.unwrap();
        store.settle(None).await.unwrap();
        assert_eq!(ids(&store), ["2", "2"]);

        kms.rotate();
        store.rekey(RekeyTarget::Recovery, &made.recovery_keys).await;
        store.settle(None).await.unwrap();
        assert_eq!(ids(&store), ["3", "3"]);
    }
}

#[tokio::test]
async fn a_rewrap_passes_a_version_that_the_running_provider_has_cached() {
    for (fresh, expected) in [([B, A], "b"), ([("a", KEY_B), B], "a")] {
        let fresh = provider(&fresh).await;
        let mut running = AutoSeal::new("kms", provider(&[A, B]).await, WrapMode::Direct);
        running
            .reopen_with(Arc::new(move || Box::pin(std::future::ready(Ok(Some(fresh.clone()))))));
        let store = start(vec![ConfiguredSeal::auto(running)]).await;

        rewrap(&store).await;
        store.settle(None).await.unwrap();
        assert_eq!(ids(&store), [expected, expected]);
        store.protection.auto_unseal(store.storage()).await.unwrap();
    }
}

#[tokio::test]
async fn a_new_key_may_repeat_the_ids_of_a_lost_one() {
    let lost = Kms::new();
    let store = start(vec![configured("kms", &lost)]).await;
    lost.rotate();
    store.settle(None).await.unwrap();

    let new = Kms::new();
    store.protection.configure(vec![configured("kms", &new)]);
    rewrap(&store).await;
    new.rotate();
    store.settle(None).await.unwrap();
    assert_eq!(ids(&store), ["2", "2"]);

    assert_eq!(follow(&store, vec![configured("renamed", &lost)]).await, [retired("2")]);
}

#[tokio::test]
async fn a_rewrap_during_an_outage_neither_forgets_a_retired_key_nor_spares_the_replaced_one() {
    let [first, second] = [Kms::new(), Kms::new()];
    let store = start(vec![configured("kms", &first)]).await;
    store.protection.configure(vec![configured("kms", &second)]);
    let name = SealName::new("kms").unwrap();

    // Both keys have the ID "1". The first rewrap asks for the stored key, and the second one for
    // the retired key.
    for _ in 0..2 {
        second.throttle_foreign_values(true);
        let transaction = store.barrier.begin();
        let failed = store.protection.rewrap(&name, store.storage(), &store.barrier, &transaction);
        let error = failed.await.unwrap_err();
        assert!(matches!(&error, Error::Seal(cause) if cause.retryable), "{error}");
        drop(transaction);

        second.throttle_foreign_values(false);
        assert_eq!(rewrap(&store).await, None);
    }

    assert_eq!(follow(&store, vec![configured("renamed", &first)]).await, [retired("1")]);
}

#[tokio::test]
async fn a_standby_does_not_undo_the_replacement_of_a_seal_but_an_operator_can() {
    let [old, new, spare] = ["kms", "new", "spare"].map(|name| configured(name, &Kms::new()));
    let all = vec![old.clone(), new.clone(), spare.clone()];
    for outdated in [vec![old.clone()], vec![old, spare.clone()], all.clone()] {
        let store = start(all.clone()).await;
        store.settle(None).await.unwrap();
        // A single stanza counts as the renamed main seal.
        let remedy = if outdated.len() > 1 { "remove its stanza" } else { "configure the key" };
        let standby = Protection::new(outdated);
        standby.load(store.storage()).await.unwrap();
        assert_eq!(follow(&store, vec![new.clone(), spare.clone()]).await, []);

        let store = OpenStore { protection: standby, ..store };
        store.protection.reload(store.storage()).await.unwrap();
        let found = mismatch(&store).await;
        assert!(store.protection.key_mismatches()[0].message.contains(remedy));
        store.settle(None).await.unwrap();
        assert_eq!(store.names(), ["new", "spare"]);
        assert_eq!(found, Some(true));

        // A start or a reload with the outdated stanza does not add the seal either.
        assert_eq!(follow(&store, all.clone()).await, [Error::RemovedSeal]);
        assert_eq!(mismatch(&store).await, Some(true));
        assert_eq!(store.names(), ["new", "spare"]);

        assert!(rewrap(&store).await.unwrap().contains("to the retired key"));
        assert_eq!(mismatch(&store).await, None);
        assert_eq!(store.settle(None).await.unwrap(), []);
        assert_eq!(store.names(), ["new", "spare", "kms"]);
    }
}

#[tokio::test]
async fn a_removal_retires_no_key_that_another_seal_uses() {
    let kms = Kms::new();
    let store = start(vec![configured("a", &kms), configured("b", &kms)]).await;
    store.settle(None).await.unwrap();

    assert_eq!(follow(&store, vec![configured("b", &kms)]).await, []);
    assert_eq!(store.names(), ["b"]);
    assert_eq!(follow(&store, vec![configured("b", &kms), configured("c", &kms)]).await, []);
}

#[tokio::test]
async fn a_removed_seal_needs_a_rewrap_even_after_its_key_has_changed() {
    let kms = Kms::new();
    let remaining = configured("remaining", &Kms::new());
    let store = start(vec![configured("kms", &kms), remaining.clone()]).await;
    store.settle(None).await.unwrap();
    assert_eq!(follow(&store, vec![remaining.clone()]).await, []);
    store.settle(None).await.unwrap();
    kms.rotate();

    // The second KMS stands for a key whose retired version is disabled.
    for removed in [configured("kms", &kms), configured("kms", &Kms::new())] {
        // A single stanza would otherwise count as the renamed main seal.
        for outdated in [vec![removed.clone()], vec![removed, remaining.clone()]] {
            assert_eq!(follow(&store, outdated).await, [Error::RemovedSeal]);
            assert_eq!(mismatch(&store).await, Some(true));
            assert_eq!(store.names(), ["remaining"]);
        }
    }

    rewrap(&store).await;
    assert_eq!(store.settle(None).await.unwrap(), []);
    assert_eq!(mismatch(&store).await, None);
    assert_eq!(store.names(), ["remaining", "kms"]);
}

#[tokio::test]
async fn the_replicas_of_a_multi_region_key_are_one_key() {
    let west = ("arn:aws:kms:eu-west-1:1:key/mrk-12", KEY_A);
    let east = ("arn:aws:kms:us-east-1:1:key/mrk-12", KEY_A);
    let store = start(keys(&[west]).await).await;
    for replica in [east, west] {
        store.protection.configure(keys(&[replica]).await);
        assert_eq!(mismatch(&store).await, None);
        assert_eq!(store.settle(None).await.unwrap(), []);
    }

    assert_eq!(follow(&store, keys(&[B, west]).await).await, []);
    assert_eq!(follow(&store, keys(&[east, B]).await).await, [retired(east.0)]);
}

#[tokio::test]
async fn the_list_forgets_its_oldest_key() {
    let store = start(keys(&[("0", KEY_A)]).await).await;
    for id in 1..=33 {
        assert_eq!(follow(&store, keys(&[(&id.to_string(), KEY_A)]).await).await, []);
    }

    assert_eq!(follow(&store, keys(&[("1", KEY_A)]).await).await, [retired("1")]);
    assert_eq!(follow(&store, keys(&[("0", KEY_A)]).await).await, []);
}

#[tokio::test]
async fn a_stored_list_is_read_and_a_corrupt_one_is_replaced() {
    // One value that `KEY_A` has wrapped under the ID "a".
    let list = "0a260a11ab8560b84b19a8614cdce5d84da9ae67de120c000102030405060708090a0b2a031a0161";
    let store = start(keys(&[B]).await).await;
    for (list, errors) in [(list, vec![retired("a")]), ("ff", Vec::new())] {
        let transaction = store.barrier.begin();
        transaction.put(LIST, hex::decode(list).unwrap());
        transaction.commit().await.unwrap();
        assert_eq!(follow(&store, keys(&[A, B]).await).await, errors);
    }

    assert_eq!(follow(&store, keys(&[B, A]).await).await, [retired("b")]);
}

#[tokio::test]
async fn a_list_that_cannot_be_decrypted_is_replaced() {
    let store = start(keys(&[A]).await).await;
    assert_eq!(follow(&store, keys(&[B, A]).await).await, []);
    let mut damaged = store.storage.raw(LIST).unwrap().to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    store.storage.set(LIST, bytes::Bytes::from(damaged));

    let store = store.restart(Protection::new(keys(&[B, A]).await)).await.unwrap();
    assert_eq!(follow(&store, keys(&[A, B]).await).await, []);
    assert_eq!(follow(&store, keys(&[B, A]).await).await, [retired("b")]);
}
