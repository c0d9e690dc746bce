//! Fuzz targets for HCL and for policies.

use std::sync::Arc;

use hcl::{Body, Value, network, units};
use policy::{AccessRequest, Acl, Capability, PathAuth, Policy, TemplateOptions, Verbatim, decide};
use serde_json::json;

const CONFIGURATION: &str = r#"# comment
ui = true // comment
/* comment */
ttl = "1h30m"
size = "32 MiB"
networks = ["10.0.0.0/8", "::1/128", ]
numbers = [0x1f, -1.5e3, 017, [false], {a = 1}]
text = "\u00e4\U0001F600\x41\101\n\"${env("A")}"
listener "tcp" { address = "127.0.0.1:8200", headers { "200" = { a = ["b"] } } }
first = <<END
line
END
second = <<-END
    line
  END
"#;

const CONFIGURATION_JSON: &str = r#"{"storage": {"raft": {"path": "\u00e4\ud83d\ude00\n",
"retry_join": [{"a": -1.5e3}, {"b": null}]}}, "ui": true, "listener": [{"tcp": {"a": ["7d"]}}]}"#;

const POLICY: &str = r#"name = "all"
path "kv/+/a*" {
  capabilities = ["create", "read", "update", "patch", "delete", "list", "scan", "sudo"]
  allowed_parameters = { "*" = [], "a" = ["b*", 0x10, true, {c = [1.5]}] }
  denied_parameters = { "data" = ["*x"] }
  required_parameters = ["a"]
  min_wrapping_ttl = "1s"
  max_wrapping_ttl = 90
  pagination_limit = 10
  expiration = "2100-01-01T00:00:00Z"
  list_scan_response_keys_filter_path = "{{ .path }}/{{ .key }}"
  mfa_methods = ["a"]
  comment = "text"
}
path "kv/{{identity.entity.name}}/*" { capabilities = ["deny"] }
path "/kv/b/" { policy = "write" }
"#;

const POLICY_JSON: &str = r#"{"path": [{"kv/*": {"capabilities": ["read", "list"],
"allowed_parameters": {"a": [1]}}}, {"kv/a": [{"policy": "deny", "expiration": 4102444800}]}]}"#;

/// Parses HCL or its JSON form, and reads each value in all the ways that callers do.
pub(crate) fn hcl(input: &[u8]) {
    match hcl::parse(&String::from_utf8_lossy(input)) {
        Ok(body) => read_body(&body),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

pub(crate) fn hcl_seeds() -> Vec<Vec<u8>> {
    [CONFIGURATION, CONFIGURATION_JSON, POLICY].map(Vec::from).into()
}

fn read_body(body: &Body) {
    for item in &body.items {
        (0..3).for_each(|labels| drop(item.blocks(labels)));
        read_value(&item.value);
    }
}

fn read_value(value: &Value) {
    drop(units::duration_of(value));
    match value {
        Value::Object(body) => read_body(body),
        Value::List(values) => values.iter().for_each(read_value),
        scalar => {
            let text = scalar.scalar().unwrap_or_default();
            drop((units::size(text), units::signed_seconds(text), network::parse(text)));
        }
    }
}

/// Parses a policy, fills its templates, and authorizes requests with it.
pub(crate) fn policy(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let policy = match Policy::parse("fuzzed", &text) {
        Ok(policy) => policy,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    drop(Policy::parse_new("fuzzed", &text).map_err(|error| error.to_string()));
    let filled = policy.fill(&|name| Some(name.to_owned()), TemplateOptions::default(), &mut 0);
    let Ok(filled) = filled else { return };
    let paths: Vec<_> = policy.rules.iter().take(4).map(|rule| rule.path.clone()).collect();
    let acl = Acl::new(&[Arc::new(policy), Arc::new(filled)]);
    drop(acl.resultant());
    for path in paths.iter().map(String::as_str).chain(["kv/b/a", "kv/b/"]) {
        drop((acl.capabilities(path), acl.grants_below(path)));
        for capability in [Capability::Update, Capability::List] {
            authorize(&acl, path, capability);
        }
    }
}

pub(crate) fn policy_seeds() -> Vec<Vec<u8>> {
    [POLICY, POLICY_JSON, policy::RESPONSE_WRAPPING].map(Vec::from).into()
}

/// Checks that a request to a denied path is never allowed.
fn authorize(acl: &Acl, path: &str, capability: Capability) {
    let parameters = json!({"a": "b", "data": {"c": [1.5]}, "limit": 5});
    let request = AccessRequest {
        path,
        capability,
        auth: PathAuth::Token,
        parameters: parameters.as_object().unwrap(),
        endpoint: &Verbatim,
        wrap_ttl: Some(std::time::Duration::from_secs(60)),
    };
    let Some(grant) = decide(Some(acl), &request).granted() else { return };
    assert!(!acl.denies(path, capability), "{path} is denied and allowed");
    if let Some(filter) = grant.list_filter() {
        acl.shows(filter, path, "key", &policy::kv_path::spellings("a/"));
    }
}
