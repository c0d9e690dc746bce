//! The case `R01`: one real server uses the tested storage backend or seal.
//!
//! The case runs without a flag, and `-config` may be that of a production server. So the server
//! gets no provider of that file except the tested one, and starts only on empty storage.

use conformance::{CaseOutcome, Class, ListedCase, Options, Report};
use plugin_api::Opened;
use plugin_host::ProviderKind;

use self::contents::{Contents, Stage};
use super::{
    emptiness,
    nodes::Nodes,
    plan::Plan,
    replication::{restore_snapshot, save_snapshot},
};
use crate::{
    error::{Error, Result},
    factory::Factory,
    subject::{Subject, Target},
};

mod contents;

pub(crate) const CASE: ListedCase =
    ListedCase { id: "R01", title: "a real server keeps its data through a kill and a restore" };

/// The only reason to skip the case that flags can remove.
pub(crate) const TOO_QUICK: &str = "a quick run starts no server; add -class=full, or -only=R";
/// Size of a large secret, unless the storage has lower limits.
const LARGE_BYTES_MAX: usize = 512 << 10;

/// The case, before the other cases have run.
pub(crate) struct OneServer {
    /// The plan, or the reason why the case is skipped.
    plan: Result<Plan>,
    large_bytes: usize,
}

/// Reports whether the case applies to a provider. One server uses no HA lock.
pub(crate) fn applies_to(subject: &Subject) -> bool {
    subject.kind() != ProviderKind::HaLock
}

impl OneServer {
    /// Returns the case if the report must have it. Warns at once if a deciding run will skip it.
    pub(crate) async fn prepare(
        target: &Target,
        factory: &Factory,
        opened: &Opened,
        options: &Options,
    ) -> Option<Self> {
        if !applies_to(factory.subject()) || !options.selects(CASE.id) {
            return None;
        }

        // Half of a limit leaves room for what the server stores with a secret.
        let limits = opened.storage.iter().map(|storage| storage.capabilities());
        let limits = limits.map(|it| it.max_value_bytes.min(it.max_batch_bytes) / 2);
        let large_bytes = limits.fold(LARGE_BYTES_MAX, usize::min);

        if options.class == Class::Quick && options.only.is_empty() {
            return Some(Self { plan: Err(Error::new(TOO_QUICK)), large_bytes });
        }

        let plan = async {
            let plan = Plan::of_one_server(target, factory, opened)?;
            emptiness::ensure_empty(&plan, factory).await.map(|()| plan)
        };
        let plan = plan.await.inspect_err(|reason| {
            tracing::warn!(
                "this run will skip {}, so its verdict cannot be yes: {reason}",
                CASE.id
            );
        });
        Some(Self { plan, large_bytes })
    }

    /// Reports whether the case will be skipped, whatever the other cases find.
    pub(crate) fn is_skipped(&self) -> bool {
        self.plan.is_err()
    }

    /// Runs or skips the case. `may_hide_data` says whether reads or listings have been wrong.
    pub(crate) async fn run(
        self,
        factory: &Factory,
        options: &Options,
        may_hide_data: bool,
    ) -> Result<Report> {
        let plan = async {
            let plan = self.plan?;
            if may_hide_data {
                return Err(Error::new(
                    "a storage with wrong reads or listings may only seem empty; fix the failed \
                     cases of the groups S and L first",
                ));
            }
            // A server may have begun to use the storage while the other cases ran.
            emptiness::ensure_empty(&plan, factory).await.map(|()| plan)
        };
        let plan = match plan.await {
            Ok(plan) => plan,
            Err(reason) => return Ok(skipped(options, &reason).await),
        };

        // A provider may allow only one instance.
        let prepare = async {
            factory.close().await;
            Ok(())
        };
        let steps =
            async |nodes: &mut Nodes| steps(nodes, &plan, factory, options, self.large_bytes).await;
        super::run_case(CASE, &plan, factory, options, prepare, steps).await
    }
}

/// Returns a report in which the case is skipped.
async fn skipped(options: &Options, reason: &Error) -> Report {
    let mut report = conformance::run_case(options, CASE.id, CASE.title, async { Ok(()) }).await;
    for case in &mut report.cases {
        case.outcome = CaseOutcome::Skip(reason.to_string());
    }
    report
}

/// Uses the initialized server. No request is repeated, because the case causes no fault that could
/// excuse an error.
async fn steps(
    nodes: &mut Nodes,
    plan: &Plan,
    factory: &Factory,
    options: &Options,
    large_bytes: usize,
) -> Result<()> {
    let root = nodes.node(0)?.client.clone();
    let contents = step(options, "write", Contents::create(root, large_bytes)).await?;

    let restart = async {
        nodes.node(0)?.kill();
        emptiness::until_released(plan, factory).await?;
        nodes.node(0)?.start()?;
        nodes.until_serving().await
    };
    step(options, "kill and restart", restart).await?;
    step(options, "compare after the restart", contents.compare(Stage::Saved)).await?;
    step(options, "operator verify", contents.verify()).await?;

    let snapshot = step(options, "save a snapshot", save_snapshot(nodes)).await?;
    step(options, "change the data", contents.change()).await?;
    let restore = async {
        restore_snapshot(nodes, snapshot).await?;
        nodes.until_serving().await
    };
    step(options, "restore the snapshot", restore).await?;

    // The check also empties the server's cache, so the comparison reads from the storage.
    step(options, "operator verify after the restore", contents.verify()).await?;
    step(options, "compare after the restore", contents.compare(Stage::Saved)).await
}

/// Shows the name of a step, runs it, and adds the name to its error.
async fn step<T>(
    options: &Options,
    name: &str,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    options.progress.show(&format!("{} {name}", CASE.id));
    work.await.map_err(|error| Error::new(format!("in the step \"{name}\": {error}")))
}
