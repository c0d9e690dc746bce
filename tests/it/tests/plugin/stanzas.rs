//! Tests of the stanzas that `plugin build` prints for components.

use std::fs;

use serde_json::Value;

use crate::{
    plugin::projects::Projects,
    support::{TestServer, repository},
};

/// Creates a project whose build copies a component of `tests/components`, and returns its stanzas.
fn stanzas(projects: &Projects, name: &str, test_config: &str) -> String {
    let component = repository().join(format!("tests/components/{name}.wasm"));
    let project = projects.path(name);
    fs::create_dir_all(&project).unwrap();
    fs::write(project.join("Makefile"), format!("all:\n\tcp {component:?} $(PLUGIN)\n")).unwrap();
    fs::write(project.join("test.hcl"), test_config).unwrap();
    let built = projects.plugin(&format!("build -format=json {name}")).exits(0);
    let built: Value = serde_json::from_str(&built.out).unwrap();
    built["stanza"].as_str().unwrap().to_owned()
}

#[test]
fn imports_become_examples_of_grants() {
    let projects = Projects::new();
    for (name, lines, absent) in [
        ("seal-rust-http", &["\n  grant \"http\" "][..], "\"tcp\""),
        ("gateway", &["\n  # grant \"tcp\" ", "\n  # grant \"env\" "], "\"http\""),
        ("storage-file", &["\n  # grant \"dir\" "], "\"tcp\""),
    ] {
        // An invalid configuration of the test does not fail the build.
        let printed = stanzas(&projects, name, "{");
        assert!(lines.iter().all(|line| printed.contains(line)), "{printed}");
        assert!(!printed.contains(absent), "{printed}");
    }
}

#[test]
fn a_cloud_seal_gets_the_example_of_its_key_grant() {
    let projects = Projects::new();
    for (name, example) in [
        ("seal-aws-http", "grant \"aws-kms\" \"key\" { kms_key_id = "),
        ("seal-azure-http", "grant \"azure-key-vault\" \"key\" { vault_name = "),
    ] {
        let file = repository().join(format!("tests/components/{name}.wasm"));
        let info = projects.plugin(&format!("info {}", file.display())).exits(0).out;
        let doctor = projects.plugin(&format!("doctor {}", file.display())).out;

        // `plugin install` prints the same stanzas as `plugin build`.
        for printed in [info, doctor, stanzas(&projects, name, "{")] {
            assert!(printed.contains(example) && !printed.contains("\"http\""), "{printed}");
        }
    }
}

#[tokio::test]
async fn a_server_accepts_the_grants_of_the_test() {
    let projects = Projects::new();
    let folder = projects.path("data");
    fs::create_dir(&folder).unwrap();
    let grants = [
        "grant \"tcp\" \"db\" { address = \"127.0.0.1:1\" }".to_owned(),
        "grant \"http\" \"kms\" { origins = [\"http://127.0.0.1:2\",\"http://127.0.0.1:3\"] }"
            .into(),
        format!("grant \"dir\" \"/data\" {{ path = {folder:?}  writable = true }}"),
        "grant \"env\" \"PATH\" {}".to_owned(),
    ];
    let config = format!(
        "plugin \"storage\" \"ledger\" {{\n path = \"ledger.so\"\n{}\n}}\nstorage \"ledger\" {{}}\n",
        grants.join("\n")
    );
    let printed = stanzas(&projects, "ledger", &config);
    assert!(grants.iter().all(|grant| printed.contains(&format!("\n  {grant}"))), "{printed}");
    assert!(!printed.contains("# grant"), "{printed}");
    // This storage has its own HA lock.
    assert!(printed.ends_with("storage \"ledger\" {\n  ha_enabled = true\n}"), "{printed}");
    assert!(!printed.contains("ha_storage"), "{printed}");
    let config = printed.replace("ha_enabled", "path = \"/data\"\n  ha_enabled");
    TestServer::unsealed(&format!("{config}\ndisable_clustering = true\n")).await;
}
