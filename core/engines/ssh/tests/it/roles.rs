//! Tests of the endpoints of roles.

use logical::Operation;
use serde_json::{Value, json};

use crate::{merged, refuses, with_role};

#[tokio::test]
async fn a_role_refuses_only_the_restrictions_of_the_other_type() {
    let mut kit = with_role(json!({})).await;
    let role =
        json!({"key_type": "ca", "allow_user_certificates": true, "port": 22, "key_bits": 1024});
    let response = kit.send(Operation::Update, "roles/r", role).await.unwrap();
    assert!(response.warnings.header().is_none_or(|text| !text.contains("no effect")));

    let otp = json!({"key_type": "otp", "default_user": "a", "algorithm_signer": "default"});
    kit.write("roles/otp", otp.clone()).await.unwrap();
    let forced = merged(otp, json!({"default_critical_options": {"force-command": "ls"}}));
    refuses(&mut kit, "roles/otp", forced, "default_critical_options has no effect").await;
}

#[tokio::test]
async fn a_role_shows_the_fields_of_its_type_and_a_write_replaces_it() {
    let fields = json!({"ttl": "1h", "allowed_user_key_lengths": {"rsa": "2048"}, "port": 2222});
    let mut kit = with_role(fields).await;
    let shown = kit.read("roles/r").await.unwrap();
    let expected = json!({
        "ttl": 3600, "max_ttl": 0, "allowed_user_key_lengths": {"rsa": [2048]},
        "algorithm_signer": "default", "not_before_duration": 30, "issuer_ref": "default",
    });
    assert_eq!(merged(shown.clone(), expected), shown);
    assert_eq!(shown.get("port"), None);
    kit.write("roles/a@b", shown.clone()).await.unwrap();
    assert_eq!(kit.read("roles/a@b").await.unwrap(), shown);
    let otp =
        json!({"key_type": "OTP", "default_user": "deploy", "allowed_users": "deploy", "ttl": 0});
    kit.write("roles/r", otp).await.unwrap();
    let expected = json!({
        "key_type": "otp", "default_user": "deploy", "allowed_users": "deploy", "cidr_list": "",
        "exclude_cidr_list": "", "port": 22,
    });
    assert_eq!(kit.read("roles/r").await.unwrap(), expected);
    let listed = kit.send(Operation::List, "roles", Value::Null).await.unwrap().data.unwrap();
    let info =
        json!({"a@b": {"key_type": "ca", "issuer_ref": "default"}, "r": {"key_type": "otp"}});
    assert_eq!(Value::from(listed), json!({"keys": ["a@b", "r"], "key_info": info}));
    kit.send(Operation::Delete, "roles/r", Value::Null).await.unwrap();
    assert_eq!(kit.read("roles/r").await.unwrap(), Value::Null);
    let tidied = kit.send(Operation::Delete, "tidy/dynamic-keys", Value::Null).await.unwrap();
    assert_eq!(tidied.data.unwrap()["message"], "Removed 0 of 0 host keys.");
}

#[tokio::test]
async fn bad_roles_are_refused() {
    let mut kit = with_role(json!({"cidr_list": "0.0.0.0/0"})).await;
    let base = json!({"key_type": "ca", "allow_user_certificates": true});
    for (fields, text) in [
        (json!({"key_type": ""}), "missing key type"),
        (json!({"key_type": "dynamic"}), "invalid key type"),
        (json!({"key_type": "otp"}), "missing default user"),
        (json!({"key_type": "otp", "default_user": "a\nb"}), "default_user must have"),
        (json!({"key_type": "otp", "default_user": "a".repeat(1025)}), "default_user must have"),
        (json!({"allow_user_certificates": false}), "must be set to 'true'"),
        (json!({"ttl": 2, "max_ttl": 1}), "less than"),
        (json!({"algorithm_signer": "ssh-rsa"}), "SHA-1"),
        (json!({"cidr_list": "10.0.0.0/33"}), "failed to validate cidr_list"),
        (json!({"exclude_cidr_list": "host"}), "failed to validate exclude_cidr_list"),
        (json!({"cidr_list": "10.0.0.0/8"}), "do not restrict certificates"),
        (json!({"port": 65_536}), "port"),
        (json!({"allowed_user_key_lengths": {"rsa": "big"}}), "allowed_user_key_lengths"),
        (json!({"default_extensions": {"": ""}}), "default_extensions"),
        (json!({"allowed_users": "a".repeat(300_000)}), "at most 262144 bytes"),
    ] {
        refuses(&mut kit, "roles/r", merged(base.clone(), fields), text).await;
    }
    refuses(&mut kit, "roles/a b", base, "role name").await;
}
