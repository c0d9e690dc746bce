//! Tests of `operator connectivity` on clusters that are incomplete, disturbed or down.

use std::{fs, net::Ipv4Addr, process::Command, time::Instant};

use serde_json::{Value, json};

use super::{Finished, has_line, metrics, reconfigure, strongroom, value};
use crate::{
    cluster::{
        combinations::raft_lock,
        nodes::{Cluster, NODES, start_server, start_server_with},
        raft::{RaftSettings, node_id, preloaded_library},
        store::{Store, StoreKind},
    },
    support::{RAFT, TestServer, binary, cluster_listener, free_address},
};

/// Runs the command at a node, and checks that its output suits a plain terminal.
async fn test(cluster: &Cluster, number: usize, flags: &str) -> Finished {
    let line = format!("operator connectivity {flags}");
    let result = strongroom(&cluster[number].server, &cluster.keys.root_token, &line).await;
    let fits =
        result.text.lines().all(|line| line.chars().count() <= 80 && !line.contains('\u{1b}'));
    assert!(fits || !result.text.contains("Round Trip"), "{}", result.text);
    result
}

/// Repeats the command until it fails with these texts.
async fn finds(cluster: &Cluster, number: usize, texts: &[&str]) -> Finished {
    let start = Instant::now();
    loop {
        let result = test(cluster, number, "-wait=0").await;
        if result.code == 2 && result.says(texts) {
            return result;
        }
        cluster.pause(start, &format!("{texts:?} is not in\n{}", result.text)).await;
    }
}

async fn assert_connected(cluster: &Cluster, number: usize, flags: &str, text: &str) {
    let result = test(cluster, number, flags).await;
    assert!(result.code == 0 && result.says(&[text]), "{}", result.text);
    assert!(result.text.ends_with("\nConnected\n"), "{}", result.text);
}

/// Restarts a standby on a copy of the etcd that has the data, and returns the copy.
pub(crate) async fn restart_on_copy(cluster: &mut Cluster, stray: usize) -> Store {
    cluster.end("TERM", &[stray]);

    let mut copy = Store::start(StoreKind::Etcd).await;
    copy.crash();
    let [from, to] = [&cluster.stores[0], &copy].map(|store| store.folder().join("data"));
    fs::remove_dir_all(&to).unwrap();
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
    copy.start_again().await;

    let config = cluster[stray].server.config();
    let text = fs::read_to_string(config).unwrap();
    fs::write(config, text.replace(&cluster.stores[0].address(), &copy.address())).unwrap();
    cluster.restart(stray).await;
    copy
}

/// Restarts a standby with a clock that is ten minutes ahead, and expects this finding.
async fn check_clock(cluster: &mut Cluster, standby: usize) {
    cluster.end("TERM", &[standby]);
    let variables = cluster[standby].server.variables.clone();
    cluster[standby].server.variables.extend([
        ("LD_PRELOAD", format!("{}:{}", testkit::system::faketime(), preloaded_library())),
        ("FAKETIME", "+10m".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]);
    cluster.restart(standby).await;
    let active = cluster.active().await;
    finds(cluster, active, &["+10m", "is 10m0s ahead; synchronize the clocks"]).await;
    // SIGKILL would leave the shared memory of libfaketime behind.
    cluster.end("TERM", &[standby]);
    cluster[standby].server.variables = variables;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_pair_is_connected_as_soon_as_both_nodes_vote() {
    let (first, root, keys) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let autopilot = json!({"server_stabilization_time": "3s"});
    root.write("sys/storage/raft/autopilot/configuration", &autopilot).await.unwrap();
    let join = format!("retry_join {{ leader_api_addr = \"{}\" }}\n path", first.url());
    let long_id = format!("node_id = \"{}\"\n {join}", "n".repeat(60));
    let second =
        TestServer::with_listener(&RAFT.replace("path", &long_id), &cluster_listener()).await;
    let is_unsealed = async |client: &client::Client| {
        client.unseal(&keys.keys[0]).await.is_ok_and(|it| !it.sealed)
    };
    second.until("join", is_unsealed).await;

    let json = strongroom(&second, &keys.root_token, "operator connectivity -format=json").await;
    assert_eq!(json.code, 0, "{}", json.text);
    let report: Value = serde_json::from_str(&json.text).unwrap();
    assert_eq!((&report["Connected"], &report["FailureTolerance"]), (&json!(true), &json!(0)));
    assert_eq!(report["Nodes"].as_array().unwrap().len(), 2);
    for node in report["Nodes"].as_array().unwrap() {
        assert!(node["voter"] == true && node["connection_error"].is_null(), "{node}");
        assert!(node["round_trip_ms"].as_f64() > Some(0.0) && node["lag"].is_u64(), "{node}");
        assert!(node["clock_difference_ms"].is_i64(), "{node}");
    }
    let text = strongroom(&first, &keys.root_token, "operator connectivity").await;
    assert!(text.says(&["Two nodes alone survive no failure", "raft take-over"]), "{text:?}");
    assert!(text.text.lines().all(|line| line.chars().count() <= 80), "{}", text.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pair_with_a_raft_lock_is_advised_neither_a_take_over_nor_a_witness() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let storage = etcd.stanza("storage").replace("ha_enabled = true", "");
    let mut servers = Vec::new();
    for number in 0..2 {
        servers.push(start_server(&(storage.clone() + &raft_lock(number)), binary(), None).await);
    }

    let cluster = Cluster::form(servers, Vec::new()).await;
    cluster.join_lock().await;

    let report = test(&cluster, 0, "").await;
    assert!(report.says(&["Two nodes with a Raft lock", "peers.json", "third node"]), "{report:?}");
    assert!(!report.says(&["take-over"]) && !report.says(&["witness"]), "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn standbys_outside_a_raft_lock_are_named_and_not_counted() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let storage = etcd.stanza("storage").replace("ha_enabled = true", "");
    let mut cluster = Cluster::start_each(|number| storage.clone() + &raft_lock(number)).await;

    let outside = [1, 2].map(|number| format!("{} outside", cluster[number].link.address()));
    let texts = [&outside[0], &outside[1], "has not joined the Raft cluster", "no other node can"];
    finds(&cluster, 0, &texts).await;
    cluster.join_lock().await;
    assert_connected(&cluster, 0, "", "any one node").await;

    let active = cluster.active().await;
    let wiped = (active + 1) % NODES;
    let id = node_id(wiped);
    cluster.kill(wiped);
    fs::remove_dir_all(cluster[wiped].server.folder().join("data")).unwrap();
    cluster[wiped].server.start_again().await;
    finds(&cluster, active, &["has only lost its Raft data, start and unseal it"]).await;

    cluster.unseal(wiped).await;
    let lost = format!("{id}: * the node has lost the Raft data");
    let result = finds(&cluster, active, &[&lost, "survives no further failure"]).await;
    assert!(!result.says(&["remove-peer"]), "{}", result.text);

    // The node forwards requests with the lock of etcd too, but it does not vote.
    cluster.kill(wiped);
    let config = cluster[wiped].server.config().to_owned();
    let original = fs::read_to_string(&config).unwrap();
    let lines: Vec<_> = original.lines().filter(|it| !it.starts_with("ha_storage")).collect();
    fs::write(&config, lines.join("\n").replacen("address", "ha_enabled = true\naddress", 1))
        .unwrap();
    cluster.restart(wiped).await;

    let other = format!("{id}: this standby has another HA lock");
    let start = Instant::now();
    loop {
        let result = test(&cluster, active, "-wait=0").await;
        if result.says(&[&other, &format!("{id} outside"), "survives no further failure"]) {
            break;
        }
        cluster.pause(start, &result.text).await;
    }

    // Without an active node, the node reports its own state.
    cluster.end("KILL", &[0, 1, 2]);
    fs::write(&config, original).unwrap();
    cluster.restart(wiped).await;
    finds(&cluster, wiped, &[&format!("{id}: * this node has not joined the Raft cluster")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_on_a_copy_of_the_storage_is_named() {
    let (data, lock) = (Store::start(StoreKind::Etcd).await, Store::start(StoreKind::Etcd).await);
    let mut cluster = Cluster::start_on(vec![data, lock], [None; NODES]).await;
    let active = cluster.active().await;
    let stray = (active + 1) % NODES;
    assert_connected(&cluster, active, "", "any 2 nodes").await;
    let _copy = restart_on_copy(&mut cluster, stray).await;

    let cause = "* this node uses a copy of the storage";
    let name = cluster[stray].link.address();
    finds(&cluster, active, &[&format!("{name}: {cause}"), "any one node"]).await;
    let local = finds(&cluster, stray, &[&format!("this node: {cause}")]).await;
    assert!(!local.says(&["127.0."]), "{}", local.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_link_between_standbys_and_a_wrong_clock_are_found() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let active = cluster.active().await;
    let [one, other] = [1, 2].map(|distance| (active + distance) % NODES);
    assert_connected(&cluster, one, "", "survives the failure of any one node").await;
    let source = Ipv4Addr::new(127, 0, 1, u8::try_from(one + 1).unwrap());
    cluster[other].link.cut_off(vec![source.into()]);
    let blocked = format!("cannot connect to the member \"{}\"", node_id(other));
    finds(&cluster, active, &[&blocked, "survives no further failure"]).await;
    cluster.reconnect();
    check_clock(&mut cluster, one).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn configured_nodes_that_never_joined_are_listed() {
    let empty = TestServer::with_listener(RAFT, &cluster_listener()).await;
    let mut settings = RaftSettings::new(1);
    let (absent, late) = (free_address(), free_address());
    let alias = settings.addresses[0].replace("127.0.0.1", "localhost");
    settings.join.extend([absent.clone(), late.clone(), alias.clone(), empty.address().to_owned()]);
    let cluster = Cluster::start_raft_with(&settings).await;
    let foreign = TestServer::launch_at(late, RAFT, &cluster_listener(), Vec::new());
    foreign.ready().await;
    let keys = foreign.client(None).init(&client::InitRequest::shamir(1, 1)).await.unwrap();
    foreign.unseal(&keys).await;

    let problem =
        |url: &str, text: &str| format!("{url}: * retry_join names this node, but it {text}");
    let texts = [
        problem(&absent, "has never joined and does not respond"),
        problem(&empty.url(), "has not joined"),
        problem(&foreign.url(), "belongs to another cluster"),
        "Not connected: 3 problems".to_owned(),
    ];
    finds(&cluster, 0, &texts.each_ref().map(String::as_str)).await;
    let outside = strongroom(&empty, "", "operator connectivity").await;
    assert!(outside.code == 2 && outside.says(&["belongs to no cluster"]), "{outside:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reports_without_an_active_node_and_names_no_address() {
    let mut cluster = Cluster::start_raft(2).await;
    let lost = cluster.active().await;
    let left = 1 - lost;
    cluster.kill(lost);
    let down = format!("{}: * the node does not respond", node_id(lost));
    let texts = [down.as_str(), "needs 2 of its 2 voters", "operator raft take-over"];
    finds(&cluster, left, &texts).await;
    let anonymous = cluster[left].server.client(None);
    let reply =
        anonymous.send(&client::ApiRequest::get("sys/ha-status/connectivity")).await.unwrap();
    assert!(reply.status == 503 && reply.text.contains(&node_id(lost)), "{}", reply.text);
    assert!(!reply.text.contains("127.0."), "{}", reply.text);

    cluster[left].server.restart().await;
    cluster[lost].server.start_again().await;
    let texts = ["node-0 sealed", "node-1 sealed", "all voters that respond are sealed"];
    finds(&cluster, left, &texts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_storage_remembers_its_nodes() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    cluster.wait_until_serving().await;
    let lost = cluster.active().await;
    assert_connected(&cluster, lost, "", "any 2 nodes, as long as its storage works").await;
    cluster.end("TERM", &[lost]);
    let active = cluster.active().await;
    let url = cluster[lost].server.url();
    let name = cluster[lost].link.address();
    let texts = [&format!("{name}: * the node"), "is down", &format!("-forget={name}")];
    finds(&cluster, active, &texts).await;

    let unknown = test(&cluster, active, "-forget=https://127.0.0.1:1").await;
    assert!(unknown.code == 2 && unknown.says(&["Code: 400", "no known node"]), "{unknown:?}");
    assert_connected(&cluster, active, &format!("-forget={url}"), "any one node").await;
    let standby = NODES - lost - active;
    check_clock(&mut cluster, standby).await;
    cluster[standby].server.start_again().await;
    let name = cluster[standby].link.address();
    finds(&cluster, active, &[&format!("{name} sealed"), "until it is unsealed"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_key_on_all_nodes_is_one_finding() {
    let key = "07".repeat(32);
    let seal =
        format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}\n");
    let settings = RaftSettings { stanzas: &seal, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let active = cluster.active().await;
    for node in cluster.nodes() {
        reconfigure(&node.server, &key, &"08".repeat(32)).await;
        node.server.logged("has refused a part of its new configuration").await;
    }

    let texts = ["node-0, node-1: * a restart of this node would fail", "Not connected: 1 problem"];
    let result = finds(&cluster, active, &texts).await;
    assert!(!result.says(&["has refused"]), "{}", result.text);

    let json = test(&cluster, active, "-wait=0 -format=json").await;
    let report: Value = serde_json::from_str(&json.text).unwrap();
    let [finding] = report["Findings"].as_array().unwrap().as_slice() else { panic!("{report}") };
    assert_eq!(finding["code"], "restart");
    assert_eq!(finding["nodes"], json!(["node-0", "node-1"]));
    let parts = ["cause", "remedy"].map(|field| finding[field].as_str().unwrap());
    assert!(!parts.contains(&"") && finding["message"] == parts.join("; "), "{finding}");

    for node in report["Nodes"].as_array().unwrap() {
        assert_eq!(node["problems"], json!([finding["message"]]));
        assert_eq!(node["conditions"].as_array().unwrap().len(), 1, "{node}");
    }
    let gauges = metrics(&cluster[active].root).await;
    let count = |code| value(&gauges, &format!("vault_health_conditions{{code=\"{code}\""));
    assert_eq!([count("restart"), count("reload")], [Some(1.0), Some(0.0)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_behind_a_load_balancer_have_their_own_names() {
    let store = Store::start(StoreKind::Etcd).await;
    let balancer = format!("http://{}", free_address());
    let mut servers = Vec::new();
    for _ in 0..NODES {
        let variables = vec![("VAULT_API_ADDR", balancer.clone())];
        servers.push(start_server_with(&store.stanza("storage"), binary(), None, variables).await);
    }
    let mut cluster = Cluster::form(servers, vec![store]).await;
    let active = cluster.active().await;
    let [odd, lost] = [1, 2].map(|distance| (active + distance) % NODES);
    let [odd_name, lost_name] = [odd, lost].map(|number| cluster[number].link.address());
    assert_connected(&cluster, active, "", "any 2 nodes").await;

    let config = cluster[odd].server.config();
    fs::write(config, fs::read_to_string(config).unwrap() + "\nmax_lease_ttl = \"99h\"\n").unwrap();
    cluster.end("TERM", &[odd, lost]);
    cluster.restart(odd).await;
    let texts = [format!("{odd_name}: * max_lease_ttl is"), format!("-forget={lost_name}")];
    let result = finds(&cluster, active, &texts.each_ref().map(String::as_str)).await;
    assert!(!result.says(&["default_lease_ttl"]), "{}", result.text);
    assert!(!result.says(&[&balancer]) && !result.says(&["forwards reads"]), "{}", result.text);

    let server = &cluster[active].server;
    assert!(has_line(server, &["a failover would change the service", &odd_name]));
    let members = strongroom(server, &cluster.keys.root_token, "operator members").await;
    assert!(members.text.lines().any(|line| line.ends_with(&odd_name)), "{}", members.text);

    let shared = test(&cluster, active, &format!("-forget={balancer}")).await;
    assert!(shared.code == 2 && shared.says(&["several nodes have the address"]), "{shared:?}");
    let result = test(&cluster, active, &format!("-wait=0 -forget={lost_name}")).await;
    assert!(result.says(&[&odd_name]) && !result.says(&[&lost_name]), "{}", result.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_on_a_copy_of_the_storage_is_a_split_brain() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    let active = cluster.active().await;
    let stray = (active + 1) % NODES;
    assert_connected(&cluster, active, "", "any 2 nodes").await;
    let _copy = restart_on_copy(&mut cluster, stray).await;

    let name = cluster[stray].link.address();
    let texts = [format!("{name} active"), format!("{name}: * the node is active too")];
    let result = finds(&cluster, active, &texts.each_ref().map(String::as_str)).await;
    assert!(!result.says(&["sends no heartbeats"]), "{}", result.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_standby_names_an_outage_of_the_storage() {
    let mut cluster = Cluster::start(StoreKind::Postgresql).await;
    cluster.wait_until_serving().await;
    let standby = (cluster.active().await + 1) % NODES;
    cluster.stores[0].crash();

    let texts = ["this node: * the storage is full or fails", "is no longer the active node"];
    let result = finds(&cluster, standby, &texts).await;
    assert!(!result.says(&["cluster_addr"]), "{}", result.text);
}
