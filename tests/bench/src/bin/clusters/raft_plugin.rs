//! Compares the writes of Raft as a native plugin with those of the bundled provider.

use std::{fs, path::Path};

use bench::{
    Error, Result,
    report::{median, spread},
};

use crate::{Plan, cluster::Cluster, table::print};

const CLIENTS: usize = 32;

pub(crate) async fn run(plan: &Plan, library: &Path) -> Result<()> {
    let stanza = plugin_stanza(library)?.leak();

    print("| nodes | bundled, secrets per second | plugin, secrets per second | ratio |")?;
    print("|--:|--:|--:|--:|")?;
    for nodes in [1, 3] {
        compare(plan, stanza, nodes).await?;
    }
    Ok(())
}

fn plugin_stanza(library: &Path) -> Result<String> {
    let path = fs::canonicalize(library).map_err(Error::io("finding the plugin"))?;
    let file = fs::read(&path).map_err(Error::io("reading the plugin"))?;
    let sha256 = plugin_api::digest::sha256(&file).map(|byte| format!("{byte:02x}")).concat();

    let settings = format!("path = {path:?}\n sha256 = {sha256:?}\n trust = \"full\"");
    Ok(format!("plugin \"storage\" \"raft\" {{\n {settings}\n}}\n"))
}

/// Measures both forms in turns, because the speed of a virtual machine changes.
async fn compare(plan: &Plan, stanza: &'static str, nodes: usize) -> Result<()> {
    let bundled = Cluster::start_any_server_with(&plan.binary, nodes, "").await?;
    let loaded = Cluster::start_any_server_with(&plan.binary, nodes, stanza).await?;
    bundled.fill_secrets().await?;
    loaded.fill_secrets().await?;

    let mut rounds = Vec::new();
    for _ in 0..plan.rounds {
        rounds.push([write_rate(plan, &bundled).await?, write_rate(plan, &loaded).await?]);
    }

    print(&format!(
        "| {nodes} | {:.0} | {:.0} | {} |",
        median(rounds.iter().map(|[bundled, _]| *bundled)),
        median(rounds.iter().map(|[_, loaded]| *loaded)),
        spread(rounds.iter().map(|[bundled, loaded]| loaded / bundled), 2),
    ))
}

async fn write_rate(plan: &Plan, cluster: &Cluster) -> Result<f64> {
    let outcome = cluster.secrets(cluster.active()?, "PUT", CLIENTS, plan.duration).await?;
    Ok(outcome.per_second)
}
