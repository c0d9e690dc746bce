//! Checks the benchmark's client: it and `wrk` send the same requests to the same two servers.

use std::{fs, path::Path, process::Command, time::Duration};

use bench::{
    Args, Error, Result,
    report::{median, spread},
};
use serde::Deserialize;
use tokio::time::sleep;

use crate::{
    cluster::{Cluster, child_command},
    comparison::{CONNECTIONS, PAUSE, Turns, prepare},
    table::print,
    workload::load,
};

/// The Lua script that sends the elements of `requests` in turn, and prints a [`Summary`].
const SCRIPT: &str = r#"
local last = 0

function request()
  last = last % #requests + 1
  return requests[last]
end

function done(summary)
  local errors = 0
  for _, count in pairs(summary.errors) do errors = errors + count end
  local format = '{"responses": %d, "microseconds": %d, "errors": %d}'
  print(format:format(summary.requests, summary.duration, errors))
end
"#;

/// The result of one run of `wrk`.
#[derive(Deserialize)]
struct Summary {
    responses: f64,
    microseconds: f64,
    /// Number of socket errors, timeouts, and responses with a status of 400 or above.
    errors: u64,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Client {
    Benchmark,
    Wrk,
}

/// A server, and the requests of one load for it.
type Side<'a> = (&'a Cluster, Vec<Vec<u8>>);

/// The requests per second that one client has reached in one round.
struct Rates {
    client: Client,
    own: f64,
    peer: f64,
}

/// Measures one node of each program with both clients, and prints one table.
pub(crate) async fn run(args: &Args) -> Result<()> {
    let turns = Turns::new(args)?;
    if turns.duration.subsec_nanos() > 0 {
        return Err(Error::Usage("wrk needs a whole number for --seconds".to_owned()));
    }
    let version = Command::new("wrk").arg("--version").output();
    version.map_err(Error::io("starting wrk (install it with: apt install wrk)"))?;

    let own = Cluster::start_any_server(Path::new(args.required("binary")?), 1).await?;
    let peer = Cluster::start_any_server(Path::new(args.required("peer")?), 1).await?;
    let loads = prepare(&own).await?.into_iter().zip(prepare(&peer).await?);

    print(
        "| per second | Strongroom | peer | ratio | Strongroom, wrk | peer, wrk | ratio, wrk |\n\
         |---|--:|--:|--:|--:|--:|--:|",
    )?;
    for ((name, own_requests), (_, peer_requests)) in loads {
        let rates = measure(&(&own, own_requests), &(&peer, peer_requests), turns).await?;
        let cells = [Client::Benchmark, Client::Wrk].map(|client| cells(&rates, client));
        print(&format!("| {name} | {} |", cells.join(" | ")))?;
    }
    Ok(())
}

async fn measure(own: &Side<'_>, peer: &Side<'_>, turns: Turns) -> Result<Vec<Rates>> {
    let mut clients = [Client::Benchmark, Client::Wrk];
    let mut rates = Vec::new();
    for _ in 0..turns.rounds {
        for client in clients {
            let own = rate(client, own, turns.duration).await?;
            let peer = rate(client, peer, turns.duration).await?;
            rates.push(Rates { client, own, peer });
        }

        // Writes slow down as the data grows, so neither client may always go first.
        clients.reverse();
    }
    Ok(rates)
}

/// Returns the requests per second in one turn.
async fn rate(client: Client, (cluster, requests): &Side<'_>, duration: Duration) -> Result<f64> {
    sleep(PAUSE).await;

    match client {
        Client::Benchmark => {
            Ok(load(cluster.active()?, requests.clone(), CONNECTIONS, duration).await?.per_second)
        }
        Client::Wrk => run_wrk(cluster, requests, duration),
    }
}

/// Returns the requests per second of `wrk`. Fails if any request has failed.
fn run_wrk(cluster: &Cluster, requests: &[Vec<u8>], duration: Duration) -> Result<f64> {
    let literals: Vec<_> = requests.iter().map(|it| format!("'{}'", it.escape_ascii())).collect();
    let script = cluster.folder().join("requests.lua");
    let text = format!("local requests = {{{}}}{SCRIPT}", literals.join(",\n"));
    fs::write(&script, text).map_err(Error::io("writing the script for wrk"))?;

    let node = cluster.active()?;
    let mut command = child_command("wrk");
    command.args(["--threads=1", "--timeout=10s", "--script"]).arg(script);
    command.arg(format!("--connections={CONNECTIONS}"));
    command.arg(format!("--duration={}s", duration.as_secs()));
    command.arg(format!("https://{}", node.target.address));
    let output = command.output().map_err(Error::io("running wrk"))?;

    let report = String::from_utf8_lossy(&output.stdout);
    match serde_json::from_str(report.lines().last().unwrap_or_default()) {
        Ok(Summary { responses, microseconds, errors: 0 }) if responses > 0.0 => {
            Ok(responses * 1e6 / microseconds)
        }
        _ => {
            let errors = String::from_utf8_lossy(&output.stderr);
            Err(node.failure(&format!("wrk got errors or no response:\n{report}{errors}")))
        }
    }
}

/// Formats the median rates that a client has reached, and their ratio within each round.
fn cells(rates: &[Rates], client: Client) -> String {
    let rounds = || rates.iter().filter(|it| it.client == client);
    let own = median(rounds().map(|it| it.own));
    let peer = median(rounds().map(|it| it.peer));
    let ratio = spread(rounds().map(|it| it.own / it.peer), 1);
    format!("{own:.0} | {peer:.0} | {ratio}")
}
