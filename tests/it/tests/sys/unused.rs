//! Tests of known parameters that have no effect in a request to an engine or to the identity store.

use serde_json::json;

use super::{data, put, refused, set};
use crate::support::TestServer;

#[tokio::test]
async fn a_parameter_is_refused_if_its_loss_would_change_the_result() {
    let (_server, root) = TestServer::dev().await;
    for kind in ["totp", "transit"] {
        set(&root, &format!("sys/mounts/{kind}"), json!({ "type": kind })).await;
    }
    set(&root, "transit/keys/k", json!({})).await;

    let batch = json!({"batch_input": [{"plaintext": ""}], "associated_data": "YQ=="});
    let two_keys = json!({"url": "otpauth://totp/a?secret=MFRGGZDF", "key": "MZXW6YTB"});
    for (path, body, text) in [
        ("identity/entity/name/a", json!({"id": "b"}), "id does not belong"),
        ("identity/group/name/a", json!({"id": "b"}), "id does not belong"),
        ("identity/entity/name/a", json!({"external_id": "b"}), "external_id is not supported"),
        ("identity/group/name/a", json!({"scim_client_id": "b"}), "is not supported"),
        ("transit/keys/k", json!({"type": "ed25519"}), "the key exists with another value"),
        ("transit/keys/b", json!({"external_key_ref": "hsm:k"}), "is not supported"),
        ("transit/encrypt/k", batch, "associated_data has no effect"),
        ("identity/oidc/client/a", json!({"authorization_code": false}), "the only flow"),
        ("totp/keys/k", two_keys, "key has no effect"),
        ("sys/capabilities-self", json!({"paths": "a", "namespace": "b"}), "is not supported"),
    ] {
        refused(&root, path, body, text).await;
    }
}

#[tokio::test]
async fn what_clients_send_in_vain_is_accepted_without_a_warning() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/mounts/transit", json!({"type": "transit"})).await;
    set(&root, "sys/auth/approle", json!({"type": "approle"})).await;
    set(&root, "transit/keys/k", json!({})).await;
    set(&root, "identity/entity/name/a", json!({})).await;
    let id = data(&root, "identity/entity/name/a").await["id"].clone();

    let batch = json!([{"plaintext": "", "associated_data": "YQ=="}]);
    let repeated = json!({"batch_input": batch, "plaintext": "", "associated_data": "YQ=="});
    for (path, body) in [
        ("identity/entity/name/a", json!({"id": id, "external_id": ""})),
        ("transit/keys/k", json!({"type": "aes256-gcm96", "context": "YQ=="})),
        ("transit/cache-config", json!({"size": 10})),
        ("transit/encrypt/k", repeated),
        ("auth/approle/role/r", json!({"enable_local_secret_ids": true})),
    ] {
        let reply = put(&root, path, body).await.check().unwrap();
        assert!(reply.header_warning().is_none() && !reply.text.contains("no effect"), "{path}");
    }
    assert_eq!(data(&root, "auth/approle/role/r").await["local_secret_ids"], true);
}
