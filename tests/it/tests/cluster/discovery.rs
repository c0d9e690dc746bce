//! Tests that Raft nodes find each other with `auto_join = "provider=…"`.

use client::{ApiRequest, InitRequest};
use serde_json::json;
use testkit::{emulation::Emulation, kubernetes::ApiServer};

use super::{nodes::Cluster, raft::RaftSettings};
use crate::support::{TestServer, Variables, cluster_listener, free_address};

const SECRET: &str = "secret-of-the-search";

fn retry_join(search: &str, port: &str) -> String {
    let search = json!(search);
    format!(
        "retry_join {{ auto_join = {search} auto_join_scheme = \"http\" auto_join_port = {port} }}\n"
    )
}

fn launch(retry_join: &str, variables: Variables) -> TestServer {
    let text = format!(
        "log_level = \"trace\"\nstorage \"raft\" {{\n path = \"{{folder}}/data\"\n{retry_join}}}"
    );
    TestServer::launch_at(free_address(), &text, &cluster_listener(), variables)
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').unwrap().1
}

#[tokio::test]
async fn nodes_find_each_other_by_a_tag_in_ec2() {
    let ec2 = Emulation::start("tests/it/tests/cluster/ec2.py", &[]);
    let settings = RaftSettings::new(3);
    let search = format!(
        "provider=aws region=eu-west-1 tag_key=cluster tag_value=\"a&b =c\" endpoint=http://{} \
         access_key_id=id secret_access_key={SECRET} session_token={SECRET}",
        ec2.address()
    );
    let join = retry_join(&search, port(&settings.addresses[0]));
    let stanzas = "log_level = \"trace\"\n";
    let settings = RaftSettings { join: Vec::new(), storage: &join, stanzas, ..settings };
    let cluster = Cluster::start_raft_with(&settings).await;
    let shown = cluster[0].root.send(&ApiRequest::get("sys/config/state/sanitized")).await.unwrap();
    assert!(shown.status == 200 && !shown.text.contains(SECRET), "{}", shown.text);
    for node in cluster.nodes() {
        assert!(!node.server.log().contains(SECRET));
    }

    // The tag `other` belongs only to a stopped instance.
    let alone = launch(&retry_join(&search.replace("a&b =c", "other"), "1"), Variables::new());
    alone.logged("provider=aws: found no running node").await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn nodes_find_each_other_by_the_labels_of_pods() {
    let api = ApiServer::start();
    api.create_namespace("secrets");
    let account = api.service_account("secrets", "server", &["list"]);
    let search = "provider=k8s namespace=secrets label_selector=\"role in (server), app=a\"";
    let join = retry_join(search, "1");
    let first = launch("", Variables::new());
    let in_pod = launch(&join, account.variables());
    let with_file = format!("{search} kubeconfig={}", account.kubeconfig().display());
    let outside = launch(&retry_join(&with_file, "1"), Variables::new());
    first.ready().await;
    let keys = first.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    first.unseal(&keys).await;
    in_pod.logged("provider=k8s: found no running node").await;

    api.create_pod("secrets", "first", &json!({"role": "server", "app": "a"}));
    let annotations = json!({"consul.hashicorp.com/auto-join-port": port(first.address())});
    let pod = "/api/v1/namespaces/secrets/pods/first";
    api.call("PATCH", pod, &json!({"metadata": {"annotations": annotations}}));
    api.set_pod_status("secrets", "first", &json!({"phase": "Running", "podIP": "127.0.0.1"}));
    for node in [&in_pod, &outside] {
        node.logged("found the cluster").await;
        node.client(None).unseal(&keys.keys[0]).await.unwrap();
        node.logged("the cluster has accepted this node").await;
        assert!(node.log().contains(" join_address=\"http"), "{}", node.log());
    }
    let root = first.client(Some(&keys.root_token));
    let members = root.read("sys/storage/raft/configuration").await.unwrap().unwrap();
    assert_eq!(members.data().unwrap()["config"]["servers"].as_array().unwrap().len(), 3);

    let forbidden = launch(&join.replace("=secrets", "=default"), account.variables());
    forbidden.logged("forbidden").await;
}

#[tokio::test]
async fn an_invalid_search_stops_the_start() {
    let search = format!("provider=aws tag_key=a secret_access_key={SECRET}=");
    let mut server = launch(&retry_join(&search, "1"), Variables::new());
    assert_eq!(server.ended().code(), Some(1));
    let log = server.log();
    assert!(log.contains("server.hcl:4: auto_join: pair 3 is invalid"), "{log}");
    assert!(!log.contains(SECRET), "{log}");
}
