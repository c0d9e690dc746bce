//! The roles of the area `pki`.

use serde_json::{Value, json};

use super::{Api, Seen};

/// The fields of a role that only OpenBao and Strongroom have.
const OF_OPENBAO: [&str; 5] = [
    "allow_globs_in_identity_templates",
    "allowed_ip_sans_cidr",
    "not_after_bound",
    "not_before",
    "not_before_bound",
];

/// Returns the roles. In the role `full`, each field differs from its default.
fn roles() -> [(&'static str, Value); 4] {
    let web = |switch: &str| {
        json!({
            "allowed_domains": "example.com", "allow_subdomains": true, "key_type": "ec",
            "ttl": "24h", switch: true,
        })
    };
    let mut full = json!({
        "issuer_ref": "next", "ttl": "1h", "max_ttl": "2h", "not_before_duration": "5m",
        "not_after": "2099-01-01T00:00:00Z", "allowed_domains": ["a.test", "*.b.test"],
        "allowed_uri_sans": "spiffe://a.test/*", "allowed_other_sans": "1.2.3;UTF8:*",
        "allowed_serial_numbers": "s*", "allowed_user_ids": "u*", "cn_validations": "hostname",
        "serial_number_source": "json", "key_bits": 3072, "signature_bits": 384, "key_usage": [],
        "ext_key_usage": "TimeStamping", "ext_key_usage_oids": "1.2.3.4", "country": "DE",
        "policy_identifiers": r#"[{"oid": "1.2.5", "cps": "http://ca.test/cps"}]"#,
        "province": "Berlin", "locality": "Mitte", "street_address": ["Main Street, 1"],
        "postal_code": "10115", "organization": ["Example, Inc."], "ou": ["One", "Two"],
    });
    let on = "allow_any_name allowed_domains_template allow_bare_domains allow_subdomains use_pss \
              allow_glob_domains allowed_uri_sans_template code_signing_flag \
              email_protection_flag basic_constraints_valid_for_non_ca";
    let off = "allow_localhost allow_wildcard_certificates enforce_hostnames allow_ip_sans \
               require_cn use_csr_common_name use_csr_sans server_flag client_flag";
    for (names, is_set) in [(on, true), (off, false)] {
        names.split_whitespace().for_each(|name| full[name] = is_set.into());
    }
    let (leased, unstored) = (web("generate_lease"), web("no_store"));
    [("plain", json!({})), ("full", full), ("leased", leased), ("unstored", unstored)]
}

pub(super) async fn fill(vault: &Api) {
    for (name, role) in roles() {
        vault.write(&format!("pki/roles/{name}"), role).await;
    }
}

pub(super) async fn observe(api: &Api, seen: &Seen) {
    seen.list(api, "pki/roles").await;
    for (name, _) in roles() {
        seen.read_without(api, &format!("pki/roles/{name}"), &OF_OPENBAO).await;
    }
    seen.call(api, "POST pki/issue/leased", json!({"common_name": "www.other.test"})).await;
}
