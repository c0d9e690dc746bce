//! Tests of valid, malformed and too complex JSON bodies.

use config::RequestLimits;
use serde_json::json;

use super::{copy_bytes_max, object};

const JSON_DEPTH_MAX: usize = 100;
const TARGET: &str = "map[string]interface {}";

fn accepted(body: &str, want: serde_json::Value) {
    let got = object(body.as_bytes(), &RequestLimits::DEFAULT, TARGET);
    assert_eq!(serde_json::Value::Object(got.unwrap()), want, "{body}");
}

fn refused(body: impl AsRef<[u8]>, want: &str) {
    let body = body.as_ref();
    let got = object(body, &RequestLimits::DEFAULT, TARGET).unwrap_err();
    let want = format!("failed to decode JSON input: {want}");
    assert_eq!(got.public, want, "{}", String::from_utf8_lossy(body));
}

fn too_complex(body: &str, limits: RequestLimits, want: &str) {
    let got = object(body.as_bytes(), &limits, TARGET).unwrap_err();
    assert_eq!(
        got.public,
        format!("refused JSON input due to high complexity: exceeded maximum {want}")
    );
}

#[test]
fn the_limits_of_vault_apply() {
    let body = r#"{"long name": ["a\nc", [1], 2], "b": {}}"#;
    type Limit = fn(&mut RequestLimits) -> &mut u64;
    let cases: [(Limit, u64, &str); 5] = [
        (|it| &mut it.max_json_depth, 3, "nesting depth"),
        (|it| &mut it.max_json_string_value_length, 3, "max_json_string_value_length"),
        (|it| &mut it.max_json_object_entry_count, 2, "max_json_object_entry_count"),
        (|it| &mut it.max_json_array_element_count, 3, "max_json_array_element_count"),
        (|it| &mut it.max_json_token, 13, "max_json_token"),
    ];
    for (limit, needed, name) in cases {
        let mut limits = RequestLimits::DEFAULT;
        *limit(&mut limits) = needed;
        object(body.as_bytes(), &limits, TARGET).unwrap();

        *limit(&mut limits) = needed - 1;
        let error = object(body.as_bytes(), &limits, TARGET).unwrap_err();
        assert!(error.public.contains(name), "{}", error.public);
    }
}

#[test]
fn json_objects_are_parsed() {
    accepted("", json!({}));
    accepted(" \n", json!({}));
    accepted("null", json!({}));
    accepted("{}", json!({}));
    accepted("\u{feff}{}", json!({}));
    accepted(r#"{"a":2,"a":2}"#, json!({"a": 2}));
    accepted(
        r#" {"a":{"b":[1,"2",null,true,{"c":"\"}"}]}} "#,
        json!({"a": {"b": [1, "2", null, true, {"c": "\"}"}]}}),
    );
}

#[test]
fn numbers_keep_their_digits() {
    let got = object(br#"{"a":12345678901234567890123,"b":1.50}"#, &RequestLimits::DEFAULT, TARGET);
    let got = serde_json::to_string(&got.unwrap()).unwrap();
    assert_eq!(got, r#"{"a":12345678901234567890123,"b":1.50}"#);
}

#[test]
fn syntax_errors_have_the_texts_of_openbao() {
    refused("{", "unexpected EOF");
    refused(r#"{"a"#, "unexpected EOF");
    refused(r#"{"a\"#, "unexpected EOF");
    refused(r#"{"a":"#, "unexpected EOF");
    refused("{bad", "invalid character 'b'");
    refused(r#"{"a":1,b"#, "invalid character 'b' looking for beginning of object key string");
    refused(r#"{"a" 1}"#, "invalid character '1' after object key");
    refused(r#"{"a":1 "b"}"#, "invalid character '\"' after object key:value pair");
    refused(r#"{"a":[1 2]}"#, "invalid character '2' after array element");
    refused(r#"{"a":NaN}"#, "invalid character 'N' looking for beginning of value");
    refused(r#"{"a":1} x"#, "invalid character 'x' looking for beginning of value");
    refused(b"\x1f", "invalid character '\\x1f' looking for beginning of value");
    refused("[1]", "json: cannot unmarshal array into Go value of type map[string]interface {}");
    refused("\"x\"", "json: cannot unmarshal string into Go value of type map[string]interface {}");
    refused("5", "json: cannot unmarshal number into Go value of type map[string]interface {}");
    refused(r#"{"a":tru}"#, "invalid value at line 1 column 9");
    refused(b"{\"a\":\"\xff\"}", "line 1 is not valid UTF-8 text; save the file as UTF-8");
}

#[test]
fn bodies_over_a_limit_are_rejected() {
    let deep = |n: usize| format!("{{\"a\":{}{}}}", "[".repeat(n - 1), "]".repeat(n - 1));
    assert!(object(deep(JSON_DEPTH_MAX).as_bytes(), &RequestLimits::DEFAULT, TARGET).is_ok());
    too_complex(
        &deep(JSON_DEPTH_MAX + 1),
        RequestLimits::DEFAULT,
        "nesting depth; the limit is 100",
    );
    let few = RequestLimits { max_request_json_strings: 6, ..RequestLimits::DEFAULT };
    let body = |n: usize| {
        let members: Vec<_> = (0..n).map(|i| format!("\"a{i}\":\"b\"")).collect();
        format!("{{{}}}", members.join(","))
    };
    assert!(object(body(3).as_bytes(), &few, TARGET).is_ok());
    too_complex(&body(4), few, "number of strings; max_request_json_strings of the listener is 6");
    let small = RequestLimits { max_request_json_memory: 2000, ..RequestLimits::DEFAULT };
    assert!(object(br#"{"a":"b"}"#, &small, TARGET).is_ok());
    let memory = "estimated memory limits; max_request_json_memory of the listener is 2000 bytes";
    too_complex(&format!("{{\"a\":\"{}\"}}", "x".repeat(3000)), small, memory);
    let many = format!("{{\"a\":[{}0]}}", "0,".repeat(100));
    too_complex(&many, small, memory);
}

#[test]
fn the_reservation_matches_the_largest_copy_of_a_body() {
    let text = "€".repeat(1000);
    let utf16: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let malformed = [0xff; 1000];

    assert_eq!(copy_bytes_max(text.as_bytes()), 0);
    assert!((text.len()..text.len() + 10).contains(&copy_bytes_max(&utf16)));
    assert_eq!(copy_bytes_max(&malformed), String::from_utf8_lossy(&malformed).len());
}
