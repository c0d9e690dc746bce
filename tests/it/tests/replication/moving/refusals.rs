//! Tests of the checks that stop a move before the switch, and of a relay that fails after it.

use std::{fs, process::Command, time::Instant};

use client::ApiRequest;
use serde_json::json;
use tempfile::TempDir;

use super::{check_move, complete_move, start_empty};
use crate::replication::{
    link::DR,
    shell::Shell,
    site::{Site, SiteSettings, Storage},
};

/// Starts an old site with a KV engine of version 1 at `plain/`, and an empty new site.
async fn start_pair(new: Storage) -> (Site, Site) {
    let new = start_empty(SiteSettings::new("new", new));
    let (old, new) = tokio::join!(Site::start("old", Storage::File), new);
    old.write("sys/mounts/plain", json!({"type": "kv"})).await;
    (old, new)
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_addresses_and_large_entries_change_nothing() {
    let small = "storage \"raft\" {\n path = \"{folder}/data\"\n max_entry_size = 131072\n}\n";
    let (old, mut new) = start_pair(Storage::Stanza(small.to_owned())).await;
    check_move(&new, &old, "", 2, &["has the mount kv/", "Nothing was changed"]);
    check_move(&old, &old, "", 1, &["lead to the same cluster"]);
    check_move(&old, &new, "-output-curl-string", 1, &["cannot print them"]);
    let (folder, to) = (TempDir::new().unwrap(), new[0].server.url());
    let shell = Shell::new(&old, folder.path());
    shell.check(&format!("strongroom operator move -yes -to={to}"), 1, &["with -to-token"]);
    let line = format!("strongroom operator move -to={to} -to-token={}", new.token);
    shell.check(&line, 1, &["needs a confirmation"]);
    new.write("sys/namespaces/team", json!({})).await;
    check_move(&old, &new, "", 2, &["has the namespace \"team/\""]);
    new.client().await.delete("sys/namespaces/team").await.unwrap();

    for name in ["first", "second"] {
        old.write(&format!("plain/{name}"), json!({"text": "x".repeat(200_000)})).await;
    }
    check_move(
        &old,
        &new,
        "",
        2,
        &["plain/", "first", "second", "the value has 200", "cannot move"],
    );
    for site in [&old, &new] {
        assert_eq!(site.status(DR).await["mode"], "disabled");
    }
    for name in ["first", "second"] {
        old.client().await.delete(&format!("plain/{name}")).await.unwrap();
    }
    complete_move(&old, &mut new);
    check_move(&old, &new, "", 0, &["has moved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_storage_that_loses_data_stops_the_move() {
    let (old, mut new) = start_pair(Storage::File).await;
    for name in ["lost", "changed", "kept"] {
        old.write(&format!("plain/{name}"), json!({"name": name})).await;
    }
    check_move(&old, &new, "-prepare", 0, &["entries are equal", "without -prepare"]);
    // The node itself would notice the loss of its last writes.
    new.end("TERM", &[0]);
    new.restart_all().await;
    new.catch_up(DR, &old).await;
    let file = |name: &str| {
        let found = Command::new("find").arg(new[0].server.folder()).args(["-name", name]).output();
        String::from_utf8(found.unwrap().stdout).unwrap().trim().to_owned()
    };
    fs::remove_file(file("_lost")).unwrap();
    fs::copy(file("_kept"), file("_changed")).unwrap();
    check_move(&old, &new, "", 2, &["2 entries differed"]);
    assert_eq!(old.status(DR).await["mode"], "primary");

    check_move(&old, &new, "-prepare", 0, &["In the last comparison, 2 entries differed"]);
    complete_move(&old, &mut new);
    for name in ["lost", "changed"] {
        let secret = new.client().await.read(&format!("plain/{name}")).await.unwrap().unwrap();
        assert_eq!(secret.data(), Some(&json!({"name": name})));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_directions_of_the_link_must_work() {
    let (old, mut new) = start_pair(Storage::File).await;
    new.link().await.down();
    check_move(
        &old,
        &new,
        "-prepare",
        2,
        &["The switch would fail", "no request could be relayed"],
    );
    check_move(&old, &new, "", 2, &["no request could be relayed", "run the command again"]);
    new.link().await.pass();
    old.link().await.down();
    check_move(&old, &new, "-wait=1s", 2, &["Problem with \"new-", "Nothing has switched"]);
    old.write("plain/a", json!({"n": 1})).await;
    old.link().await.pass();
    complete_move(&old, &mut new);

    let id = old.status(DR).await["secondary_id"].clone();
    old.write("plain/a", json!({"n": 2})).await;
    let folder = TempDir::new().unwrap();
    let shell = Shell::new(&new, folder.path());
    let remove = format!("STRONGROOM_TOKEN={} strongroom operator replication remove", new.token);
    shell.check(&format!("{remove} {id}"), 1, &["still relays requests", "needs a confirmation"]);
    shell.check(&format!("{remove} -yes {id}"), 0, &["Success!"]);
    let refused = old[0].root.read("plain/a").await.unwrap_err();
    assert!(refused.to_string().contains("cannot reach its new nodes"), "{refused}");
    let start = Instant::now();
    while old[0].root.send(&ApiRequest::get("sys/health")).await.unwrap().status.as_u16() != 503 {
        old.pause(start, "the old cluster still counts as healthy").await;
    }
    old.logged("cannot relay the requests of clients").await;

    let operator = old[0].with_token(&old.operation_token().await);
    let saved = operator.send(&ApiRequest::get("sys/storage/raft/snapshot")).await.unwrap();
    assert_eq!(saved.status.as_u16(), 200);
    operator.write("sys/replication/dr/secondary/promote", &json!({})).await.unwrap();
    assert!(old[0].root.read("plain/a").await.unwrap().is_some());
    check_move(&old, &new, "", 2, &["are both primaries"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn each_node_tries_once_to_reach_the_new_cluster() {
    let old = SiteSettings { nodes: 2, ..SiteSettings::new("old", Storage::Raft) }.start().await;
    let mut new = start_empty(SiteSettings::new("new", Storage::File)).await;
    complete_move(&old, &mut new);

    new.link().await.down();
    old.logged("steps down, because it has the outage relay").await;
    old.logged("has the outage relay, and no standby can take over").await;
    assert_eq!(old.log().matches("steps down, because it has the outage").count(), 1);
}
