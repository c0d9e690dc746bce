//! Advisories about the engine `transit`.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

use super::Shared;

/// CVE-2026-126309, GHSA-5pmx-2p74-x478.
#[tokio::test]
async fn the_name_in_a_backup_cannot_replace_another_key() {
    let shared = Shared::get().await;
    let (root, token) = (&shared.root, &shared.root_token);
    root.write("sys/mounts/transit-names", &json!({"type": "transit"})).await.unwrap();
    let open = json!({"exportable": true, "allow_plaintext_backup": true});
    for name in ["kept", "own"] {
        root.write(&format!("transit-names/keys/{name}"), &open).await.unwrap();
    }
    let read = async |path: &str| -> Value {
        let reply = root.send(&client::ApiRequest::get(format!("transit-names/{path}"))).await;
        reply.unwrap().data().unwrap().clone()
    };
    let before = read("export/encryption-key/kept").await;
    let backup = BASE64_STANDARD.decode(read("backup/own").await["backup"].as_str().unwrap());
    let mut document: Value = serde_json::from_slice(&backup.unwrap()).unwrap();
    for name in ["x/../kept", "../keys/kept", "./kept", "kept/", "..", ""] {
        document["policy"]["name"] = name.into();
        let backup = BASE64_STANDARD.encode(document.to_string());
        for body in
            [json!({"backup": backup, "force": true}), json!({"backup": backup, "name": name})]
        {
            let reply =
                shared.send(token, "POST /v1/transit-names/restore", &body.to_string()).await;
            assert!(
                reply.status == 400 && reply.text.contains("name of a key"),
                "{name}: {reply:?}"
            );
        }
    }
    assert_eq!(read("export/encryption-key/kept").await, before);
}

/// CVE-2026-55776, GHSA-8w8f-r2xv-4q4j.
#[tokio::test]
async fn a_key_with_impossible_settings_is_refused() {
    let shared = Shared::get().await;
    let token = &shared.root_token;
    shared.root.write("sys/mounts/transit-types", &json!({"type": "transit"})).await.unwrap();
    for (path, body) in [
        ("keys", json!({"type": "rsa-2048", "derived": true})),
        ("keys", json!({"type": "ecdsa-p256", "derived": true})),
        ("keys", json!({"type": "hmac", "key_size": 32, "derived": true})),
        ("keys", json!({"type": "ed25519", "derived": true, "convergent_encryption": true})),
        ("encrypt", json!({"type": "rsa-2048", "plaintext": "", "context": "eA=="})),
    ] {
        let line = format!("POST /v1/transit-types/{path}/a");
        let reply = shared.send(token, &line, &body.to_string()).await;
        assert!(reply.status == 400 && reply.text.contains("not supported"), "{body}: {reply:?}");
        assert_eq!(shared.send(token, "GET /v1/transit-types/keys/a", "").await.status, 404);
    }
}
