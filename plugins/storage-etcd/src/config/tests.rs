//! Tests of the etcd storage's settings.

use std::{collections::BTreeMap, time::Duration};

use plugin_api::{ErrorKind, Settings};

use super::Config;

fn settings(pairs: &[(&str, &str)]) -> Settings {
    let pairs = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::new(pairs.collect::<BTreeMap<_, _>>())
}

fn read(pairs: &[(&str, &str)]) -> Config {
    Config::from_settings(settings(pairs)).unwrap()
}

#[track_caller]
fn refused(pairs: &[(&str, &str)], words: &str) {
    let error = Config::from_settings(settings(pairs)).unwrap_err();
    assert!(error.kind == ErrorKind::ConfigInvalid && error.message.contains(words), "{error}");
}

#[test]
fn defaults_are_those_of_vault() {
    let config = read(&[]);
    assert_eq!(config.endpoints, ["http://127.0.0.1:2379"]);
    assert_eq!(config.path, "/vault/");
    assert!(!config.ha_enabled && config.sync && config.credentials.is_none());
    assert_eq!(config.request_timeout, Duration::from_secs(5));
    assert_eq!((config.max_txn_ops, config.max_request_bytes), (128, 1_572_864));
}

#[test]
fn addresses() {
    let config = read(&[("address", "http://a:2379, b:2379/,https://c")]);
    assert_eq!(config.endpoints, ["http://a:2379", "http://b:2379", "https://c"]);
    let config = read(&[("address", "a:2379"), ("tls_ca_file", "/ca.pem")]);
    assert_eq!(config.endpoints, ["https://a:2379"]);
    let config = read(&[("address", ":1, https://:2")]);
    assert_eq!(config.endpoints, ["http://127.0.0.1:1", "https://127.0.0.1:2"]);
    refused(&[("address", " ")], "\"address\" is empty");
    refused(&[("address", "unix:///socket")], "http://");
}

#[test]
fn a_certificate_means_tls() {
    let (address, ca) = (("address", "https://a,http://b"), ("tls_ca_file", "/ca.pem"));
    refused(&[address, ca], "tls_ca_file asks for TLS");
    refused(&[address, ("tls_cert_file", "c"), ("tls_key_file", "k")], "tls_cert_file asks");
    assert_eq!(read(&[ca]).endpoints, ["https://127.0.0.1:2379"]);
}

#[test]
fn settings_of_vault_are_accepted() {
    read(&[
        ("address", "http://a:2379"),
        ("discovery_srv", "example.com"),
        ("discovery_srv_name", "vault"),
        ("etcd_api", "v3"),
        ("ha_enabled", "true"),
        ("sync", "false"),
        ("username", "u"),
        ("password", "p"),
        ("request_timeout", "10s"),
        ("lock_timeout", "15s"),
        ("max_receive_size", "100"),
        ("max_send_size", "100"),
    ]);
}

#[test]
fn invalid_settings_are_refused_by_name() {
    refused(&[("adress", "x")], "\"adress\" is not known");
    refused(&[("etcd_api", "v2")], "\"etcd_api\"");
    refused(&[("discovery_srv", "example.com")], "\"discovery_srv\" is not supported");
    refused(&[("username", "u")], "\"password\" is missing");
    refused(&[("password", "p")], "\"username\" is missing");
    refused(&[("tls_cert_file", "c")], "\"tls_key_file\" is missing");
    refused(&[("tls_key_file", "k")], "\"tls_cert_file\" is missing");
    refused(&[("request_timeout", "soon")], "\"request_timeout\"");
    refused(&[("max_txn_ops", "0")], "\"max_txn_ops\"");
    refused(&[("max_request_bytes", "1000")], "\"max_request_bytes\"");
}

#[test]
fn the_request_timeout_is_a_positive_duration() {
    assert_eq!(read(&[("request_timeout", "1m30s")]).request_timeout, Duration::from_secs(90));
    for text in ["0", "5x", "s", "-5s", "5 s"] {
        refused(&[("request_timeout", text)], "\"request_timeout\"");
    }
}

#[test]
fn debug_output_has_no_password() {
    let config = read(&[("username", "u"), ("password", "canary")]);
    assert!(!format!("{config:?}").contains("canary"));
}

#[test]
fn sizes_and_booleans_have_the_notation_of_the_server() {
    let values = settings(&[("max_request_bytes", "2MiB"), ("ha_enabled", "True")]);
    let config = Config::from_settings(values).unwrap();
    assert_eq!((config.max_request_bytes, config.ha_enabled), (2 << 20, true));
}
