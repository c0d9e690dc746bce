//! Tests of the object keys that the JSON parser reserves.

use serde_json::{Value, json};

use super::World;
use crate::advisories::raw;

const KEYS: [&str; 2] = ["$serde_json::private::Number", "$serde_json::private::RawValue"];

/// RUSTSEC-2026-0650: each raw value had its own limit for nesting, so the stack overflowed.
#[tokio::test]
async fn nested_raw_values_without_a_token_do_not_end_the_server() {
    let world = World::with(&[]).await;
    let mut body = "0".to_owned();
    for _ in 0..100 {
        let inner = format!("{}{body}{}", "[".repeat(100), "]".repeat(100));
        let escaped = inner.replace('\\', "\\u005c").replace('"', "\\u0022");
        body = format!(r#"{{"{}":"{escaped}"}}"#, KEYS[1]);
    }

    for path in ["sys/unseal", "sys/init", "auth/token/create"] {
        let reply = raw(&world.server, &format!("POST /v1/{path} HTTP/1.1"), &body).await;
        assert!(reply.status == 400 && reply.text.contains("is reserved"), "{path}: {reply:?}");
    }

    assert_eq!(world.send("root", "GET sys/mounts", Value::Null).await.status, 200);
}

#[tokio::test]
async fn a_secret_comes_back_as_written_or_is_rejected() {
    let world = World::with(&["kv"]).await;
    let form = "POST /v1/kv/a HTTP/1.1\r\nX-Vault-Token: root\r\n\
        Content-Type: application/x-www-form-urlencoded";

    for key in KEYS {
        for path in ["secret/data/a", "kv/a", "cubbyhole/a", "sys/wrapping/wrap"] {
            let body = json!({"data": {"value": {key: "7"}}});
            let reply = world.send("root", &format!("POST {path}"), body).await;
            assert!(reply.status == 400 && reply.text.contains(key), "{path}: {reply:?}");
        }

        assert_eq!(raw(&world.server, form, &format!("{key}=7")).await.status, 400);
        assert_eq!(world.send("root", "GET kv/a", Value::Null).await.status, 404);

        let data = json!({"name": key, "document": json!({key: "7"}).to_string()});
        world.put("secret/data/b", json!({"data": data})).await;
        assert_eq!(
            world.json("root", "GET secret/data/b", Value::Null).await["data"]["data"],
            data
        );
    }
}

#[tokio::test]
async fn a_name_that_becomes_a_reserved_key_does_not_break_a_response() {
    let world = World::with(&[]).await;

    for key in KEYS {
        world.put("identity/entity/name/a", json!({"metadata": [format!("{key}=7")]})).await;
        let entity = world.root.read("identity/entity/name/a").await.unwrap().unwrap();
        assert_eq!(entity.data().unwrap()["metadata"], json!({key: "7"}));
    }
}
