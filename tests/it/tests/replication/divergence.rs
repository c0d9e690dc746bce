//! Tests that a secondary stops, and keeps its data, if its primary has lost or hidden commits.

use std::{fs, path::Path, process::Command, time::Instant};

use client::{ApiRequest, Method, Transfer};
use serde_json::json;

use super::{
    ledger::Ledger,
    link::{DR, number},
    site::{Site, Storage},
};
use crate::cluster::store::StoreKind;

const SNAPSHOT: &str = "sys/storage/raft/snapshot";
/// Parts of the sentence that both sides report.
const DIVERGED: &[&str] = &["not in the history of the primary", "promote the secondary to keep"];

#[tokio::test]
async fn a_restored_snapshot_stops_the_secondaries() {
    let start = |name| Site::start(name, Storage::File);
    let (mut west, mut east, mut north) =
        tokio::join!(Site::start("west", Storage::Raft), start("east"), start("north"));
    east.join(DR, &west).await;
    north.join(DR, &west).await;
    let (mut ledger, mut restored) = (Ledger::new(16), Ledger::new(16));
    let (client, path) = (west.client().await, west[0].server.folder().join("backup"));
    let file = fs::File::create(&path).unwrap();
    let saved = client.transfer(&ApiRequest::get(SNAPSHOT), Transfer::Download(&file)).await;
    saved.unwrap().check().unwrap();
    west.write("sys/rotate", json!({})).await;
    ledger.write(&west, 10).await;
    east.catch_up(DR, &west).await;
    north.catch_up(DR, &west).await;

    west.link().await.down();
    let (request, file) = (ApiRequest::new(Method::POST, SNAPSHOT), fs::File::open(path).unwrap());
    client.transfer(&request, Transfer::Upload(&file)).await.unwrap().check().unwrap();
    restored.write(&west, 5).await;
    assert_stops_and_keeps(&west, &east, &ledger).await;

    north.reports(DR, DIVERGED).await;
    north.write("sys/replication/dr/secondary/update-primary", json!({})).await;
    north.catch_up(DR, &west).await;
    // The next activation continues the history, although the restore has undone a rotation.
    west.kill_all();
    west.restart_all().await;
    restored.write(&west, 5).await;
    north.catch_up(DR, &west).await;
    north.has_no_problem(DR).await;
    north.promote(DR).await;
    restored.assert_complete(&north).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_postgresql_backup_below_a_running_primary_stops_the_secondary() {
    let west = Site::start("west", Storage::Server(StoreKind::Postgresql));
    let (mut west, mut east) = tokio::join!(west, Site::start("east", Storage::File));
    east.join(DR, &west).await;
    let (data, backup) =
        (west.stores[0].folder().to_owned(), east[0].server.folder().join("backup"));
    west.stores[0].crash();
    copy_folder(&data, &backup);
    west.stores[0].start_again().await;
    write_until_accepted(&west).await;
    let mut ledger = Ledger::new(16);
    ledger.write(&west, 10).await;
    east.catch_up(DR, &west).await;

    west.link().await.down();
    west.stores[0].crash();
    fs::remove_dir_all(&data).unwrap();
    copy_folder(&backup, &data);
    west.stores[0].start_again().await;
    assert_stops_and_keeps(&west, &east, &ledger).await;
}

/// Makes the primary reuse the secondary's number, and repairs their link. Checks that both report
/// the difference, and that the promoted secondary has the commits that the primary has lost.
async fn assert_stops_and_keeps(primary: &Site, secondary: &Site, ledger: &Ledger) {
    let at = number(&secondary.status(DR).await["last_remote_wal"]);
    write_until_accepted(primary).await;
    while number(&primary.status(DR).await["last_wal"]) <= at {
        write_until_accepted(primary).await;
    }
    primary.link().await.reset();
    secondary.reports(DR, DIVERGED).await;
    primary.reports(DR, DIVERGED).await;
    secondary.promote(DR).await;
    ledger.assert_complete(secondary).await;
    assert!(secondary.client().await.list("kv/metadata/other").await.unwrap().len() <= 1);
}

/// Writes a new secret outside of the ledger. Repeats this while the site recovers.
async fn write_until_accepted(site: &Site) {
    let (start, body) = (Instant::now(), json!({"data": {"a": "b"}}));
    let path = format!("kv/data/other/{}", crypto::random::uuid());
    while let Err(error) = site.client().await.write(&path, &body).await {
        site.pause(start, &format!("{} takes no write: {error}", site.name)).await;
    }
}

/// Copies a folder with its owners and permissions.
fn copy_folder(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}
