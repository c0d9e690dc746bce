//! Tests of headers, binary bodies and help, with an engine that returns what it gets.

use bytes::Bytes;
use crypto::Secret;
use logical::{Code, Namespace, Operation, Peer, Request, Response, Result};
use mount::{BackendType, MountClass};
use sdk::{Context, Data, Engine, Nothing, PathAuth, Reply, Routes};
use serde_json::{Value, json};

use super::server::Server;

struct Probe;

impl Engine for Probe {
    const HELP: &'static str = "Returns what it gets.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    fn routes(routes: &mut Routes<Self>) {
        routes.at("open", "Echoes.").auth(PathAuth::None).body("application/x-a", 8).write(echo);
        routes.at("closed", "Echoes, too.").auth(PathAuth::Sudo).write(echo);
    }
}

async fn echo(_: &Probe, cx: Context<'_>, _: Nothing) -> Result<Reply<Data>> {
    let bytes = cx.request.body.as_ref().map(Bytes::len);
    let members = [("headers", json!(cx.request.headers)), ("bytes", json!(bytes))];
    let reply = Reply::data(members.into_iter().map(|(name, it)| (name.to_owned(), it)).collect());
    Ok(reply.with_header("ETag", "e").with_header("X-B", "b").with_header("Content-Length", "1"))
}

pub(crate) fn kind() -> BackendType {
    BackendType::new("probe", MountClass::Secret, "v1", Box::new(|_| Ok(sdk::backend(Probe))))
}

async fn mounted() -> Server {
    let server = Server::start().await;
    server.write("sys/mounts/probe", json!({"type": "probe"})).await;
    server
}

/// Logs all requests to the returned file, with the header `x-audited` in plain text.
async fn audited(server: &Server) -> tempfile::NamedTempFile {
    let log = tempfile::NamedTempFile::new().unwrap();
    let device = json!({"type": "file", "options": {"file_path": log.path()}});
    server.write("sys/audit/file", device).await;
    server.write("sys/config/auditing/request-headers/x-audited", json!({"hmac": false})).await;
    log
}

fn request(operation: Operation, path: &str) -> Request {
    let headers = [("x-a", "1"), ("x-audited", "seen"), ("x-a", "2")];
    Request {
        id: crypto::random::uuid(),
        operation,
        path: path.to_owned(),
        namespace: Namespace::root(),
        token: None,
        data: Data::new(),
        headers: headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        wrap: None,
        peer: Peer::default(),
        upload: None,
        body: None,
    }
}

fn member(response: &Response, name: &str) -> Value {
    response.data.as_ref().unwrap()[name].clone()
}

#[tokio::test]
async fn only_named_headers_pass_a_mount() {
    let server = mounted().await;
    let log = audited(&server).await;
    let send = || server.node.handle(request(Operation::Update, "probe/open"));
    let got = send().await.unwrap();
    assert_eq!((member(&got, "headers"), got.headers.len()), (json!([]), 0));
    assert!(std::fs::read_to_string(&log).unwrap().contains(r#""x-audited":["seen"]"#));
    let settings = json!({
        "passthrough_request_headers": ["X-A"],
        "allowed_response_headers": ["etag", "content-length"],
    });
    server.write("sys/mounts/probe/tune", settings).await;
    let got = send().await.unwrap();
    assert_eq!(member(&got, "headers"), json!([["x-a", "1"], ["x-a", "2"]]));
    assert_eq!(got.headers.keys().collect::<Vec<_>>(), ["ETag"]);
    let expected = server.node.expected_input(&Namespace::root(), "probe/a").await;
    assert_eq!(expected.unwrap().headers, ["X-A"]);
}

#[tokio::test]
async fn a_binary_body_reaches_only_its_endpoint_and_no_audit_entry() {
    let server = mounted().await;
    let log = audited(&server).await;
    let expected =
        async |path| server.node.expected_input(&Namespace::root(), path).await.unwrap().body;
    assert_eq!(expected("probe/open").await.unwrap().media_type, "application/x-a");
    assert_eq!((expected("probe/closed").await, expected("nosuch").await), (None, None));
    let send = |path, body: &'static str| {
        server.node.handle(Request { body: Some(body.into()), ..request(Operation::Update, path) })
    };
    assert_eq!(member(&send("probe/open", "hunter2").await.unwrap(), "bytes"), 7);
    assert_eq!(send("probe/open", "123456789").await.unwrap_err().code, Code::TooLarge);
    assert_eq!(send("probe/closed", "1").await.unwrap_err().code, Code::UnsupportedMediaType);
    let log = std::fs::read_to_string(&log).unwrap();
    assert!(log.contains("probe/open") && !log.contains("hunter2"), "{log}");
}

#[tokio::test]
async fn every_token_gets_help() {
    let server = mounted().await;
    let weak = server.token(json!({"policies": ["none"], "no_default_policy": true})).await;
    for (path, token, want) in [
        ("probe", Some(weak.as_str()), Ok("Returns what it gets.")),
        ("probe/closed", Some(&weak), Ok("update (needs sudo)")),
        ("probe/nosuch", Some(&weak), Err(Code::UnsupportedPath)),
        ("nosuch/a", Some(&weak), Err(Code::UnsupportedPath)),
        ("probe/open", None, Ok("update (needs no token)")),
        ("sys/health", None, Ok("health status")),
        ("probe/closed", None, Err(Code::PermissionDenied)),
        ("probe", Some("wrong"), Err(Code::PermissionDenied)),
        ("nosuch/a", None, Err(Code::PermissionDenied)),
    ] {
        let token = token.map(|token| Secret::new(token.to_owned()));
        let got = server.node.handle(Request { token, ..request(Operation::Help, path) }).await;
        match (got.map_err(|error| error.code), want) {
            (Ok(got), Ok(part)) => {
                let body: Value = serde_json::from_slice(&got.raw.unwrap().body).unwrap();
                assert!(body["help"].as_str().unwrap().contains(part), "{body}");
            }
            (got, want) => assert_eq!(got.err(), want.err(), "{path}"),
        }
    }
}
