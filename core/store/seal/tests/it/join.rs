//! Tests of the seal of a node that joins a cluster.

use crypto::Secret;
use seal::{Error, Protection, SealConfig, WrapMode};
use storage::Inmem;

use crate::support::{KEY_A, KEY_B, auto, initialize, key, recovery, secret};

#[tokio::test]
async fn unseal_keys_are_verified_before_the_data_arrives() {
    let storage = Inmem::new();
    let member = Protection::shamir();
    let made = initialize(&member, &storage, &secret(3, 2)).await.unwrap();
    let wrapped = member.wrap(made.seal_key.as_ref(), &key(KEY_A)).await.unwrap();
    let joining = Protection::shamir();
    let enter = |key: &Secret<Vec<u8>>| joining.enter_key_early(&wrapped, key.clone());
    let [a, b, c] = made.unseal_keys.as_slice() else { panic!("three shares") };
    assert_eq!(enter(a), Err(Error::NotInitialized));
    joining.adopt(member.config().unwrap()).unwrap();
    assert_eq!(enter(a), Ok(None));
    assert_eq!(joining.progress().entered, 1);
    let wrong = Secret::new([[8; 32].as_slice(), &[77]].concat());
    assert_eq!(enter(&wrong), Err(Error::InvalidKey));
    assert_eq!(enter(c), Ok(None));
    let kek = enter(b).unwrap().unwrap();
    assert_eq!(joining.unwrap(Some(&kek), &wrapped).await, Ok(key(KEY_A)));
    assert_eq!(joining.unwrap(None, &wrapped).await, Err(Error::NotAuto));
    assert!(joining.load(&storage).await.unwrap());
    assert_eq!(joining.unseal_with(&storage, kek).await.unwrap().root_key, made.root_key);
}

#[tokio::test]
async fn a_provider_unwraps_the_secrets_of_other_nodes() {
    let storage = Inmem::new();
    let member = auto(&[("a", KEY_A)], WrapMode::Direct).await;
    initialize(&member, &storage, &recovery(1, 1)).await.unwrap();
    let wrapped = member.wrap(None, &key(KEY_B)).await.unwrap();
    let joining = auto(&[("a", KEY_A)], WrapMode::Envelope).await;
    joining.adopt(member.config().unwrap()).unwrap();
    assert_eq!(joining.unwrap(None, &wrapped).await, Ok(key(KEY_B)));
    let stranger = auto(&[("a", KEY_B)], WrapMode::Direct).await;
    stranger.adopt(member.config().unwrap()).unwrap();
    assert!(matches!(stranger.unwrap(None, &wrapped).await, Err(Error::Seal(_))));
}

/// Checks that a joining node rejects an invalid seal configuration from another node.
#[test]
fn invalid_configurations_are_rejected() {
    let protection = Protection::shamir();
    let config = |kind: &str, threshold| SealConfig {
        kind: kind.to_owned(),
        shares: 2,
        threshold,
        pgp_keys: None,
        nonce: String::new(),
        backup: false,
        name: None,
        verifier: None,
    };
    let mismatch = protection.adopt(config("static", 2));
    assert!(matches!(mismatch, Err(Error::KindMismatch { .. })));
    assert!(matches!(protection.adopt(config("shamir", 3)), Err(Error::Corrupt { .. })));
    assert_eq!(protection.config(), None);
}

#[tokio::test]
async fn an_oversized_challenge_is_rejected() {
    let wrapped = vec![0; (64 << 10) + 1];
    let error = Protection::shamir().unwrap(None, &wrapped).await.unwrap_err();
    assert!(error.to_string().ends_with("exceeds the size limit"), "{error}");
}
