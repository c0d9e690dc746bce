//! Tests of parameters that have no effect. Those that would change the result are refused.

use logical::Operation;
use serde_json::{Value, json};

use crate::support::{Openssl, assert_refused, merged, with_root};

fn signing_request() -> Value {
    let line = "req -new -key root.key -subj /CN=a.test/OU=web -addext keyUsage=digitalSignature \
                -addext subjectAltName=DNS:b.test,IP:10.0.0.1,URI:spiffe://a.test/web";
    json!({"csr": Openssl::default().run(line, ""), "ttl": "1h"})
}

#[tokio::test]
async fn a_parameter_is_refused_only_if_the_result_would_differ_from_it() {
    let (mut kit, _) = with_root().await;
    let role = json!({"allow_any_name": true, "key_type": "any", "allowed_uri_sans": "*"});
    kit.write("roles/r", role).await.unwrap();

    let csr = signing_request();
    let of_csr = merged(csr.clone(), json!({"use_csr_values": true}));
    let (none, key) = (json!({}), json!({"key_type": "ec"}));
    for (path, base, field, harmless, lost) in [
        ("sign/r", &csr, "alt_names", "B.test", "b.test,c.test"),
        ("sign/r", &csr, "ip_sans", "10.0.0.1", "10.0.0.2"),
        ("sign-verbatim", &csr, "uri_sans", "spiffe://a.test/web", "spiffe://a.test"),
        ("sign-verbatim", &csr, "key_usage", "DigitalSignature", "KeyEncipherment"),
        ("sign-verbatim", &csr, "user_ids", "", "ann"),
        ("root/sign-intermediate", &of_csr, "ou", "web", "shop"),
        ("root/generate/internal", &key, "key_ref", "default", "old"),
        ("intermediate/generate/existing", &none, "key_name", "", "old"),
    ] {
        kit.write(path, merged(base.clone(), json!({field: harmless}))).await.unwrap();
        let given = merged(base.clone(), json!({field: lost}));
        assert_refused(&mut kit, path, given, &format!("{field} has no effect")).await;
    }
}

#[tokio::test]
async fn a_parameter_that_restricts_nothing_gets_no_warning() {
    let (mut kit, _) = with_root().await;
    let csr = signing_request();
    let (none, key) = (json!({}), json!({"key_type": "ec"}));
    for (path, base, field, value) in [
        ("root/sign-intermediate", &csr, "issuer_name", "next"),
        ("root/sign-intermediate", &csr, "key_type", "ec"),
        ("root/sign-intermediate", &csr, "private_key_format", "der"),
        ("intermediate/generate/internal", &key, "issuer_name", "next"),
        ("config/crl", &none, "delta_rebuild_interval", "1m"),
        ("config/auto-tidy", &none, "min_startup_backoff_duration", "1m"),
        ("config/auto-tidy", &none, "tidy_cert_metadata", "true"),
    ] {
        let given = merged(base.clone(), json!({field: value}));
        let warnings = kit.send(Operation::Update, path, given).await.unwrap().warnings;
        assert!(!warnings.body().concat().contains(field), "{path} {field}");
    }
}

#[tokio::test]
async fn a_setting_that_real_clients_send_in_vain_gets_a_warning() {
    let (mut kit, _) = with_root().await;
    let (none, key) = (json!({}), json!({"key_type": "ec"}));
    for (path, base, field, value) in [
        ("roles/r", &none, "allowed_domains", "a.test"),
        ("roles/r", &json!({"allow_any_name": true, "key_type": "ec"}), "allowed_domains", "a"),
        ("root/generate/internal", &key, "key_usage", "Typo"),
        ("intermediate/generate/internal", &key, "permitted_dns_domains", "a.test"),
    ] {
        let given = merged(base.clone(), json!({field: value}));
        let warnings = kit.send(Operation::Update, path, given).await.unwrap().warnings;
        let text = warnings.body().concat();
        assert!(text.contains(field) || text.contains(value), "{path} {field}");
    }
}
