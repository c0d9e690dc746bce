//! Tests of the exact bytes of responses.

use std::time::Duration;

use crypto::Secret;
use http::StatusCode;
use logical::{
    Auth, Data, LeaseTerms, Operation, Outcome, Raw, Reason, Response, TokenType, Warning,
    Warnings, WrapInfo,
};
use serde_json::{Value, json};

use super::RequestInfo;
use crate::{json_writer::errors, response::HttpResponse};

const ENVELOPE: &str = r#""request_id":"ID","lease_id":"","renewable":false,"lease_duration":0"#;

fn check(response: Response, operation: Operation, status: u16, body: &str) {
    let got = encode(response, "ID", operation);
    assert_eq!(got.status, StatusCode::from_u16(status).unwrap());
    assert_eq!(String::from_utf8_lossy(&got.body), body);
}

fn encode(response: Response, id: &str, operation: Operation) -> HttpResponse {
    super::response(response, &RequestInfo { id: id.to_owned(), operation })
}

fn object(value: Value) -> Data {
    value.as_object().unwrap().clone()
}

#[test]
fn envelope_members_have_a_fixed_order() {
    let data = object(json!({"b": 1, "a": "<&>\u{2028}é\"\n"}));
    let tail = r#""wrap_info":null,"warnings":null,"auth":null}"#;
    check(
        Response::data(data),
        Operation::Read,
        200,
        &format!(
            "{{{ENVELOPE},\"data\":{{\"a\":\"\\u003c\\u0026\\u003e\\u2028é\\\"\\n\",\"b\":1}},{tail}\n"
        ),
    );
    check(
        Response::data(object(json!({"term": 1}))).with_top_level_data(),
        Operation::Read,
        200,
        &format!("{{\"term\":1,{ENVELOPE},\"data\":{{\"term\":1}},{tail}\n"),
    );
    check(
        with_warning(Response::none()),
        Operation::Update,
        200,
        &format!(
            "{{{ENVELOPE},\"data\":null,\"wrap_info\":null,\"warnings\":[\"w\"],\"auth\":null}}\n"
        ),
    );
}

#[test]
fn older_endpoints_of_key_holders_have_no_envelope() {
    let data = Response::data(object(json!({"started": false, "nonce": ""})));
    let response = Response { only_data: true, ..data };
    check(response, Operation::Read, 200, "{\"nonce\":\"\",\"started\":false}\n");
}

#[test]
fn numbers_keep_their_text() {
    let data: Data = serde_json::from_str(r#"{"a":12345678901234567890123,"b":1.50}"#).unwrap();
    let got = encode(Response::data(data), "ID", Operation::Read);
    let body = String::from_utf8_lossy(&got.body).into_owned();
    assert!(body.contains(r#""data":{"a":12345678901234567890123,"b":1.50}"#), "{body}");
}

#[test]
fn encoded_data_gives_the_same_bytes_as_its_members() {
    let data = object(json!({"<": ["<&>\u{2028}\u{2029}€\\<\"\n", 1], "b": {"c": null}}));
    let text = serde_json::value::to_raw_value(&data).unwrap();
    for (top_level_data, only_data) in [(false, false), (true, false), (false, true)] {
        let empty = Response { top_level_data, only_data, ..Response::none() };
        let members = Response { data: Some(data.clone()), ..empty.clone() };
        let want = encode(members, "ID", Operation::Read).body;
        let encoded = Response { encoded_data: Some(text.clone().into()), ..empty };
        check(encoded, Operation::Read, 200, str::from_utf8(&want).unwrap());
    }
}

#[test]
fn lease_fields() {
    let lease =
        LeaseTerms { ttl: Duration::from_secs(60), renewable: true, ..LeaseTerms::default() };
    let response =
        Response { lease: Some(lease), lease_id: "kv/x".to_owned(), ..Response::data(Data::new()) };
    check(
        response,
        Operation::Read,
        200,
        "{\"request_id\":\"ID\",\"lease_id\":\"kv/x\",\"renewable\":true,\"lease_duration\":60,\
         \"data\":{},\"wrap_info\":null,\"warnings\":null,\"auth\":null}\n",
    );
}

#[test]
fn wrapped_response_has_no_request_id() {
    let info = WrapInfo {
        token: Secret::new("s.t".to_owned()),
        accessor: "acc".to_owned(),
        ttl: Duration::from_secs(60),
        creation_time: "2026-01-02T03:04:05.6Z".parse().unwrap(),
        creation_path: "kv/a".to_owned(),
        wrapped_accessor: String::new(),
    };
    check(
        Response { wrap_info: Some(Box::new(info)), top_level_data: true, ..Response::none() },
        Operation::List,
        200,
        "{\"request_id\":\"\",\"lease_id\":\"\",\"renewable\":false,\"lease_duration\":0,\
         \"data\":null,\"wrap_info\":{\"token\":\"s.t\",\"accessor\":\"acc\",\"ttl\":60,\
         \"creation_time\":\"2026-01-02T03:04:05.6Z\",\"creation_path\":\"kv/a\"},\
         \"warnings\":null,\"auth\":null}\n",
    );
}

#[test]
fn auth_fields() {
    let auth = Auth {
        client_token: Secret::new("s.t".to_owned()),
        accessor: "acc".to_owned(),
        token_policies: vec!["default".to_owned()],
        identity_policies: [].into(),
        entity_only_refuses: false,
        metadata: None,
        ttl: Duration::from_secs(3600),
        renewable: true,
        entity_id: String::new(),
        token_type: TokenType::Service,
        orphan: false,
        num_uses: 0,
        display_name: "not shown".to_owned(),
    };
    let got =
        encode(Response { auth: Some(Box::new(auth)), ..Response::none() }, "", Operation::Update);
    let want = "\"auth\":{\"client_token\":\"s.t\",\"accessor\":\"acc\",\"policies\":[\"default\"],\
                \"token_policies\":[\"default\"],\"metadata\":null,\"lease_duration\":3600,\
                \"renewable\":true,\"entity_id\":\"\",\"token_type\":\"service\",\"orphan\":false,\
                \"mfa_requirement\":null,\"num_uses\":0}}\n";
    assert!(String::from_utf8_lossy(&got.body).ends_with(want));
}

#[test]
fn status_of_empty_responses() {
    let nothing = "{\"errors\":[]}\n";
    let empty = format!(
        "{{{ENVELOPE},\"data\":{{}},\"wrap_info\":null,\"warnings\":null,\"auth\":null}}\n"
    );
    for operation in [Operation::Read, Operation::List, Operation::Help, Operation::Header] {
        check(Response::none(), operation, 404, nothing);
    }
    for operation in [Operation::Update, Operation::Create, Operation::Patch, Operation::Delete] {
        check(Response::none(), operation, 204, "");
    }
    check(Response::keys(Vec::new()), Operation::List, 404, nothing);
    check(Response::keys(Vec::new()), Operation::Scan, 200, &empty);
    check(Response::data(Data::new()), Operation::Read, 200, &empty);
    check(Response::none().with_outcome(Outcome::NotFound), Operation::Patch, 404, nothing);
    check(
        Response::data(Data::new()).with_outcome(Outcome::NotFound),
        Operation::Read,
        404,
        empty.trim_end(),
    );
    check(
        Response::data(Data::new()).with_outcome(Outcome::Accepted),
        Operation::Update,
        202,
        empty.trim_end(),
    );
}

#[test]
fn unwrapped_response_has_no_final_newline() {
    let response = Response { unwrapped: true, ..Response::data(object(json!({"k": 1}))) };
    assert!(encode(response, "", Operation::Update).body.ends_with(b"}"));
    let wrap_info = WrapInfo {
        token: Secret::new("s.t".to_owned()),
        accessor: String::new(),
        ttl: Duration::from_secs(60),
        creation_time: "2026-01-02T03:04:05Z".parse().unwrap(),
        creation_path: "sys/wrapping/unwrap".to_owned(),
        wrapped_accessor: String::new(),
    };
    let wrapped = Response { wrap_info: Some(Box::new(wrap_info)), ..Response::none() };
    assert!(encode(wrapped, "", Operation::Update).body.ends_with(b"}\n"));
}

#[test]
fn raw_responses() {
    let raw = |status, content_type: &str| Raw {
        status,
        content_type: content_type.to_owned(),
        body: "x".into(),
    };
    let shown = |raw| {
        encode(Response { raw: Some(Box::new(raw)), ..Response::none() }, "", Operation::Read)
    };
    let got = shown(raw(404, "text/plain"));
    assert_eq!((got.status.as_u16(), &got.body[..]), (404, &b"x"[..]));
    assert_eq!(got.content_type.unwrap(), "text/plain");
    assert_eq!(shown(raw(204, "")).content_type, None);
    for impossible in [0, 99, 100, 1000] {
        assert_eq!(shown(raw(impossible, "")).status.as_u16(), 500);
    }
}

#[test]
fn error_bodies() {
    assert_eq!(errors(""), "{\"errors\":[]}\n");
    assert_eq!(errors("a\n\t<b>"), "{\"errors\":[\"a\\n\\t\\u003cb\\u003e\"]}\n");
}

#[test]
fn encoded_data_has_the_same_envelope_as_parsed_data() {
    let data = serde_json::value::to_raw_value(&json!({"a": "€<\u{2028}"})).unwrap();
    let (encoded_data, mount_type) = (Some(data.into()), Some("kv".into()));
    let plain = Response { encoded_data, mount_type, ..Response::none() };
    let lease = Some(LeaseTerms { renewable: true, ..LeaseTerms::default() });
    for encoded in [
        Response { lease, ..plain.clone() },
        Response { lease_id: "a".to_owned(), ..plain.clone() },
        Response { only_data: true, ..plain.clone() },
        plain.clone().with_top_level_data(),
        with_warning(plain.clone()),
        plain,
    ] {
        let mut parsed = encoded.clone();
        parsed.decode().unwrap();
        let [got, want] = [encoded, parsed].map(|it| encode(it, "\"ID", Operation::Read).body);
        assert_eq!(got, want);
    }
}

#[test]
fn a_large_body_needs_little_more_memory_than_its_length() {
    let response = Response::data(object(json!({"value": "x".repeat(1 << 20)})));
    let info = RequestInfo { id: "ID".to_owned(), operation: Operation::Read };
    let body = super::envelope(&response, &info);
    assert!(body.capacity() <= body.len() + super::SPARE_BYTES_MAX, "{}", body.capacity());
}

fn with_warning(mut response: Response) -> Response {
    response.warn(Warning::in_body("w"));
    response
}

#[test]
fn a_warning_is_in_the_header_until_the_response_has_a_body() {
    let info = RequestInfo { id: String::new(), operation: Operation::Update };
    let header = |sent: &HttpResponse, name: &str| {
        sent.headers.iter().find(|it| it.0 == name).map(|it| it.1.to_str().unwrap().to_owned())
    };

    let mut warned = Response::none();
    warned.warn_all(["one", "two\n"]);
    let sent = super::response(warned.clone(), &info);
    assert_eq!(sent.status, 204);
    assert_eq!(header(&sent, "x-strongroom-warning").unwrap(), "one. two\\n");

    warned.warn(Warning::in_body("three").with_reason(Reason::MfaRequired));
    warned.warn("four");
    assert_eq!(warned.warnings.body(), ["three", "four"]);
    let sent = super::response(warned, &info);
    assert_eq!(sent.status, 200);
    assert_eq!(header(&sent, "x-strongroom-warning").unwrap(), "one. two\\n");
    assert_eq!(header(&sent, "x-strongroom-warning-codes").unwrap(), "mfa_required,other");
}

#[test]
fn the_headers_of_many_warnings_stay_small() {
    let mut warned = Response::none();
    warned.warn_all(["a warning"; 1000]);
    warned.warn_all(["a warning"; 1000].map(Warning::in_body));

    assert_eq!(warned.warnings.header().unwrap().len(), 1503);
    assert_eq!(warned.warnings.codes(), None);
}

#[test]
fn a_received_warning_is_recognized_by_its_text_only_without_codes() {
    let codes = |sent| {
        let text = "Endpoint ignored these unrecognized parameters: [a]".to_owned();
        Warnings::received(vec![text], sent, None).codes().unwrap()
    };

    assert_eq!(codes(None), "ignored_parameters");
    assert_eq!(codes(Some("of_a_later_release")), "other");
}
