//! Tests of requests and responses over unencrypted HTTP/1.1.

use config::{MetricsSettings, ResponseHeaders, StatusPattern};
use crypto::Secret;
use http::StatusCode;
use node::{Health, InitResult, JoinResult, Leader, MetricsFormat};

use super::{HealthState, ListenerSettings, active, fixture};
use crate::{BuildInfo, decode::Method, health::NodeHealth, query::Query, sys_json};

const EMPTY: &str = "{\"errors\":[]}\n";
const SEALED: &str = "{\"errors\":[\"Vault is sealed\"]}\n";

#[tokio::test]
async fn default_headers() {
    let group = |status, name: &str, value: &str| ResponseHeaders {
        status,
        headers: vec![(name.to_owned(), value.to_owned())],
    };
    let headers = vec![
        group(StatusPattern::Default, "X-Def", "a; b"),
        group(StatusPattern::Exact(200), "X-Two", "c"),
        group(StatusPattern::Class(4), "X-Four", "d"),
        group(StatusPattern::Default, "X-Four", "e"),
    ];
    let fixture =
        fixture(HealthState::Active, ListenerSettings { headers, ..ListenerSettings::default() })
            .await;
    let got = fixture.request("GET /v1/kv/a", &["x-vault-namespace: root"], "").await;
    for want in [
        "cache-control: no-store\r\n",
        "strict-transport-security: max-age=31536000; includesubdomains\r\n",
        "content-type: application/json\r\n",
        "x-def: a; b\r\n",
        "x-two: c",
        "x-vault-namespace: root",
        &format!("content-length: {}\r\n", got.body.len()),
    ] {
        assert!(got.head.contains(want), "{want} is not in {}", got.head);
    }
    let got = fixture.request("GET /v1/missing", &[], "").await;
    assert!(got.head.contains("x-four: d") && !got.head.contains("x-two"), "{}", got.head);
    let got = fixture.request("DELETE /v1/kv/a", &[], "").await;
    assert_eq!((got.status, got.body.as_str()), (204, ""));
    assert!(got.head.contains("content-type: application/json"), "{}", got.head);
}

#[tokio::test]
async fn paths_and_redirects() {
    let fixture = active().await;
    fixture.check("GET /v1", 404, EMPTY).await;
    fixture.check("GET /v2/sys/health", 404, EMPTY).await;
    fixture.check("GET /robots.txt", 404, "404 page not found\n").await;
    fixture.check("GET /v1/kv/a%0Ab", 400, "").await;
    fixture
        .check("GET /v1/kv/%2e%2e/x", 400, "{\"errors\":[\"relative paths not supported\"]}\n")
        .await;
    fixture.check("TRACE /v1/kv/a", 405, EMPTY).await;
    fixture.check("get /v1/kv/a", 405, EMPTY).await;
    let got = fixture.request("GET /v1//kv/a?b=c", &[], "").await;
    assert!(got.status == 307 && got.head.contains("location: /v1/kv/a?b=c"), "{}", got.head);
    assert_eq!(got.body, "<a href=\"/v1/kv/a?b=c\">Temporary Redirect</a>.\n\n");
    let got = fixture.request("PUT /v1/sys/mounts/../x", &[], "{}").await;
    assert_eq!((got.status, got.body.as_str()), (307, ""));
}

#[tokio::test]
async fn requests_reach_the_node() {
    let fixture = active().await;
    let got = fixture.request("PUT /v1/kv/a%20b", &["x-vault-token: s.t"], r#"{"x":1.50}"#).await;
    assert_eq!(got.status, 200);
    let want = r#""data":{"client":"127.0.0.1","data":{"x":1.50},"operation":"update","path":"kv/a b","serial":null,"token":"s.t"}"#;
    assert!(got.body.contains(want), "{}", got.body);
    fixture.check("GET /v1/denied", 403, "{\"errors\":[\"permission denied\"]}\n").await;
    fixture.check("GET /v1/missing", 404, EMPTY).await;
    fixture.check_body("LIST /v1/kv", "", 404, "errors").await;
    fixture.check_body("PUT /v1/kv/a", "{bad", 400, "invalid character 'b'").await;
    fixture.check_body("GET /v1/kv/a", "{bad", 200, "read").await;
    fixture.check_body("DELETE /v1/kv/a", "{}", 204, "").await;
    fixture.check_body("DELETE /v1/kv/a?a=1", r#"{"a":2}"#, 400, "different values").await;
    fixture.check_body("DELETE /v1/kv/a", "{bad", 400, "invalid character 'b'").await;
    let got = fixture.request("GET /v1/standby", &[], "").await;
    assert!(got.status == 503 && got.head.contains("retry-after: 1"), "{}", got.head);
    let got = fixture.request("HEAD /v1/denied", &[], "").await;
    assert_eq!((got.status, got.body.as_str()), (403, ""));
    assert!(got.head.contains("content-length: 33"), "{}", got.head);
}

#[tokio::test]
async fn namespaces() {
    let fixture = active().await;
    for (path, status, text) in [
        ("sys/health", 200, "initialized"),
        ("sys/init", 200, "initialized"),
        ("sys/raw/core", 400, "operation unavailable in namespaces"),
        ("sys/audit", 400, "operation only available in root namespace"),
        ("sys/seal-status", 200, "shamir"),
        ("sys/leader", 200, "ha_enabled"),
    ] {
        let got =
            fixture.request(&format!("GET /v1/{path}"), &["x-vault-namespace: team"], "").await;
        assert!(got.status == status && got.body.contains(text), "{path}: {}", got.body);
        assert!(got.head.contains("x-vault-namespace: team"), "{}", got.head);
    }
}

#[tokio::test]
async fn uninitialized_node() {
    let fixture = fixture(HealthState::Uninitialized, ListenerSettings::default()).await;
    let status = "{\"type\":\"shamir\",\"initialized\":false,\"sealed\":true,\"t\":0,\"n\":0,\
                  \"progress\":0,\"nonce\":\"\",\"recovery_seal\":false,\"version\":\"1.2.3\",\
                  \"commit_date\":\"\",\"build_date\":\"\",\"migration\":false,\
                  \"storage_type\":\"inmem\",\"storage_placement\":\"memory\"}\n";
    fixture.check("GET /v1/sys/seal-status", 200, status).await;
    let seals = "{\"healthy\":true,\"fully_wrapped\":true,\"backends\":[]}\n";
    fixture.check("GET /v1/sys/seal-backend-status", 200, seals).await;
    fixture.check("GET /v1/sys/init", 200, "{\"initialized\":false}\n").await;
    let health = "{\"initialized\":false,\"sealed\":true,\"standby\":true,\
                  \"performance_standby\":false,\"replication_performance_mode\":\"unknown\",\"replication_dr_mode\":\"unknown\",\
                  \"server_time_utc\":1767323045,\"version\":\"1.2.3\",\"enterprise\":false,\
                  \"echo_duration_ms\":0,\"clock_skew_ms\":0,\"replication_primary_canary_age_ms\":0}\n";
    fixture.check("GET /v1/sys/health", 501, health).await;
    fixture.check("GET /v1/sys/health?sealedcode=298&uninitcode=297", 297, health).await;
    fixture.check("GET /v1/kv/a", 503, SEALED).await;
    fixture.check("PUT /v1/sys/seal", 503, SEALED).await;
    fixture
        .check_body("PUT /v1/sys/unseal", r#"{"key":"AAAA"}"#, 400, "Vault is not initialized")
        .await;
    fixture.check_body("PUT /v1/sys/unseal", r#"{"reset":true}"#, 200, "shamir").await;
    let reason = "raft storage is not in use";
    fixture.check_body("PUT /v1/sys/storage/raft/join", "{}", 400, reason).await;
    let reason = "invalid seal configuration: shares must be at least one";
    fixture.check_body("PUT /v1/sys/init", "", 400, reason).await;
    fixture.check_body("PUT /v1/sys/init", r#"{"secret_shares":"5"}"#, 400, "of type int").await;
    let one = r#"{"secret_shares":1,"secret_threshold":1}"#;
    fixture.check_body("POST /v1/sys/init", one, 200, "\"root_token\":\"s.").await;
    fixture.check("GET /v1/sys/init", 200, "{\"initialized\":true}\n").await;
}

#[test]
fn response_of_init() {
    let unseal_keys = vec![Secret::new(vec![0xfb, 0xff])];
    let root_token = Secret::new("s.root".to_owned());
    let mut made =
        InitResult { unseal_keys, recovery_keys: None, root_token, warnings: Vec::new() };
    let keys = "{\"keys\":[\"fbff\"],\"keys_base64\":[\"+/8=\"],\"root_token\":\"s.root\"}\n";
    assert_eq!(sys_json::init(&made), keys);
    made.recovery_keys = Some(Vec::new());
    let body = String::from_utf8(sys_json::init(&made).into()).unwrap();
    assert!(
        body.contains("\"recovery_keys\":[],\"recovery_keys_base64\":[],\"root_token\""),
        "{body}"
    );
}

#[tokio::test]
async fn unseal_bodies() {
    let fixture = active().await;
    let missing = "'key' must be specified in request body as JSON, or 'reset' set to true";
    let undecodable = "'key' must be a valid hex or base64 string";
    for (body, status, text) in [
        ("", 400, missing),
        ("{}", 400, missing),
        (r#"{"key":""}"#, 400, missing),
        (r#"{"key":"!!!"}"#, 400, undecodable),
        (r#"{"key":"aabbcc"}"#, 400, undecodable),
        (r#"{"key":"00112233445566778899aabbccddeeff"}"#, 200, "shamir"),
        (r#"{"KEY":"ABEiM0RVZneImaq7zN3u/w=="}"#, 200, "shamir"),
        ("{", 400, "failed to decode JSON input: unexpected EOF"),
    ] {
        fixture.check_body("PUT /v1/sys/unseal", body, status, text).await;
    }
}

#[tokio::test]
async fn unsupported_methods() {
    let fixture = active().await;
    for line in [
        "DELETE /v1/sys/init",
        "HEAD /v1/sys/seal-status",
        "PUT /v1/sys/seal-status",
        "GET /v1/sys/unseal",
        "POST /v1/sys/health",
        "OPTIONS /v1/sys/health",
        "PATCH /v1/sys/health",
        "PUT /v1/sys/leader",
        "GET /v1/sys/seal",
        "GET /v1/sys/step-down",
    ] {
        let body = if line.starts_with("HEAD") { "" } else { EMPTY };
        fixture.check(line, 405, body).await;
    }
}

#[tokio::test]
async fn health_status_codes() {
    let fixture = active().await;
    for (query, status) in [
        ("", 200),
        ("?activecode=299", 299),
        ("?activecode=x", 400),
        ("?activecode=99", 400),
        ("?activecode=100", 400),
        ("?activecode=1000", 400),
        ("?standbyok", 200),
        ("?standbyok=zz", 400),
        ("?perfstandbyok=zz", 400),
        ("?performancestandbycode=x", 400),
        ("?drsecondarycode=x", 400),
        ("?haunhealthycode=x", 400),
    ] {
        let got = fixture.request(&format!("GET /v1/sys/health{query}"), &[], "").await;
        assert_eq!(got.status, status, "{query}");
        assert!(status != 400 || got.body == EMPTY, "{query}: {}", got.body);
    }
    fixture.check("HEAD /v1/sys/health", 200, "").await;
    fixture.check("GET /v1/sys/health?activecode=204", 204, "").await;
    fixture.check("HEAD /v1/sys/health?activecode=204", 204, "").await;
}

pub(super) fn node_in(state: HealthState) -> Health {
    Health {
        state,
        cluster: None,
        roles: None,
        now: "2026-01-02T03:04:05Z".parse().unwrap(),
        has_split_brain: false,
        has_healthy_seals: true,
        witness: None,
        faults: Vec::new(),
    }
}

pub(super) fn health_of<'a>(node: &'a Health, build: &'a BuildInfo) -> NodeHealth<'a> {
    NodeHealth {
        node,
        is_disconnected: false,
        is_connected: true,
        is_clustered: true,
        answers_reads: false,
        read_problem: None,
        is_voter: None,
        build,
    }
}

#[test]
fn standby_that_answers_reads() {
    let (node, build) = (&node_in(HealthState::Standby), BuildInfo::default());
    for (query, reading, forwarding) in [
        ("", 429, 429),
        ("standbyok=true", 200, 200),
        ("standbycode=298", 298, 298),
        ("perfstandbyok=true", 200, 429),
        ("perfstandbyok=true&activecode=297&performancestandbycode=473", 297, 429),
        ("performancestandbycode=473&standbyok=true", 473, 200),
    ] {
        for (answers_reads, status) in [(true, reading), (false, forwarding)] {
            let health = NodeHealth { answers_reads, ..health_of(node, &build) };
            let got = health.response(&Query::parse(Some(query)).unwrap(), Method::Get).unwrap();
            assert_eq!(got.status.as_u16(), status, "{query}");
            let field = format!("\"performance_standby\":{answers_reads}");
            assert!(String::from_utf8_lossy(&got.body).contains(&field));
        }
    }
}

#[test]
fn no_usual_parameter_gives_200_to_a_node_that_cannot_serve() {
    let build = BuildInfo::default();
    let check = |state, fault, is_disconnected, query| {
        let node = Health { faults: vec![fault], ..node_in(state) };
        let health = NodeHealth { is_disconnected, ..health_of(&node, &build) };
        let got = health.response(&Query::parse(Some(query)).unwrap(), Method::Get).unwrap();
        let problems = format!("\"problems\":[\"{}\"]", fault.code);
        assert!(String::from_utf8_lossy(&got.body).contains(&problems));
        got.status.as_u16()
    };
    for (query, status, disconnected) in [
        ("", 503, 474),
        ("standbyok=true&perfstandbyok=true", 503, 474),
        ("standbycode=200&activecode=204", 503, 503),
        ("standbyok=true&sealedcode=299&haunhealthycode=200", 299, 200),
        ("sealedcode=204&unhealthycode=500", 500, 474),
    ] {
        for state in [HealthState::Active, HealthState::Standby] {
            assert_eq!(check(state, node::Fault::AUDIT, false, query), status, "{query}");
        }
        let got = check(HealthState::Standby, node::Fault::NO_ACTIVE_NODE, true, query);
        assert_eq!(got, disconnected, "{query}");
    }
    assert_eq!(check(HealthState::Active, node::Fault::STORAGE, false, ""), 200);
}

#[test]
fn standby_node() {
    let (api_addr, cluster_addr) = ("https://b:8200".to_owned(), "https://b:8201".to_owned());
    let leader = "{\"ha_enabled\":true,\"is_self\":false,\"active_time\":\"0001-01-01T00:00:00Z\",\
                  \"leader_address\":\"https://b:8200\",\
                  \"leader_cluster_address\":\"https://b:8201\",\"performance_standby\":false,\
                  \"performance_standby_last_remote_wal\":0}\n";
    let other = Leader::Other { api_addr, cluster_addr };
    assert_eq!(sys_json::leader(&other, None, false), leader);
    let reading = sys_json::leader(&other, None, true);
    assert!(String::from_utf8_lossy(&reading).contains("\"performance_standby\":true"));
    let progress = node::Progress { term: 3, committed: 31, applied: 30 };
    let progress = sys_json::leader(&other, Some(progress), false);
    assert!(progress.ends_with(b",\"raft_committed_index\":31,\"raft_applied_index\":30}\n"));
    let (node, build) = (&node_in(HealthState::Standby), BuildInfo::default());
    // The second status is that of a standby that cannot connect to the active node.
    for (query, connected, disconnected) in [
        ("", 429, 474),
        ("standbycode=298", 298, 298),
        ("standbycode=298&haunhealthycode=296", 298, 296),
        ("standbyok=true", 200, 474),
        ("standbyok=true&activecode=297", 297, 474),
        ("standbyok=false", 429, 474),
    ] {
        let parameters = Query::parse(Some(query)).unwrap();
        for (is_disconnected, status) in [(false, connected), (true, disconnected)] {
            let health = NodeHealth { is_disconnected, ..health_of(node, &build) };
            let got = health.response(&parameters, Method::Get).unwrap();
            assert_eq!(got.status, StatusCode::from_u16(status).unwrap(), "{query}");
        }
    }
    let got = health_of(node, &build).response(&Query::default(), Method::Get).unwrap();
    assert!(String::from_utf8_lossy(&got.body).contains("\"removed_from_cluster\":false"));
    let node = &node_in(HealthState::Removed);
    let got = health_of(node, &build).response(&Query::default(), Method::Get).unwrap();
    assert_eq!(got.status.as_u16(), 530);
    assert!(String::from_utf8_lossy(&got.body).contains("\"removed_from_cluster\":true"));
}

#[tokio::test]
async fn disabled_endpoints_and_open_metrics() {
    let open = active().await;
    open.check_body("GET /v1/sys/generate-root/attempt", "", 200, "generate-root").await;
    open.check_body("GET /v1/sys/metrics", "", 200, "\"operation\":\"read\"").await;
    let settings = ListenerSettings {
        metrics: MetricsSettings { unauthenticated: true, ..MetricsSettings::default() },
        disable_rekey: true,
        disable_generate_root: true,
        ..ListenerSettings::default()
    };
    let closed = fixture(HealthState::Active, settings).await;
    let off = "{\"errors\":[\"unsupported operation\"]}\n";
    closed.check("GET /v1/sys/generate-root/attempt", 405, off).await;
    closed.check("PUT /v1/sys/rekey/init", 405, off).await;
    let gone = "{\"errors\":[\"unsupported path\"]}\n";
    closed.check("GET /v1/sys/rekey-recovery-key/init", 404, gone).await;
    closed.check_body("GET /v1/sys/rekey/backup", "", 200, "rekey/backup").await;
    closed.check_body("GET /v1/sys/generate-root", "", 200, "generate-root").await;
    closed.check("GET /v1/sys/metrics", 200, "Json").await;
    closed.check("GET /v1/sys/metrics?format=prometheus", 200, "Prometheus").await;
    let unknown = "metric response format \"xml\" unknown";
    closed.check("GET /v1/sys/metrics?format=xml", 400, unknown).await;
}

#[tokio::test]
async fn metrics_only_and_restricted_listeners() {
    let metrics = MetricsSettings {
        unauthenticated: true,
        only: true,
        path: Some("/metrics".to_owned()),
        ..MetricsSettings::default()
    };
    let settings = ListenerSettings { metrics, ..ListenerSettings::default() };
    let metrics_only = fixture(HealthState::Active, settings).await;
    metrics_only.check("GET /v1/sys/metrics", 200, "Json").await;
    metrics_only.check("GET /metrics", 200, "Json").await;
    metrics_only.check("GET /v1/sys/health", 404, EMPTY).await;
    let metrics = MetricsSettings { disallowed: true, ..MetricsSettings::default() };
    let settings =
        ListenerSettings { metrics, require_request_header: true, ..ListenerSettings::default() };
    let strict = fixture(HealthState::Active, settings).await;
    strict.check("GET /v1/sys/metrics", 404, EMPTY).await;
    strict.check_body("GET /v1/kv/a", "", 412, "missing 'X-Vault-Request' header").await;
    assert_eq!(strict.request("GET /v1/kv/a", &["x-vault-request: true"], "").await.status, 200);
}

#[tokio::test]
async fn unusual_http_requests() {
    let fixture = active().await;
    let got = fixture.raw(b"GET /v1/sys/init HTTP/1.1\r\n\r\n").await;
    assert!(got.starts_with("HTTP/1.1 400") && got.ends_with("missing required Host header"));
    let got = fixture.raw(b"GET /v1/sys/init HTTP/1.0\r\n\r\n").await;
    assert!(got.starts_with("HTTP/1.0 200") && got.ends_with("{\"initialized\":true}\n"), "{got}");
    let got = fixture.raw(b"hello\r\n\r\n").await;
    assert!(got.starts_with("HTTP/1.1 400"), "{got}");
    let upgrade = b"GET /v1/sys/init HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, close\r\nUpgrade: h2c\r\n\r\n";
    let got = fixture.raw(upgrade).await;
    assert!(got.starts_with("HTTP/1.1 200"), "{got}");
    let chunked = b"PUT /v1/kv/x HTTP/1.1\r\nHost: a\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{\"a\r\n4\r\n\":1}\r\n0\r\n\r\n";
    let got = fixture.raw(chunked).await;
    assert!(got.contains("\"data\":{\"a\":1}"), "{got}");
    let expect = b"PUT /v1/kv/x HTTP/1.1\r\nHost: a\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 7\r\n\r\n{\"a\":1}";
    let got = fixture.raw(expect).await;
    assert!(got.starts_with("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200"), "{got}");
}

#[test]
fn metrics_formats() {
    use MetricsFormat::{Json, Prometheus};
    assert_eq!(MetricsFormat::choose("", ""), Ok(Json));
    assert_eq!(MetricsFormat::choose("json", "application/openmetrics-text"), Ok(Json));
    assert_eq!(
        MetricsFormat::choose("", "application/openmetrics-text; version=1"),
        Ok(Prometheus)
    );
    assert_eq!(MetricsFormat::choose("xml", ""), Err("xml"));
}

#[test]
fn a_node_that_keeps_trying_has_not_joined() {
    assert_eq!(sys_json::joined(&JoinResult::Joined), "{\"joined\":true}\n");

    let body = sys_json::joined(&JoinResult::Retrying("no answer".to_owned()));
    let body: serde_json::Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(body["joined"], false);
    assert_eq!(body["warnings"][0], "this node has not joined yet, and keeps trying: no answer");
}
