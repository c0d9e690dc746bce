//! Measures a single node with the storage `raft`.

use std::time::Instant;

use bench::{
    Result,
    process::Signal,
    target::{request, secret},
};

use crate::{
    Plan, VALUE, bare_disk,
    cluster::Cluster,
    table::{print_load, print_value},
    workload::{create_token, load},
};

/// Number of tokens, and of secrets, that the benchmark creates before it measures memory use and
/// startup time.
const COUNT: usize = 30_000;

/// Measures a node whose clients use TLS.
pub(crate) async fn run(plan: &Plan) -> Result<()> {
    let mut cluster = Cluster::start(&plan.binary, None, 1, true).await?;
    let token = cluster.token.clone();
    cluster.fill(COUNT, move |_| create_token(&token)).await?;
    let (token, body) = (cluster.token.clone(), secret(VALUE));
    let write = move |n| request("PUT", &format!("/v1/kv/data/fill-{n}"), &token, &body);
    cluster.fill(COUNT, write).await?;
    let name = format!("one node, {COUNT} tokens and {COUNT} secrets");
    memory_and_start(&mut cluster, &name, ["≤ 150 MiB", "≤ 0.3 s"]).await?;

    let node = cluster.active()?;
    let writes = cluster.secrets(node, "PUT", 32, plan.duration).await?;
    print_load("one node: writes, 32 clients", &writes, "–", "≥ 8500/s, p99 ≤ 8 ms")?;
    let requests = vec![create_token(&cluster.token)];
    let tokens = load(node, requests, 16, plan.duration).await?;
    print_load("one node: token creations, 16 clients", &tokens, "–", "≥ 2800/s")?;

    let limit = bare_disk::writes()?;
    print_load("fdatasync and loopback round trip", &limit, "–", "")?;
    let writes = cluster.secrets(node, "PUT", 1, plan.duration).await?;
    let ratio = format!("{:.1} × the row above", writes.p50 / limit.p50);
    print_load("one node: writes, 1 client", &writes, &ratio, "≤ 3 × at p50")
}

/// Measures a node with many entries, and the time that a second node needs to copy them.
pub(crate) async fn run_with_entries(plan: &Plan) -> Result<()> {
    let mut cluster = Cluster::start(&plan.binary, None, 1, false).await?;
    // Version 1 stores one entry for each secret.
    cluster.write("/v1/sys/mounts/plain", r#"{"type": "kv", "options": {"version": "1"}}"#).await?;
    let (token, body) = (cluster.token.clone(), secret(1024));
    let write = move |n| request("PUT", &format!("/v1/plain/{n}"), &token, &body);
    cluster.fill(plan.entries, write).await?;
    let name = format!("one node, {} entries of 1 KiB", plan.entries);
    memory_and_start(&mut cluster, &name, ["≤ 300 MiB", "≤ 3 s"]).await?;
    let start = Instant::now();
    cluster.add_node().await?;
    cluster.settle().await?;
    let time = format!("{:.1} s", start.elapsed().as_secs_f64());
    print_value(&format!("{name}: start of a second node to its vote"), &time, "≤ 60 s")
}

/// Measures the memory of a node, and the time from the start of its process until it is active.
/// The start follows a regular stop once, and a crash once.
async fn memory_and_start(cluster: &mut Cluster, name: &str, targets: [&str; 2]) -> Result<()> {
    let [memory_target, start_target] = targets;
    for node in &mut cluster.nodes {
        let memory = format!("{:.0} MiB", node.resident()?);
        print_value(&format!("{name}: memory"), &memory, memory_target)?;
        for (end, signal) in [("SIGTERM", Signal::TERM), ("SIGKILL", Signal::KILL)] {
            node.end(signal)?;
            let start = Instant::now();
            node.restart().await?;
            node.wait_active().await?;
            let time = format!("{:.2} s", start.elapsed().as_secs_f64());
            print_value(&format!("{name}: start after {end}"), &time, start_target)?;
        }
    }
    Ok(())
}
