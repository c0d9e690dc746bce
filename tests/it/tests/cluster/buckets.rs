//! Tests of clusters on buckets, which run behind the write gate.

use std::{fs, time::Instant};

use serde_json::json;
use testkit::{
    objects::{BUCKET, Cloud, Service},
    poll,
};

use super::{
    combinations::bucket_stanza,
    nodes::{Cluster, NODES, start_server},
};
use crate::support::{
    RELEASE_0_4_0, RELEASE_0_5_0, TestServer, Variables, binary, free_address, isolated,
    last_release, release,
};

async fn start(cloud: Cloud) -> (Service, Cluster) {
    let service = Service::start(cloud);
    let cluster = Cluster::start_each(|_| bucket_stanza("storage", cloud, &service)).await;
    (service, cluster)
}

fn single_stanza(service: &Service) -> String {
    bucket_stanza("storage", Cloud::Gcs, service).replace("ha_enabled = true", "")
}

/// Runs `operator snapshot` at a node, and returns standard error.
fn snapshot(cluster: &Cluster, number: usize, words: &[&str]) -> String {
    try_snapshot(cluster, number, words).unwrap()
}

fn try_snapshot(cluster: &Cluster, number: usize, words: &[&str]) -> Result<String, String> {
    let mut command = isolated(binary());
    command.args(["operator", "snapshot"]).args(words);
    command.env("VAULT_ADDR", cluster[number].server.url());

    let output = command.env("VAULT_TOKEN", &cluster.keys.root_token).output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_its_undo_survive_failovers_and_leave_the_lock_alone() {
    let (service, cluster) = start(Cloud::Gcs).await;
    let file = cluster[0].server.folder().join("a.snap").display().to_string();
    cluster.put(0, "saved").await;
    snapshot(&cluster, 0, &["save", &file]);

    let active = cluster.step_down().await;
    assert!(!cluster[active].server.log().contains("waiting until no write"), "the handover waits");
    cluster.put(active, "later").await;

    let writer = service.get(BUCKET, "core/writer");
    let printed = snapshot(&cluster, active, &["restore", &file]);
    assert_eq!(service.get(BUCKET, "core/writer"), writer);
    cluster.assert_value(0, "saved").await;

    let undo =
        printed.lines().find_map(|it| it.trim().strip_prefix("strongroom operator snapshot "));
    snapshot(&cluster, active, &Vec::from_iter(undo.expect(&printed).split(' ')));
    cluster[active].root.write("sys/rotate/root", &json!({})).await.unwrap();
    cluster.assert_value(cluster.step_down().await, "later").await;
}

/// Stops the only node, and gives the bucket the state of a crash in the commit of a secret.
async fn interrupt_commit(service: &Service, cluster: &mut Cluster, value: &str) {
    let find = |part: &str| service.names(BUCKET).into_iter().find(|name| name.contains(part));
    let secret = find("/keys/a").unwrap();
    let old = service.get(BUCKET, &secret).unwrap();

    service.set_faults(&json!({"hold": secret}));
    let copy_record = async {
        let start = Instant::now();
        let is_held = || service.get("control", "held").is_some();
        while !(is_held() && find("core/journal/").is_some()) {
            cluster.pause(start, "no write is held").await;
        }

        let name = find("core/journal/").unwrap();
        let record = service.get(BUCKET, &name).unwrap();
        service.set_faults(&json!({}));
        (name, record)
    };
    let ((), (name, record)) = tokio::join!(cluster.put(0, value), copy_record);

    cluster.end("TERM", &[0]);
    service.put(BUCKET, &name, &record);
    service.put(BUCKET, &secret, &old);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_commit_is_completed_after_an_upgrade_or_a_rollback() {
    // Release 0.5.0 gives its journal records random names.
    let changes = [
        (release(RELEASE_0_5_0), binary()),
        (last_release(), binary()),
        (binary(), last_release()),
    ];
    for (writer, reader) in changes {
        for has_lock in [true, false] {
            let service = Service::start(Cloud::Gcs);
            let stanza = match has_lock {
                true => bucket_stanza("storage", Cloud::Gcs, &service),
                false => single_stanza(&service),
            };
            let node = start_server(&stanza, writer.clone(), None).await;
            let mut cluster = Cluster::form(vec![node], Vec::new()).await;

            cluster.put(0, "old").await;
            interrupt_commit(&service, &mut cluster, "committed").await;

            cluster[0].server.program = reader.clone();
            cluster.restart(0).await;
            cluster.active().await;
            cluster.assert_value(0, "committed").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_lists_the_journal_of_an_older_release_to_its_end() {
    let service = Service::start(Cloud::Gcs);
    let stanza = bucket_stanza("storage", Cloud::Gcs, &service);
    let node = start_server(&stanza, release(RELEASE_0_5_0), None).await;
    let mut cluster = Cluster::form(vec![node], Vec::new()).await;
    cluster.put(0, "old").await;
    interrupt_commit(&service, &mut cluster, "committed").await;

    let deleted_names =
        json!({"empty_pages": 620, "page_seconds": 0.1, "slow_folder": "core/journal/"});
    service.set_faults(&deleted_names);
    cluster[0].server.program = binary();
    cluster.restart(0).await;

    poll::until("the node is active", async || cluster[0].active_since().await.is_some()).await;
    assert!(cluster[0].server.log().contains("a listing takes long"));
    cluster.assert_value(0, "committed").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn an_undo_completes_the_commit_that_a_crash_has_interrupted() {
    let service = Service::start(Cloud::Gcs);
    let node = start_server(&bucket_stanza("storage", Cloud::Gcs, &service), binary(), None).await;
    let mut cluster = Cluster::form(vec![node], Vec::new()).await;

    cluster.put(0, "old").await;
    let file = cluster[0].server.folder().join("a.snap").display().to_string();
    snapshot(&cluster, 0, &["save", &file]);

    // An offline restore saves the state of the crash.
    interrupt_commit(&service, &mut cluster, "committed").await;
    let config = format!("-config={}", cluster[0].server.config().display());
    let printed = snapshot(&cluster, 0, &["restore", &config, &file]);

    cluster.restart(0).await;
    cluster.active().await;
    cluster.assert_value(0, "old").await;

    let words = printed.split(['"', ' ', '\n']);
    let saved = words.into_iter().find(|word| word.contains("before-restore")).expect(&printed);
    snapshot(&cluster, 0, &["restore", "-force", "-as-original", saved]);

    cluster.active().await;
    cluster.assert_value(0, "committed").await;

    // A single server has no takeover that would complete the commit.
    cluster.end("TERM", &[0]);
    let path = cluster[0].server.config().to_owned();
    fs::write(&path, fs::read_to_string(&path).unwrap().replace("ha_enabled = true", "")).unwrap();
    cluster.restart(0).await;
    cluster.active().await;

    let online = ["restore", "-force", "-as-original", saved];
    let refused = try_snapshot(&cluster, 0, &online).unwrap_err();
    assert!(refused.contains("restore it with -config"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_leaves_the_journal_and_a_restore_to_the_node_with_the_lock() {
    let (service, mut cluster) = start(Cloud::Gcs).await;
    cluster.put(0, "kept").await;

    // A single server would delete this part of a record at its unseal.
    let digest = crypto::sha256(&service.get(BUCKET, "core/activation").unwrap());
    let stamp: String = digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    let part = &format!("core/journal/{stamp}_large/000000");
    service.put(BUCKET, part, b"part");
    cluster.kill(1);
    cluster.restart(1).await;
    cluster.assert_value(1, "kept").await;
    assert!(service.get(BUCKET, part).is_some());

    cluster.step_down().await;
    assert_eq!(service.get(BUCKET, part), None);

    // Whoever tried to finish this restore would find no archive, and stop.
    service.put(BUCKET, "core/restore", br#"{"id":"missing","parts":1}"#);
    cluster.kill(0);
    cluster[0].server.launch();
    cluster[0].server.logged("waiting until the node with the HA lock has finished").await;
    assert!(!cluster[0].server.log().contains("is damaged"));

    cluster.end("TERM", &[1, 2]);
    cluster[0].server.logged("the copy of the snapshot in the storage is damaged").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_server_deletes_the_entry_of_the_gate_after_the_wait_for_its_writer() {
    let service = Service::start(Cloud::Gcs);
    let server = start_server(&single_stanza(&service), binary(), None).await;
    let mut cluster = Cluster::form(vec![server], Vec::new()).await;
    cluster.put(0, "kept").await;

    // A cluster leaves the first value after a planned stop, and the second one after a crash.
    for (writer, waits) in [("free former", false), ("former", true)] {
        cluster.end("TERM", &[0]);
        service.put(BUCKET, "core/writer", writer.as_bytes());
        cluster.restart(0).await;
        cluster.assert_value(cluster.active().await, "kept").await;

        assert_eq!(service.get(BUCKET, "core/writer"), None);
        assert_eq!(cluster[0].server.log().contains("waiting until no write"), waits);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_single_server_becomes_a_cluster_and_goes_back() {
    let service = Service::start(Cloud::Gcs);
    let single = single_stanza(&service);
    // Release 0.4.0 is the last one without clusters on buckets.
    let old = start_server(&single, release(RELEASE_0_4_0), None).await;
    let mut cluster = Cluster::form(vec![old], Vec::new()).await;
    cluster.put(0, "old").await;
    cluster.end("TERM", &[0]);

    let stanza = bucket_stanza("storage", Cloud::Gcs, &service);
    let mut nodes = Vec::new();
    for _ in 0..NODES {
        let (node, link) = start_server(&stanza, binary(), None).await;
        node.client(None).unseal(&cluster.keys.keys[0]).await.unwrap();
        nodes.push((node, link));
    }

    let root = nodes[1].0.client(Some(&cluster.keys.root_token));
    let patch = json!({"options": {"cas": 1}, "data": {"value": "new"}});
    root.write("kv/data/a", &patch).await.unwrap();

    let mut other =
        TestServer::launch_program(binary(), free_address(), &single, "", Variables::new());
    other.logged("in use by a cluster").await;
    assert_eq!(other.ended().code(), Some(1));

    nodes.iter_mut().for_each(|(node, _)| assert!(node.stop().success()));
    cluster[0].server.program = binary();
    cluster.restart(0).await;
    cluster.assert_value(0, "new").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn failovers_with_the_default_settings() {
    let (_service, mut cluster) = start(Cloud::S3).await;
    for _ in 0..5 {
        let start = Instant::now();
        let active = cluster.step_down().await;
        let planned = start.elapsed();
        cluster.put(active, "kept").await;

        let start = Instant::now();
        cluster.kill(active);
        let next = cluster.active_except(active).await;
        println!("planned: {planned:.1?}, after a crash: {:.1?}", start.elapsed());

        cluster.assert_value(next, "kept").await;
        cluster.restart(active).await;
    }
}

/// Checks that writes survive a planned handover and a crash of the active node.
async fn check_failover(service: Service) {
    let mut cluster = Cluster::start_each(|_| bucket_stanza("storage", Cloud::S3, &service)).await;
    cluster.put(0, "first").await;

    let active = cluster.step_down().await;
    cluster.assert_value(active, "first").await;
    cluster.put(active, "second").await;

    cluster.kill(active);
    let next = cluster.active_except(active).await;
    cluster.assert_value(next, "second").await;
    cluster.put(next, "third").await;

    cluster.restart(active).await;
    cluster.assert_value(active, "third").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_fails_over_on_minio_with_versioning() {
    check_failover(Service::minio()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_fails_over_on_ceph() {
    check_failover(Service::ceph()).await;
}

#[tokio::test]
async fn a_local_backend_with_a_lock_starts_and_warns() {
    let text = format!("{}{}", crate::support::FILE, super::combinations::raft_lock(0));
    let (server, link) = start_server(&text.replacen("/data", "/files", 1), binary(), None).await;
    let cluster = Cluster::form(vec![(server, link)], Vec::new()).await;

    cluster.put(0, "kept").await;
    cluster[0].server.logged("no second node can use the storage \"file\"").await;
    assert!(fs::exists(cluster[0].server.folder().join("files/core/_keyring")).unwrap());
}
