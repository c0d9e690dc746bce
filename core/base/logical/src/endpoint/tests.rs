//! Tests that policy rules about parameters cannot be evaded by other spellings of a value.

use std::sync::Arc;

use policy::{AccessRequest, Acl, Capability, PathAuth, Policy};
use serde_json::{Value, json};

use super::EndpointInfo;
use crate::{Field, FieldType, NullMeaning, ValueFormat};

const FIELDS: &[Field] = &[
    field("policies", FieldType::List, ValueFormat::PolicyNames),
    field("ttl", FieldType::String, ValueFormat::Duration),
    Field { alias_of: Some("ttl"), ..field("lease", FieldType::String, ValueFormat::Duration) },
    field("period", FieldType::Duration, ValueFormat::Plain),
    Field { alias_of: Some("policies"), ..field("old", FieldType::List, ValueFormat::PolicyNames) },
    field("users", FieldType::String, ValueFormat::CommaSeparated),
    field("host", FieldType::String, ValueFormat::Plain),
    field("from", FieldType::String, ValueFormat::Path),
    field("meta", FieldType::Pairs, ValueFormat::Plain),
    field("uses", FieldType::Int, ValueFormat::Plain),
    field("orphan", FieldType::Bool, ValueFormat::Plain),
    field("options", FieldType::Map, ValueFormat::Plain),
    field("data", FieldType::Map, ValueFormat::Parameters),
];

const fn field(name: &'static str, kind: FieldType, format: ValueFormat) -> Field {
    Field {
        name,
        kind,
        format,
        alias_of: None,
        null: NullMeaning::Empty,
        stands_for: None,
        members: &[],
        is_ignored: false,
    }
}

/// Asserts whether a policy rule with this condition allows the parameters.
fn check(condition: &str, parameters: Value, want: bool) {
    let text = format!("path \"x\" {{ capabilities = [\"update\"] {condition} }}");
    let acl = Acl::new(&[Arc::new(Policy::parse("p", &text).unwrap())]);
    let request = AccessRequest {
        path: "x",
        capability: Capability::Update,
        auth: PathAuth::Token,
        parameters: parameters.as_object().unwrap(),
        endpoint: &EndpointInfo { fields: FIELDS, ..EndpointInfo::default() },
        wrap_ttl: None,
    };
    let decision = policy::decide(Some(&acl), &request);
    assert_eq!(decision.granted().is_some(), want, "{condition} {parameters}");
}

#[test]
fn no_spelling_evades_a_denied_address() {
    for (denied, equal, other) in [
        ("10.0.0.1", "::ffff:10.0.0.1 ::FFFF:a00:1 10.0.0.1/32 ::ffff:10.0.0.1/128", "10.0.0.10"),
        ("::ffff:10.0.0.1", "10.0.0.1", "::10.0.0.1"),
        ("2001:0db8::1", "2001:db8:0:0:0:0:0:1 2001:DB8::0001 2001:db8::1/128", "2001:db8::1/64"),
        ("0.0.0.0/0", "10.0.0.0/0 ::ffff:0:0/96", "0.0.0.0/1"),
        ("10.*", "::ffff:a00:1 ::ffff:10.1.0.0/112", "::ffff:b00:1"),
        ("*/32", "10.0.0.1", "10.0.0.0/8"),
        ("bank.test", "bank.test. BANK.test.", "bank.test.example"),
        ("[::1]:53", "[0::0:1]:53", "[::1]:54"),
    ] {
        for name in ["host", "users"] {
            let rule = format!(r#"denied_parameters = {{ {name} = ["{denied}"] }}"#);
            for sent in equal.split(' ') {
                check(&rule, json!({ name: sent }), false);
                check(&rule, json!({ name: format!("192.0.2.1, {sent}") }), false);
            }
            check(&rule, json!({ name: other }), true);
        }
    }
}

#[test]
fn an_allowed_pattern_admits_no_wider_network() {
    let rule = r#"allowed_parameters = { users = ["10.*", "192.0.2.7/24", "2001:db8::1"] }"#;
    for (sent, want) in [
        ("10.1.2.3/8,192.0.2.7/24,2001:db8::1", true),
        ("10.0.0.0/0", false),
        ("10.0.0.1,10.0.0.0/6", false),
        ("2001:db8:0::1", false),
    ] {
        check(rule, json!({ "users": sent }), want);
    }
}

#[test]
fn no_spelling_evades_a_denied_value() {
    let rule = r#"denied_parameters = { policies = ["p"] }"#;
    for policies in [json!("p"), json!("P"), json!(["P"]), json!("default,p"), json!(" p ,a")] {
        check(rule, json!({ "policies": policies }), false);
    }
    check(rule, json!({"policies": "pp,q"}), true);
    let rule = r#"denied_parameters = { ttl = ["24h"] uses = [5] orphan = ["true"] }"#;
    for ttl in [json!("24h"), json!("1d"), json!(86400), json!("1440m"), json!("86400s")] {
        check(rule, json!({ "ttl": ttl }), false);
        check(rule, json!({ "lease": ttl }), false);
    }
    for orphan in [json!(true), json!(1), json!("T"), json!("1")] {
        check(rule, json!({ "orphan": orphan }), false);
    }
    check(rule, json!({"uses": "05"}), false);
    check(rule, json!({"uses": 6, "ttl": "23h", "orphan": false}), true);
    check("denied_parameters = { ttl = [] }", json!({"lease": "1h"}), false);
    check("denied_parameters = { lease = [] }", json!({"ttl": "1h"}), false);
}

#[test]
fn each_member_of_a_list_must_be_allowed() {
    let rule = r#"allowed_parameters = { policies = ["dev*", "ops"] ttl = ["1h"] }"#;
    for policies in [json!("dev-a"), json!(["dev-a"]), json!("dev-a,OPS"), json!(["ops", "dev"])] {
        check(rule, json!({ "policies": policies }), true);
    }
    for policies in [json!("dev,root"), json!(["dev", "root"]), json!(""), json!([]), json!(null)] {
        check(rule, json!({ "policies": policies }), false);
    }
    check(rule, json!({"lease": "60m"}), true);
    check(rule, json!({"lease": "2h"}), false);
    check(rule, json!({"period": "1h"}), false);
    let both = r#"allowed_parameters = { policies = ["a,b"] }"#;
    check(both, json!({"policies": ["a", "b"]}), true);
    check(both, json!({"policies": ["a"]}), false);
}

#[test]
fn a_required_parameter_must_have_a_value() {
    let rule = r#"required_parameters = ["ttl"]"#;
    check(rule, json!({"ttl": "1h"}), true);
    check(rule, json!({"lease": "1h"}), true);
    for nothing in [json!({"ttl": null}), json!({"ttl": ""}), json!({"TTL": "1h"}), json!({})] {
        check(rule, nothing, false);
    }
}

#[test]
fn members_of_nested_data_are_parameters() {
    let data = |members: Value| json!({ "data": members });
    check("denied_parameters = { pin = [] }", data(json!({"Pin": 1})), false);
    check("denied_parameters = { pin = [] }", json!({"options": {"pin": 1}}), true);
    let rule = r#"allowed_parameters = { pin = ["1*"] }"#;
    check(rule, data(json!({"pin": "12"})), true);
    check(rule, data(json!({"pin": "2"})), false);
    check(rule, data(json!({"pin": "12", "other": 1})), false);
    check(rule, data(json!({})), false);
    let rule = r#"allowed_parameters = { pin = ["1*"] data = [] }"#;
    check(rule, data(json!({"other": 1})), true);
    check(rule, data(json!({"pin": "2"})), false);
    check(r#"required_parameters = ["pin"]"#, data(json!({"pin": "2"})), true);
    check(r#"required_parameters = ["pin"]"#, data(json!({"x": "2"})), false);
}

#[test]
fn each_item_of_a_text_with_commas_is_judged() {
    let rule = r#"denied_parameters = { users = ["root"] host = ["root"] other = ["root"] }"#;
    for name in ["users", "host", "other"] {
        for text in ["dev,root", " root", "dev , root,", "\u{feff}root\n"] {
            check(rule, json!({ name: text }), false);
        }
        check(rule, json!({ name: "dev,roots" }), true);
    }
    check(rule, json!({"host": "ROOT"}), false);
    check(rule, json!({"data": {"other": "ROOT"}}), true);
    let rule = r#"allowed_parameters = { users = ["dev-*", "ops"] host = ["a*"] }"#;
    check(rule, json!({"users": "dev-a, ops", "host": "a, b"}), true);
    check(rule, json!({"users": "dev-a,root"}), false);
    check(rule, json!({"users": "OPS"}), false);
}

#[test]
fn null_is_judged_as_the_value_that_it_sets() {
    let rule = r#"denied_parameters = { orphan = [false] uses = [0] host = [""] policies = [""] }"#;
    for name in ["orphan", "uses", "host", "policies"] {
        check(rule, json!({ name: null }), false);
        check(&format!("required_parameters = [{name:?}]"), json!({ name: null }), false);
    }
}

#[test]
fn an_older_name_meets_a_requirement_only_if_the_handler_gets_its_value() {
    let rule = r#"required_parameters = ["policies"]"#;
    check(rule, json!({"old": "a"}), true);
    for empty in [json!([]), json!(null), json!(""), json!([" "])] {
        check(rule, json!({"old": "a", "policies": empty}), false);
    }
    check(r#"required_parameters = ["ttl"]"#, json!({"ttl": "", "lease": "1h"}), true);
}

#[test]
fn no_form_of_a_map_or_path_evades_a_rule() {
    check("denied_parameters = { pin = [] }", json!({"data": [{"a": 1}, {"pin": 1}]}), false);
    for meta in [json!("a=b,team=ops"), json!({"a": "b", "team": "ops"}), json!([{"team": "ops"}])]
    {
        check(r#"denied_parameters = { meta = ["team=ops"] }"#, json!({ "meta": meta }), false);
    }
    let rule = r#"allowed_parameters = { meta = ["team=dev*"] }"#;
    check(rule, json!({"meta": "team=dev-a"}), true);
    check(rule, json!({"meta": "team=dev,admin=yes"}), false);
    for from in ["kv", "/kv", "kv//"] {
        check(r#"denied_parameters = { from = ["kv/"] }"#, json!({ "from": from }), false);
    }
}
