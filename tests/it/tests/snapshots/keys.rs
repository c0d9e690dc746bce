//! Tests of the KMS keys that snapshots need, and of the extra snapshot after a change of keys.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::Duration,
};

use client::{Client, InitResult};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::objects::{BUCKET, Cloud, Service};

use super::{FILE, buckets, command, data, run};
use crate::{
    page::Page,
    support::{TestServer, create_token, mount_kv, one_recovery_key},
};

const SCHEDULES: &str = "sys/storage/raft/snapshot-auto";

/// A server with a transit seal. A folder and a bucket each retain one snapshot.
struct Lab {
    server: TestServer,
    root: Client,
    keys: InitResult,
    kms: Client,
    _kms_server: TestServer,
    folder: TempDir,
    bucket: Service,
}

impl Lab {
    async fn start() -> Self {
        let (kms_server, kms) = TestServer::dev().await;
        kms.write("sys/mounts/transit", &json!({"type": "transit"})).await.unwrap();
        kms.write("transit/keys/seal", &json!({})).await.unwrap();
        let stanza = format!(
            "seal \"transit\" {{\n address = \"{}\"\n token = \"root\"\n mount_path = \"transit/\"\n \
             key_name = \"seal\"\n}}\n",
            kms_server.url()
        );
        let (server, root, keys) = initialized(&stanza).await;
        mount_kv(&root).await;

        let folder = TempDir::new().unwrap();
        let bucket = Service::start(Cloud::Gcs);
        let local = json!({"interval": "1h", "path_prefix": folder.path()});
        let mut remote = buckets::schedule(Cloud::Gcs, &bucket.address(), BUCKET);
        remote["retain"] = json!(1);
        for (name, schedule) in [("local", local), ("remote", remote)] {
            root.write(&format!("{SCHEDULES}/config/{name}"), &schedule).await.unwrap();
        }

        let lab = Self { server, root, keys, kms, _kms_server: kms_server, folder, bucket };
        for name in ["local", "remote"] {
            lab.server.until("save a snapshot", async |_| lab.newest(name).await.is_some()).await;
        }
        lab
    }

    async fn newest(&self, schedule: &str) -> Option<PathBuf> {
        let status = data(&self.root, &format!("{SCHEDULES}/status/{schedule}")).await;
        status["last_snapshot_url"].as_str().map(PathBuf::from)
    }

    /// Waits until each schedule has saved exactly this number of extra snapshots, and keeps one.
    async fn has_saved(&self, extras: usize) {
        let saved = || self.server.log().matches("saved an extra snapshot").count();
        self.server.until(&format!("save {extras} extras"), async |_| saved() >= 2 * extras).await;
        self.server.until("keep two objects", async |_| self.bucket.names(BUCKET).len() == 2).await;
        assert_eq!(saved(), 2 * extras);
    }
}

/// Starts a server with this seal and the token `root`, which the examples of the manual use.
async fn initialized(stanza: &str) -> (TestServer, Client, InitResult) {
    let server = TestServer::with_config(&format!("{FILE}{stanza}")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;

    let root = server.client(Some(&keys.root_token));
    create_token(&root, json!({"id": "root"})).await;
    (server, root, keys)
}

fn static_seal(id: &str) -> String {
    let key = "07".repeat(32);
    format!(
        "seal \"static\" {{\n priority = 2\n current_key_id = \"{id}\"\n current_key = \"{key}\"\n}}\n"
    )
}

fn inspect(server: &TestServer, format: &str, file: &Path) -> String {
    let output = command(server, "", &["inspect", "-format", format], file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn key_ids(server: &TestServer, file: &Path) -> Vec<Value> {
    let document: Value = serde_json::from_str(&inspect(server, "json", file)).unwrap();
    document["kms_keys"].as_array().unwrap().iter().map(|key| key["key_id"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_tells_when_an_old_key_version_may_be_disabled() {
    let mut lab = Lab::start().await;
    let folder = lab.folder.path().to_owned();
    let page = Page::read("docs/seals/key-versions.md");
    let page = page.replace("/var/lib/strongroom", folder.to_str().unwrap());

    lab.kms.write("transit/keys/seal/rotate", &json!({})).await.unwrap();
    page.follow("Move the cluster to the new version", &lab.server);
    lab.has_saved(1).await;

    for name in lab.bucket.names(BUCKET) {
        let content = lab.bucket.get(BUCKET, &name).unwrap();
        fs::write(folder.join(name.replace('/', "-")), content).unwrap();
    }
    // This adds a safety snapshot.
    run(&lab.server, "root", &["restore"], &lab.newest("local").await.unwrap());
    page.follow("Find the snapshots that need the old version", &lab.server);

    lab.kms.write("transit/keys/seal/config", &json!({"min_decryption_version": 2})).await.unwrap();
    page.follow("Disable the old version", &lab.server);
    lab.server.kill_and_restart().await;
    lab.server.active().await;

    let config = format!("-config={}", lab.server.config().display());
    let mut versions = Vec::new();
    for file in fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()) {
        let verified = command(&lab.server, "", &["verify", &config], &file).output().unwrap();
        let version = if verified.status.success() { 2 } else { 1 };
        assert_eq!(key_ids(&lab.server, &file), vec![format!("seal:transit/v{version}"); 3]);
        versions.push(version);
    }
    versions.sort_unstable();
    assert_eq!(versions, [1, 1, 2, 2, 2]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn each_change_of_keys_causes_one_snapshot_and_an_outage_none() {
    let mut lab = Lab::start().await;
    let regular = lab.newest("local").await.unwrap();
    let backup = lab.server.folder().join("a.snap");
    run(&lab.server, "root", &["save"], &backup);

    let split = json!({"secret_shares": 1, "secret_threshold": 1});
    let changes = [
        ("sys/rotate", json!({})),
        ("sys/rotate/root", json!({})),
        ("sys/seals/emergency", split.clone()),
    ];
    for (extras, (path, body)) in (1..).zip(changes) {
        lab.root.write(path, &body).await.unwrap();
        lab.has_saved(extras).await;
    }

    lab.root.write("sys/rotate/recovery/init", &split).await.unwrap();
    let nonce = &data(&lab.root, "sys/rotate/recovery/init").await["nonce"];
    let key = json!({"key": lab.keys.recovery_keys[0], "nonce": nonce});
    lab.root.write("sys/rotate/recovery/update", &key).await.unwrap();
    lab.has_saved(4).await;

    let config = fs::read_to_string(lab.server.config()).unwrap();
    for (extras, stanza) in [(5, static_seal("a")), (6, String::new())] {
        fs::write(lab.server.config(), format!("{config}\n{stanza}")).unwrap();
        lab.server.reload().await;
        lab.has_saved(extras).await;
    }

    run(&lab.server, "root", &["restore"], &backup);
    lab.has_saved(7).await;

    let newest = [lab.newest("local").await, lab.newest("remote").await];
    lab.kms.write("sys/remount", &json!({"from": "transit", "to": "away"})).await.unwrap();
    lab.root.write("sys/seals/root-key/rewrap", &json!({})).await.unwrap_err();
    lab.server.kill_and_restart().await;
    lab.kms.write("sys/remount", &json!({"from": "away", "to": "transit"})).await.unwrap();
    lab.server.active().await;

    // No event shows that a snapshot stays away. A wrong one would start within 10 s.
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!([lab.newest("local").await, lab.newest("remote").await], newest);
    assert!(regular.exists());
}

#[tokio::test]
async fn key_ids_and_unreadable_records_are_printed_safely() {
    let id = format!(r"\u001b[2J\nSize\u202e{}", "x".repeat(600));
    let (server, _root, _keys) = initialized(&static_seal(&id)).await;
    let file = server.folder().join("a.snap");
    run(&server, "root", &["save"], &file);
    let table = inspect(&server, "table", &file);
    assert!(
        table.contains(r"\u{1b}[2J\nSize\u{202e}x") && table.contains("x… (root key"),
        "{table}"
    );

    let broken = server.folder().join("broken.snap");
    let mut writer = snapshot::Writer::new(File::create_new(&broken).unwrap(), 0, 0).unwrap();
    writer.add("core/seal-config".to_owned(), "{".into()).unwrap();
    writer.end().unwrap().finish(b"sealed").unwrap();
    assert!(inspect(&server, "table", &broken).contains("KMS Key    unknown ("));
    assert!(inspect(&server, "json", &broken).contains("\"kms_keys\": null"));
}
