//! Tests of the destination: what is refused, what a dry run leaves, and a killed import.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use testkit::postgresql;

use super::{assert_has_secret, assert_unchanged_by, ends_with, import, small_vault};
use crate::{
    import::harness::{Destination, OldVault},
    support::{FILE, INMEM, KillOnDrop, RAFT, binary, serve},
};

#[tokio::test]
async fn only_an_empty_and_separate_destination_is_written() {
    let mut vault = small_vault(OldVault::FILE, "").await;
    vault.api.write("kv/large", json!({ "value": "x".repeat(200_000) })).await;
    let destination = Destination::new(&vault, FILE);
    // The exit code is open, because a write of Vault in the background can look like damage.
    let text = destination.import(&vault, &vault.config(), &["-dry-run"]).await.text;
    assert!(text.contains("the dry run goes on, but a real import would stop here"), "{text}");
    vault.stop().await;

    let source = vault.folder().to_str().unwrap();
    let small = RAFT.replace(" }", "\n max_entry_size = 100000 }");
    for (stanza, expected) in [
        (FILE.replace("{folder}", source), (1, "overlap")),
        (RAFT.replace("{folder}", source), (1, "overlap")),
        (INMEM.to_owned(), (1, "keeps no data")),
        (FILE.replace("data", "strongroom.hcl/data"), (2, "it is not a folder")),
        (small, (2, "kv/large")),
    ] {
        let destination = Destination::new(&vault, &stanza);
        assert_unchanged_by(&mut import(&vault, &destination), (&vault, &destination), expected);
    }
    let sides = (&vault, &destination);
    assert_unchanged_by(
        import(&vault, &destination).arg("-work-dir=/missing"),
        sides,
        (2, "/missing"),
    );
    let remedy = "-from must name a Raft snapshot, or the configuration of the old server";
    assert_unchanged_by(&mut destination.command(&vault.keys_file()), sides, (1, remedy));

    for stanza in [FILE, RAFT] {
        let destination = Destination::new(&vault, stanza);
        let (sides, command) = ((&vault, &destination), || import(&vault, &destination));
        assert_unchanged_by(command().arg("-dry-run"), sides, (0, "has written nothing"));
        assert!(ends_with(0, &mut command()).contains("Success! Imported and verified"));
        assert_unchanged_by(&mut command(), sides, (2, "the destination has data"));
        assert_unchanged_by(command().arg("-dry-run"), sides, (2, "the destination has data"));
        let _server = destination.start(&vault).await;
        assert!(ends_with(2, &mut command()).contains("the destination is in use"));
        assert_has_secret(&vault).await;
    }
}

#[tokio::test]
async fn a_dry_run_warns_about_a_lock_in_the_folder_of_vault() {
    const WARNING: &str = "The new server cannot use its HA lock";
    let with_lock = |path: &str| format!("{FILE}ha_storage \"raft\" {{ path = {path:?} }}\n");
    let mut vault = small_vault(OldVault::FILE, "").await;
    vault.stop().await;

    let unused = Destination::new(&vault, &with_lock("{folder}/lock"));
    let sides = (&vault, &unused);
    let text = assert_unchanged_by(import(&vault, &unused).arg("-dry-run"), sides, (0, "Success!"));
    assert!(!text.contains(WARNING), "{text}");

    let used = Destination::new(&vault, &with_lock(vault.folder().join("data").to_str().unwrap()));
    let sides = (&vault, &used);
    let text = assert_unchanged_by(import(&vault, &used).arg("-dry-run"), sides, (0, WARNING));
    assert!(text.contains("contains data of Vault") && !text.contains("Success!"), "{text}");

    // The operator can still correct the stanza after the import.
    assert!(ends_with(0, &mut import(&vault, &used)).contains("Success! Imported and verified"));
}

/// Kills an import after it has written entries. The log of each key is larger than the pipe, so the
/// command cannot end while the test does not read.
fn kill_during_the_copy(command: &mut Command) {
    command.arg("-log-level=debug").stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = KillOnDrop(command.spawn().unwrap());
    let mut log = BufReader::new(child.0.stderr.take().unwrap()).lines();
    assert!(log.any(|line| line.unwrap().contains("copied \"")), "the import has ended early");
    child.0.kill().unwrap();
    child.0.wait().unwrap();
}

#[tokio::test]
async fn a_killed_import_stays_closed_and_is_replaced() {
    let mut vault = small_vault(OldVault::FILE, "").await;
    vault.api.mount("many", "kv").await;
    let api = &vault.api;
    let write = async |number: u32| {
        api.write(&format!("many/{}/{number}", "long-name/".repeat(90) + "x"), json!({ "n": 1 }))
            .await;
    };
    stream::iter(0..200).for_each_concurrent(8, write).await;
    vault.stop().await;

    for stanza in [FILE, RAFT] {
        let destination = Destination::new(&vault, stanza);
        kill_during_the_copy(&mut import(&vault, &destination));
        let remedy = "run \"strongroom operator import\" again";
        let config = destination.folder().join("strongroom.hcl");
        assert!(ends_with(1, serve(&config).env_clear()).contains(remedy));

        let folder = destination.folder().to_str().unwrap();
        let from = stanza.replace("storage", "storage_source").replace("{folder}", folder);
        let to = format!("storage_destination \"file\" {{ path = \"{folder}/other\" }}");
        fs::write(destination.folder().join("migrate"), from + &to).unwrap();
        let mut migrate = Command::new(binary());
        migrate.env_clear().args(["operator", "migrate", "-config=migrate"]).current_dir(folder);
        assert!(ends_with(2, &mut migrate).contains(remedy));

        // The second run has less data, so entries of the first one would show.
        let text = ends_with(0, import(&vault, &destination).arg("-skip=many/"));
        assert!(text.contains("deleting the incomplete copy of an earlier import"), "{text}");
        let _server = destination.start(&vault).await;
        assert_has_secret(&vault).await;
        assert_eq!(vault.api.status("LIST many/", Value::Null).await, 404);
    }
}

#[tokio::test]
async fn a_database_gets_its_tables_only_from_a_real_import() {
    let database = postgresql::Server::start().unwrap();
    let mut vault = small_vault(OldVault::FILE, "").await;
    vault.stop().await;
    let stanza = format!("storage \"postgresql\" {{ connection_url = \"{}\" }}", database.url());
    let destination = Destination::new(&vault, &stanza);
    ends_with(0, import(&vault, &destination).arg("-dry-run"));
    let tables = database.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'");
    assert_eq!(tables.unwrap().trim(), "0");

    ends_with(0, &mut import(&vault, &destination));
    assert!(ends_with(2, &mut import(&vault, &destination)).contains("the destination has data"));
    let _server = destination.start(&vault).await;
    assert_has_secret(&vault).await;
}
