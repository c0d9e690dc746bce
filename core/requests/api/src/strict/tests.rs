//! Tests of the typed bodies of `sys/init` and `sys/unseal`.

use config::RequestLimits;

use super::{Body, bootstrap_key, init, join, unseal};

fn of(bytes: &[u8]) -> Body<'_> {
    Body { bytes, limits: RequestLimits::DEFAULT, ignored: &[] }
}

fn refused(body: &str, want: &str) {
    let got = init(of(body.as_bytes())).unwrap_err();
    assert_eq!(got.public, format!("failed to decode JSON input: json: cannot unmarshal {want}"));
}

#[test]
fn bodies_of_init() {
    let got = init(of(b"")).unwrap();
    assert_eq!((got.secret_shares, got.pgp_keys.len()), (None, 0));
    let body = br#"{"Secret_Shares":5,"secret_threshold":3,"unknown":{},"pgp_keys":null}"#;
    let got = init(of(body)).unwrap();
    assert_eq!((got.secret_shares, got.secret_threshold), (Some(5), Some(3)));
    let field = |what: &str, name: &str, kind: &str| {
        format!("{what} into Go struct field InitRequest.{name} of type {kind}")
    };
    refused(r#"{"secret_shares":"5"}"#, &field("string", "secret_shares", "int"));
    refused(r#"{"secret_shares":1.5}"#, &field("number 1.5", "secret_shares", "int"));
    refused(r#"{"pgp_keys":"x"}"#, &field("string", "pgp_keys", "[]string"));
    refused(r#"{"pgp_keys":[1]}"#, &field("number", "pgp_keys", "string"));
    refused(r#"{"root_token_pgp_key":1}"#, &field("number", "root_token_pgp_key", "string"));
    refused("[]", "array into Go value of type http.InitRequest");
}

#[test]
fn bodies_of_unseal() {
    let got = unseal(of(br#"{"key":"ab","reset":true}"#)).unwrap();
    assert_eq!((got.key.as_str(), got.reset, got.migrate), ("ab", true, false));
    let got = unseal(of(br#"{"key":5}"#)).unwrap_err();
    assert!(got.public.ends_with("number into Go struct field UnsealRequest.key of type string"));
    let got = unseal(of(br#"{"reset":"true"}"#)).unwrap_err();
    assert!(got.public.ends_with("string into Go struct field UnsealRequest.reset of type bool"));
}

#[test]
fn an_unknown_member_is_rejected() {
    let errors = [
        (init(of(br#"{"pgp_key":["a"]}"#)).err(), r#""pgp_key"; did you mean "pgp_keys"?"#),
        (unseal(of(br#"{"migrat":false}"#)).err(), r#""migrat"; did you mean "migrate"?"#),
        (join(of(br#"{"nonvoter":true}"#)).err(), r#""nonvoter"; did you mean "non_voter"?"#),
        (
            bootstrap_key(of(br#"{"force":0}"#)).err(),
            r#""force"; the command path-help lists the parameters of this endpoint"#,
        ),
    ];
    for (error, want) in errors {
        assert_eq!(error.unwrap().public, format!("unknown parameter {want}"));
    }

    assert!(init(of(br#"{"stored_shares":1,"requestOptions":{"a":1}}"#)).is_ok());
    let ignored = ["trace".to_owned()];
    assert!(unseal(Body { ignored: &ignored, ..of(br#"{"trace":1}"#) }).is_ok());
}
