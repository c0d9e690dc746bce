//! Tests of the engine `totp` on a real server.

use futures_util::future::join_all;
use serde_json::json;

use crate::{
    page::Page,
    support::{FILE, TestServer},
};

#[tokio::test]
async fn the_manual_works() {
    let (server, _) = TestServer::dev().await;
    // With periods of 30 s, a stalled machine could let the code expire.
    let page =
        Page::read("docs/secrets/totp.md").replace("generate=true", "generate=true period=1h");
    let page = page.replace("oathtool --totp", "oathtool --totp --time-step-size=1h");
    page.follow("Verify your users' codes", &server);
}

#[tokio::test]
async fn a_code_works_once_among_parallel_requests_and_after_a_crash() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    root.write("sys/mounts/totp", &json!({"type": "totp"})).await.unwrap();
    root.write("totp/keys/k", &json!({"key": "JBSWY3DPEHPK3PXP", "period": "1h"})).await.unwrap();
    let generated = root.send(&client::ApiRequest::get("totp/code/k")).await.unwrap();
    let body = json!({"code": generated.data().unwrap()["code"]});
    let replies = join_all((0..8).map(|_| root.write("totp/code/k", &body))).await;
    let accepted: Vec<_> = replies.iter().flatten().filter_map(|reply| reply.data()).collect();
    assert_eq!(accepted, [&json!({"valid": true})]);

    server.kill_and_restart().await;
    server.unseal(&keys).await;
    let error = server.client(Some(&keys.root_token)).write("totp/code/k", &body).await;
    assert!(error.is_err_and(|error| error.errors().concat().contains("code already used")));
}
