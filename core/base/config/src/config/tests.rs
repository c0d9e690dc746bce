//! Tests of loading the server configuration from text.

use std::{fmt::Debug, path::PathBuf, time::Duration};

use crate::{
    Bind, CertificateFiles, ClientCertificates, Config, HttpTimeouts, JoinAddress, LoadedConfig,
    LogLevel, Password, Pem, RequestLimits, RetryJoin, StatusPattern, TlsVersion,
};

mod files;
mod ha_lock;
mod listeners;
mod lockout;
mod peer_unseal;
mod problems;
mod raft;
mod vault_forms;

/// Loads a configuration from `text`, with an in-memory storage stanza added.
fn load(text: &str) -> Result<LoadedConfig, String> {
    load_whole("c.hcl", &format!("storage \"inmem\" {{}} {text}"))
}

fn load_whole(name: &str, text: &str) -> Result<LoadedConfig, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(name);
    std::fs::write(&file, text).unwrap();
    let prefix = format!("{}/", folder.path().display());
    let strip = |text: String| text.replace(&prefix, "");
    let mut loaded = Config::load(&[file], &|_| None).map_err(|error| strip(error.to_string()))?;
    loaded.warnings = loaded.warnings.into_iter().map(strip).collect();
    Ok(loaded)
}

/// Loads a configuration text and checks one of its values. Fails if there are warnings.
fn check<T: Debug + PartialEq>(text: &str, see: impl Fn(&Config) -> T, want: T) {
    let loaded = load(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    assert_eq!(see(&loaded.config), want, "{text}");
    assert_eq!(loaded.warnings, Vec::<String>::new(), "{text}");
}

fn refuses(text: &str, want: &str) {
    let error = load(text).unwrap_err();
    assert_eq!(error, want, "{text}");
}

fn warns(text: &str, want: &[&str]) {
    let loaded = load(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    assert_eq!(loaded.warnings, want, "{text}");
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns a listener stanza without TLS and with the given keys.
fn plain_listener(keys: &str) -> String {
    format!("listener \"tcp\" {{ tls_disable = true {keys} }}")
}

fn check_listener<T: Debug + PartialEq>(
    keys: &str,
    see: impl Fn(&crate::ListenerStanza) -> T,
    want: T,
) {
    check(&plain_listener(keys), |config| see(&config.listeners[0]), want);
}

#[test]
fn missing_keys_have_defaults() {
    check("", |config| config.listeners.len(), 0);
    check("", |config| (config.default_lease_ttl, config.max_lease_ttl), {
        (seconds(2_764_800), seconds(2_764_800))
    });
    check("", |config| (config.disable_cache, config.cache_size), (false, 131_072));
    check("", |config| config.seals.len(), 0);
    check("", |config| config.log.level, LogLevel::Info);
    check("", |config| config.unsafe_allow_api_audit_creation, false);
    check("", |config| config.prometheus_metrics, true);
    check_listener("", |listener| listener.limits, RequestLimits::DEFAULT);
    check_listener("", |listener| listener.bind.clone(), {
        Bind::Tcp(crate::Address::parse("127.0.0.1:8200").unwrap())
    });
    check_listener("", |listener| listener.cluster_address.as_ref().unwrap().port, 8201);
    check_listener(
        "",
        |listener| {
            let off = listener.disable_unauthed_rekey_endpoints;
            (off, listener.disable_unauthed_generate_root_endpoints)
        },
        (true, true),
    );
    check_listener("", |listener| listener.timeouts, {
        let (read_header, read, write) = (Some(seconds(10)), Some(seconds(30)), Some(seconds(30)));
        HttpTimeouts { read_header, read, write, idle: Some(seconds(300)) }
    });
}

#[test]
fn scalar_keys_are_parsed() {
    check("disable_cache = true", |config| config.disable_cache, true);
    check("disable_cache = 0", |config| config.disable_cache, false);
    check("cluster_name = \"c\"", |config| config.cluster_name.clone(), Some("c".to_owned()));
    check("max_lease_ttl = \"10h\"", |config| config.default_lease_ttl, seconds(36_000));
    check("default_lease_ttl = 60", |config| config.default_lease_ttl, seconds(60));
    check("log_level = \"Info\"", |config| config.log.level, LogLevel::Info);
    check("log_level = \"WARNING\"", |config| config.log.level, LogLevel::Warn);
    check("pid_file = \"/run/x.pid\"", |config| config.pid_file.clone(), Some("/run/x.pid".into()));
    check("telemetry { prometheus_retention_time = 0 }", |config| config.prometheus_metrics, false);
    check("raw_storage_endpoint = true", |config| config.raw_storage_endpoint, true);
    check(
        "unsafe_allow_api_audit_creation = true unsafe_allow_api_audit_log_raw = true",
        |config| config.unsafe_allow_api_audit_creation && config.unsafe_allow_api_audit_log_raw,
        true,
    );
    check(
        "audit_directory = \"/var/log/vault\"",
        |config| config.audit_directory.clone(),
        Some("/var/log/vault".into()),
    );
    check("cache_size = 0 disable_cache = true", |config| config.cache_size, 131_072);
    check("disable_mlock = true", |config| config.disable_mlock, true);
    check("", |config| (config.disable_mlock, config.allow_core_dumps), (false, false));
    check("allow_core_dumps = true", |config| config.allow_core_dumps, true);
}

#[test]
fn usage_gauges_have_a_period_and_a_limit() {
    for (text, period) in [("5s", Some(5)), ("1ms", Some(1)), ("none", None), ("0", None)] {
        let stanza = format!("telemetry {{ usage_gauge_period = {text:?} }}");
        assert_eq!(load(&stanza).unwrap().config.usage_gauge_period, period.map(seconds));
    }
    for (given, limit) in [(7, 7), (0, 500)] {
        let stanza = format!("telemetry {{ maximum_gauge_cardinality = {given} }}");
        assert_eq!(load(&stanza).unwrap().config.maximum_gauge_cardinality, limit);
    }
}

#[test]
fn invalid_values_for_the_log_file_and_the_gauges_are_rejected() {
    for (text, key) in [
        ("log_file = [1]", "log_file"),
        ("log_rotate_duration = \"daily\"", "log_rotate_duration"),
        ("log_rotate_bytes = [1]", "log_rotate_bytes"),
        ("log_rotate_max_files = 1.5", "log_rotate_max_files"),
        ("telemetry { usage_gauge_period = \"often\" }", "usage_gauge_period"),
        ("telemetry { maximum_gauge_cardinality = -1 }", "maximum_gauge_cardinality"),
    ] {
        let error = load(text).err().unwrap().to_string();
        assert!(error.contains(key), "{text}: {error}");
    }
}

#[test]
fn invalid_values_are_rejected() {
    refuses(
        "disable_cache = \"yes\"",
        "c.hcl:1: disable_cache: must be true or false, not \"yes\"",
    );
    refuses("pid_file = []", "c.hcl:1: pid_file: must be a string, not a list");
    refuses(
        "\n\nmax_lease_ttl = \"long\"",
        "c.hcl:3: max_lease_ttl: time: invalid duration \"long\"; write a duration like 90s, 5m or 24h, or seconds",
    );
    refuses(
        "default_lease_ttl = \"800h\"",
        "c.hcl:1: default_lease_ttl: must not be longer than max_lease_ttl (768h if that is not set)",
    );
    refuses(
        "log_level = \"loud\"",
        "c.hcl:1: log_level: must be trace, debug, info, warn or error, not \"loud\"",
    );
    refuses("log_format = \"xml\"", "c.hcl:1: log_format: must be standard or json, not \"xml\"");
    refuses(
        "api_addr = \"vault\"",
        "c.hcl:1: api_addr: the https:// is missing; write a URL like https://vault.example.com:8200, not \"vault\"",
    );
    refuses(
        "cache_size = \"many\"",
        "c.hcl:1: cache_size: invalid size \"many\": give bytes as a number, or a number with kb, kib, mb, mib, gb, gib, tb or tib",
    );
}

#[test]
fn node_addresses_are_read_or_derived() {
    let both = |config: &Config| {
        let text = |addr: &Option<String>| addr.clone().unwrap_or_default();
        format!("{} {}", text(&config.api_addr), text(&config.cluster_addr))
    };
    let check = |text: &str, want: &str| check(text, both, want.to_owned());
    check("", " ");
    check("api_addr = \"http://a:8200\"", "http://a:8200 ");
    check(
        &format!("api_addr = \"http://a:8200\" {}", plain_listener("address = \"0.0.0.0:8300\"")),
        "http://a:8200 https://a:8301",
    );
    check(
        &format!("api_addr = \"https://a\" {}", plain_listener("cluster_address = \"0.0.0.0:9\"")),
        "https://a https://a:9",
    );
    check("cluster_addr = \"https://b:8201\"", " https://b:8201");
    let text =
        "storage \"x\" { redirect_addr = \"http://r:1\" cluster_addr = \"https://r:2\" y = 1 }";
    let config = load_whole("c.hcl", text).unwrap().config;
    assert_eq!(both(&config), "http://r:1 https://r:2");
    assert_eq!(config.storage.settings.keys().collect::<Vec<_>>(), ["y"]);
}

#[test]
fn unknown_keys_are_errors() {
    for text in [
        "\nzzz = 1",
        "\nzzz \"a\" {}",
        &plain_listener("\nzzz = 1"),
        &plain_listener("telemetry {\nzzz = 1 }"),
        "telemetry {\nzzz = 1 }",
        "user_lockout \"all\" {\nzzz = 1 }",
        "audit \"file\" \"a\" {\nzzz = 1 }",
        "audit \"file\" \"a\" { options {\nzzz = 1 } }",
        "seal \"shamir\" {\nzzz = 1 }",
    ] {
        refuses(text, "c.hcl:2: zzz: is not a known key; remove it");
    }
    let error = load(&plain_listener("tls_require_client_cert = true")).unwrap_err();
    assert!(error.ends_with("or write \"tls_require_and_verify_client_cert\""), "{error}");
}

#[test]
fn namespaces_get_the_identity_of_the_server_only_on_request() {
    let is_denied = |config: &Config| config.disable_server_identity_in_namespaces;
    check("", is_denied, true);
    check("disable_server_identity_in_namespaces = false", is_denied, false);
}

#[test]
fn ignored_request_parameters_have_a_limit() {
    let text = |names: &[String]| format!("ignored_request_parameters = {names:?}");
    let names = vec!["a".to_owned(); 100];
    check(&text(&names), |config| config.ignored_request_parameters.clone(), names.clone());
    for names in [vec!["a".to_owned(); 101], vec!["a".repeat(129)], vec![String::new()]] {
        assert!(load(&text(&names)).unwrap_err().contains("at most 100 names"));
    }
}

#[test]
fn keys_without_effect_cause_a_warning() {
    let check = |text: &str, keys: &[&str]| {
        let warning = |key| format!("c.hcl:1: {key} has no effect on this version of the server");
        let want: Vec<_> = keys.iter().map(warning).collect();
        warns(text, &want.iter().map(String::as_str).collect::<Vec<_>>());
    };
    check("log_requests_level = \"info\"", &["log_requests_level"]);
    check("kms_library \"pkcs11\" { name = \"a\" }", &["kms_library"]);
    check("telemetry { statsd_address = \"x\" }", &["statsd_address"]);
    check("seal \"x\" { purpose = \"y\" }", &["purpose"]);
    let listener = plain_listener("cors_enabled = true profiling {}");
    check(&listener, &["cors_enabled", "profiling"]);

    let texts = ["storage \"inmem\" {} telemetry {}", "telemetry {}"];
    let error = Config::from_texts("c.hcl", &texts, &|_| None).unwrap_err().to_string();
    assert!(error.contains("a second telemetry stanza"), "{error}");
}

#[test]
fn clustering() {
    let is_disabled = |text: &str| {
        let loaded = load_whole("c.hcl", text).unwrap();
        assert!(loaded.warnings.is_empty() && loaded.config.storage.settings.is_empty());
        loaded.config.disable_clustering
    };
    assert!(!is_disabled("storage \"x\" {}"));
    assert!(is_disabled("storage \"x\" {} disable_clustering = true"));
    assert!(is_disabled("storage \"x\" { disable_clustering = true }"));
    assert!(is_disabled("storage \"x\" {} ha_storage \"y\" { disable_clustering = \"true\" }"));
    assert!(!is_disabled("storage \"x\" { disable_clustering = true } disable_clustering = false"));
}

#[test]
fn seals_are_parsed() {
    let text = r#"seal "static" { current_key_id = "1" current_key = "k" disabled = "true" }
        kms "awskms" { priority = 2 name = "b" region = "r" health_check_interval = "1m" }"#;
    let loaded = load(text).unwrap();
    let ignored = |key| loaded.warnings.iter().any(|warning: &String| warning.contains(key));
    assert!(!ignored("health_check_interval") && !ignored("priority"));
    let [first, second] = loaded.config.seals.as_slice() else { panic!("two seals") };
    assert_eq!((first.stanza.label.as_str(), first.disabled), ("static", true));
    assert_eq!(first.stanza.settings.keys().collect::<Vec<_>>(), ["current_key", "current_key_id"]);
    assert_eq!(second.stanza.settings.keys().collect::<Vec<_>>(), ["region"]);
    assert_eq!((first.name.as_str(), first.priority), ("static", 1));
    assert_eq!((second.name.as_str(), second.priority), ("b", 2));
    let checks = [first, second].map(|seal| seal.health_checks.unwrap().interval.as_secs());
    assert_eq!(checks, [600, 60]);
    let unchecked = load("seal \"a\" { health_check_enabled = false }").unwrap();
    assert_eq!(unchecked.config.seals[0].health_checks, None);
    refuses(
        "seal \"a\" { health_check_timeout = 0 }",
        "c.hcl:1: health_check_timeout: must be longer than 0",
    );
    let four = "seal \"a\" {} seal \"b\" {} seal \"c\" {}\nseal \"d\" {}";
    refuses(four, "c.hcl:2: more than 3 seal stanzas: remove one");
}

#[test]
fn storages_are_parsed() {
    let text = "storage \"x\" { path = \"p\" node { a = 1 b = true } node { a = 2 } tags = [\"x\", \"y\"] }";
    let storage = load_whole("c.hcl", text).unwrap().config.storage;
    assert_eq!((storage.label.as_str(), storage.location.line), ("x", 1));
    assert_eq!(storage.settings["tags"], "x,y");
    let nodes: Vec<_> =
        storage.blocks.iter().map(|(key, node)| (key.as_str(), node["a"].as_str())).collect();
    assert_eq!(nodes, [("node", "1"), ("node", "2")]);
    let flat = storage.flat();
    assert_eq!((flat["path"].as_str(), flat["node.1.a"].as_str()), ("p", "2"));
    check(
        "ha_storage \"etcd\" {}",
        |config| config.ha_storage.clone().unwrap().label,
        "etcd".into(),
    );
    let error = load_whole("c.hcl", "storage \"raft\" {}\nha_storage \"etcd\" {}").unwrap_err();
    assert_eq!(error, "c.hcl:2: ha_storage: storage \"raft\" has its own lock: remove this stanza");
    let error = load_whole("c.hcl", "storage \"x\" { a { b { c = 1 } } }").unwrap_err();
    assert_eq!(error, "c.hcl:1: b: must be a string or a list of strings, not an object");
    let error = load_whole("c.hcl", "storage \"x\" { a \"b\" { } }").unwrap_err();
    assert_eq!(error, "c.hcl:1: a: must have no labels");

    let config = load_whole("c.hcl", "storage \"x\" {}\nha_storage \"raft\" {}").unwrap().config;
    assert!(config.raft.is_some() && !config.has_clustered_storage());
    load_whole("c.hcl", "storage \"raft\" {}\nha_storage \"raft\" {}").unwrap_err();
}

#[test]
fn audit_devices_are_parsed() {
    for text in [
        r#"audit "file" "main/" { description = "d" local = true options = { file_path = "/x" log_raw = true } }"#,
        r#"audit "file" "main" { description = "d" local = true options { file_path = "/x" log_raw = "true" } }"#,
    ] {
        check(
            text,
            |config| {
                let audit = &config.audit[0];
                let options: Vec<_> =
                    audit.options.iter().map(|(k, v)| format!("{k}={v}")).collect();
                (audit.kind.clone(), audit.path.clone(), audit.local, options.join(" "))
            },
            ("file".into(), "main".into(), true, "file_path=/x log_raw=true".into()),
        );
    }
    refuses(
        "audit \"file\" \"x\" { options = 1 }",
        "c.hcl:1: options: must be an object, not a number",
    );
}

#[test]
fn plugins_are_parsed() {
    let text = r#"plugin "storage" "mystore" {
        path = "mystore.wasm"
        sha256 = "ab"
        grant "http" "kms" { url = "https://kms" methods = ["GET", "POST"] }
        grant "env" "HOME" {}
        limits { memory = "64MiB" } }"#;
    check(
        text,
        |config| {
            let plugin = &config.plugins[0];
            let grants: Vec<_> =
                plugin.grants.iter().map(|it| format!("{} {}", it.kind, it.name)).collect();
            (
                plugin.kind.clone(),
                plugin.name.clone(),
                grants.join(", "),
                plugin.limits["memory"].clone(),
            )
        },
        ("storage".into(), "mystore".into(), "http kms, env HOME".into(), "64MiB".into()),
    );
    refuses("plugin \"a\" \"b\" { c { } }", "c.hcl:1: c: unknown block");
    refuses("plugin \"a\" \"b\" { c = [{}] }", "c.hcl:1: c: unknown block");
}

#[test]
fn json_and_hcl_give_the_same_configuration() {
    let json = r#"{
        "storage": {"raft": {"path": "p", "a": [{"b": "1"}, {"b": "2"}],
            "retry_join": [{"leader_api_addr": "http://a"}, {"auto_join": "b"}]}},
        "listener": [{"tcp": {"address": "0.0.0.0:1", "tls_disable": "true", "telemetry": {"unauthenticated_metrics_access": true}}},
                     {"unix": {"address": "/s", "tls_disable": 1}}],
        "seal": {"static": {"current_key_id": "1"}},
        "telemetry": {"prometheus_retention_time": 0},
        "audit": {"file": {"main": {"options": {"file_path": "x"}}}},
        "api_addr": "http://a:1", "disable_cache": true, "max_lease_ttl": 3600
    }"#;
    let hcl = r#"
        storage "raft" { path = "p" a { b = "1" } a { b = "2" }
            retry_join { leader_api_addr = "http://a" } retry_join { auto_join = "b" } }
        listener "tcp" { address = "0.0.0.0:1" tls_disable = true telemetry { unauthenticated_metrics_access = true } }
        listener "unix" { address = "/s" tls_disable = 1 }
        seal "static" { current_key_id = "1" }
        telemetry { prometheus_retention_time = 0 }
        audit "file" "main" { options = { file_path = "x" } }
        api_addr = "http://a:1" disable_cache = true max_lease_ttl = 3600"#;
    let (json, hcl) = (load_whole("c.json", json).unwrap(), load_whole("c.hcl", hcl).unwrap());
    assert_eq!(json.warnings, Vec::<String>::new());
    let show = |config: &Config| {
        let shown = format!("{config:?} {:?} {:?}", config.storage.settings, config.storage.blocks);
        // The locations differ, so they are removed.
        shown
            .split("location: ")
            .map(|part| part.split_once('}').map_or(part, |it| it.1))
            .collect::<String>()
    };
    assert_eq!(show(&json.config), show(&hcl.config));
}

#[test]
fn no_secret_is_shown() {
    let text = r#"storage "raft" { password = "SECRET" block { token = "SECRET" }
            retry_join { auto_join = "a" leader_client_cert = "c" leader_client_key = "SECRET" } }
        seal "x" { pin = "SECRET" }
        audit "http" "a" { options { headers = "SECRET" } }
        plugin "a" "b" { env = ["A=SECRET"] grant "c" "d" { e = "SECRET" } }"#;
    let loaded = load_whole("c.hcl", text).unwrap();
    let shown = format!("{loaded:?}");
    assert!(!shown.contains("SECRET"), "{shown}");
    assert!(shown.contains("password") && shown.contains("pin"), "{shown}");
}

#[test]
fn a_vault_file_loads_unchanged() {
    let file =
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../config/examples/vault-ha.hcl");
    let loaded = Config::load(&[file], &|_| None).unwrap();
    let config = loaded.config;
    assert!(loaded.warnings.is_empty() && config.ui, "{:?}", loaded.warnings);
    assert_eq!(config.cluster_name.as_deref(), Some("vault-vms"));
    assert_eq!(config.api_addr.as_deref(), Some("https://vault-vms.example.com:8200"));
    assert_eq!(config.cluster_addr.as_deref(), Some("https://10.0.1.4:8201"));
    let tls = config.listeners[0].tls.clone().unwrap();
    assert_eq!(tls.client_ca_file, Some(PathBuf::from("/opt/vault/tls/vault-ca.pem")));
    assert_eq!(tls.min_version, TlsVersion::Tls12);
    assert_eq!(config.storage.label, "raft");
    assert_eq!(config.storage.flat().keys().collect::<Vec<_>>(), ["node_id", "path"]);
    let join = &config.raft.as_ref().unwrap().retry_join[0];
    let address = "https://vault-vms.example.com:8200".to_owned();
    assert_eq!(join.leader, JoinAddress::Api(address));
    assert_eq!(join.leader_tls_servername.as_deref(), Some("vault-vms.example.com"));
    let file = |name: &str| Pem::File(PathBuf::from("/opt/vault/tls").join(name));
    assert_eq!(join.leader_ca_cert, Some(file("vault-ca.pem")));
    assert_eq!(join.leader_client_cert, Some((file("vault-cert.pem"), file("vault-key.pem"))));
    assert_eq!(config.seals[0].stanza.label, "azurekeyvault");
    assert_eq!(config.seals[0].stanza.settings.len(), 3);
}
