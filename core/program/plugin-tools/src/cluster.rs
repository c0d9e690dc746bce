//! The group `N` of the conformance cases: three real nodes use the provider during faults, and
//! their clients must see one consistent state.
//!
//! Each case starts a new cluster. A *shared* backend, such as etcd, is one service for all nodes.
//! Its nodes use the configured storage, which must be empty. A *clustered* backend, such as Raft,
//! replicates the data between the nodes. Each of its nodes gets a temporary directory.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use conformance::{Class, Environment, ListedCase, Options, Report};
use futures_util::future::select_all;
use plugin_api::{
    HaLock, Op, Storage,
    key::{LOCK_KEY, WRITER_KEY},
};
use storage::{KeyScan, is_lock_entry, needs_write_gate};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};
use workload::Workload;

pub(crate) use self::configuration::Plan;
use self::{configuration::SharedStore, faults::Fault, nodes::Nodes};
use crate::{
    error::{Error, Result},
    factory::Factory,
};

mod configuration;
mod faults;
mod members;
mod nodes;
mod replication;

/// Folder of the storage in which the other cases write.
const SUITE_FOLDER: &str = "conformance/";
/// Key that each initialized server has.
const KEYRING: &str = "core/keyring";
/// Folder with the entries of the HA lock and the write gate.
const CORE_FOLDER: &str = "core/";
/// Owner with which the command checks that the HA lock is free.
const OWNER: &str = "plugin-test";
/// Pause before a further attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Time after which a failed deletion of the nodes' data is not repeated.
const CLEANING_TIME_MAX: Duration = Duration::from_secs(10);
/// Number of folders that are listed at the same time when the storage is emptied.
const PARALLEL_LISTINGS: usize = 4;

/// A case of this group.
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

/// Runs a case if it is selected, and empties the storage afterwards.
pub(crate) async fn run(
    scenario: Scenario,
    plan: &Plan,
    factory: &Factory,
    options: &Options,
) -> Result<Report> {
    // `run_nodes` sets this flag when the storage may contain data of our nodes. Without the flag,
    // nothing is deleted.
    let has_data = AtomicBool::new(false);
    let clean = async || {
        let must_delete = has_data.swap(false, SeqCst) && !plan.is_clustered();
        if must_delete { delete_all(plan, factory).await } else { Ok(()) }
    };

    let body = async {
        ensure_unused(plan, factory).await.map_err(|error| error.to_string())?;
        let survived = run_nodes(scenario, plan, factory, options, &has_data).await;
        match (survived, clean().await) {
            (Ok(()), Ok(())) => Ok(()),
            (Err(error), Ok(())) | (Ok(()), Err(error)) => Err(error.to_string()),
            (Err(of_case), Err(of_cleaning)) => Err(format!("{of_case}\n{of_cleaning}")),
        }
    };

    let ListedCase { id, title } = scenario.case();
    // Dropping the case ends the nodes.
    let interrupted = tokio::select! {
        report = conformance::run_case(options, id, title, body) => return Ok(report),
        interrupted = interruption() => interrupted,
    };
    clean().await.and(Err(interrupted))
}

/// Fails if the storage has data of a server or of anybody else, or if a server holds the HA lock.
pub(crate) async fn ensure_unused(plan: &Plan, factory: &Factory) -> Result<()> {
    if plan.is_clustered() {
        return Ok(());
    }

    let SharedStore { storage, lock } = plan.open(factory).await?;
    let failed =
        |error| Error::new(format!("-cluster: cannot check that the storage is empty: {error}"));
    if let Some(name) = find_data(&*storage).await.map_err(failed)? {
        return Err(Error::new(format!(
            "-cluster initializes a server in the storage and then deletes all keys, but the storage \
             already contains {name:?}; configure an empty one"
        )));
    }

    ensure_lock_is_free(&*lock, plan.lock_ttl).await?;
    delete_lock_entries(&*storage).await.map_err(failed)
}

/// Fails unless this command can acquire the HA lock. Releases the lock again.
async fn ensure_lock_is_free(lock: &dyn HaLock, ttl: Duration) -> Result<()> {
    // The lock of an earlier run expires within this time.
    let wait = Op::within(ttl * 2);
    let mut is_free = false;
    while !is_free && !wait.remaining().is_zero() {
        is_free = matches!(lock.acquire(wait, LOCK_KEY, OWNER, ttl).await, Ok(Some(_)));
        sleep(RETRY_PAUSE).await;
    }

    let released = lock.release(op(), LOCK_KEY, OWNER).await;
    released.map_err(|error| Error::new(format!("-cluster: cannot use the HA lock: {error}")))?;
    if !is_free {
        return Err(Error::new(
            "-cluster: a server holds the HA lock; configure a lock that no cluster uses",
        ));
    }
    Ok(())
}

/// Returns the name of a key or folder with data, if the storage has any. Entries of the suite, of the
/// HA lock and of the write gate do not count.
async fn find_data(storage: &dyn Storage) -> plugin_api::Result<Option<String>> {
    // Each listing has at most two names that do not count, so a limit of 3 finds any other name.
    let core = storage.list(op(), CORE_FOLDER, "", 3).await?.keys;
    if core.iter().any(|name| !is_lock_entry(&format!("{CORE_FOLDER}{name}"))) {
        return Ok(Some(CORE_FOLDER.to_owned()));
    }

    let mut names = storage.list(op(), "", "", 3).await?.keys;
    // The keyring is also read directly, so that a wrong listing cannot hide a server's data.
    names.extend(storage.get(op(), KEYRING).await?.map(|_| KEYRING.to_owned()));
    Ok(names.into_iter().find(|name| name != SUITE_FOLDER && name != CORE_FOLDER))
}

/// Deletes the entries of the server's HA lock and of the write gate, which no scan returns.
async fn delete_lock_entries(storage: &dyn Storage) -> plugin_api::Result<()> {
    for key in [LOCK_KEY, WRITER_KEY] {
        if storage.get(op(), key).await?.is_some() {
            storage.delete(op(), key).await?;
        }
    }
    Ok(())
}

/// Starts and initializes the nodes, runs the scenario, and searches the logs for secrets. Sets
/// `has_data` if the caller must empty the storage afterwards.
async fn run_nodes(
    scenario: Scenario,
    plan: &Plan,
    factory: &Factory,
    options: &Options,
    has_data: &AtomicBool,
) -> Result<()> {
    let is_gated =
        !plan.is_clustered() && needs_write_gate(plan.open(factory).await?.storage.capabilities());

    let mut nodes = Nodes::start(plan, factory).await?;
    let survived = async {
        nodes.until_listening().await?;
        has_data.store(true, SeqCst);
        // If the initialization fails, the data may be that of another server, and must not be
        // deleted.
        nodes.initialize().await.inspect_err(|_| has_data.store(false, SeqCst))?;
        nodes.prepare().await?;
        nodes.ensure_proxied()?;
        if plan.is_clustered() {
            nodes.until_all_vote().await?;
        }

        let faults = match scenario {
            Scenario::Faults => Fault::possible(factory.options(), is_gated),
            Scenario::Membership => Fault::OF_MEMBERSHIP.to_vec(),
            Scenario::Snapshot => return replication::restore(&mut nodes).await,
            Scenario::LateMember => return replication::catch_up(&mut nodes).await,
        };
        cause_faults(scenario.case().id, &faults, &mut nodes, factory, options).await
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

/// Deletes the data of the nodes. The first calls may find connections that a fault has broken.
async fn delete_all(plan: &Plan, factory: &Factory) -> Result<()> {
    let storage = plan.open(factory).await?.storage;

    let limit = Op::within(CLEANING_TIME_MAX);
    while let Err(error) = delete_data_of_nodes(&storage).await {
        if limit.remaining().is_zero() {
            return Err(Error::new(format!(
                "cannot delete the data of the nodes; delete it yourself: {error}"
            )));
        }
        sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

/// Deletes all keys except those of the other cases.
async fn delete_data_of_nodes(storage: &Arc<dyn Storage>) -> plugin_api::Result<()> {
    let mut keys = KeyScan::new(storage.clone(), PARALLEL_LISTINGS);
    while let Some(key) = keys.next().await? {
        if !key.starts_with(SUITE_FOLDER) {
            storage.delete(op(), &key).await?;
        }
    }
    delete_lock_entries(&**storage).await
}

fn op() -> Op {
    Op::within(nodes::WAIT_MAX)
}
