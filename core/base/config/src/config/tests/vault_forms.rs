//! Tests of unusual forms with which Vault or OpenBao start.

use super::*;

#[test]
fn keys_replace_labels() {
    for text in [
        r#"listener "default" { type = "unix" }"#,
        r#"listener "unix" { type = "unix" }"#,
        r#"listener { type = "Unix" }"#,
        r#"listener = [{ type = "unix" }]"#,
        r#"listener "UNIX" {}"#,
    ] {
        check(text, |it| matches!(it.listeners[0].bind, Bind::Unix(_)), true);
    }
    for text in [
        r#"audit { type = "file" path = "a" options { file_path = "x" } }"#,
        r#"audit = { main = { type = "file" path = "a" } }"#,
    ] {
        check(text, |it| it.audit[0].kind == "file" && it.audit[0].path == "a", true);
    }
    check(r#"plugin { type = "seal" name = "a" }"#, |it| it.plugins[0].name == "a", true);
    let text = r#"user_lockout { type = "all" lockout_threshold = 2 }"#;
    check(text, |it| it.user_lockout.by_kind["ldap"].threshold, Some(2));
    check(r#"telemetry "a" { prometheus_retention_time = 0 }"#, |it| it.prometheus_metrics, false);
}

#[test]
fn a_unix_listener_has_tls_only_with_a_certificate() {
    let unix = |keys: &str| format!("listener \"unix\" {{ {keys} }}");
    let has_tls = |config: &Config| config.listeners[0].tls.is_some();
    check(&unix(""), has_tls, false);
    check(&unix(r#"tls_cert_file = "c" tls_key_file = "k""#), has_tls, true);
    let error = load(&unix("tls_require_and_verify_client_cert = true")).unwrap_err();
    assert!(error.contains("needs TLS; set tls_cert_file"), "{error}");
}

#[test]
fn harmless_listener_values_are_accepted() {
    check_listener("telemetry { metrics_only = true } telemetry {}", |it| it.metrics.only, true);
    let text = r#"custom_response_headers "default" { A = ["b\nc\n"] }"#;
    check_listener(text, |it| it.response_headers[0].headers[0].1.clone(), "b c".to_owned());
}

#[test]
fn numbers_may_be_hexadecimal_and_list_items_may_have_commas() {
    check("cache_size = 0x1b", |it| it.cache_size, 27);
    let keys = r#"x_forwarded_for_authorized_addrs = ["10.0.0.0/8, ::1"]
        x_forwarded_for_hop_skips = 0XA x_forwarded_for_reject_not_present = false"#;
    let config = load(&plain_listener(keys)).unwrap().config;
    let rules = config.listeners[0].forwarded_for.as_ref().unwrap();
    assert_eq!((rules.authorized.len(), rules.hop_skips), (2, 10));
}

#[test]
fn storage_and_backend_in_one_file_are_an_error() {
    let error = load(r#"backend "file" {}"#).unwrap_err();
    assert!(error.contains("a second storage stanza"), "{error}");
}

#[test]
fn node_urls_are_repaired_with_a_warning() {
    for (key, text, want) in [
        ("api_addr", "vault:8200", "https://vault:8200"),
        ("api_addr", "HTTP://vault/v1", "http://vault"),
        ("api_addr", "http://:8200", "http://127.0.0.1:8200"),
        ("api_addr", "http://[10.0.0.1]:8200", "http://10.0.0.1:8200"),
        ("cluster_addr", ":8201", "https://127.0.0.1:8201"),
        ("cluster_addr", "tcp://vault:8201", "https://vault:8201"),
    ] {
        let LoadedConfig { config, warnings } = load(&format!("{key} = {text:?}")).unwrap();
        assert_eq!(config.api_addr.or(config.cluster_addr).as_deref(), Some(want));
        assert!(matches!(&*warnings, [one] if one.ends_with(want)), "{warnings:?}");
    }
}

#[test]
fn seals_get_their_default_names() {
    let names = |it: &Config| it.seals.iter().map(|seal| seal.name.clone()).collect::<Vec<_>>();
    for (text, want) in [
        (r#"seal "Transit" {}"#, "transit"),
        (r#"seal "Transit" {} plugin "seal" "Transit" {}"#, "Transit"),
        (r#"seal "a" { key_id = "1" token = "t" } seal "a" { disabled = true }"#, "a-00003131 a"),
    ] {
        check(text, |it| names(it).join(" "), want.to_owned());
    }
}

#[test]
fn a_rollback_between_keys_of_one_name_gets_another_temporary_name() {
    for (old, new, want) in
        [("x", "y", "a-00003131"), ("x.east", "y.east", "a-00003131"), ("y", "x", "a-ffffcece")]
    {
        let text = format!(
            r#"seal "a" {{ key_id = "1" address = "{new}" }}
            seal "a" {{ key_id = "1" address = "{old}" disabled = true }}"#
        );
        check(&text, |it| it.seals[0].name.clone(), want.to_owned());
    }
}
