//! The faults that a cluster on the tested provider must survive.

use std::fmt;

use conformance::{Environment, Proxy};
use rustix::process::Signal;
use serde_json::json;
use storage::TAKEOVER_WAIT;

use super::nodes::{Nodes, WAIT_MAX};
use crate::{
    error::{Error, Result},
    test_options::TestOptions,
};

/// A fault of a node, the network or the provider's service. `Display` describes each one.
#[derive(Clone, Copy)]
pub(super) enum Fault {
    StepDown,
    Kill,
    Pause,
    Isolate,
    Partition,
    Disconnect,
    RestartService,
    CrashService,
    KillAll,
    Demote,
    Replace,
}

impl Fault {
    /// The faults that change the members of a clustered backend. A kill of the active node follows
    /// each change, so that the next election needs the vote of the changed member.
    pub(super) const OF_MEMBERSHIP: [Self; 4] =
        [Self::Demote, Self::Kill, Self::Replace, Self::Kill];

    /// Returns the faults that a run with these options can cause. `is_gated` says whether the
    /// nodes use the timed write gate, which assumes that no command arrives very late.
    pub(super) fn possible(options: &TestOptions, is_gated: bool) -> Vec<Self> {
        let mut faults = vec![Self::StepDown, Self::Kill, Self::Pause];

        // Faults of the network need the proxies.
        if options.address_setting.is_some() {
            // `Isolate` delivers commands late, which the write gate does not allow. `Partition`
            // drops them.
            faults.push(if is_gated { Self::Partition } else { Self::Isolate });
            faults.push(Self::Disconnect);
        }
        if options.stop_command.is_some() {
            faults.push(Self::RestartService);
        }
        if options.kill_command.is_some() {
            faults.push(Self::CrashService);
        }

        faults.push(Self::KillAll);
        faults
    }

    /// Causes the fault, and waits until all nodes serve requests again.
    pub(super) async fn cause(self, nodes: &mut Nodes, service: &dyn Environment) -> Result<()> {
        let active = nodes.active().await?;
        let failed = |error: &dyn fmt::Display| Error::new(error.to_string());
        match self {
            Self::StepDown => {
                let stepped_down =
                    nodes.node(active)?.client.write("sys/step-down", &json!({})).await;
                stepped_down.map_err(|error| failed(&error))?;
                await_successor(nodes, active).await?;
            }
            Self::Kill => {
                nodes.node(active)?.kill();
                await_successor(nodes, active).await?;
                nodes.node(active)?.start()?;
            }
            Self::Pause => {
                nodes.node(active)?.signal(Signal::STOP)?;
                await_successor(nodes, active).await?;
                nodes.node(active)?.signal(Signal::CONT)?;
            }
            Self::Isolate => {
                nodes.node(active)?.proxy.iter().for_each(Proxy::hold);
                // The node stays active if its lock is in another service, so a successor is
                // optional.
                let wait = nodes.lock_ttl * 3;
                nodes.successor(active, wait).await?;
                nodes.node(active)?.proxy.iter().for_each(Proxy::pass);
            }
            Self::Partition => {
                nodes.node(active)?.proxy.iter().for_each(Proxy::black_hole);

                let wait = nodes.lock_ttl * 3 + TAKEOVER_WAIT;
                nodes.successor(active, wait).await?;

                nodes.node(active)?.proxy.iter().for_each(Proxy::reset);
            }
            Self::Disconnect => {
                nodes.all().iter().filter_map(|node| node.proxy.as_ref()).for_each(Proxy::reset);
            }
            Self::RestartService => _ = service.restart().await.map_err(|error| failed(&error))?,
            Self::CrashService => _ = service.crash().await.map_err(|error| failed(&error))?,
            Self::KillAll => nodes.restart_all()?,
            Self::Demote => {
                let standby = nodes.standby().await?;
                nodes.demote(standby).await?;
                nodes.promote(standby).await?;
            }
            Self::Replace => {
                let standby = nodes.standby().await?;
                nodes.replace(standby).await?;
            }
        }
        nodes.until_serving().await
    }
}

async fn await_successor(nodes: &mut Nodes, former: usize) -> Result<()> {
    let successor = nodes.successor(former, WAIT_MAX).await?;
    successor.map(drop).ok_or_else(|| Error::new("no other node becomes active"))
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StepDown => "the active node steps down",
            Self::Kill => "the active node is killed",
            Self::Pause => "the active node is paused until another one is active",
            Self::Isolate => "the commands of the active node reach the service late",
            Self::Partition => "the commands of the active node are lost",
            Self::Disconnect => "all connections to the service break",
            Self::RestartService => "the service restarts",
            Self::CrashService => "the service is killed",
            Self::KillAll => "all nodes are killed",
            Self::Demote => "a member loses its vote and gets it back",
            Self::Replace => "a member is removed, and joins again without data",
        })
    }
}
