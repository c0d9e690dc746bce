//! Tests of the safety snapshot of a restore, and of the undo that the command prints.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use client::{ApiRequest, Client, Method, Transfer};
use serde_json::{Value, json};
use testkit::objects::{BUCKET, Cloud, Service};

use super::{FILE, RAFT, buckets::schedule, command, get, put, run};
use crate::support::{
    TestServer, binary, cluster_listener, free_address, mount_kv, one_recovery_key,
};

/// Restores a file, and returns standard error, as an error if the command fails.
fn restore(server: &TestServer, token: &str, flags: &str, file: &Path) -> Result<String, String> {
    let words = Vec::from_iter(["restore"].into_iter().chain(flags.split_whitespace()));
    let output = command(server, token, &words, file).output().unwrap();
    assert_eq!(output.stdout, b"");

    let text = String::from_utf8(output.stderr).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Runs the first printed command, and returns its file.
fn undo(server: &TestServer, token: &str, printed: &str) -> PathBuf {
    let start = "    strongroom operator snapshot restore ";
    let line = printed.lines().find_map(|line| line.strip_prefix(start)).expect(printed);
    let (flags, file) = line.rsplit_once(' ').unwrap_or(("", line));

    restore(server, token, flags, file.as_ref()).unwrap();
    file.into()
}

fn save(server: &TestServer, token: &str) -> PathBuf {
    let file = server.folder().join("a.snap");
    run(server, token, &["save"], &file);
    file
}

#[tokio::test(flavor = "multi_thread")]
async fn the_undo_brings_back_every_acknowledged_write() {
    for (storage, listener) in [(FILE, String::new()), (RAFT, cluster_listener())] {
        let (server, root, keys) = TestServer::unsealed_with_listener(storage, &listener).await;
        let rule = r#"path "sys/storage/raft/snapshot" { capabilities = ["read", "update"] }"#;
        root.write("sys/policies/acl/backup", &json!({"policy": rule})).await.unwrap();
        let token = crate::support::create_token(&root, json!({"policies": ["backup"]})).await;
        let file = save(&server, &keys.root_token);
        mount_kv(&root).await;

        // The snapshot lacks the mount, so the restore ends this writer.
        let written = Arc::new(AtomicUsize::new(0));
        let write = async |client: Client, count: Arc<AtomicUsize>| {
            let secret = json!({"data": {"k": "new"}});
            while client.write(&format!("kv/data/{}", count.load(SeqCst)), &secret).await.is_ok() {
                count.fetch_add(1, SeqCst);
            }
        };
        let writer = tokio::spawn(write(root.without_retries(), Arc::clone(&written)));
        server.until("the writer runs", async |_| written.load(SeqCst) > 5).await;
        let printed = restore(&server, &token, "-reject-losses", &file).unwrap();
        writer.await.unwrap();
        assert!(printed.starts_with("Saving the present data first."), "{printed}");

        let saved = undo(&server, &token, &printed);
        assert_eq!(fs::metadata(&saved).unwrap().permissions().mode() & 0o777, 0o600);

        let log = server.log();
        let warns = |line: &&str| line.contains(" WARN ") && line.contains(saved.to_str().unwrap());
        assert_eq!(log.lines().filter(warns).count(), 1, "{log}");

        for number in 0..written.load(SeqCst) {
            assert_eq!(get(&root, &number.to_string()).await, "new", "{number} in {storage}");
        }
    }
}

#[tokio::test]
async fn only_a_cluster_without_user_data_saves_nothing() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    let file = fs::File::open(save(&server, &keys.root_token)).unwrap();
    let saves = async || {
        let request = ApiRequest::new(Method::POST, "sys/storage/raft/snapshot");
        let reply = root.transfer(&request, Transfer::Upload(&file)).await.unwrap();
        assert_eq!(reply.status, 204);
        reply.header_warning().unwrap().contains("before-restore-")
    };
    assert!(!saves().await);

    for (path, body) in [
        ("cubbyhole/a", json!({"a": "b"})),
        ("sys/policies/acl/default", json!({"policy": "path \"a\" {}"})),
        ("auth/token/create-orphan", json!({})),
        ("sys/namespaces/team", json!({})),
    ] {
        root.write(path, &body).await.unwrap();
        assert!(saves().await, "{path}");
    }
}

#[tokio::test]
async fn a_corrupt_store_is_restored_only_with_allow_unsaved() {
    let (server, root, keys) = TestServer::unsealed(&format!("disable_cache = true\n{FILE}")).await;
    mount_kv(&root).await;
    let file = save(&server, &keys.root_token);
    put(&root, "a", "later").await;
    fs::write(server.folder().join("data/core/_keyring"), r#"{"Value":"AAAA"}"#).unwrap();

    for flags in ["", "-allow-unsaved -reject-losses"] {
        let refusal = restore(&server, &keys.root_token, flags, &file).unwrap_err();
        for part in ["could not be saved", "400", "-allow-unsaved"] {
            assert!(refusal.contains(part), "{refusal}");
        }
        assert_eq!(get(&root, "a").await, "later");
    }

    let printed = restore(&server, &keys.root_token, "-allow-unsaved", &file).unwrap();
    assert!(
        printed.contains("may be impossible: the present data could not be saved"),
        "{printed}"
    );
    assert_eq!(get(&root, "a").await, Value::Null);
}

#[tokio::test]
async fn a_restore_names_each_seal_whose_keys_change() {
    let key = "ab".repeat(32);
    let seal = format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}");
    let variables = vec![("STATE_DIRECTORY", String::new())];
    let mut server =
        TestServer::launch_at(free_address(), &format!("{FILE}{seal}\n"), "", variables);
    server.ready().await;
    let token = &server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
    server.active().await;
    let root = server.client(Some(token));
    mount_kv(&root).await;

    let split = json!({"secret_shares": 1, "secret_threshold": 1});
    let refusal = |file: &Path| restore(&server, token, "-reject-losses", file).unwrap_err();
    let file = save(&server, token);
    root.write("sys/seals/spare", &split).await.unwrap();
    assert!(refusal(&file).contains("lacks the seal \"spare\""));

    let file = save(&server, token);
    restore(&server, token, "-reject-losses", &file).unwrap();
    root.send(&ApiRequest::new(Method::DELETE, "sys/seals/spare")).await.unwrap().check().unwrap();
    assert!(refusal(&file).contains("the removed seal \"spare\""));

    root.write("sys/seals/spare", &split).await.unwrap();
    let records = server.folder().join("data/core/_seals");
    let current = fs::read(&records).unwrap();
    let printed = restore(&server, token, "", &file).unwrap();
    assert!(printed.contains("The emergency keys have changed"), "{printed}");
    assert_ne!(fs::read(&records).unwrap(), current);

    server.restart().await;
    server.active().await;
    assert!(undo(&server, token, &printed).starts_with(server.folder().join("data/_")));
    assert_eq!(fs::read(&records).unwrap(), current);
}

#[tokio::test]
async fn a_test_copy_refuses_its_original_and_refreshes_a_copy() {
    const FLAGS: &str = "-force -test-copy";
    let (original, root, keys) = TestServer::unsealed(FILE).await;
    let token = &keys.root_token;
    mount_kv(&root).await;
    let file = save(&original, token);
    put(&root, "a", "later").await;

    let refusal = restore(&original, token, FLAGS, &file).unwrap_err();
    assert!(refusal.contains("comes from this cluster"), "{refusal}");
    assert_eq!(get(&root, "a").await, "later");

    let (other, own, own_keys) = TestServer::unsealed(FILE).await;
    mount_kv(&own).await;
    put(&own, "a", "own").await;
    let printed = restore(&other, &own_keys.root_token, FLAGS, &file).unwrap();
    assert!(printed.contains("other encryption keys") && !printed.contains("hold release"));
    other.unseal(&keys).await;

    let copy = other.client(Some(token));
    restore(&other, token, FLAGS, &save(&original, token)).unwrap();
    assert_eq!(get(&copy, "a").await, "later");
    copy.write("sys/hold/release", &json!({})).await.unwrap();
    restore(&other, token, FLAGS, &save(&other, token)).unwrap_err();
    restore(&other, token, FLAGS, &file).unwrap();

    undo(&other, token, &printed);
    other.unseal(&own_keys).await;
    assert_eq!(get(&own, "a").await, "own");
    let hold = own.read("sys/hold").await.unwrap().unwrap().text;
    assert!(!hold.contains("hold release"), "{hold}");
}

/// Restores a file with `-force` in a terminal, types an answer, and returns the output.
fn restore_in_terminal(server: &TestServer, token: &str, file: &Path, answer: &str) -> String {
    let line = r#"echo "$ANSWER" | script -qec '"$PROGRAM" operator snapshot restore -force "$FILE"' /dev/null"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    shell.env("PROGRAM", binary()).env("FILE", file).env("ANSWER", answer);
    shell.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);

    let output = shell.env("HOME", server.folder()).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn the_command_restores_a_foreign_snapshot_only_with_a_choice() {
    let (original, _, keys) = TestServer::unsealed(FILE).await;
    let file = save(&original, &keys.root_token);
    let (lab, own, own_keys) = TestServer::unsealed(FILE).await;
    let token = &own_keys.root_token;

    let refusal = restore(&lab, token, "-force", &file).unwrap_err();
    assert!(refusal.contains("-test-copy") && refusal.contains("-as-original"), "{refusal}");
    let refusal = restore(&lab, token, "-force -test-copy -as-original", &file).unwrap_err();
    assert!(refusal.contains("exclude each other"), "{refusal}");
    let printed = restore_in_terminal(&lab, token, &file, "yes");
    assert!(printed.contains("Is this a drill?") && printed.contains("must be"), "{printed}");
    mount_kv(&own).await;

    restore_in_terminal(&lab, token, &file, "drill");
    lab.unseal(&keys).await;
    lab.logged("this cluster is a test copy").await;
}

/// Returns the file that the warning about a failed save names.
fn unverified_copy(printed: &str) -> &Path {
    printed
        .split_once("readable entries at \"")
        .expect(printed)
        .1
        .split('"')
        .next()
        .unwrap()
        .as_ref()
}

#[tokio::test]
async fn an_unreadable_entry_costs_no_other_data() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    mount_kv(&root).await;
    let file = save(&server, &keys.root_token);
    put(&root, "a", "later").await;
    fs::write(server.folder().join("data/logical/_broken"), "corrupt").unwrap();

    let printed = restore(&server, &keys.root_token, "-allow-unsaved", &file).unwrap();
    assert_eq!(get(&root, "a").await, Value::Null);
    restore(&server, &keys.root_token, "-force", unverified_copy(&printed)).unwrap();
    assert_eq!(get(&root, "a").await, "later");
}

#[tokio::test]
async fn neither_a_seal_nor_a_kms_outage_during_the_save_loses_data() {
    let (mut kms, admin, keys) = TestServer::unsealed(FILE).await;
    admin.write("sys/mounts/transit", &json!({"type": "transit"})).await.unwrap();
    admin.write("transit/keys/a", &json!({})).await.unwrap();
    let config = format!(
        "{RAFT}seal \"transit\" {{\n address = \"{}\"\n \
         token = \"{}\"\n mount_path = \"transit/\"\n key_name = \"a\"\n}}\n",
        kms.url(),
        keys.root_token
    );
    let mut server = TestServer::with_listener(&config, &cluster_listener()).await;
    let token = &server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
    server.active().await;
    let root = server.client(Some(token));
    mount_kv(&root).await;
    let file = save(&server, token);
    put(&root, "a", "later").await;

    // The save waits for the KMS.
    kms.suspend().await;
    let mut running = command(&server, token, &["restore", "-force"], &file);
    let mut running = running.stderr(Stdio::null()).spawn().unwrap();
    server.logged("Saving the present data first").await;
    root.write("sys/seal", &json!({})).await.unwrap();
    kms.signal("CONT");
    running.wait().unwrap();
    server.restart().await;
    server.active().await;
    assert_eq!(get(&root, "a").await, "later");

    kms.stop();
    let printed = restore(&server, token, "-force", &file).unwrap();
    assert_eq!(get(&root, "a").await, Value::Null);
    assert!(printed.contains("-unverified-"), "{printed}");
    restore(&server, token, "-force", unverified_copy(&printed)).unwrap();
    assert_eq!(get(&root, "a").await, "later");
}

#[tokio::test]
async fn a_node_without_a_durable_folder_also_saves_in_a_bucket() {
    let service = Service::start(Cloud::Gcs);
    let temporary = tempfile::tempdir_in("/var/tmp").unwrap();
    let variables = vec![
        ("STATE_DIRECTORY", String::new()),
        ("TMPDIR", temporary.path().display().to_string()),
    ];
    let key = "ab".repeat(32);
    let config = format!(
        "storage \"inmem\" {{}}\nseal \"static\" {{\n current_key_id = \"a\"\n \
         current_key = \"{key}\"\n}}\n"
    );
    let server = TestServer::launch_at(free_address(), &config, "", variables);
    server.ready().await;
    let token = &server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
    server.active().await;
    let root = server.client(Some(token));
    mount_kv(&root).await;
    let file = save(&server, token);
    put(&root, "a", "later").await;
    let hourly = schedule(Cloud::Gcs, &service.address(), BUCKET);
    root.write("sys/storage/raft/snapshot-auto/config/hourly", &hourly).await.unwrap();

    let printed = restore(&server, token, "", &file).unwrap();
    let name = service.names(BUCKET).into_iter().find(|it| printed.contains(it)).expect(&printed);
    fs::write(&file, service.get(BUCKET, &name).unwrap()).unwrap();
    restore(&server, token, "", &file).unwrap();
    assert_eq!(get(&root, "a").await, "later");
}
