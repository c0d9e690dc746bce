//! Advisories about the engine `totp`.

use client::ApiRequest;
use serde_json::json;

use super::Shared;

/// CVE-2025-6014 and CVE-2025-55000: a used code was accepted again with a space.
#[tokio::test]
async fn a_used_code_is_refused_in_any_spelling() {
    let shared = Shared::get().await;
    shared.root.write("sys/mounts/codes", &json!({"type": "totp"})).await.unwrap();
    let key = json!({"key": "JBSWY3DPEHPK3PXP", "period": "1h"});
    shared.root.write("codes/keys/k", &key).await.unwrap();
    let generated = shared.root.send(&ApiRequest::get("codes/code/k")).await.unwrap();
    let code = generated.data().unwrap()["code"].as_str().unwrap();
    let is_accepted = async |path: &str, spelling: &str| {
        let body = json!({"code": spelling.replace('#', code)}).to_string();
        let reply = shared.send(&shared.root_token, &format!("PUT /v1/codes/{path}"), &body).await;
        assert!(reply.status < 500, "{reply:?}");
        reply.text.contains("\"valid\":true")
    };
    assert!(is_accepted("code/k", " #").await);
    for spelling in ["#", " #", "# ", "#\n", "\t#", "\u{a0}#", "#\0", "0#", "+#", "#.0"] {
        for path in ["code/k", "code/K", "code/k/", "code/%6b"] {
            assert!(!is_accepted(path, spelling).await, "{path}: {spelling:?}");
        }
    }
}
