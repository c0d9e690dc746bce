//! Tests of lists that other lists limit.

use super::*;
use crate::Spellings;

const EVERYTHING: &str = r#"path "*" { capabilities = ["read", "update", "list", "sudo"] }"#;

/// Returns both orders of an intersection, for requests to a descendant namespace.
fn intersections(one: &str, other: &str) -> [Acl; 2] {
    [(one, other), (other, one)]
        .map(|(own, limit)| acl(&[own]).limited_by(&acl(&[limit])).below("n/"))
}

#[test]
fn a_limit_refuses_what_it_does_not_allow() {
    let limit = r#"
        path "n/kv/*" { capabilities = ["read", "update", "delete"] }
        path "n/kv/prod/*" { capabilities = ["read"] }
        path "n/kv/no" { capabilities = ["deny"] }
        path "n/kv/form" { capabilities = ["update"] denied_parameters = { z = [] } }
        path "n/kv/wrap" { capabilities = ["read"] min_wrapping_ttl = "1m" }
    "#;
    for acl in intersections(EVERYTHING, limit) {
        for (access, path, want) in [
            ("update", "kv/a", true),
            ("delete", "kv/a", false),
            ("sudo update", "kv/a", false),
            ("read", "kv/prod/a", true),
            ("update", "kv/prod/a", false),
            ("read", "kv/no", false),
            ("read", "kv/wrap", false),
            ("read", "other/a", false),
        ] {
            check_path(&acl, access, path, want);
        }
        check_parameters(&acl, "update", "kv/form", json!({"a": 1}), true);
        check_parameters(&acl, "update", "kv/form", json!({"z": 1}), false);

        let wrapped = decide(&acl, "read", "kv/wrap", json!({}), Some(60)).granted().unwrap();
        assert!(wrapped.requires_wrapping() && !wrapped.may_read());

        assert_eq!(acl.capabilities("kv/a"), ["read", "update"]);
        assert_eq!(acl.capabilities("other/a"), ["deny"]);
        assert!(acl.grants_below("kv/") && !acl.grants_below("other/"));
        assert!(acl.affects_twins() && acl.denies("kv/no", Capability::Read));
        assert!(acl.denies_through("kv/", "kv/no", &Spellings::default()));
        assert!(!acl.keeps("kv/prod/a", Capability::Update, &Spellings::default()));
    }
}

#[test]
fn a_limit_makes_no_exception_from_the_denials_of_other_names() {
    let denying = r#"path "*" { capabilities = ["read"] }
        path "n/name/a" { capabilities = ["deny"] }"#;
    let by_id = r#"path "n/id/1" { capabilities = ["read"] }
        path "n/name/b" { capabilities = ["deny"] }"#;

    for acl in intersections(denying, by_id) {
        let grant = decide(&acl, "read", "id/1", json!({}), None).granted().unwrap();
        let paths = |name| [("id/".to_owned(), "1"), ("name/".to_owned(), name)];
        assert!(grant.denies_in_any_case("id/1", &paths("A")));
        assert!(!grant.denies_in_any_case("id/1", &paths("b")));
        assert!(["a", "b"].iter().all(|name| grant.denies_other_name("name/", "c", &[name], "")));
    }
}

#[test]
fn a_list_gets_the_smallest_page_and_all_filters() {
    let rules = |size: u32, folder: &str| {
        format!(
            r#"path "n/kv/" {{
                capabilities = ["list"]
                pagination_limit = {size}
                list_scan_response_keys_filter_path = "{folder}/{{{{ .key }}}}"
            }}
            path "x/a*" {{ capabilities = ["read"] }}
            path "y/ab" {{ capabilities = ["read"] }}
            path "y/c" {{ capabilities = ["read"] }}"#
        )
    };
    let page_size = |acl: &Acl| {
        decide(acl, "list", "kv/", json!({"limit": "max"}), None).granted().unwrap().page_limit()
    };

    for acl in intersections(&rules(5, "x"), &rules(9, "y")) {
        assert_eq!(page_size(&acl), Some(5));
        let grant = decide(&acl, "list", "kv/", json!({}), None).granted().unwrap();
        let filter = grant.list_filter().unwrap();
        let shown =
            ["a", "ab", "c"].map(|key| acl.shows(filter, "kv/", key, &Spellings::default()));
        assert_eq!(shown, [false, true, false]);
    }
    for acl in intersections(&rules(5, "x"), EVERYTHING) {
        assert_eq!(page_size(&acl), Some(5));
    }
}

#[test]
fn the_resultant_list_hides_the_other_rules_of_a_limit() {
    let own = acl(&[r#"path "kv/*" { capabilities = ["read", "update"] }"#]);
    let limit = acl(&[r#"path "kv/team/*" { capabilities = ["read", "delete"] }
        path "kv/team/no" { capabilities = ["deny"] }
        path "hidden/*" { capabilities = ["read"] }"#]);

    let shown = own.limited_by(&limit).resultant();
    let (denied, read) = (json!({"capabilities": ["deny"]}), json!({"capabilities": ["read"]}));
    assert_eq!(shown["glob_paths"], json!({"kv/": denied, "kv/team/": read}));
    assert_eq!(shown["exact_paths"], json!({"kv/team/no": denied}));
}
