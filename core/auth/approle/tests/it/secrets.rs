//! Tests of secret IDs: their limits, their lookups and their deletion.

use std::time::Duration;

use logical::Operation;
use sdk::{Outcome, View, testing::Kit};
use serde_json::{Value, json};

use crate::{login, refuses, secret_id, with_role};

fn count(kit: &Kit, folder: &str) -> usize {
    kit.storage.keys().iter().filter(|key| key.starts_with(folder)).count()
}

#[tokio::test]
async fn a_secret_id_is_found_and_destroyed_by_itself_and_by_its_accessor() {
    let mut kit = with_role(json!({"secret_id_ttl": 60})).await;
    let empty = kit.storage.keys();
    for (by, field) in [("secret-id", "secret_id"), ("secret-id-accessor", "secret_id_accessor")] {
        for operation in [Operation::Update, Operation::Delete] {
            let created =
                kit.write("role/app/secret-id", json!({"metadata": "a=b"})).await.unwrap();
            let named = json!({field: created[field]});
            let shown = kit.write(&format!("role/app/{by}/lookup"), named.clone()).await.unwrap();
            assert_eq!(shown["metadata"], json!({"a": "b"}));
            let listed =
                kit.send(Operation::List, "role/app/secret-id", Value::Null).await.unwrap();
            assert_eq!(listed.data.unwrap()["keys"], json!([created["secret_id_accessor"]]));
            kit.send(operation, &format!("role/app/{by}/destroy"), named).await.unwrap();
            assert_eq!(kit.storage.keys(), empty);
        }
    }
}

/// The values come from `openssl dgst -sha256 -hmac key`.
#[tokio::test]
async fn secret_ids_are_stored_under_the_hmacs_that_vault_uses() {
    let mut kit = with_role(json!({})).await;
    let mut role: Value = serde_json::from_slice(&kit.storage.entries()["role/app"]).unwrap();
    role["hmac_key"] = "key".into();
    kit.storage.put("role/app", role.to_string().into()).unwrap();
    kit.write("role/app/custom-secret-id", json!({"secret_id": "my-own"})).await.unwrap();
    let key = concat!(
        "secret_id/51b4327412ff60bc86de5e43f1ca843191c1af394d072482907a2d674abe812f/",
        "b5f9186da2af03ea0d42604e7e8a90daa658f2eca5abbd9f2e6ac4d2950d157b"
    );
    assert!(kit.storage.entries().contains_key(key), "{:?}", kit.storage.keys());
    assert!(!format!("{:?}", kit.storage.entries()).contains("my-own"));
}

#[tokio::test]
async fn a_secret_id_cannot_exceed_its_role() {
    let mut kit = with_role(json!({
        "secret_id_ttl": 60, "secret_id_num_uses": 3, "secret_id_bound_cidrs": "10.0.0.0/8",
        "token_bound_cidrs": "10.1.0.0/16",
    }))
    .await;
    kit.write("role/app/custom-secret-id", json!({"secret_id": "own"})).await.unwrap();
    for (given, text) in [
        (json!({"ttl": 0}), "ttl cannot be longer"),
        (json!({"ttl": 61}), "ttl cannot be longer"),
        (json!({"num_uses": 0}), "num_uses cannot be higher"),
        (json!({"num_uses": 4}), "num_uses cannot be higher"),
        (json!({"cidr_list": "10.0.0.0/7"}), "in cidr_list is outside"),
        (json!({"token_bound_cidrs": "10.1.0.1,::/0"}), "in token_bound_cidrs is outside"),
        (json!({"metadata": "{\"a\":1}"}), "failed to parse metadata"),
        (json!({"metadata": "a="}), "must not be empty"),
        (json!({"metadata": "a=b,".repeat(1025)}), "the limit is 4096"),
    ] {
        refuses(&mut kit, "role/app/secret-id", given, text).await;
    }
    let path = "role/app/custom-secret-id";
    refuses(&mut kit, path, json!({"secret_id": "own\n"}), "already registered").await;
    refuses(&mut kit, path, json!({"secret_id": "x".repeat(4097)}), "has 4097 bytes").await;
}

#[tokio::test]
async fn an_expired_secret_id_is_gone_before_it_is_deleted() {
    let mut kit = with_role(json!({})).await;
    kit.mount.max_ttl = Duration::from_secs(60);
    let own = json!({"secret_id": "own", "ttl": u32::MAX});
    let created = kit.write("role/app/custom-secret-id", own.clone()).await.unwrap();
    assert_eq!(created["secret_id_ttl"], 60);
    kit.now += Duration::from_secs(59);
    login(&mut kit, "own").await.unwrap();
    kit.now += Duration::from_secs(1);
    assert_eq!(login(&mut kit, "own").await.unwrap_err().public, "invalid role or secret ID");
    assert_eq!(
        kit.write("role/app/secret-id/lookup", json!({"secret_id": "own"})).await.unwrap(),
        Value::Null
    );
    let accessor = json!({"secret_id_accessor": created["secret_id_accessor"]});
    let found = kit.send(Operation::Update, "role/app/secret-id-accessor/lookup", accessor).await;
    assert_eq!(found.unwrap().outcome, Outcome::NotFound);
    kit.write("role/app/custom-secret-id", own).await.unwrap();
    kit.now += Duration::from_secs(2);
    kit.work().await.unwrap();
    login(&mut kit, "own").await.unwrap();
    assert_eq!([count(&kit, "accessor/"), count(&kit, "expiry/")], [1, 1]);
}

#[tokio::test]
async fn tidy_deletes_only_expired_secret_ids() {
    for (is_local, prefix) in [(false, ""), (true, "local/")] {
        let mut kit = with_role(json!({"local_secret_ids": is_local})).await;
        for ttl in [10; 70].into_iter().chain([0, 100]) {
            secret_id(&mut kit, json!({ "ttl": ttl })).await;
        }
        kit.now += Duration::from_secs(11);
        kit.write("tidy/secret-id", json!({})).await.unwrap();
        assert_eq!(count(&kit, &format!("core/intents/{prefix}expired")), 1);
        kit.work().await.unwrap();
        let counts =
            ["secret_id/", "accessor/", "expiry/"].map(|it| count(&kit, &format!("{prefix}{it}")));
        assert_eq!(counts, [2, 2, 1]);
    }
}

#[tokio::test]
async fn the_secret_ids_of_a_deleted_role_do_not_fit_its_successor() {
    for is_local in [false, true] {
        let settings =
            json!({"local_secret_ids": is_local, "role_id": "the/id", "secret_id_ttl": 9});
        let mut kit = with_role(settings.clone()).await;
        kit.mount.lockout.is_disabled = true;
        let mut old = String::new();
        for _ in 0..70 {
            old = secret_id(&mut kit, json!({})).await;
        }
        kit.send(Operation::Delete, "role/app", Value::Null).await.unwrap();
        kit.write("role/app", settings).await.unwrap();
        let new = secret_id(&mut kit, json!({})).await;
        assert!(login(&mut kit, &old).await.is_err());
        kit.work().await.unwrap();
        login(&mut kit, &new).await.unwrap();
        kit.send(Operation::Delete, "role/app", Value::Null).await.unwrap();
        kit.work().await.unwrap();
        let keys = kit.storage.keys();
        assert!(keys.len() == 2 && keys.iter().all(|it| it.starts_with("removals/")), "{keys:?}");
    }
}
