//! Warnings that a handler cannot give, because it knows neither its transaction nor other clusters.

use barrier::Transaction;
use logical::{Memo, Response, Result, Writes};
use mount::MountClass;

use crate::{
    active::Active,
    request::{
        execute::execute, live_tokens::Change, placement::system_path, replica::Replica,
        stages::Authorized,
    },
};

const ONLY_HERE: &str = "With performance replication, each cluster has its own tokens and leases. \
    Those of other clusters stay valid, so repeat this revocation on each cluster.";

const OF_LOGINS: &str = "With performance replication, tokens on other clusters are not counted, \
    and stay valid. To revoke them, run \"strongroom lease revoke -prefix\" on each cluster, with \
    the path of the login.";

const OF_MOUNT: &str = "With performance replication, each cluster that shares this mount revokes \
    its own tokens and leases when it gets the change. This request does not wait for the leases \
    of any secondary. To wait for them, run \"strongroom lease revoke -sync -prefix\" on each \
    cluster, with the path that issued them.";

const OF_NAMESPACE: &str = "With performance replication, the tokens and leases of each secondary \
    stay valid until it gets the change. Check on each cluster that the namespace is gone.";

const NOTHING_DELETED: &str =
    "No object matched, so nothing was deleted. Check the namespace and the spelling.";

const NO_SECRET: &str = "No secret has this path, so nothing was deleted. Check the spelling. A \
    deletion applies to one secret, not to a folder or a wildcard.";

/// Says what a revocation leaves on the other clusters of a performance replication.
pub(super) fn warn_of_other_clusters(request: &Authorized<'_>, response: &mut Response) {
    // The secondary that has forwarded a request adds the warning itself.
    if request.identified.routed.remote.is_some() {
        return;
    }
    let (endpoint, path) = (&request.target.endpoint, system_path(request).unwrap_or_default());
    let first = path.strip_prefix("leases/").unwrap_or(path).split('/').next().unwrap_or_default();
    let text = match first {
        "remount" if request.operation.writes() => OF_MOUNT,
        _ if !response.is_unmatched && Change::of(request).is_some() => OF_LOGINS,
        _ if !endpoint.is_removal => return,
        "revoke-prefix" | "revoke-force" => ONLY_HERE,
        _ if response.is_unmatched && endpoint.writes == Writes::Local => ONLY_HERE,
        _ if response.is_unmatched => return,
        "mounts" | "auth" => OF_MOUNT,
        "namespaces" if response.data.is_some() => OF_NAMESPACE,
        _ => return,
    };
    response.add_notice(text);
}

/// Executes a deletion. Warns if a secret, policy, identity or auth method's object did not exist.
pub(super) async fn delete(
    active: &Active,
    request: &Authorized<'_>,
    transaction: &Transaction,
    memo: &Memo,
) -> Result<Box<Response>> {
    let view = request.identified.namespace().view(transaction);
    let mut response = execute(active, request, &view, memo).await?;
    let mount = &request.target.mount;
    let grants_access = mount.class == MountClass::Auth
        || mount.path() == "identity/"
        || system_path(request)
            .is_some_and(|path| path.starts_with("policy/") || path.starts_with("policies/"));
    let stores_secrets = matches!(mount.record.kind.as_str(), "kv" | "generic");
    // A plugin may keep its objects in another system.
    let is_handled =
        !(mount.record.is_external || response.is_pending || Replica(active).defers(request, memo));
    if (grants_access || stores_secrets)
        && is_handled
        && response.is_empty()
        && !response.is_unmatched
        && transaction.changes_no_value().await
    {
        response.add_notice(if stores_secrets { NO_SECRET } else { NOTHING_DELETED });
    }
    Ok(response)
}
