//! Tests of two nodes that share a storage and an HA lock: forwarding, redirects and failover.

use std::{sync::Arc, time::Duration};

use config::{Address, Bind, RequestLimits};
use node::{HealthState, InitResult, Lock, NodeAddresses};
use plugin_api::{HaLock, Op, Placement};
use storage::InmemLock;
use testkit::poll::until_true as until;
use tokio::{
    net::TcpListener,
    time::{sleep, timeout},
};

use super::{
    BINARY_PATH, Fixture, Listener, ListenerSettings, SharedState, TEST_TIMEOUT,
    engines::BINARY,
    fixtures::{self, SlowStorage, initialize, unseal},
    secure,
};
use crate::{ClusterPort, Forwarder, forwarder::Link};

/// TTL of the HA lock. No test waits for its end.
const TTL: Duration = Duration::from_secs(60);
const LONG: Duration = TEST_TIMEOUT;
const SHORT: Duration = Duration::from_millis(300);
/// Expected response data when the test node echoes a request whose body is `{"x":1.50}`.
const ECHO: &str = r#""data":{"client":"127.0.0.1","data":{"x":1.50},"operation":"update","path":"kv/a b","serial":null,"token":"s.t"}"#;

struct Cluster {
    active: Fixture,
    standby: Fixture,
    initialized: InitResult,
}

/// Starts a node that is sealed or not initialized. Requests wait for up to `takeover_max`.
async fn start(storage: &Arc<SlowStorage>, lock: &InmemLock, takeover_max: Duration) -> Fixture {
    start_behind(None, storage, lock, takeover_max).await
}

/// Starts a node whose `api_addr` is the URL of the load balancer, if there is one.
async fn start_behind(
    balancer: Option<&str>,
    storage: &Arc<SlowStorage>,
    lock: &InmemLock,
    takeover_max: Duration,
) -> Fixture {
    let any_port = Address { host: "127.0.0.1".to_owned(), port: 0 };
    let settings =
        ListenerSettings { bind: Bind::Tcp(any_port.clone()), ..ListenerSettings::default() };
    let forwarder = Arc::new(Forwarder::new(takeover_max));
    let shared = SharedState { forwarder, ..SharedState::default() };
    let blocker = Arc::clone(&shared.blocker);
    let port = ClusterPort::bind(&any_port, &settings, shared.clone(), None).await.unwrap();
    let listener = Listener::bind(settings, shared).await.unwrap();
    let identity = NodeAddresses {
        hostname: "host".to_owned(),
        version: "1.2.3".to_owned(),
        api_addr: balancer.map_or_else(|| format!("http://{}", listener.address()), str::to_owned),
        cluster_addr: format!("https://{}", port.address()),
    };
    let lock = Lock::new(Arc::new(lock.clone()), TTL);
    let node = fixtures::node(Arc::clone(storage), Some(lock), identity).await;
    let server = listener.serve(Arc::clone(&node));
    let forwarding = port.serve(Arc::clone(&node));
    let cluster_port = Some((port, forwarding));
    Fixture { server, blocker, storage: Arc::clone(storage), node, cluster_port }
}

async fn cluster(takeover_max: Duration) -> Cluster {
    cluster_behind(None, takeover_max).await
}

async fn cluster_behind(balancer: Option<&str>, takeover_max: Duration) -> Cluster {
    let (storage, lock) = (SlowStorage::new(Arc::default()), InmemLock::new());
    let active = start_behind(balancer, &storage, &lock, takeover_max).await;
    let initialized = initialize(&active.node).await;
    unseal(&active.node, &initialized).await;
    until(|| active.node.health_state() == HealthState::Active).await;
    let standby = start_behind(balancer, &storage, &lock, takeover_max).await;
    unseal(&standby.node, &initialized).await;
    Cluster { active, standby, initialized }
}

/// Repeats a request until it has this status.
async fn repeat_until(node: &Fixture, line: &str, status: u16) {
    let repeated = async { while node.request(line, &[], "").await.status != status {} };
    timeout(TEST_TIMEOUT, repeated).await.unwrap();
}

#[tokio::test]
async fn a_standby_forwards_requests() {
    let Cluster { active, standby, .. } = cluster(LONG).await;
    // The client must not be able to name another client.
    let headers = ["x-vault-token: s.t", "x-strongroom-client: 1.2.3.4:5 00"];
    for node in [&active, &standby] {
        let got = node.request("PUT /v1/kv/a%20b?y=1", &headers, r#"{"x":1.50}"#).await;
        assert_eq!(got.status, 200, "{}", got.body);
        assert!(got.body.contains(ECHO), "{}", got.body);
        assert_eq!(got.head.matches("cache-control").count(), 1, "{}", got.head);
        assert_eq!(got.head.matches("content-length").count(), 1, "{}", got.head);
    }
    standby.check("GET /v1/denied", 403, "{\"errors\":[\"permission denied\"]}\n").await;
    standby.check("DELETE /v1/kv/a", 204, "").await;
    standby.check("GET /v1/sys/metrics", 200, "Json").await;
    standby.check_body("PUT /v1/sys/seal", "", 400, "cannot seal when in standby mode").await;
    let long = format!("{{\"a\":\"{}\"}}", "x".repeat(5 << 20));
    let got = standby.request("PUT /v1/kv/a", &[], &long).await;
    assert_eq!(got.status, 200);
    assert!(got.body.contains(&long));
}

#[tokio::test]
async fn the_limits_of_a_standby_hold_for_forwarded_requests() {
    let Cluster { active, mut standby, .. } = cluster(LONG).await;
    let limits = RequestLimits {
        max_json_string_value_length: 3,
        max_request_json_strings: u64::MAX,
        max_request_duration: SHORT,
        ..RequestLimits::DEFAULT
    };
    let bind = Bind::Tcp(Address { host: "127.0.0.1".to_owned(), port: 0 });
    let settings = ListenerSettings { bind, limits, ..ListenerSettings::default() };
    let listener = Listener::bind(settings, SharedState::default()).await.unwrap();
    standby.server = listener.serve(Arc::clone(&standby.node));

    // A client cannot send limits of its own. The standby streams the longer body.
    let forged = ["proxy-authorization: Standby limits=1 1 1 1 1"];
    for length in [4, 100_000] {
        let body = format!("{{\"a\":\"{}\"}}", "x".repeat(length));
        assert_eq!(active.request("PUT /v1/kv/a", &forged, &body).await.status, 200);
        standby.check_body("PUT /v1/kv/a", &body, 400, "max_json_string_value_length").await;
    }
    assert_eq!(standby.request("PUT /v1/kv/a", &forged, r#"{"a":"xxx"}"#).await.status, 200);

    // The standby cannot raise a limit of the active node.
    let many = format!("{{\"a\":[{}\"\"]}}", "\"\",".repeat(100_000));
    standby.check_body("PUT /v1/kv/a", &many, 400, "high complexity").await;

    standby.check_body("GET /v1/slow", "", 409, "took longer than 300ms").await;
    active.blocker.release_and_wait().await;
}

#[tokio::test]
async fn a_standby_forwards_binary_bodies() {
    let Cluster { active: _active, standby, .. } = cluster(LONG).await;
    // The standby streams the longer body.
    for count in [1, 100_000] {
        let line = format!("POST /v1/{BINARY_PATH}");
        let got = standby.request(&line, &[BINARY], &"\u{1}".repeat(count)).await;
        assert!(got.body.contains(&format!("\"body\":\"{}\"", "01".repeat(count))), "{}", got.head);
    }
}

#[tokio::test]
async fn a_standby_forwards_the_chain_of_a_client() {
    let Cluster { active: _active, mut standby, .. } = cluster(LONG).await;
    let keys = secure::keys();
    let bind = Bind::Tcp(Address { host: "127.0.0.1".to_owned(), port: 0 });
    let tls = Some(secure::requesting(&keys));
    let settings = ListenerSettings { bind, tls, ..ListenerSettings::default() };
    let listener = Listener::bind(settings, SharedState::default()).await.unwrap();
    standby.server = listener.serve(Arc::clone(&standby.node));
    secure::check_chains(&keys, &standby).await;
}

#[tokio::test]
async fn forwarded_responses_count_in_the_budget_of_the_standby() {
    let Cluster { active: _active, mut standby, .. } = cluster(LONG).await;
    let keys = secure::keys();
    let bind = Bind::Tcp(Address { host: "127.0.0.1".to_owned(), port: 0 });
    let tls = Some(secure::requesting(&keys));
    let settings = ListenerSettings { bind, tls, ..ListenerSettings::default() };
    let backlog = Arc::new(crate::Backlog::new(100_000, 100));
    let shared = SharedState { backlog, ..SharedState::default() };
    let listener = Listener::bind(settings, shared).await.unwrap();
    standby.server = listener.serve(Arc::clone(&standby.node));
    secure::check_response_budget(&keys, &standby).await;
}

#[tokio::test]
async fn a_standby_forwards_archives() {
    let Cluster { active, standby, .. } = cluster(LONG).await;
    for node in [&active, &standby] {
        node.check_archives(5 << 20).await;
    }
}

#[tokio::test]
async fn a_standby_redirects_clients_that_want_it() {
    let Cluster { active, standby, .. } = cluster(LONG).await;
    let header = ["x-vault-no-request-forwarding: true"];
    let got = standby.request("PUT /v1/kv/a?x=1", &header, "{}").await;
    let location = format!("location: http://{}/v1/kv/a?x=1\r\n", active.server.address());
    assert!(got.status == 307 && got.head.contains(&location), "{}", got.head);
    assert!(got.body.is_empty() && !got.head.contains("content-type"), "{}", got.head);
    assert_eq!(active.request("PUT /v1/kv/a", &header, "{}").await.status, 200);
}

#[tokio::test]
async fn a_standby_reports_its_state_and_that_of_the_cluster() {
    let Cluster { active, standby, initialized } = cluster(LONG).await;
    standby.check_body("GET /v1/sys/health", "", 429, "\"cluster_name\":\"vault-cluster-").await;
    standby.check("HEAD /v1/sys/health?standbyok=true", 200, "").await;
    standby.check_body("GET /v1/sys/seal-status", "", 200, "\"sealed\":false").await;
    let address = |fixture: &Fixture| format!("http://{}", fixture.server.address());
    let leader = format!("\"leader_address\":\"{}\"", address(&active));
    standby.check_body("GET /v1/sys/leader", "", 200, &leader).await;
    active.check_body("GET /v1/sys/leader", "", 200, "\"is_self\":true").await;
    let token = format!("x-vault-token: {}", initialized.root_token.expose());
    let got = standby.request("GET /v1/sys/ha-status", &[&token], "").await;
    for node in [&active, &standby] {
        assert!(got.body.contains(&address(node)), "{}", got.body);
    }
    // The standby opens its port a moment after it was unsealed.
    let line = "GET /v1/sys/ha-status/connectivity";
    let is_connected = |text: &str| text.matches("\"connection_error\":null").count() == 2;
    let connected =
        async { while !is_connected(&standby.request(line, &[&token], "").await.body) {} };
    timeout(TEST_TIMEOUT, connected).await.unwrap();
}

#[tokio::test]
async fn requests_follow_the_active_node() {
    let Cluster { active, standby, initialized } = cluster(LONG).await;
    let token = format!("x-vault-token: {}", initialized.root_token.expose());
    assert_eq!(standby.request("PUT /v1/sys/step-down", &[&token], "").await.status, 204);
    let requests = async {
        while standby.node.health_state() != HealthState::Active {
            for node in [&active, &standby] {
                node.check_body("PUT /v1/kv/a", "{\"a\":1}", 200, "\"a\":1").await;
            }
        }
    };
    timeout(TEST_TIMEOUT, requests).await.unwrap();
    assert_eq!(active.node.health_state(), HealthState::Standby);
    active.check_body("PUT /v1/kv/a", "{\"a\":1}", 200, "\"a\":1").await;
}

#[tokio::test]
async fn without_an_active_node_requests_wait_and_fail() {
    let (storage, lock) = (SlowStorage::new(Arc::default()), InmemLock::new());
    let standby = start(&storage, &lock, SHORT).await;
    let initialized = initialize(&standby.node).await;
    let held = lock.acquire(Op::within(TEST_TIMEOUT), "core/lock", "another node", TTL).await;
    assert!(held.unwrap().is_some());
    unseal(&standby.node, &initialized).await;
    let got = standby.request("GET /v1/kv/a", &[], "").await;
    assert_eq!(got.status, 503, "{}", got.body);
    assert!(got.head.contains("retry-after: 1"), "{}", got.head);
    standby.check_body("GET /v1/sys/leader", "", 200, "\"leader_address\":\"\"").await;
    repeat_until(&standby, "GET /v1/sys/health?standbyok=true", 503).await;
    standby.check_body("GET /v1/sys/seal-status", "", 200, "reaches no active node").await;
}

#[tokio::test]
async fn a_health_check_can_require_the_first_contact_of_a_standby() {
    let probe = "GET /v1/sys/health?standbyok=true&contact=true";
    let storage = SlowStorage::new(Arc::default());
    let lock = InmemLock::new();
    let mut active = start(&storage, &lock, LONG).await;
    let initialized = initialize(&active.node).await;
    unseal(&active.node, &initialized).await;
    until(|| active.node.health_state() == HealthState::Active).await;

    let early = start(&storage, &lock, LONG).await;
    unseal(&early.node, &initialized).await;
    repeat_until(&early, probe, 200).await;

    drop(active.cluster_port.take());
    let is_connected = "\"ha_connection_healthy\":true";
    let is_cut_off =
        async || !early.request("GET /v1/sys/health", &[], "").await.body.contains(is_connected);
    testkit::poll::until_or(|| "the standby stays connected".to_owned(), is_cut_off).await;
    early.check_body(probe, "", 200, "\"standby\":true").await;

    let late = start(&storage, &lock, LONG).await;
    unseal(&late.node, &initialized).await;
    late.check("HEAD /v1/sys/health?standbyok=true", 200, "").await;
    late.check_body(probe, "", 503, "no-active-node").await;
    late.check("HEAD /v1/sys/health?contact=true&unhealthycode=204", 204, "").await;
    late.check("HEAD /v1/sys/health", 429, "").await;
}

#[tokio::test]
async fn a_standby_that_cannot_connect_redirects_clients() {
    let Cluster { mut active, standby, .. } = cluster(SHORT).await;
    repeat_until(&standby, "GET /v1/kv/a", 200).await;
    standby.check_body("GET /v1/sys/health", "", 429, "\"ha_connection_healthy\":true").await;
    drop(active.cluster_port.take());
    repeat_until(&standby, "GET /v1/kv/a", 307).await;
    let healthy = "\"ha_connection_healthy\":false";
    standby.check_body("GET /v1/sys/health", "", 474, healthy).await;
    let reason = "check that the node runs, and that its `cluster_addr`";
    standby.check_body("GET /v1/sys/ha-status/connectivity", "", 503, reason).await;
    standby.check_body("GET /v1/sys/ha-status/connectivity", "", 503, "\"code\":\"note\"").await;
}

#[tokio::test]
async fn a_standby_that_cannot_connect_does_not_redirect_to_the_address_of_the_request() {
    let Cluster { mut active, standby, .. } = cluster_behind(Some("https://balancer"), SHORT).await;
    repeat_until(&standby, "GET /v1/kv/a", 200).await;
    drop(active.cluster_port.take());
    repeat_until(&standby, "PUT /v1/kv/a", 307).await;

    let got = standby.request("PUT /v1/kv/a", &["x-forwarded-host: balancer"], "{}").await;
    assert!(got.status == 503 && got.head.contains("retry-after: 1"), "{}", got.head);
    assert!(got.body.contains("api_addr has led to this standby"), "{}", got.body);
}

#[tokio::test]
async fn a_request_with_an_unknown_outcome_is_not_repeated() {
    let Cluster { mut active, standby, .. } = cluster(LONG).await;
    let kill = async {
        active.blocker.wait_until_begun().await;
        active.blocker.wait_until_begun().await;
        drop(active.cluster_port.take());
    };
    let read = standby.request("GET /v1/slow", &[], "");
    let write = standby.request("PUT /v1/slow", &[], "{}");
    let (read, write, ()) = tokio::join!(read, write, kill);
    // Clients repeat a request after 502, but not after 409.
    assert_eq!((read.status, write.status), (502, 409));
    assert!(write.body.contains("its outcome is unknown"), "{}", write.body);
    for _ in 0..2 {
        assert_eq!(active.blocker.release_and_wait().await.as_deref(), Some("request"));
    }
    assert_eq!(active.blocker.begun.available_permits(), 0);
}

#[tokio::test]
async fn a_node_that_has_stepped_down_finishes_a_forwarded_request() {
    /// Longer than a standby waits for a former active node that is silent.
    const RUNNING: Duration = Duration::from_secs(5);

    let Cluster { active, standby, initialized } = cluster(LONG).await;
    let token = format!("x-vault-token: {}", initialized.root_token.expose());
    let step_down = async {
        active.blocker.wait_until_begun().await;
        assert_eq!(active.request("PUT /v1/sys/step-down", &[&token], "").await.status, 204);
        until(|| standby.node.health_state() == HealthState::Active).await;

        sleep(RUNNING).await;
        active.blocker.release();
    };

    let (got, ()) = tokio::join!(standby.request("PUT /v1/slow", &[], "{}"), step_down);
    assert_eq!(got.status, 200, "{}", got.body);
}

#[tokio::test]
async fn a_standby_connects_before_its_storage_is_confirmed() {
    let storage = SlowStorage::placed(Placement::Shared, Arc::default());
    let lock = InmemLock::new();
    let mut active = start(&storage, &lock, LONG).await;
    let initialized = initialize(&active.node).await;
    unseal(&active.node, &initialized).await;
    until(|| active.node.health_state() == HealthState::Active).await;

    // The port stays open but disconnects other nodes, so the check of the storage fails.
    let (port, forwarding) = active.cluster_port.take().unwrap();
    assert!(forwarding.shutdown(LONG).await);
    let standby = start(&storage, &lock, LONG).await;
    unseal(&standby.node, &initialized).await;

    // The check uses the stored address, so only the link connects to this listener.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let find = async || standby.node.active_node().await.unwrap().ok_or("no record".to_owned());
    let mut found = testkit::poll::retry_async(find).await;
    found.cluster_addr = format!("https://{}", listener.local_addr().unwrap());
    let link = Link::new(&standby.node, found).await.unwrap().unwrap();

    let error = link.send_heartbeat(&standby.node).await.err().unwrap();
    assert!(error.contains(&port.address().to_string()), "{error}");
    timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap();
}
