//! Tests that a cluster saves its data before a primary replaces it, and that the printed undo works.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::{
    ledger::Ledger,
    link::{DR, PERFORMANCE},
    shell::Shell,
    site::{Site, SiteSettings, Storage},
};

const ENABLE: &str = "sys/replication/dr/secondary/enable";

/// Returns the printed command that has this flag.
fn printed<'a>(text: &'a str, flag: &str) -> &'a str {
    let found = text.lines().find(|it| it.starts_with("    strongroom ") && it.contains(flag));
    found.unwrap_or_else(|| panic!("no undo with {flag}: {text}"))
}

fn undo_online(shell: &Shell, token: &str, text: &str) {
    shell.check(&format!("VAULT_TOKEN={token} {}", printed(text, "-force")), 0, &[]);
}

async fn undo_offline(shell: &Shell, site: &mut Site, text: &str) {
    assert!(site[0].server.stop().success());
    let config = site[0].server.config().to_str().unwrap();
    shell.check(&printed(text, "-config").replace("SERVER_CONFIG", config), 0, &[]);
    site.restart_all().await;
}

async fn pair(storage: Storage) -> (Site, Site) {
    tokio::join!(Site::start("west", Storage::File), Site::start("east", storage))
}

/// Runs `join` while a client writes. Returns the acknowledged writes, and the standard error.
async fn join_under_load(shell: &Shell, site: &Site, token: &str) -> (Ledger, String) {
    let mut ledger = Ledger::new(100);
    ledger.write(site, 20).await;

    let client = site.client().await.without_retries();
    let writer = tokio::spawn(async move {
        while ledger.step(&client).await.is_ok() {}
        ledger
    });
    let joined = shell.check(&format!("replication join -yes {token}"), 0, &["Saving"]);

    assert!(!joined.out.contains("restore"), "{joined:?}");
    (writer.await.unwrap(), joined.err)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_online_undo_of_a_join_has_every_acknowledged_write() {
    for (kind, storage) in [(DR, Storage::File), (PERFORMANCE, Storage::Raft)] {
        let (west, mut east) = pair(storage).await;
        let shell = Shell::new(&east, east[0].server.folder());
        let token = west.activation_token(kind, "east").await;
        let shared = west.shared_token().await;
        let (ledger, text) = join_under_load(&shell, &east, &token).await;

        let valid = if kind == DR { east.operation_token().await } else { shared };
        undo_online(&shell, &valid, &text);

        east.kill_all();
        east.restart_all().await;
        assert_eq!(east.status(kind).await["mode"], "disabled");
        ledger.assert_complete(&east).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relaying_secondary_prints_only_the_offline_undo() {
    let (west, mut east) = pair(Storage::Raft).await;
    let shell = Shell::new(&east, east[0].server.folder());
    west.write("sys/replication/dr/primary/enable", json!({})).await;
    let request = json!({"id": "east", "relay": true});
    let reply = west.write("sys/replication/dr/primary/secondary-token", request).await;
    let token = reply.member("wrap_info").unwrap()["token"].as_str().unwrap();

    let (mut ledger, text) = join_under_load(&shell, &east, token).await;
    assert!(!text.contains("-force"), "{text}");

    undo_offline(&shell, &mut east, &text).await;
    ledger.assert_complete(&east).await;
    ledger.write(&east, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_undo_of_update_primary_brings_unreplicated_writes_back() {
    let (mut west, mut east) = pair(Storage::File).await;
    let shell = Shell::new(&west, west[0].server.folder());
    east.join(DR, &west).await;
    east.promote(DR).await;

    let mut ledger = Ledger::new(100);
    ledger.write(&west, 10).await;
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    west.token.clone_from(&east.token);

    // The first run leaves a consent that is still unused when the second one saves.
    east.kill_all();
    let update = format!("replication update-primary -yes -wait=0 -dr-token={}", west.token);
    shell.check(&update, 0, &[]);
    let text = shell.check(&update, 0, &["still a secondary"]).err;
    east.restart_all().await;
    west.catch_up(DR, &east).await;

    undo_online(&shell, &west.token, &text);
    west.reports(DR, &["not in the history of the primary"]).await;

    // A reindex discards the same commits.
    let reply = west.write("sys/replication/dr/secondary/reindex", json!({})).await;
    assert_eq!(reply.status.as_u16(), 204);
    west.catch_up(DR, &east).await;
    let text = reply.header_warning().unwrap().replace(" strongroom ", "\n    strongroom ");
    undo_offline(&shell, &mut west, &text).await;

    west.reports(DR, &["not in the history of the primary"]).await;
    west.promote(DR).await;
    west.token = west.keys.root_token.clone();
    ledger.assert_complete(&west).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_performance_secondary_gets_the_data_of_its_former_primary_back() {
    let (west, mut east) = pair(Storage::File).await;
    let other = Site::start("other", Storage::File).await;
    let shell = Shell::new(&east, east[0].server.folder());
    let mut ledger = Ledger::new(100);
    ledger.write(&west, 10).await;
    east.join(PERFORMANCE, &west).await;

    let token = other.activation_token(PERFORMANCE, "east").await;
    let valid = other.shared_token().await;
    let update = format!("strongroom operator replication update-primary -yes {token}");
    let text = shell.check(&format!("VAULT_TOKEN={} {update}", east.token), 0, &[]).err;

    undo_online(&shell, &valid, &text);
    east.reports(PERFORMANCE, &["not in the history of the primary"]).await;
    ledger.assert_complete(&east).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_destination_of_a_move_gets_its_policies_and_tokens_back() {
    let (west, east) = pair(Storage::File).await;
    east.client().await.delete("sys/mounts/kv").await.unwrap();
    let policy = json!({"policy": "path \"a\" { capabilities = [\"read\"] }"});
    east.write("sys/policies/acl/own", policy).await;

    let folder = TempDir::new().unwrap();
    let to = format!("-to={} -to-token={}", east[0].server.url(), east.token);
    let line = format!("strongroom operator move -yes -prepare -reject-losses {to}");
    let text = Shell::new(&west, folder.path()).check(&line, 0, &[]).err;

    let shell = Shell::new(&east, folder.path());
    undo_online(&shell, &east.operation_token().await, &text);
    shell.check("strongroom policy read own", 0, &["capabilities"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_join_keeps_the_data_and_the_activation_token() {
    let (west, east) = pair(Storage::File).await;
    let shell = Shell::new(&east, east[0].server.folder());
    let token = west.activation_token(DR, "east").await;
    assert!(!shell.check("replication join -yes wrong", 2, &[]).err.contains("Saving"));

    // No seal opens a snapshot without this entry.
    fs::remove_file(east[0].server.folder().join("data/core/hsm/_barrier-unseal-keys")).unwrap();
    // The refusal counts a use of this token while the writes are still paused.
    let limited = "VAULT_TOKEN=$(strongroom token create -policy=root -use-limit=9 -field=token)";
    let line = format!("{limited} strongroom operator replication join -yes {token}");
    shell.check(&line, 2, &["could not be saved", "nothing was changed", "-allow-unsaved"]);
    Ledger::new(100).write(&east, 1).await;
    Site::start("north", Storage::File).await.write(ENABLE, json!({"token": token})).await;

    let token = west.activation_token(DR, "second").await;
    let line = format!("replication join -yes -allow-unsaved {token}");
    let joined = shell.check(&line, 0, &["could not be saved"]);
    assert!(!joined.err.contains("snapshot restore"), "{joined:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_join_through_a_standby_outlasts_its_client() {
    let west = Site::start("west", Storage::File).await;
    let east = SiteSettings { nodes: 3, ..SiteSettings::new("east", Storage::Raft) }.start().await;
    let shell = Shell::new(&east, east[0].server.folder());
    let mut ledger = Ledger::new(200_000);
    ledger.write(&east, 100).await;

    let token = west.activation_token(DR, "east").await;
    let line = format!("exec strongroom operator replication join -yes {token}");
    let mut command = shell.command(&line).spawn().unwrap();
    east.logged("Saving the present data").await;
    command.kill().unwrap();
    command.wait().unwrap();
    east.catch_up(DR, &west).await;

    let log = east.log();
    let (_, rest) = log.split_once("has saved the previous data as \"").unwrap();
    let (file, _) = rest.split_once('"').unwrap();
    let restore = format!("    strongroom operator snapshot restore -force {file}");
    undo_online(&shell, &east.operation_token().await, &restore);
    ledger.assert_complete(&east).await;
}
