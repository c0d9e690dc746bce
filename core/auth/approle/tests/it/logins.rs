//! Tests of logins and renewals.

use std::time::Duration;

use logical::{LoginAttempt, Operation};
use sdk::{Lockout, testing::Kit};
use serde_json::{Value, json};

use crate::{login, login_as, secret_id, with_role};

#[tokio::test]
async fn a_login_gets_the_settings_of_its_role_and_writes_nothing() {
    let settings = json!({"policies": "a", "token_ttl": 60, "alias_metadata": {"team": "x"}});
    let mut kit = with_role(settings).await;
    for metadata in [r#"{"k":"v","role_name":"admin"}"#, "K=V, role_name=admin", "eyJrIjoidiJ9"] {
        let secret = secret_id(&mut kit, json!({ "metadata": metadata })).await;
        let before = kit.storage.entries();
        let token = login(&mut kit, &secret).await.unwrap();
        assert_eq!((kit.storage.entries(), &token.failures_key), (before, &None));
        assert_eq!(json!(token.metadata), json!({"k": "v", "role_name": "app"}));
        assert_eq!(json!(token.alias), json!({"name": "the/id", "metadata": token.metadata}));
        assert_eq!(json!(token.alias_custom_metadata), json!({"team": "x"}));
        assert_eq!((token.ttl.as_secs(), token.policies), (60, vec!["a".to_owned()]));
    }
}

#[tokio::test]
async fn a_renewal_needs_the_role_with_its_policies_and_follows_its_times() {
    let mut kit = with_role(json!({"policies": "a"})).await;
    let secret = secret_id(&mut kit, json!({"num_uses": 1})).await;
    let token = login(&mut kit, &secret).await.unwrap();
    kit.write("role/app", json!({"policies": "b"})).await.unwrap();
    assert!(kit.renew_login("login", &token).await.unwrap_err().public.contains("have changed"));
    kit.write("role/app", json!({"policies": "a", "period": 7})).await.unwrap();
    assert_eq!(kit.renew_login("login", &token).await.unwrap().period.as_secs(), 7);
    kit.send(Operation::Delete, "role/app", Value::Null).await.unwrap();
    assert!(kit.renew_login("login", &token).await.unwrap_err().public.contains("does not exist"));
}

/// The kit fails if a commit changes both shared and local data.
#[tokio::test]
async fn a_counted_login_uses_up_its_secret_id_and_ends_the_count_of_failures() {
    for is_local in [false, true] {
        let mut kit = with_role(json!({"local_secret_ids": is_local, "secret_id_ttl": 9})).await;
        let empty = kit.storage.keys();
        let secret = secret_id(&mut kit, json!({"num_uses": 2})).await;
        let added = kit.storage.keys().into_iter().filter(|key| !empty.contains(key));
        assert_eq!(Vec::from_iter(added.map(|key| key.starts_with("local/"))), [is_local; 3]);
        for _ in 0..2 {
            login(&mut kit, "wrong").await.unwrap_err();
            login(&mut kit, &secret).await.unwrap();
        }
        assert_eq!(kit.storage.keys(), empty);
        login(&mut kit, &secret).await.unwrap_err();
    }
}

#[tokio::test]
async fn a_client_in_the_wrong_network_uses_nothing_up() {
    let mut kit = with_role(json!({"secret_id_num_uses": 1})).await;
    let secret = secret_id(&mut kit, json!({"cidr_list": "10.1.0.0/16"})).await;
    kit.write("role/app", json!({"secret_id_bound_cidrs": "10.1.2.3,10.2.0.0/16"})).await.unwrap();
    for (address, text) in [("10.2.0.1:4", "on the secret ID"), ("10.1.0.1:4", "on the role")] {
        kit.peer.address = address.parse().unwrap();
        assert!(login(&mut kit, &secret).await.unwrap_err().public.ends_with(text));
    }
    kit.peer.address = "[::ffff:10.1.2.3]:4".parse().unwrap();
    login(&mut kit, &secret).await.unwrap();
}

#[tokio::test]
async fn a_token_is_bound_to_what_both_the_role_and_the_secret_id_allow() {
    let mut kit = with_role(json!({})).await;
    let secret = secret_id(&mut kit, json!({"token_bound_cidrs": "10.8.0.0/16"})).await;
    for (role, want) in [
        (json!({}), Some("10.8.0.0/16")),
        (json!({"token_bound_cidrs": "10.0.0.0/8"}), Some("10.8.0.0/16")),
        (json!({"token_bound_cidrs": "10.8.1.0/24,10.9.0.0/16"}), Some("10.8.1.0/24")),
        (json!({"token_bound_cidrs": "10.9.0.0/16"}), None),
        (json!({"token_bound_cidrs": "", "token_strictly_bind_ip": true}), None),
    ] {
        kit.write("role/app", role.clone()).await.unwrap();
        let bound = login(&mut kit, &secret).await.ok().map(|token| token.bound_cidrs.join(","));
        assert_eq!(bound.as_deref(), want, "{role}");
    }
}

async fn locked(kit: &Kit) -> Vec<String> {
    Lockout::locked(&kit.storage, &kit.mount, kit.now).await.unwrap()
}

#[tokio::test]
async fn an_unknown_role_id_gets_the_answers_for_a_wrong_secret_id() {
    let mut kit = with_role(json!({})).await;
    kit.mount.lockout.threshold = 1;
    let secret = secret_id(&mut kit, json!({})).await;
    for (given, text) in [
        ("", "missing secret_id"),
        ("x", "invalid role or secret ID"),
        (&secret, "permission denied"),
    ] {
        for role_id in ["the/id", "unknown"] {
            assert_eq!(login_as(&mut kit, role_id, given).await.unwrap_err().public, text);
        }
    }
    assert!(!kit.storage.keys().concat().contains("the/id"));
    assert_eq!(locked(&kit).await, ["the/id"]);
    Lockout::unlock(&kit.storage, "the/id").unwrap();
    login(&mut kit, &secret).await.unwrap();
    login(&mut kit, "x").await.unwrap_err();
    kit.now += Duration::from_secs(15 * 60);
    kit.work().await.unwrap();
    assert!(!kit.storage.keys().concat().contains("lockout"));
}

#[tokio::test]
async fn a_quota_finds_the_role_in_each_spelling_that_logs_in() {
    let mut kit = with_role(json!({})).await;
    kit.write("role/app/role-id", json!({"role_id": "12"})).await.unwrap();
    for (role_id, want) in
        [(json!(" 12\n"), Some("app")), (json!(12), Some("app")), (json!("1"), None)]
    {
        let data = [("role_id".to_owned(), role_id)].into_iter().collect();
        let attempt =
            LoginAttempt { path: "login", data: &data, view: &kit.storage, peer: &kit.peer };
        assert_eq!(kit.backend.login_role(attempt).await.unwrap().as_deref(), want);
    }
}
