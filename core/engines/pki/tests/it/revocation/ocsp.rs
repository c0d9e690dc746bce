//! Tests of the OCSP responder. OpenSSL makes the requests and verifies the responses.

use std::task::{Context, Poll, Waker};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use sdk::testing::request;

use super::*;

/// The encodings of the errors of RFC 6960.
const MALFORMED: &[u8] = &[0x30, 3, 0x0a, 1, 1];
const TRY_LATER: &[u8] = &[0x30, 3, 0x0a, 1, 3];
const UNAUTHORIZED: &[u8] = &[0x30, 3, 0x0a, 1, 6];

async fn post(kit: &mut Kit, body: &[u8]) -> (u16, Vec<u8>) {
    let mut post = request(Operation::Update, "ocsp", Value::Null);
    post.body = Some(body.to_vec().into());
    let raw = kit.handle(&post).await.unwrap().raw.unwrap();
    assert_eq!(raw.content_type, "application/ocsp-response");
    (raw.status, raw.body.to_vec())
}

/// Writes the file `request.der`. `options` name the certificates.
fn question(issuer: &str, options: &str) -> OpenSsl {
    let openssl = OpenSsl::new();
    openssl.put("issuer.pem", issuer);
    openssl.run(&format!("ocsp -issuer issuer.pem {options} -reqout request.der"));
    openssl
}

fn by_serial(issued: &Value) -> String {
    format!("-serial 0x{}", text(issued, "serial_number").replace(':', ""))
}

/// Returns the response as text. OpenSSL verifies its signature by `signer`, and its nonce.
fn verified(kit: &Kit, openssl: &OpenSsl, signer: &str, response: (u16, Vec<u8>)) -> String {
    assert_eq!(response.0, 200);
    openssl.put("response.der", response.1);
    openssl.put("signer.pem", signer);
    let (files, time) = ("-reqin request.der -respin response.der", kit.now.as_second());
    let shown = openssl.run(&format!("ocsp {files} -VAfile signer.pem -attime {time} -resp_text"));
    assert!(shown.contains("Response verify OK") && !shown.contains("WARNING"), "{shown}");
    shown
}

fn statuses(shown: &str) -> Vec<&str> {
    shown.lines().filter_map(|line| line.trim().strip_prefix("Cert Status: ")).collect()
}

#[tokio::test]
async fn openssl_gets_the_status_of_each_certificate() {
    let (mut kit, _) = prepared().await;
    add_root(&mut kit, "p384", json!({ "key_bits": 384 })).await;
    add_root(&mut kit, "ed", json!({ "key_type": "ed25519" })).await;
    for (issuer, digest) in [("root", "-sha1"), ("p384", "-sha256"), ("ed", "-sha512")] {
        let (good, bad) = (issue(&mut kit, issuer).await, issue_revoked(&mut kit, issuer).await);
        let pem = text(&good, "issuing_ca");
        let openssl = question(&pem, &format!("{digest} {} {}", by_serial(&good), by_serial(&bad)));
        let der = openssl.get("request.der");
        let by_get = raw(&mut kit, &format!("ocsp/{}", BASE64_STANDARD.encode(&der))).await;
        for response in [post(&mut kit, &der).await, by_get] {
            let shown = verified(&kit, &openssl, &pem, response);
            assert_eq!(statuses(&shown), ["good", "revoked"], "{issuer}");
            assert!(shown.contains("Next Update"));
        }
    }
}

#[tokio::test]
async fn no_issuer_vouches_for_the_certificate_of_another() {
    let (mut kit, root) = prepared().await;
    add_root(&mut kit, "other", json!({})).await;
    let (own, of_other) = (issue(&mut kit, "root").await, issue_revoked(&mut kit, "other").await);
    let foreign = prepared().await.1;
    for (issuer, issued) in [(&foreign, &own), (&root, &of_other)] {
        let openssl = question(issuer, &by_serial(issued));
        let response = post(&mut kit, &openssl.get("request.der")).await;
        assert_eq!(statuses(&verified(&kit, &openssl, &root, response)), ["unknown"]);
    }
}

#[tokio::test]
async fn settings_and_usages_restrict_ocsp() {
    let (mut kit, root) = prepared().await;
    let openssl = question(&root, &by_serial(&issue_revoked(&mut kit, "root").await));
    let der = openssl.get("request.der");
    kit.write("config/crl", json!({ "ocsp_disable": true })).await.unwrap();
    assert_eq!(post(&mut kit, &der).await, (401, UNAUTHORIZED.to_vec()));
    let settings = json!({ "ocsp_disable": false, "ocsp_expiry": 0, "disable": true });
    kit.write("config/crl", settings).await.unwrap();
    let response = post(&mut kit, &der).await;
    let shown = verified(&kit, &openssl, &root, response);
    assert!(statuses(&shown) == ["revoked"] && !shown.contains("Next Update"), "{shown}");
    kit.send(Operation::Patch, "issuer/root", json!({ "usage": "crl-signing" })).await.unwrap();
    assert_eq!(post(&mut kit, &der).await, (401, UNAUTHORIZED.to_vec()));
}

#[tokio::test]
async fn a_damaged_ocsp_request_never_causes_an_error_of_the_server() {
    let (mut kit, root) = prepared().await;
    let der = question(&root, "-serial 1").get("request.der");
    let malformed = (400, MALFORMED.to_vec());
    assert_eq!(raw(&mut kit, "ocsp/zz").await, malformed);
    let too_many = question(&root, &["-serial 1"; 9].join(" ")).get("request.der");
    assert_eq!(post(&mut kit, &too_many).await, malformed);
    for position in 0..der.len() {
        assert_eq!(post(&mut kit, &der[..position]).await, malformed);
        let mut changed = der.clone();
        changed[position] ^= 0x81;
        assert!(matches!(post(&mut kit, &changed).await.0, 200 | 400), "byte {position}");
    }
}

#[tokio::test]
async fn each_issuer_reports_its_own_certificate_with_a_common_serial_number() {
    let (mut kit, _) = prepared().await;
    let foreign = add_root(&mut crate::support::mount(), "foreign", json!({ "ttl": "2h" })).await;
    let mut roots = Vec::new();
    for number in 0..9 {
        let name = format!("ca{number}");
        let root = add_root(&mut kit, &name, json!({})).await;
        let crossed = cross_sign(&mut kit, &name, &foreign).await;
        match kit.write("revoke", crossed).await {
            refused if number == 8 => assert_refused(refused, "8 other certificates"),
            revoked => assert_eq!(revoked.unwrap()["state"], "revoked"),
        }
        roots.push((name, text(&root, "certificate")));
    }
    for (name, pem) in [&roots[0], &roots[7]] {
        let openssl = question(pem, &by_serial(&foreign));
        let response = post(&mut kit, &openssl.get("request.der")).await;
        assert_eq!(statuses(&verified(&kit, &openssl, pem, response)), ["revoked"]);
        assert_eq!(listed(&mut kit, name).await, serials_of([&foreign]));
    }
    pass(&mut kit, 100);
    kit.write("tidy", json!({ "tidy_revoked_certs": true })).await.unwrap();
    kit.work().await.unwrap();
    assert!(kit.storage.keys().iter().all(|key| !key.contains("crl/entries/")));
}

#[test]
fn only_32_ocsp_requests_wait_for_a_slow_signature() {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let mut kit = crate::support::mount();
        let root = add_root(&mut kit, "p384", json!({ "key_bits": 384 })).await;
        let der = question(&text(&root, "certificate"), "-serial 1").get("request.der");
        // No signature ends while this task has the only thread for slow work.
        let (release, released) = std::sync::mpsc::channel::<()>();
        let blocker = tokio::task::spawn_blocking(move || released.recv());
        let ask = async || {
            let mut client = Kit::new(std::sync::Arc::clone(&kit.backend));
            client.storage = kit.storage.fork();
            post(&mut client, &der).await
        };
        let mut context = Context::from_waker(Waker::noop());
        let mut requests: Vec<_> = (0..33).map(|_| Box::pin(ask())).collect();
        let mut results: Vec<_> =
            requests.iter_mut().map(|it| it.as_mut().poll(&mut context)).collect();
        drop((requests, release));
        assert_eq!(results.pop(), Some(Poll::Ready((503, TRY_LATER.to_vec()))));
        assert!(results.iter().all(Poll::is_pending));
        blocker.await.unwrap().unwrap_err();
        assert_eq!(ask().await.0, 200);
    });
}
