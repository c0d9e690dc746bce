//! Measures the time from a fault of the active node to the first write that another node
//! acknowledges.

use std::time::{Duration, Instant};

use bench::{
    Error, HttpConnection, HttpTarget, Latencies, LoadOutcome, Result,
    process::{ServerProcess, Signal},
    target::{request, secret},
};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    VALUE,
    cluster::{Cluster, TIMEOUT},
};

/// Minimum interval between two writes of the client that waits for a new active node.
const INTERVAL: Duration = Duration::from_millis(10);

/// A fault that the failover benchmark causes on the active node.
#[derive(Clone, Copy)]
pub(crate) enum Fault {
    /// The active node's process is killed.
    Kill,
    /// The active node's process is stopped for a while, and keeps its connections open.
    Stop,
    /// The operator lets another node become active.
    StepDown,
}

impl Fault {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kill => "SIGKILL",
            Self::Stop => "SIGSTOP",
            Self::StepDown => "step-down",
        }
    }

    /// Returns the failover benchmark's pause before it causes this fault. After a step-down, a
    /// node does not become active for 10 seconds. So one of three nodes can always become active
    /// if two step-downs are more than 5 seconds apart.
    fn pause(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::StepDown) { 6 } else { 1 })
    }

    async fn cause(self, node: &mut ServerProcess, token: &str) -> Result<()> {
        match self {
            Self::Kill => node.end(Signal::KILL),
            Self::Stop => node.signal(Signal::STOP),
            Self::StepDown => {
                node.request("PUT", "/v1/sys/step-down", token, "").await?;
                // The node answers a moment before it steps down, and could still accept a write.
                while node.health().await == Some(200) {}
                Ok(())
            }
        }
    }

    async fn repair(self, node: &mut ServerProcess) -> Result<()> {
        match self {
            Self::Kill => node.restart().await,
            Self::Stop => node.signal(Signal::CONT),
            Self::StepDown => Ok(()),
        }
    }
}

/// Measures `runs` failovers.
pub(crate) async fn measure(
    cluster: &mut Cluster,
    fault: Fault,
    runs: usize,
) -> Result<LoadOutcome> {
    let mut delays = Latencies::new()?;
    let begin = Instant::now();
    for _ in 0..runs {
        cluster.settle().await?;
        sleep(fault.pause()).await;
        let Some((active, others)) = cluster.nodes.split_first_mut() else { break };
        let start = Instant::now();
        fault.cause(active, &cluster.token).await?;
        first_write(others, &cluster.token).await?;
        delays.record(start.elapsed());
        fault.repair(active).await?;
    }
    cluster.settle().await?;
    Ok(delays.outcome(begin.elapsed()))
}

/// Sends writes to these nodes until one is acknowledged.
///
/// A standby may forward a write to the failed node and get no response. So new writes follow at
/// short intervals, each to another secret.
async fn first_write(nodes: &[ServerProcess], token: &str) -> Result<()> {
    let start = Instant::now();
    let mut attempts = JoinSet::new();
    let mut round = 0;
    while start.elapsed() < TIMEOUT {
        round += 1;
        let path = format!("/v1/kv/data/failover-{round}");
        for (number, node) in nodes.iter().enumerate() {
            let request = request("PUT", &format!("{path}-{number}"), token, &secret(VALUE));
            attempts.spawn(is_acknowledged(node.target.clone(), request));
        }
        // The interval grows with the time that is measured, so that the writes cause little load.
        let pause = sleep(INTERVAL.max(start.elapsed() / 50));
        tokio::pin!(pause);
        loop {
            tokio::select! {
                () = &mut pause => break,
                Some(done) = attempts.join_next() => if matches!(done, Ok(true)) { return Ok(()) },
            }
        }
    }
    let logs = nodes.iter().map(|node| node.failure("no node becomes active").to_string());
    Err(Error::Unexpected(logs.collect::<Vec<_>>().join("\n")))
}

async fn is_acknowledged(target: HttpTarget, write: Vec<u8>) -> bool {
    let Ok(mut connection) = HttpConnection::open(&target).await else { return false };
    matches!(connection.status(&write).await, Ok(200))
}
