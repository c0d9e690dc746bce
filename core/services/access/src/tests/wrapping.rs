//! Tests of response wrapping, partly with the recorded session `wrapping`.

use std::time::Duration;

use logical::{Code, Result, Wrap, WrapFormat, WrapInfo};
use serde_json::json;

use crate::{
    WrapRequest,
    tests::{
        recorded::lines,
        server::{TestServer, commit},
    },
};

const CORPUS: &str = include_str!("../../tests/corpus/wrapping.jsonl");
const BODY: &str = r#"{"request_id":"x","data":{"v":"1"}}"#;

async fn wrap(server: &TestServer, seconds: u64) -> Result<WrapInfo> {
    wrap_as(server, seconds, WrapFormat::Token).await
}

async fn wrap_as(server: &TestServer, seconds: u64, format: WrapFormat) -> Result<WrapInfo> {
    let view = server.store.begin();
    let request = WrapRequest {
        body: BODY,
        is_locked: false,
        path: "kv/a",
        wrap: Wrap { ttl: Duration::from_secs(seconds), format },
        wrapped_accessor: "",
        address: "",
        now: server.now(),
    };
    let info = server.access.wrapping.wrap(&view, request).await?;
    commit(view)?;
    Ok(info)
}

async fn unwrap(server: &TestServer, token: &str) -> Result<String> {
    let view = server.store.begin();
    let body = server.access.wrapping.unwrap(&view, token, server.now()).await?;
    commit(view)?;
    Ok(body.expose().clone())
}

/// Returns the HTTP status and the error text of the recorded response with this note.
fn recorded(note: &str) -> Option<(u16, String)> {
    let line = lines(CORPUS).into_iter().find(|line| line.note == note)?;
    let text = line.response.get("errors")?.get(0)?.as_str()?.to_owned();
    Some((line.status, text))
}

fn check<T>(note: &str, got: Result<T>) {
    let got = got.err().map(|error| {
        let status = if error.code == Code::PermissionDenied { 403 } else { 400 };
        (status, error.public.into_owned())
    });
    assert_eq!(got, recorded(note), "{note}");
}

#[tokio::test]
async fn wrapped_response_can_be_unwrapped_once() -> Result<()> {
    let server = TestServer::new().await?;
    let info = wrap(&server, 60).await?;
    assert_eq!((info.ttl.as_secs(), info.creation_path.as_str()), (60, "kv/a"));
    let token = info.token.expose();
    let view = server.store.begin();
    let details = server.access.wrapping.lookup(&view, token, server.now()).await?;
    assert_eq!((details.creation_ttl, details.creation_time), (info.ttl, info.creation_time));
    assert_eq!(details.creation_path, info.creation_path);
    assert_eq!(unwrap(&server, token).await?, BODY);
    check("unwrap again: used up", unwrap(&server, token).await);
    assert!(server.store.keys("logical/cubby/").is_empty());
    assert!(server.store.keys("sys/expire/").is_empty());
    Ok(())
}

#[tokio::test]
async fn wrapping_token_can_be_a_jwt() -> Result<()> {
    let server = TestServer::new().await?;
    let info = wrap_as(&server, 60, WrapFormat::Jwt).await?;
    let jwt = info.token.expose();
    let mut checking = Box::pin(server.access.wrapping.token_in_jwt(jwt));
    let step =
        checking.as_mut().poll(&mut std::task::Context::from_waker(std::task::Waker::noop()));
    assert!(step.is_pending(), "the slow check does not use up the budget of its task");
    let inside = checking.await.map(|token| token.expose().clone());
    assert!(inside.is_some_and(|token| token.starts_with("s.")));
    let view = server.store.begin();
    let details = server.access.wrapping.lookup(&view, jwt, server.now()).await?;
    assert_eq!(details.creation_path, "kv/a");
    let mut altered = jwt.clone();
    altered.insert(altered.len() / 2, 'A');
    check("unwrap, unknown", unwrap(&server, &altered).await);
    let server = server.restarted().await?;
    assert_eq!(unwrap(&server, jwt).await?, BODY);
    check("unwrap again: used up", unwrap(&server, jwt).await);
    Ok(())
}

#[tokio::test]
async fn invalid_wrapping_tokens_are_rejected() -> Result<()> {
    let server = TestServer::new().await?;
    let view = server.store.begin();
    let (wrapping, now) = (&server.access.wrapping, server.now());
    check("lookup unknown", wrapping.lookup(&view, "nosuch", now).await);
    check("lookup missing", wrapping.validate(&view, "", now).await);
    let root = &server.root;
    let note = "lookup of a token that is no wrapping token";
    check(note, wrapping.lookup(&view, root, now).await);
    check("unwrap, missing (root token in the header)", wrapping.validate(&view, root, now).await);
    check("unwrap, no token at all", wrapping.validate(&view, "", now).await);
    check("unwrap, unknown", wrapping.unwrap(&view, "nosuch", now).await);
    check("rewrap unknown", wrapping.rewrap(&view, "nosuch", now).await);
    Ok(())
}

#[tokio::test]
async fn any_request_uses_up_a_wrapping_token() -> Result<()> {
    let server = TestServer::new().await?;
    let info = wrap(&server, 60).await?;
    let refused = server.write(info.token.expose(), "kv/a", json!({})).await;
    check("wrapping token used elsewhere", refused);
    let refused = server.write(info.token.expose(), "auth/token/lookup-self", json!({})).await;
    check("wrapping token looks itself up", refused);
    let refused = unwrap(&server, info.token.expose()).await;
    check("the refused use above has used it up (num_uses 1)", refused);
    Ok(())
}

#[tokio::test]
async fn wrapping_tokens_expire_and_can_be_revoked() -> Result<()> {
    let server = TestServer::new().await?;
    let info = wrap(&server, 60).await?;
    server.clock.advance(Duration::from_secs(60));
    check("expired wrapping token", unwrap(&server, info.token.expose()).await);
    server.work().await?;
    assert!(server.store.keys("logical/cubby/").is_empty());
    let info = wrap(&server, 60).await?;
    let body = json!({"accessor": info.accessor});
    server.write(&server.root, "auth/token/revoke-accessor", body).await?;
    check("then unwrap", unwrap(&server, info.token.expose()).await);
    Ok(())
}

#[tokio::test]
async fn rewrap_replaces_the_wrapping_token() -> Result<()> {
    let server = TestServer::new().await?;
    let old = wrap(&server, 60).await?;
    server.clock.advance(Duration::from_secs(30));
    let view = server.store.begin();
    let new = server.access.wrapping.rewrap(&view, old.token.expose(), server.now()).await?;
    commit(view)?;
    assert_eq!((new.ttl, new.creation_path.as_str()), (old.ttl, "kv/a"));
    check("old one after rewrap", unwrap(&server, old.token.expose()).await);
    server.clock.advance(Duration::from_secs(59));
    assert_eq!(unwrap(&server, new.token.expose()).await?, BODY);
    Ok(())
}
