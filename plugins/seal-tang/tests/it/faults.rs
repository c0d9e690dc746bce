//! Tests of outages, and of responses that do not come from the pinned Tang server.

use std::{fmt::Debug, time::Duration};

use p521::ecdsa::{Signature, SigningKey, signature::Signer};
use plugin_api::{Error, ErrorKind, Op, Result};
use serde_json::{Value, json};
use testkit::{
    reverse_proxy::{ReverseProxy, replies},
    tang::Tang,
};

use crate::support::{
    advertisement, answering, decode, encode, header, op, open, private_key, provider, stub,
    unwrap, wrap,
};

/// Checks that the server would retry the call, and would not take the error for a lost key.
#[track_caller]
fn assert_outage<T: Debug>(result: Result<T>, text: &str) -> Error {
    let error = result.unwrap_err();
    assert!(error.retryable && error.message.contains(text), "{error:?}");
    error
}

/// Returns the keys in the payload of the server's advertisement.
fn advertised_keys(tang: &Tang) -> Vec<Value> {
    let payload = decode(advertisement(tang)["payload"].as_str().unwrap());
    serde_json::from_slice::<Value>(&payload).unwrap()["keys"].as_array().unwrap().clone()
}

/// Returns an advertisement of these keys, signed with the signing key of `tang`.
fn signed_by(tang: &Tang, keys: &[Value]) -> Value {
    let private = decode(private_key(tang, &tang.thumbprint())["d"].as_str().unwrap());
    let protected = encode(r#"{"alg":"ES512"}"#);
    let payload = encode(json!({ "keys": keys }).to_string());

    let signed = format!("{protected}.{payload}");
    let signature: Signature = SigningKey::from_slice(&private).unwrap().sign(signed.as_bytes());
    json!({ "protected": protected, "payload": payload, "signature": encode(signature.to_bytes()) })
}

#[tokio::test]
async fn calls_fail_during_an_outage_and_work_after_it() {
    let tang = Tang::start();
    let seal = open(&tang.url(), &tang.thumbprint()).await;
    let blob = wrap(&seal).await.unwrap();

    tang.stop();
    assert_outage(wrap(&seal).await, &tang.address());
    assert!(!assert_outage(unwrap(&seal, &blob).await, &tang.address()).maybe_applied);
    assert_outage(provider().thumbprints(&tang.url()).await, &tang.address());

    tang.resume();
    unwrap(&seal, &blob).await.unwrap();
}

#[tokio::test]
async fn a_silent_server_fails_at_the_deadline() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let seal = open(&format!("http://{}", listener.local_addr().unwrap()), &encode([0; 32])).await;

    let status = seal.status(Op::within(Duration::from_millis(50))).await;
    assert_eq!(assert_outage(status, "deadline").kind, ErrorKind::Timeout);
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    let tang = Tang::start();
    let proxy = ReverseProxy::start(&tang.address());
    let seal = open(&proxy.url(), &tang.thumbprint()).await;
    let blob = wrap(&seal).await.unwrap();

    for reply in replies() {
        proxy.answer(reply);
        assert_outage(seal.status(op()).await, "is not from");
        assert_outage(wrap(&seal).await, "is not from");
        assert_outage(provider().thumbprints(&proxy.url()).await, "is not from");
        assert!(assert_outage(unwrap(&seal, &blob).await, "is not from").maybe_applied);
    }

    proxy.forward();
    unwrap(&seal, &blob).await.unwrap();
}

#[tokio::test]
async fn an_empty_404_counts_only_if_tang_answers_the_same_endpoint() {
    let tang = Tang::start();
    let (thumbprint, real) = (tang.thumbprint(), advertisement(&tang).to_string());
    let blob = wrap(&open(&tang.url(), &thumbprint).await).await.unwrap();

    // This proxy has a route only for the advertisement.
    let body = real.clone();
    let url = stub(
        move |path, _| if path == "/adv" { (200, body.clone()) } else { (404, String::new()) },
    );
    let seal = open(&url, &thumbprint).await;
    assert_outage(wrap(&seal).await, "is not from");
    assert_outage(unwrap(&seal, &blob).await, "is not from");

    // Behind this proxy, Tang is back after the first request.
    let mut first = Some((404, String::new()));
    let url = stub(move |_, _| first.take().unwrap_or_else(|| (200, real.clone())));
    assert_eq!(wrap(&open(&url, &thumbprint).await).await.unwrap().key_id, blob.key_id);
}

#[tokio::test]
async fn a_forged_advertisement_wraps_nothing() {
    let (tang, forger) = (Tang::start(), Tang::start());
    let thumbprint = tang.thumbprint();
    let (real_keys, forged_keys) = (advertised_keys(&tang), advertised_keys(&forger));
    let wrap_with = async |jws: Value| wrap(&open(&answering(jws), &thumbprint).await).await;

    let mut swapped = advertisement(&tang);
    swapped["payload"] = advertisement(&forger)["payload"].clone();
    let mut unsigned = advertisement(&tang);
    unsigned["protected"] = json!(encode(r#"{"alg":"none"}"#));
    unsigned["signature"] = json!("");
    let mut zeros = advertisement(&tang);
    zeros["signature"] = json!(encode([0; 132]));
    let names_the_pinned_key = signed_by(&forger, &[real_keys.clone(), forged_keys].concat());

    for jws in [advertisement(&forger), swapped.clone(), unsigned, zeros, names_the_pinned_key] {
        assert_outage(wrap_with(jws).await, "is not signed by the key of \"thumbprint\"");
    }
    assert_outage(provider().thumbprints(&answering(swapped)).await, "is not signed");

    wrap_with(signed_by(&tang, &real_keys)).await.unwrap();
}

#[tokio::test]
async fn points_off_the_curve_and_wrong_points_are_rejected() {
    let tang = Tang::start();
    let thumbprint = tang.thumbprint();
    let blob = wrap(&open(&tang.url(), &thumbprint).await).await.unwrap();
    let at = async |response: Value| open(&answering(response), &thumbprint).await;

    // Some encodings use two zeros for the point at infinity.
    for coordinate in [encode([1; 66]), encode([0; 66])] {
        let point = json!({
            "kty": "EC", "crv": "P-521", "x": coordinate, "y": coordinate, "key_ops": ["deriveKey"],
        });
        assert_outage(unwrap(&at(point.clone()).await, &blob).await, "is not from");
        let seal = at(signed_by(&tang, &[point])).await;
        assert_outage(wrap(&seal).await, "no valid P-521 exchange key");
    }

    let error = unwrap(&at(header(&blob)["epk"].clone()).await, &blob).await.unwrap_err();
    assert!(error.kind == ErrorKind::Corrupt && error.message.contains("does not decrypt"));
}

#[tokio::test]
async fn a_response_has_a_size_limit() {
    let tang = Tang::start();
    let (thumbprint, real) = (tang.thumbprint(), advertisement(&tang).to_string());
    let blob = wrap(&open(&tang.url(), &thumbprint).await).await.unwrap();
    let padded = |length: usize| answering(format!("{real}{}", " ".repeat(length - real.len())));

    wrap(&open(&padded(65_536), &thumbprint).await).await.unwrap();

    let seal = open(&padded(65_537), &thumbprint).await;
    assert_outage(wrap(&seal).await, "more than 65536 bytes");
    assert_outage(unwrap(&seal, &blob).await, "more than 65536 bytes");
}
