//! Tests of the probes with which a standby finds out what it lacks.

use std::{fs, net::TcpListener};

use client::{ApiRequest, Client};
use serde_json::json;
use testkit::poll::retry_async;

use super::{PROBE, mount, process_of, program, stanza};
use crate::{
    cluster::{nodes::Cluster, raft::RaftSettings},
    replication::{
        link::DR,
        site::{SiteSettings, Storage},
    },
};

/// Waits until the standby has a state, and its readiness contains a text.
async fn until_reported(root: &Client, state: &str, text: &str) {
    let request = ApiRequest::get("sys/ha-status/connectivity").query("fresh", "true");
    retry_async(async || {
        let reply = root.send(&request).await.map_err(|it| it.to_string())?;
        let nodes = reply.data().and_then(|it| it["nodes"].as_array());
        let mut all = nodes.into_iter().flatten().map(|node| &node["readiness"]);
        let is_found = all.any(|it| it["state"] == state && it.to_string().contains(text));
        if is_found { Ok(()) } else { Err(reply.text.clone()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_starts_the_plugins_of_all_namespaces_and_tries_its_audit_devices() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let audit = format!(
        "audit \"file\" \"main\" {{\n options {{ file_path = {:?} }}\n}}\n",
        path("all/log")
    );
    let stanzas = stanza("secret", "probe", PROBE, "args = []") + &audit;
    let settings = RaftSettings { stanzas: &stanzas, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let active = cluster.active().await;
    let (root, standby) = (&cluster[active].root, &cluster[1 - active].server);
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    root.write("team/sys/mounts/p", &json!({"type": "probe"})).await.unwrap();

    // With this argument, the intact program is an auth method. Only a start shows that.
    let config = fs::read_to_string(standby.config()).unwrap();
    fs::write(standby.config(), config.replace("args = []", "args = [\"auth\"]")).unwrap();
    standby.reload().await;
    until_reported(root, "not-ready", "it is an auth method").await;

    let original = program(PROBE).0.display().to_string();
    fs::copy(&original, path("copy")).unwrap();
    let own = config.replace(&original, &path("copy")).replace("all/log", "own/log");
    fs::write(standby.config(), own).unwrap();
    standby.reload().await;
    until_reported(root, "ready", "").await;

    fs::remove_file(path("copy")).unwrap();
    until_reported(root, "not-ready", "probe of the mount team/p/").await;
    // A probe may create the audit file again between these two calls.
    testkit::poll::retry(|| {
        let _ = fs::remove_file(path("own/log"));
        fs::create_dir(path("own/log")).map_err(|it| it.to_string())
    });
    until_reported(root, "not-ready", "own/log").await;

    let metrics = ApiRequest::get("sys/metrics").query("format", "prometheus");
    retry_async(async || {
        let text = root.send(&metrics).await.map_err(|it| it.to_string())?.text;
        let is_known =
            text.lines().any(|it| it.contains("standby-not-ready") && !it.ends_with(" 0"));
        if is_known { Ok(()) } else { Err(text) }
    })
    .await;
    let reply = root.send(&ApiRequest::put("sys/step-down", json!({}))).await.unwrap();
    assert_eq!(reply.status, 204);
    assert!(reply.header_warning().unwrap().contains("A standby is not ready"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_plugin_whose_file_all_nodes_have_lost_is_a_problem_of_voters() {
    let folder = tempfile::tempdir().unwrap();
    let (original, copy) = (program(PROBE).0, folder.path().join("copy"));
    fs::copy(&original, &copy).unwrap();
    let stanzas = stanza("secret", "probe", PROBE, "");
    let stanzas = stanzas.replace(original.to_str().unwrap(), copy.to_str().unwrap());
    let settings = RaftSettings { stanzas: &stanzas, ..RaftSettings::new(2) };
    let mut cluster = Cluster::start_raft_with(&settings).await;
    let active = cluster.active().await;
    let root = &cluster[active].root;
    mount(root, "probe").await;
    let process = process_of(root, "probe").await;
    fs::remove_file(copy).unwrap();
    until_reported(root, "not-ready", "probe of the mount probe/").await;
    assert_eq!(process_of(root, "probe").await, process);

    // The probes of a non-voter and a minor setting cause only warnings.
    let standby = 1 - active;
    cluster.change_member("demote", standby).await;
    let server = &cluster[standby].server;
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config + "\nenable_response_header_hostname = true\n").unwrap();
    cluster.kill(standby);
    cluster.restart(standby).await;
    let request = ApiRequest::get("sys/ha-status/connectivity");
    let texts = ["\"connected\":true", "standby-differs", "header_hostname", "the mount probe/"];
    retry_async(async || {
        let text = cluster[active].root.send(&request).await.map_err(|it| it.to_string())?.text;
        if texts.iter().all(|it| text.contains(it)) { Ok(()) } else { Err(text) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_switch_is_rejected_while_a_plugin_hangs_on_the_successor() {
    let site = |name, file: &str, lines: &str| {
        let stanzas = stanza("secret", "probe", file, lines);
        SiteSettings { stanzas, ..SiteSettings::new(name, Storage::File) }.start()
    };
    let (west, mut east) =
        tokio::join!(site("west", PROBE, ""), site("east", "sleep", "args = [\"60\"]"));
    east.join(DR, &west).await;
    west.until(DR, "be ready", |it| it["secondaries"][0]["readiness"]["state"] == "ready").await;
    let root = west.client().await;
    mount(&root, "probe").await;
    let demote = ApiRequest::put("sys/replication/dr/primary/demote", json!({"successor": "east"}));
    let reply = root.send(&demote).await.unwrap();
    assert_eq!(reply.status, 400);
    assert!(reply.text.contains("probe of the mount probe/"), "{}", reply.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_that_a_standby_notices_first_is_no_difference() {
    let mut cluster = Cluster::start_raft(2).await;
    let active = cluster.active().await;
    let standby = 1 - active;
    cluster.change_member("demote", standby).await;
    let (root, directory) = (&cluster[active].root, TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("ldap://{}", directory.local_addr().unwrap());
    root.write("sys/auth/ldap", &json!({"type": "ldap"})).await.unwrap();
    root.write("auth/ldap/config", &json!({"url": url, "userdn": "dc=a"})).await.unwrap();
    until_reported(root, "ready", "").await;
    drop(directory);

    // The setting distinguishes the heartbeats after the restart.
    let server = &cluster[standby].server;
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config + "\nenable_response_header_hostname = true\n").unwrap();
    cluster.kill(standby);
    cluster.restart(standby).await;
    let request = ApiRequest::get("sys/ha-status/connectivity");
    retry_async(async || {
        let text = cluster[active].root.send(&request).await.map_err(|it| it.to_string())?.text;
        let is_checked = text.contains("\"state\":\"differs\"") && !text.contains("\"reason\"");
        if is_checked { Ok(()) } else { Err(text) }
    })
    .await;
}
