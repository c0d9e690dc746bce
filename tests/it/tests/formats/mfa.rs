//! The stored records of login MFA, of the OIDC provider, of UI headers and of the authors of secrets.

use serde_json::json;

use super::{fixture::Fixture, releases::SETTINGS};
use crate::{
    import::harness::Api,
    mfa::{User, refused, text, token, validate},
    oidc_provider::{App, claims},
    support::{TestServer, free_address},
};

#[tokio::test]
async fn keys_used_codes_and_clients_open() {
    let fixture = Fixture::new("c139d89b/mfa.tar.gz");
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    for key in fixture.texts("keys") {
        server.client(None).unseal(key).await.unwrap();
    }
    server.active().await;
    let [entity, method, url, used, id, secret, access] =
        ["entity", "method", "url", "used", "client_id", "client_secret", "access_token"]
            .map(|name| fixture.token(name).to_owned());
    let (user, api) = (User { entity, method, url }, Api::of(server.client(None)));
    let old = user.log_in(&api, &used).await;
    refused(&old, 403, if used == user.code(0) { "already used" } else { "" });
    let ada = api.with_token(&token(&user.log_in(&api, &user.code(1)).await));
    assert_eq!(claims(&App { id, secret }.log_in(&ada).await)["email"], "ada@example.com");
    let path = "POST identity/oidc/provider/default/userinfo";
    assert_eq!(api.with_token(&access).ok(path, json!({})).await["sub"], user.entity);

    let root = api.with_token(fixture.token("root"));
    assert_eq!(root.read("sys/config/ui/headers/X-Golden").await["value"], "a");
    let version = root.read("kv/metadata/a").await["versions"]["1"].take();
    assert_eq!([&version["created_by"]["actor"], &version["deleted_by"]["actor"]], ["root"; 2]);
}

#[tokio::test]
async fn the_pending_logins_of_493be298_get_their_tokens() {
    let fixture = Fixture::new("493be298/pending.tar.gz");
    let offset = fixture.facts["time"].as_i64().unwrap() - jiff::Timestamp::now().as_second();
    let clock = vec![
        ("LD_PRELOAD", testkit::system::faketime()),
        ("FAKETIME", format!("{offset:+}")),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    let config = format!("{SETTINGS}{}", fixture.file_stanza());
    let mut server = TestServer::launch_at(free_address(), &config, "", clock);
    server.ready().await;
    fixture.unseal(&server).await;
    let (api, method) = (Api::of(server.client(None)), text(&fixture.facts["method"]));
    for name in ["ada", "bob"] {
        let (pending, code) = (&fixture.facts[name], text(&fixture.facts[name]["code"]));
        refused(&validate(&api, pending, &[(&method, "000000")]).await, 403, "failed to");
        let user = api.with_token(&token(&validate(&api, pending, &[(&method, &code)]).await));
        let own = user.read("auth/token/lookup-self").await;
        assert_eq!(own["policies"], json!([name, "default"]));
        assert_eq!(own["creation_ttl"], 7200);
    }
    // SIGKILL would leave the shared memory of libfaketime behind.
    server.stop();
}
