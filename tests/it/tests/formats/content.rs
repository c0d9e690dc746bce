//! Checks that a server has all the content that an earlier release has written into a fixture.

use client::{ApiRequest, Client, Method, Token};
use serde_json::{Value, json};

use super::fixture::Fixture;
use crate::support::TestServer;

/// Members of responses that depend on the time, the release or the number of writes.
const VARYING: [&str; 4] = ["ttl", "counter", "encryptions", "running_plugin_version"];
/// Lowest number of recorded responses in a fixture.
const RESPONSES_MIN: usize = 50;

/// Checks that a server gives the responses that the earlier release gave. Changes nothing.
pub(super) async fn assert_same_responses(fixture: &Fixture, server: &TestServer) {
    let responses = fixture.facts["responses"].as_array().unwrap();
    assert!(responses.len() >= RESPONSES_MIN);
    let anonymous = server.client(None);
    for recorded in responses {
        let text = |name: &str| recorded[name].as_str().unwrap();
        let client = anonymous.with_token(Token::parse(fixture.token(text("token"))));
        let reply = client.send(&request(recorded)).await.unwrap();
        let call = format!("{} {} with {}", text("method"), text("path"), text("token"));
        assert_eq!(recorded["status"], reply.status.as_u16(), "{call}: {}", reply.text);
        assert_contains(reply.member("data").unwrap_or(&Value::Null), &recorded["data"], &call);
    }
}

fn request(recorded: &Value) -> ApiRequest {
    let method = Method::from_bytes(recorded["method"].as_str().unwrap().as_bytes()).unwrap();
    let target = recorded["path"].as_str().unwrap();
    let request = match target.split_once("?version=") {
        Some((path, version)) => ApiRequest::new(method, path).query("version", version),
        None => ApiRequest::new(method, target),
    };
    ApiRequest { body: Some(recorded["body"].clone()).filter(Value::is_object), ..request }
}

/// Checks that a value equals a recorded one. Its objects may have further members.
fn assert_contains(value: &Value, recorded: &Value, place: &str) {
    let (Some(members), Some(recorded)) = (value.as_object(), recorded.as_object()) else {
        return assert_eq!(value, recorded, "{place}");
    };
    for (name, recorded) in recorded.iter().filter(|(name, _)| !VARYING.contains(&name.as_str())) {
        let place = format!("{place} > {name}");
        assert_contains(members.get(name).expect(&place), recorded, &place);
    }
}

/// Checks that the stored secrets, tokens and audit device still work. Changes the store.
pub(super) async fn assert_usable(fixture: &Fixture, server: &TestServer) {
    let client = |name: &str| server.client(Some(fixture.token(name)));
    let root = client("root");
    root.write("kv2/undelete/app", &json!({"versions": [2]})).await.unwrap();
    let undeleted = root.send(&ApiRequest::get("kv2/data/app").query("version", "2")).await;
    assert_eq!(undeleted.unwrap().data().unwrap()["data"], json!({"n": 2}));
    let next = json!({"data": {"n": 6}, "options": {"cas": 5}});
    assert_eq!(root.write("kv2/data/app", &next).await.unwrap().data().unwrap()["version"], 6);
    for name in ["wrapped", "wrapped_jwt"] {
        let token = json!({"token": fixture.token(name)});
        let unwrapped = root.write("sys/wrapping/unwrap", &token).await.unwrap();
        assert_eq!(unwrapped.data().unwrap()["name"], "app");
        root.write("sys/wrapping/unwrap", &token).await.unwrap_err();
    }
    // The earlier release has counted one of three uses.
    for wanted in [200, 200, 403] {
        assert_eq!(status(&client("limited"), "cubbyhole/mine").await, wanted);
    }
    client("periodic").write("auth/token/renew-self", &json!({})).await.unwrap();
    client("parent").write("auth/token/revoke-self", &json!({})).await.unwrap();
    assert_eq!(status(&client("child"), "kv1/app").await, 403);
    // The audit device writes to the standard output.
    server.logged("\"path\":\"kv2/undelete/app\"").await;
}

/// Checks that the server can decrypt each of its entries.
pub(super) async fn assert_intact(client: &Client) {
    let mut after = String::new();
    loop {
        let reply = client.send(&ApiRequest::get("sys/verify").query("after", &after)).await;
        let reply = reply.unwrap().check().unwrap();
        let report = reply.data().unwrap();
        assert_eq!(report["damaged"], json!([]));
        assert_eq!(report.get("warnings"), None, "an entry counts as foreign");
        after = report["next"].as_str().unwrap().to_owned();
        if after.is_empty() {
            return;
        }
    }
}

async fn status(client: &Client, path: &str) -> u16 {
    client.send(&ApiRequest::get(path)).await.unwrap().status.as_u16()
}
