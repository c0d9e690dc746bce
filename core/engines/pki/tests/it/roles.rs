//! Tests of the endpoints of roles.

use logical::Operation;
use serde_json::{Value, json};

use crate::support::{assert_refused, mount, with_root};

#[tokio::test]
async fn a_write_replaces_a_role_and_a_patch_changes_it() {
    let (mut kit, _) = with_root().await;
    let first = json!({"allowed_domains": "a.org, b.org", "ttl": "1h", "allow_ip_sans": false});
    let written = kit.write("roles/web", first).await.unwrap();
    assert_eq!(written, kit.read("roles/web").await.unwrap());
    assert_eq!(written["allowed_domains"], json!(["a.org", "b.org"]));
    assert_eq!((&written["key_type"], &written["key_bits"]), (&json!("rsa"), &json!(2048)));

    kit.send(Operation::Patch, "roles/web", json!({"ttl": null, "ou": "x"})).await.unwrap();
    let role = kit.read("roles/web").await.unwrap();
    assert_eq!([&role["ttl"], &role["ou"]], [&json!(0), &json!(["x"])]);
    assert_eq!(role["allow_ip_sans"], false);

    let role =
        kit.write("roles/web", json!({"key_type": "ec", "allow_ip_sans": true})).await.unwrap();
    assert_eq!([&role["allow_ip_sans"], &role["ou"]], [&json!(true), &json!([])]);
    assert_eq!(role["key_bits"], 256);

    let listed = kit.send(Operation::List, "roles", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["web"]));
    kit.send(Operation::Delete, "roles/web", Value::Null).await.unwrap();
    assert_eq!(kit.read("roles/web").await.unwrap(), Value::Null);
    assert!(kit.send(Operation::Patch, "roles/web", json!({"ou": "x"})).await.is_err());
    assert_refused(&mut kit, "issue/web", json!({}), "unknown role: web").await;
}

#[tokio::test]
async fn a_wrong_role_is_not_stored() {
    let mut kit = mount();
    for (role, text) in [
        (json!({"ttl": "2h", "max_ttl": "1h"}), "must be less than"),
        (json!({"key_bits": 1024}), "2048"),
        (json!({"key_type": "dsa"}), "dsa"),
        (json!({"signature_bits": 7}), "signature_bits"),
        (json!({"not_after": "tomorrow"}), "not_after"),
        (json!({"not_after_bound": "never"}), "not_after_bound"),
        (json!({"not_before_bound": "never"}), "not_before_bound"),
        (json!({"allowed_other_sans": "1.2.3"}), "allowed_other_sans"),
        (json!({"allowed_ip_sans_cidr": "10/8"}), "allowed_ip_sans_cidr"),
        (json!({"ext_key_usage_oids": "x"}), "ext_key_usage_oids"),
        (json!({"policy_identifiers": "x"}), "policy_identifiers"),
        (json!({"policy_identifiers": "[{\"cps\": 1}]"}), "policy_identifiers"),
        (json!({"cn_validations": "disabled,email"}), "cn_validations"),
        (json!({"serial_number_source": "csr"}), "serial_number_source"),
        (json!({"allow_token_displayname": true}), "not supported"),
        (json!({"allowed_domains": vec!["a"; 1001]}), "the limit is 1000"),
        (json!({"allowed_uri_sans": "a".repeat(1025)}), "1024 bytes"),
        (json!({"ou": "a\u{0}b"}), "control character"),
    ] {
        assert_refused(&mut kit, "roles/r", role, text).await;
    }
    assert_refused(&mut kit, "roles/a b", json!({}), "a role name").await;
    assert!(kit.storage.entries().is_empty());
}

#[tokio::test]
async fn settings_without_an_effect_get_a_warning() {
    let role = json!({"no_store": true, "generate_lease": true, "ext_key_usage": "Server"});
    let response = mount().send(Operation::Update, "roles/r", role).await.unwrap();
    let warnings = response.warnings.body().join("\n");
    for text in ["\"Server\" is unknown", "generate_lease is turned off", "no issuer \"default\""] {
        assert!(warnings.contains(text), "{warnings}");
    }
    assert_eq!(response.data.unwrap()["generate_lease"], false);
}
