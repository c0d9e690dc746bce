//! Tests of twins, final slashes, case and namespaces.

use super::*;
use crate::{Grant, Spellings, Twin, acl::case};

/// Compiles rules such as `a/* update list, a/b deny`.
fn rules(text: &str) -> Acl {
    let rule = |line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        format!("path {:?} {{ capabilities = {:?} }}\n", words[0], &words[1..])
    };
    acl(&[&text.split(", ").map(rule).collect::<String>()])
}

/// Compiles the rules for their own namespace, and for a descendant.
fn in_both_namespaces(text: &str) -> [Acl; 2] {
    [rules(text), rules(&format!("n/s/{}", text.replace(", ", ", n/s/"))).below("n/").below("s/")]
}

fn twin(path: &str) -> Twin {
    Twin { path: path.to_owned(), ..Twin::default() }
}

fn with(twins: &[Twin]) -> Spellings {
    Spellings { twins: twins.to_vec(), ..Spellings::default() }
}

/// Decides a request, and checks that the predictions agree.
fn grant(acl: &Acl, capability: Capability, path: &str, spellings: &Spellings) -> Option<Grant> {
    let parameters = &Map::new();
    let request = AccessRequest {
        path,
        capability,
        auth: PathAuth::Token,
        parameters,
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    let grant = crate::decide_spellings(Some(acl), &request, spellings).granted();
    assert_eq!(acl.would_allow(&request, spellings).is_ok(), grant.is_some(), "{path}");
    assert_eq!(acl.keeps(path, capability, spellings), grant.is_some(), "{path}");
    grant
}

fn check(text: &str, path: &str, spellings: &Spellings, want: bool) {
    for acl in in_both_namespaces(text) {
        assert_eq!(
            grant(&acl, Capability::Update, path, spellings).is_some(),
            want,
            "{text}: {path}"
        );
    }
}

#[test]
fn a_deny_for_a_twin_holds_unless_it_is_broad_or_closes_an_older_endpoint() {
    let older = Twin { older_segments: Some(2), ..twin("m/old/a") };
    for (rule, with_plain, with_older) in [
        ("m/old/a deny", false, false),
        ("m/old/a* deny", false, false),
        ("m/+/a deny", false, false),
        ("m/old/* deny", false, true),
        ("m/old/+ deny", false, true),
        ("m/* deny", true, true),
        ("m/old/a read, m/old/b deny", true, true),
    ] {
        let text = format!("{rule}, m/new/a update");
        check(&text, "m/new/a", &with(&[twin("m/x"), twin("m/old/a")]), with_plain);
        check(&text, "m/new/a", &with(std::slice::from_ref(&older)), with_older);
    }
    check("m/a deny, m/* update", "m/a/1", &with(&[twin("m/a")]), false);
    check("m/old/a update", "m/new/a", &with(&[older]), false);
}

#[test]
fn only_an_explicit_rule_makes_an_exception_for_a_twin() {
    let yielding = |path, index| with(&[Twin { explicit_segment: Some(index), ..twin(path) }]);
    for (allowed, denied, want) in [
        ("ca/x/sign/web", "sign/web", true),
        ("ca/+/sign/*", "sign/*", true),
        ("ca/+/sign/w*", "sign/+", true),
        ("ca/x/sign/*", "sign/web", false),
        ("ca/x/sign/+", "sign/w*", false),
        ("ca/x/sign/w*", "sign/we*", false),
        ("ca/x/s*", "s*", false),
        ("ca/x/+/web", "+/web", false),
    ] {
        let text = format!("m/{allowed} update, m/{denied} deny");
        check(&text, "m/ca/x/sign/web", &yielding("m/sign/web", 3), want);
    }
    for (allowed, want) in [("m/sign/k/*", true), ("m/sign/k*", false)] {
        check(
            &format!("{allowed} update, m/sign/k deny"),
            "m/sign/k/1",
            &yielding("m/sign/k", 1),
            want,
        );
    }
}

#[test]
fn a_final_slash_needs_a_rule_for_the_object() {
    let (plain, folder) = (with(&[]), Spellings { keeps_final_slash: true, ..with(&[]) });
    check("m/a/* update", "m/a/", &plain, false);
    check("m/a/* update", "m/a/", &folder, true);
    check("m/a/ update", "m/a/", &plain, true);
    check("m/a/ update, m/a deny", "m/a/", &plain, false);
    check("m/* update, m/a read", "m/a/", &plain, false);
    assert!(grant(&rules("m/a/* list"), Capability::List, "m/a/", &plain).is_some());
}

#[test]
fn a_rule_restricts_a_name_in_every_case() {
    let spellings = Spellings { ignores_case_after: Some(1), ..with(&[]) };
    for (rule, path, want) in [
        ("m/Ab deny", "m/ab", false),
        ("m/ab deny", "m/AB", false),
        ("m/ab read", "m/AB", false),
        ("m/A* deny", "m/ab", false),
        ("m/+/B deny", "m/a/b", false),
        ("m/ä deny", "m/Ä", false),
        ("m/ς deny", "m/Σ", false),
        ("m/ab deny", "m/AC", true),
        ("M/ab deny", "m/AB", true),
    ] {
        check(&format!("{rule}, * update"), path, &spellings, want);
    }
    check("m/ab update", "m/AB", &spellings, false);
    check("m/ab deny, * update", "m/AB", &with(&[]), true);
}

#[test]
fn a_broad_rule_controls_twins_only_with_all_rights_on_them() {
    let protecting = |path| Twin { is_protecting: true, ..twin(path) };
    let spellings = with(&[twin("other"), protecting("m/k"), protecting("m/k/config")]);
    let controls = |acl: &Acl| {
        grant(acl, Capability::Delete, "m/k/block", &spellings).unwrap().controls_twins()
    };
    for (text, want) in [
        ("m/* delete update", true),
        ("m/+/block delete", true),
        ("m/* delete", false),
        ("m/k/b* delete", false),
        ("m/* delete update, m/k update", false),
        ("m/* delete update, m/k/config read", false),
    ] {
        assert_eq!(in_both_namespaces(text).each_ref().map(controls), [want; 2], "{text}");
    }
    assert!(!controls(&acl(&[
        r#"path "m/*" { capabilities = ["delete", "update"] required_parameters = ["a"] }"#
    ])));
}

#[test]
fn a_deny_holds_for_an_object_that_another_request_reaches() {
    let spellings = with(&[Twin { explicit_segment: Some(1), ..twin("m/old/a") }]);
    for (denied, want) in [("m/new/a", true), ("m/old/a", true), ("m/new/b", false), ("m/*", false)]
    {
        for acl in in_both_namespaces(&format!("{denied} deny, m/new list")) {
            assert_eq!(acl.denies_through("m/new/", "m/new/a", &spellings), want, "{denied}");
        }
    }
}

#[test]
fn a_deny_holds_for_the_other_names_of_an_object() {
    for (text, want) in [
        ("m/ca/name/* deny", true),
        ("m/ca/n* deny", true),
        ("m/ca/name/* deny, m/ca/id/* read", true),
        ("m/ca/name/* deny, m/ca/+/sign update", true),
        ("m/ca/name/* deny, m/ca/id/* update", false),
        ("m/ca/name/* update, m/ca/other/* deny", false),
        ("m/ca/* deny", false),
    ] {
        for acl in in_both_namespaces(&format!("{text}, m/sign update")) {
            let grant = grant(&acl, Capability::Update, "m/sign", &with(&[twin("m/x")])).unwrap();
            assert!(grant.has_denials());
            assert_eq!(
                grant.denies_other_name("m/ca/", "id", &["id", "name"], "sign"),
                want,
                "{text}"
            );
        }
    }
}

#[test]
fn a_grant_depends_on_a_name_that_a_denial_or_a_restriction_spells() {
    const LIMITED: &str = r#"capabilities = ["update"] denied_parameters = { ttl = [] }"#;
    const WRAPPED: &str = r#"capabilities = ["update"] min_wrapping_ttl = "1m""#;

    for (pattern, settings, want) in [
        ("m/ca/name/sign", LIMITED, true),
        ("m/ca/name/*", WRAPPED, true),
        ("m/ca/n*", LIMITED, true),
        ("m/ca/name/sign", r#"capabilities = ["deny"]"#, true),
        ("m/ca/name/sign", r#"capabilities = ["update"]"#, false),
        ("m/ca/other/sign", LIMITED, false),
        ("m/ca/+/sign", LIMITED, false),
        ("m/ca/*", WRAPPED, false),
    ] {
        let rule = format!("path {pattern:?} {{ {settings} }}");
        let acl = acl(&[&rule, r#"path "m/rename" { capabilities = ["update"] }"#]);

        let grant = grant(&acl, Capability::Update, "m/rename", &with(&[])).unwrap();
        assert_eq!(grant.depends_on_name("m/ca/", "name"), want, "{rule}");
    }
}

/// The server looks for the twins of a path only if the result is `true`.
#[test]
fn only_denials_and_restrictions_affect_twins() {
    for (settings, want) in [
        (r#"capabilities = ["update"]"#, false),
        (r#"capabilities = ["deny"]"#, true),
        (r#"capabilities = ["update"] required_parameters = ["ttl"]"#, true),
        (r#"capabilities = ["update"] min_wrapping_ttl = "1m""#, true),
    ] {
        let acl = acl(&[&format!("path \"m/a\" {{ {settings} }}")]);
        assert_eq!(acl.affects_twins(), want, "{settings}");
    }
}

/// After a `true`, the server compiles the rules again for the request. A wrong `false` would let a
/// caller evade a rule with another spelling.
#[test]
fn only_ascii_text_in_lower_case_needs_no_second_reading() {
    assert!(!case::may_have_capitals("m/user-1/@[+*"));

    for text in ["m/A", "m/userZ", "m/Ä", "m/ς"] {
        assert_ne!(case::fold(text, 0), text);
        assert!(case::may_have_capitals(text), "{text}");
    }
}

#[test]
fn a_rule_applies_only_in_its_namespace() {
    let acl = rules("a update, n/b update, n/c deny, n/c deny").below("n/");
    assert!(!acl.is_root() && acl.has_denials() && !rules("a read").has_denials());
    check_path(&acl, "update", "a", false);
    check_path(&acl, "update", "b", true);
    assert_eq!(["a", "b", "c"].map(|it| acl.denies(it, Capability::Read)), [false, false, true]);
}

#[test]
fn a_rule_that_grants_nothing_reveals_no_mount() {
    for text in [
        "m/a deny",
        "m/a/* deny",
        "m/+/a deny",
        "x/a read",
        "x/* read",
        "+/x* read",
        "+/a/+/* read",
    ] {
        assert!(
            !rules(text).grants_below(if text.starts_with('+') { "m/ab/" } else { "m/" }),
            "{text}"
        );
    }
}

#[test]
fn a_rule_can_close_an_endpoint_for_any_token() {
    let request = AccessRequest {
        path: "a",
        capability: Capability::Update,
        auth: PathAuth::AnyToken,
        parameters: &Map::new(),
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    for (text, want) in [("b read", true), ("a read", true), ("a deny", false)] {
        assert_eq!(crate::decide(Some(&rules(text)), &request).granted().is_some(), want, "{text}");
    }
    assert!(crate::decide(None, &request).granted().is_none());
}

#[test]
fn a_grant_requires_wrapping_if_any_spelling_does() {
    let acl = acl(&[r#"path "m/*" { policy = "read" }
        path "m/a" { policy = "read" min_wrapping_ttl = "1m" }
        path "m/b/*" { policy = "read" min_wrapping_ttl = "1m" }"#]);
    for (path, want) in [("m/a", true), ("m/a/", true), ("m/b/", true), ("m/c/", false)] {
        let grant = decide(&acl, "read", path, json!({}), Some(60)).granted().unwrap();
        assert_eq!(grant.requires_wrapping(), want, "{path}");
    }
}
