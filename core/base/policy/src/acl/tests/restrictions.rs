//! Tests of rules that restrict parameters, response wrapping and lists.

use super::*;

#[test]
fn parameter_rules_apply_to_writes() {
    let acl = acl(&[ENFORCED]);
    let check = |path, parameters, want| check_parameters(&acl, "update", path, parameters, want);
    check("kv/par/k", json!({"a": "x"}), true);
    check("kv/par/k", json!({"b": "1"}), true);
    check("kv/par/k", json!({"b": "2xyz"}), true);
    check("kv/par/k", json!({"b": "3"}), false);
    check("kv/par/k", json!({"b": 1}), false);
    check("kv/par/k", json!({"b": null}), false);
    check("kv/par/k", json!({"c": "1"}), false);
    check("kv/par/k", json!({"a": "x", "z": 1}), false);
    check("kv/par/k", json!({}), true);
    check("kv/parall/k", json!({"q": 1}), true);
    check("kv/parall/k", json!({"a": "2"}), false);
    check("kv/parall/k", json!({"A": "2"}), false);
    check("kv/parall/k", json!({"*": "2"}), true);
    check("kv/den/k", json!({"y": "bad"}), false);
    check("kv/den/k", json!({"y": ["ok", "bad"]}), false);
    check("kv/den/k", json!({"y": "ok"}), true);
    check("kv/den/k", json!({"z": "1"}), false);
    check("kv/den/k", json!({"Z": "1"}), false);
    check("kv/denall/k", json!({"a": 1}), false);
    check("kv/denall/k", json!({}), true);
    check("kv/req/k", json!({"a": 1}), false);
    check("kv/req/k", json!({}), false);
    check("kv/req/k", json!({"a": 1, "b": 2}), true);
}

#[test]
fn parameter_values_match_patterns() {
    let acl = acl(&[r#"
        path "n" { capabilities = ["read"] allowed_parameters = { n = [1, true, "*x*", "*y", "*"] } }
        path "d" { capabilities = ["patch"] denied_parameters = { n = [5, false, "7"] } }
        path "e" { capabilities = ["delete"] denied_parameters = { "*" = [] } required_parameters = ["q"] }
    "#]);
    let allowed = |n: Value, want| check_parameters(&acl, "read", "n", json!({ "n": n }), want);
    allowed(json!(1), true);
    allowed(json!(1.0), true);
    allowed(json!("1"), false);
    allowed(json!(2), false);
    allowed(json!(true), true);
    allowed(json!(false), false);
    allowed(json!("axb"), true);
    allowed(json!("ay"), true);
    allowed(json!("ya"), false);
    allowed(json!("*"), true);
    allowed(json!([1, "ay"]), true);
    allowed(json!([1, 2]), false);
    let denied = |n: Value, want| check_parameters(&acl, "patch", "d", json!({ "n": n }), want);
    denied(json!(5), false);
    denied(json!(5.0), false);
    denied(json!("5"), false);
    denied(json!("false"), false);
    denied(json!(7), false);
    denied(json!([[7]]), false);
    denied(json!(6), true);
    denied(json!({"n": 5}), true);
    check_parameters(&acl, "delete", "e", json!({"a": 1}), true);
}

#[test]
fn wrapping_ttl_must_be_in_range() {
    let acl = acl(&[ENFORCED]);
    for (ttl, want) in
        [(None, false), (Some(0), false), (Some(30), false), (Some(60), true), (Some(300), true)]
    {
        assert_eq!(decide(&acl, "read", "kv/wrap", json!({}), ttl).granted().is_some(), want);
    }
    for (ttl, want) in [(600, true), (601, false), (3600, false)] {
        assert_eq!(decide(&acl, "read", "kv/wrap", json!({}), Some(ttl)).granted().is_some(), want);
    }
}

#[test]
fn page_limits() {
    let acl = acl(&[r#"
        path "free" { capabilities = ["list"] }
        path "ten" { capabilities = ["list", "scan"] pagination_limit = 10 }
        path "must" { capabilities = ["list"] pagination_limit = "10" required_parameters = ["Limit"] }
    "#]);
    let check = |path, parameters, want: Option<Option<u64>>| {
        let granted = decide(&acl, "list", path, parameters, None).granted();
        assert_eq!(granted.map(|grant| grant.page_limit()), want, "{path}");
    };
    check("free", json!({}), Some(None));
    check("free", json!({"limit": "max"}), Some(Some(0)));
    check("free", json!({"limit": "x"}), Some(None));
    check("ten", json!({}), Some(Some(10)));
    check("ten", json!({"limit": "max"}), Some(Some(10)));
    check("ten", json!({"limit": "10"}), Some(None));
    check("ten", json!({"limit": 3}), Some(None));
    check("ten", json!({"limit": "11"}), None);
    check("ten", json!({"limit": "0"}), Some(Some(10)));
    check("ten", json!({"limit": -1}), Some(Some(10)));
    check("ten", json!({"limit": "x"}), None);
    check("must", json!({}), None);
    check("must", json!({"limit": "5"}), Some(None));
    assert_eq!(acl.resultant()["exact_paths"]["ten"]["pagination_limit"], 10);
}

#[test]
fn filtered_lists() {
    let acl = acl(&[r#"
        path "s/metadata/" { capabilities = ["list"] list_scan_response_keys_filter_path = "s/data/{{ .key }}" }
        path "s/data/a" { capabilities = ["read"] }
        path "s/data/b" { capabilities = ["deny"] }
        path "s/data/c/*" { capabilities = ["list"] }
        path "s/data/e" { capabilities = ["create"] }
        path "s/data/f/*" { capabilities = ["read"] }
    "#]);
    let grant = decide(&acl, "list", "s/metadata/", json!({}), None).granted().unwrap();
    let filter = grant.list_filter().unwrap();
    let shown: Vec<_> = ["a", "b", "c/", "d", "e", "f/"]
        .into_iter()
        .filter(|key| acl.shows(filter, "s/metadata/", key, &crate::Spellings::default()))
        .collect();
    assert_eq!(shown, ["a", "c/"]);
    let root = Acl::new(&[Arc::new(Policy::parse("root", "").unwrap())]);
    assert!(root.shows(filter, "s/metadata/", "b", &crate::Spellings::default()));
    let request = AccessRequest {
        path: "s/metadata/",
        capability: Capability::List,
        auth: PathAuth::Token,
        parameters: &Map::new(),
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    assert_eq!(
        acl.would_allow(&request, &crate::Spellings::default()).unwrap().as_ref(),
        Some(filter)
    );
}

#[test]
fn an_empty_list_filter_is_ignored() {
    let acl =
        acl(&[r#"path "a" { capabilities = ["list"] list_scan_response_keys_filter_path = "" }"#]);
    let grant = decide(&acl, "list", "a", json!({}), None).granted().unwrap();
    assert!(grant.list_filter().is_none());
}

#[test]
fn parameter_values_can_be_objects_and_hexadecimal_numbers() {
    let acl = acl(&[r#"path "a" {
        capabilities = ["update"]
        allowed_parameters = { n = [0x1F, 0X10, 0x10000000000000000], o = [{ k = "v" }] }
    }"#]);
    let want = json!({"n": [31, 16, "0x10000000000000000"], "o": [{"k": "v"}]});
    assert_eq!(acl.resultant()["exact_paths"]["a"]["allowed_parameters"], want);
    check_parameters(&acl, "update", "a", json!({"n": 31}), true);
    check_parameters(&acl, "update", "a", json!({"n": 10}), false);
}
