//! Tests of the compared settings.

use super::*;

/// Returns a configuration that has all compared settings. All its addresses, paths, IDs and secrets
/// contain the number.
fn full(number: u8) -> String {
    format!(
        r#"
        cluster_name = "c{number}"
        api_addr = "https://127.0.0.{number}:8200"
        audit_directory = "/audit{number}"
        audit_destinations = ["127.0.0.{number}:514"]
        storage "raft" {{ path = "/data{number}" node_id = "n{number}" }}
        listener "tcp" {{
            address = "127.0.0.{number}:8200"
            tls_cert_file = "/cert{number}"
            tls_key_file = "/key{number}"
            tls_client_ca_file = "/ca{number}"
            x_forwarded_for_authorized_addrs = "127.0.0.{number}"
            x_forwarded_for_client_cert_header = "X-Cert"
            custom_response_headers {{ "default" = {{ "X-Node" = ["n{number}"] }} }}
        }}
        plugin "secret" "plugin" {{
            path = "/plugin{number}"
            sha256 = "{number:064}"
            env = ["PASSWORD={number}"]
            grant "tcp" "service" {{ address = "127.0.0.1:{number}" }}
        }}
        "#
    )
}

fn values(text: &str) -> BTreeMap<String, String> {
    let config = Config::from_texts("test", &[text], &|_| None).unwrap().config;
    at_start(&config, &Capabilities::basic())
}

#[test]
fn the_manual_lists_exactly_the_compared_settings() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/configuration.md");
    let page = std::fs::read_to_string(page).unwrap();
    let section = page.split("\n## ").find(|it| it.starts_with("Compared settings")).unwrap();
    let cells = section.lines().filter_map(|line| line.split('|').nth(2));
    let listed: BTreeSet<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let values = values(&full(1));
    let names: BTreeSet<_> = values.keys().filter_map(|name| name.rsplit('.').next()).collect();
    assert_eq!(listed, names);
}

#[test]
fn addresses_paths_secrets_local_listeners_and_explicit_defaults_do_not_count() {
    let more = r#"
        max_lease_ttl = "32d"
        user_lockout "all" { lockout_threshold = 5 }
        listener "unix" { address = "/socket" tls_disable = true }
        listener "tcp" { tls_disable = true role = "metrics_only" }
    "#;
    assert_eq!(values(&full(1)), values(&(full(2) + more)));
}

#[test]
fn inherited_values_and_all_listeners_count() {
    let more = r#"
        max_lease_ttl = "1h"
        default_max_request_duration = "5s"
        user_lockout "all" { lockout_threshold = 3 }
        listener "tcp" { tls_disable = true }
    "#;
    let values = values(&(full(1) + more));
    assert_eq!(values["default_lease_ttl"], "1h0m0s");
    assert_eq!(values["listener.max_request_duration"], "5s");
    assert_eq!(values["user_lockout.ldap.lockout_threshold"], "3");
    assert_eq!(values["listener.tls_disable"], "false and true");
}

#[test]
fn long_values_stay_different() {
    let [first, second] = ["a", "b"].map(|end| bounded("x".repeat(500) + end));
    assert!(first != second && first.len() <= VALUE_BYTES_MAX, "{first}");
}

#[test]
fn the_first_variable_decides_about_public_acme() {
    assert!(!forbids_public_acme(&|_| None));
    assert!(forbids_public_acme(&|name| name.starts_with("VAULT_").then(|| "1".to_owned())));
    assert!(!forbids_public_acme(&|name| Some(name.starts_with("VAULT_").to_string())));
}
