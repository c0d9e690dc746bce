//! Tests of valid and invalid policies. Most errors were recorded from OpenBao.

use crate::{Capability, Policy};

fn parse_valid(text: &str) -> Policy {
    match Policy::parse("p", text) {
        Ok(policy) => policy,
        Err(error) => panic!("{text}: {error}"),
    }
}

fn check_error(text: &str, want: &str) {
    let error = Policy::parse("p", text).unwrap_err().to_string();
    assert_eq!(error, format!("failed to parse policy: {want}"), "{text}");
}

#[test]
fn errors_equal_recorded_ones() {
    check_error("5", "At 1:1: expected: IDENT | STRING | ASSIGN | LBRACE got: NUMBER");
    check_error("path {", "At 1:8: object expected closing RBRACE got: EOF");
    check_error("foo \"x\" {}", "1 error occurred:\n\t* invalid key \"foo\" on line 0\n\n");
    check_error(
        "path \"a\" { foo = 1 }",
        "1 error occurred:\n\t* path \"a\": invalid key \"foo\" on line 1\n\n",
    );
    check_error(
        "path \"a\" { capabilities = [\"reed\"] }",
        "path \"a\": invalid capability \"reed\"",
    );
    check_error("path \"a\" { policy = \"xx\" }", "path \"a\": invalid policy \"xx\"");
    check_error(
        "path \"a/+*\" { capabilities = [\"read\"] }",
        "path \"a/+*\": invalid use of wildcards ('+*' is forbidden)",
    );
    check_error(
        "path \"a\" { capabilities = [\"read\"] min_wrapping_ttl = \"2h\" max_wrapping_ttl = \"1h\" }",
        "max_wrapping_ttl cannot be less than min_wrapping_ttl",
    );
    check_error(
        "path \"a\" { capabilities = [\"read\"] min_wrapping_ttl = \"x\" }",
        "error parsing min_wrapping_ttl: time: invalid duration \"x\"",
    );
    check_error(
        "path \"a\" { capabilities = [\"read\"] control_group = { factor \"x\" { identity { group_names = [\"g\"] approvals = 1 } } } }",
        "1 error occurred:\n\t* path \"a\": invalid key \"control_group\" on line 1\n\n",
    );
    check_error(
        "path \"a\" { capabilities = [\"list\"] list_scan_response_keys_filter_path = \"x\" }",
        "list_scan_response_keys_filter_path resulted in same path for two different keys",
    );
}

#[test]
fn type_errors_have_a_position() {
    check_error(
        "path \"a\" { capabilities = \"read\" }",
        "path \"a\": At 1:27: expected a list, got a string",
    );
    check_error(
        "path \"a\" { capabilities = [\"create\"] allowed_parameters = { \"x\" = \"y\" } }",
        "path \"a\": At 1:67: expected a list, got a string",
    );
    check_error(
        "a = 1\nb = 2",
        "2 errors occurred:\n\t* invalid key \"a\" on line 1\n\t* invalid key \"b\" on line 2\n\n",
    );
    check_error(
        "path \"a{{b\" {}",
        "failed to validate policy templating: unbalanced templating characters",
    );
    check_error(
        "path \"a\" \"b\" {}",
        "At 1:1: path must be a block with 1 name(s) before its brace",
    );
    check_error(
        "path \"a\" { expiration = \"tomorrow\" }",
        "path \"a\": invalid expiration time: \"tomorrow\" is neither an RFC 3339 time nor seconds \
         since 1970 up to the year 9999; write a date like 2030-12-31T00:00:00Z",
    );
    check_error(
        "path \"a\" { capabilities = [\"read\"] list_scan_response_keys_filter_path = \"{{.key}}\" }",
        "list_scan_response_keys_filter_path needs to be used on a path with the list capability",
    );
    check_error(
        "path \"a\" { capabilities = [\"list\"] list_scan_response_keys_filter_path = \"{{ env }}\" }",
        "unable to compile template for list_scan_response_keys_filter_path: only {{ .path }} and {{ .key }} may stand in braces",
    );
    check_error(
        "path \"a\" { pagination_limit = \"x\" }",
        "path \"a\": At 1:31: expected a whole number, got a string",
    );
}

#[test]
fn recorded_valid_policies_are_accepted() {
    for text in [
        "# nothing",
        "path \"a\" { policy = \"write\" }",
        "path \"a/b+c/d\" { capabilities = [\"read\"] }",
        "path \"a/*/b\" { capabilities = [\"read\"] }",
        "path \"/a\" { capabilities = [\"read\"] }",
        "path \"\" { capabilities = [\"read\"] }",
        "path \"a\" { capabilities = [\"read\"] }\npath \"a\" { capabilities = [\"list\"] }",
        "path \"a\" { }",
        "path \"a\" { capabilities = [\"create\"] required_parameters = [\"x\"] }",
        "path \"a\" { capabilities = [\"read\"] mfa_methods = [\"x\"] }",
        "path \"a\" { capabilities = [\"read\"] expiration = \"2040-01-02T03:04:05Z\" }",
        "path \"a\" { capabilities = [\"list\"] pagination_limit = 10 }",
        "path \"a\" { capabilities = [\"scan\"] comment = \"why\" }",
        "name = \"zzz\"\npath \"a\" { capabilities = [\"read\"] }",
        "{\"path\": {\"kv/*\": {\"capabilities\": [\"read\"]}}}",
        "{\"path\": [{\"kv/*\": {\"capabilities\": [\"read\"]}}, {\"b\": {\"policy\": \"read\"}}]}",
    ] {
        parse_valid(text);
    }
}

#[test]
fn deprecated_policy_key_sets_capabilities() {
    let check = |body: &str, want: &str| {
        let policy = parse_valid(&format!("path \"a\" {{ {body} }}"));
        assert_eq!(policy.rules[0].capabilities.names().join(" "), want, "{body}");
    };
    check("policy = \"read\"", "list read");
    check("policy = \"write\"", "create delete list read update");
    check("policy = \"sudo\"", "create delete list read sudo update");
    check("policy = \"deny\"", "deny");
    check("policy = \"read\" capabilities = [\"sudo\"]", "list read sudo");
    check("capabilities = [\"read\", \"deny\", \"nonsense\"]", "deny");
    check("capabilities = [\"patch\", \"scan\", \"read\", \"read\"]", "patch read scan");
    check(
        "capabilities = [\"subscribe\", \"recover\", \"read\"] subscribe_event_types = [\"*\"]",
        "read recover subscribe",
    );
    check("", "");
    for capability in Capability::ALL {
        assert_eq!(Capability::parse(capability.name()), Some(capability));
    }
}

#[test]
fn parameter_constraints_must_be_objects() {
    let text = r#"path "a" { capabilities = ["read"] denied_parameters = "x" }"#;
    let error = Policy::parse("p", text).unwrap_err().to_string();
    assert!(error.contains("expected an object of lists"), "{error}");
}
