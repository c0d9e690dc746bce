//! Measures the latencies of a tenant while a noisy neighbour floods the server, beside the peer.

mod flood;
mod tenant;

use std::{net::TcpListener, path::Path, time::Duration};

use bench::{Args, Error, Result};
use tokio::{runtime::Builder, time::sleep};

use self::{flood::Flood, tenant::Tenant};
use crate::{
    cluster::Cluster,
    database::{self, Database},
    table::print,
};

const FLOODS: &str = "logins,keys,reads,writes,database";
/// Time in which a flood fills the queues of the server, before the measurement starts.
const LEAD_TIME: Duration = Duration::from_secs(2);

/// Prints a row for each flood and each program.
pub(crate) async fn run(args: &Args) -> Result<()> {
    let duration = crate::duration(args)?;
    let floods = args.text("floods").unwrap_or(FLOODS).split(',');
    let floods = floods.map(Flood::parse).collect::<Result<Vec<_>>>()?;
    let database = Database::start().await?;
    print(
        "| flood | program | read | write | certificate | health check | revocation | failed \
         | memory MiB |\n|---|---|--:|--:|--:|--:|--:|---|--:|",
    )?;
    for flood in floods {
        for (name, option) in [("Strongroom", "binary"), ("peer", "peer")] {
            // Each flood gets a new server, because its work can go on long after its end.
            let cluster = Cluster::start_any_server(Path::new(args.required(option)?), 1).await?;
            database.mount(&cluster, "database", "1h").await?;
            let cells = measure(&cluster, flood, duration).await?;
            print(&format!("| {} | {name} | {cells} |", flood.title()))?;
        }
    }
    Ok(())
}

async fn measure(cluster: &Cluster, flood: Flood, duration: Duration) -> Result<String> {
    // The kernel accepts connections to this socket, but nothing answers.
    let silent = TcpListener::bind("127.0.0.1:0").map_err(Error::io("listening"))?;
    let address = silent.local_addr().map_err(Error::io("listening"))?.to_string();
    database::add_role(cluster, "database", "hanging", &address, "1h").await?;
    tenant::create_mounts(cluster).await?;
    let (node, requests) = (cluster.active()?, flood.prepare(cluster).await?);
    let idle = Tenant::prepare(cluster, duration).await?.measure().await?;
    if let Some(failures) = tenant::failures(&idle) {
        return Err(node.failure(&format!("requests have failed without a flood: {failures}")));
    }
    let tenant = Tenant::prepare(cluster, duration).await?;
    // The neighbour has its own thread, so that the tenant does not wait for it in this program.
    let neighbour = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let neighbour = neighbour.map_err(Error::io("starting a thread"))?;
    for request in requests {
        neighbour.spawn(flood.repeat(node.target.clone(), request));
    }
    sleep(LEAD_TIME).await;
    let (flooded, memory) = (tenant.measure().await, node.resident());
    neighbour.shutdown_background();
    let (flooded, memory) = (flooded?, memory?);
    let pairs = idle.iter().zip(&flooded);
    let cells: Vec<String> =
        pairs.map(|(idle, flooded)| format!("{} → {}", idle.p99(), flooded.p99())).collect();
    let failures = tenant::failures(&flooded).unwrap_or_else(|| "none".to_owned());
    Ok(format!("{} | {failures} | {memory:.0}", cells.join(" | ")))
}
