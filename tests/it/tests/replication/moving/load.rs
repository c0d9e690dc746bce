//! Moves between real storages and seals, while clients use all nodes.

use testkit::objects::{Cloud, Service};

use super::{complete_move, start_empty};
use crate::{
    auto_unseal::kms::Kms,
    cluster::{combinations::bucket_stanza, store::StoreKind, workload::Workload},
    plugin::tutorial::valkey_node,
    replication::site::{SiteSettings, Storage},
    support::create_token,
    valkey::{DURABLE, Valkey},
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn no_request_fails_from_a_bucket_to_etcd_with_a_raft_lock_and_back() {
    let service = Service::start(Cloud::Gcs);
    let bucket = Storage::Stanza(bucket_stanza("storage", Cloud::Gcs, &service));
    let (mut old, mut new) = tokio::join!(
        SiteSettings { nodes: 2, ..SiteSettings::new("old", bucket) }.start(),
        start_empty(SiteSettings { nodes: 3, ..SiteSettings::new("new", Storage::RaftLock) }),
    );
    let mut workload = Workload::start(&old).await;

    complete_move(&old, &mut new);
    workload.add(&new, &old.token).await;
    workload.survive("the move to etcd").await;
    workload.assert_no_failure();

    for site in [&mut old, &mut new] {
        let active = site.active().await;
        site.end("KILL", &[active]);
        site.restart(active).await;
        site.active().await;
        workload.survive("a failover").await;
    }

    complete_move(&new, &mut old);
    workload.survive("the move back").await;
    workload.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn no_request_fails_from_etcd_with_aws_to_raft_with_azure_and_on() {
    move_twice(2, SiteSettings::new("third", Storage::File)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn no_request_fails_from_etcd_with_aws_to_raft_with_azure_and_on_to_valkey() {
    let valkey = Valkey::with_tls(DURABLE);
    let Some((_plugin, stanzas)) = valkey_node(&valkey) else { return };
    let third = SiteSettings { nodes: 3, ..SiteSettings::new("third", Storage::Stanza(stanzas)) };
    move_twice(3, third).await;
}

/// Moves from etcd to Raft, on to a third site, and back to Raft. The first clients keep their address,
/// also through failovers at both ends of their relay.
async fn move_twice(nodes: usize, third: SiteSettings) {
    let (aws, azure) = tokio::join!(Kms::aws(), Kms::azure());
    let site = |name, storage, kms: &Kms| SiteSettings {
        nodes,
        stanzas: kms.stanza(""),
        variables: kms.variables.clone(),
        ..SiteSettings::new(name, storage)
    };
    let (mut first, mut second, mut third) = tokio::join!(
        site("first", Storage::Server(StoreKind::Etcd), &aws).start(),
        start_empty(site("second", Storage::Raft, &azure)),
        start_empty(third),
    );
    let batch = serde_json::json!({"type": "batch", "policies": ["default"]});
    let batch = create_token(&first.client().await, batch).await;
    let mut workload = Workload::start(&first).await;

    complete_move(&first, &mut second);
    workload.add(&second, &first.token).await;
    workload.survive("the move to Raft").await;
    workload.assert_no_failure();

    complete_move(&second, &mut third);
    workload.add(&third, &first.token).await;
    workload.survive("the move to the third site").await;
    workload.assert_no_failure();
    third[0].with_token(&batch).read("auth/token/lookup-self").await.unwrap();

    complete_move(&third, &mut second);
    workload.survive("the move back").await;
    workload.assert_no_failure();

    second.client().await.write("sys/step-down", &serde_json::json!({})).await.unwrap();
    workload.survive("a failover of the primary").await;
    let relaying = first.active().await;
    first.end("TERM", &[relaying]);
    first.restart(relaying).await;
    workload.survive("a failover of the first cluster").await;
    workload.finish().await;
}
