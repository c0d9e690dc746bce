//! Tests of new unseal keys and recovery keys, also with a barrier and after crashes.

use barrier::Barrier;
use crypto::Secret;
use seal::{
    Error, KeyChange, NewKeys, Protection, Rekey, RekeyRequest, RekeyTarget, SplitRequest, WrapMode,
};
use storage::Inmem;
use testkit::flaky::{FlakyStorage, KINDS, Kind, Power};

use crate::{
    opened::OpenStore,
    support::{KEY_A, KEY_B, auto, enter_keys, initialize, key, now, recovery, secret, split},
};

type Key = Secret<Vec<u8>>;

fn request(shares: i64, threshold: i64) -> RekeyRequest {
    RekeyRequest { split: split(shares, threshold), ..RekeyRequest::default() }
}

fn verified(shares: i64, threshold: i64) -> RekeyRequest {
    RekeyRequest { require_verification: true, ..request(shares, threshold) }
}

/// Enters `keys` to authorize a rekey, and returns the new keys. `keys` must reach the threshold
/// exactly.
async fn authorize(rekey: &mut Rekey, opened: &OpenStore, keys: &[Key]) -> NewKeys {
    let nonce = rekey.status().nonce;
    for (entered, key) in keys.iter().enumerate() {
        assert_eq!(rekey.status().progress, entered);
        let new = opened.enter(rekey, &nonce, key).await.unwrap();
        if let Some(new) = new {
            assert_eq!((entered + 1, rekey.status().progress), (keys.len(), 0));
            return new;
        }
    }
    panic!("{} keys are not enough", keys.len());
}

/// Enters new keys of a rekey until they are verified.
fn verify(rekey: &mut Rekey, keys: &[Key]) -> KeyChange {
    for key in keys {
        let nonce = rekey.status().verification_nonce;
        let done = rekey.verify_key(&nonce, key.clone()).unwrap();
        if let Some(change) = done {
            return change;
        }
    }
    panic!("{} keys are not enough", keys.len());
}

#[tokio::test]
async fn present_keys_create_new_ones() {
    let shamir = Protection::shamir();
    let (opened, made) = OpenStore::initialize(Kind::Checked, shamir, &secret(5, 3)).await;
    let (protection, storage) = (&opened.protection, opened.storage());
    let old = &made.unseal_keys;
    let mut rekey = Rekey::begin(protection, RekeyTarget::Root, &request(2, 2)).unwrap();
    let other = Rekey::begin(protection, RekeyTarget::Root, &request(1, 1)).unwrap();
    let nonce = rekey.status().nonce;
    let mut enter = async |nonce: &str, key: &Key| {
        opened.enter(&mut rekey, nonce, key).await.map(|new| new.is_some())
    };
    assert_eq!(enter("", &old[0]).await, Err(Error::WrongNonce));
    assert_eq!(enter(&nonce, &old[0]).await, Ok(false));
    assert_eq!(enter(&nonce, &old[0]).await, Err(Error::RepeatedKey));
    assert_eq!(enter(&nonce, &old[1]).await, Ok(false));
    assert_eq!(enter(&nonce, &key(KEY_A)).await, Err(Error::InvalidKey));
    assert_eq!(rekey.status().progress, 0);

    let new = authorize(&mut rekey, &opened, &old[1..4]).await;
    assert!(!rekey.is_running(protection) && other.is_running(protection));
    opened.change(new.change.unwrap()).await.unwrap();
    let root_key = opened.root_key();
    assert_ne!(root_key, made.root_key);
    assert!(!rekey.is_over(protection), "the new keys can be requested again");
    assert!(!other.is_running(protection) && other.is_over(protection));

    assert!(rekey.pending_shares().is_empty() && other.pending_shares().is_empty());
    assert_eq!(opened.enter(&mut rekey, "", &old[3]).await.err(), Some(Error::WrongNonce));

    // The response was lost.
    let again = opened.enter(&mut rekey, &nonce, &old[3]).await.unwrap();
    let again = again.unwrap();
    assert!(again.shares == new.shares && again.change.is_none());
    for wrong in [&old[2], &new.shares[0]] {
        let refused = opened.enter(&mut rekey, &nonce, wrong).await;
        assert_eq!(refused.err(), Some(Error::RepeatedKey));
    }

    for protection in [protection, &Protection::shamir()] {
        protection.load(storage).await.unwrap();
        assert_eq!(protection.config().unwrap().nonce, nonce);
        let opened = enter_keys(protection, storage, &new.shares).await.unwrap();
        assert_eq!(opened.root_key, root_key);
        let refused = enter_keys(protection, storage, &old[..2]).await.err();
        assert_eq!(refused, Some(Error::InvalidKey));
    }
}

#[tokio::test]
async fn verified_keys_take_effect_after_the_verification() {
    let shamir = Protection::shamir();
    let (opened, made) = OpenStore::initialize(Kind::Checked, shamir, &secret(1, 1)).await;
    let protection = &opened.protection;
    let old = &made.unseal_keys;
    let mut rekey = Rekey::begin(protection, RekeyTarget::Root, &verified(3, 2)).unwrap();
    assert_eq!(rekey.verify_key("", old[0].clone()).err(), Some(Error::NoVerification));
    let new = authorize(&mut rekey, &opened, old).await;
    assert!(new.change.is_none() && rekey.is_running(protection));
    opened.verify(old).await.unwrap();

    let status = rekey.status();
    let late = opened.enter(&mut rekey, &status.nonce, &old[0]).await;
    assert_eq!(late.err(), Some(Error::VerificationPending));
    let first = status.verification_nonce;
    let mut verify_key =
        |nonce: &str, key: &Key| rekey.verify_key(nonce, key.clone()).map(|done| done.is_some());
    assert_eq!(verify_key(&status.nonce, &new.shares[0]), Err(Error::WrongNonce));
    assert_eq!(verify_key(&first, &new.shares[0]), Ok(false));
    assert_eq!(verify_key(&first, &new.shares[0]), Err(Error::RepeatedKey));
    assert_eq!(verify_key(&first, &key(KEY_A)), Err(Error::NotNewKeys));
    assert_eq!(verify_key(&first, &new.shares[0]), Ok(false));
    rekey.restart_verification();
    assert_eq!(rekey.status().verification_progress, 0);
    assert_ne!(rekey.status().verification_nonce, first);
    opened.change(verify(&mut rekey, &new.shares[1..])).await.unwrap();
    opened.verify(&new.shares[..2]).await.unwrap();
    assert!(opened.verify(old).await.unwrap_err().is_wrong_key());
}

#[tokio::test]
async fn auto_unseal_has_recovery_keys_and_a_root_key() {
    let seal = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    let (opened, made) = OpenStore::initialize(Kind::Checked, seal, &recovery(3, 2)).await;
    let (protection, storage) = (&opened.protection, opened.storage());
    let mut rekey = Rekey::begin(protection, RekeyTarget::Root, &request(5, 3)).unwrap();
    let status = rekey.status();
    assert_eq!((status.shares, status.threshold), (0, 0));
    let new = authorize(&mut rekey, &opened, &made.recovery_keys[..2]).await;
    assert!(new.shares.is_empty());
    opened.change(new.change.unwrap()).await.unwrap();
    let root_key = opened.root_key();
    assert_ne!(root_key, made.root_key);
    assert_eq!(protection.auto_unseal(storage).await.unwrap().root_key, root_key);

    let mut rekey = Rekey::begin(protection, RekeyTarget::Recovery, &request(1, 1)).unwrap();
    let new = authorize(&mut rekey, &opened, &made.recovery_keys[1..]).await;
    opened.change(new.change.unwrap()).await.unwrap();
    assert_eq!(opened.root_key(), root_key);
    opened.verify(&new.shares).await.unwrap();
    assert_eq!(protection.authority().unwrap().threshold, 1);
    assert_eq!(protection.auto_unseal(storage).await.unwrap().root_key, root_key);
}

#[tokio::test]
async fn first_recovery_keys_need_no_present_ones() {
    let seal = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    let (opened, _) = OpenStore::initialize(Kind::Checked, seal, &recovery(0, 0)).await;
    let refused = Rekey::begin(&opened.protection, RekeyTarget::Recovery, &request(3, 2)).err();
    assert_eq!(refused, Some(Error::NoRecoveryKey));
    let (mut rekey, new) = Rekey::create_recovery_keys(&verified(3, 2)).unwrap();
    assert!(new.change.is_none() && rekey.is_running(&opened.protection));
    opened.change(verify(&mut rekey, &new.shares)).await.unwrap();
    opened.verify(&new.shares[1..]).await.unwrap();
}

#[tokio::test]
async fn invalid_requests_are_refused() {
    let storage = Inmem::new();
    let shamir = Protection::shamir();
    initialize(&shamir, &storage, &secret(1, 1)).await.unwrap();
    let other = Inmem::new();
    let auto = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    initialize(&auto, &other, &recovery(1, 1)).await.unwrap();
    let check = |protection, target, request: &RekeyRequest, want: &str| {
        let error = Rekey::begin(protection, target, request).err().unwrap().to_string();
        assert_eq!(error, want);
    };
    let (root, recovery) = (RekeyTarget::Root, RekeyTarget::Recovery);
    let none = "invalid rekey seal configuration: shares must be at least one";
    check(&shamir, root, &request(0, 0), none);
    check(&shamir, recovery, &request(1, 1), "recovery rekeying not supported");
    let backup = RekeyRequest { backup: true, ..request(1, 1) };
    let plain = "cannot request a backup of the new keys without providing PGP keys for encryption";
    check(&shamir, root, &backup, plain);
    check(&auto, recovery, &backup, plain);
    let none = "invalid recovery configuration: shares must be at least one";
    check(&auto, recovery, &request(0, 0), none);
    let split = SplitRequest { pgp_keys: vec![String::new()], ..split(1, 1) };
    let all = RekeyRequest { split, backup: true, require_verification: true };
    let names =
        "parameters pgp_keys,backup,require_verification not applicable to seal type static";
    check(&auto, root, &all, names);
}

/// Unseals a copy of the storage, as a server does after a crash.
async fn restarted(storage: &FlakyStorage, keys: &[Key]) -> Result<OpenStore, Error> {
    let (storage, protection) = (storage.copy(), Protection::shamir());
    protection.load(storage.as_ref()).await?;
    let threshold = protection.config().unwrap().threshold;
    let unsealed = match keys.get(..threshold) {
        Some(keys) => enter_keys(&protection, storage.as_ref(), keys).await?,
        None => return Err(Error::InvalidKey),
    };
    Ok(OpenStore::open(storage, protection, unsealed).await?)
}

/// Checks that after a crash at any write of a rekey, either the old or the new unseal keys open
/// the store.
#[tokio::test]
async fn crashes() {
    for kind in KINDS {
        let (original, made) =
            OpenStore::initialize(kind, Protection::shamir(), &secret(5, 3)).await;
        let old = made.unseal_keys;
        for power in [Power::CutAfter, Power::LostAfter].iter().flat_map(|cut| (0..12).map(cut)) {
            let context = format!("{kind:?} {power:?}");
            let opened = restarted(&original.storage, &old).await.unwrap();
            let OpenStore { storage, protection, barrier } = &opened;
            let mut rekey = Rekey::begin(protection, RekeyTarget::Root, &verified(4, 2)).unwrap();
            let new = authorize(&mut rekey, &opened, &old[2..]).await.shares;
            let change = verify(&mut rekey, &new);
            storage.power(power);
            let done = opened.change(change).await;
            let with_old = restarted(storage, &old).await;
            let with_new = restarted(storage, &new).await;
            assert!(with_old.is_ok() != with_new.is_ok(), "{context}");
            assert!(done.is_err() || with_new.is_ok(), "{context}");
            let opened = with_new.or(with_old).ok().unwrap();
            opened.barrier.put("later", "1").await.unwrap();
            // Without a crash, the next change completes or undoes this one.
            storage.power(Power::On);
            let transaction = barrier.begin();
            transaction.rotate(now());
            transaction.commit().await.unwrap();
            let with_new = restarted(storage, &new).await;
            assert!(with_new.is_ok() || restarted(storage, &old).await.is_ok(), "{context}");
        }
    }
}

/// Checks that rewrapping the root key never undoes a concurrent replacement of that key. Two tasks
/// share a barrier, have different KMS keys, and swap roles in each round.
#[tokio::test]
async fn a_rewrap_never_undoes_a_new_root_key() {
    let seals = [
        auto(&[("a", KEY_A), ("b", KEY_B)], WrapMode::Direct).await,
        auto(&[("b", KEY_B), ("a", KEY_A)], WrapMode::Envelope).await,
    ];
    let [first, second] = seals;
    let (first, _) = OpenStore::initialize(Kind::Checked, first, &recovery(1, 1)).await;
    second.load(first.storage()).await.unwrap();
    let barrier = first.barrier.clone();
    let second = OpenStore { storage: first.storage.clone(), protection: second, barrier };
    let (mut lost, nodes) = (0, [first, second]);
    for round in 0..100 {
        let (one, other) = (&nodes[round % 2], &nodes[(round + 1) % 2]);
        let replace = async {
            while let Err(error) = one.change(KeyChange::RootKey).await {
                assert_eq!(error, Error::Barrier(barrier::Error::Conflict));
            }
            one.root_key()
        };
        let rewrap = async {
            for _ in 0..round % 7 {
                tokio::task::yield_now().await;
            }
            other.maintain(None).await
        };
        let (root_key, rewrapped) = tokio::join!(replace, rewrap);
        lost += usize::from(rewrapped.is_err());
        let unsealed = other.protection.auto_unseal(other.storage()).await.unwrap();
        assert_eq!(unsealed.root_key, root_key);
        Barrier::open(other.storage.copy(), &root_key).await.unwrap();
    }
    assert!(lost > 0, "the writes never overlap");
}
