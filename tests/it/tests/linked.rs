//! Tests of a binary with providers of its own: `core/program/cli/examples/linked.rs`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use client::{Client, InitRequest};
use serde_json::json;
use tempfile::TempDir;

use crate::{
    setup::machine::{Machine, text},
    support::{
        FILE, TestServer, binary, cluster_listener, free_address, mount_kv, one_recovery_key,
        repository,
    },
};

const REDB: &str = "storage \"redb\" { path = \"{folder}/data\" }\n";
const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

fn program() -> PathBuf {
    // This also builds the example, unless `STRONGROOM_BIN` is set.
    binary();
    let path = std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("examples/linked");
    assert!(path.exists(), "run: cargo build --package strongroom --example linked");
    path
}

fn command(folder: &Path, line: &str) -> Command {
    let mut command = Command::new(program());
    command.env_clear().env("HOME", folder).current_dir(folder).args(line.split(' '));
    command
}

/// Checks that a command ends with one of these exit codes, and prints all these texts.
#[track_caller]
fn check(command: &mut Command, codes: &[i32], texts: &[&str]) {
    let output = command.output().unwrap();
    let printed = text(&output.stdout) + &text(&output.stderr);
    let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(codes.contains(&output.status.code().unwrap()), "{}: {printed}", output.status);
    for expected in texts {
        assert!(printed.contains(expected), "{expected:?} is not in: {printed}");
    }
}

/// Accepts warnings, because they depend on the machine.
#[track_caller]
fn diagnose(server: &TestServer, texts: &[&str]) {
    let line = "operator diagnose -config=server.hcl -skip=listener";
    check(&mut command(server.folder(), line), &[0, 2], texts);
}

/// Copies between two storage backends. Each has a directory with its name.
#[track_caller]
fn migrate(folder: &Path, from: &str, to: &str) {
    let config = format!(
        "storage_source {from:?} {{ path = {from:?} }}\n\
         storage_destination {to:?} {{ path = {to:?} }}\n\
         cluster_addr = \"https://{}\"\n",
        free_address()
    );
    fs::write(folder.join("migrate.hcl"), config).unwrap();
    check(&mut command(folder, "operator migrate -config=migrate.hcl"), &[0], &["Success!"]);
}

fn seal() -> String {
    format!("seal \"fixed\" {{\n current_key_id = \"1\"\n current_key = {KEY:?}\n}}\n")
}

async fn start(config: &str) -> TestServer {
    let listener = cluster_listener();
    let server = TestServer::launch_program(program(), free_address(), config, &listener, vec![]);
    server.ready().await;
    server
}

/// Initializes a server that has the linked seal, writes a secret, and returns the root token.
async fn fill(server: &TestServer) -> String {
    let token = server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
    server.active().await;
    write_secret(&server.client(Some(&token))).await;
    token
}

async fn write_secret(root: &Client) {
    mount_kv(root).await;
    root.write("kv/app", &json!({"password": "one"})).await.unwrap();
}

async fn expect_secret(server: &TestServer, token: &str) {
    let client = server.client(Some(token));
    let has_secret = async |_: &Client| {
        let reply = client.read("kv/app").await.ok().flatten();
        reply.is_some_and(|reply| reply.data() == Some(&json!({"password": "one"})))
    };
    server.until("return the secret", has_secret).await;
}

#[tokio::test]
async fn server_reload_diagnose_and_migrate_know_linked_providers() {
    let lock = "ha_storage \"latch\" { ha_enabled = true }\n";
    let storage = REDB.replace("/data", "/redb");
    let mut server = start(&format!("{storage}{lock}{}", seal())).await;
    server.logged("redb database opened").await;
    let token = fill(&server).await;
    server.reload().await;
    assert!(!server.log().contains("ERROR"), "{}", server.log());
    assert!(server.stop().success());
    diagnose(
        &server,
        &["\"redb\" answers and is initialized", "\"latch\" grants", "\"fixed\" wraps"],
    );

    migrate(server.folder(), "redb", "quorum");
    fs::remove_dir_all(server.folder().join("redb")).unwrap();
    migrate(server.folder(), "quorum", "redb");
    server.start_again().await;
    expect_secret(&server, &token).await;
}

#[tokio::test]
async fn a_running_server_moves_to_a_linked_backend() {
    let (mut old, root, old_keys) =
        TestServer::unsealed_with_listener(FILE, &cluster_listener()).await;
    write_secret(&root).await;
    let mut new = start(REDB).await;
    let keys = new.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    new.unseal(&keys).await;

    let line = format!("operator move -yes -to={} -to-token={}", new.url(), keys.root_token);
    let mut moving = command(new.folder(), &line);
    moving.env("STRONGROOM_ADDR", old.url()).env("STRONGROOM_TOKEN", &old_keys.root_token);
    check(&mut moving, &[0], &["The cluster has moved"]);
    assert!(old.stop().success());
    new.kill_and_restart().await;
    new.unseal(&keys).await;
    expect_secret(&new, &old_keys.root_token).await;
}

#[tokio::test]
async fn nodes_of_a_linked_clustered_backend_join_and_replicate() {
    let config = |join: &str| {
        format!("storage \"quorum\" {{\n path = \"{{folder}}/quorum\"\n {join}\n}}\n{}", seal())
    };
    let first = start(&config("")).await;
    let token = fill(&first).await;
    let join = format!("retry_join {{ leader_api_addr = {:?} }}", first.url());
    let second = start(&config(&join)).await;
    // The node can unseal only with the stored keys that the backend has replicated.
    expect_secret(&second, &token).await;

    let members = first.client(Some(&token)).read("sys/storage/raft/configuration").await;
    let members = members.unwrap().unwrap();
    assert_eq!(members.data().unwrap()["config"]["servers"].as_array().unwrap().len(), 2);
    second.reload().await;
    assert!(!second.log().contains("has no effect"), "{}", second.log());
    diagnose(&second, &["storage \"quorum\" has valid settings"]);
}

#[test]
fn the_wizard_sets_up_a_linked_clustered_backend() {
    let mut machine = Machine::new();
    machine.program = program();
    let made = machine.json(&["-first", "-storage=quorum"]);
    assert!(made["peer_credential"].is_string(), "the wizard has not seen a cluster");
    assert!(machine.dir.join("data/raft").is_dir());
    machine.kill_server();
    fs::remove_dir_all(machine.dir.join("data")).unwrap();
    check(&mut machine.wizard(&["-first"]), &[1], &["has lost the content of"]);
}

/// Runs the conformance suite on each linked provider.
fn conform(flags: &str, verdict: &str) {
    let folder = TempDir::new().unwrap();
    let test = |name: &str, config: &str, texts: &[&str]| {
        fs::write(folder.path().join("test.hcl"), config).unwrap();
        let line = format!("plugin test -config=test.hcl {flags} {name}");
        check(&mut command(folder.path(), &line), &[0], texts);
    };
    // A directory with the name of a provider is not the file of a plugin.
    fs::create_dir(folder.path().join("redb")).unwrap();
    let redb = "storage \"redb\" { path = \"redb\" }\n";
    test("redb", redb, &["D01 pass", "redb database opened", verdict]);
    test("quorum", &redb.replace("redb", "quorum"), &["D01 pass", "H01 pass", verdict]);
    assert!(!folder.path().join("quorum").exists());
    test("fixed", &format!("{redb}{}", seal()), &["K01 pass"]);
    check(&mut command(folder.path(), "plugin list"), &[0], &["storage redb", "ha-lock latch"]);
}

#[test]
fn the_plugin_commands_know_linked_providers() {
    conform("-only=S01,L01,B01,D01,H01,K01", " 0 failed");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn linked_providers_pass_the_whole_suite() {
    conform("-no-service", "Fit for one node: yes");
}

#[test]
fn the_suite_finds_writes_that_a_kill_loses() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("test.hcl");
    let test = |flags: &str| {
        command(folder.path(), &format!("plugin test -no-service -only=D01,D03 {flags} buffered"))
    };
    for (kind, flush) in [("put", false), ("deletion", true)] {
        let settings = format!("path = {kind:?}\n flush_puts = {flush}");
        fs::write(&path, format!("storage \"buffered\" {{\n {settings}\n}}\n")).unwrap();
        let lost = format!("an acknowledged {kind} is lost after a kill");
        let texts = [lost.as_str(), "D03 pass", "Fit for one node: no, because D01 failed"];
        check(&mut test("-config=test.hcl"), &[2], &texts);
    }
    check(&mut test("-config=test.hcl -volatile"), &[0], &["D01 skip"]);
    // A new process cannot read this configuration.
    let texts = ["D01 pass", "no process was killed", "a cluster: no, because only one process"];
    check(test("-config=/dev/stdin").stdin(fs::File::open(&path).unwrap()), &[0], &texts);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn three_nodes_tell_a_correct_clustered_backend_from_a_faulty_one() {
    let folder = TempDir::new().unwrap();
    let test = |rest: &str| command(folder.path(), &format!("plugin test -cluster {rest}"));

    check(&mut test("-only=N04 quorum"), &[0], &["N04 pass"]);

    let texts = ["S01 pass", "N03 FAIL", "returns a wrong value", "a cluster: no, because N03"];
    check(&mut test("-only=S01,N03 stale"), &[2], &texts);
}

#[test]
fn a_name_that_is_taken_stops_every_command() {
    let folder = TempDir::new().unwrap();
    for (name, problem) in [("redb", "was already added"), ("raft", "is reserved")] {
        let mut version = command(folder.path(), "version");
        check(version.env("CLUSTERED_NAME", name), &[1], &[name, problem]);
    }
}

#[test]
fn the_manual_shows_the_example() {
    let read = |path: &str| fs::read_to_string(repository().join(path)).unwrap();
    let example = read("plugins/examples/custom-binary/src/main.rs");
    assert!(read("docs/plugins/custom-binary.md").contains(&example));
}

#[test]
fn plugin_list_reads_the_configuration_of_a_witness() {
    let folder = TempDir::new().unwrap();
    let config = "witness = true\nstorage \"quorum\" { path = \"data\" }\n";
    fs::write(folder.path().join("server.hcl"), config).unwrap();
    check(&mut command(folder.path(), "plugin list -config=server.hcl"), &[0], &["quorum"]);
}
