//! Tests of Shamir seals and auto-unseal with correct and wrong keys.

use crypto::Secret;
use plugin_api::Storage;
use seal::{Error, InitParams, Protection, SplitRequest, UnsealOutcome, WrapMode};
use storage::Inmem;

use crate::support::{
    KEY_A, KEY_B, auto, barrier, enter_keys, initialize, key, op, recovery, secret, split, write,
};

#[tokio::test]
async fn shares_unseal_a_shamir_seal() {
    for (shares, threshold) in [(1, 1), (2, 2), (5, 3), (255, 20)] {
        let storage = Inmem::new();
        let protection = Protection::shamir();
        assert!(!protection.load(&storage).await.unwrap());
        assert_eq!(protection.config(), None);
        let made = initialize(&protection, &storage, &secret(shares, threshold)).await.unwrap();
        assert_eq!(made.unseal_keys.len(), usize::try_from(shares).unwrap());
        assert!(made.recovery_keys.is_empty());
        let length = if shares == 1 { 32 } else { 33 };
        assert!(made.unseal_keys.iter().all(|share| share.expose().len() == length));
        let restarted = Protection::shamir();
        assert!(restarted.load(&storage).await.unwrap());
        let unsealed = enter_keys(&restarted, &storage, &made.unseal_keys).await.unwrap();
        assert_eq!(unsealed.root_key, made.root_key);
        assert_eq!(unsealed.seal_key, made.seal_key);
        assert_eq!(restarted.auto_unseal(&storage).await.err(), Some(Error::NotAuto));
    }
}

#[tokio::test]
async fn wrong_shares_do_not_unseal() {
    let storage = Inmem::new();
    let protection = Protection::shamir();
    let early = protection.enter_key(&storage, None, key(KEY_A)).await;
    assert_eq!(early.err(), Some(Error::NotInitialized));
    let made = initialize(&protection, &storage, &secret(5, 3)).await.unwrap();
    let [a, b, c, ..] = made.unseal_keys.as_slice() else { panic!("five shares") };
    let wrong = Secret::new([[8; 32].as_slice(), &[77]].concat());
    let barrier = barrier(&made.root_key).await;
    let same_x = Secret::new([[8; 32].as_slice(), &a.expose()[32..]].concat());
    let short = Secret::new(vec![1; 16]);
    for wrong in [wrong, same_x, short] {
        let shares = [a.clone(), wrong, c.clone()];
        let refused = enter_keys(&protection, &storage, &shares).await.err();
        assert_eq!(refused, Some(Error::InvalidKey));
        assert_eq!(protection.progress(), seal::QuorumProgress::default());
        let refused = protection.verify_quorum(&storage, &barrier.begin(), &shares).await;
        assert_eq!(refused, Err(Error::InvalidKey));
    }
    for length in [0, 3, 15] {
        let refused = protection.enter_key(&storage, None, Secret::new(vec![1; length])).await;
        assert_eq!(refused.err(), Some(Error::KeyTooShort(16)));
    }
    let refused = protection.enter_key(&storage, None, Secret::new(vec![1; 34])).await;
    assert_eq!(refused.err(), Some(Error::KeyTooLong(33)));
    // A repeated share does not count, and a reset discards all shares.
    for _ in 0..2 {
        let Ok(UnsealOutcome::Progress(progress)) =
            protection.enter_key(&storage, None, a.clone()).await
        else {
            panic!("one share is not enough")
        };
        assert_eq!((progress.entered, progress.nonce.len()), (1, 36));
    }
    protection.reset();
    assert_eq!(protection.progress(), seal::QuorumProgress::default());
    let shares = [c.clone(), a.clone(), b.clone()];
    assert_eq!(enter_keys(&protection, &storage, &shares).await.unwrap().root_key, made.root_key);
}

#[tokio::test]
async fn new_configuration_discards_entered_keys() {
    let storage = Inmem::new();
    let protection = Protection::shamir();
    let made = initialize(&protection, &storage, &secret(3, 2)).await.unwrap();
    protection.enter_key(&storage, None, made.unseal_keys[0].clone()).await.unwrap();
    // Loading the configuration again keeps the entered keys.
    protection.load(&storage).await.unwrap();
    assert_eq!(protection.progress().entered, 1);
    let more = protection.prepare(&secret(5, 4)).await.unwrap();
    write(&storage, &more.records).await;
    protection.load(&storage).await.unwrap();
    assert_eq!(protection.progress().entered, 0, "old shares are of no use");
}

#[tokio::test]
async fn providers_unseal_in_both_wrap_modes_and_after_a_change() {
    let modes = [WrapMode::Direct, WrapMode::Envelope];
    for (wrapping, later) in modes.into_iter().flat_map(|first| modes.map(|it| (first, it))) {
        let storage = Inmem::new();
        let protection = auto(&[("a", KEY_A)], wrapping).await;
        let made = initialize(&protection, &storage, &recovery(3, 2)).await.unwrap();
        assert!(made.unseal_keys.is_empty());
        assert_eq!(made.seal_key.is_some(), wrapping == WrapMode::Envelope);
        assert_eq!(made.recovery_keys.len(), 3);
        let restarted = auto(&[("a", KEY_A)], later).await;
        restarted.load(&storage).await.unwrap();
        let unsealed = restarted.auto_unseal(&storage).await.unwrap();
        assert_eq!(unsealed.root_key, made.root_key);
        let unsealed = enter_keys(&restarted, &storage, &made.recovery_keys[..2]).await.unwrap();
        assert_eq!(unsealed.root_key, made.root_key);
        let wrong = enter_keys(&restarted, &storage, &[key(KEY_A), key(KEY_B)]).await.err();
        assert_eq!(wrong, Some(Error::RecoveryMismatch));
        assert_eq!(restarted.progress().entered, 0);
        assert!(restarted.providers()[0].1.probe().await.unwrap().healthy);
    }
}

#[tokio::test]
async fn auto_unseal_works_without_recovery_keys() {
    let storage = Inmem::new();
    let protection = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    let made = initialize(&protection, &storage, &InitParams::default()).await.unwrap();
    assert!(made.recovery_keys.is_empty());
    assert_eq!(protection.authority(), None);
    assert_eq!(protection.auto_unseal(&storage).await.unwrap().root_key, made.root_key);
    let given = protection.enter_key(&storage, None, key(KEY_A)).await;
    assert_eq!(given.err(), Some(Error::NoRecoveryKey));
    let transaction = barrier(&made.root_key).await.begin();
    let verified = protection.verify_quorum(&storage, &transaction, &[key(KEY_A)]).await;
    assert_eq!(verified, Err(Error::NoRecoveryKey));
}

#[tokio::test]
async fn invalid_init_parameters_are_rejected() {
    let both = |shares, threshold| InitParams {
        secret: split(shares, threshold),
        recovery: split(shares, threshold),
    };
    let pgp = SplitRequest { pgp_keys: vec!["x".to_owned()], ..SplitRequest::default() };
    let shamir = Protection::shamir();
    let auto = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    let check = async |protection: &Protection, params: InitParams, want: &str| {
        let storage = Inmem::new();
        let error = initialize(protection, &storage, &params).await.err().unwrap().to_string();
        assert_eq!(error, want);
        let left = storage.list(op(), "", "", 0).await.unwrap();
        assert!(left.keys.is_empty(), "{want}: something was written");
    };
    let none = InitParams::default();
    let seal = "invalid seal configuration: shares must be at least one";
    check(&shamir, none, seal).await;
    let wrong = "parameters recovery_shares,recovery_threshold not applicable to seal type shamir";
    check(&shamir, both(1, 3), wrong).await;
    let params = InitParams { recovery: pgp.clone(), ..secret(1, 1) };
    let wrong = "parameters recovery_pgp_keys not applicable to seal type shamir";
    check(&shamir, params, wrong).await;
    let wrong = "parameters secret_shares,secret_threshold not applicable to seal type static";
    check(&auto, secret(5, 3), wrong).await;
    check(&auto, both(5, 3), wrong).await;
    let params = InitParams { secret: pgp, ..InitParams::default() };
    let wrong = "parameters pgp_keys not applicable to seal type static";
    check(&auto, params, wrong).await;
    let wrong = "invalid recovery configuration: threshold cannot be larger than shares";
    check(&auto, recovery(1, 2), wrong).await;
}

#[tokio::test]
async fn a_missing_stanza_is_reported() {
    let storage = Inmem::new();
    let first = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    initialize(&first, &storage, &recovery(1, 1)).await.unwrap();
    let error = Protection::shamir().load(&storage).await.unwrap_err().to_string();
    assert!(error.contains("\"shamir\"") && error.contains("\"static\""), "{error}");
}

#[tokio::test]
async fn corrupt_entries_are_named() {
    let storage = Inmem::new();
    let protection = Protection::shamir();
    let made = initialize(&protection, &storage, &secret(1, 1)).await.unwrap();
    let root_key = "core/hsm/barrier-unseal-keys";
    for (stored, want) in [("\u{1}", "wrapped secret"), ("", "no nonce")] {
        storage.put(op(), root_key, stored.into()).await.unwrap();
        let error = enter_keys(&protection, &storage, &made.unseal_keys).await.err().unwrap();
        assert!(error.to_string().contains(want) && error.to_string().contains(root_key));
    }
    let config = "core/seal-config";
    for stored in ["", "[]", r#"{"type":"shamir","secret_shares":2,"secret_threshold":3}"#] {
        storage.put(op(), config, stored.into()).await.unwrap();
        let error = protection.load(&storage).await.unwrap_err().to_string();
        assert!(error.contains(config), "{error}");
    }
}
