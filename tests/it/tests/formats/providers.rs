//! Tests that the stored data of the engine `aws` and of the auth method `github` stays usable.

use serde_json::json;
use testkit::poll;

use super::{
    fixture::{Fixture, relay},
    releases::SETTINGS,
};
use crate::{
    aws_engine::{Caller, Moto},
    github::{GitHub, token_of},
    support::TestServer,
};

#[tokio::test]
async fn the_data_of_aws_and_github_opens() {
    let fixture = Fixture::new("c139d89b/providers.tar.gz");
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    fixture.unseal(&server).await;
    let root = Caller(server.client(Some(fixture.token("root"))));
    for (path, data) in fixture.facts["reads"].as_object().unwrap() {
        let read = root.read(path).await;
        for (name, value) in data.as_object().unwrap() {
            assert_eq!(&read["data"][name], value, "{path} {name}");
        }
    }
    // The stored lease names the user `billing`, which each emulation has.
    let (moto, github) = (Moto::start(), GitHub::start());
    root.write("aws/config/root", moto.config()).await;
    root.write("sys/leases/renew", json!({"lease_id": fixture.token("lease")})).await;
    root.revoke(&json!({"lease_id": fixture.token("lease")})).await;
    assert!(moto.control(json!({}))["users"]["billing"].is_null());
    root.refused(
        "aws/static-roles/b",
        json!({"username": "reports", "rotation_period": 60}),
        400,
        "already",
    )
    .await;

    root.write("auth/github/config", json!({"base_url": github.url()})).await;
    root.write("auth/token/renew", json!({"token": fixture.token("login")})).await;
    let auth = root.write("auth/github/login", token_of("alice")).await["auth"].take();
    assert_eq!(auth["policies"], json!(["alice", "default", "ops"]));
}

#[tokio::test]
async fn the_rotations_and_leases_of_493be298_go_on_in_iam() {
    let (fixture, moto) = (Fixture::new("493be298/aws.tar.gz"), Moto::start());
    let mut users = fixture.facts["users"].clone();
    users["replaced"]["tags"][0]["Value"] = json!("another request");
    moto.control(json!({ "load": users }));
    let ids = |user: &str| Vec::from_iter(moto.keys(user).into_iter().map(|key| key.0));
    assert_eq!((ids("server").len(), ids("reports").len()), (2, 2));
    relay("127.83.82.2:18201", moto.url().replace("http://", "")).await;
    let server = TestServer::with_config(&format!("{SETTINGS}{}", fixture.file_stanza())).await;
    fixture.unseal(&server).await;
    let root = Caller(server.client(Some(fixture.token("root"))));

    let [root_key, static_key] = ["root_key", "static_key"].map(|name| fixture.token(name));
    poll::until("the old root key is deleted", async || ids("server") == [root_key]).await;
    let current = async || root.read("aws/static-creds/reports").await["data"].take();
    poll::until("the role is rotated", async || current().await["access_key"] != static_key).await;
    assert!(moto.accepts(&current().await));
    assert!(ids("reports").iter().any(|id| id == static_key), "the previous key is gone");

    for (name, stays) in [("own", false), ("replaced", true)] {
        root.revoke(&fixture.facts[name]).await;
        assert_eq!(moto.control(json!({}))["users"][name].is_object(), stays, "{name}");
    }
}
