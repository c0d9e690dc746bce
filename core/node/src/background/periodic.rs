//! Periodic maintenance of the mounts, on the active node.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use logical::{Code, Result};
use mount::Mount;
use tokio::time::sleep;

use crate::{
    active::{Active, namespaces::NamespaceState},
    background::{
        work::{Work, run_in_time},
        workers::StepResult,
    },
};

const PERIOD: Duration = Duration::from_secs(60);

const RUNNING_MAX: usize = 16;

/// Waits for one period, then calls [`Backend::periodic`](logical::Backend::periodic) of each
/// mount.
pub(crate) async fn run(active: Arc<Active>) -> Result<StepResult> {
    sleep(PERIOD).await;
    let mut mounts = Vec::new();
    for namespace in active.namespaces.all() {
        let routes = namespace.mounts.routes();
        mounts.extend(routes.all().iter().map(|mount| (Arc::clone(namespace), Arc::clone(mount))));
    }
    let runs = mounts
        .into_iter()
        .map(|(namespace, mount)| run_mount(Arc::clone(&active), namespace, mount));
    stream::iter(runs).for_each_concurrent(RUNNING_MAX, |run| run).await;
    Ok(StepResult::Repeat)
}

async fn run_mount(active: Arc<Active>, namespace: Arc<NamespaceState>, mount: Arc<Mount>) {
    let maintenance = Work::Periodic(&mount).run(&active, &namespace, active.clock.now());
    if let Err(error) = run_in_time(&active, maintenance).await
        && error.code != Code::Standby
    {
        let (mount, error) = (mount.path(), error.with_cause());
        tracing::error!(
            mount,
            error,
            "periodic maintenance of a mount failed, retrying in {} s",
            PERIOD.as_secs()
        );
    }
}
