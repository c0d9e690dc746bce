//! Tests of access control lists. Most expected results were recorded from OpenBao.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use proptest::prelude::{ProptestConfig, proptest};
use serde_json::{Map, Value, json};

use crate::{
    AccessRequest, Acl, Capability, DEFAULT, Decision, PathAuth, Policy, RESPONSE_WRAPPING,
    TemplateOptions, Verbatim,
};

mod denials;
mod explanations;
mod filled;
mod limits;
mod parameters;
mod patterns;
mod restrictions;
mod spellings;

const ENFORCED: &str = r#"
path "kv/a" { capabilities = ["read"] }
path "kv/new/*" { capabilities = ["create"] }
path "kv/upd/*" { capabilities = ["update"] }
path "kv/rw/*" { capabilities = ["create","read","update","delete","list"] }
path "kv/dir/" { capabilities = ["list"] }
path "kv/x/+/y" { capabilities = ["read"] }
path "kv/deny/*" { capabilities = ["read"] }
path "kv/deny/k" { capabilities = ["deny"] }
path "kv/par/*" { capabilities = ["create","update"] allowed_parameters = { "a" = [] "b" = ["1","2*"] } denied_parameters = { "z" = [] } }
path "kv/parall/*" { capabilities = ["create","update"] allowed_parameters = { "a" = ["1"] "*" = [] } }
path "kv/den/*" { capabilities = ["create","update"] denied_parameters = { "z" = [] "y" = ["bad"] } }
path "kv/denall/*" { capabilities = ["create","update"] denied_parameters = { "*" = [] } }
path "kv/req/*" { capabilities = ["create","update"] required_parameters = ["a","b"] }
path "kv/wrap" { capabilities = ["read"] min_wrapping_ttl = "1m" max_wrapping_ttl = "10m" }
path "sys/policies/acl/p1" { capabilities = ["read"] }
path "sys/seal" { capabilities = ["update"] }
path "sys/audit" { capabilities = ["read","sudo"] }
path "kv/pref*" { capabilities = ["read"] }
"#;

fn acl(texts: &[&str]) -> Acl {
    let policies: Vec<_> = texts
        .iter()
        .zip(["p0", "p1", "p2", "p3"])
        .map(|(text, name)| Arc::new(Policy::parse(name, text).unwrap()))
        .collect();
    Acl::new(&policies)
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(map) => map,
        other => panic!("not an object: {other}"),
    }
}

/// Decides whether an ACL allows a request. `access` is a capability, after `sudo ` for an endpoint
/// that requires sudo. `wrap` is the lifetime of the wrapping token in seconds.
fn decide(acl: &Acl, access: &str, path: &str, parameters: Value, wrap: Option<u64>) -> Decision {
    let (auth, capability) = match access.strip_prefix("sudo ") {
        Some(capability) => (PathAuth::Sudo, capability),
        None => (PathAuth::Token, access),
    };
    let request = AccessRequest {
        path,
        capability: Capability::parse(capability).unwrap(),
        auth,
        parameters: &object(parameters),
        endpoint: &Verbatim,
        wrap_ttl: wrap.map(Duration::from_secs),
    };
    crate::decide(Some(acl), &request)
}

fn check_path(acl: &Acl, access: &str, path: &str, want: bool) {
    check_parameters(acl, access, path, json!({}), want);
}

fn check_parameters(acl: &Acl, access: &str, path: &str, parameters: Value, want: bool) {
    let decision = decide(acl, access, path, parameters.clone(), None);
    assert_eq!(decision.granted().is_some(), want, "{access} {path} {parameters}");
}

#[test]
fn rules_apply_to_their_paths() {
    let acl = acl(&[ENFORCED]);
    check_path(&acl, "read", "kv/a", true);
    check_path(&acl, "read", "/kv/a", true);
    check_path(&acl, "read", "kv/b", false);
    check_path(&acl, "update", "kv/a", false);
    check_path(&acl, "delete", "kv/a", false);
    check_path(&acl, "create", "kv/new/k", true);
    check_path(&acl, "update", "kv/new/k", false);
    check_path(&acl, "update", "kv/upd/k", true);
    check_path(&acl, "create", "kv/upd/other", false);
    check_path(&acl, "list", "kv/dir/", true);
    check_path(&acl, "scan", "kv/dir/", false);
    check_path(&acl, "list", "kv/x/", false);
    check_path(&acl, "read", "kv/x/1/y", true);
    check_path(&acl, "read", "kv/x/1/2/y", false);
    check_path(&acl, "read", "kv/deny/k", false);
    check_path(&acl, "deny", "kv/deny/k", false);
    check_path(&acl, "read", "kv/deny/j", true);
    check_path(&acl, "read", "kv/prefix", true);
    check_path(&acl, "read", "kv/pref", true);
    check_path(&acl, "sudo update", "sys/seal", false);
    check_path(&acl, "sudo read", "sys/audit", true);
    check_path(&acl, "sudo read", "sys/auth", false);
    check_path(&acl, "read", "", false);
}

/// Checks that a trailing slash in a request path does not evade a `deny` rule. Endpoints ignore
/// this slash.
#[test]
fn a_trailing_slash_does_not_evade_a_deny() {
    let acl = acl(&[r#"
path "auth/token/*" { capabilities = ["read"] }
path "auth/token/lookup" { capabilities = ["deny"] }
path "kv/data/*" { capabilities = ["read"] }
path "kv/data/secret/*" { capabilities = ["deny"] }
"#]);
    check_path(&acl, "read", "auth/token/accessor", true);
    check_path(&acl, "read", "auth/token/accessor/", true);
    check_path(&acl, "read", "auth/token/lookup", false);
    check_path(&acl, "read", "auth/token/lookup/", false);
    check_path(&acl, "read", "kv/data/secret/", false);
}

/// Checks that the trailing slash in the path of a list request does not evade a `deny` rule
/// (GHSA-xp3c-3jw3-4vcr).
#[test]
fn a_list_respects_every_deny() {
    let acl = acl(&[r#"
path "kv/*" { capabilities = ["read", "list", "scan"] }
path "kv/private/*" { capabilities = ["deny"] }
path "kv/secret*" { capabilities = ["deny"] }
path "kv/exact" { capabilities = ["deny"] }
path "kv/folder/" { capabilities = ["deny"] }
path "team/*" { capabilities = ["list", "scan"] }
path "team/+" { capabilities = ["deny"] }
path "site/*" { capabilities = ["list", "scan"] }
path "site/x/+/*" { capabilities = ["deny"] }
path "open/+" { capabilities = ["deny"] }
path "open/a/" { capabilities = ["list", "scan"] }
"#]);
    for access in ["list", "scan"] {
        check_path(&acl, access, "kv/", true);
        check_path(&acl, access, "kv/public/", true);
        check_path(&acl, access, "site/x/", true);
        check_path(&acl, access, "open/a/", true);
        for path in ["private/", "private/a/", "secrets/", "exact/", "folder/"] {
            check_path(&acl, access, &format!("kv/{path}"), false);
        }
        check_path(&acl, access, "team/a/", false);
        check_path(&acl, access, "site/x/y/", false);
    }
    check_path(&acl, "read", "kv/folder/", false);
    check_path(&acl, "read", "kv/exact/", false);
    capabilities(&acl, "kv/private/", &["deny"]);
}

fn capabilities(acl: &Acl, path: &str, want: &[&str]) {
    assert_eq!(acl.capabilities(path), want, "{path}");
}

#[test]
fn capabilities_are_listed_by_name() {
    let acl = acl(&[ENFORCED, DEFAULT]);
    capabilities(&acl, "kv/a", &["read"]);
    capabilities(&acl, "kv/b", &["deny"]);
    capabilities(&acl, "kv/rw/x", &["create", "delete", "list", "read", "update"]);
    capabilities(&acl, "kv/deny/k", &["deny"]);
    capabilities(&acl, "sys/seal", &["update"]);
    capabilities(&acl, "sys/audit", &["read", "sudo"]);
    capabilities(&acl, "kv/dir", &["deny"]);
    capabilities(&acl, "kv/dir/", &["list"]);
    capabilities(&acl, "kv/a/", &["read"]);
    capabilities(&acl, "identity/oidc/provider/x/authorize", &["read", "update"]);
    capabilities(&acl, "identity/entity/id/", &["deny"]);
}

const M1: &str =
    r#"path "kv/a" { capabilities = ["read"] } path "kv/*" { capabilities = ["list"] }"#;
const M2: &str = r#"
    path "kv/a" { capabilities = ["update"] }
    path "kv/+" { capabilities = ["delete"] }
    path "kv/a*" { capabilities = ["create"] }"#;
const M3: &str = r#"path "kv/a" { capabilities = ["deny"] }"#;

#[test]
fn only_the_most_specific_pattern_applies() {
    let two = acl(&[M1, M2]);
    capabilities(&two, "kv/a", &["read", "update"]);
    capabilities(&two, "kv/ab", &["create"]);
    capabilities(&two, "kv/b", &["delete"]);
    capabilities(&two, "kv/b/c", &["list"]);
    for texts in [[M1, M2, M3], [M3, M2, M1], [M1, M3, M2]] {
        let three = acl(&texts);
        capabilities(&three, "kv/a", &["deny"]);
        capabilities(&three, "kv/b", &["delete"]);
    }
}

#[test]
fn rules_of_several_policies_are_merged() {
    let acl = acl(&[
        r#"path "k" { capabilities = ["read"] max_wrapping_ttl = 100 min_wrapping_ttl = 10
            allowed_parameters = { a = ["1"] b = ["1"] } denied_parameters = { c = ["1"] } }"#,
        r#"path "k" { capabilities = ["update"] max_wrapping_ttl = 50 min_wrapping_ttl = 20
            allowed_parameters = { a = ["2"] b = [] } denied_parameters = { c = [] } required_parameters = ["a"] }"#,
    ]);
    let check = |access, parameters, wrap, want| {
        let granted = decide(&acl, access, "k", parameters, Some(wrap)).granted();
        assert_eq!(granted.map(|grant| grant.policies().to_vec()), want);
    };
    let granted_by = |name: &str| Some(vec![name.to_owned()]);
    check("read", json!({"a": "1"}), 10, granted_by("p0"));
    check("update", json!({"a": "2", "b": "x"}), 50, granted_by("p1"));
    check("read", json!({"a": "3"}), 50, None);
    check("read", json!({"b": "1"}), 50, None);
    check("read", json!({"a": "1", "c": "2"}), 50, None);
    check("read", json!({"a": "1"}), 51, None);
    check("read", json!({"a": "1"}), 9, None);
    check("delete", json!({"a": "1"}), 50, None);
}

#[test]
fn grant_names_the_granting_policies() {
    let text = r#"path "k" { capabilities = ["read", "list"] }"#;
    let acl = acl(&[text, text, r#"path "k" { capabilities = ["list"] }"#]);
    let policies = |access| {
        let grant = decide(&acl, access, "k", json!({}), None).granted().unwrap();
        assert!(!grant.is_root());
        grant.policies().join(" ")
    };
    assert_eq!(policies("read"), "p0 p1");
    assert_eq!(policies("list"), "p0 p1 p2");
}

#[test]
fn root_policy_allows_everything() {
    let root = Arc::new(Policy::parse("root", "").unwrap());
    let other = Arc::new(Policy::parse("m3", M3).unwrap());
    let acl = Acl::new(&[other, root]);
    assert!(acl.is_root());
    check_path(&acl, "sudo update", "sys/seal", true);
    capabilities(&acl, "kv/a", &["root"]);
    let grant = decide(&acl, "read", "x", json!({}), None).granted().unwrap();
    assert!(grant.is_root());
    assert_eq!(grant.policies(), ["root"]);
    assert!(acl.grants_below("kv/"));
    assert_eq!(acl.resultant(), json!({"root": true}));
}

#[test]
fn grants_below_a_prefix() {
    let check = |text: &str, prefix: &str, want| {
        assert_eq!(acl(&[text]).grants_below(prefix), want, "{text} {prefix}");
    };
    let rule = |path: &str| format!("path {path:?} {{ capabilities = [\"read\"] }}");
    check(&rule("kv/a"), "kv/", true);
    check(&rule("kv/a"), "kv2/", false);
    check(&rule("kv*"), "kv/", true);
    check(&rule("kv/a/b*"), "kv/", true);
    check(&rule("*"), "kv/", true);
    check(&rule("kv/+/x"), "kv/", true);
    check(&rule("+/x"), "kv/", true);
    check(&rule("+/+/x"), "auth/app/", true);
    check(&rule("auth/+/x"), "auth/app/", true);
    check(&rule("auth/+/x"), "kv/", false);
    check(&rule("a/+/x"), "a/b/y/z/", false);
    check(&rule("a/+/x*"), "a/b/xy/z/", true);
    check(&rule("k"), "kv/", false);
    check(r#"path "kv/*" { capabilities = ["deny"] }"#, "kv/", false);
    check(r#"path "kv/*" { capabilities = [] }"#, "kv/", false);
    let both = r#"path "kv/*" { capabilities = ["deny"] } path "kv/a" { capabilities = ["list"] }"#;
    check(both, "kv/", true);
    check("", "kv/", false);
}

#[test]
fn expired_rules_are_ignored() {
    let text = r#"
        path "a" { capabilities = ["read"] expiration = "2030-01-01T00:00:00Z" }
        path "b" { capabilities = ["read"] expiration = 1700000000 }
        path "c" { capabilities = ["read"] }"#;
    let policy = Arc::new(Policy::parse("p", text).unwrap());
    let at = |time: &str| Acl::at(&[Arc::clone(&policy)], time.parse::<Timestamp>().unwrap());
    let (early, late) = (at("2029-12-31T23:59:59Z"), at("2030-01-01T00:00:00Z"));
    assert_eq!(early.expires(), Some("2030-01-01T00:00:00Z".parse().unwrap()));
    assert_eq!(late.expires(), None);
    for (path, want) in [("a", ["read", "deny"]), ("b", ["deny", "deny"]), ("c", ["read", "read"])]
    {
        assert_eq!([early.capabilities(path), late.capabilities(path)].concat(), want, "{path}");
    }
}

#[test]
fn templates_are_filled_before_they_match() {
    let policy = Policy::parse("default", DEFAULT).unwrap();
    assert!(policy.templated);
    let lookup = |name: &str| (name == "identity.entity.id").then(|| "e1".to_owned());
    let filled =
        Acl::new(&[Arc::new(policy.fill(&lookup, TemplateOptions::default(), &mut 0).unwrap())]);
    capabilities(&filled, "identity/entity/id/e1", &["read"]);
    capabilities(&filled, "identity/entity/id/e2", &["deny"]);
    let unfilled = Acl::new(&[Arc::new(policy)]);
    capabilities(&unfilled, "identity/entity/id/{{identity.entity.id}}", &["deny"]);
}

#[test]
fn a_deny_with_a_missing_template_value_still_applies() {
    let text = r#"
        path "kv/*" { capabilities = ["read"] }
        path "kv/team/{{identity.entity.name}}/*" { capabilities = ["deny"] }
        path "kv/team/common" { capabilities = ["read"] }"#;
    let policy = Policy::parse("p", text).unwrap();
    let named = |name: &'static str| {
        let filled =
            policy.fill(&|_| Some(name.to_owned()), TemplateOptions::default(), &mut 0).unwrap();
        Acl::new(&[Arc::new(filled)])
    };
    check_path(&named("ann"), "read", "kv/team/ann/a", false);
    check_path(&named("ann"), "read", "kv/team/bob/a", true);
    // If the name is missing or not allowed, the deny applies to all teams.
    for acl in [Acl::new(&[Arc::new(policy.clone())]), named(""), named("*")] {
        check_path(&acl, "read", "kv/team/ann/a", false);
        check_path(&acl, "read", "kv/team/common", true);
        check_path(&acl, "read", "kv/other", true);
    }
}

#[test]
fn a_deny_keeps_its_priority_with_special_characters_in_its_value() {
    let text = r#"
        path "kv/shop/*" { capabilities = ["read"] }
        path "kv/{{identity.entity.name}}/production" { capabilities = ["deny"] }"#;
    let policy = Policy::parse("p", text).unwrap();
    for name in ["shop/web", "shop/+", "shop/w*b"] {
        let filled = policy.fill(&|_| Some(name.to_owned()), TemplateOptions::default(), &mut 0);
        let acl = Acl::new(&[Arc::new(filled.unwrap())]);
        check_path(&acl, "read", &format!("kv/{name}/production"), false);
        check_path(&acl, "read", &format!("kv/{name}/test"), true);
    }
}

#[test]
fn templates_of_all_policies_share_one_limit() {
    let policy =
        Policy::parse("p", r#"path "{{identity.entity.name}}" { policy = "read" }"#).unwrap();
    let (value, mut inserted) = ("x".repeat(crate::TEMPLATE_BYTES_MAX / 2), 0);
    let mut fits =
        || policy.fill(&|_| Some(value.clone()), TemplateOptions::default(), &mut inserted).is_ok();
    assert_eq!([fits(), fits(), fits()], [true, true, false]);
    let filter = crate::ListFilter::parse(&"{{ .key }}".repeat(100)).unwrap();
    assert_eq!(filter.path("", &"x".repeat(1000)), None);
}

#[test]
fn a_deny_with_a_trailing_slash_applies_without_it() {
    let acl = acl(&[r#"
        path "sys/mounts/*" { capabilities = ["delete"] }
        path "sys/mounts/a/" { capabilities = ["deny"] }
        path "sys/mounts/c/" { capabilities = ["deny"] }
        path "sys/mounts/c" { capabilities = ["delete"] }"#]);
    for (path, want) in [("a", false), ("a/", false), ("c", true), ("c/", false), ("d", true)] {
        check_path(&acl, "delete", &format!("sys/mounts/{path}"), want);
    }
}

#[test]
fn builtin_texts() {
    assert_eq!(Policy::parse("default", DEFAULT).unwrap().rules.len(), 16);
    let acl = acl(&[RESPONSE_WRAPPING]);
    capabilities(&acl, "cubbyhole/response", &["create", "read"]);
    capabilities(&acl, "sys/wrapping/unwrap", &["update"]);
    capabilities(&acl, "cubbyhole/x", &["deny"]);
}

#[test]
fn the_resultant_acl_has_patterns_with_plus_segments_as_written() {
    let text = r#"path "a/+" { capabilities = ["read"] } path "a/+/*" { capabilities = ["list"] }"#;
    let want = json!({"a/+": {"capabilities": ["read"]}, "a/+/*": {"capabilities": ["list"]}});
    assert_eq!(acl(&[text]).resultant()["wildcard_paths"], want);
}

#[test]
fn resultant_acl_as_json() {
    let resultant = acl(&[ENFORCED, DEFAULT]).resultant();
    let keys =
        |name: &str| resultant[name].as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let exact = "auth/token/lookup-self auth/token/renew-self auth/token/revoke-self kv/a kv/deny/k \
        kv/dir/ kv/wrap sys/audit sys/capabilities-self sys/internal/ui/resultant-acl \
        sys/leases/lookup sys/leases/renew sys/policies/acl/p1 sys/seal sys/tools/hash \
        sys/wrapping/lookup sys/wrapping/unwrap sys/wrapping/wrap";
    assert_eq!(keys("exact_paths"), exact.split_whitespace().collect::<Vec<_>>());
    let glob = "cubbyhole/ kv/den/ kv/denall/ kv/deny/ kv/new/ kv/par/ kv/parall/ kv/pref kv/req/ \
        kv/rw/ kv/upd/ sys/tools/hash/";
    assert_eq!(keys("glob_paths"), glob.split_whitespace().collect::<Vec<_>>());
    let check = |pointer: &str, want: Value| assert_eq!(resultant.pointer(pointer), Some(&want));
    check("/root", json!(false));
    check(
        "/exact_paths/kv~1wrap",
        json!({"capabilities": ["read"], "max_wrapping_ttl": 600, "min_wrapping_ttl": 60}),
    );
    check("/exact_paths/kv~1deny~1k", json!({"capabilities": ["deny"]}));
    check(
        "/glob_paths/kv~1par~1",
        json!({"allowed_parameters": {"a": [], "b": ["1", "2*"]},
            "capabilities": ["create", "update"], "denied_parameters": {"z": []}}),
    );
    check(
        "/glob_paths/kv~1req~1",
        json!({"capabilities": ["create", "update"], "required_parameters": ["a", "b"]}),
    );
}

/// Finds the longest rule path that is a prefix of `path`, with a linear search.
fn slow_longest(rules: &[String], path: &str) -> Option<String> {
    let fits = rules.iter().filter(|rule| path.starts_with(rule.as_str()));
    fits.max_by_key(|rule| rule.len()).cloned()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn longest_prefix_is_found(
        rules in proptest::collection::vec("[ab/]{0,6}", 0..12),
        path in "[ab/]{0,8}",
    ) {
        let sorted = rules.iter().map(|rule| (rule.clone(), super::permissions::Permissions::default()));
        let prefixes = super::prefixes::Prefixes::new(sorted.collect());
        let found = prefixes.longest(&path).map(|(prefix, _)| prefix.to_owned());
        assert_eq!(found, slow_longest(&rules, &path));
    }

    #[test]
    fn never_panics(paths in proptest::collection::vec("[ab/+*{}]{0,8}", 0..6), path in "[ab/]{0,8}") {
        let text: String =
            paths.iter().map(|path| format!("path {path:?} {{ policy = \"read\" }}\n")).collect();
        if let Ok(policy) = Policy::parse("p", &text) {
            let acl = Acl::new(&[Arc::new(policy)]);
            check_path(&acl, "update", &path, false);
            let _ = (acl.capabilities(&path), acl.grants_below(&path), acl.resultant());
        }
    }
}
