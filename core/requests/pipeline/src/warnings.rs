//! Warnings that a handler cannot give, because it knows neither its transaction nor other clusters.

use barrier::Transaction;
use logical::{Response, Writes};
use mount::MountClass;

use crate::stages::Authorized;

/// Says what a revocation leaves on the other clusters of a performance replication.
pub(super) fn warn_of_other_clusters(request: &Authorized<'_>, response: &mut Response) {
    // The secondary that has forwarded a request adds the warning itself.
    if request.identified.routed.remote.is_some() {
        return;
    }

    let endpoint = &request.target.endpoint;
    // A revocation has found nothing here. If its object is local, another cluster may have it.
    let warning = if response.is_unmatched {
        (endpoint.writes == Writes::Local).then_some(sys::REVOKED_ONLY_HERE)
    } else {
        endpoint.consequences.on_other_clusters
    };
    if let Some(warning) = warning {
        response.warn(warning);
    }
}

/// Adds the declared warning to the response of a deletion whose object did not exist.
pub(super) async fn warn_if_absent(
    request: &Authorized<'_>,
    transaction: &Transaction,
    response: &mut Response,
) {
    let mount = &request.target.mount;
    let warning = match request.target.endpoint.consequences.if_absent {
        Some(declared) => declared,
        None if mount.class == MountClass::Auth => sdk::NOTHING_DELETED,
        None => return,
    };

    // A plugin may keep its objects in another system.
    let is_handled = !(mount.record.is_external || response.is_pending);
    if is_handled
        && response.is_empty()
        && !response.is_unmatched
        && transaction.changes_no_value().await
    {
        response.warn(warning);
    }
}
