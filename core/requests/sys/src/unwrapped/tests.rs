//! Tests of parsing the stored response of a wrapping token.

use serde_json::json;

use super::*;

fn parse(value: &Value) -> Response {
    response(&Secret::new(value.to_string()))
}

#[test]
fn data_lease_and_warnings() {
    let response = parse(&json!({
        "request_id": "r", "lease_id": "db/creds/x/1", "renewable": true, "lease_duration": 60,
        "data": {"n": 1, "v": "x"}, "wrap_info": null, "warnings": ["w"], "auth": null,
    }));
    assert_eq!(Value::from(response.data.unwrap()), json!({"n": 1, "v": "x"}));
    let lease = response.lease.unwrap();
    assert_eq!((lease.ttl.as_secs(), lease.renewable), (60, true));
    assert_eq!((response.lease_id.as_str(), response.warnings.body().len()), ("db/creds/x/1", 1));
    assert!(!response.top_level_data && response.auth.is_none());
}

#[test]
fn numbers_keep_their_digits() {
    let body = r#"{"lease_duration":0,"data":{"n":12345678901234567890123.10}}"#;
    let response = response(&Secret::new(body.to_owned()));
    let data = Value::from(response.data.unwrap());
    assert_eq!(data.to_string(), r#"{"n":12345678901234567890123.10}"#);
    assert!(response.lease.is_none());
}

#[test]
fn tokens_and_top_level_data_are_restored() {
    let mirrored = parse(&json!({"sys/": {}, "lease_duration": 0, "data": {"sys/": {}}}));
    assert!(mirrored.top_level_data);
    let auth = parse(&json!({"lease_duration": 0, "data": null, "auth": {
        "client_token": "s.x", "accessor": "a", "policies": ["default"], "token_policies": ["default"],
        "metadata": {"k": "v"}, "lease_duration": 5, "renewable": true, "entity_id": "",
        "token_type": "batch", "orphan": true, "num_uses": 2,
    }})).auth.unwrap();
    assert_eq!(auth.client_token.expose(), "s.x");
    assert_eq!((auth.ttl.as_secs(), auth.num_uses, auth.orphan), (5, 2, true));
    assert_eq!(auth.token_type, TokenType::Batch);
    assert_eq!(auth.metadata.unwrap()["k"], "v");
}

#[test]
fn only_the_top_level_describes_a_raw_response() {
    let stored = json!({
        "http_status_code": 201, "http_content_type": "a/b", "http_raw_body": "/wA=",
        "lease_duration": 0,
    });
    let raw = parse(&stored).raw.unwrap();
    assert_eq!((raw.status, raw.content_type.as_str()), (201, "a/b"));
    assert_eq!(raw.body.to_vec(), [255_u8, 0]);
    assert!(parse(&json!({"lease_duration": 0, "data": stored})).raw.is_none());
}

#[test]
fn other_texts_are_returned_unchanged() {
    for body in ["[1]", "plain", r#"{"a":1}"#] {
        let response = response(&Secret::new(body.to_owned()));
        assert_eq!(response.raw.unwrap().body, body);
    }
}
