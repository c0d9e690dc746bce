//! Tests of the HTTP client in the Rust seal template, with a KMS that misbehaves.

#[path = "../../../../core/program/plugin-tools/templates/rust/http/native.rs"]
mod template;

use std::{fs, process::Command, time::Duration};

use conformance::free_port;
use plugin_api::{Error, ErrorKind, Op};
use testkit::build;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy, sink},
    net::TcpListener,
    task::block_in_place,
};

use self::template::{Client, Method, Response};
use crate::plugin::projects::{CommandOutput, Lang, Projects};

/// A response whose body lacks its end.
const UNFINISHED: &str = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{";

/// Starts a server that sends `response` on each connection, and returns its URL. With `hangs`, the
/// server then keeps the connection open.
async fn serve(response: String, hangs: bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let response = response.clone();
            tokio::spawn(async move {
                stream.read_u8().await?;
                stream.write_all(response.as_bytes()).await?;
                if !hangs {
                    stream.shutdown().await?;
                }
                copy(&mut stream, &mut sink()).await
            });
        }
    });
    url
}

/// Returns a complete response. `head` is its status, and may have further header lines.
fn response(head: &str, body: &str) -> String {
    format!("HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

async fn post(url: &str, time: Duration) -> Result<Response, Error> {
    let url = format!("{url}/?canary");
    let (client, headers) = (Client::new()?, [("x-token", "canary")]);
    client.request(Op::within(time), Method::Post, &url, &headers, b"canary").await
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let other = serve(response("200 OK", "other"), false).await;
    let url = serve(response(&format!("307 Moved\r\nlocation: {other}"), "moved"), false).await;
    let op = Op::within(Duration::from_secs(30));

    let answer = Client::new().unwrap().request(op, Method::Get, &url, &[], b"").await.unwrap();

    assert_eq!((answer.status, answer.body.as_slice()), (307, &b"moved"[..]));
}

#[tokio::test]
async fn network_faults_have_the_errors_of_the_contract() {
    use ErrorKind::{Timeout, Unavailable};
    let closed = format!("http://127.0.0.1:{}", free_port().unwrap());
    let plaintext = serve(response("200 OK", ""), false).await.replace("http:", "https:");
    let stalled = serve(String::new(), true).await.replace("http:", "https:");
    let overlong = response("200 OK", &"x".repeat((1 << 20) + 1));

    for (url, kind, has_responded) in [
        (closed, Unavailable, false),
        (plaintext, Unavailable, false),
        (stalled, Unavailable, false),
        (serve(UNFINISHED.into(), false).await, Unavailable, true),
        (serve(overlong, false).await, Unavailable, true),
        (serve(String::new(), true).await, Timeout, false),
        (serve(UNFINISHED.into(), true).await, Timeout, true),
    ] {
        let time = Duration::from_millis(if kind == Timeout { 2_000 } else { 30_000 });
        let error = post(&url, time).await.err().unwrap();

        assert_eq!((error.kind, error.maybe_applied), (kind, has_responded), "{error}");
        assert!(error.retryable && !error.message.contains("canary"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_seal_believes_only_its_kms() {
    for lang in [Lang::Rust, Lang::RustWasm].into_iter().filter(|lang| lang.is_installed()) {
        let projects = Projects::new();
        let built = projects.build("seal", lang);
        let config = fs::read_to_string(projects.path(&built.name).join("test.hcl")).unwrap();

        for (answer, words) in [
            (response("200 OK", "<html>"), "status 200, and is not from the KMS"),
            (response("404 Not Found", "[]"), "status 404, and is not from the KMS"),
            (response("307 Moved\r\nlocation: /", ""), "status 307, and is not from the KMS"),
            (response("200 OK", &"x".repeat(2 << 20)), "too long to be from the KMS"),
            (response("403 Forbidden", r#"{"errors": []}"#), "see the policies"),
        ] {
            let url = serve(answer, false).await;
            fs::write(projects.path("c.hcl"), config.replace("http://127.0.0.1:8299", &url))
                .unwrap();

            let line = format!("test -config=c.hcl -only=K01 {}", built.path);
            block_in_place(|| projects.plugin(&line)).exits(2).prints(&[words]);
        }
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_tests_of_the_project_pass_with_network_faults() {
    let projects = Projects::new();
    let project = projects.path(&projects.build("seal", Lang::Rust).name);

    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--release", "--", "--nocapture"]).current_dir(project);
    let tested = CommandOutput::of(build::use_shared_profile(&mut cargo));

    tested.exits(0).prints(&["K07 pass", "K17 pass", "K21 pass", "K22 pass"]);
}
