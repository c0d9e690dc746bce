//! Evaluates the alert rules and the queries of the dashboard on the metrics of real servers.

use std::{cell::RefCell, collections::BTreeSet, fs};

use client::{ApiRequest, Client};
use futures_util::future::join_all;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{RULES, alerts, dashboard, promtool, queries};
use crate::{
    auto_unseal::kms::Kms,
    cluster::store::{Store, StoreKind},
    support::{
        INMEM, TestServer, cluster_listener, free_address, mount_kv, one_recovery_key, repository,
    },
};

const NODES: usize = 3;
const LISTENER: &str = " telemetry { unauthenticated_metrics_access = true }\n";
/// Query for the names of the firing alerts. The slow ones depend on the load of the machine.
const FIRING: &str =
    r#"group by (alertname) (ALERTS{alertstate="firing", alertname!~"StrongroomSlow.*"})"#;

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_and_the_dashboard_work_with_the_metrics_of_real_servers() {
    let ((healthy, faulty), database, primary) =
        tokio::join!(scrape_cluster(), scrape_failed_database(), scrape_primary());

    let mut checks = panel_values([1, 0, 0, 1, 2, 1]);
    checks.push(check(FIRING, &[]));
    evaluate(&healthy, &checks);

    let mut checks = panel_values([1, 1, 0, 1, 1, 1]);
    let fired =
        ["NodeSealed", "SealUnhealthy"].map(|it| format!("{{alertname=\"Strongroom{it}\"}}"));
    checks.push(check(FIRING, &[(&fired[0], 1), (&fired[1], 1)]));
    evaluate(&faulty, &checks);

    let link_down = ("{alertname=\"StrongroomReplicationLinkDown\"}", 1);
    evaluate(&primary, &[check(FIRING, &[link_down])]);

    evaluate(&[healthy, faulty, database, primary].concat(), &existence_checks());
}

/// Returns the scrapes of a healthy Raft cluster, and those during an outage of its KMS in which a
/// standby has restarted.
async fn scrape_cluster() -> (Vec<String>, Vec<String>) {
    let kms = Kms::aws().await;
    let mut nodes = launch(&kms);
    join_all(nodes.iter().map(TestServer::ready)).await;
    let keys = nodes[0].client(None).init(&one_recovery_key()).await.unwrap();
    nodes[0].active().await;
    let root = nodes[0].client(Some(&keys.root_token));
    let autopilot = json!({"server_stabilization_time": "1s"});
    root.write("sys/storage/raft/autopilot/configuration", &autopilot).await.unwrap();
    mount_kv(&root).await;
    let schedule = json!({"interval": "24h", "path_prefix": nodes[0].folder()});
    root.write("sys/storage/raft/snapshot-auto/config/daily", &schedule).await.unwrap();
    join_all(nodes.iter().map(|node| read_on_standby(node, &keys.root_token))).await;
    let serving = [
        ("vault_core_active 1", 1),
        ("vault_autosnapshots_age_seconds{", 1),
        ("vault_autopilot_healthy 1", 1),
        ("vault_autopilot_failure_tolerance 1", 1),
    ];
    let seal_works = "vault_seal_unreachable_time{seal=\"awskms\"} 0\n";
    let unsealed = [("vault_core_unsealed 1", NODES), (seal_works, NODES)];
    let healthy = scrape_until(&nodes, &[&serving[..], &unsealed].concat()).await;

    kms.link.down();
    let standby = healthy.iter().position(|text| text.contains("vault_core_active 0")).unwrap();
    nodes[standby].kill_and_restart().await;
    // Other nodes have this error too if the outage begins during a health check.
    scrape_until(&nodes[standby..=standby], &[("vault_seal_decrypt_error{", 1)]).await;
    let outage = [(seal_works, 0)];
    (healthy, scrape_until(&nodes, &[&serving[..], &outage].concat()).await)
}

/// Sends reads to a node until it has counted one as a standby, or is active.
async fn read_on_standby(node: &TestServer, token: &str) {
    let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let has_counted = async |client: &Client| {
        drop(node.client(Some(token)).read("kv/a").await);
        let scrape = client.send(&request).await.unwrap().text;
        scrape.contains("vault_standby_requests{") || scrape.contains("vault_core_active 1")
    };
    node.until("count a read", has_counted).await;
}

/// Starts the nodes of a Raft cluster with an auto-unseal seal and an audit device.
fn launch(kms: &Kms) -> Vec<TestServer> {
    let addresses = [(); NODES].map(|()| free_address());
    let seal = kms.stanza(
        " health_check_interval = \"1s\"\n health_check_interval_unhealthy = \"100ms\"\n \
         health_check_timeout = \"2s\"\n",
    );
    let launch = |address: &String| {
        let cluster_address = free_address();
        let text = format!(
            "cluster_addr = \"https://{cluster_address}\"\n{seal}\
             storage \"raft\" {{\n path = \"{{folder}}/data\"\n \
             retry_join {{ leader_api_addr = \"http://{first}\" }}\n}}\n\
             audit \"file\" \"main\" {{ options {{ file_path = \"{{folder}}/audit.log\" }} }}\n",
            first = addresses[0],
        );
        let listener = format!(" cluster_address = \"{cluster_address}\"\n{LISTENER}");
        TestServer::launch_at(address.clone(), &text, &listener, kms.variables.clone())
    };
    addresses.iter().map(launch).collect()
}

/// Returns the scrape of a server whose database has crashed. Only then do storage errors exist.
async fn scrape_failed_database() -> Vec<String> {
    let mut store = Store::start(StoreKind::Postgresql).await;
    let server = TestServer::with_listener(&store.stanza("storage"), LISTENER).await;
    store.crash();
    server.client(None).read("kv/a").await.unwrap_err();
    scrape_until(&[server], &[("vault_postgresql_health_errors{code=\"Unavailable\"}", 1)]).await
}

/// Returns the scrape of a DR primary whose secondary has not joined.
async fn scrape_primary() -> Vec<String> {
    let listener = format!("{}{LISTENER}", cluster_listener());
    let (server, root, _keys) = TestServer::unsealed_with_listener(INMEM, &listener).await;
    let body = json!({"primary_cluster_addr": format!("https://{}", free_address())});
    root.write("sys/replication/dr/primary/enable", &body).await.unwrap();
    root.write("sys/replication/dr/primary/secondary-token", &json!({"id": "east"})).await.unwrap();
    let link = "vault_replication_link_connected{kind=\"dr\",secondary_id=\"east\"} 0";
    scrape_until(&[server], &[("vault_core_replication_dr_primary 1", 1), (link, 1)]).await
}

/// Scrapes all nodes until each text is in the given number of scrapes, and returns the scrapes.
async fn scrape_until(nodes: &[TestServer], wanted: &[(&str, usize)]) -> Vec<String> {
    let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let clients: Vec<Client> = nodes.iter().map(|node| node.client(None)).collect();
    let last = RefCell::new(Vec::new());
    let is_reached = async |_: &Client| {
        let replies = join_all(clients.iter().map(|client| client.send(&request))).await;
        let scrapes: Vec<String> = replies.into_iter().map(|it| it.unwrap().text).collect();
        let count = |text: &str| scrapes.iter().filter(|scrape| scrape.contains(text)).count();
        let is_reached = wanted.iter().all(|(text, number)| count(text) == *number);
        last.replace(scrapes);
        is_reached
    };
    nodes[0].until(&format!("report {wanted:?}"), is_reached).await;
    last.into_inner()
}

/// Returns the queries of a panel with the values of the variables, and the legend of each query.
fn targets(panel: &Value) -> Vec<(String, String)> {
    let target = |target: &Value| {
        let query = target["expr"].as_str().unwrap().replace("$job", "strongroom");
        let legend = target["legendFormat"].as_str().unwrap();
        (query.replace("$__rate_interval", "5m"), legend.to_owned())
    };
    panel["targets"].as_array().into_iter().flatten().map(target).collect()
}

/// Returns checks of the panels that show one number: active nodes, sealed nodes, nodes that are
/// down, voters that can fail, unsealed standbys, and audit devices.
fn panel_values(values: [u32; 6]) -> Vec<Value> {
    let dashboard = dashboard();
    let panels = dashboard["panels"].as_array().unwrap().iter().filter(|it| it["type"] == "stat");
    assert_eq!(panels.clone().count(), values.len());
    panels.zip(values).map(|(panel, value)| check(&targets(panel)[0].0, &[("{}", value)])).collect()
}

/// Returns checks that each selector and label exists, and that each query of the dashboard has a
/// result with the labels of its legend.
fn existence_checks() -> Vec<Value> {
    let dashboard = dashboard();
    let targets: Vec<_> =
        dashboard["panels"].as_array().unwrap().iter().flat_map(targets).collect();
    let mut queries: Vec<String> = alerts().into_iter().map(|alert| alert.query).collect();
    queries.extend(targets.iter().map(|(query, _)| query.clone()));
    let jobs = dashboard["templating"]["list"][1]["query"].as_str().unwrap();
    let metric = jobs.strip_prefix("label_values(").unwrap().strip_suffix(", job)").unwrap();
    queries.push(metric.to_owned());

    let mut wanted = BTreeSet::new();
    for names in queries.iter().map(|query| queries::names(query)) {
        // No disk is full here, so another kind of error stands in.
        wanted.extend(names.selectors.iter().map(|it| it.replace("\"Full\"", "\"Unavailable\"")));
        wanted.extend(names.labels.iter().map(|label| format!("{{{label}=~\".+\"}}")));
    }
    let mut checks = Vec::new();
    for (query, legend) in targets {
        for rest in legend.split("{{").skip(1) {
            let label = rest.split_once("}}").unwrap().0;
            let marked = format!(r#"label_replace({query}, "has", "it", "{label}", ".+")"#);
            checks.push(check(&format!("group by (has) ({marked})"), &[("{has=\"it\"}", 1)]));
        }
        wanted.insert(query);
    }
    checks.extend(wanted.iter().map(|query| check(&format!("group({query})"), &[("{}", 1)])));
    checks
}

/// Returns a check that a query has these labels and values, after the longest `for` of a rule.
fn check(query: &str, samples: &[(&str, u32)]) -> Value {
    let sample = |(labels, value): &(&str, u32)| json!({"labels": labels, "value": value});
    let samples: Vec<Value> = samples.iter().map(sample).collect();
    json!({"expr": query, "eval_time": "31m", "exp_samples": samples})
}

/// Runs checks with `promtool`. Each scrape is a target whose values stay the same.
fn evaluate(scrapes: &[String], checks: &[Value]) {
    let mut series = Vec::new();
    for (number, scrape) in scrapes.iter().enumerate() {
        let samples = scrape.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        for (metric, value) in samples.chain(["up 1"]).map(|line| line.rsplit_once(' ').unwrap()) {
            let (name, labels) = metric.split_once('{').unwrap_or((metric, "}"));
            let metric = format!("{name}{{job=\"strongroom\",instance=\"{number}\",{labels}");
            series.push(json!({"series": metric, "values": format!("{value}+0x31")}));
        }
    }
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": checks});
    let file = json!({"rule_files": [repository().join(RULES)], "tests": [test]});
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("test.json");
    fs::write(&path, file.to_string()).unwrap();
    promtool(&["test", "rules", path.to_str().unwrap()]);
}
