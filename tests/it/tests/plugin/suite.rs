//! Tests of `plugin test -list`, and of `plugin test -cluster` on a clustered storage backend.

use std::process::Command;

use serde_json::Value;

use crate::{cluster::raft_plugin, plugin::projects::Projects};

/// Returns the sorted IDs of a JSON list of cases.
fn ids(cases: &Value) -> Vec<&str> {
    let cases = cases.as_array().unwrap().iter();
    let mut ids: Vec<&str> = cases.map(|case| case["id"].as_str().unwrap()).collect();
    ids.sort_unstable();
    ids
}

#[test]
fn the_list_has_the_cases_of_a_run() {
    let projects = Projects::new();
    let json = |line: &str| -> Value {
        serde_json::from_str(&projects.plugin(&format!("test -format=json {line}")).exits(0).out)
            .unwrap()
    };

    let all =
        ["S01 ", "L10 ", "D06 ", "H01 ", "K01 ", "A01 ", "N04 ", "a prefix must end in a slash"];
    projects.plugin("test -list").exits(0).prints(&all);

    let run = json("-volatile -only=S,V,K,A inmem");
    assert_eq!(ids(&json("-list -only=S,V,K,A inmem")), ids(&run["cases"]));
    assert_eq!(ids(&json("-list -only=N inmem")), ["N01"]);
    assert_eq!(ids(&json("-list -only=N raft")), ["N01", "N02", "N03", "N04"]);

    projects.plugin("test -list -only=X").exits(1).prints(&["matches no case"]);
    projects.plugin("test").exits(1).prints(&["give a plugin file"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn raft_as_a_plugin_file_is_fit_for_a_cluster() {
    let add_file = |command: &mut Command| _ = command.arg(raft_plugin::library());
    let tested = Projects::new().run("test -no-service -cluster", add_file).exits(0);

    let cases = ["D01 pass", "H01 pass", "N01 pass", "N02 pass", "N03 pass", "N04 pass"];
    let tested = tested.prints(&cases).prints(&["Fit for a cluster: yes"]);
    assert!(!tested.out.contains("-cluster"), "{}", tested.out);
}
