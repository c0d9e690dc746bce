//! Tests of entries that a secondary cannot store or read.

use std::time::Duration;

use logical::Code;
use plugin_api::{Op, Storage, Write};
use replication::Kind::{self, Dr, Performance};
use serde_json::{Value, json};
use storage::{BATCH_BYTES_MIN, BATCH_OPS_MIN, KEY_BYTES_MIN, VALUE_BYTES_MIN};

use super::{assert_refused, until_reported};
use crate::tests::{
    server::FlakyStorage,
    site::{Site, until},
};

fn large() -> Value {
    json!({"k": "v".repeat(100_000)})
}

async fn with_small_secondary() -> (Site, Site) {
    let west = Site::start("west").await;
    west.write("sys/mounts/kv", json!({"type": "kv"})).await;
    (west, Site::start_on("east", FlakyStorage::with_max_value_bytes(64 << 10)).await)
}

#[tokio::test]
async fn clusters_on_the_minimum_limits_replicate() {
    let batches = || FlakyStorage::with_minimums(BATCH_OPS_MIN, BATCH_BYTES_MIN);
    let journal = || FlakyStorage::with_minimums(1, KEY_BYTES_MIN + VALUE_BYTES_MIN);
    let secret = json!({"k": "v".repeat(50_000)});

    for (kind, primary, secondary) in
        [(Dr, batches(), journal()), (Performance, journal(), batches())]
    {
        let west = Site::start_on("west", primary).await;
        let mut east = Site::start_on("east", secondary).await;
        west.write("sys/namespaces/team", json!({})).await;
        west.write("team/sys/mounts/kv", json!({"type": "kv"})).await;
        for number in 0..4 {
            west.write(&format!("team/kv/{number}"), secret.clone()).await;
        }

        east.join(kind, &west).await;
        west.write("team/kv/later", secret.clone()).await;
        west.write("team/auth/token/create", json!({"policies": ["default"]})).await;
        east.catch_up(kind, &west).await;
        match kind {
            Dr => assert_eq!(east.replicated_entries().await, west.replicated_entries().await),
            Performance => assert_eq!(east.get("team/kv/later", "").await.unwrap(), secret),
        }
    }
}

#[tokio::test]
async fn a_primary_refuses_what_a_secondary_cannot_store_until_it_is_removed() {
    for kind in Kind::ALL {
        let (mut west, mut east) = with_small_secondary().await;
        east.join(kind, &west).await;
        assert_refused(west.call("kv/a", "", large()).await, Code::TooLarge, "secondary east");
        // Only a DR secondary receives local data.
        assert_eq!(west.call("cubbyhole/a", "", large()).await.is_ok(), kind == Performance);
        west.write("kv/a", json!({"k": "small"})).await;
        east.catch_up(kind, &west).await;
        east.kill().await;
        west.restart().await;
        assert_refused(west.call("kv/a", "", large()).await, Code::TooLarge, "secondary east");
        let revoke = format!("sys/replication/{kind}/primary/revoke-secondary");
        west.write(&revoke, json!({"id": "east"})).await;
        until("the limit has ended", async || west.call("kv/a", "", large()).await.is_ok()).await;
    }
}

#[tokio::test]
async fn the_primary_names_the_mount_and_path_of_an_older_entry_that_stops_a_link() {
    let (west, east) = with_small_secondary().await;
    west.write("kv/team/big", large()).await;
    let token = west.activation_token(Dr, "east").await;
    east.write("sys/replication/dr/secondary/enable", json!({"token": token})).await;
    until_reported(&west, Dr, "problems", "mount kv/, and its path there begins with kv1/team/big")
        .await;
    west.delete("kv/team/big").await;
    east.node.replication.links(&east.active()).reconnect(Dr);
    east.catch_up(Dr, &west).await;
}

#[tokio::test]
async fn reindex_replaces_and_deletes_damaged_entries() {
    for kind in Kind::ALL {
        let (west, mut east) = (Site::start("west").await, Site::start("east").await);
        west.write("sys/mounts/kv", json!({"type": "kv"})).await;
        west.write("kv/a", json!({"k": "first"})).await;
        east.join(kind, &west).await;
        let mount = west.namespace().mounts.at("kv").unwrap();
        let keys = [
            format!("{}kv1/a", mount.data_prefix()),
            format!("{}{}", mount.class.records(), mount.record.uuid),
            super::STRAY.to_owned(),
        ];
        let writes: Vec<_> = keys.iter().map(|it| Write::Put(it.clone(), "junk".into())).collect();
        east.storage.apply(Op::within(Duration::from_secs(60)), &[], &writes).await.unwrap();
        match kind {
            Dr => drop(east.operate("reindex", json!({})).await.unwrap()),
            Performance => east.write("sys/replication/reindex", json!({})).await,
        }
        for key in &keys {
            let good = west.active().barrier.get(key).await;
            until(key, async || east.active().barrier.get(key).await == good).await;
        }
        west.write("kv/a", json!({"k": "second"})).await;
        east.catch_up(kind, &west).await;
    }
}
