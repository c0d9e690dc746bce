//! Tests that new nodes refuse the nodes and secondaries of release 0.5.0.

use client::ApiRequest;
use serde_json::json;

use super::{
    nodes::{Cluster, Health, NODES, start_server},
    rolling::{etcd_data, etcd_lock},
    rolling_upgrade::start,
    store::{Store, StoreKind},
};
use crate::{
    replication::site::{Site, SiteSettings, Storage},
    support::{RELEASE_0_5_0, binary, release},
};

const REFUSAL: &str = "runs release 0.5.0, but this release works only beside";

async fn until_refuses(cluster: &Cluster, number: usize) {
    let health = ApiRequest::get("sys/health").query("standbyok", "true");
    testkit::poll::until("the new node reports the old one", async || {
        let reply = cluster[number].root.send(&health).await.unwrap();
        reply.status == 503 && reply.text.contains("old-release")
    })
    .await;
}

async fn replace(cluster: &mut Cluster, number: usize) {
    cluster.end("TERM", &[number]);
    cluster[number].server.program = binary();
    cluster.restart(number).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_rolling_upgrade_stops_at_the_first_node_and_can_be_finished() {
    for storage in [Storage::Raft, Storage::Server(StoreKind::Etcd)] {
        let settings = SiteSettings::new("west", storage);
        let program = release(RELEASE_0_5_0);
        let mut site = SiteSettings { nodes: NODES, program, ..settings }.start().await;
        let old = site.active().await;
        let [first, second] = [1, 2].map(|offset| (old + offset) % NODES);

        for number in [first, second] {
            replace(&mut site, number).await;
            until_refuses(&site, number).await;
        }
        site.put(old, "kept").await;
        assert_eq!(site.active().await, old);

        let new = site.step_down().await;
        site[new].server.logged(REFUSAL).await;

        replace(&mut site, old).await;
        site.wait_until_serving().await;
        site.assert_value(old, "kept").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_with_another_lock_waits_until_the_old_nodes_have_crashed() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let data = etcd_data(&etcd, "/data/");
    let lock = |path| etcd_lock(&etcd, path);
    let mut cluster = start(&release(RELEASE_0_5_0), |_| data.clone() + &lock("/old/")).await;
    let old = cluster.active().await;

    let (new, _link) = start_server(&(data.clone() + &lock("/new/")), binary(), None).await;
    let client = new.client(Some(&cluster.keys.root_token));
    client.unseal(&cluster.keys.keys[0]).await.unwrap();
    new.logged("has release 0.5.0 or older").await;
    cluster.put(old, "kept").await;
    assert!(cluster[old].health().await == Health::Active);

    cluster.end("KILL", &Vec::from_iter(0..NODES));
    new.logged("this node is active now").await;
    let secret = client.read("kv/data/a").await.unwrap().unwrap();
    assert!(secret.text.contains("kept"), "{}", secret.text);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_primary_refuses_an_old_secondary() {
    let primary = Site::start("west", Storage::File).await;
    let settings = SiteSettings::new("east", Storage::File);
    let secondary = SiteSettings { program: release(RELEASE_0_5_0), ..settings }.start().await;

    primary.write("sys/replication/dr/primary/enable", json!({})).await;
    let path = "sys/replication/dr/primary/secondary-token";
    let reply = primary.write(path, json!({"id": "east"})).await;
    let token = json!({"token": reply.member("wrap_info").unwrap()["token"]});

    let client = secondary.client().await;
    let error = client.write("sys/replication/dr/secondary/enable", &token).await.unwrap_err();
    assert!(error.to_string().contains("upgrade this secondary"), "{error}");
    primary.logged(REFUSAL).await;
}
