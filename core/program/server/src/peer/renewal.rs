//! Keeps the certificate valid that the cluster's own authority has issued to this node.
//!
//! The node asks the active node through the API, so this also works while it is sealed.

use std::{convert::Infallible, future::pending, time::Duration};

use api::Server;
use backoff::Backoff;
use config::Config;
use enrollment::{Failure, PeerFolder, Renewal};
use node::{Fault, Node};
use peering::OWN_AUTHORITY;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

/// Pause after the first failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_secs(1);
/// Longest pause after a failure. Shorter outages are not logged.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// Longest pause after a success, and for a node whose certificate has another source.
const IDLE: Duration = Duration::from_secs(3600);
/// Time between two looks at the ID of the node's cluster.
const CLUSTER_POLL_PERIOD: Duration = Duration::from_secs(1);
/// Name of this task among the checks of the node.
const SOURCE: &str = "renewal";

/// Asks for the node's certificate at the start, regularly, on SIGHUP, and when the node has unsealed
/// the data of another cluster. Reloads the listeners when the certificate has changed.
pub(crate) async fn run(node: &Node, config: &Config, servers: &[Server]) -> Infallible {
    let Some(path) = &config.peer_directory else { return pending().await };
    let folder = PeerFolder::new(path);
    let mut hangup = signal(SignalKind::hangup()).ok();
    let mut served = None;
    let mut logged = String::new();
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);

    loop {
        let cluster = cluster_id(node);
        let pause = match fetch_certificate(&folder, servers, &mut served).await {
            Ok(interval) => {
                node.set_renewal_refused(false);
                node.report(SOURCE, Vec::new());
                logged.clear();
                backoff.reset();
                interval
            }
            Err(failure) => {
                let pause = backoff.next_pause();
                report_failure(node, &failure, pause, &mut logged);
                pause
            }
        };

        tokio::select! {
            () = sleep(pause) => {}
            () = wait_for_other_cluster(node, cluster) => {}
            Some(()) = async { hangup.as_mut()?.recv().await } => {}
        }
    }
}

/// Reports a failure to the node and in the log. `pause` is the time until the next attempt, and
/// `logged` is the failure that was logged last.
fn report_failure(node: &Node, failure: &Failure, pause: Duration, logged: &mut String) {
    let is_refused = !matches!(failure, Failure::Temporary(_));
    if is_refused {
        node.set_renewal_refused(true);
    }
    let is_late = !is_refused && pause >= RETRY_MAX;
    // A temporary failure counts as a problem only once the pause has grown to its maximum.
    node.report(SOURCE, Vec::from_iter(is_late.then(|| Fault::RENEWAL_LATE.finding())));

    // One line is enough as long as the reason is the same.
    if (is_refused || is_late) && failure.to_string() != *logged {
        tracing::warn!(
            remedy = is_refused.then_some(Fault::RENEWAL_REFUSED.remedy),
            "cannot renew the certificate of this node, retrying: {failure}"
        );
        *logged = failure.to_string();
    }
}

/// Returns the ID of the node's cluster, unless the node is sealed.
fn cluster_id(node: &Node) -> Option<String> {
    node.health().cluster.map(|cluster| cluster.id)
}

/// Waits until the node is unsealed, and its cluster has another ID than `known`.
async fn wait_for_other_cluster(node: &Node, known: Option<String>) {
    while cluster_id(node).is_none_or(|id| Some(&id) == known.as_ref()) {
        sleep(CLUSTER_POLL_PERIOD).await;
    }
}

/// Fetches the certificate, and returns the time until the next request. `served` is the certificate
/// that the listeners have loaded last.
async fn fetch_certificate(
    folder: &PeerFolder,
    servers: &[Server],
    served: &mut Option<String>,
) -> Result<Duration, Failure> {
    let found = folder.enrollment().map_err(|error| Failure::Temporary(error.to_string()))?;
    // The first node of a cluster enrolls only after it has started.
    let incomplete = "the setup of this node is incomplete; repeat \"strongroom operator setup\"";
    let enrollment = found.ok_or_else(|| Failure::Temporary(incomplete.to_owned()))?;
    if enrollment.settings.tls.kind != OWN_AUTHORITY {
        return Ok(IDLE);
    }

    let Renewal { certificate, interval } = enrollment::check_in(folder, &enrollment).await?;
    if certificate.is_some() && certificate != *served {
        // A listener with other, damaged files must not keep the rest from the new certificate.
        let results: Vec<_> = servers.iter().map(Server::reload).collect();
        let reloaded: Result<(), _> = results.into_iter().collect();
        reloaded.map_err(|error| Failure::Temporary(error.to_string()))?;
        tracing::info!("the listeners use the newest certificate of the cluster's authority");
        *served = certificate;
    }
    Ok(interval.min(IDLE))
}
