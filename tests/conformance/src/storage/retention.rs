//! Conformance case `D07`: data stays unchanged while time passes and all other cases run.
//!
//! The case finds what a storage does later: expiry, eviction, compaction, the collection of chunks
//! that are still in use, and the repetition of an acknowledged write.

use std::sync::Arc;

use parking_lot::Mutex;
use plugin_api::Storage;
use tokio::time::sleep;

use crate::{
    Case, CaseOutcome,
    case::{Verdict, skip},
    storage::{LATE_WRITE_TIME, NEEDS_FULL_RUN, Setup, Suite, bulk, model::workload::Workload},
};

const ID: &str = "D07";
const TITLE: &str = "data stays unchanged while all other cases run";

/// The first half of the case.
pub(super) struct Begun {
    result: Case,
    workload: Option<Workload>,
}

/// Returns the prefix of the data. It lies outside the folder that is emptied after each case.
fn prefix(suite: &Suite<'_>) -> String {
    format!("{}-{ID}/", suite.runner.options.run_prefix().trim_end_matches('/'))
}

/// Writes the data, if the case is selected.
pub(super) async fn begin(suite: &mut Suite<'_>) -> Option<Begun> {
    let prefix = prefix(suite);
    let written = Mutex::new(None);

    let write = async |setup: Setup<'_>, storage: Arc<dyn Storage>| {
        if setup.is_quick() {
            return skip(NEEDS_FULL_RUN);
        }
        // The other cases reopen the storage, which must keep its data then.
        let storage = setup.reopen(storage).await?;

        // An interrupted run with the same seed may have left its data.
        bulk::clean(&*storage, &prefix).await?;

        let setup = Setup { prefix: prefix.clone(), ..setup };
        let mut workload = Workload::new(&setup);
        let verdict = write_and_wait(&mut workload, &*storage).await;
        if verdict.is_err() {
            return verdict.and(bulk::clean(&*storage, &prefix).await);
        }
        *written.lock() = Some(workload);
        Ok(())
    };
    suite.attempt(ID, TITLE, write).await;

    let result = suite.runner.report.cases.pop_if(|case| case.id == ID)?;
    Some(Begun { result, workload: written.into_inner() })
}

async fn write_and_wait(workload: &mut Workload, storage: &dyn Storage) -> Verdict {
    workload.write(storage).await?;
    workload.write(storage).await?;

    sleep(LATE_WRITE_TIME).await;
    workload.compare(storage, &format!("after {LATE_WRITE_TIME:?} without calls")).await
}

/// Compares and deletes the data, and adds one result for both halves to the report.
pub(super) async fn end(suite: &mut Suite<'_>, Begun { mut result, workload }: Begun) {
    if let Some(mut workload) = workload {
        let prefix = prefix(suite);
        let compare = async |_: Setup<'_>, storage: Arc<dyn Storage>| {
            let verdict = workload.compare(&*storage, "after all other cases").await;
            verdict.and(bulk::clean(&*storage, &prefix).await)
        };
        suite.attempt(ID, TITLE, compare).await;

        if let Some(second) = suite.runner.report.cases.pop() {
            result.time += second.time;
            if result.outcome == CaseOutcome::Pass {
                result.outcome = second.outcome;
            }
        }
    }
    suite.runner.report.cases.push(result);
}
