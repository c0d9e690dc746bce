//! Tests that a page of a list is current, and that it reads few records according to the metrics.

use client::{ApiRequest, Client};
use serde_json::json;
use testkit::poll::retry_async;

use super::{metrics, value};
use crate::{
    cluster::nodes::{Cluster, NODES},
    support::TestServer,
};

async fn page(client: &Client, list: &ApiRequest, after: &str, limit: usize) -> Vec<String> {
    let request = list.clone().query("after", after).query("limit", limit.to_string());
    let Some(reply) = client.send(&request).await.unwrap().found().unwrap() else {
        return Vec::new();
    };
    serde_json::from_value(reply.data().unwrap()["keys"].clone()).unwrap()
}

async fn reads(root: &Client) -> f64 {
    let scrape = metrics(root).await;
    ["vault_cache_hit ", "vault_cache_miss "].iter().map(|it| value(&scrape, it).unwrap()).sum()
}

#[tokio::test]
async fn a_page_reads_few_of_the_records() {
    let (_server, root) = TestServer::dev().await;
    for (path, list) in [
        ("identity/entity/name", ApiRequest::list("identity/entity/name")),
        ("identity/group/name", ApiRequest::list("identity/group/name")),
        ("sys/namespaces", ApiRequest::scan("sys/namespaces")),
    ] {
        for number in 0..40 {
            root.write(&format!("{path}/n{number}"), &json!({})).await.unwrap();
        }

        // The first page of names reads all records, and background work reads too.
        retry_async(async || {
            root.write(&format!("{path}/n0"), &json!({})).await.unwrap();
            let before = reads(&root).await;
            assert_eq!(page(&root, &list, "n2", 2).await.len(), 2);

            let count = reads(&root).await - before;
            if count < 30.0 { Ok(()) } else { Err(format!("{count} reads for {path}")) }
        })
        .await;
    }
}

#[tokio::test]
async fn each_page_of_nested_namespaces_is_a_part_of_the_whole_scan() {
    let (_server, root) = TestServer::dev().await;
    let mut all = Vec::new();
    for (parent, name) in
        [("", "a-b"), ("", "a"), ("a/", "x"), ("a/x/", "y"), ("a/", "z"), ("", "b")]
    {
        root.write(&format!("{parent}sys/namespaces/{name}"), &json!({})).await.unwrap();
        all.push(format!("{parent}{name}/"));
    }

    let scan = ApiRequest::scan("sys/namespaces");
    for after in all.iter().map(String::as_str).chain(["", "a", "a/gone/"]) {
        for limit in [1, 2, 3, 9] {
            let wanted: Vec<_> =
                all.iter().filter(|it| it.as_str() > after).take(limit).cloned().collect();
            assert_eq!(page(&root, &scan, after, limit).await, wanted, "{limit} after {after}");
        }
    }
}

#[tokio::test]
async fn pages_of_names_follow_each_change_on_all_nodes() {
    let cluster = Cluster::start_raft(NODES).await;
    cluster.wait_until_serving().await;
    let root = &cluster[cluster.active().await].root;

    for kind in ["identity/entity", "identity/group"] {
        let list = ApiRequest::list(format!("{kind}/name"));
        let check = async |wanted: &[&str]| {
            assert_eq!(page(root, &list, "A", 2).await, wanted);
            cluster
                .read_on_standbys(async |node| {
                    assert_eq!(page(&node.root, &list, "A", 2).await, wanted);
                })
                .await;
        };

        let created = root.write(kind, &json!({"name": "d"})).await.unwrap();
        check(&["d"]).await;

        for name in ["A", "b", "c"] {
            root.write(kind, &json!({"name": name})).await.unwrap();
        }
        check(&["b", "c"]).await;

        root.write(kind, &json!({"id": created.data().unwrap()["id"], "name": "D"})).await.unwrap();
        check(&["D", "b"]).await;

        root.delete(&format!("{kind}/name/b")).await.unwrap();
        check(&["D", "c"]).await;
    }
}
