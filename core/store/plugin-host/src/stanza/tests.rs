//! Tests of parsed and refused `plugin` stanzas.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use config::{Location, PluginGrant, PluginStanza};

use crate::PluginSpec;

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn values(pairs: Pairs<'_>) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn location() -> Location {
    Location { file: Arc::from("c.hcl"), line: 1 }
}

fn read(
    kind: &str,
    settings: Pairs<'_>,
    grants: &[(&str, Pairs<'_>)],
    limits: Pairs<'_>,
) -> String {
    let grant = |(kind, settings): &(&str, Pairs<'_>)| PluginGrant {
        kind: (*kind).to_owned(),
        name: "g".to_owned(),
        settings: values(settings),
        location: location(),
    };
    let stanza = PluginStanza {
        kind: kind.to_owned(),
        name: "x".to_owned(),
        settings: values(settings),
        grants: grants.iter().map(grant).collect(),
        limits: values(limits),
        location: location(),
    };
    match PluginSpec::from_stanza(&stanza, Some(Path::new("/plugins"))) {
        Err(error) => error.to_string(),
        Ok(spec) => format!("{spec:?}"),
    }
}

fn check(kind: &str, settings: Pairs<'_>, text: &str) {
    let got = read(kind, settings, &[], &[]);
    assert!(got.contains(text), "{kind} {settings:?}: {got}");
}

#[test]
fn stanzas() {
    let digest = "ab".repeat(32);
    check("storage", &[("path", "m.so")], r#"path: "/plugins/m.so", sha256: None"#);
    check("storage", &[("path", "/else/m.so")], r#"path: "/else/m.so""#);
    check("seal", &[("path", "m"), ("sha256", &digest)], "sha256: Some([171, 171");
    check("ha_lock", &[("path", "m"), ("trust", "full")], "HaLock");
    check("seal", &[("path", "m"), ("trust", "full")], "trust_full: true");
    check(
        "store",
        &[("path", "m")],
        r#"invalid stanza plugin "store" "x": the kind "store" is unknown; write storage"#,
    );
    check("seal", &[], r#"the setting "path" is missing"#);
    check("seal", &[("path", "m"), ("trust", "some")], r#""trust" must be "full" or absent"#);
    check("seal", &[("path", "m"), ("sha256", "12")], r#""sha256" must be 64 hexadecimal digits"#);
    check("seal", &[("path", "m"), ("pth", "m")], r#"the setting "pth" is unknown"#);
}

fn check_grant(kind: &str, settings: Pairs<'_>, text: &str) {
    let got = read("storage", &[("path", "m")], &[(kind, settings)], &[]);
    assert!(got.contains(text), "{kind} {settings:?}: {got}");
}

#[test]
fn grants() {
    let origins = ("origins", "https://a,https://b:8443");
    check_grant("http", &[origins], r#"origins: ["https://a", "https://b:8443"], methods: []"#);
    check_grant("http", &[origins, ("methods", "GET,POST")], r#"methods: ["GET", "POST"]"#);
    let (ca, cert, key) =
        (("ca_file", "/ca"), ("client_cert_file", "/cert"), ("client_key_file", "/key"));
    check_grant("http", &[origins], "tls: GrantTls { ca_file: None, client: None }");
    check_grant("http", &[origins, ca], r#"ca_file: Some("/ca"), client: None"#);
    check_grant("http", &[origins, cert, key], r#"client: Some(("/cert", "/key"))"#);
    check_grant("http", &[("origins", "http://a"), ca], "ca_file asks for TLS");
    check_grant("http", &[("origins", "http://a,https://b"), ca], r#"ca_file: Some("/ca")"#);
    check_grant("http", &[origins, cert], "\"client_cert_file\" requires \"client_key_file\"");
    check_grant("http", &[origins, key], "\"client_key_file\" requires \"client_cert_file\"");
    let (address, tls, name) = (("address", "db:5432"), ("tls", "true"), ("tls_server_name", "n"));
    check_grant("tcp", &[address], r#"Tcp { name: "g", address: "db:5432", tls: None }"#);
    check_grant("tcp", &[address, tls], "tls: Some(TcpTls { server_name: None, files: GrantTls {");
    check_grant("tcp", &[address, tls, ca, name], r#"Some("n"), files: GrantTls { ca_file: Some("#);
    check_grant("tcp", &[address, tls, key], "\"client_key_file\" requires");
    check_grant("tcp", &[address, ("tls", "on")], "\"tls\" must be true or false");
    check_grant("tcp", &[address, ca], "TLS is off; add tls = true");
    check_grant("tcp", &[address, ("tls", "false"), name], "TLS is off; add tls = true");
    check_grant("dir", &[("path", "/d")], "writable: false");
    check_grant("dir", &[("path", "/d"), ("writable", "true")], "writable: true");
    check_grant(
        "dir",
        &[("path", "/d"), ("writable", "yes")],
        "\"writable\" must be true or false",
    );
    check_grant("env", &[], r#"Env { variable: "g" }"#);
    check_grant("http", &[], "grant \"http\" \"g\": the setting \"origins\" is missing");
    check_grant("http", &[("origins", "https://u:p@a")], "\"origins\" contains a user name");
    check_grant("udp", &[], "the kind \"udp\" is unknown; write http, tcp, dir or env");
    check_grant("env", &[("value", "x")], "\"value\" is unknown");
}

fn check_limit(name: &str, value: &str, text: &str) {
    let got = read("storage", &[("path", "m")], &[], &[(name, value)]);
    assert!(got.contains(text), "{name} = {value}: {got}");
}

#[test]
fn limits() {
    check_limit("memory", "64MiB", "memory_bytes: 67108864");
    check_limit("memory", "1024", "memory_bytes: 1024");
    check_limit("memory", "99999999999G", "the limit \"memory\" has the invalid value");
    check_limit("memory", "64 apples", "the limit \"memory\" has the invalid value \"64 apples\"");
    check_limit("call_time", "500ms", "call_time: 500ms");
    check_limit("call_time", "2m", "call_time: 120s");
    check_limit("call_time", "0", "invalid value");
    check_limit("call_time", "61m", "invalid value \"61m\"");
    check_limit("instances", "3", "instances: 3");
    check_limit("instances", "0", "invalid value");
    check_limit("log_lines_per_second", "7", "log_lines_per_second: 7");
    check_limit("fuel", "-1", "invalid value");
    check_limit("disk", "1", "the setting \"disk\" is unknown");
}
