//! Tests the manual's programs and its HAProxy configuration with expired tokens, and with nodes
//! that are stopped, killed, paused or sealed.

use std::{
    io::{self, ErrorKind, Read, Write},
    net::TcpStream,
    time::Duration,
};

use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;
use testkit::poll;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::running::{Applications, Deployment};
use crate::{
    cluster::{
        delay,
        load_balancer::Haproxy,
        nodes::{Cluster, NODES},
        raft::node_id,
    },
    directory::{authority, server_folder},
    life::certificate,
    page::Page,
    support::{TestServer, create_token, free_address},
};

pub(super) const ROLE: &str = "auth/approle/role/app";
/// The node that is active at first. HAProxy sends all clients to it while it is healthy.
pub(super) const FIRST: usize = 0;
/// The setting with which HAProxy closes the connections to a failed node.
const CLOSE_CONNECTIONS: &str = " on-marked-down shutdown-sessions";
/// Maximum time until HAProxy closes a connection. It is below the manual's idle timeout of 90 s.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(75);

/// What a load balancer does with the open connections to a failed node.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Connections {
    /// The load balancer closes them, as the manual's HAProxy does.
    Closed,
    /// The load balancer leaves them open, as a Kubernetes Service does.
    LeftOpen,
}

/// The manual's programs, connected to a cluster through the manual's HAProxy.
pub(super) struct Site {
    applications: Applications,
    /// Address of the load balancer.
    pub(super) address: String,
    /// Address of HAProxy's statistics socket.
    statistics: String,
    pub(super) cluster: Cluster,
    _haproxy: Haproxy,
    pub(super) deployment: Deployment,
}

#[tokio::test(flavor = "multi_thread")]
async fn the_programs_log_in_again_when_their_tokens_expire() {
    let (server, root) = TestServer::dev().await;
    let deployment = Deployment::create(&server, "root");

    root.write(ROLE, &json!({"token_ttl": "4s"})).await.unwrap();
    let mut applications = deployment.start(&server.url(), None);

    // This token is younger than those of the programs, so it expires last.
    let token = create_token(&root, json!({"ttl": "5s"})).await;
    let client = server.client(Some(&token));
    poll::until("the token expires", async || client.read("auth/token/lookup-self").await.is_err())
        .await;

    // Each new token ends after its second request. For a program that checks its token before
    // a read, this is the same as an expiry between the check and the read.
    root.write(ROLE, &json!({"token_ttl": "1h", "token_num_uses": 2})).await.unwrap();
    for _ in 0..4 {
        applications.read_secret();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_programs_survive_a_killed_node() {
    let mut site = Site::start(Connections::Closed).await;

    site.cluster.kill(FIRST);
    site.applications.read_secret();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn haproxy_closes_the_connections_to_a_paused_node_and_the_programs_survive() {
    let mut site = Site::start(Connections::Closed).await;

    // This connection has no timeout of its own, and the paused node cannot close it.
    let mut connection = TcpStream::connect(&site.address).unwrap();
    site.cluster[FIRST].server.suspend().await;
    site.applications.read_secret();

    connection.set_read_timeout(Some(CLOSE_TIMEOUT)).unwrap();
    let result = connection.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(result, Ok(0) | Err(ErrorKind::ConnectionReset)), "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn haproxy_marks_a_sealed_node_down_and_the_programs_survive() {
    let mut site = Site::start(Connections::Closed).await;

    site.cluster[FIRST].root.write("sys/seal", &json!({})).await.unwrap();
    let is_down = async || {
        let row = first_node_statistics(&site.statistics);
        row.contains(",DOWN") && row.contains("L7STS,502,")
    };
    poll::until("HAProxy marks the sealed node down", is_down).await;

    site.applications.read_secret();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_programs_leave_a_paused_node_whose_connections_stay_open() {
    let mut site = Site::start(Connections::LeftOpen).await;

    site.cluster[FIRST].server.suspend().await;
    site.applications.read_secret();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_programs_on_a_standby_survive_a_paused_active_node() {
    let mut site = Site::start(Connections::Closed).await;
    let active = site.cluster.step_down().await;
    site.cluster.wait_until_serving().await;

    site.cluster[active].server.suspend().await;
    site.applications.read_secret();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn haproxy_lets_a_request_finish_on_a_node_that_steps_down_and_stops() {
    let cluster = start_cluster_with_tls().await;
    let address = free_address();
    let statistics = free_address();
    let configuration = haproxy_configuration(&cluster, &address);
    let _haproxy = Haproxy::start(&format!("global\n stats socket {statistics}\n{configuration}"));
    poll::until("HAProxy listens", async || TcpStream::connect(&address).is_ok()).await;

    // The server requests the body after it has started to handle the request.
    let body = r#"{"data": {"a": "b"}}"#;
    let head = format!(
        "PUT /v1/kv/data/a HTTP/1.1\r\nHost: a\r\nX-Vault-Token: {}\r\n\
         Content-Length: {}\r\nExpect: 100-continue\r\n\r\n",
        cluster.keys.root_token,
        body.len()
    );
    let chain = CertificateDer::pem_file_iter(cluster[FIRST].server.folder().join("cert.pem"));
    let ca = chain.unwrap().last().unwrap().unwrap();
    let mut stream = certificate::connect_to(&address, &ca).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut interim_response = [0; 25];
    stream.read_exact(&mut interim_response).await.unwrap();
    assert_eq!(&interim_response, b"HTTP/1.1 100 Continue\r\n\r\n");

    cluster.step_down().await;
    cluster.wait_until_serving().await;
    cluster[FIRST].server.signal("TERM");
    let is_noticed = async || !first_node_statistics(&statistics).contains(",UP");
    poll::until("HAProxy notices the stop", is_noticed).await;

    stream.write_all(body.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 200");
}

/// Returns the first node's row in HAProxy's statistics, as CSV. `statistics` is the address of
/// HAProxy's statistics socket.
fn first_node_statistics(statistics: &str) -> String {
    let mut socket = TcpStream::connect(statistics).unwrap();
    socket.write_all(b"show stat\n").unwrap();
    let table = io::read_to_string(socket).unwrap();

    let row = table.lines().find(|row| row.starts_with("strongroom,node-1,"));
    row.unwrap().to_owned()
}

impl Site {
    pub(super) async fn start(connections: Connections) -> Self {
        let cluster = start_cluster_with_tls().await;
        let first = &cluster[FIRST];
        let engine = json!({"type": "kv", "options": {"version": "2"}});
        first.root.write("sys/mounts/secret", &engine).await.unwrap();
        let deployment = Deployment::create(&first.server, &cluster.keys.root_token);

        let address = free_address();
        let mut configuration = haproxy_configuration(&cluster, &address);
        if connections == Connections::LeftOpen {
            configuration = configuration.replace(CLOSE_CONNECTIONS, "");
        }
        let statistics = free_address();
        let haproxy =
            Haproxy::start(&format!("global\n stats socket {statistics}\n{configuration}"));
        poll::until("HAProxy listens", async || TcpStream::connect(&address).is_ok()).await;

        let ca_file = first.server.folder().join("cert.pem");
        let applications = deployment.start(&format!("https://{address}"), Some(&ca_file));
        Self { applications, address, statistics, cluster, _haproxy: haproxy, deployment }
    }
}

/// Returns the manual's HAProxy configuration for this cluster, with a listener at `address`.
fn haproxy_configuration(cluster: &Cluster, address: &str) -> String {
    let ca_file = cluster[FIRST].server.folder().join("cert.pem");
    let relay = free_address();
    let (_, relay_port) = relay.split_once(':').unwrap();
    let mut page = Page::read("docs/clusters/high-availability.md")
        .replace("10.0.0.100:8200", address)
        .replace("127.0.0.1:8199", &relay)
        .replace("port 8199", &format!("port {relay_port}"))
        .replace("ca-file ca.pem", &format!("ca-file {}", ca_file.display()));
    for (number, node) in cluster.nodes().iter().enumerate() {
        page = page.replace(&format!("10.0.0.{}:8200", number + 1), node.server.address());
    }

    let section = page.lines("Add HAProxy as the load balancer").join("\n");
    let (_, rest) = section.split_once("<<END\n").unwrap();
    let (configuration, _) = rest.split_once("END\n").unwrap();
    configuration.to_owned()
}

/// Starts three Raft nodes with TLS listeners, because the manual's HAProxy passes TLS through.
/// The file `cert.pem` in each node's folder also contains the CA certificate.
async fn start_cluster_with_tls() -> Cluster {
    let ca = authority();
    let mut servers = Vec::new();
    let mut join = String::new();
    for number in 0..NODES {
        let cluster_address = free_address();
        let link = delay::proxy(&cluster_address, None).await;
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{}\"\n{join}}}\n\
             cluster_addr = \"https://{}\"\n",
            node_id(number),
            link.address(),
        );
        let listener = format!(" cluster_address = \"{cluster_address}\"\n");
        let server = TestServer::secured_with_listener(server_folder(&ca), &text, &listener).await;

        if number == FIRST {
            join = format!(
                " retry_join {{\n leader_api_addr = \"{}\"\n \
                 leader_ca_cert_file = \"{{folder}}/cert.pem\"\n }}\n",
                server.url()
            );
        }
        servers.push((server, link));
    }

    let cluster = Cluster::form(servers, Vec::new()).await;
    cluster.all_vote().await;
    cluster.wait_until_serving().await;
    cluster
}
