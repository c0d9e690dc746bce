//! Tests of `operator snapshot restore -config`, which works on the storage of stopped servers.

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use client::{Client, InitResult};
use futures_util::{StreamExt, stream};
use testkit::objects::{BUCKET, Cloud, Service};

use super::{FILE, RAFT, command, get, put, run};
use crate::{
    cluster::{
        nodes::{Cluster, NODES},
        store::{Store, StoreKind},
    },
    dynamodb::Dynamodb,
    support::{KillOnDrop, TestServer, binary, cluster_listener, mount_kv},
};

const UNDO: &str = "    strongroom operator snapshot restore -config=SERVER_CONFIG ";

/// A server with the secret `a`, and a snapshot of it.
struct Saved {
    server: TestServer,
    root: Client,
    keys: InitResult,
    file: PathBuf,
}

impl Saved {
    async fn start(stanza: &str, value: &str) -> Self {
        let (server, root, keys) =
            TestServer::unsealed_with_listener(stanza, &cluster_listener()).await;
        mount_kv(&root).await;
        put(&root, "a", value).await;

        let file = server.folder().join("a.snap");
        run(&server, &keys.root_token, &["save"], &file);
        Self { server, root, keys, file }
    }

    fn stop(&mut self) {
        assert!(self.server.stop().success());
    }

    async fn starts_with(&mut self, value: &str) {
        self.server.start_again().await;
        self.server.unseal(&self.keys).await;
        assert_eq!(get(&self.root, "a").await, value);
        assert!(!self.server.log().contains("rollback"), "{}", self.server.log());
    }
}

fn offline(server: &TestServer, flags: &[&str], file: &Path) -> Command {
    let config = format!("-config={}", server.config().display());
    let mut command = command(server, "", &[&["restore", &config], flags].concat(), file);
    command.env("TMPDIR", server.folder());
    command
}

/// Runs a command, checks its exit code, and returns its standard error.
fn ends_with(code: i32, mut command: Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Runs a command, and returns the file of the offline undo that it prints.
fn undo_of(command: Command) -> PathBuf {
    let text = ends_with(0, command);
    assert!(!text.contains("next heartbeat"), "the undo waits after a clean stop: {text}");
    let file = PathBuf::from(text.lines().find_map(|line| line.strip_prefix(UNDO)).expect(&text));
    assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
    file
}

/// Undoes the restore of another cluster's snapshot on each storage, and then undoes the undo.
async fn undo_twice(stanzas: &[&str]) {
    let other = Saved::start(FILE, "other").await;
    for stanza in stanzas {
        let mut own = Saved::start(stanza, "old").await;
        put(&own.root, "a", "own").await;
        let refusal = ends_with(2, offline(&own.server, &[], &other.file));
        assert!(refusal.contains("; stop "), "{refusal}");

        let restore = ["restore", "-force", "-as-original"];
        let slip = command(&own.server, &own.keys.root_token, &restore, &other.file);
        let before_slip = undo_of(slip);
        own.stop();
        let before_undo = undo_of(offline(&own.server, &[], &before_slip));
        own.starts_with("own").await;

        own.stop();
        undo_of(offline(&own.server, &[], &before_undo));
        own.server.start_again().await;
        own.server.unseal(&other.keys).await;
        assert_eq!(get(&own.server.client(Some(&other.keys.root_token)), "a").await, "other");
    }
}

#[tokio::test]
async fn a_cluster_that_a_foreign_snapshot_has_sealed_comes_back() {
    let etcd = Store::start(StoreKind::Etcd).await;
    undo_twice(&[FILE, RAFT, &etcd.stanza("storage")]).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_undo_works_on_the_other_storages() {
    for kind in [StoreKind::Postgresql, StoreKind::Consul, StoreKind::Mysql] {
        undo_twice(&[&Store::start(kind).await.stanza("storage")]).await;
    }
    for cloud in [Cloud::S3, Cloud::Azure, Cloud::Gcs] {
        let service = Service::start(cloud);
        let stanza = format!("storage {:?} {{\n{}\n}}\n", cloud.provider(), service.stanza(BUCKET));
        undo_twice(&[&stanza]).await;
    }
    undo_twice(&[&Dynamodb::start().stanza()]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_three_raft_nodes_restores_and_the_others_join_again() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let file = cluster[0].server.folder().join("a.snap");
    put(&cluster[0].root, "a", "saved").await;
    run(&cluster[0].server, &cluster.keys.root_token, &["save"], &file);
    put(&cluster[0].root, "a", "stale").await;

    cluster.kill(0);
    let refusal = ends_with(2, offline(&cluster[0].server, &[], &file));
    assert!(refusal.contains("is running; stop all nodes"), "{refusal}");

    // The others elect a leader, so they have a later term than the restored node.
    cluster.active_except(0).await;
    cluster.end("KILL", &[1, 2]);
    let text = ends_with(0, offline(&cluster[0].server, &["-reject-losses"], &file));
    assert!(text.contains(UNDO) && text.contains("only member"), "{text}");
    cluster.restart(0).await;

    for number in [1, 2] {
        cluster[number].server.start_again().await;
        cluster[number].server.logged("this node was removed from the cluster").await;
        cluster.wipe(number).await;
    }
    for number in [1, 2] {
        cluster.unseal(number).await;
    }
    cluster.all_vote().await;
    cluster.kill(0);
    let active = cluster.active_except(0).await;
    assert_eq!(get(&cluster[active].root, "a").await, "saved");
}

#[tokio::test]
async fn wrong_input_changes_nothing() {
    let mut own = Saved::start(FILE, "old").await;
    put(&own.root, "a", "new").await;
    own.stop();

    for flag in ["-test-copy", "-as-original", "-output-curl-string", "-output-policy"] {
        assert!(ends_with(1, offline(&own.server, &[flag], &own.file)).contains(flag));
    }

    let content = fs::read(&own.file).unwrap();
    fs::write(&own.file, &content[..content.len() / 2]).unwrap();
    assert!(!ends_with(2, offline(&own.server, &[], &own.file)).contains(UNDO));
    own.starts_with("new").await;
}

#[tokio::test]
async fn corrupt_data_is_replaced_only_with_allow_unsaved() {
    let mut own = Saved::start(FILE, "old").await;
    own.stop();
    let keyring = own.server.folder().join("data/core/_keyring");
    fs::write(&keyring, "corrupt").unwrap();

    let refusal = ends_with(2, offline(&own.server, &[], &own.file));
    assert!(
        refusal.contains("could not be saved") && refusal.contains("-allow-unsaved"),
        "{refusal}"
    );
    assert_eq!(fs::read(&keyring).unwrap(), b"corrupt");

    let printed = ends_with(0, offline(&own.server, &["-allow-unsaved"], &own.file));
    assert!(
        printed.contains("could not be saved") && !printed.contains("undo-window"),
        "{printed}"
    );
    own.starts_with("old").await;
    assert_eq!(super::data(&own.root, "sys/hold").await["held"], false);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_killed_restore_leaves_the_old_or_the_new_data() {
    let names = || stream::iter(0..300).map(|number: u32| number.to_string());
    for stanza in [FILE, RAFT] {
        let mut own = Saved::start(stanza, "old").await;
        names().for_each_concurrent(16, async |name| put(&own.root, &name, "saved").await).await;
        run(&own.server, &own.keys.root_token, &["save"], &own.file);

        for millis in [0, 30, 100, 300] {
            names().for_each_concurrent(16, async |name| put(&own.root, &name, "new").await).await;
            own.stop();

            let mut command = offline(&own.server, &[], &own.file);
            let mut restore = KillOnDrop(command.stderr(Stdio::piped()).spawn().unwrap());
            let mut log = BufReader::new(restore.0.stderr.take().unwrap()).lines();
            assert!(log.any(|line| line.unwrap().starts_with(UNDO)));
            tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
            drop(restore);

            own.starts_with("old").await;
            let first = get(&own.root, "0").await;
            let check = async |name: String| assert_eq!(get(&own.root, &name).await, first);
            names().for_each_concurrent(16, check).await;
        }
    }
}

#[tokio::test]
async fn root_leaves_all_files_to_the_owner_of_the_storage() {
    for stanza in [FILE, RAFT] {
        let mut own = Saved::start(stanza, "old").await;
        own.stop();
        if own.file.metadata().unwrap().uid() != 0 {
            return testkit::skip("needs root");
        }

        let folder = own.server.folder();
        let data = folder.join("data");
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).unwrap();
        fs::set_permissions(&own.file, fs::Permissions::from_mode(0o600)).unwrap();
        assert!(
            Command::new("chown").args(["-R", "4711:4711"]).arg(&data).status().unwrap().success()
        );

        // The owner may have no access to the folder of the build.
        let program = folder.join("strongroom");
        fs::hard_link(binary(), &program)
            .or_else(|_| fs::copy(binary(), &program).map(drop))
            .unwrap();
        let mut command = Command::new(program);
        command.env_clear().args(offline(&own.server, &[], &own.file).get_args());
        undo_of(command);

        let others = Command::new("find").arg(data).args(["!", "-uid", "4711"]).output().unwrap();
        assert_eq!(String::from_utf8(others.stdout).unwrap(), "");
    }
}
