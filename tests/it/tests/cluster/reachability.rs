//! Tests of Raft nodes whose addresses are unreachable, slow, or shared with other nodes.

use std::time::Duration;

use client::{ApiRequest, Client, ClientSettings, InitRequest};
use conformance::Proxy;
use serde_json::json;
use tokio::time::sleep;

use super::{delay, nodes::Cluster};
use crate::support::{TestServer, Variables, free_address};

/// Starts the node `node-NUMBER`, whose cluster port is behind a proxy with this round trip.
async fn start(
    number: usize,
    leader: Option<&TestServer>,
    round_trip: Duration,
    variables: Variables,
) -> (TestServer, Proxy) {
    let port = free_address();
    let link = Proxy::start(&delay::start(port.clone(), round_trip / 2).await).await.unwrap();
    let join = leader.map(|it| format!("retry_join {{ leader_api_addr = \"{}\" }}", it.url()));
    let text = format!(
        "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"node-{number}\"\n {}\n}}\n\
         cluster_addr = \"https://{}\"\n",
        join.unwrap_or_default(),
        link.address()
    );

    let listener = format!(" cluster_address = \"{port}\"\n");
    let server = TestServer::launch_at(free_address(), &text, &listener, variables);
    server.ready().await;
    (server, link)
}

#[tokio::test]
async fn a_node_with_a_closed_cluster_port_says_so_and_joins_after_the_repair() {
    join_despite(Proxy::down).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_behind_a_firewall_says_so_and_joins_after_the_repair() {
    join_despite(Proxy::black_hole).await;
}

async fn join_despite(fault: fn(&Proxy)) {
    let (first, _first_link) = start(0, None, Duration::ZERO, Variables::new()).await;
    let keys = first.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    first.unseal(&keys).await;

    let (new, link) = start(1, Some(&first), Duration::ZERO, Variables::new()).await;
    fault(&link);
    new.client(None).unseal(&keys.keys[0]).await.unwrap();
    new.logged(&format!("at its cluster_addr {}", link.address())).await;

    let root = first.client(Some(&keys.root_token));
    let members = root.read("sys/storage/raft/configuration").await.unwrap().unwrap();
    assert!(!members.text.contains("node-1"), "{}", members.text);

    link.pass();
    new.until("unseal", async |client| client.seal_status().await.is_ok_and(|it| !it.sealed)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_distant_node_joins_and_gets_its_vote_during_writes() {
    let round_trip = Duration::from_secs(2);
    let first = start(0, None, round_trip, Variables::new()).await;
    let second = start(1, Some(&first.0), round_trip, Variables::new()).await;
    let cluster = Cluster::form(vec![first, second], Vec::new()).await;

    let write = async {
        loop {
            cluster[0].root.write("cubbyhole/a", &json!({"a": "1"})).await.unwrap();
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = cluster.all_vote() => {}
        () = write => {}
    }

    let report = cluster[0].root.read("sys/ha-status/connectivity").await.unwrap().unwrap();
    for problem in ["does not respond", "cannot connect"] {
        assert!(!report.text.contains(problem), "{}", report.text);
    }
    cluster.change_member("remove-peer", 1).await;
}

#[tokio::test]
async fn a_standby_forwards_instead_of_redirecting_to_an_api_addr_that_all_nodes_share() {
    let balancer = free_address();
    let variables = vec![("VAULT_API_ADDR", format!("http://{balancer}"))];
    let first = start(0, None, Duration::ZERO, variables.clone()).await;
    let second = start(1, Some(&first.0), Duration::ZERO, variables).await;
    let cluster = Cluster::form(vec![first, second], Vec::new()).await;

    let standby = &cluster[1].server;
    // The log stream cannot be forwarded.
    for (host, log_status) in [(standby.address(), 307), (balancer.as_str(), 503)] {
        let headers = [("X-Vault-No-Request-Forwarding", "true"), ("Host", host)];
        let settings = ClientSettings {
            headers: headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            token: cluster[1].root.settings().token.clone(),
            max_retries: 0,
            disable_redirects: true,
            ..ClientSettings::at(standby.url())
        };
        let client = Client::from_settings(settings).unwrap();

        for (request, status) in [
            (ApiRequest::put("cubbyhole/a", json!({"host": host})), 204),
            (ApiRequest::get("sys/host-info"), 200),
            (ApiRequest::get("sys/in-flight-req"), 200),
            (ApiRequest::get("sys/monitor"), log_status),
        ] {
            let reply = client.send(&request).await.unwrap();
            assert_eq!(reply.status, status, "{host}: {}", reply.text);
        }

        let stored = cluster[0].root.read("cubbyhole/a").await.unwrap().unwrap();
        assert_eq!(stored.data().unwrap()["host"], host);
    }
}
