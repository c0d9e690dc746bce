//! Tests of `plugin test` on storage plugins without lock code, which use the HA lock of the server.

use std::fs;

use serde_json::json;

use super::{
    BOTH,
    projects::{BuiltPlugin, Lang, Projects, Service},
};
use crate::support::TestServer;

/// The declaration of a storage that can compare and swap, as a member of a manifest in C.
const DECLARATION: &str =
    r#"\"strongroom:declaration\":{\"properties\":{\"own_key_checks\":true}},\"license\""#;

/// Starts a server with the stanzas of a storage that has no lock code, and uses that of the server.
pub(super) async fn check_in_server(projects: &Projects, built: &BuiltPlugin) {
    let rest =
        format!("plugin_cache_directory = {:?}\ndisable_clustering = true", projects.code_cache());
    let (_server, root, _) = TestServer::unsealed(&format!("{}\n{rest}\n", built.stanza)).await;
    let shown = root.read(&format!("sys/plugins/runtime/{}", built.name)).await.unwrap().unwrap();
    let calls = &shown.data().unwrap()["calls"];
    assert!(calls["apply"].is_object(), "{calls:#}");
    assert_eq!(shown.data().unwrap()["manifest"]["kinds"], json!(["storage"]));

    let leader = root.read("sys/leader").await.unwrap().unwrap();
    assert_eq!(leader.member("ha_enabled"), Some(&json!(true)));
    assert_eq!(leader.member("is_self"), Some(&json!(true)));
}

#[tokio::test]
async fn a_server_without_an_address_warns_and_runs_alone() {
    let projects = Projects::new();
    let stanza = projects.build(BOTH, Lang::C).stanza;
    let mut server = TestServer::with_config(&format!("{stanza}\ndisable_clustering = true")).await;

    let config = fs::read_to_string(server.config()).unwrap();
    let lines: Vec<_> = config.lines().filter(|line| !line.contains("api_addr")).collect();
    fs::write(server.config(), lines.join("\n")).unwrap();
    server.restart().await;

    server.logged("ha_enabled has no effect without api_addr").await;
    let leader = server.client(None).read("sys/leader").await.unwrap().unwrap();
    assert_eq!(leader.member("ha_enabled"), Some(&json!(false)));
}

#[test]
fn the_printed_stanza_turns_the_lock_on_if_the_test_does() {
    let projects = Projects::new();

    let stanza = projects.build(BOTH, Lang::C).stanza;
    assert!(stanza.ends_with("{\n  ha_enabled = true\n}"), "{stanza}");

    let stanza = projects.build("storage", Lang::C).stanza;
    assert!(stanza.ends_with("\n  # ha_enabled = true\n}"), "{stanza}");
}

#[test]
fn the_suite_tests_a_storage_that_can_only_compare_and_swap() {
    let projects = Projects::new();
    fs::write(projects.path("ha.hcl"), "storage \"c-storage\" { ha_enabled = true }").unwrap();
    let test = |flags: &str, file: &str| projects.plugin(&format!("test -volatile {flags} {file}"));

    let file = projects.modified_storage(&[(".caps = SR_CAP_CHECKS", ".caps = 0")]);
    test("-only=B17", &file).exits(0).prints(&["B17 skip"]);
    test("-config=ha.hcl", &file).exits(1).prints(&["needs a shared storage that can compare"]);

    let source = projects.path("c-storage/src/storage.c");
    let declared = fs::read_to_string(&source).unwrap().replacen(r#"\"license\""#, DECLARATION, 1);
    fs::write(source, declared).unwrap();
    let file = projects.rebuild("c-storage");

    let tested = test("-config=ha.hcl -only=B17,U02,H01,H05", &file);
    tested.exits(0).prints(&["B17 pass", "U02 pass", "H01 pass", "H05 pass"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn three_nodes_use_a_plugin_behind_the_write_gate_and_leave_no_data() {
    let (projects, etcd) = (Projects::new(), Service::etcd());
    let code = [(", Lock: etcd{address}", ""), ("Checks: true, MaxBatchOps: 128, ", "")];
    let manifest = ("\"settings\": []", "\"properties\": {\"own_key_checks\": true}");
    let file = projects.modified_etcd_in_go(&code, manifest);

    let config =
        format!("storage \"gateway\" {{\n address = {:?}\n ha_enabled = true\n}}", etcd.address);
    fs::write(projects.path("c.hcl"), config).unwrap();

    let flags = "-config=c.hcl -address-setting=address -cluster -only=B17,F23,H01,H09,H14,A04";
    projects.plugin(&format!("test {flags} {file}")).exits(0).prints(&[
        "B17 pass",
        "F23 pass",
        "H14 pass",
        "N01 the commands of the active node are lost",
        "N01 pass",
    ]);

    // The range from and to the byte 0 has all keys.
    let all = r#"{"key": "AA==", "range_end": "AA==", "keys_only": true}"#;
    let curl = format!("curl -fsS --noproxy '*' -d '{all}' http://{}/v3/kv/range", etcd.address);
    let left = projects.shell(".", &curl).exits(0).prints(&["revision"]).out;
    assert!(!left.contains("kvs"), "{left}");
}
