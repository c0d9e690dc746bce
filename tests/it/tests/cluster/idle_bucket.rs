//! Tests of the requests that an idle cluster sends to its bucket.

use std::{collections::BTreeMap, fs, time::Duration};

use serde_json::json;
use testkit::poll;
use tokio::time::sleep;

use super::{
    bucket_link::{BucketLink, RequestKind, start_cluster},
    nodes::Cluster,
};
use crate::support::repository;

const PAGE: &str = "docs/reference/storage/object-storage.md";
/// Time in which each node scans the mounts for its probes at least once, if there are few.
const SCAN_TIME: Duration = Duration::from_secs(7);
/// The longest period of a task that uses the storage.
const LONGEST_PERIOD: Duration = Duration::from_mins(10);
const DAY: Duration = Duration::from_hours(24);

fn lists_mounts(link: &BucketLink) -> bool {
    let is_scan = |(kind, target): &(RequestKind, String)| {
        *kind == RequestKind::Listing && target.contains("core/mounts/")
    };
    link.take_requests().iter().any(is_scan)
}

/// Waits until no node has listed the mounts for the time of a scan.
async fn until_quiet(links: &[BucketLink]) {
    poll::until("the nodes stop listing the mounts", async || {
        links.iter().for_each(|link| drop(link.take_requests()));
        sleep(SCAN_TIME).await;
        !links.iter().any(lists_mounts)
    })
    .await;
}

/// Writes a secret, which asks for no probes, and waits until a standby has scanned the mounts.
async fn assert_change_is_noticed(cluster: &Cluster, standby: &BucketLink) {
    standby.take_requests();
    cluster.put(0, "changed").await;
    poll::until("the standby lists the mounts", async || lists_mounts(standby)).await;
}

/// Returns the requests a day that the manual names for a node: `Active` or `Each standby`.
fn documented(node: &str) -> BTreeMap<RequestKind, u64> {
    let page = fs::read_to_string(repository().join(PAGE)).unwrap();
    let section = page.split_once("### Requests of an idle cluster").unwrap().1;
    let rows = section.lines().take_while(|line| !line.starts_with('#'));

    let mut sums = BTreeMap::new();
    for row in rows.filter(|row| row.starts_with(&format!("| {node} |"))) {
        for amount in row.rsplit('|').nth(1).unwrap().split(" and ") {
            let (number, kind) = amount.trim().split_once(' ').unwrap();
            let kind = match kind {
                "reads" => RequestKind::Read,
                "writes" => RequestKind::Write,
                _ => RequestKind::Listing,
            };
            *sums.entry(kind).or_default() += number.replace(',', "").parse::<u64>().unwrap();
        }
    }
    sums
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_list_their_mounts_only_after_a_change() {
    let (_service, cluster, links) = start_cluster(2, "").await;
    until_quiet(&links).await;
    assert_change_is_noticed(&cluster, &links[1]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_manual_counts_all_requests_of_an_idle_cluster() {
    let (_service, cluster, links) = start_cluster(3, "").await;
    let root = &cluster[0].root;
    let engines = ["kv", "kv-v2", "pki", "transit", "database", "ssh"];
    for (number, kind) in engines.iter().cycle().take(30).enumerate() {
        root.write(&format!("sys/mounts/m{number}"), &json!({"type": kind})).await.unwrap();
    }
    for kind in ["approle", "userpass", "jwt", "cert", "ldap", "kubernetes"] {
        root.write(&format!("sys/auth/{kind}"), &json!({"type": kind})).await.unwrap();
    }
    for number in 0..10 {
        root.write(&format!("sys/namespaces/n{number}"), &json!({})).await.unwrap();
    }

    // After a minute, the active node stores its encryption counter. That is the last change, and the
    // maintenance of the mounts lists their folders once more in the next minute.
    sleep(Duration::from_secs(140)).await;
    links.iter().for_each(|link| drop(link.take_requests()));
    sleep(LONGEST_PERIOD).await;

    let scale = DAY.as_secs() / LONGEST_PERIOD.as_secs();
    let mut differences = Vec::new();
    for (link, node) in links.iter().zip(["Active", "Each standby", "Each standby"]) {
        let mut by_target = BTreeMap::<_, u64>::new();
        for request in link.take_requests() {
            *by_target.entry(request).or_default() += scale;
        }
        println!("{node}: {by_target:?}");

        let named = documented(node);
        for kind in [RequestKind::Read, RequestKind::Write, RequestKind::Listing] {
            let counted: u64 = by_target.iter().filter(|it| it.0.0 == kind).map(|it| it.1).sum();
            let named = named.get(&kind).copied().unwrap_or_default();

            // A periodic task may run once more within the count.
            if counted > named + named / 50 + 2 * scale {
                differences.push(format!("{node}: {counted} of the kind {kind:?}, not {named}"));
            }
        }

        // A busy machine polls less often.
        let counted: u64 = by_target.values().sum();
        if counted < named.values().sum::<u64>() * 8 / 10 {
            differences.push(format!("{node}: only {counted} requests"));
        }
    }
    assert!(differences.is_empty(), "correct {PAGE}: {differences:#?}");
}
