//! Tests of explanations: they agree with decisions, and name the rules that have decided.

use std::sync::Arc;

use jiff::Timestamp;
use proptest::{collection::vec, prelude::*, sample::select};
use serde_json::{Value, json};

use super::{acl, object};
use crate::{
    AccessRequest, Acl, Capability, Effect, PathAuth, Policy, Refusal, Spellings, Verbatim,
    decide_spellings,
};

const RULES: &[&str] = &[
    r#"capabilities = ["deny"]"#,
    r#"capabilities = ["read"]"#,
    r#"capabilities = ["read", "list", "sudo"]"#,
    r#"capabilities = ["update", "list"]"#,
    r#"capabilities = ["read", "update"] expiration = "2001-01-01T00:00:00Z""#,
    r#"capabilities = ["read"] min_wrapping_ttl = "1m""#,
    r#"capabilities = ["update"] required_parameters = ["x"]"#,
    r#"capabilities = ["update"] denied_parameters = { x = ["1"] }"#,
    r#"capabilities = ["read", "update"] allowed_parameters = { y = [] }"#,
];

fn joined(
    segments: &'static [&'static str],
    ends: &'static [&'static str],
) -> impl Strategy<Value = String> {
    (vec(select(segments), 1..3), select(ends))
        .prop_map(|(segments, end)| (segments.join("/") + end).replace("+*", "+/*"))
}

fn policies() -> impl Strategy<Value = Vec<Arc<Policy>>> {
    let pattern = joined(
        &["a", "a", "b", "B", "+", "*", "{{identity.entity.id}}"],
        &["", "", "/", "*", "/*"],
    );
    let rule =
        (pattern, select(RULES)).prop_map(|(path, body)| format!("path {path:?} {{ {body} }}\n"));
    vec(vec(rule, 1..5), 1..4).prop_map(|texts| {
        let parse = |(at, rules): (usize, &Vec<String>)| {
            Arc::new(Policy::parse(&format!("p{at}"), &rules.concat()).unwrap())
        };
        texts.iter().enumerate().map(parse).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn explanations_agree_with_decisions(
        policies in policies(),
        path in joined(&["a", "b", "B"], &["", "/"]),
        twin in proptest::option::weighted(0.2, joined(&["a", "b"], &[""])),
        ignores_case_after in proptest::option::weighted(0.3, 0..2_usize),
        keeps_final_slash in any::<bool>(),
        capability in select(&[Capability::Read, Capability::Update, Capability::List][..]),
        auth in select(&[PathAuth::Token, PathAuth::Token, PathAuth::Sudo][..]),
        parameters in select(vec![json!({}), json!({"x": "1"}), json!({"y": 2})]),
    ) {
        let twins = Vec::from_iter(twin.map(|path| crate::Twin { path, ..Default::default() }));
        let (acl, spellings) = (Acl::new(&policies), Spellings { twins, ignores_case_after, keeps_final_slash, kv_routes_after: None });
        let parameters = &object(parameters);
        let request =
            AccessRequest { path: &path, capability, auth, parameters, endpoint: &Verbatim, wrap_ttl: None };
        let grant = decide_spellings(Some(&acl), &request, &spellings).granted();
        let told = acl.explain(&request, &spellings, Timestamp::now());
        prop_assert_eq!(grant.is_some(), told.refusal.is_none());
        let with = |effect| told.rules.iter().filter(move |rule| rule.effect == effect);
        prop_assert_eq!(with(Effect::Denies).count() > 0, told.refusal == Some(Refusal::Denied));
        if let Some(grant) = &grant {
            let mut granting: Vec<_> = with(Effect::Grants).map(|rule| rule.policy).collect();
            granting.dedup();
            prop_assert_eq!(granting, grant.policies());
        }
        // The rules that are said to apply decide in the same way without all others.
        let applying = told.rules.iter().filter(|rule| rule.effect <= Effect::LacksCapability);
        let fold = |path: &str| crate::acl::case::fold(path, ignores_case_after.unwrap_or(usize::MAX));
        let rules = applying.map(|it| crate::Rule { path: fold(&it.rule.path), ..it.rule.clone() }).collect();
        let only = Acl::new(&[Arc::new(Policy { name: "p".into(), rules, templated: false })]);
        let request = AccessRequest { path: &fold(&told.path), ..request };
        let alone = Spellings { keeps_final_slash: true, ..Spellings::default() };
        let again = only.explain(&request, &alone, Timestamp::now()).refusal;
        prop_assert_eq!(again.as_ref().map(Refusal::name), told.refusal.as_ref().map(Refusal::name));
    }
}

fn explain(
    acl: &Acl,
    auth: PathAuth,
    path: &str,
    parameters: Value,
) -> (Option<Refusal>, Vec<String>) {
    let (capability, parameters) = (Capability::Update, &object(parameters));
    let request =
        AccessRequest { path, capability, auth, parameters, endpoint: &Verbatim, wrap_ttl: None };
    let told = acl.explain(&request, &Spellings::default(), Timestamp::now());
    let rules = told.rules.iter();
    let rules = rules.map(|it| format!("{}:{} {}", it.policy, it.rule.line, it.effect.name()));
    (told.refusal, rules.collect())
}

#[test]
fn rules_that_lose_are_named_with_their_lines() {
    let acl = acl(&[
        r#"path "kv/*" { capabilities = ["update"] }
           path "other" { capabilities = ["update"] }
           path "kv/a" { capabilities = ["update"] expiration = "2001-01-01T00:00:00Z" }
           path "kv/{{identity.entity.id}}" { capabilities = ["update"] }"#,
        "{\"path\": {\n\"x\": {},\n\"kv/a\": {\"capabilities\": [\"read\"]}}}",
    ]);
    let (refusal, rules) = explain(&acl, PathAuth::Token, "kv/a", json!({}));
    assert_eq!(refusal, Some(Refusal::MissingCapability(Capability::Update)));
    let lost = ["p0:1 outranked", "p0:3 expired", "p0:4 unfilled_template"];
    assert_eq!(
        (&rules[0][..], &rules[1..]),
        ("p1:3 lacks_capability", &lost.map(String::from)[..])
    );
    assert_eq!(explain(&acl.below("kv/"), PathAuth::Token, "a", json!({})).1, rules);
}

#[test]
fn an_endpoint_for_any_token_can_be_denied_and_restricted() {
    let acl = acl(&[r#"path "a" { capabilities = ["deny"] }
        path "b" { capabilities = ["read"] }
        path "c" { capabilities = ["update"] denied_parameters = { x = [] } }"#]);
    let refusal = |path| explain(&acl, PathAuth::AnyToken, path, json!({"x": 1})).0;
    let restricted = Some(Refusal::DeniedParameter("x".into()));
    assert_eq!(["a", "b", "c", "d"].map(refusal), [Some(Refusal::Denied), None, restricted, None]);
}

#[test]
fn explanations_name_page_limits_and_overruled_rules() {
    let request = AccessRequest {
        path: "a/",
        capability: Capability::List,
        auth: PathAuth::Token,
        parameters: &object(json!({"limit": "11"})),
        endpoint: &Verbatim,
        wrap_ttl: None,
    };
    let text = r#"path "a/*" { capabilities = ["list"] pagination_limit = 10 }"#;
    let limited = acl(&[text]);
    let told = limited.explain(&request, &Spellings::default(), Timestamp::now());
    assert_eq!(told.refusal.unwrap().name(), "page_limit");

    let denied = acl(&[text, r#"path "a/*" { capabilities = ["deny"] }"#]);
    let told = denied.explain(&request, &Spellings::default(), Timestamp::now());
    let effects = Vec::from_iter(told.rules.iter().map(|rule| (rule.policy, rule.effect.name())));
    assert_eq!(effects, [("p1", "denies"), ("p0", "overruled")]);
}

#[test]
fn a_denied_parameter_value_is_also_denied_as_a_path_segment() {
    let acl = acl(&[
        r#"path "m/hash/*" { capabilities = ["update"] denied_parameters = { algorithm = ["sha1"] } }"#,
    ]);
    let denied = Refusal::DeniedParameter("algorithm".to_owned());
    for (algorithm, want) in [("sha1", Some(denied)), ("sha2", None)] {
        let twin = crate::Twin {
            path: "m/hash".to_owned(),
            exempting_segment: Some(2),
            parameters: vec![("algorithm", algorithm.to_owned())],
            ..Default::default()
        };
        let spellings = Spellings { twins: vec![twin], ..Spellings::default() };
        let request = AccessRequest {
            path: &format!("m/hash/{algorithm}"),
            capability: Capability::Update,
            auth: PathAuth::Token,
            parameters: &object(json!({})),
            endpoint: &Verbatim,
            wrap_ttl: None,
        };
        assert_eq!(acl.explain(&request, &spellings, Timestamp::now()).refusal, want);
    }
}
