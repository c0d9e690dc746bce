//! Tests of the fields of certificates, apart from their principals.

use std::time::Duration;

use logical::Operation;
use serde_json::{Value, json};
use ssh_key::certificate::OptionsMap;

use crate::{Keygen, refuses, request, set_name, set_role, sign, with_role};

fn as_json(options: &OptionsMap) -> Value {
    json!(options.0)
}

#[tokio::test]
async fn openssh_reads_all_fields() {
    let role = json!({
        "ttl": "1h", "default_extensions": {"permit-pty": "", "permit-X11-forwarding": ""},
        "default_critical_options": {"force-command": "uptime"},
    });
    let mut kit = with_role(role).await;
    let before = kit.storage.entries();
    let signed = kit.write("sign/r", request(json!({}))).await.unwrap();
    assert_eq!(kit.storage.entries(), before);
    let description = Keygen::new().describe(&signed);
    let description = description.split_whitespace().collect::<Vec<_>>().join(" ");
    let serial = u64::from_str_radix(signed["serial_number"].as_str().unwrap(), 16).unwrap();
    for part in [
        "user certificate",
        // Vault 2.0.1 has given this ID to the same key.
        "\"vault-token-f8ae71acf0c10a02093e4e4f27556946af03ec428752f95943182c5f2d87fd55\"",
        &format!("Serial: {serial} "),
        "Principals: deploy Critical Options: force-command uptime Extensions: \
         permit-X11-forwarding permit-pty",
    ] {
        assert!(description.contains(part), "{part}: {description}");
    }
    assert_ne!(sign(&mut kit, json!({})).await.unwrap().serial(), serial);
}

#[tokio::test]
async fn the_role_and_the_mount_limit_the_lifetime() {
    let mut kit = with_role(json!({})).await;
    (kit.mount.default_ttl, kit.mount.max_ttl) = (Duration::from_secs(50), Duration::from_secs(70));
    let now = kit.now.as_second().cast_unsigned();
    for (role, ttl, backdated, lifetime) in [
        (json!({}), 0, 30, 50),
        (json!({}), 70, 30, 70),
        (json!({"ttl": 20, "not_before_duration": 0}), 0, 0, 20),
        (json!({"ttl": 90}), 0, 30, 70),
        (json!({"max_ttl": 40, "not_before_duration": "1m"}), 0, 60, 40),
    ] {
        set_role(&mut kit, role).await;
        let signed = sign(&mut kit, json!({"ttl": ttl})).await.unwrap();
        assert_eq!(
            (signed.valid_after(), signed.valid_before()),
            (now - backdated, now + lifetime)
        );
    }
    refuses(&mut kit, "sign/r", request(json!({"ttl": 41})), "maximum allowed 40").await;
    refuses(&mut kit, "sign/r", request(json!({"ttl": -1})), "ttl").await;
}

#[tokio::test]
async fn options_and_extensions_must_be_on_the_lists_of_the_role() {
    let mut kit = with_role(json!({"default_critical_options": {"force-command": "a"}})).await;
    let pty = json!({"extensions": {"permit-pty": ""}});
    let source = json!({"critical_options": {"source-address": "10.0.0.0/8"}});
    refuses(&mut kit, "sign/r", request(pty.clone()), "extensions [permit-pty] are not").await;
    let signed = sign(&mut kit, source.clone()).await.unwrap();
    let both = json!({"force-command": "a", "source-address": "10.0.0.0/8"});
    assert_eq!(as_json(signed.critical_options()), both);
    let repeated = sign(&mut kit, json!({"critical_options": both})).await.unwrap();
    assert_eq!(as_json(repeated.critical_options()), both);
    for command in ["sh", ""] {
        let other = json!({"critical_options": {"force-command": command}});
        refuses(&mut kit, "sign/r", request(other.clone()), "enforces the critical option").await;
        refuses(&mut kit, "issue/r", other, "enforces the critical option").await;
    }
    for allowed in ["*", "a, permit-pty"] {
        let role = json!({"allowed_extensions": allowed, "allowed_critical_options": "none"});
        set_role(&mut kit, role).await;
        let signed = sign(&mut kit, pty.clone()).await.unwrap();
        assert_eq!(as_json(signed.extensions()), pty["extensions"]);
        refuses(&mut kit, "sign/r", request(source.clone()), "list: [source-address]").await;
    }
    for (extensions, text) in [
        (json!({"PERMIT-PTY": ""}), "not on allowed list"),
        (json!({"a": "x".repeat(20_000)}), "at most 16384 bytes"),
        (json!({"a": "x\0"}), "zero byte"),
        (json!({"a\n": ""}), "control characters"),
    ] {
        refuses(&mut kit, "sign/r", request(json!({"extensions": extensions})), text).await;
    }
}

#[tokio::test]
async fn default_extensions_have_templates() {
    let defaults = json!({"login@example.com": "{{identity.entity.metadata.name}}", "a": "b"});
    let mut role = json!({"default_extensions": defaults});
    let mut kit = with_role(role.clone()).await;
    assert_eq!(as_json(sign(&mut kit, json!({})).await.unwrap().extensions()), defaults);
    role["default_extensions_template"] = true.into();
    set_role(&mut kit, role).await;
    assert_eq!(as_json(sign(&mut kit, json!({})).await.unwrap().extensions()), json!({"a": "b"}));
    let response = kit.send(Operation::Update, "sign/r", request(json!({}))).await.unwrap();
    assert!(response.warnings.body()[0].contains("no entity"));
    set_name(&mut kit, "web");
    assert_eq!(sign(&mut kit, json!({})).await.unwrap().extensions()["login@example.com"], "web");
    set_name(&mut kit, "");
    refuses(&mut kit, "sign/r", request(json!({})), "cannot be filled in").await;
}

#[tokio::test]
async fn the_role_decides_the_key_id_and_the_type() {
    let mut kit = with_role(json!({"key_id_format": "{{role_name}}/{{token_display_name}}"})).await;
    kit.caller.as_mut().unwrap().display_name = "{{role_name}}\n".to_owned();
    assert_eq!(sign(&mut kit, json!({})).await.unwrap().key_id(), "r/{{role_name}}?");
    kit.caller.as_mut().unwrap().display_name = "a".repeat(1023);
    refuses(&mut kit, "sign/r", request(json!({})), "key_id_format").await;
    for (fields, text) in [
        (json!({"key_id": "mine"}), "setting key_id is not allowed"),
        (json!({"cert_type": "host"}), "cert_type 'host' is not allowed"),
        (json!({"cert_type": "User"}), "either 'user' or 'host'"),
    ] {
        refuses(&mut kit, "sign/r", request(fields), text).await;
    }
    set_role(&mut kit, json!({"allow_user_key_ids": true})).await;
    assert_eq!(sign(&mut kit, json!({"key_id": "mine"})).await.unwrap().key_id(), "mine");
    refuses(&mut kit, "sign/r", request(json!({"key_id": "a\nb"})), "control characters").await;
    let hosts = json!({"allow_user_certificates": false, "allow_host_certificates": true});
    set_role(&mut kit, hosts).await;
    refuses(&mut kit, "sign/r", request(json!({})), "cert_type 'user' is not allowed").await;
    set_role(&mut kit, json!({"key_type": "otp"})).await;
    refuses(&mut kit, "sign/r", request(json!({})), "one-time passwords").await;
    refuses(&mut kit, "sign/other", request(json!({})), "Unknown role: other").await;
}
