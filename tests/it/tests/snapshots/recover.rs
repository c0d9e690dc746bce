//! Tests of `operator snapshot recover` with real servers.

mod undo;

use serde_json::{Value, json};

use super::{FILE, command, data, put, run};
use crate::{
    cluster::{
        nodes::{Cluster, NODES},
        store::{Store, StoreKind},
    },
    dynamodb::Dynamodb,
    support::{TestServer, mount_kv},
};

/// Loses and recovers a secret whose history has a megabyte, and then the mount `kv/`.
async fn lose_and_recover(server: &TestServer, token: &str) {
    let (root, file) = (server.client(Some(token)), server.folder().join("a.snap"));
    let value = |number: usize| (number % 10).to_string().repeat(100_000);
    for number in 1..=10 {
        put(&root, "large", &value(number)).await;
    }
    let metadata = data(&root, "kv/metadata/large").await;
    run(server, token, &["save"], &file);
    for (lost, flag) in [("kv/metadata/large", "-kv=kv/large"), ("sys/mounts/kv", "-mount=kv")] {
        root.delete(lost).await.unwrap();
        run(server, token, &["recover", flag], &file);
        assert_eq!(data(&root, "kv/metadata/large").await, metadata);
        for number in 1..=10 {
            let read =
                client::ApiRequest::get("kv/data/large").query("version", number.to_string());
            assert!(root.send(&read).await.unwrap().text.contains(&value(number)), "{number}");
        }
    }
}

// The commands block their thread, and the proxies between the nodes need another one.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_forwards_a_recovery() {
    let cluster = Cluster::start_raft(NODES).await;
    let standby = (cluster.active().await + 1) % NODES;
    lose_and_recover(&cluster[standby].server, &cluster.keys.root_token).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_recovery_fits_into_the_commits_of_consul_etcd_and_dynamodb() {
    let stores = [Store::start(StoreKind::Consul).await, Store::start(StoreKind::Etcd).await];
    let dynamodb = Dynamodb::start();
    for stanza in stores.iter().map(|store| store.stanza("storage")).chain([dynamodb.stanza()]) {
        let (server, root, keys) = TestServer::unsealed(&stanza).await;
        root.write("sys/mounts/kv", &json!({"type": "kv-v2"})).await.unwrap();
        lose_and_recover(&server, &keys.root_token).await;
    }
}

#[tokio::test]
async fn a_recovery_in_a_namespace_is_audited_without_its_data() {
    let audit = "audit \"file\" \"a\" { options { file_path = \"{folder}/audit\" } }\n";
    let (server, root, keys) = TestServer::unsealed(&format!("{FILE}{audit}")).await;
    let (token, file) = (&keys.root_token, server.folder().join("a.snap"));
    mount_kv(&root).await;
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    root.write("team/sys/mounts/kv", &json!({"type": "kv"})).await.unwrap();
    root.write("team/kv/a", &json!({"k": "plaintext"})).await.unwrap();
    run(&server, token, &["save"], &file);
    root.delete("team/kv/a").await.unwrap();
    for (flags, code, text) in [
        (&["-policy=p"][..], 1, "exactly one of"),
        (&["-kv=kv"], 2, "add a slash"),
        (&["-dry-run"], 0, "Would recover 1 secret:\n  kv/a"),
        (&[], 0, "Recovered 1 secret:"),
        (&[], 2, "-overwrite"),
        (&["-overwrite", "-format=json"], 0, "\"replaced\": 1"),
    ] {
        let arguments = [&["recover", "-namespace=team", "-kv=kv/a"], flags].concat();
        let output = command(&server, token, &arguments, &file).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(text), "{printed}");
    }
    assert_eq!(data(&root, "team/kv/a").await["k"], "plaintext");
    assert_eq!(data(&root, "kv/a").await, Value::Null);
    let log = std::fs::read_to_string(server.folder().join("audit")).unwrap();
    assert_eq!(log.matches(r#""kv":"kv/a""#).count(), 8, "{log}");
    assert!(log.contains(r#""dry_run":"true""#) && !log.contains("plaintext"), "{log}");
}
