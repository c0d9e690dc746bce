//! Requests to external plugins, and other requests whose handler needs a detached call.
//!
//! The pipeline authorizes and audits such a request, and commits the use of its token. Then
//! [`complete`] calls the plugin once. A conflict repeats only the commit of the lease or token.
//!
//! A built-in handler can store an intent and a lease before its detached call, which then only adds
//! the data of the response.
//!
//! A *detached call* runs a handler once, outside the transaction of its request and with a
//! read-only view.

use access::RevokeMode;
use activation::{Active, WriteOrigin};
use logical::{Code, Error, Memo, Response, Result, Writes};

use crate::{
    execute::{call_backend, deliver},
    forward::commit_tokens,
    headers::{filter_error, redirect_refusal},
    listing, remote,
    stages::{Authorized, Identified, Routed},
    undelivered,
};

/// Waits until the plugin of a request runs, and takes the declaration of the endpoint from it.
pub(super) async fn prepare(routed: &mut Routed<'_>) -> Result<()> {
    let Some(target) = &mut routed.target else { return Ok(()) };
    if routed.remote.is_some() {
        return Err(only_for_clients());
    }

    if let Some(plugin) = target.mount.backend.as_plugin() {
        plugin.ready().await?;
    }
    target.endpoint = target.mount.backend.endpoint(target.path, routed.request.operation);
    Ok(())
}

/// Hides from a client without a valid token why a plugin does not run.
pub(super) fn conceal(identified: &Identified<'_>, error: Error) -> Error {
    if identified.routed.is_external()
        && identified.identity.is_none()
        && error.code == Code::Unavailable
    {
        let text = "the plugin of this mount does not run; the log of the server has the cause";
        return Error::unavailable(text, error);
    }
    error
}

/// Returns the error for a request that a performance secondary has forwarded.
pub(super) fn only_for_clients() -> Error {
    Error::invalid("an external plugin serves this path; ask the primary itself")
}

/// Calls the handler of a request whose `first` response is pending, and returns the one for the
/// client.
pub(super) async fn complete(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    first: Box<Response>,
) -> Result<Box<Response>> {
    let _running = active.begin_detached_call(&request.target.mount);
    let called = call(active, request, memo).await;

    // The plugin may still create a secret after the call has ended. No client would get that
    // secret.
    if let Some(secret) = memo.take_late() {
        undelivered::revoke_later(active, request, secret);
    }

    // A built-in handler has stored an intent before this call, and perhaps a lease.
    if first.awaited_intent.is_some() {
        return complete_stored_lease(active, request, memo, first, called).await;
    }

    let mut response = called.map_err(|error| redact_error(request, error))?;
    if let Some(error) = redirect_refusal(&request.target.mount, &response) {
        return Err(revoke_undelivered(active, request, &response, error).await);
    }

    let headers = std::mem::take(&mut response.headers);
    let mut prepared = match prepare_for_client(active, request, memo, &mut response).await {
        Ok(prepared) => prepared,
        Err(error) => return Err(revoke_undelivered(active, request, &response, error).await),
    };

    // The headers of a plugin may be as secret as its data.
    let withholds_data = prepared.wrap_info.is_some() || prepared.mfa_requirement.is_some();
    if !(request.target.endpoint.is_external && withholds_data) {
        prepared.headers = headers;
    }
    Ok(prepared)
}

/// Combines the response of the detached call with the lease of the `first` response. The commit
/// has stored that lease already, so each failure must revoke it.
async fn complete_stored_lease(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    mut first: Box<Response>,
    called: Result<Box<Response>>,
) -> Result<Box<Response>> {
    let mut response = match called {
        Ok(response) => response,
        Err(error) => {
            return Err(revoke_stored_lease(active, request, &first.lease_id, error).await);
        }
    };
    response.lease = first.lease.take();
    response.lease_id.clone_from(&first.lease_id);
    response.warn_all(first.warnings.take_body());

    let completed = if request.identified.routed.remote.is_some() {
        let transaction = active.begin();
        remote::respond(request, &request.identified.namespace().view(&transaction), response)
    } else {
        prepare_for_client(active, request, memo, &mut response).await
    };
    match completed {
        Ok(response) => Ok(response),
        Err(error) => Err(revoke_stored_lease(active, request, &first.lease_id, error).await),
    }
}

/// Removes the parts of a plugin's error that the client may not see.
fn redact_error(request: &Authorized<'_>, mut error: Error) -> Error {
    if let Some(details) = error.details_mut() {
        filter_error(&request.target.mount, details);
        if request.grant.requires_wrapping() {
            details.data = None;
        }
    }
    error
}

/// Queues the revocation of the stored lease of a failed request, if it has one. Returns the error
/// for the client.
async fn revoke_stored_lease(
    active: &Active,
    request: &Authorized<'_>,
    lease_id: &str,
    error: Error,
) -> Error {
    if !lease_id.is_empty()
        && let Err(failure) = queue_revocation(active, request, lease_id).await
    {
        let error = failure.with_cause();
        tracing::warn!(error, "cannot revoke the lease of a failed request; it ends at its expiry");
    }

    match error.code {
        Code::InvalidRequest | Code::PermissionDenied | Code::RateLimited | Code::Upstream => error,
        _ => Error::unconfirmed(
            format!("the request has taken effect, but its response is withheld: {error}"),
            error.with_cause(),
        ),
    }
}

async fn queue_revocation(active: &Active, request: &Authorized<'_>, lease_id: &str) -> Result<()> {
    let namespace = request.identified.namespace();
    let transaction = active.begin();
    let view = namespace.view(&transaction);

    let now = active.clock.now();
    namespace.access.leases.revoke(&view, lease_id, RevokeMode::Queued, now).await?;

    namespace.admit(&transaction, WriteOrigin::Background).await?;
    active.commit(transaction).await
}

/// Makes the detached call of a handler, which gets a read-only view.
async fn call(active: &Active, request: &Authorized<'_>, memo: &Memo) -> Result<Box<Response>> {
    let transaction = active.begin();
    let view = request.identified.namespace().view(&transaction);

    active.check_not_being_replaced(&request.target.mount)?;
    // `begin_detached_call` has registered this call. So the mount keeps its data until the call
    // ends, even if it is disabled after this check.
    if !request.target.mount.is_enabled(&view).await? {
        return Err(Error::invalid("the mount was disabled during the request"));
    }

    memo.detach();
    let read_only = request.target.mount.view_for(&view, Writes::Nothing);
    call_backend(active, request, &view, &read_only, memo).await
}

/// Filters a plugin's response, and stores its lease, its token or its wrapped form.
async fn prepare_for_client(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    response: &mut Response,
) -> Result<Box<Response>> {
    let transaction = active.begin();
    let view = request.identified.namespace().view(&transaction);
    listing::filter(request, &view, response).await?;
    if response.lease.is_some() {
        check_lease_is_deliverable(&request.identified)?;
    }

    let is_wrapped =
        request.identified.routed.request.wrap.is_some() || response.forced_wrap.is_some();
    let needs_commit = response.lease.is_some() || response.login.is_some() || is_wrapped;
    let prepared = if needs_commit {
        commit_tokens(active, request, memo, response).await
    } else {
        deliver(active, request, &view, memo, Box::new(std::mem::take(response))).await
    };

    match prepared {
        Ok(prepared) if !prepared.lease_id.is_empty() => Ok(prepared),
        // Only the commit of a lease proves here that this node is still active. The plugin may
        // have answered from a cache, so all other results need the leader lease.
        prepared => active.if_still_active(prepared).await,
    }
}

/// Checks that a client waits for a new lease, and has a token that outlasts the request.
fn check_lease_is_deliverable(identified: &Identified<'_>) -> Result<()> {
    let Some(caller) = identified.caller() else {
        return Err(Error::invalid("the plugin returns a lease, which needs a token"));
    };
    if caller.num_uses == 1 {
        return Err(Error::invalid(
            "Secret cannot be returned; token had one use left, so leased credentials were \
             immediately revoked.",
        ));
    }
    if logical::has_client_left() {
        return Err(Error::invalid("the client no longer waits, so its new secret is revoked"));
    }
    Ok(())
}

/// Revokes the secret of a response that the client does not get. Returns the error for the client.
async fn revoke_undelivered(
    active: &Active,
    request: &Authorized<'_>,
    response: &Response,
    error: Error,
) -> Error {
    if let Some(internal) = response.lease.as_ref().and_then(|lease| lease.internal.as_ref()) {
        undelivered::revoke(active, request, internal).await;
    }

    match error.code {
        Code::InvalidRequest | Code::PermissionDenied | Code::RateLimited => error,
        // A standby or a client would repeat the request after most other errors.
        _ => Error::unconfirmed(
            format!("the plugin has handled the request, but its response is withheld: {error}"),
            error.with_cause(),
        ),
    }
}
