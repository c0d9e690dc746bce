//! Tests of invalid requests: each gets a 4xx status, stores nothing, and does not affect the next
//! request.

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{mount_kv, read, write};
use crate::support::{FILE, TestServer};

/// Default limit of the size of a request body, in bytes.
const BODY_BYTES_MAX: usize = 32 << 20;

/// A development server to which tests send raw HTTP requests.
struct Fixture {
    server: TestServer,
    token: String,
}

impl Fixture {
    async fn new() -> Self {
        let (server, _client) = TestServer::dev().await;
        Self { server, token: "root".to_owned() }
    }

    /// Sends bytes and returns everything that the server sends before it closes the connection.
    async fn raw(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.server.address()).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.unwrap();
        String::from_utf8(answer).unwrap()
    }

    /// Sends `METHOD path` with a body, and checks the status and a part of the response.
    async fn check(&self, line: &str, body: &str, status: u16, fragment: &str) {
        let head = format!(
            "{line} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: {}\r\n\
             X-Vault-Token: {}\r\n\r\n",
            body.len(),
            self.token
        );
        let answer = self.raw((head + body).as_bytes()).await;
        let shown: String = body.chars().take(80).collect();
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status} ")),
            "{line} {shown}: {status}\n{answer}"
        );
        assert!(answer.contains(fragment), "{line} {shown}: {fragment:?}\n{answer}");
    }

    /// Checks that nothing was stored below `prefix`, and that the server works.
    async fn unchanged(&self, prefix: &str) {
        let client = self.server.client(Some("root"));
        assert_eq!(client.list(prefix).await.unwrap(), Vec::<String>::new());
        assert_eq!(write(&client, "secret/data/probe", json!({"data": {"n": 1}})).await, 200);
        client.delete("secret/metadata/probe").await.unwrap();
    }
}

#[tokio::test]
async fn invalid_json_bodies() {
    let fixture = Fixture::new().await;
    let eof = "failed to decode JSON input: unexpected EOF";
    for (body, fragment) in [
        ("{", eof),
        ("{\"data\":", eof),
        ("{\"data\":{\"a\":\"b\"}", eof),
        ("{\"data\":{\"a\":\"b}}", eof),
        ("{data:1}", "invalid character 'd'"),
        ("{\"data\":{\"a\":tru}}", "failed to decode JSON input"),
        ("{\"data\":{\"a\":01}}", "failed to decode JSON input"),
        ("{\"data\":{\"a\":\"\u{1}\"}}", "failed to decode JSON input"),
        ("{\"data\":{\"a\":\"\\ud800\"}}", "failed to decode JSON input"),
        ("{\"data\":{}} {\"data\":{}}", "failed to decode JSON input"),
        ("[{\"data\":{}}]", "cannot unmarshal array"),
        ("\"text\"", "cannot unmarshal string"),
        ("1e999999", "cannot unmarshal number"),
        ("rubbish", "failed to decode JSON input"),
    ] {
        fixture.check("PUT /v1/secret/data/a", body, 400, fragment).await;
        fixture.check("PUT /v1/sys/unseal", body, 400, "errors").await;
    }
    fixture.unchanged("secret/metadata").await;
}

#[tokio::test]
async fn values_of_the_wrong_type() {
    let fixture = Fixture::new().await;
    for (path, body, fragment) in [
        ("secret/data/a", r#"{"data":"text"}"#, "field \\\"data\\\""),
        ("secret/data/a", r#"{"data":[1]}"#, "field \\\"data\\\""),
        ("secret/data/a", r#"{"data":{},"options":{"cas":"x"}}"#, "check-and-set"),
        ("secret/data/a", "{}", "no data provided"),
        ("auth/token/create", r#"{"num_uses":"many"}"#, "field \\\"num_uses\\\""),
        ("auth/token/create", r#"{"num_uses":-1}"#, "number of uses cannot be negative"),
        ("auth/token/create", r#"{"policies":{"a":1}}"#, "field \\\"policies\\\""),
        ("auth/token/create", r#"{"ttl":"soon"}"#, "invalid duration"),
        ("auth/token/create", r#"{"renewable":"perhaps"}"#, "field \\\"renewable\\\""),
        ("sys/policies/acl/a", r#"{"policy":{"path":1}}"#, "field \\\"policy\\\""),
        ("sys/policies/acl/a", r#"{"policy":"path {"}"#, "failed to parse policy"),
        ("sys/mounts/new", r#"{"type":"nosuch"}"#, "nosuch"),
        ("sys/unseal", r#"{"key":5}"#, "errors"),
        ("sys/unseal", r#"{"key":"no key"}"#, "must be a valid hex or base64 string"),
    ] {
        fixture.check(&format!("PUT /v1/{path}"), body, 400, fragment).await;
    }
    fixture.unchanged("secret/metadata").await;
}

#[tokio::test]
async fn unknown_fields_fail_a_write() {
    let fixture = Fixture::new().await;
    let long = "x".repeat(200);
    for (name, shown) in [("a\r\nb: é", r"a\r\nb: é"), (&long, "a name of 200 bytes")] {
        let body = json!({"ttl": "1h", name: "dev"}).to_string();
        fixture.check("PUT /v1/auth/token/create", &body, 400, shown).await;
    }

    // The names in a secret are no parameters.
    let client = fixture.server.client(Some("root"));
    client.write("sys/mounts/kv", &json!({"type": "kv"})).await.unwrap();
    for path in ["kv/a", "cubbyhole/a"] {
        let reply = client.write(path, &json!({"name": "value"})).await.unwrap();
        assert_eq!((reply.status.as_u16(), reply.ignored_parameters()), (204, None));
    }
}

#[tokio::test]
async fn bodies_above_the_limits() {
    let fixture = Fixture::new().await;
    let deep = format!("{{\"data\":{{\"a\":{}1{}}}}}", "[".repeat(5000), "]".repeat(5000));
    fixture.check("PUT /v1/secret/data/a", &deep, 400, "nesting depth").await;
    let many = format!("{{\"data\":{{\"a\":[{}\"x\"]}}}}", "\"x\",".repeat(100_000));
    fixture.check("PUT /v1/secret/data/a", &many, 400, "max_request_json_strings").await;
    let members: Vec<_> = (0..200_000).map(|n| n.to_string()).collect();
    let large = format!("{{\"data\":{{\"a\":[{}]}}}}", members.join(","));
    fixture.check("PUT /v1/secret/data/a", &large, 413, "too large").await;
    let long = format!("{{\"data\":{{\"a\":\"{}\"}}}}", "x".repeat(2 << 20));
    fixture.check("PUT /v1/secret/data/a", &long, 413, "too large").await;
    // The client announces a body and never sends it. The server responds anyway and closes the
    // connection.
    let head = format!(
        "PUT /v1/secret/data/a HTTP/1.1\r\nHost: a\r\nX-Vault-Token: root\r\n\
         Content-Length: {}\r\n\r\n",
        BODY_BYTES_MAX + 1
    );
    let answer = fixture.raw(head.as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    assert!(answer.contains("connection: close"), "{answer}");
    assert!(answer.contains("http: request body too large; max_request_size of"), "{answer}");
    fixture.unchanged("secret/metadata").await;
}

#[tokio::test]
async fn invalid_tokens() {
    let mut fixture = Fixture::new().await;
    let long = "s.".to_owned() + &"x".repeat(20_000);
    for token in ["", "wrong", "s.", "../../core/keyring", "hvs.\u{e9}", "b.AAAA", "s.a.b", &long] {
        token.clone_into(&mut fixture.token);
        for line in ["GET /v1/secret/data/a", "PUT /v1/sys/seal", "GET /v1/sys/policies/acl/a"] {
            fixture.check(line, "", 403, "permission denied").await;
        }
    }
    fixture.unchanged("secret/metadata").await;
}

#[tokio::test]
async fn unsafe_paths() {
    let fixture = Fixture::new().await;
    for (path, status) in [
        ("secret/data/%2e%2e/sys/raw", 400),
        ("secret/data/a%2f..%2fb", 400),
        ("secret/data/a%2f%2fb", 400),
        ("secret/data/a%00b", 400),
        ("secret/data/a%0d%0aset-cookie:x", 400),
        ("secret/data/a%7fb", 400),
        ("secret/data/%1b[2J", 400),
        ("secret/data/a%e2%80%aeb", 400),
        ("secret/data/%ff%fe", 400),
        ("secret/data/..", 307),
        ("secret/data/../../sys/raw/core/keyring", 307),
        ("secret//data/a", 307),
    ] {
        for line in ["GET", "PUT", "DELETE", "LIST"] {
            fixture.check(&format!("{line} /v1/{path}"), "{\"data\":{}}", status, "").await;
        }
    }
    let answer = fixture.raw(b"GET /v1/secret/data/a\x01b HTTP/1.1\r\nHost: a\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    fixture.unchanged("secret/metadata").await;
}

#[tokio::test]
async fn keys_and_values_that_the_store_cannot_hold() {
    let (server, root, _keys) = TestServer::unsealed(FILE).await;
    mount_kv(&root).await;
    let long = format!("kv/{}", "p".repeat(3000));
    assert_eq!(write(&root, &long, json!({"n": 1})).await, 413);
    assert_eq!(read(&root, &long).await.0, 413);
    let value: Value = json!({ "n": "x".repeat(2 << 20) });
    assert_eq!(write(&root, "kv/large", value).await, 413);
    assert_eq!(read(&root, "kv/large").await.0, 404);
    assert_eq!(root.list("kv").await.unwrap(), Vec::<String>::new());
    // A segment of a path may be longer than a file name.
    let element = format!("kv/{}", "e".repeat(600));
    assert_eq!(write(&root, &element, json!({"n": 1})).await, 204);
    assert_eq!(read(&root, &element).await, (200, json!({"n": 1})));
    assert_eq!(server.client(None).seal_status().await.unwrap().storage_type, "file");
    // An error of a client is not an error in the server's log.
    assert!(!server.log().contains("ERROR"), "{}", server.log_tail());
}
