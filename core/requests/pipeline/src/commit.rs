//! The stage `commit`: stores the writes of an attempt and the use of its token in one atomic batch.

use std::future::ready;

use access::{REVOKE_INTENTS, Use};
use activation::{
    Active, WriteOrigin,
    background::Awaited,
    errors::{is_deposed, no_longer_active},
    written_intents,
};
use audit::ImpliedOperation;
use barrier::Transaction;
use futures_util::future::{BoxFuture, Either};
use logical::{Error, INTENTS, Result};

use crate::{
    implied,
    rerun::{Plan, Rerun, Stop},
    space::{self, Space},
    stages::{Answer, Decided, Identified, Impact, RequestState},
};

/// Commits an attempt. The writes of a failed handler are discarded, but its token use counts.
/// A rejected commit stores nothing, so it counts no use.
///
/// This is no async function, because the future of each request would contain the transaction twice.
pub(super) fn commit<'a>(
    active: &'a Active,
    audited: &'a RequestState<'_>,
    mut transaction: Transaction,
    answer: &Result<Answer>,
    used: Use,
    implied: Vec<ImpliedOperation>,
    plan: &'a Plan,
) -> impl Future<Output = Result<Impact, Stop>> {
    let unchanged = || Either::Left(ready(Ok(Impact::Unchanged)));
    let boxed = |commit: BoxFuture<'a, _>| Either::Right(commit);

    let awaited = match (&audited.decided, answer) {
        (Decided::Allowed(_), Err(_)) if used == Use::NotCounted => return unchanged(),
        (Decided::Allowed(request), Err(error)) if spares_wrapping_token(request, error) => {
            return unchanged();
        }
        (Decided::Allowed(_), Err(_)) => return boxed(Box::pin(commit_use(active, audited, plan))),
        (Decided::Allowed(request), Ok(Answer::Response(response))) => {
            let mount = &request.target.mount;
            let name = response.awaited_intent.as_ref();
            name.map(|name| format!("{INTENTS}{}{name}", mount.data_prefix()))
        }
        (Decided::Allowed(_), Ok(Answer::Deferred(_))) | (Decided::Refused(_), _) => None,
    };

    // Most reads end here, without an allocation.
    let has_more_work = used == Use::Last || awaited.is_some() || !implied.is_empty();
    if !has_more_work && transaction.commit_if_read_only() {
        return unchanged();
    }
    boxed(Box::pin(commit_writes(active, audited, transaction, used, awaited, implied, plan)))
}

/// Commits a transaction between the audit entries of its implied operations.
///
/// An intent is a stored task. `awaited` is the key, relative to the namespace, of an intent that
/// the request carries out itself after the commit.
async fn commit_writes(
    active: &Active,
    audited: &RequestState<'_>,
    transaction: Transaction,
    used: Use,
    awaited: Option<String>,
    implied: Vec<ImpliedOperation>,
    plan: &Plan,
) -> Result<Impact, Stop> {
    let RequestState { decided, memo, .. } = audited;
    if used == Use::Last {
        Box::pin(revoke_spent_token(decided, &transaction)).await?;
    }
    let impact = admit_writes(active, audited, &transaction, plan).await?;
    space::grant_reserve(decided, &transaction);

    let mut trails = Vec::new();
    if !implied.is_empty() {
        trails = Box::pin(implied::open(active, decided, implied)).await?;
    }

    let namespace = decided.identified().namespace();
    // If a full storage refuses a revocation of tokens, the request runs again with `Space::Full`.
    // That attempt keeps the intents in memory instead of storing them.
    let revokes_tokens =
        awaited.is_none() && !written_intents(&transaction, &[REVOKE_INTENTS]).is_empty();
    // From here on, each result must reach `implied::close`.
    let mut result = async {
        let mut cubbyholes = Vec::new();
        if revokes_tokens && plan.space == Space::Full {
            cubbyholes = Box::pin(space::keep_intents_in_memory(active, &transaction)).await?;
        }

        namespace.admit(&transaction, WriteOrigin::Request).await?;
        let intent = match awaited {
            Some(key) => {
                Some(Box::pin(Awaited::prepare(active, namespace, &transaction, key)).await?)
            }
            None => None,
        };

        let key = intent.as_deref().map(Awaited::key);
        active.commit_awaiting(transaction, key).await.map_err(|it| commit_error(active, it))?;

        for of_token in &cubbyholes {
            Box::pin(space::delete_cubbyholes(active, of_token)).await;
        }
        match &intent {
            Some(intent) => memo.run_task(Box::pin(intent.run(active, namespace))).await,
            None => Ok(()),
        }
    }
    .await;

    if !trails.is_empty() {
        result = Box::pin(implied::close(trails, decided, result)).await;
    }
    if revokes_tokens && plan.space == Space::Unknown && result.as_ref().is_err_and(space::is_full)
    {
        return Err(Stop::Rerun(Rerun::StorageFull));
    }
    result?;
    Ok(impact)
}

/// Returns the error for a failed commit. A node is *deposed* if another node has replaced its
/// claim. It has then written nothing, so the request can be sent to the node that is active now. A
/// single server, whose leader lease is unlimited, has no such node and keeps the error.
fn commit_error(active: &Active, error: Error) -> Error {
    let has_successor = is_deposed(&error) && !active.leader_lease.is_unlimited();
    if has_successor { no_longer_active() } else { error }
}

/// Reports whether a request has a wrapping token as its own, and has failed for a parameter. Its only use
/// would destroy the wrapped response. Anybody can look such a token up without a use.
fn spares_wrapping_token(request: &crate::stages::Authorized<'_>, error: &Error) -> bool {
    let named = request.identified.routed.request.data.get("token");
    error.reason == logical::Reason::RejectedParameter
        && request.target.endpoint.takes_wrapping_token
        && named.is_none_or(logical::is_blank)
}

/// Commits only the token use of a failed request, in a new transaction.
async fn commit_use(
    active: &Active,
    audited: &RequestState<'_>,
    plan: &Plan,
) -> Result<Impact, Stop> {
    let identified = audited.decided.identified();
    let transaction = active.begin();
    if count_use(identified, &transaction).await? == Use::Last {
        revoke_spent_token(&audited.decided, &transaction).await?;
    }

    admit_writes(active, audited, &transaction, plan).await?;
    identified.home().admit(&transaction, WriteOrigin::Request).await?;
    active.commit_awaiting(transaction, None).await?;

    // Another node must not repeat the request, and count the use again.
    Ok(Impact::Changed)
}

/// Returns the impact that a commit will have. Fails with a conflict if the commit would replace a
/// key for which other requests have queued (see `Turn`). Also fails if the commit writes to an
/// object that a recovery replaces.
async fn admit_writes(
    active: &Active,
    audited: &RequestState<'_>,
    transaction: &Transaction,
    plan: &Plan,
) -> Result<Impact> {
    plan.turn.admit(active, transaction)?;
    if !transaction.has_writes() {
        return Ok(Impact::Unchanged);
    }
    active.admit_writes(transaction, Some(&audited.memo)).await?;

    // A recovery may have replaced the mount while a slow handler ran. The writes would then go to
    // the old mount, so the request must run again.
    if let Decided::Allowed(request) = &audited.decided
        && let Some(current) = request.identified.namespace().mounts.at(request.target.mount.path())
        && current.record.uuid != request.target.mount.record.uuid
    {
        return Err(mount::conflict());
    }
    Ok(Impact::Changed)
}

/// Counts one use of the token, unless the path requires no token.
pub(super) async fn count_use(
    identified: &Identified<'_>,
    transaction: &Transaction,
) -> Result<Use> {
    match &identified.identity {
        Some(identity) if !identified.routed.is_open() => {
            let home = identified.home();
            home.access.tokens.use_once(&home.view(transaction), identity).await
        }
        Some(_) | None => Ok(Use::NotCounted),
    }
}

/// Revokes a token after its last permitted use.
async fn revoke_spent_token(decided: &Decided<'_>, transaction: &Transaction) -> Result<()> {
    let identified = decided.identified();
    let Some(caller) = identified.caller() else { return Ok(()) };

    let home = identified.home();
    let view = home.view(transaction);
    home.access.tokens.revoke(&view, &caller.token_id, identified.now).await.map(drop)
}
