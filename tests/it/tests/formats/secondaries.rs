//! Tests that the secondaries of an earlier release open, and go on following their primary.

use client::Client;
use serde_json::{Value, json};

use super::{
    content::{assert_intact, assert_same_responses, assert_usable},
    fixture::{Fixture, relay},
    releases::SETTINGS,
};
use crate::support::{TestServer, free_address};

/// The address of the primary that the secondaries have stored. They connect to no other one.
const PRIMARY: &str = "127.83.82.1:18201";

async fn start(fixture: &Fixture, folder: &str, facts: &Value, address: &str) -> TestServer {
    let (path, seal) = (fixture.path(folder), facts["seals"][0].as_str().unwrap());
    let config = format!("{SETTINGS}storage \"file\" {{ path = {path:?} }}\n{seal}");
    TestServer::with_listener(&config, &format!(" cluster_address = \"{address}\"\n")).await
}

/// Returns the status of a kind of replication, or null while the server sends none.
async fn status(server: &TestServer, kind: &str) -> Value {
    let reply = server.client(None).read(&format!("sys/replication/{kind}/status")).await;
    reply.ok().flatten().and_then(|reply| reply.data().cloned()).unwrap_or_default()
}

async fn catch_up(secondary: &TestServer, kind: &str, primary: &TestServer) {
    let has_all_commits = async |_: &Client| {
        let (own, theirs) = (status(secondary, kind).await, status(primary, kind).await);
        own["state"] == "stream-wals" && own["merkle_root"] == theirs["merkle_root"]
    };
    secondary.until("catch up", has_all_commits).await;
}

#[tokio::test]
async fn the_secondaries_of_e8342cf2_open_and_follow_their_primary() {
    check("e8342cf2/secondaries.tar.gz").await;
}

#[tokio::test]
async fn the_secondaries_of_0404d27e_open_and_follow_their_primary() {
    check("0404d27e/secondaries.tar.gz").await;
}

#[tokio::test]
async fn the_cluster_that_f94a96e8_has_moved_opens_and_gets_the_requests_of_its_old_node() {
    let (fixture, address) = (Fixture::new("f94a96e8/moved.tar.gz"), free_address());
    relay(PRIMARY, address.clone()).await;
    let new = start(&fixture, "data", &fixture.facts, &address).await;
    new.active().await;
    assert_same_responses(&fixture, &new).await;
    let old = start(&fixture, "old", &fixture.facts["old"], &free_address()).await;
    catch_up(&old, "dr", &new).await;
    let root = fixture.token("root");
    old.client(Some(root)).write("kv1/relayed", &json!({"n": 1})).await.unwrap();
    assert!(new.client(Some(root)).read("kv1/relayed").await.unwrap().is_some());
    assert_usable(&fixture, &new).await;
    assert_intact(&new.client(Some(root))).await;
}

async fn check(name: &str) {
    let (fixture, address) = (Fixture::new(name), free_address());
    relay(PRIMARY, address.clone()).await;
    let east = start(&fixture, "east", &fixture.facts["east"], &free_address()).await;
    let south = start(&fixture, "south", &fixture.facts["south"], &free_address()).await;
    south.active().await;
    let local = south.client(Some(fixture.token("south")));
    let read = async |path| local.read(path).await.unwrap().map(|it| it.data().cloned().unwrap());
    assert_eq!(read("kv1/app").await.unwrap()["name"], "app");
    assert_eq!(read("kv1/late").await, None);

    let west = start(&fixture, "data", &fixture.facts, &address).await;
    west.active().await;
    assert_same_responses(&fixture, &west).await;
    catch_up(&south, "performance", &west).await;
    for path in ["kv1/late", "own/app"] {
        assert_eq!(read(path).await.unwrap()["n"], 1, "{path}");
    }
    let mounts = read("sys/mounts").await.unwrap();
    assert!(mounts["kv1/"].is_object() && mounts["kv2/"].is_null(), "{mounts}");
    local.write("kv1/late", &json!({"n": 1})).await.unwrap();

    catch_up(&east, "dr", &west).await;
    assert_intact(&local).await;
    drop((south, west));
    let operator = east.client(Some(fixture.token("operation")));
    operator.write("sys/replication/dr/secondary/promote", &json!({})).await.unwrap();
    east.active().await;
    let root = east.client(Some(fixture.token("root")));
    assert_eq!(root.read("kv1/late").await.unwrap().unwrap().data().unwrap()["n"], 1);
    assert_intact(&root).await;
    assert_usable(&fixture, &east).await;
}
