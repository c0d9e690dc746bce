//! Starts clusters of servers, and measures throughput, latencies, memory and failovers. Compares
//! the results with those of the bare stores and of the disk in the same run. A `Plan` holds the
//! options of a run, and a `Cluster` its server processes. Start with `one_node.rs` and
//! `three_nodes.rs`.
//!
//! `clusters --binary target/packaged/strongroom [--storages raft,etcd,postgresql] [--parts
//! node,forwarding,writes,failovers] [--seconds 5] [--runs 10] [--entries 0]`
//!
//! `clusters --binary target/packaged/strongroom --parts storages [--storages file,s3] [--seconds 5]
//! [--rounds 3]` only compares one node on each storage with its bare store, see `storages.rs`.
//!
//! `clusters --binary target/packaged/strongroom --parts replication [--before PATH] [--seconds 5]
//! [--rounds 3] [--runs 10] [--entries 1000000]` only measures standby reads and replication.
//!
//! `clusters --binary target/packaged/strongroom --peer PATH [--nodes 1,3] [--seconds 5]
//! [--rounds 3]` only compares two programs, see `comparison.rs`. With `--parts logins`, it compares
//! their logins, see `logins.rs`. With `--parts engines [--entries 100000]`, it compares transit and
//! PKI, see `engines.rs`. With `--parts import [--entries 100000]`, it imports a snapshot of the
//! peer, see `import.rs`.
//!
//! `clusters --binary target/packaged/strongroom --parts population [--tokens 1000000] [--runs 10]`
//! only measures a cluster with many tokens, entities and namespaces, see `population.rs`.

use std::{path::PathBuf, time::Duration};

use bench::{Args, Error, Result};

use crate::store::StoreKind;

mod bare_disk;
mod bare_store;
mod cluster;
mod comparison;
mod engines;
mod failover;
mod import;
mod logins;
mod one_node;
mod population;
mod replication;
mod service;
mod storages;
mod store;
mod table;
mod three_nodes;
mod workload;

/// Size of a secret's value, in bytes. The bare stores write values of the same size.
const VALUE: usize = 500;

/// Settings of a cluster benchmark run.
struct Plan {
    binary: PathBuf,
    /// Duration of each load test in the benchmark.
    duration: Duration,
    /// Number of measured failovers for each kind of fault.
    runs: usize,
    /// Number of turns of a storage and of its bare store.
    rounds: usize,
    /// Number of storage entries in the benchmark of a node with many entries. 0 omits this
    /// benchmark.
    entries: usize,
    /// The benchmark parts to measure, separated by commas; `None` for all.
    parts: Option<String>,
}

impl Plan {
    /// Reports whether the named part of the benchmark is selected to run.
    fn includes(&self, part: &str) -> bool {
        self.parts.as_deref().is_none_or(|parts| contains(parts, part))
    }
}

/// Reports whether a list of names, separated by commas, contains a name.
fn contains(names: &str, name: &str) -> bool {
    names.split(',').any(|listed| listed == name)
}

/// Returns the duration of each load, from the option `--seconds`.
fn duration(args: &Args) -> Result<Duration> {
    let duration = Duration::try_from_secs_f64(args.number("seconds", 5.0)?).ok();
    let duration = duration.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| Error::Usage("--seconds must be above 0".to_owned()))
}

fn main() -> Result<()> {
    let args = if std::env::args().any(|word| word == "--peer") {
        Args::parse(&["binary", "peer", "parts", "nodes", "seconds", "rounds", "entries"])?
    } else {
        Args::parse(&[
            "binary", "storages", "parts", "seconds", "runs", "rounds", "entries", "before",
            "tokens",
        ])?
    };
    // All processes must be started by the main thread, because they end with the thread that has
    // started them (see `cluster::child_command`).
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Error::io("starting"))?.block_on(async {
        tokio::select! {
            done = run(&args) => done,
            _ = tokio::signal::ctrl_c() => Err(Error::Unexpected("interrupted".to_owned())),
        }
    })
}

async fn run_with_peer(args: &Args) -> Result<()> {
    match args.text("parts") {
        None => comparison::run(args).await,
        Some("logins") => logins::run(args).await,
        Some("engines") => engines::run(args).await,
        Some("import") => import::run(args).await,
        Some(_) => {
            Err(Error::Usage("with --peer, --parts is logins, engines or import".to_owned()))
        }
    }
}

async fn run(args: &Args) -> Result<()> {
    if args.text("peer").is_some() {
        return run_with_peer(args).await;
    }
    let plan = Plan {
        binary: PathBuf::from(args.required("binary")?),
        duration: duration(args)?,
        runs: args.number("runs", 10)?,
        rounds: args.number("rounds", 3)?,
        entries: args.number("entries", 0)?,
        parts: args.text("parts").map(str::to_owned),
    };
    if plan.parts.as_deref() == Some("storages") {
        return storages::run(&plan, args.text("storages")).await;
    }
    if plan.parts.as_deref() == Some("population") {
        return population::run(&plan, args.number("tokens", 1_000_000)?).await;
    }
    if replication::is_chosen(&plan) {
        return replication::run(&plan, args.text("before")).await;
    }
    table::print_head()?;
    let storages = [
        ("raft", None),
        ("etcd", Some(StoreKind::Etcd)),
        ("postgresql", Some(StoreKind::Postgresql)),
    ];
    for (name, store) in storages {
        let is_chosen = match args.text("storages") {
            Some(names) => contains(names, name),
            None => store.is_none_or(StoreKind::is_installed),
        };
        if is_chosen && store.is_none() && plan.includes("node") {
            one_node::run(&plan).await?;
        }
        if is_chosen && ["forwarding", "writes", "failovers"].iter().any(|part| plan.includes(part))
        {
            three_nodes::run(&plan, name, store).await?;
        }
    }
    if plan.entries > 0 {
        one_node::run_with_entries(&plan).await?;
    }
    Ok(())
}
