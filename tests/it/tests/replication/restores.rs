//! Tests that the restore of a cluster's own snapshot keeps its role, its links and its epoch.

use std::fs::File;

use client::{ApiRequest, Method, Transfer};
use serde_json::json;

use super::{
    link::{DR, PERFORMANCE},
    site::{Site, Storage},
};

const SNAPSHOT: &str = "sys/storage/raft/snapshot";

async fn save(site: &Site) -> File {
    let (client, file) = (site.client().await, tempfile::tempfile().unwrap());
    let saved = client.transfer(&ApiRequest::get(SNAPSHOT), Transfer::Download(&file)).await;
    saved.unwrap().check().unwrap();
    file
}

/// Restores a snapshot, and returns the warning.
async fn restore(site: &Site, file: &File) -> String {
    let request = ApiRequest::new(Method::POST, format!("{SNAPSHOT}-force"));
    let request = request.query("as_original", "true");
    let reply = site.client().await.transfer(&request, Transfer::Upload(file)).await.unwrap();
    assert_eq!(reply.status.as_u16(), 204, "{}", reply.text);
    reply.header_warning().unwrap_or_default().to_owned()
}

async fn put(site: &Site, name: &str) {
    site.write(&format!("kv/data/{name}"), json!({"data": {"k": "v"}})).await;
}

async fn secrets(site: &Site) -> Vec<String> {
    site.client().await.list("kv/metadata").await.unwrap()
}

async fn follow_again(site: &Site, kind: &str, primary: &Site) {
    site.reports(kind, &["not in the history of the primary"]).await;
    site.write(&format!("sys/replication/{kind}/secondary/update-primary"), json!({})).await;
    site.catch_up(kind, primary).await;
}

#[tokio::test]
async fn a_revoked_secondary_stays_out_and_a_newer_one_keeps_its_link() {
    for (kind, storage) in [(DR, Storage::Raft), (PERFORMANCE, Storage::File)] {
        let start = |name| Site::start(name, Storage::File);
        let (west, mut east, mut north) =
            tokio::join!(Site::start("west", storage), start("east"), start("north"));
        east.join(kind, &west).await;
        let (snapshot, primary) = (save(&west).await, format!("sys/replication/{kind}/primary"));
        north.join(kind, &west).await;
        // The keyring of the snapshot lacks the key of the later records.
        west.write("sys/rotate", json!({})).await;
        west.write(&format!("{primary}/revoke-secondary"), json!({"id": "east"})).await;
        assert!(restore(&west, &snapshot).await.contains("Secondaries may stop following"));
        assert_eq!(west.status(kind).await["known_secondaries"], json!(["north"]));
        east.reports(kind, &["it was revoked"]).await;
        follow_again(&north, kind, &west).await;

        west.write(&format!("{primary}/disable"), json!({})).await;
        assert!(restore(&west, &snapshot).await.contains("from primary to disabled"));
        assert_eq!(west.status(kind).await["mode"], "disabled");
    }
}

#[tokio::test]
async fn a_restore_repairs_the_lost_link_of_a_primary() {
    let mut west = Site::start("west", Storage::File).await;
    west.activation_token(DR, "east").await;
    let snapshot = save(&west).await;
    assert!(west[0].server.stop().success());
    let link = west[0].server.folder().join("data/core/replication/private/dr/_link");
    std::fs::remove_file(link).unwrap();
    west[0].server.start_again().await;
    west[0].server.unseal(&west.keys).await;
    assert!(restore(&west, &snapshot).await.contains("replaces corrupt records"));
    assert_eq!(west.status(DR).await["known_secondaries"], json!(["east"]));
}

#[tokio::test]
async fn a_restore_undoes_no_switch() {
    let (mut west, mut east) =
        tokio::join!(Site::start("west", Storage::Raft), Site::start("east", Storage::File));
    put(&west, "old").await;
    east.join(DR, &west).await;
    west.token.clone_from(&east.token);
    let (of_west, of_east) = (save(&west).await, save(&east).await);
    west.switch_to(&east).await;
    put(&east, "new").await;
    let epoch = east.status(DR).await["epoch"].as_u64().unwrap();

    let warning = restore(&west, &of_west).await;
    assert_eq!(west.status(DR).await["mode"], "secondary");
    assert!(warning.contains("stays a secondary"), "{warning}");
    follow_again(&west, DR, &east).await;

    restore(&east, &of_east).await;
    let status = east.status(DR).await;
    assert_eq!((&status["mode"], &status["epoch"]), (&json!("primary"), &json!(epoch)));
    assert_eq!(secrets(&east).await, ["old"]);
    put(&east, "newer").await;
    follow_again(&west, DR, &east).await;

    // In an emergency, a promotion serves the restored data.
    east.kill_all();
    restore(&west, &of_west).await;
    west.promote(DR).await;
    assert_eq!(secrets(&west).await, ["old"]);
    assert_eq!(west.status(DR).await["epoch"], epoch + 1);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_restore_undoes_a_join_but_no_departure() {
    for kind in [DR, PERFORMANCE] {
        let (west, mut east) =
            tokio::join!(Site::start("west", Storage::File), Site::start("east", Storage::File));
        put(&west, "copied").await;
        put(&east, "own").await;
        let alone = save(&east).await;
        east.join(kind, &west).await;
        let joined = save(&east).await;
        restore(&east, &alone).await;
        let own_token = east.keys.root_token.clone();
        let shared_token = std::mem::replace(&mut east.token, own_token);
        assert_eq!(secrets(&east).await, ["own"]);

        restore(&east, &joined).await;
        east.token = shared_token;
        assert_eq!(east.status(kind).await["mode"], "disabled");
        assert_eq!(secrets(&east).await, ["copied"]);
    }
}

#[tokio::test]
async fn a_copy_takes_the_links_from_a_later_snapshot_of_its_original() {
    let (west, mut spare) =
        tokio::join!(Site::start("west", Storage::File), Site::start("spare", Storage::File));
    west.activation_token(DR, "east").await;
    restore(&spare, &save(&west).await).await;
    spare[0].server.unseal(&west.keys).await;
    spare.token.clone_from(&west.token);
    west.write("sys/replication/dr/primary/revoke-secondary", json!({"id": "east"})).await;
    west.activation_token(DR, "north").await;
    restore(&spare, &save(&west).await).await;
    assert_eq!(spare.status(DR).await["known_secondaries"], json!(["north"]));
}
