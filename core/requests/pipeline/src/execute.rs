//! The stage `execute`: calls the backend, registers a lease or token, and wraps the response.

use std::{pin::pin, time::Instant};

use access::Registration;
use activation::{Active, background::warn_of_dr_wait, limits};
use barrier::Transaction;
use logical::{
    Code, Error, Memo, Operation, PathAuth, Response, Result, View, Warning, client_left,
    has_client_left, unless_abandoned,
};
use mount::{Mount, MountClass, Scope};

use crate::{
    external, help, listing,
    login::issue_token,
    login_names, remote,
    replica::Replica,
    rerun::{Plan, Rerun, Stop},
    role, rotation,
    stages::{Answer, Authorized, Decided, RequestState},
    warnings,
    wrapping::wrap,
};

/// Returns the answer to an audited request. `view` is the namespace's view of the transaction.
pub(super) async fn execute(
    active: &Active,
    audited: &RequestState<'_>,
    transaction: &Transaction,
    view: &dyn View,
    plan: &Plan,
) -> Result<Answer, Stop> {
    let request = match &audited.decided {
        Decided::Allowed(request) => request,
        // The cause stays with the audit trail.
        Decided::Refused(refused) => {
            return Err(fail_or_rerun(transaction, refused.error.without_cause()).await);
        }
    };

    let handled = if request.operation.reads() && has_client_left() {
        Err(Stop::Failed(client_left()))
    } else if request.target.endpoint.is_external {
        // A plugin must run only once, so the stage `complete` calls it.
        Ok(Box::new(Response::pending()))
    } else if request.operation == Operation::Help {
        Box::pin(help::answer(&request.target)).await.map(Box::new).map_err(Stop::from)
    } else if let Some(deferred) = Replica(active).defer(request, plan) {
        return Ok(Answer::Deferred(deferred));
    } else {
        let handler = pin!(handle(active, request, view, &audited.memo));
        unless_abandoned(request.only_reads(), handler).await
    };
    let mut response = match handled {
        Err(Stop::Failed(error)) => return Err(fail_or_rerun(transaction, error).await),
        handled => handled?,
    };

    // A login with a batch token may have no commit, which would notice that a lockout has begun.
    let is_login = response.auth.is_some() && request.target.endpoint.auth == PathAuth::None;
    if is_login && !transaction.has_writes() {
        Box::pin(check_reads(transaction)).await?;
    }
    if request.operation == Operation::Delete {
        Box::pin(warnings::warn_if_absent(request, transaction, &mut response)).await;
    }
    Ok(Answer::Response(response))
}

/// Ends an attempt with an error. An internal error may come from reading some entries before and
/// others after a concurrent commit. So the request runs again if any of them has changed.
async fn fail_or_rerun(transaction: &Transaction, error: Error) -> Stop {
    if error.code == Code::Internal
        && let Err(stop) = Box::pin(check_reads(transaction)).await
    {
        return stop;
    }
    Stop::from(error)
}

/// Checks without a commit that the values which a transaction has read are unchanged.
async fn check_reads(transaction: &Transaction) -> Result<(), Stop> {
    let is_outdated = transaction.is_outdated().await.map_err(mount::translate)?;
    if is_outdated { Err(Stop::Rerun(Rerun::Conflict)) } else { Ok(()) }
}

/// Runs a built-in handler and processes its response. All writes go into the transaction of `view`.
pub(super) async fn handle(
    active: &Active,
    authorized: &Authorized<'_>,
    view: &dyn View,
    memo: &Memo,
) -> Result<Box<Response>, Stop> {
    let Authorized { identified, target, .. } = authorized;
    if let Some(remote) = identified.routed.remote {
        Box::pin(remote.admit(active, authorized, view, memo)).await?;
    }

    let mount_view = target.mount.view_for(view, target.endpoint.writes);
    let mut response = call_backend(active, authorized, view, &mount_view, memo).await?;
    Replica(active).check_handled(authorized, mount_view.chosen(), &response)?;

    // A pending response asks for a *detached call*: the stage `complete` calls the handler once
    // more, outside the transaction. Without an intent, there is no result to process yet. Such a
    // response is an error for a request that a secondary has forwarded.
    if response.is_pending && response.awaited_intent.is_none() {
        return match identified.routed.remote {
            Some(_) => Err(Stop::Failed(external::only_for_clients())),
            None => Ok(response),
        };
    }

    // A refusal fails the request, but unlike an error, it keeps the writes of the handler.
    if response.refusal.is_some() {
        return Ok(Box::new(Response { refusal: response.refusal, ..Response::none() }));
    }

    if target.endpoint.consequences.fills_cubbyhole
        && let Some(caller) = identified.caller()
    {
        Box::pin(identified.namespace().access.tokens.attach_cubbyhole(view, caller)).await?;
    }
    // The handler has stored a task that this request runs after its commit, such as a rotation.
    if response.awaited_intent.is_some() {
        Box::pin(rotation::check(active, authorized, &mount_view, memo, &mut response)).await?;
        Box::pin(warn_of_dr_wait(active, &target.mount, view, &mut response)).await?;
    }
    if response.is_pending {
        // The lease is stored with the intent. The detached call adds the data after the intent has run.
        return Ok(Box::pin(register_lease_or_token(authorized, view, memo, response)).await?);
    }

    listing::filter(authorized, view, &mut response).await?;
    match identified.routed.remote {
        Some(_) => Ok(remote::respond(authorized, view, response)?),
        None => Ok(deliver(active, authorized, view, memo, response).await?),
    }
}

/// Calls the handler of a request with the view of its mount. `view` is that of the namespace.
pub(super) async fn call_backend(
    active: &Active,
    authorized: &Authorized<'_>,
    view: &dyn View,
    mount_view: &dyn View,
    memo: &Memo,
) -> Result<Box<Response>> {
    let Authorized { identified, target, operation, grant } = authorized;
    // The role is read before the handler runs, because a login may delete the entry that names its
    // role. The state of a browser login is an example.
    let quota_role = role::for_lease_count(authorized, view).await?;
    let limited = listing::limited(identified.routed.request, grant);
    let mut call = identified.call(target, *operation, mount_view, grant, memo);
    if let Some(request) = &limited {
        call.request = request;
    }

    let start = Instant::now();
    let handled = target.mount.backend.handle(call).await.map(Box::new);
    let namespace = &identified.namespace().namespace;
    active.metrics.routed(*operation, &namespace.path, target.mount.path(), start);

    let mut response = handled?;
    if let Some(login) = &mut response.login {
        login.quota_role = quota_role;
    }
    if operation.writes() && target.endpoint.changes_dependencies {
        mount_view.on_commit(Box::new(active.health.probe_outdater()));
    }

    check_privileges(&target.mount, &response)?;
    Ok(response)
}

/// Creates the lease or the token of a handler's response, and wraps the response.
pub(super) async fn deliver(
    active: &Active,
    authorized: &Authorized<'_>,
    view: &dyn View,
    memo: &Memo,
    mut response: Box<Response>,
) -> Result<Box<Response>> {
    let Authorized { identified, target, .. } = authorized;
    if !response.unwrapped {
        // As in Vault, the type is empty where a client needs no token.
        let is_open = target.endpoint.auth == PathAuth::None;
        let mount_type = if is_open { "" } else { target.mount.record.kind.as_str() };
        response.mount_type = Some(mount_type.into());
    }

    if let Some(login) = &response.login
        && let Some(refusal) =
            Box::pin(login_names::store_and_check(active, authorized, view, memo, login)).await?
    {
        return Ok(Box::new(Response { refusal: Some(Box::new(refusal)), ..Response::none() }));
    }

    if response.lease.is_some() || response.login.is_some() {
        response = Box::pin(register_lease_or_token(authorized, view, memo, response)).await?;
    }
    if let Some(auth) = &mut response.auth
        && !response.unwrapped
    {
        Box::pin(identified.namespace().access.tokens.add_identity_policies(view, auth)).await?;
    }

    match identified.routed.request.wrap.as_ref().or(response.forced_wrap.as_deref()) {
        Some(_) => Box::pin(wrap(active, authorized, view, *response)).await.map(Box::new),
        None => Ok(response),
    }
}

/// Checks that only an auth method logs a client in, and that only the server's own backends return
/// tokens or act on the node.
fn check_privileges(mount: &Mount, response: &Response) -> Result<()> {
    let acts_as_server = response.auth.is_some()
        || response.wrap_info.is_some()
        || response.then.is_some()
        || response.unwrapped
        || !response.lease_id.is_empty();

    if (acts_as_server && mount.scope != Scope::Barrier)
        || (response.login.is_some() && mount.class != MountClass::Auth)
    {
        let path = mount.path();
        return Err(Error::internal(format!("the backend at {path} exceeds its privileges")));
    }
    Ok(())
}

/// Creates the lease of a secret, or the token of a login.
async fn register_lease_or_token(
    authorized: &Authorized<'_>,
    view: &dyn View,
    memo: &Memo,
    mut response: Box<Response>,
) -> Result<Box<Response>> {
    let Authorized { identified, target, .. } = authorized;
    let path = identified.routed.request.path.as_str();
    let access = &identified.namespace().access;
    let limits = limits(&target.mount);
    let now = identified.now;

    // The response to a renewal names a lease that exists already.
    if response.lease_id.is_empty()
        && !response.unwrapped
        && let Some(terms) = response.lease.take()
        && let Some(identity) = &identified.identity
    {
        let mount = target.mount.data_prefix();
        let registration = Registration { identity, path, mount, limits, terms, now };
        let registered = access.leases.register(view, registration).await?;
        response.lease_id = registered.lease_id;
        response.lease = Some(registered.terms);
        response.warn_all(registered.warnings.into_iter().map(Warning::in_body));
    }

    if let Some(login) = response.login.take() {
        if let Some(key) = &login.failures_key {
            target.mount.view(view).local().delete(key)?;
        }
        issue_token(authorized, view, memo, *login, &mut response).await?;
    }
    Ok(response)
}
