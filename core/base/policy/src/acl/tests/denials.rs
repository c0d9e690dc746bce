//! Tests of the rule that a `deny` wins, partly against a model that tries all short paths.

use proptest::{
    collection::vec,
    prelude::*,
    sample::select,
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};

use super::*;
use crate::{
    Effect, Spellings, Twin,
    acl::{Table, deny_pattern::DenyPattern},
    decide_spellings, kv_path, overriding_denials,
};

const ALL: &str = r#""create", "read", "update", "patch", "delete", "list""#;

/// Returns a policy that grants everything on each pattern, or denies a pattern after `!`.
fn text_of(patterns: &str) -> String {
    let rules = patterns.split_whitespace().map(|pattern| match pattern.strip_prefix('!') {
        Some(denied) => format!("path {denied:?} {{ capabilities = [\"deny\"] }}\n"),
        None => format!("path {pattern:?} {{ capabilities = [{ALL}] }}\n"),
    });
    rules.collect()
}

/// Checks that the decision, the explanation and the capabilities of a request such as `read a/b`
/// all have the result `want`.
fn check_with(acl: &Acl, spellings: &Spellings, request: &str, want: bool) {
    let (capability, path) = request.split_once(' ').unwrap();
    let capability = Capability::parse(capability).unwrap();
    let (auth, parameters) = (PathAuth::Token, &Map::new());
    let access =
        AccessRequest { path, capability, auth, parameters, endpoint: &Verbatim, wrap_ttl: None };

    let is_granted = decide_spellings(Some(acl), &access, spellings).granted().is_some();
    assert_eq!(is_granted, want, "{request}");
    assert_eq!(acl.keeps(path, capability, spellings), want, "{request}");

    let told = acl.explain(&access, spellings, Timestamp::now());
    let effect = if want { Effect::Grants } else { Effect::Denies };
    assert_eq!(told.rules[0].effect, effect, "{request}");
}

/// Checks requests to the KV version 2 mount `s/`, which are separated by commas.
fn check_kv(patterns: &str, allowed: &str, denied: &str) {
    let own = acl(&[&text_of(patterns)]);
    let from_parent =
        acl(&[&text_of(&format!(" {patterns}").replace(" s/", " ns/s/").replace("!s/", "!ns/s/"))])
            .below("ns/");

    for (requests, want) in [(allowed, true), (denied, false)] {
        for request in requests.split_terminator(", ") {
            check_with(&own, &kv_path::spellings("s/"), request, want);
            check_with(&from_parent, &kv_path::spellings("s/"), request, want);
        }
    }
}

#[test]
fn a_deny_wins_unless_the_grant_lies_strictly_inside_it() {
    check_kv("s/* !s/+/prod/*", "read s/data/a", "read s/data/prod/a, list s/metadata/prod/");
    check_kv("s/data/* !s/+/prod/*", "read s/data/a", "read s/data/prod/a");
    check_kv("!s/* s/data/team/*", "read s/data/team/a", "read s/data/a");
    check_kv("s/* !s/+/prod/* s/metadata/prod/a/*", "list s/metadata/prod/a/", "");
    check_kv("s/* !s/data/*/key", "read s/data/key, read s/data/a/keys", "read s/data/a/b/key");

    // The grant lies inside the first `deny`, but not inside the second.
    check_kv("!s/* s/data/team/* !s/+/+/key", "read s/data/team/a", "read s/data/team/key");
    // Both patterns match the same paths.
    check_kv("s/+/* !s/*/*", "", "read s/data/a");
}

#[test]
fn a_deny_on_the_data_covers_changes_to_the_secret() {
    let changes = "update s/destroy/p/a, update s/delete/p/a, update s/undelete/p/a, \
        delete s/metadata/p/a, update s/metadata/p/a, create s/metadata/p/a, patch s/metadata/p/a";
    let others = "list s/metadata/p/, read s/metadata/p/a, read s/subkeys/p/a, update s/destroy/a";
    check_kv("s/* !s/data/p/*", others, changes);
    check_kv("s/* !s/data/*/a", others, changes);

    // Only a grant that names both the route and the secrets is explicit.
    check_kv("s/destroy/* !s/data/p/*", "", "update s/destroy/p/a");
    check_kv("s/+/p/* !s/data/p/*", "", "update s/destroy/p/a");
    check_kv("s/destroy/p/* !s/data/p/*", "update s/destroy/p/a", "");
    check_kv("s/metadata* !s/data/*", "delete s/metadata/data", "");
    check_kv("s/destroy/p/* !s/data/p/* !s/data/+/a", "", "update s/destroy/p/a");

    check_kv("s/* !s/data/p/* s/data/p/a", "update s/destroy/p/a", "update s/destroy/p/b");
    check_kv("!s/* s/de*", "update s/destroy/a", "");
    check_kv("s/* !s/metadata/p/* !s/destroy/p/*", "read s/data/p/a, update s/data/p/a", "");
}

#[test]
fn a_deny_without_a_route_covers_all_routes() {
    let all = "read s/data/p/a, read s/subkeys/p/a, read s/metadata/p/a, list s/metadata/p/, \
        list s/detailed-metadata/p/, update s/destroy/p/a";
    check_kv("s/* !s/p/*", "read s/data/a, list s/metadata/, read s/data/a/p/a", all);
    check_kv("s/* !s/p*", "", all);
    check_kv("s/* !s/p", "read s/data/p/a", "read s/data/p, list s/metadata/p/");
    check_kv("s/metadata/p/ !s/p", "list s/metadata/p/", "");

    check_kv("s/data/p/* s/data/p/a/* !s/p/*", "read s/data/p/a/b", "read s/data/p/b");
    check_kv("s/* s/p/a !s/p/*", "", "read s/data/p/a");
    check_kv("s/* !s/+/a !s/config !s/delete/*", "read s/data/p/a, read s/data/config", "");
    check_kv("s/* !s/delete/*", "read s/data/delete/a", "");

    let any_mount = acl(&[&text_of("s/* !+/p/*")]);
    check_with(&any_mount, &kv_path::spellings("s/"), "read s/data/p/a", false);
    check_with(&any_mount, &Spellings::default(), "read s/data/p/a", true);
}

#[test]
fn a_deny_wins_on_twins_in_any_case_and_for_other_names() {
    let twin = Twin { path: "m/new/a".to_owned(), older_segments: Some(2), ..Twin::default() };
    let twins = Spellings { twins: vec![twin], ..Spellings::default() };
    check_with(&acl(&[&text_of("m/* !+/new/a")]), &twins, "read m/old/a", false);
    check_with(&acl(&[&text_of("m/* !*w/a")]), &twins, "read m/old/a", false);
    // The first `deny` only closes the endpoint, and must not hide the second.
    check_with(&acl(&[&text_of("m/* !m/new/* !+/new/a")]), &twins, "read m/old/a", false);
    check_with(&acl(&[&text_of("m/old/* !m/+/*")]), &twins, "read m/old/a", true);

    let any_case = Spellings { ignores_case_after: Some(2), ..Spellings::default() };
    for patterns in ["auth/* !auth/*/Ada", "auth/* !*/Ada", "auth/* !+/+/users/Ada"] {
        let acl = acl(&[&text_of(patterns)]);
        check_path(&acl, "read", "auth/U/users/bob", true);
        assert!(!acl.keeps("auth/U/users/aDA", Capability::Read, &any_case), "{patterns}");
    }

    for (denied, want) in [("+/key/a/sign", true), ("*/a/sign", true), ("m/*/id2/sign", false)] {
        let acl = acl(&[&text_of(&format!("m/* !{denied}"))]);
        let grant = decide(&acl, "update", "m/key/id/sign", json!({}), None).granted().unwrap();
        assert_eq!(grant.denies_other_name("m/key/", "id", &["id", "a"], "sign"), want, "{denied}");
        assert_eq!(grant.depends_on_name("m/key/", "a"), want, "{denied}");
    }
}

#[test]
fn a_deny_that_spares_a_twin_does_not_lift_its_constraints() {
    let limited = r#"path "m/new/*" { capabilities = ["update"] required_parameters = ["x"] }"#;
    let acl = acl(&[limited, &text_of("m/* !+/new/+")]);
    let (older_segments, exempting_segment) = (Some(2), Some(1));
    let twin =
        Twin { path: "m/new/a".into(), older_segments, exempting_segment, ..Twin::default() };

    let request = AccessRequest {
        path: "m/old/a",
        capability: Capability::Update,
        auth: PathAuth::Token,
        parameters: &Map::new(),
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    let refusal = acl.would_allow(&request, &Spellings { twins: vec![twin], ..Default::default() });
    assert_eq!(refusal, Err(crate::Refusal::MissingParameter("x".into())));
}

#[test]
fn beyond_the_work_limit_a_deny_holds_without_a_full_match() {
    let acl = acl(&[&text_of(&format!("s/* t/* !s/*{}b*", "/+".repeat(10_000) + "/"))]);
    let long = "a/".repeat(20_000);

    check_path(&acl, "read", "s/a/a", true);
    check_path(&acl, "read", &format!("t/{long}a"), true);
    check_path(&acl, "read", &format!("s/{long}a"), false);
}

#[test]
fn the_denies_that_lose_in_vault_are_listed() {
    let list = |grants: &str, denials: &str| {
        let policies = [("grants", grants), ("denials", denials)]
            .map(|(name, patterns)| Arc::new(Policy::parse(name, &text_of(patterns)).unwrap()));
        let listed = overriding_denials(&policies, &["s/".to_owned()]);

        assert!(listed.is_complete);
        assert!(
            listed.found.iter().all(|it| it.policy == "denials" && it.grant_policy == "grants")
        );
        let lines = listed.found.iter().map(|it| [&it.pattern[..], &it.grant_pattern, &it.path]);
        Vec::from_iter(lines.map(|line| line.join(" ")))
    };

    assert_eq!(list("s/*", "!s/+/p/*"), ["s/+/p/* s/* s/data/p/x"]);
    assert_eq!(list("s/data/*", "!s/p/*"), ["s/p/* s/data/* s/data/p/x"]);
    assert_eq!(list("s/*", "!s/data/p/*"), ["s/data/p/* s/* s/delete/p/x"]);
    assert_eq!(list("v/a/*", "!v/*/key"), ["v/*/key v/a/* v/a/key"]);
    assert_eq!(list("v/*", "!+/{{a}}"), ["+/{{a}} v/* v/example"]);

    let complete = "!s/data/p !s/metadata/p !s/delete/p !s/undelete/p !s/destroy/p";
    for (grants, denials) in [("s/*", complete), ("s/data/a/*", "!s/*"), ("v/*", "!v/p/*")] {
        assert_eq!(list(grants, denials), [""; 0], "{denials}");
    }
}

// === The model ===

/// Matches by trying each split of the path. `+` stands only for whole segments in these tests.
fn slow_matches(pattern: &[u8], path: &[u8]) -> bool {
    match pattern.split_first() {
        None => path.is_empty(),
        Some((b'*', rest)) => (0..=path.len()).any(|end| slow_matches(rest, &path[end..])),
        Some((b'+', rest)) => {
            let end = path.iter().position(|byte| *byte == b'/').unwrap_or(path.len());
            slow_matches(rest, &path[end..])
        }
        Some((byte, rest)) => path.first() == Some(byte) && slow_matches(rest, &path[1..]),
    }
}

/// Returns each path of one to four `segments`.
fn all_paths(segments: &[&str]) -> Vec<String> {
    let first: Vec<_> = segments.iter().map(ToString::to_string).collect();
    let longer = |paths: &Vec<String>| {
        let each =
            paths.iter().flat_map(|path| segments.iter().map(move |it| format!("{path}/{it}")));
        Some(each.collect())
    };
    std::iter::successors(Some(first), longer).take(4).flatten().collect()
}

/// Returns patterns of one to three `segments`, some with a `*` at the end.
fn patterns(segments: &'static [&'static str]) -> impl Strategy<Value = String> {
    (vec(select(segments), 1..4), any::<bool>()).prop_map(|(segments, is_open)| {
        let pattern = segments.join("/");
        if is_open { (pattern + "*").replace("+*", "*") } else { pattern }
    })
}

#[test]
fn inclusion_and_decisions_agree_with_a_search_of_all_paths() {
    // No pattern has the letter `z`, and the paths have one segment more than any pattern.
    let paths = all_paths(&["", "a", "b", "z", "az", "za"]);
    let sets = std::cell::RefCell::new(std::collections::HashMap::new());
    let set_of = |pattern: &str| -> Arc<[bool]> {
        let each = paths.iter().map(|path| slow_matches(pattern.as_bytes(), path.as_bytes()));
        Arc::clone(sets.borrow_mut().entry(pattern.to_owned()).or_insert_with(|| each.collect()))
    };
    let within = |inner: &[bool], outer: &[bool]| inner.iter().zip(outer).all(|(a, b)| !a || *b);
    let strictly_within = |grant: &str, deny: &str| {
        let (grant, deny) = (set_of(grant), set_of(deny));
        within(&grant, &deny) && grant != deny
    };

    let grants = vec(patterns(&["a", "b", "+"]), 1..4);
    let denials = vec(patterns(&["a", "b", "+", "*", "*a", "a*"]), 1..4);
    let config = ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() };
    let seeded = TestRng::deterministic_rng(RngAlgorithm::ChaCha);

    let result =
        TestRunner::new_with_rng(config, seeded).run(&(grants, denials), |(grants, denials)| {
            for deny in &denials {
                let pattern = DenyPattern::new(deny);
                let matched = paths.iter().map(|path| pattern.matches(path));
                prop_assert!(matched.eq(set_of(deny).iter().copied()), "{}", deny);

                for grant in &grants {
                    let found = (pattern.contains(grant), pattern.strictly_contains(grant));
                    let want =
                        (within(&set_of(grant), &set_of(deny)), strictly_within(grant, deny));
                    prop_assert_eq!(found, want, "{} in {}", grant, deny);
                }
            }

            let acl = acl(&[&text_of(&format!("{} !{}", grants.join(" "), denials.join(" !")))]);
            let Table::Rules(rules) = &*acl.table else { unreachable!() };
            for path in paths.iter().step_by(7).filter(|path| !path.split('/').any(str::is_empty)) {
                let ranked =
                    rules.find_ranked(path, Capability::Read).filter(|it| !it.set.denies());
                let want = ranked.is_some_and(|grant| {
                    let mut matching = denials
                        .iter()
                        .filter(|deny| slow_matches(deny.as_bytes(), path.as_bytes()));
                    matching.all(|deny| strictly_within(&grant.pattern, deny))
                });
                let is_granted = decide(&acl, "read", path, json!({}), None).granted().is_some();
                prop_assert_eq!(is_granted, want, "{}", path);
            }
            Ok(())
        });
    result.unwrap();
}

#[test]
fn a_broader_deny_does_not_show_the_details_of_a_denied_secret() {
    let acl = acl(&[&text_of("!s/* !s/prod/* s/detailed-metadata/")]);
    let (listed, spellings) = ("s/detailed-metadata/", kv_path::spellings("s/"));

    assert!(acl.denies_through(listed, "s/detailed-metadata/prod/db", &spellings));
    assert!(!acl.denies_through(listed, "s/detailed-metadata/shop/db", &spellings));
}
