//! Configurations that are refused, or get a warning.

use logical::Operation;
use sdk::{Code, testing::Kit};
use serde_json::{Value, json};

use crate::support::{assert_fails, login, mount};

#[tokio::test]
async fn wrong_configurations_are_not_stored() {
    let mut kit = Kit::new(auth_ldap::open());
    for (given, text) in [
        (json!({"url": "http://127.0.0.1:1"}), "url must have"),
        (json!({"url": "ldapi://%2Fsocket"}), "url must have"),
        (json!({"url": "ldap:host"}), "url must have"),
        (json!({"url": " , "}), "url must have"),
        (json!({"userfilter": "(a={{.Username)"}), "invalid userfilter"),
        (json!({"userfilter": "(a={{.UserDN}})"}), "use only {{.UserAttr}} and {{.Username}}"),
        (json!({"groupfilter": "(a=b))"}), "invalid groupfilter: its parentheses"),
        (json!({"groupfilter": "(&".repeat(99)}), "nest at most"),
        (json!({"userattr": "a)(b"}), "userattr must name"),
        (json!({"certificate": "x"}), "failed to parse server tls cert"),
        (json!({"client_tls_cert": "x"}), "both client_tls_cert and client_tls_key"),
        (json!({"client_tls_cert": "x", "client_tls_key": "x"}), "cannot use client_tls_cert"),
        (json!({"tls_min_version": "x"}), "invalid 'tls_min_version'"),
        (json!({"tls_min_version": "tls13"}), "must be greater than or equal"),
        (json!({"dereference_aliases": "x"}), "dereference_aliases"),
        (json!({"userdn": "x".repeat(20_000)}), "userdn has 20000 bytes"),
        (json!({"token_ttl": 2, "token_max_ttl": 1}), "cannot be greater"),
    ] {
        let error = kit.write("config", given).await.unwrap_err();
        assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{error}");
    }
    assert_fails(login(&mut kit, "ada").await, "not configured");
    assert_fails(kit.write("config/rotate-root", Value::Null).await, "has no account");
    assert!(kit.storage.keys().is_empty());
    assert_eq!(kit.read("config").await.unwrap()["userattr"], "cn");
}

#[tokio::test]
async fn an_empty_value_does_not_lower_the_tls_version() {
    let mut kit = mount(json!({"url": "ldap://127.0.0.1:1"}), json!({"userdn": "o=a"})).await;
    for version in [json!("tls13"), json!(""), Value::Null] {
        let given = json!({"tls_min_version": version, "tls_max_version": version});
        kit.send(Operation::Update, "config", given).await.unwrap();
        assert_eq!(kit.read("config").await.unwrap()["tls_min_version"], "tls13");
    }
}

#[tokio::test]
async fn incomplete_and_ineffective_settings_get_a_warning() {
    let by_name = "(sAMAccountName={{.Username}})";
    for (given, text) in [
        (json!({"groupfilter": "(unused)"}), ""),
        (json!({"url": "LDAPS://127.0.0.1:1/, ldap://[::1]:1/o=a"}), ""),
        (json!({"rotation_period": "0s", "rotation_schedule": [], "rotation_window": "0s"}), ""),
        (json!({"userdn": ""}), "cannot find users"),
        (json!({"deny_null_bind": false}), ""),
        (json!({"userfilter": "(a=b)(c={{.Username}})"}), "invalid userfilter: it has a syntax"),
        (json!({"userfilter": "!".repeat(9999)}), "syntax error"),
        (json!({"groupdn": "o=a", "groupfilter": "(member)"}), "invalid groupfilter: it has a"),
        (
            json!({"userattr": "a".repeat(999), "userfilter": "{{.UserAttr}}".repeat(999)}),
            "userfilter has over 262144 bytes",
        ),
        (
            json!({"starttls": true, "tls_min_version": "tls10", "tls_max_version": "tls11"}),
            "set tls_max_version",
        ),
        (json!({"rotation_url": "host"}), "rotation_url must have"),
        (json!({"userfilter": "(a_b={{.Username}})"}), "in attribute names"),
        (json!({"rotation_window": 60}), ""),
        (json!({"discoverdn": true, "upndomain": "a", "userfilter": by_name}), "finds nobody"),
    ] {
        let mut kit = mount(json!({"url": "ldap://127.0.0.1:1"}), json!({"userdn": "o=a"})).await;
        let has_own_filter = given.get("userfilter").is_some();
        let response = kit.send(Operation::Update, "config", given).await.unwrap();
        assert!(response.is_empty() || has_own_filter, "{response:?}");
        let all =
            response.warnings.body().concat() + &response.warnings.header().unwrap_or_default();
        assert!(all.contains(text) && all.is_empty() == text.is_empty(), "{text}: {all}");
    }
}
