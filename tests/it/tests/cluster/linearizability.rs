//! Tests that clients of all nodes see one consistent state, whatever fails.

use std::time::Duration;

use client::ApiRequest;
use serde_json::json;
use testkit::objects::{Cloud, Service};

use super::{
    combinations::{bucket_stanza, raft_lock},
    delay::Delay,
    faults::{DELAYED_FAULTS, DELAYED_RAFT_FAULTS, DISK_FAULTS, FAULTS, Fault, RAFT_FAULTS},
    nodes::{Cluster, NODES, SHORT_LOCK_TTLS},
    raft::RaftSettings,
    revocations::Revocations,
    store::{Store, StoreKind},
    workload::Workload,
};
use crate::{dynamodb::Dynamodb, large::fill};

/// Time for which faults are caused, unless `STRONGROOM_CLUSTER_SECONDS` is set.
const DURATION: Duration = Duration::from_secs(30);

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_etcd_see_one_state_during_faults() {
    let faults = [
        Fault::StepDown,
        Fault::Disconnect,
        Fault::StoreCrash,
        Fault::Kill,
        Fault::Delayed(&Fault::Pause),
    ];
    check(Cluster::start_with_delay(StoreKind::Etcd).await, &faults).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_etcd_see_one_state_with_changing_delays() {
    check(Cluster::start_with_delay(StoreKind::Etcd).await, &DELAYED_FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_postgresql_see_one_state_with_changing_delays() {
    check(Cluster::start_with_delay(StoreKind::Postgresql).await, &DELAYED_FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_postgresql_see_one_state_during_faults() {
    check(Cluster::start_with_ttls(StoreKind::Postgresql, SHORT_LOCK_TTLS).await, &FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_postgresql_see_one_state_with_the_lock_in_etcd() {
    let kinds = [StoreKind::Postgresql, StoreKind::Etcd];
    let mut stores = Vec::new();
    for kind in kinds {
        stores.push(Store::start(kind).await);
    }
    // Each node has another time to live of the lock.
    check(Cluster::start_on(stores, [Some(4), Some(5), Some(6)]).await, &FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_mysql_see_one_state_during_faults() {
    // Each node has another time to live of the lock.
    check(Cluster::start_with_ttls(StoreKind::Mysql, [4, 5, 6].map(Some)).await, &FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_consul_see_one_state_during_faults() {
    let ttls = [Some(4), Some(5), Some(6)];
    check(Cluster::start_with_ttls(StoreKind::Consul, ttls).await, &FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_dynamodb_see_one_state_during_faults() {
    let dynamodb = Dynamodb::start();
    // The emulation would lose its data in a crash. Instead, some of its requests fail all the time.
    let mut errors = Vec::new();
    for action in ["TransactWriteItems", "TransactGetItems", "Query", "PutItem"] {
        for (fault, every) in [("lose", 11), ("error", 13), ("throttle", 17)] {
            errors
                .push(json!({"action": action, "fault": fault, "every": every, "times": 1 << 30}));
        }
    }
    let cluster = Cluster::start_with(&dynamodb.stanza(), Vec::new(), [4, 5, 6].map(Some)).await;
    dynamodb.control("faults", &json!(errors));
    check(cluster, &[Fault::StepDown, Fault::Disconnect, Fault::Kill, Fault::Pause]).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_s3_see_one_state_during_pauses_and_partitions() {
    let service = Service::start(Cloud::S3);
    let stanza = bucket_stanza("storage", Cloud::S3, &service);
    let mut cluster = Cluster::start_behind_proxies(&stanza, &service.address()).await;
    let faults =
        [Fault::StepDown, Fault::Pause, Fault::CutFromStore, Fault::Disconnect, Fault::Kill];

    let mut workload = Workload::start(&cluster).await;
    let revocations = Revocations::start(&cluster);
    let mut next = faults.iter().cycle();
    while workload.needs_faults(faults.len(), DURATION) {
        let fault = next.next().unwrap();
        fault.cause(&mut cluster).await;
        workload.survive(&format!("{fault:?}")).await;
    }
    revocations.finish().await;
    workload.finish().await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_etcd_see_one_state_with_the_lock_in_raft() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let mut cluster =
        Cluster::start_each(|number| etcd.stanza("storage") + &raft_lock(number)).await;
    cluster.join_lock().await;
    cluster.stores.push(etcd);
    check(cluster, &FAULTS).await;
}

#[tokio::test]
async fn clients_on_raft_see_one_state_during_faults() {
    let faults = RAFT_FAULTS.map(|fault| match fault {
        Fault::IsolateActive => Fault::Delayed(&Fault::IsolateActive),
        other => other,
    });
    check(Cluster::start_raft_with_delay().await, &faults).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_of_five_raft_nodes_see_one_state_during_faults() {
    check(Cluster::start_raft(5).await, &RAFT_FAULTS).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_raft_see_one_state_with_slow_disks_and_mixed_settings() {
    let settings = RaftSettings { multipliers: &[5, 1, 1], ..RaftSettings::new(NODES) };
    let faults = [[Fault::Pause].as_slice(), &DISK_FAULTS, &[Fault::IsolateActive]].concat();
    check(Cluster::start_raft_with(&settings).await, &faults).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_raft_see_one_state_with_delayed_links() {
    let delay = Delay::default();
    delay.set_round_trip(Duration::from_millis(100));
    let settings = RaftSettings { delay: Some(delay), ..RaftSettings::new(NODES) };
    let faults = [Fault::StepDown, Fault::Kill, Fault::IsolateActive];
    check(Cluster::start_raft_with(&settings).await, &faults).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_raft_see_one_state_with_changing_delays() {
    check(Cluster::start_raft_with_delay().await, &DELAYED_RAFT_FAULTS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_raft_see_one_state_during_large_lists() {
    check_large_lists(10_000).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn clients_on_raft_see_one_state_during_lists_of_300_000_names() {
    check_large_lists(300_000).await;
}

/// Checks that lists of `count` secrets and accessors, sent to a standby and to the active node,
/// neither cost the leadership nor disturb other clients. The relays between the nodes need their
/// own threads, because building the snapshot blocks this one.
async fn check_large_lists(count: usize) {
    let stanzas = "default_max_request_duration = \"30m\"\n";
    let cluster =
        Cluster::start_raft_with(&RaftSettings { stanzas, ..RaftSettings::new(NODES) }).await;
    fill::add_secrets_and_tokens(&cluster[cluster.active().await].root, &cluster.keys, count).await;
    cluster.wait_until_serving().await;
    let mut workload = Workload::start(&cluster).await;
    let (active, activations) = (cluster.active().await, cluster.activations());
    for (node, path) in [(active, "auth/token/accessors"), ((active + 1) % NODES, "large")] {
        let reply = fill::patient(&cluster[node].root).send(&ApiRequest::list(path)).await;
        let reply = reply.unwrap().check().unwrap();
        assert!(reply.data().unwrap()["keys"].as_array().unwrap().len() >= count);
        workload.survive(&format!("the list of {path}")).await;
    }
    assert_eq!(cluster.activations(), activations, "{}", cluster[active].server.log_tail());
    workload.finish().await;
}

/// Checks that clients see a linearizable history while each fault occurs at least once. After each
/// fault, all standbys must answer reads of these clients themselves.
pub(super) async fn check(mut cluster: Cluster, faults: &[Fault]) {
    let mut workload = Workload::start(&cluster).await;
    let revocations = Revocations::start(&cluster);
    let mut next = faults.iter().cycle();
    while workload.needs_faults(faults.len(), DURATION) {
        let fault = next.next().unwrap();
        fault.cause(&mut cluster).await;
        let name = format!("{fault:?}");
        tokio::join!(workload.survive(&name), cluster.read_on_standbys(async |_| {}));
    }
    revocations.finish().await;
    workload.finish().await;
}
