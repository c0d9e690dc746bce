//! Tests of the readiness check of standbys and secondaries.

use std::fs;

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::poll::retry_async;

use super::{
    link::DR,
    shell::Shell,
    site::{Site, SiteSettings, Storage},
};

const AUDIT: &str = "audit \"file\" \"main\" { options { file_path = \"{folder}/audit.log\" } }\n";

fn has(readiness: &Value, kinds: &[&str]) -> bool {
    let all = readiness["differences"].as_array().into_iter().flatten();
    all.filter_map(|it| it["kind"].as_str()).eq(kinds.iter().copied())
}

/// Waits until the response to a request contains all these texts.
async fn until_shown(client: &Client, request: &ApiRequest, texts: &[&str]) {
    retry_async(async || {
        let text = client.send(request).await.map_err(|it| it.to_string())?.text;
        if texts.iter().all(|it| text.contains(it)) { Ok(()) } else { Err(text) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_would_fail_ends_the_failure_tolerance_and_its_primary_knows() {
    let east = SiteSettings::new("east", Storage::Raft);
    let east = SiteSettings { nodes: 3, stanzas: AUDIT.to_owned(), ..east };
    let (west, mut east) = tokio::join!(Site::start("west", Storage::File), east.start());
    let test = ApiRequest::get("sys/ha-status/connectivity").query("fresh", "true");
    let autopilot = ApiRequest::get("sys/storage/raft/autopilot/state");
    let metrics = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let file = east[(east.active().await + 1) % 3].server.folder().join("audit.log");
    // A probe may create the file again between these two calls.
    testkit::poll::retry(|| {
        let _ = fs::remove_file(&file);
        fs::create_dir(&file).map_err(|it| it.to_string())
    });
    let (client, cause) = (east.client().await, "the audit device main/ fails on the standby");
    until_shown(&client, &test, &[cause, "\"failure_tolerance\":0", "a standby is not ready"])
        .await;
    until_shown(&client, &autopilot, &["\"failure_tolerance\":0"]).await;
    until_shown(&client, &metrics, &["code=\"standby-not-ready\",severity=\"problem\"} 1"]).await;

    east.join(DR, &west).await;
    west.until(DR, "name the standby", |it| it["warnings"].to_string().contains(cause)).await;
    fs::remove_dir(&file).unwrap();
    let client = east.client().await;
    until_shown(&client, &test, &["\"failure_tolerance\":1", "any one node.\""]).await;
    until_shown(&client, &autopilot, &["\"failure_tolerance\":1"]).await;
    west.until(DR, "see the repair", |it| it["secondaries"][0]["readiness"]["state"] == "ready")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emergency_promotion_warns_by_the_stored_profile_of_the_primary() {
    let site = |name, ttl: &str| {
        let seal =
            format!("seal \"static\" {{ current_key_id = \"a\" current_key = \"{:064}\" }}", 7);
        let stanzas = format!("{seal}\ndefault_lease_ttl = \"{ttl}\"\n");
        SiteSettings { stanzas, ..SiteSettings::new(name, Storage::File) }.start()
    };
    let (mut west, mut east) = tokio::join!(site("west", "1h"), site("east", "2h"));
    east.join(DR, &west).await;
    let shares = json!({"secret_shares": 1, "secret_threshold": 1});
    west.write("sys/seals/emergency", shares.clone()).await;
    let all = ["setting", "emergency-seal", "issuer"];
    let listed = async |kinds: &[&str]| {
        let shows = |it: &Value| has(&it["secondaries"][0]["readiness"], kinds);
        west.until(DR, &format!("list {kinds:?}"), shows).await;
    };
    west.write("identity/oidc/client/app", json!({})).await;
    listed(&all).await;
    west.write("identity/oidc/provider/default", json!({"issuer": "https://a.example"})).await;
    listed(&all[..2]).await;
    east.until(DR, "forget the issuer", |it| has(&it["readiness"], &all[..2])).await;
    west.write("identity/oidc/role/app", json!({"key": "default"})).await;
    east.until(DR, "know the differences", |it| has(&it["readiness"], &all)).await;
    for site in [&west, &east] {
        let anonymous = site.client().await.with_token(None);
        let text = anonymous.read("sys/replication/dr/status").await.unwrap().unwrap().text;
        assert!(text.contains("differs") && !text.contains("lease_ttl"), "{text}");
    }

    west.kill_all();
    east.kill_all();
    east[0].server.start_again().await;
    let reply = east.write("sys/replication/dr/secondary/promote", json!({})).await;
    assert_eq!(reply.status, 204);
    for text in ["default_lease_ttl is 2h", "no emergency seal", "identity/oidc/config"] {
        assert!(reply.header_warning().unwrap().contains(text), "{:?}", reply.header_warning());
    }
    let has_one = |it: &Value| it["warnings"].as_array().is_some_and(|all| all.len() == 1);
    east.until(DR, "miss only the emergency seal", has_one).await;
    east.write("sys/seals/emergency", shares).await;
    east.until(DR, "end its warning", |it| it["warnings"].is_null()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_prints_each_difference_once() {
    let stanzas = "default_lease_ttl = \"2h\"\n".to_owned();
    let east = SiteSettings { stanzas, ..SiteSettings::new("east", Storage::File) };
    let (west, mut east) = tokio::join!(Site::start("west", Storage::File), east.start());
    east.join(DR, &west).await;
    east.until(DR, "know the difference", |it| has(&it["readiness"], &["setting"])).await;
    let line = format!("replication promote -yes -dr-token={}", east.operation_token().await);
    let folder = tempfile::tempdir().unwrap();
    let shown = Shell::new(&east, folder.path()).check(&line, 0, &["To end a test"]).err;
    assert_eq!(shown.matches("default_lease_ttl is 2h").count(), 1, "{shown}");
}
