//! The conformance cases with real servers. In the group `N`, three nodes use the provider during
//! faults, and their clients must see one consistent state. [`one_server`] has the case `R01`.
//!
//! Each case starts new servers. A *shared* backend, such as etcd, is one service for all nodes.
//! Its nodes use the configured storage, which must be empty. A *clustered* backend, such as Raft,
//! replicates the data between the nodes. Each of its nodes gets a temporary directory, and so do
//! the nodes that test a seal.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use conformance::{Class, Environment, ListedCase, Options, Report};
use futures_util::future::select_all;
use storage::{needs_write_gate, used_by_new_cluster};
use tokio::signal::unix::{SignalKind, signal};
use workload::Workload;

pub(crate) use self::{emptiness::ensure_unused, plan::Plan};
use self::{faults::Fault, nodes::Nodes, plan::Data};
use crate::{
    error::{Error, Result},
    factory::Factory,
};

mod configuration;
mod emptiness;
mod faults;
mod members;
mod nodes;
pub(crate) mod one_server;
mod plan;
mod replication;

/// A case of the group `N`.
#[derive(Clone, Copy)]
pub(crate) enum Scenario {
    Faults,
    Membership,
    Snapshot,
    LateMember,
}

impl Scenario {
    /// Returns the cases for a clustered backend, or for any other provider.
    pub(crate) const fn all(is_clustered: bool) -> &'static [Self] {
        if is_clustered {
            &[Self::Faults, Self::Membership, Self::Snapshot, Self::LateMember]
        } else {
            &[Self::Faults]
        }
    }

    pub(crate) const fn case(self) -> ListedCase {
        let (id, title) = match self {
            Self::Faults => ("N01", "clients of three nodes see one state during faults"),
            Self::Membership => ("N02", "clients see one state while the members change"),
            Self::Snapshot => ("N03", "a restore gives each member the data of the snapshot"),
            Self::LateMember => ("N04", "a member that was down, and a new one, get all data"),
        };
        ListedCase { id, title }
    }
}

/// Runs a case of the group `N`, if it is selected.
pub(crate) async fn run(
    scenario: Scenario,
    plan: &Plan,
    factory: &Factory,
    options: &Options,
) -> Result<Report> {
    let prepare = ensure_unused(plan, factory);
    let steps = async |nodes: &mut Nodes| {
        nodes.ensure_proxied()?;
        if plan.is_clustered() {
            nodes.until_all_vote().await?;
        }

        let faults = match scenario {
            Scenario::Faults => Fault::possible(factory.options(), is_gated(plan, factory).await?),
            Scenario::Membership => Fault::OF_MEMBERSHIP.to_vec(),
            Scenario::Snapshot => return replication::restore(nodes).await,
            Scenario::LateMember => return replication::catch_up(nodes).await,
        };
        cause_faults(scenario.case().id, &faults, nodes, factory, options).await
    };
    run_case(scenario.case(), plan, factory, options, prepare, steps).await
}

/// Reports whether the nodes use the timed write gate.
async fn is_gated(plan: &Plan, factory: &Factory) -> Result<bool> {
    Ok(plan.data == Data::Configured
        && needs_write_gate(used_by_new_cluster(plan.open_storage(factory).await?.capabilities())))
}

/// Runs a case if it is selected: `prepare`, and then `steps` on new servers. Empties the storage
/// afterwards, also after a failure or a signal.
async fn run_case(
    case: ListedCase,
    plan: &Plan,
    factory: &Factory,
    options: &Options,
    prepare: impl Future<Output = Result<()>>,
    steps: impl AsyncFnOnce(&mut Nodes) -> Result<()>,
) -> Result<Report> {
    // `run_nodes` sets this flag when the storage may contain data of our nodes. Without the flag,
    // nothing is deleted. It stays set during the deletion, which a signal may interrupt.
    let has_data = AtomicBool::new(false);
    let clean = async || {
        let must_delete = has_data.load(SeqCst) && plan.data == Data::Configured;
        let cleaned = if must_delete { emptiness::delete_all(plan, factory).await } else { Ok(()) };
        has_data.store(false, SeqCst);
        cleaned
    };

    let body = async {
        prepare.await.map_err(|error| error.to_string())?;
        let survived = run_nodes(plan, factory, &has_data, steps).await;
        match (survived, clean().await) {
            (Ok(()), Ok(())) => Ok(()),
            (Err(error), Ok(())) | (Ok(()), Err(error)) => Err(error.to_string()),
            (Err(of_case), Err(of_cleaning)) => Err(format!("{of_case}\n{of_cleaning}")),
        }
    };

    // Dropping the case ends the nodes. The handlers must exist before the nodes do.
    let interrupted = tokio::select! {
        biased;
        interrupted = interruption() => interrupted,
        report = conformance::run_case(options, case.id, case.title, body) => return Ok(report),
    };
    clean().await.and(Err(interrupted))
}

/// Starts and initializes the nodes, runs `steps`, and searches the logs for secrets. Sets
/// `has_data` if the caller must empty the storage afterwards.
async fn run_nodes(
    plan: &Plan,
    factory: &Factory,
    has_data: &AtomicBool,
    steps: impl AsyncFnOnce(&mut Nodes) -> Result<()>,
) -> Result<()> {
    let mut nodes = Nodes::start(plan, factory).await?;
    let survived = async {
        nodes.until_listening().await?;
        let request = nodes.init_request().await?;

        has_data.store(true, SeqCst);
        // A node that rejects the initialization removes its own entries. Any others may be those
        // of another server, and must not be deleted.
        nodes.initialize(&request, || has_data.store(false, SeqCst)).await?;
        nodes.prepare().await?;
        steps(&mut nodes).await
    };
    let survived = survived.await;
    // A failure shows the logs, which must not repeat a secret.
    nodes.ensure_no_leak(&factory.canaries())?;
    survived.map_err(|error| Error::new(format!("{error}{}", nodes.log_tails())))
}

/// Causes the faults of the case `id` one after the other, and checks what the clients have seen.
async fn cause_faults(
    id: &str,
    faults: &[Fault],
    nodes: &mut Nodes,
    factory: &Factory,
    options: &Options,
) -> Result<()> {
    // The workload's clients send requests to all nodes. `survive` waits until each client has made
    // progress after a fault, and `finish` checks that they have seen one consistent state.
    let mut workload = Workload::start(nodes.clients(), options.seed).await.map_err(Error::new)?;
    let rounds = match options.class {
        Class::Quick => 1,
        Class::Full => 3,
        Class::Soak => 100,
    };

    for fault in (0..rounds).flat_map(|_| faults) {
        options.progress.show(&format!("{id} {fault}"));
        let failed = |error: String| Error::new(format!("after the fault \"{fault}\": {error}"));
        fault.cause(nodes, factory).await.map_err(|error| failed(error.to_string()))?;
        workload.survive().await.map_err(failed)?;
    }

    let summary = workload.finish().await.map_err(Error::new)?;
    options.progress.show(&format!("{id} {summary}"));
    Ok(())
}

/// Waits for SIGINT, SIGTERM or SIGHUP, and returns the error with which the command ends. A closed
/// terminal sends SIGHUP, which the nodes would survive.
async fn interruption() -> Error {
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    match kinds.into_iter().map(signal).collect::<Result<Vec<_>, _>>() {
        Ok(mut signals) => {
            select_all(signals.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
            Error::new("a signal has ended the run")
        }
        Err(error) => Error::new(format!("cannot handle signals: {error}")),
    }
}
