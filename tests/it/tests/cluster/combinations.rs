//! Starts three nodes on each pair of storage backend and HA lock, and lets them fail over. The lists
//! in the manual come from here.

use std::time::Instant;

use futures_util::future::join_all;
use serde_json::json;
use testkit::{
    kubernetes::ApiServer,
    manual::check_generated_part,
    objects::{BUCKET, Cloud, Service},
};

use self::Provider::{Bucket, Dynamodb, Kubernetes, Raft, Server};
use super::{
    nodes::{Cluster, NODES, start_server},
    raft::node_id,
    store::{Store, StoreKind},
};
use crate::{dynamodb, support::binary};

const ETCD: Provider = Server(StoreKind::Etcd);
const CONSUL: Provider = Server(StoreKind::Consul);
const POSTGRESQL: Provider = Server(StoreKind::Postgresql);
const MYSQL: Provider = Server(StoreKind::Mysql);
const S3: Provider = Bucket(Cloud::S3);
const AZURE: Provider = Bucket(Cloud::Azure);
const GCS: Provider = Bucket(Cloud::Gcs);

/// The providers for `ha_storage`. A backend in both roles has one stanza with `ha_enabled`.
const LOCKS: [Provider; 10] =
    [ETCD, CONSUL, POSTGRESQL, MYSQL, Dynamodb, S3, AZURE, GCS, Kubernetes, Raft];
/// The pairs of the usual run. Each provider is in one of them.
const SAMPLE: [(Provider, Provider); 6] = [
    (S3, ETCD),
    (GCS, GCS),
    (CONSUL, Raft),
    (POSTGRESQL, AZURE),
    (MYSQL, Dynamodb),
    (ETCD, Kubernetes),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Provider {
    Server(StoreKind),
    Dynamodb,
    Bucket(Cloud),
    Kubernetes,
    Raft,
}

/// The running service of a provider.
enum Running {
    Server(Store),
    Dynamodb(dynamodb::Dynamodb),
    Bucket(Cloud, Service),
    Kubernetes(ApiServer),
    Raft,
}

impl Provider {
    fn name(self) -> String {
        match self {
            Server(kind) => format!("{kind:?}").to_lowercase(),
            Bucket(cloud) => cloud.provider().to_owned(),
            Dynamodb | Kubernetes | Raft => format!("{self:?}").to_lowercase(),
        }
    }

    async fn start(self) -> Running {
        match self {
            Server(kind) => Running::Server(Store::start(kind).await),
            Dynamodb => Running::Dynamodb(dynamodb::Dynamodb::start()),
            Bucket(cloud) => Running::Bucket(cloud, Service::start(cloud)),
            Kubernetes => Running::Kubernetes(ApiServer::start()),
            Raft => Running::Raft,
        }
    }
}

impl Running {
    /// Returns the stanza `storage` or `ha_storage` of a node, with the HA lock enabled.
    fn stanza(&self, name: &str, number: usize) -> String {
        match self {
            Self::Server(store) => store.stanza(name),
            Self::Dynamodb(service) => service.stanza().replacen("storage", name, 1),
            Self::Bucket(cloud, service) => bucket_stanza(name, *cloud, service),
            Self::Kubernetes(api) => {
                format!("{name} \"kubernetes\" {{ kubeconfig = {:?} }}\n", api.kubeconfig())
            }
            Self::Raft => raft_lock(number),
        }
    }
}

/// Returns the stanza `storage` or `ha_storage` for a bucket with the server's lock.
pub(crate) fn bucket_stanza(name: &str, cloud: Cloud, service: &Service) -> String {
    format!(
        "{name} \"{}\" {{\n{}\n ha_enabled = true\n}}\n",
        cloud.provider(),
        service.stanza(BUCKET)
    )
}

/// Returns the stanza of a node whose HA lock is Raft.
pub(crate) fn raft_lock(number: usize) -> String {
    format!(
        "ha_storage \"raft\" {{ path = \"{{folder}}/data\" node_id = {:?} }}\n",
        node_id(number)
    )
}

impl Cluster {
    /// Starts three nodes, each with the stanzas for its number.
    pub(crate) async fn start_each(stanzas: impl Fn(usize) -> String) -> Self {
        let mut servers = Vec::new();
        for number in 0..NODES {
            servers.push(start_server(&stanzas(number), binary(), None).await);
        }
        Self::form(servers, Vec::new()).await
    }

    /// Lets all unsealed nodes join the Raft cluster of the HA lock, and waits until they vote.
    pub(crate) async fn join_lock(&self) {
        let autopilot = json!({"server_stabilization_time": "1s"});
        let path = "sys/storage/raft/autopilot/configuration";
        self[self.active().await].root.write(path, &autopilot).await.unwrap();

        for node in self.nodes() {
            node.root.write("sys/storage/raft/join", &json!({})).await.unwrap();
        }
        self.all_vote().await;
    }

    /// Writes the secret `kv/data/a` at a node.
    pub(crate) async fn put(&self, number: usize, value: &str) {
        self[number].root.write("kv/data/a", &json!({"data": {"value": value}})).await.unwrap();
    }

    /// Checks the value of the secret `kv/data/a` at a node.
    pub(crate) async fn assert_value(&self, number: usize, value: &str) {
        let found = self[number].root.read("kv/data/a").await.unwrap().unwrap();
        assert_eq!(found.data().unwrap()["data"]["value"], value);
    }
}

/// Kills the active node, and reads its last write through both other nodes.
async fn check(backend: Provider, lock: Provider) {
    let data = backend.start().await;
    let separate = if lock == backend { None } else { Some(lock.start().await) };
    let stanzas = |number| {
        let storage = data.stanza("storage", number);
        let stanzas = match &separate {
            None => storage,
            Some(lock) => {
                storage.replace("ha_enabled = true", "") + &lock.stanza("ha_storage", number)
            }
        };
        stanzas + "ha_lock_ttl = 4\n"
    };

    let mut cluster = Cluster::start_each(stanzas).await;
    if lock == Raft {
        cluster.join_lock().await;
    }
    let killed = cluster.active().await;
    cluster.put(killed, "before").await;

    let start = Instant::now();
    cluster.kill(killed);
    let active = cluster.active_except(killed).await;
    println!("{backend:?} with {lock:?}: the failover took {:.1?}", start.elapsed());

    // After a very slow failover, a standby redirects to the killed node until it finds the next one.
    let standby = NODES - killed - active;
    while cluster[standby].root.read("sys/mounts").await.is_err() {
        cluster.pause(start, "the standby does not answer").await;
    }

    cluster.assert_value(standby, "before").await;
    cluster.put(standby, "after").await;
    cluster.assert_value(active, "after").await;
}

/// Defines a test for each pair of the sample.
macro_rules! sample {
    ($($name:ident: $index:literal),*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            check(SAMPLE[$index].0, SAMPLE[$index].1).await;
        }
    )*};
}

sample!(s3_with_etcd: 0, gcs_alone: 1, consul_with_raft: 2);
sample!(postgresql_with_azure: 3, mysql_with_dynamodb: 4, etcd_with_kubernetes: 5);

/// Defines the backends that several nodes can reach, and for each a test with all locks.
macro_rules! backends {
    ($($name:ident: $backend:expr),*) => {
        const BACKENDS: &[Provider] = &[$($backend),*];
        $(
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "slow: tests/run full runs it"]
            async fn $name() {
                // Most of the time is spent waiting, so two pairs run at once.
                for locks in LOCKS.chunks(2) {
                    join_all(locks.iter().map(|lock| check($backend, *lock))).await;
                }
            }
        )*
    };
}

backends!(
    etcd_with_each_lock: ETCD,
    consul_with_each_lock: CONSUL,
    postgresql_with_each_lock: POSTGRESQL,
    mysql_with_each_lock: MYSQL,
    dynamodb_with_each_lock: Dynamodb,
    s3_with_each_lock: S3,
    azure_with_each_lock: AZURE,
    gcs_with_each_lock: GCS
);

#[test]
fn the_manual_has_the_tested_pairs() {
    let is_sampled =
        |it: &Provider| SAMPLE.iter().any(|(backend, lock)| it == backend || it == lock);
    assert!(LOCKS.iter().all(is_sampled));

    let names = |providers: &[Provider]| {
        providers.iter().map(|it| format!("`{}`", it.name())).collect::<Vec<_>>().join(", ")
    };
    let (gated, fenced): (Vec<Provider>, Vec<Provider>) =
        BACKENDS.iter().copied().partition(|it| matches!(it, Bucket(_)));

    let lists = [
        format!("- Shared backends with fencing: {}", names(&fenced)),
        format!("- Shared backends behind the write gate: {}", names(&gated)),
        format!("- HA locks: {}", names(&LOCKS)),
    ];
    check_generated_part("reference/clusters/combinations.md", "pairs", &lists.join("\n"));
}
