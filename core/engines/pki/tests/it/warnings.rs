//! Warnings about parameters that have no effect.

use logical::Operation;
use serde_json::json;

use crate::support::{Openssl, merged, with_root};

#[tokio::test]
async fn a_parameter_without_effect_gets_a_warning() {
    let (mut kit, _) = with_root().await;
    let line = "req -new -key root.key -subj /CN=a.test -addext keyUsage=digitalSignature";
    let csr = json!({"csr": Openssl::default().run(line, ""), "ttl": "1h"});
    let (none, key) = (json!({}), json!({"key_type": "ec"}));
    for (path, base, field, value) in [
        ("roles/r", &none, "allowed_domains", "a.test"),
        ("roles/r", &json!({"allow_any_name": true, "key_type": "ec"}), "allowed_domains", "a"),
        ("issue/r", &json!({"common_name": "a", "ttl": "1h"}), "issuer_ref", "other"),
        ("sign/r", &csr, "ip_sans", "10.0.0.1"),
        ("sign-verbatim", &csr, "uri_sans", "spiffe://a.test"),
        ("sign-verbatim", &csr, "key_usage", "KeyAgreement"),
        ("root/sign-intermediate", &csr, "issuer_name", "next"),
        (
            "root/sign-intermediate",
            &merged(csr.clone(), json!({"use_csr_values": true})),
            "ou",
            "a",
        ),
        ("root/generate/internal", &key, "key_ref", "old"),
        ("root/generate/internal", &key, "key_usage", "Typo"),
        ("intermediate/generate/existing", &none, "key_name", "old"),
        ("intermediate/generate/internal", &key, "ttl", "1h"),
        ("config/crl", &none, "delta_rebuild_interval", "1m"),
        ("config/auto-tidy", &none, "min_startup_backoff_duration", "1m"),
        ("config/auto-tidy", &none, "tidy_cert_metadata", "true"),
    ] {
        for (given, count) in [(base.clone(), 0), (merged(base.clone(), json!({field: value})), 1)]
        {
            let warnings = kit.send(Operation::Update, path, given).await.unwrap().warnings;
            assert_eq!(
                warnings.body().concat().matches("has no effect").count(),
                count,
                "{path} {field}"
            );
        }
    }
}
