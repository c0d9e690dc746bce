//! Tests of the rules for names, with examples and with generated spellings.

use std::{
    cell::{Cell, RefCell},
    fmt::Debug,
    sync::Arc,
};

use proptest::{
    prelude::*,
    sample::select,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use rcgen::{DnType, SanType};
use sdk::{Code, testing::Kit};
use serde_json::{Value, json};

use crate::{
    requests::{alt_names, content, csr, put_role, subject},
    support::{assert_refused, merged, with_root},
};

const FLAGS: [&str; 5] = [
    "allow_bare_domains",
    "allow_subdomains",
    "allow_wildcard_certificates",
    "allow_localhost",
    "enforce_hostnames",
];

/// An entity in which every template has one value.
#[derive(Debug)]
struct Entity(&'static str);

impl logical::TemplateValues for Entity {
    fn value(&self, template: &str) -> Option<String> {
        (template == "identity.entity.name").then(|| self.0.to_owned())
    }
}

/// Returns the certificate for some parameters, or `None` if the role `r` refuses them.
async fn try_write(kit: &mut Kit, path: &str, parameters: Value) -> Option<Value> {
    let result = kit.write(path, parameters).await;
    result.inspect_err(|error| assert_eq!(error.code, Code::InvalidRequest, "{error:?}")).ok()
}

/// Checks which values of a parameter a role allows.
async fn check(role: Value, field: &str, allowed: &[&str], refused: &[&str]) {
    let (mut kit, _) = with_root().await;
    put_role(&mut kit, merged(json!({"require_cn": false}), role.clone())).await;
    for (values, is_allowed) in [(allowed, true), (refused, false)] {
        for value in values {
            let issued = try_write(&mut kit, "issue/r", json!({ field: value })).await;
            assert_eq!(issued.is_some(), is_allowed, "{field} {value:?} with {role}");
        }
    }
}

/// Runs a test with the same generated cases in each run. The test reports whether it has got a
/// certificate, so that a run in which nearly all requests are refused fails.
fn for_all<T: Debug>(
    cases: u32,
    strategy: impl Strategy<Value = T>,
    test: impl AsyncFn(&mut Kit, T) -> bool,
) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (kit, issued) = (RefCell::new(runtime.block_on(with_root()).0), Cell::new(0));
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let result = TestRunner::new_with_rng(config, random).run(&strategy, |case| {
        issued.set(issued.get() + u32::from(runtime.block_on(test(&mut kit.borrow_mut(), case))));
        Ok(())
    });
    result.unwrap();
    assert!(issued.get() >= cases / 40, "only {} certificates", issued.get());
}

/// Joins one piece of each list.
fn joined(lists: &[&'static [&'static str]]) -> impl Strategy<Value = String> + use<> {
    let pieces: Vec<_> = lists.iter().map(|list| select(*list)).collect();
    pieces.prop_map(|pieces| pieces.concat())
}

/// Generates names inside and outside of `example.com`.
fn spellings() -> impl Strategy<Value = String> {
    let usual = joined(&[
        &["", "", "u@", "U@", "*.", "w*.", "other.org@"],
        &["", "", "www.", "A.b.", "bücher.", "xn--bcher-kva.", "other.org."],
        &["example.com", "EXAMPLE.Com", "localhost", "other.org", "myexample.com"],
    ]);
    let odd = joined(&[
        &["", "", "*", "*.*.", "a.*.", "@", "a@b@", "u@*.", "＊.", "other.org\0", "other.org "],
        &["", "", ".", "www.", "www。", "a..", "-.", "a_b.", "u＠"],
        &["example.com", "example.com", "exаmple.com", "ｅxample.com", "exam\u{ad}ple.com", "com"],
        &["", "", "", ".", "..", ".other.org", "@other.org", "\0.other.org", "*", "。"],
    ]);
    prop_oneof![usual, odd]
}

/// Reports whether a role for `example.com` covers a name. Unlike the engine, it compares labels.
fn is_covered(name: &str, [bare, subdomains, wildcards, localhost, _]: [bool; 5]) -> bool {
    let name = name.to_lowercase();
    let labels: Vec<&str> = name.rsplit('@').next().unwrap().split('.').collect();
    let is_wildcard = labels.iter().any(|label| label.contains('*'));
    let is_in = |domain: &[&str], allows_itself: bool| {
        labels.ends_with(domain) && if labels == domain { allows_itself } else { subdomains }
    };
    !name.contains('\0')
        && name.matches('@').count() <= 1
        && (!is_wildcard
            || (wildcards && !name.contains('@') && !labels[1..].concat().contains('*')))
        && (is_in(&["example", "com"], bare) || (localhost && is_in(&["localhost"], true)))
}

#[test]
fn no_spelling_of_a_name_leaves_the_role() {
    let flags = proptest::array::uniform5(proptest::bool::weighted(0.6));
    for_all(700, (flags, spellings(), 0..5), async |kit, (flags, name, source)| {
        let mut role =
            json!({"allowed_domains": "example.com", "require_cn": false, "no_store": true});
        FLAGS.iter().zip(flags).for_each(|(flag, is_set)| role[*flag] = is_set.into());
        put_role(kit, role).await;
        let signed = |cn: &str, names| ("sign/r", json!({"csr": csr(&content(cn, names))}));
        let (path, parameters) = match (source, name.as_str().try_into()) {
            (0, _) => ("issue/r", json!({"common_name": name})),
            (1, Ok(text)) => signed("", vec![SanType::DnsName(text)]),
            (2, Ok(text)) => signed("", vec![SanType::Rfc822Name(text)]),
            (3, _) => signed(&name, Vec::new()),
            _ => ("issue/r", json!({"alt_names": name})),
        };
        let Some(issued) = try_write(kit, path, parameters).await else { return false };
        assert!(is_covered(&name, flags), "{name:?}");
        for name in alt_names(&issued) {
            let (kind, name) = name.split_once(':').unwrap();
            assert!(is_covered(name, flags) && name.contains('@') == (kind == "email"), "{name}");
        }
        true
    });
}

#[test]
fn every_subdomain_is_allowed_in_any_case() {
    let name = "([a-zA-Z0-9]{1,8}(-[a-z0-9]{1,3})?\\.){1,3}[eE][xX]ample\\.[cC]om";
    for_all(60, name, async |kit, name: String| {
        put_role(kit, json!({"allowed_domains": "Example.com", "allow_subdomains": true})).await;
        let issued = kit.write("issue/r", json!({"common_name": name})).await.unwrap();
        assert_eq!(alt_names(&issued), [format!("DNS:{name}")]);
        true
    });
}

#[test]
fn no_spelling_of_a_uri_leaves_the_role() {
    let uris = joined(&[
        &["https://", "https://", "https://", "http://", "https:///"],
        &[
            "a",
            "a.b",
            "other.org/",
            "other.org#",
            "other.org?",
            "other.org\\",
            "u@a",
            "other.org:1@",
        ],
        &[".example.com", ".example.com", ".example.com", ".example.com@other.org", "example.com"],
        &["/team/", "/team/", "/other/", ".other.org/team/"],
        &["x", "x/y", "../x", "%2E%2e/x", "..\\x", "x?y=/../"],
    ]);
    for_all(400, uris, async |kit, uri: String| {
        let role = json!({"allowed_uri_sans": "https://*.example.com/team/*", "require_cn": false});
        put_role(kit, role).await;
        let is_issued = try_write(kit, "issue/r", json!({"uri_sans": uri})).await.is_some();
        let is_covered = |url: url::Url| {
            url.host_str().unwrap().ends_with(".example.com") && url.path().starts_with("/team/")
        };
        assert!(!is_issued || url::Url::parse(&uri).is_ok_and(is_covered), "{uri}");
        is_issued
    });
}

#[tokio::test]
async fn each_flag_allows_its_names() {
    let role = |flags| merged(json!({"allowed_domains": "a.org,bücher.de,x-*.b.org,"}), flags);
    let cn = "common_name";
    let others = ["a.org", "w.a.org", "*.a.org", "x-1.b.org", "*.localhost", "w.localhost"];
    check(role(json!({})), cn, &["localhost", "u@localdomain"], &others).await;
    let bare = ["A.org", "u@a.org", "BÜCHER.de", "xn--bcher-kva.de"];
    let not_bare = ["w.a.org", "*.a.org", "a.org.", "bucher.de", "u@w.a.org"];
    check(role(json!({"allow_bare_domains": true})), cn, &bare, &not_bare).await;
    let below = ["w.w.a.org", "*.a.org", "w*.a.org", "u@w.a.org", "*.localhost"];
    let not_below = ["a.org", "w.a.org.", "u@a.org", "a_b.a.org", "\u{212a}.a.org", "w.*.a.org"];
    check(role(json!({"allow_subdomains": true})), cn, &below, &not_below).await;
    let globs = role(json!({"allow_glob_domains": true}));
    check(globs, cn, &["X-1.b.org", "x-1.2.b.org"], &["y-1.b.org", "a.org"]).await;
    let any = json!({"allow_any_name": true, "allow_wildcard_certificates": false});
    check(any, cn, &["other.org", "other.org."], &["*.other.org", "Jane Doe"]).await;
    let free = json!({"allow_any_name": true, "enforce_hostnames": false});
    check(free.clone(), cn, &["Jörg Müller", "a_b.org"], &["a\u{0}b", "a.*.org"]).await;
    check(free, "alt_names", &["a.org, u@ü.de"], &["a b", "ü@a.org", "@a.org"]).await;
    let hosts = json!({"allow_any_name": true, "cn_validations": "hostname"});
    check(hosts, cn, &["a.org"], &["u@a.org"]).await;
    // A host name becomes an alternative name, and these are always checked.
    check(json!({"cn_validations": "disabled"}), cn, &["Jane Doe"], &["other.org"]).await;
}

#[tokio::test]
async fn other_kinds_of_names_need_their_own_permission() {
    for field in ["uri_sans", "user_ids", "serial_number"] {
        check(json!({"allow_any_name": true}), field, &[], &["a:b"]).await;
    }
    check(json!({"allow_any_name": true}), "other_sans", &[], &["1.2.3;utf8:a"]).await;
    check(json!({"allow_ip_sans": false}), "ip_sans", &[], &["10.0.0.1"]).await;
    let (inside, outside) =
        (["10.1.2.3", "::ffff:10.0.0.1"], ["11.0.0.1", "::1", "10.0.0.1,::2", "x"]);
    check(json!({"allowed_ip_sans_cidr": "10.0.0.0/8"}), "ip_sans", &inside, &outside).await;
    let role = json!({"allowed_uri_sans": "spiffe://a.org/*,urn:x:*"});
    check(role, "uri_sans", &["spiffe://a.org/b/c", "urn:x:1"], &["urn:x:ü", "urn:y:1"]).await;
    let role = json!({"allowed_other_sans": "1.2.3;UTF8:*@a.org"});
    check(role, "other_sans", &["1.2.3;utf-8:u@a.org"], &["1.2.4;utf8:u@a.org", "1.2.3;utf8:u"])
        .await;
    check(json!({"allowed_user_ids": "ann,b*"}), "user_ids", &["Ann,bob"], &["ann,eve"]).await;
    check(json!({"allowed_serial_numbers": "f*"}), "serial_number", &["f1"], &["g1"]).await;
}

#[tokio::test]
async fn names_of_a_csr_are_checked_or_left_out() {
    let (mut kit, _) = with_root().await;
    let mut with_serial = content("localhost", Vec::new());
    with_serial.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 5]), "7");
    let mut with_user = content("localhost", Vec::new());
    let user_id = DnType::CustomDnType(vec![0, 9, 2342, 19_200_300, 100, 1, 1]);
    with_user.distinguished_name.push(user_id, "eve");
    let names = [
        SanType::DnsName("other.org".try_into().unwrap()),
        SanType::Rfc822Name("u@other.org".try_into().unwrap()),
        SanType::URI("urn:x".try_into().unwrap()),
        SanType::IpAddress([11, 0, 0, 1].into()),
        SanType::OtherName((vec![1, 2, 3], "x".into())),
    ];
    put_role(&mut kit, json!({"allowed_ip_sans_cidr": "10.0.0.0/8"})).await;
    let with_names = names.clone().map(|name| content("localhost", vec![name]));
    for content in with_names.iter().chain([&with_serial, &with_user]) {
        assert_refused(&mut kit, "sign/r", json!({"csr": csr(content)}), "not allowed").await;
    }

    let role = json!({"use_csr_sans": false, "use_csr_common_name": false, "serial_number_source": "json"});
    put_role(&mut kit, role).await;
    with_serial.subject_alt_names = names.into();
    with_serial.distinguished_name.push(DnType::CommonName, "other.org");
    with_serial.distinguished_name.push(DnType::OrganizationName, "system:masters");
    let request =
        json!({"csr": csr(&with_serial), "common_name": "localhost", "ip_sans": "10.0.0.1"});
    let issued = kit.write("sign/r", request).await.unwrap();
    assert_eq!(alt_names(&issued), ["DNS:localhost", "IP:[10, 0, 0, 1]"]);
    assert_eq!(subject(&issued), "CN=localhost");
}

#[tokio::test]
async fn templates_get_the_values_of_the_entity() {
    let (mut kit, _) = with_root().await;
    let role = json!({
        "allowed_domains": ["{{identity.entity.name}}.a.org", "{{identity.entity.id}}.b.org"],
        "allowed_domains_template": true, "allow_bare_domains": true, "allow_glob_domains": true,
        "enforce_hostnames": false,
    });
    for (entity, allows_globs, name, is_allowed) in [
        (Some("ann"), false, "ann.a.org", true),
        (Some("ann"), false, "bob.a.org", false),
        (Some("ann"), false, ".b.org", false),
        (Some(""), false, ".a.org", false),
        (None, false, "{{identity.entity.name}}.a.org", false),
        (Some("*"), false, "bob.a.org", false),
        (Some("＊"), false, "bob.a.org", false),
        (Some("*"), true, "bob.a.org", true),
    ] {
        let globs = json!({"allow_globs_in_identity_templates": allows_globs});
        put_role(&mut kit, merged(role.clone(), globs)).await;
        kit.caller.as_mut().unwrap().identity = entity.map(|name| Arc::new(Entity(name)) as _);
        let issued = try_write(&mut kit, "issue/r", json!({"common_name": name})).await;
        assert_eq!(issued.is_some(), is_allowed, "{name} for {entity:?}");
    }
}

#[tokio::test]
async fn a_value_in_a_template_keeps_the_host_and_the_folder_of_a_uri() {
    let (mut kit, _) = with_root().await;
    let (in_host, in_path) =
        ("https://{{identity.entity.name}}.a.org", "https://a.org/u/{{identity.entity.name}}");
    let role = json!({"allowed_uri_sans": [in_host, in_path], "allowed_uri_sans_template": true});
    put_role(&mut kit, role).await;
    for (pattern, name, is_allowed) in [
        (in_host, "ann", true),
        (in_host, "other.org/", false),
        (in_path, "team/ann@a.org", true),
        (in_path, "../admin", false),
    ] {
        kit.caller.as_mut().unwrap().identity = Some(Arc::new(Entity(name)));
        let uri = pattern.replace("{{identity.entity.name}}", name);
        let request = json!({"common_name": "localhost", "uri_sans": uri});
        assert_eq!(try_write(&mut kit, "issue/r", request).await.is_some(), is_allowed, "{uri}");
    }
}
