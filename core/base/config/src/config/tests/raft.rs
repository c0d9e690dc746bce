//! Tests of the settings with which a node joins a Raft cluster.

use super::*;

/// Returns a configuration text that contains only a `raft` storage stanza with these settings.
fn raft(keys: &str) -> String {
    format!("storage \"raft\" {{ path = \"p\" {keys} }}")
}

#[test]
fn joining_a_raft_cluster() {
    let text = raft(
        r#"retry_join_as_non_voter = true
        retry_join { leader_api_addr = "https://a:1/" leader_ca_cert = "PEM" }
        retry_join { auto_join = "b" }
        retry_join { auto_join = "c" auto_join_scheme = "http" auto_join_port = 1 }"#,
    );
    let config = load_whole("c.hcl", &text).unwrap().config;
    assert_eq!(config.storage.flat().keys().collect::<Vec<_>>(), ["path"]);
    let join = config.raft.unwrap();
    assert!(join.retry_join_as_non_voter);
    let host = |name: &str, scheme: &str, port| JoinAddress::Host {
        name: name.to_owned(),
        scheme: scheme.to_owned(),
        port,
    };
    let leaders: Vec<_> = join.retry_join.iter().map(|join| join.leader.clone()).collect();
    let first = JoinAddress::Api("https://a:1".to_owned());
    assert_eq!(leaders, [first, host("b", "https", 8200), host("c", "http", 1)]);
    assert_eq!(join.retry_join[0].leader_ca_cert, Some(Pem::Text("PEM".to_owned())));
    assert_eq!(join.retry_join[1].location.line, 3);

    let join = load_whole("c.hcl", &raft("")).unwrap().config.raft.unwrap();
    assert!(join.retry_join.is_empty() && !join.retry_join_as_non_voter);
    assert!(load("").unwrap().config.raft.is_none());

    let join = RetryJoin::from_json(r#"{"auto_join": "c", "auto_join_port": 1}"#).unwrap();
    assert_eq!(join.leader, host("c", "https", 1));
    let error = RetryJoin::from_json(r#"{"leader_api_addr": "a"}"#).unwrap_err();
    assert!(error.starts_with("leader_api_addr: the https:// is missing"), "{error}");
}

fn check_error(keys: &str, want: &str) {
    let error = load_whole("c.hcl", &raft(keys)).unwrap_err();
    assert_eq!(error, format!("c.hcl:1: {want}"), "{keys}");
}

#[test]
fn a_non_voter_needs_a_retry_join_block() {
    check_error(
        "retry_join_as_non_voter = true",
        "retry_join_as_non_voter: has no effect without a retry_join block: add one, or remove this key",
    );
}

#[test]
fn invalid_retry_join_blocks_are_rejected() {
    for (keys, want) in [
        (
            "",
            "retry_join: set leader_api_addr to the api_addr of a node of the cluster, or set auto_join",
        ),
        (
            "leader_api_addr = \"http://a\" auto_join = \"b\"",
            "auto_join: cannot be set together with leader_api_addr: write two retry_join blocks",
        ),
        (
            "auto_join = \"https://a\"",
            "auto_join: must be a host name that resolves to the addresses of the nodes, or a search \
             such as \"provider=k8s\"; for a URL, use leader_api_addr",
        ),
        (
            "auto_join = \"a\" auto_join_scheme = \"ftp\"",
            "auto_join_scheme: must be https or http, not \"ftp\"",
        ),
        (
            "auto_join = \"a\" auto_join_port = 65536",
            "auto_join_port: must be a port from 1 to 65535, not \"65536\"",
        ),
        (
            "auto_join = \"a\" leader_client_cert_file = \"b\"",
            "leader_client_cert: needs its private key: set leader_client_key_file",
        ),
        (
            "leader_api_addr = \"http://a\" leader_ca_cert_file = \"b\"",
            "leader_api_addr: the CA certificate asks for TLS, but the address has http://; write \
             https://, or remove the CA certificate to connect without encryption",
        ),
        (
            "auto_join = \"a\" leader_client_key_file = \"b\"",
            "leader_client_key: needs its certificate: set leader_client_cert_file",
        ),
    ] {
        check_error(&format!("retry_join {{ {keys} }}"), want);
    }
}

#[test]
fn unknown_keys_of_retry_join_are_errors() {
    check_error(
        "retry_join { leader_api_adr = \"a\" }",
        "leader_api_adr: is not a known key; remove it, or write \"leader_api_addr\"",
    );
    check_error(
        "retry_join { auto_join_plugin {} }",
        "auto_join_plugin: is not supported; write the search in auto_join",
    );
}

#[test]
fn a_raft_node_has_addresses_without_settings() {
    let check = |text: &str, want: [&str; 2]| {
        let config = load_whole("c.hcl", &format!("{} {text}", raft(""))).unwrap().config;
        let addresses = [config.api_addr, config.cluster_addr];
        assert_eq!(addresses.map(Option::unwrap_or_default), want, "{text}");
    };
    let local = ["http://127.0.0.1:8200", "https://127.0.0.1:8201"];
    check(&plain_listener(""), local);
    check(&plain_listener("address = \"0.0.0.0:8200\""), local);
    check(
        &plain_listener("address = \"10.0.0.1:8300\""),
        ["http://10.0.0.1:8300", "https://10.0.0.1:8301"],
    );
    check(
        "listener \"tcp\" { tls_cert_file = \"c\" tls_key_file = \"k\" } cluster_addr = \"a:1\"",
        ["https://a:8200", "https://a:1"],
    );
    check(
        &format!("api_addr = \"http://a\" {}", plain_listener("")),
        ["http://a", "https://a:8201"],
    );
    check("", ["", ""]);
    let error = load_whole("c.hcl", &format!("{}\ndisable_clustering = true", raft("")));
    let want = "c.hcl:2: disable_clustering: storage \"raft\" needs connections between its nodes: \
                remove this key, or replace it with disable_request_forwarding";
    assert_eq!(error.unwrap_err(), want);
}

#[test]
fn a_search_is_kept_whole_and_hidden_in_debug_output() {
    let join = RetryJoin::from_json(r#"{"auto_join": "provider=aws key=SECRET"}"#).unwrap();
    let text = crate::SearchText("provider=aws key=SECRET".to_owned());
    assert_eq!(join.leader, JoinAddress::Search { text, scheme: "https".to_owned(), port: 8200 });
    assert!(!format!("{join:?}").contains("SECRET"));
}

#[test]
fn keys_of_retry_join_that_vault_ignores_cause_a_warning() {
    let keys = r#"retry_join { leader_api_addr = "https://a" auto_join_scheme = "http"
        leader_ca_cert = "b" leader_ca_cert_file = "c" }"#;
    let loaded = load_whole("c.hcl", &raft(keys)).unwrap();
    assert_eq!(
        loaded.warnings,
        [
            "c.hcl:1: auto_join_scheme: has no effect with leader_api_addr, which is a complete URL",
            "c.hcl:2: leader_ca_cert: has no effect with leader_ca_cert_file: remove one of them",
        ]
    );
    let join = loaded.config.raft.unwrap().retry_join.remove(0);
    assert_eq!(join.leader_ca_cert, Some(Pem::File("c".into())));
    RetryJoin::from_json(r#"{"leader_api_addr": "http://a", "auto_join_port": 1}"#).unwrap_err();
}

#[test]
fn retry_join_may_be_a_string_with_json() {
    let text = raft(r#"retry_join = "[{\"auto_join\": \"a\", \"auto_join_port\": 0}]""#);
    let join = load_whole("c.hcl", &text).unwrap().config.raft.unwrap().retry_join.remove(0);
    assert!(matches!(join.leader, JoinAddress::Host { port: 8200, .. }));
    let want = "retry_join: must be a block, or a string with a JSON list of objects; for each \
                node, write retry_join { leader_api_addr = \"https://HOST:8200\" }";
    for value in [r#""a""#, r#"["a:8200"]"#, r#""[\"a:8200\"]""#] {
        check_error(&format!("retry_join = {value}"), want);
    }
}

#[test]
fn advertise_addr_is_the_last_choice_for_a_shared_storage() {
    let api_addr = |label: &str, more: &str| {
        let text = format!("storage {label:?} {{ advertise_addr = \"http://a:1\" {more} }}");
        load_whole("c.hcl", &text).unwrap().config.api_addr.unwrap_or_default()
    };
    assert_eq!(api_addr("consul", ""), "http://a:1");
    assert_eq!(api_addr("consul", "redirect_addr = \"http://r:1\""), "http://r:1");
}
