//! Runs the manual's programs for curl, Python and Go, and its configuration for Spring.

mod faults;
mod running;
mod spring;

use std::{fs, path::Path, process::Command};

use testkit::emulation::python;

use super::{all_steps, block, step};
use crate::{
    cluster::{
        load_balancer::LoadBalancer,
        nodes::{Cluster, NODES},
    },
    directory::authority,
    page::{self, Page},
    support::repository,
};

/// Builds a Go program with the module and the flags of `plugin_go` in `tests/tools/programs.sh`.
/// Vault's client library is then already in the build cache.
fn build(source: &str, program: &Path) {
    let file = program.with_extension("go");
    fs::write(&file, source).unwrap();
    let mut go = Command::new("go");
    go.current_dir(repository().join("tests/it/tests/external")).env("CGO_ENABLED", "0");
    go.args(["build", "-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s", "-o"]);
    let output = go.arg(program).arg(file).output().expect("`tests/run tools` installs Go");
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_programs_read_a_secret_through_a_load_balancer_with_tls() {
    let (page, ca) = (Page::read("docs/integrate/applications.md"), authority());
    let (program, bundle) = (ca.path("app"), ca.path("bundle.pem"));
    build(&block(&page, "Go client (Vault SDK)", "go"), &program);
    fs::write(&bundle, ca.read("server.pem") + &ca.read("server.key")).unwrap();

    let cluster = Cluster::start_raft(NODES).await;
    cluster.wait_until_serving().await;
    let nodes = cluster.nodes().iter().map(|node| node.server.address());
    let balancer = LoadBalancer::start_with(nodes, &format!("ssl crt {}", bundle.display()));
    let page = page
        .replace("strongroom.example.com:8200", &balancer.any_node)
        .replace("/etc/strongroom/ca.pem", ca.path("root.pem").to_str().unwrap())
        .replace("python3", python().to_str().unwrap())
        .replace("go run .", program.to_str().unwrap());
    let mut steps = vec![
        step(&format!("printf %s {} > .vault-token", cluster.keys.root_token), ""),
        step("strongroom secrets enable -path=secret kv-v2", ""),
    ];
    steps.extend(all_steps(&page));
    // The programs must use the role, although the root token is in the token file.
    steps.extend([
        step("strongroom policy delete app", ""),
        step("bash app.sh", "fails: 403"),
        step(&format!("{} app.py", python().display()), "fails: permission denied"),
        step(program.to_str().unwrap(), "fails: permission denied"),
    ]);
    page::run(&steps, &cluster[0].server);
}
