//! Compares the metrics with those of a real Vault after the same requests.

use std::collections::BTreeSet;

use client::{ApiRequest, Client, ClientSettings};
use serde_json::json;
use testkit::{manual::check_generated_part, poll::retry_async, vault::Vault};

use super::metrics;
use crate::support::{RAFT, TestServer, cluster_listener, create_token, repository};

const PAGE: &str = "reference/operate/telemetry.md";
const PART: &str = "missing metrics";
const STANZAS: &str = r#"
cluster_name = "compared"
unsafe_allow_api_audit_creation = true
telemetry {
  prometheus_retention_time = "1h"
  disable_hostname = true
  usage_gauge_period = "5s"
}
"#;
const VAULT_RAFT: &str = r#"
api_addr = "http://{second}"
cluster_addr = "https://{second}"
storage "raft" {
  path = "{folder}"
  performance_multiplier = 1
}
"#;
/// Beginnings of the lines that must be equal in both servers.
const EQUAL: [&str; 4] = [
    "vault_token_count",
    "vault_token_creation",
    "vault_secret_kv_count",
    "vault_core_response_status_code{code=\"403\"",
];
/// Metrics that Strongroom has, but only after a failover, with followers, or with auto-unseal.
const CONDITIONAL: [&str; 6] = [
    "vault_core_leadership_lost",
    "vault_raft_leader_lastContact",
    "vault_seal_decrypt",
    "vault_seal_decrypt_time",
    "vault_seal_encrypt",
    "vault_seal_encrypt_time",
];

/// Replaces the initial root token, which Vault does not count.
async fn replace_root(initial: Client) -> Client {
    let token = create_token(&initial, json!({"no_parent": true})).await;
    initial.write("auth/token/revoke-self", &json!({})).await.unwrap();
    Client::from_settings(initial.settings().clone().with_token(token.as_str())).unwrap()
}

async fn send_requests(root: &Client) {
    for (path, body) in [
        ("sys/audit/file", json!({"type": "file", "options": {"file_path": "discard"}})),
        ("sys/mounts/two", json!({"type": "kv-v2"})),
        ("sys/mounts/one", json!({"type": "kv"})),
        ("sys/mounts/empty", json!({"type": "kv"})),
        ("one/a", json!({"a": "b"})),
        ("one/a/b", json!({"a": "b"})),
        ("sys/policies/acl/app", json!({"policy": "path \"one/*\" { capabilities = [\"read\"] }"})),
        ("sys/auth/people", json!({"type": "userpass"})),
        // Vault counts the policy `default` of a login only if the user names it.
        (
            "auth/people/users/ada",
            json!({"password": "secret", "token_ttl": "1h", "token_policies": "default"}),
        ),
        ("auth/people/login/ada", json!({"password": "secret"})),
        ("auth/token/create", json!({"type": "batch", "policies": ["app"]})),
    ] {
        root.write(path, &body).await.unwrap();
    }

    // Vault prepares a new mount of version 2 in the background.
    let data = json!({"data": {"a": "b"}});
    for path in ["two/data/a/b", "two/data/a/b", "two/data/deleted"] {
        retry_async(async || root.write(path, &data).await.map_err(|it| it.to_string())).await;
    }
    root.delete("two/data/deleted").await.unwrap();

    for ttl in ["10m", "11m", "90m", "5h", "30h", "100h", "500h", "760h"] {
        create_token(root, json!({"ttl": ttl, "policies": ["app", "default"]})).await;
    }
    let token = create_token(root, json!({"ttl": "1h"})).await;
    root.write("auth/token/renew", &json!({"token": token})).await.unwrap();
    root.write("auth/token/revoke", &json!({"token": token})).await.unwrap();

    root.with_wrap_ttl("1h").read("one/a").await.unwrap();
    let denied = root.with_token(None).send(&ApiRequest::get("one/a")).await.unwrap();
    assert_eq!(denied.status, 403);
}

fn equal_lines(scrape: &str) -> BTreeSet<&str> {
    scrape.lines().filter(|line| EQUAL.iter().any(|it| line.starts_with(it))).collect()
}

/// Returns the names of the metrics, without those of the Go runtime and of single mounts.
fn names(scrape: &str) -> BTreeSet<&str> {
    let all = scrape.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let is_of_mount = |name: &str| name.starts_with("vault_route_") && name.ends_with('_');
    all.filter(|name| !name.starts_with("go_") && !is_of_mount(name)).collect()
}

/// Returns a list with one item for each common beginning, such as `vault_core`.
fn list(names: &[&str]) -> String {
    let area = |name: &str| name.trim_start_matches("vault_").split('_').next().map(str::to_owned);
    let item = |names: &[&str]| {
        let lines: Vec<String> = names.chunks(3).map(|it| it.join("`, `")).collect();
        format!("- `{}`", lines.join("`,\n  `"))
    };
    names.chunk_by(|a, b| area(a) == area(b)).map(item).collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_metrics_equal_those_of_vault_and_the_manual_lists_the_missing_metrics() {
    let vault = Vault::start(&format!("{VAULT_RAFT}{STANZAS}"));
    let settings = ClientSettings::at(format!("http://{}", vault.address()));
    let at_vault = Client::from_settings(settings.with_token(vault.root_token())).unwrap();
    let config = format!("{RAFT}{STANZAS}");
    let (_server, root, _) = TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    let (at_vault, root) = tokio::join!(replace_root(at_vault), replace_root(root));
    tokio::join!(send_requests(&at_vault), send_requests(&root));

    // Some metrics of Vault appear only with its periodic work. An update of the page waits for
    // them, and other runs take them from the page.
    if std::env::var_os("UPDATE_MANUAL").is_some() {
        tokio::time::sleep(std::time::Duration::from_secs(100)).await;
    }
    let page = std::fs::read_to_string(repository().join("docs").join(PAGE)).unwrap();
    let part = page.split_once(&format!("{PART} -->")).unwrap().1.split_once("<!--").unwrap().0;

    let (theirs, ours) = retry_async(async || {
        let (theirs, ours) = tokio::join!(metrics(&at_vault), metrics(&root));
        let difference = &equal_lines(&theirs) ^ &equal_lines(&ours);
        let is_complete =
            EQUAL.iter().chain(&["vault_autopilot_healthy"]).all(|it| ours.contains(it));
        if !is_complete || !difference.is_empty() {
            return Err(format!("complete: {is_complete}; only one server has {difference:#?}"));
        }
        Ok((theirs, ours))
    })
    .await;

    let mut of_vault = names(&theirs);
    of_vault.extend(part.split('`').skip(1).step_by(2));
    of_vault.retain(|name| !CONDITIONAL.contains(name));
    let missing = Vec::from_iter(&of_vault - &names(&ours));
    check_generated_part(PAGE, PART, &list(&missing));
}
