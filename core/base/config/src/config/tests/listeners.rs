//! Tests of the `listener` stanza.

use super::*;
use crate::{ProxyProtocol, network};

/// Returns a listener stanza with a certificate and these further keys.
fn tls_listener(keys: &str) -> String {
    format!("listener \"tcp\" {{ tls_cert_file = \"c\" tls_key_file = \"k\" {keys} }}")
}

#[test]
fn tls_keys_are_parsed() {
    for off in ["true", "1", "\"true\"", "\"1\""] {
        let text = format!("listener \"tcp\" {{ tls_disable = {off} }}");
        check(&text, |config| config.listeners[0].tls.is_none(), true);
    }
    for on in ["", "tls_disable = 0", "tls_disable = \"0\"", "tls_disable = false"] {
        let text = tls_listener(on);
        let files = CertificateFiles::Pem { cert_file: "c".into(), key_file: "k".into() };
        check(&text, |config| config.listeners[0].tls.clone().unwrap().certificate, files);
    }
    let pkcs12 = "listener \"tcp\" { tls_pkcs12_file = \"f\" tls_pkcs12_password = \"secret\" }";
    let files =
        CertificateFiles::Pkcs12 { file: "f".into(), password: Password("secret".to_owned()) };
    assert!(!format!("{files:?}").contains("secret"));
    check(pkcs12, |config| config.listeners[0].tls.clone().unwrap().certificate, files);
    check(
        &tls_listener(
            "tls_min_version = \"tls13\" tls_auto_reload = true tls_auto_reload_interval = \"1s\"",
        ),
        |config| {
            let tls = config.listeners[0].tls.clone().unwrap();
            (tls.min_version, tls.auto_reload, tls.client_certificates)
        },
        (TlsVersion::Tls13, Some(seconds(5)), ClientCertificates::Requested),
    );
    check(
        &tls_listener("tls_require_and_verify_client_cert = true"),
        |config| config.listeners[0].tls.clone().unwrap().client_certificates,
        ClientCertificates::Required,
    );
}

#[test]
fn invalid_tls_keys_are_rejected() {
    refuses(
        &tls_listener("tls_pkcs12_file = \"f\""),
        "c.hcl:1: tls_pkcs12_file: cannot be set together with tls_cert_file or tls_key_file",
    );
    refuses(
        "listener \"tcp\" {}",
        "c.hcl:1: listener: TLS is on, but tls_cert_file is not set: set tls_cert_file and tls_key_file, or tls_disable = true",
    );
    refuses(
        "listener \"tcp\" { tls_cert_file = \"c\" }",
        "c.hcl:1: listener: TLS is on, but tls_key_file is not set: set tls_cert_file and tls_key_file, or tls_disable = true",
    );
    refuses(
        &tls_listener("tls_max_version = \"tls11\""),
        "c.hcl:1: tls_max_version: tls11 is insecure and not supported; write tls12 or tls13",
    );
    refuses(
        &tls_listener("tls_min_version = \"tls13\" tls_max_version = \"tls12\""),
        "c.hcl:1: tls_min_version: must not be newer than tls_max_version",
    );
    refuses(
        &tls_listener("tls_require_and_verify_client_cert = true tls_disable_client_certs = true"),
        "c.hcl:1: tls_require_and_verify_client_cert: cannot be set together with tls_disable_client_certs",
    );
}

#[test]
fn listener_keys_are_parsed() {
    check_listener("max_request_size = 100000", |it| it.limits.max_request_size, 100_000);
    check_listener("max_request_size = \"1MiB\"", |it| it.limits.max_request_size, 1 << 20);
    check_listener("max_request_size = -1", |it| it.limits.max_request_size, u64::MAX);
    check_listener(
        "max_request_duration = \"5s\"",
        |it| it.limits.max_request_duration,
        seconds(5),
    );
    check_listener("max_request_json_strings = 6", |it| it.limits.max_request_json_strings, 6);
    check_listener("http_idle_timeout = 0", |it| it.timeouts.idle, None);
    check_listener(
        "disable_unauthed_rekey_endpoints = false",
        |it| it.disable_unauthed_rekey_endpoints,
        false,
    );
    check_listener(
        "telemetry { unauthenticated_metrics_access = true }",
        |it| it.metrics.unauthenticated,
        true,
    );
    check_listener("role = \"metrics_only\"", |it| it.metrics.only, true);
    for (text, want) in [("7s", 7), ("0", 90)] {
        check(
            &format!("default_max_request_duration = \"{text}\" {}", plain_listener("")),
            |config| config.listeners[0].limits.max_request_duration,
            seconds(want),
        );
    }
    check(
        "listener \"unix\" { address = \"/run/s.sock\" socket_mode = \"0660\" tls_disable = 1 }",
        |config| match &config.listeners[0].bind {
            Bind::Unix(socket) => (socket.path.clone(), socket.mode),
            Bind::Tcp(_) => (PathBuf::new(), None),
        },
        (PathBuf::from("/run/s.sock"), Some(0o660)),
    );
}

#[test]
fn invalid_listener_keys_are_rejected() {
    let invalid =
        |keys: &str, want: &str| refuses(&plain_listener(keys), &format!("c.hcl:1: {want}"));
    invalid(
        "address = \"1.2.3.4\"",
        "address: the port is missing; write host:port like 127.0.0.1:8200, not \"1.2.3.4\"",
    );
    invalid(
        "role = \"metrics-only\"",
        "role: must be \"default\" or \"metrics_only\", not \"metrics-only\"",
    );
    invalid(
        "x_forwarded_for_authorized_addrs = \"10.0.0.0/8,x\"",
        "x_forwarded_for_authorized_addrs: must be an address or a network like 10.0.0.0/8, not \"x\"",
    );
    refuses(
        "listener \"udp\" { tls_disable = 1 }",
        "c.hcl:1: listener: a listener is \"tcp\" or \"unix\", not \"udp\"",
    );
    refuses(
        "listener \"unix\" { socket_mode = \"rw\" }",
        "c.hcl:1: socket_mode: must be like 0660, not \"rw\"",
    );
}

#[test]
fn trusted_proxies() {
    check_listener(
        "x_forwarded_for_authorized_addrs = \"127.0.0.1, 10.0.0.0/8\"",
        |it| {
            let forwarded = it.forwarded_for.clone().unwrap();
            (forwarded.authorized.len(), forwarded.reject_not_present, forwarded.hop_skips)
        },
        (2, true, 0),
    );
    check_listener(
        "x_forwarded_for_reject_not_present = false",
        |it| it.forwarded_for.is_none(),
        true,
    );
}

#[test]
fn response_headers() {
    let text = r#"custom_response_headers {
        "default" = { "X-Def" = ["a","b"] }
        "200" = { "X-Two" = ["c"] }
        "4xx" = { "X-Four" = "d, e" } }"#;
    check_listener(
        text,
        |it| {
            let headers = it.response_headers.iter();
            headers.map(|these| (these.status, these.headers[0].1.clone())).collect::<Vec<_>>()
        },
        vec![
            (StatusPattern::Default, "a; b".to_owned()),
            (StatusPattern::Exact(200), "c".to_owned()),
            (StatusPattern::Class(4), "d, e".to_owned()),
        ],
    );
    assert!(StatusPattern::Class(4).matches(404) && !StatusPattern::Class(4).matches(500));
    for (keys, want) in [
        ("\"6xx\" = {}", "6xx: must be \"default\", a class like \"4xx\" or a status like \"404\""),
        ("\"200\" = { A = {} }", "A: must be a list of strings"),
    ] {
        refuses(
            &plain_listener(&format!("custom_response_headers {{ {keys} }}")),
            &format!("c.hcl:1: {want}"),
        );
    }
}

#[test]
fn proxy_protocol() {
    let keys = |behavior: &str| {
        let addresses = r#"proxy_protocol_authorized_addrs = ["10.0.0.0/8", "[::1]:80"]"#;
        format!("proxy_protocol_behavior = \"{behavior}\" {addresses}")
    };
    let networks = || ["10.0.0.0/8", "::1"].map(|text| network::parse(text).unwrap()).to_vec();
    for (keys, want) in [
        (keys("allow_authorized"), ProxyProtocol::AllowAuthorized(networks())),
        (keys("deny_unauthorized"), ProxyProtocol::DenyUnauthorized(networks())),
        ("proxy_protocol_behavior = \"use_always\"".to_owned(), ProxyProtocol::UseAlways),
    ] {
        check_listener(&keys, |it| it.proxy_protocol.clone(), Some(want));
    }
    let unix = format!("listener \"unix\" {{ address = \"s\" {} }}", keys("deny_unauthorized"));
    for (text, want) in [
        (plain_listener(&keys("deny")), "must be use_always"),
        (plain_listener("proxy_protocol_behavior = \"deny_unauthorized\""), "deny all clients"),
        (unix, "restrict the access with socket_mode"),
    ] {
        assert!(load(&text).unwrap_err().contains(want), "{text}");
    }
}

#[test]
fn no_restriction_is_dropped_silently() {
    let error = load(&plain_listener("chroot_namespace = \"team\"")).unwrap_err();
    assert!(error.contains("chroot_namespace: this server cannot confine"), "{error}");
    let raised = load(&tls_listener("tls_min_version = \"tls10\"")).unwrap().warnings;
    assert!(raised[0].contains("is raised to tls12"), "{raised:?}");
    check_listener("chroot_namespace = \"root/\"", |it| it.tls.is_none(), true);
    let header =
        "x_forwarded_for_authorized_addrs = \"::1\" x_forwarded_for_client_cert_header = \"A\"";
    for (keys, want) in [
        ("proxy_protocol_authorized_addrs = \"::1\"", "needs proxy_protocol_behavior"),
        ("proxy_protocol_behavior = \"allow_authorized\"", "trusts no proxy"),
        ("x_forwarded_for_reject_not_present = true", "needs x_forwarded_for_authorized_addrs"),
        ("x_forwarded_for_client_cert_header = \"A\"", "is unusable: name the proxies"),
        (&format!("{header} x_forwarded_for_client_cert_decoders = \"HEX\""), "each decoder"),
        (&format!("{header} proxy_protocol_behavior = \"use_always\""), "lets any client"),
        ("tls_require_and_verify_client_cert = true", "together with tls_disable"),
        ("tls_client_ca_file = \"ca\"", "tls_client_ca_file: cannot be set together with tls_dis"),
        ("x_forwarded_for_hop_skips = 1", "hop_skips: needs x_forwarded_for_authorized_addrs"),
        ("socket_mode = \"0600\"", "socket_mode: cannot restrict a tcp listener"),
        ("socket_group = \"a\"", "socket_group: cannot restrict a tcp listener"),
        ("tls_min_version = \"1.2\"", "must be tls12 or tls13"),
        ("http_read_timeout = -1", "write a duration"),
        ("type = \"udp\"", "not \"udp\""),
        (r#"custom_response_headers "200" { "X-Vault-A" = "b" }"#, "are the server's own"),
        (r#"custom_response_headers "200" { "A b" = "c" }"#, "not a valid header name"),
    ] {
        let error = load(&plain_listener(keys)).unwrap_err();
        assert!(error.contains(want), "{error}");
    }
}

#[test]
fn a_socket_without_a_certificate_cannot_verify_clients() {
    for key in ["tls_client_ca_file", "tls_require_and_verify_client_cert"] {
        let problem = "needs TLS; set tls_cert_file and tls_key_file, or remove this key";
        refuses(
            &format!("listener \"unix\" {{ {key} = 1 }}"),
            &format!("c.hcl:1: {key}: {problem}"),
        );
    }
}

#[test]
fn leftover_keys_that_protect_nothing_cause_at_most_one_warning() {
    warns(
        &plain_listener(r#"tls_cert_file = "c" tls_key_file = "k" tls_min_version = "tls10""#),
        &["c.hcl:1: the listener serves plain HTTP, so these keys have no effect: tls_cert_file, \
           tls_key_file, tls_min_version"],
    );
    warns(
        &tls_listener(r#"tls_client_ca_file = "ca" tls_disable_client_certs = true"#),
        &["c.hcl:1: tls_client_ca_file has no effect, because tls_disable_client_certs rules out \
           all client certificates"],
    );

    let unset = r#"tls_cert_file = "" tls_client_ca_file = "" x_forwarded_for_hop_skips = 0
        tls_require_and_verify_client_cert = "false" tls_disable_client_certs = true"#;
    warns(&plain_listener(unset), &[]);
}

#[test]
fn the_keys_of_vault_2_take_effect() {
    check_listener("max_json_depth = 5", |it| it.limits.max_json_depth, 5);
    check_listener("max_json_token = 6", |it| it.limits.max_json_token, 6);
    check_listener("max_token_header_size = 7", |it| it.limits.max_token_header_size, 7);
    let above = "c.hcl:1: max_json_depth has no effect above 100";
    warns(&plain_listener("max_json_depth = 500"), &[above]);
    let reload = |config: &Config| config.listeners[0].tls.as_ref().unwrap().auto_reload;
    check(&tls_listener("tls_reload_interval = \"1m\""), reload, Some(seconds(60)));

    let closed = |config: &Config| {
        let it = &config.listeners[0];
        (it.disable_unauthed_rekey_endpoints, it.disable_unauthed_generate_root_endpoints)
    };
    for (groups, keys, want) in [
        ("generate-root", "", (true, false)),
        ("rekey", "", (false, true)),
        ("rekey,generate-root", "disable_unauthed_rekey_endpoints = true", (true, false)),
    ] {
        let text = format!("enable_unauthenticated_access = {groups:?} {}", plain_listener(keys));
        check(&text, closed, want);
    }
    assert!(load("enable_unauthenticated_access = [\"rekye\"]").unwrap_err().contains("rekye"));
}
