//! The request pipeline of an active node: route, identify, authorize, audit the request, call the
//! backend, register leases and tokens, wrap, commit, audit the response.
//!
//! Each attempt runs in one transaction. If another request changes data that the attempt has read,
//! the commit fails with a conflict, and the pipeline retries from the start. Each audited request
//! gets exactly one request entry and one response entry, however many attempts it takes.
//!
//! Steps that few requests need are boxed. A future is as large as its largest step, and the future
//! of each request is copied and wiped. The response is boxed too, because each step moves it.

use std::{borrow::BorrowMut, pin::pin, time::Instant};

use access::{Use, namespace_of_token};
use audit::{AuditedResult, Effect, Trail};
use barrier::Transaction;
use logical::{
    Code, Error, Memo, Operation, Reason, Request, Response, Result, View, WriteTarget, budget,
    client_left, has_client_left, unless_abandoned,
};
use policy::{AccessRequest, Decision, PathAuth, Verbatim};

use crate::{
    active::{ATTEMPTS_MAX, Active, back_off, contention::Turn},
    request::{
        admission::admit_writes,
        effects,
        execute::execute,
        external, headers, help,
        locate::locate,
        notices,
        remote::Remote,
        replica::Replica,
        revocation, space,
        stages::{Authorized, Decided, Identified, Received, Routed, Target, capability},
        token_use::{count_failed_use, count_use, end_token},
    },
};

/// What the attempts of a request share: its audit trail, the latest authorization decision, and the
/// results of slow work.
pub(super) struct RequestAudit<'r> {
    pub(super) trail: Trail,
    pub(super) decided: Decided<'r>,
    pub(super) memo: Memo,
}

/// Runs a request through the pipeline and returns the response.
pub(crate) fn serve(
    active: &Active,
    request: Request,
) -> impl Future<Output = Result<Box<Response>>> {
    serve_from(active, request, None)
}

/// Runs a request of a client, or one that a performance secondary has forwarded.
pub(super) async fn serve_from(
    active: &Active,
    mut request: Request,
    remote: Option<Box<Remote>>,
) -> Result<Box<Response>> {
    let received = match locate(active, &mut request).await {
        Ok(namespace) => Received { remote, ..headers::withhold(namespace, request) },
        Err(error) => return Box::pin(active.confirm(Err(error))).await,
    };
    let request = &received.request;
    if request.operation.writes() && request.path.ends_with('/') {
        return Err(Error::invalid("cannot write to a path ending in '/'"));
    }
    let _in_flight = active.metrics.begin();
    // Policies, audit devices and the engine each process all data of the request.
    budget::spend(budget::of_data(&request.data)).await;
    let (mut audited, mut committed, format) = (None, false, active.format.get());
    let result = run_with_retries(active, &received, &mut audited, &mut committed).await;
    let mut result = if committed { result } else { active.confirm(result).await };
    if let (Some(audited), Ok(first)) = (&audited, &mut result)
        && first.is_pending
    {
        let completed = Box::pin(external::complete(active, audited, first)).await;
        (result, committed) = (completed.map(Box::new), true);
    }
    if let (Some(RequestAudit { memo, .. }), Ok(response)) = (&audited, &mut result)
        && access::AwaitedRevocation::requested(memo).is_some()
    {
        let done = Box::pin(revocation::finish(active, &received.namespace, memo, response)).await;
        result = done.and(result);
    }
    if committed && let Ok(response) = &mut result {
        response.warn_all(audited.as_ref().and_then(|audited| audited.memo.task_warning()));
        response.warn_all(active.format.warning_since(format));
    }
    let result = Replica(active).complete(audited.as_ref(), result, &mut committed).await;
    match audited {
        Some(audited) => write_response_entry(audited, result, committed).await,
        None => result,
    }
}

/// Runs a request until its commit has no conflict, up to [`ATTEMPTS_MAX`] times.
async fn run_with_retries<'r>(
    active: &Active,
    received: &'r Received,
    audited: &mut Option<RequestAudit<'r>>,
    committed: &mut bool,
) -> Result<Box<Response>> {
    let turn = Turn::default();
    let retries = match attempt(active, received, audited, committed, &turn).await {
        Err(error) if error.is_conflict() => {
            Box::pin(retry(active, received, audited, committed, turn, error))
        }
        result => return result,
    };
    retries.await
}

/// Repeats a request after its first conflict, in turns with others that change the same records.
async fn retry<'r>(
    active: &Active,
    received: &'r Received,
    audited: &mut Option<RequestAudit<'r>>,
    committed: &mut bool,
    turn: Turn,
    mut conflict: Error,
) -> Result<Box<Response>> {
    for tried in 1..ATTEMPTS_MAX {
        active.count_leases_for(&conflict).await?;
        back_off(tried - 1).await;
        let next = Box::pin(attempt(active, received, audited, committed, &turn));
        match turn.run(&active.contention, tried, next).await {
            Err(error) if error.is_conflict() => conflict = error,
            result => return result,
        }
    }
    let why = format!(
        "the request conflicted with concurrent requests {ATTEMPTS_MAX} times; retry the request"
    );
    Err(Error::unavailable(why, "too many storage transaction conflicts"))
}

/// Runs all stages of the request pipeline once, up to and including the commit. Returns conflicts
/// to the caller. Sets `committed` if the request has written something, so that the client must
/// get the result.
async fn attempt<'r>(
    active: &Active,
    received: &'r Received,
    audited: &mut Option<RequestAudit<'r>>,
    committed: &mut bool,
    turn: &Turn,
) -> Result<Box<Response>> {
    let mark = Replica(active).enter(&received.request).await?;
    let mut routed = route(received)?;
    let invalid = check_without_caller(active, &mut routed).await?;
    let (start, transaction, replica) = (Instant::now(), active.begin(), Replica(active));
    let (view, reads) = (routed.namespace.view(&transaction), routed.request.operation.reads());
    let identified = unless_abandoned(reads, pin!(replica.identify(routed, &transaction))).await?;
    let (used, decided) = match early_refusal(active, &identified, invalid) {
        Some(error) => (Use::Unlimited, Decided::refused_early(identified, error)),
        None => (count_use(&identified, &transaction).await?, authorize(identified, &view).await?),
    };
    active.metrics.checked_token(start);
    let RequestAudit { decided, memo, .. } = write_request_entry(active, audited, decided).await?;
    let mut result = match decided {
        Decided::Allowed(_) if reads && has_client_left() => Err(client_left()),
        Decided::Allowed(it) if it.target.endpoint.is_external => Ok(Box::new(Response::pending())),
        Decided::Allowed(it) => match it.operation {
            Operation::Help => Box::pin(help::answer(&it.target)).await.map(Box::new),
            Operation::Delete => Box::pin(notices::delete(active, it, &transaction, memo)).await,
            _ => unless_abandoned(it.only_reads(), pin!(execute(active, it, &view, memo))).await,
        },
        Decided::Refused(refused) => Err(client_error(&refused.error)),
    };
    let effects = Effect::take_all(memo);
    mark.map_or(Ok(()), |mark| active.performance.check(mark))?;
    if result.as_ref().map_or(true, |response| response.auth.is_some()) {
        result = Box::pin(detect_stale_read(&transaction, decided, result)).await;
    }
    if result.as_ref().is_err_and(Error::is_conflict) {
        turn.note(&transaction);
        return Box::pin(space::prepare_retry(active, decided, memo, turn)).await.and(result);
    }
    if result.is_ok() || matches!(decided, Decided::Refused(_)) {
        if used == Use::Last {
            Box::pin(end_token(decided, &transaction)).await?;
        }
        admit_writes(active, decided, &transaction, memo, turn).await?;
        let (has_writes, awaited) = (transaction.has_writes(), decided.awaited_intent(&result));
        effects::commit(active, decided, transaction, awaited, memo, effects).await?;
        *committed = has_writes;
    } else if used != Use::Unlimited {
        // The writes of a failed handler are discarded. Only the use of the token is counted, and
        // another node must not count it again.
        drop(transaction);
        Box::pin(count_failed_use(active, decided, memo, turn)).await?;
        *committed = true;
    }
    if result.as_ref().is_ok_and(|response| response.auth.is_some()) {
        active.metrics.logged_in(start);
    }
    result.and_then(|response| for_client(decided, response))
}

/// Returns why a request is refused, whoever has sent it.
async fn check_without_caller(active: &Active, routed: &mut Routed<'_>) -> Result<Option<Error>> {
    if routed.is_external() {
        Ok(Box::pin(external::prepare(routed)).await.err())
    } else if routed.takes_wrapping_token() {
        Box::pin(check_wrapping_token(active, routed)).await
    } else {
        Ok(None)
    }
}

/// Returns the error of a request that is refused before its token is used. `invalid` is an error
/// from before the token was known.
fn early_refusal(
    active: &Active,
    identified: &Identified<'_>,
    invalid: Option<Error>,
) -> Option<Error> {
    let invalid = invalid.map(|error| external::conceal(identified, error));
    let invalid = invalid.or_else(|| Replica(active).refusal(identified));
    let invalid = invalid.or_else(|| super::damage::refusal(identified));
    invalid.or_else(|| headers::preview_refusal(identified))
}

/// Returns a response with only the headers that its mount allows, or the error of a handler that
/// has refused the request and kept its writes.
pub(super) fn for_client<R: BorrowMut<Response>>(decided: &Decided<'_>, mut owner: R) -> Result<R> {
    let response: &mut Response = owner.borrow_mut();
    if let Decided::Allowed(allowed) = decided {
        headers::filter_response(&allowed.target.mount, response);
    }
    response.refusal.take().map_or(Ok(owner), |it| Err((*it).into()))
}

/// Turns two kinds of results into a conflict if data that the handler read has changed in the
/// meantime. An internal error may come from inconsistent entries. A login with a batch token may
/// have no commit, which would notice that a lockout has begun.
async fn detect_stale_read(
    transaction: &Transaction,
    decided: &Decided<'_>,
    result: Result<Box<Response>>,
) -> Result<Box<Response>> {
    let needs_check = match (&result, decided) {
        (Ok(_), Decided::Allowed(allowed)) => {
            allowed.target.endpoint.auth == PathAuth::None && !transaction.has_writes()
        }
        (Ok(_), Decided::Refused(_)) => false,
        (Err(error), _) => error.code == Code::Internal,
    };
    if needs_check && transaction.is_outdated().await.map_err(mount::translate)? {
        return Err(mount::conflict());
    }
    result
}

/// Returns an error if the given wrapping token is invalid. Clients get this error whether or not
/// they are authorized. The check has its own transaction, because the transaction of the request
/// must read the caller's token first.
async fn check_wrapping_token(active: &Active, routed: &Routed<'_>) -> Result<Option<Error>> {
    let Routed { request, namespace, .. } = routed;
    let given = request.data.get("token").and_then(|token| token.as_str());
    let own = || request.token.as_ref().map_or("", |token| token.expose().as_str());
    let token = given.filter(|token| !token.is_empty()).unwrap_or_else(own);
    let transaction = active.begin();
    let view = namespace.view(&transaction);
    match namespace.access.wrapping.validate(&view, token, active.clock.now()).await {
        Ok(()) => Ok(None),
        Err(error @ Error { code: Code::InvalidRequest | Code::PermissionDenied, .. }) => {
            Ok(Some(error))
        }
        // A storage failure does not mean that the token is invalid.
        Err(error) => Err(error),
    }
}

/// Finds the mount and the endpoint of a request's path.
pub(super) fn route(received: &Received) -> Result<Routed<'_>> {
    let Received { request, withheld_headers, namespace, remote } = received;
    let target = namespace.mounts.resolve(&request.path).map(|(mount, path)| {
        let endpoint = mount.backend.endpoint(path, request.operation);
        Target { mount, path, endpoint }
    });
    // The mounts may have changed since the HTTP layer has decoded the request.
    if request.body.is_some() && target.as_ref().is_some_and(|it| it.endpoint.body.is_none()) {
        let text = "this endpoint takes no binary body; send its parameters as JSON";
        return Err(Error::new(Code::UnsupportedMediaType, text));
    }
    Ok(Routed { request, withheld_headers, namespace, target, remote: remote.as_deref() })
}

/// Looks up the token of a request. The identity is `None` without a valid token, or if the token
/// may not be used in this namespace or from the client's address.
pub(super) async fn identify_client<'r>(
    active: &Active,
    routed: Routed<'r>,
    transaction: &Transaction,
) -> Result<Identified<'r>> {
    let now = active.clock.now();
    let identity = match &routed.request.token {
        Some(token) => {
            // A wrapping token in JWT format contains the actual token.
            let inside = match routed.takes_wrapping_token() {
                true => routed.namespace.access.wrapping.token_in_jwt(token.expose()).await,
                false => None,
            };
            let token = inside.as_ref().unwrap_or(token).expose();
            match namespace_of_token(token).and_then(|id| routed.namespace.home(&id)) {
                // A standby must know all keys on which its answer depends.
                Some(home) if transaction.read_set().is_some() => {
                    let view = home.view(transaction);
                    Box::pin(home.access.tokens.identify_from_storage(&view, token, now)).await?
                }
                Some(home) => {
                    home.access.tokens.identify(&home.view(transaction), token, now).await?
                }
                None => None,
            }
        }
        None => None,
    };
    let address = routed.request.peer.address.ip();
    let identity = identity.filter(|identity| identity.allows(address));
    Ok(Identified { routed, identity, acl: None, now })
}

/// Checks whether the policies of a request's token allow the request.
pub(super) async fn authorize<'r>(
    mut identified: Identified<'r>,
    view: &dyn View,
) -> Result<Decided<'r>> {
    let refuse = |identified, error| Ok(Decided::refused(identified, error));
    if identified.identity.is_none() && !identified.routed.is_open() {
        let error = match identified.routed.request.token {
            Some(_) => Error::invalid_token(),
            None => Error::no_token(),
        };
        return refuse(identified, error);
    }
    let operation = match effective_operation(&identified, view).await {
        Ok(operation) => operation,
        Err(error) if error.is_conflict() => return Err(error),
        Err(error) => return refuse(identified, error),
    };
    let grant = match check_policies(&identified, operation, view).await? {
        Decision::Granted(grant) => grant,
        Decision::Denied => return refuse(identified, Error::denied()),
    };
    match identified.routed.target.take() {
        Some(mut target) => {
            target.endpoint.writes = target.endpoint.writes_of(operation);
            let authorized = Authorized { identified, target, operation, grant };
            Ok(Decided::Allowed(Box::new(authorized)))
        }
        None => {
            let path = &identified.routed.request.path;
            let text = format!("no handler for route \"{path}\". route entry not found.");
            refuse(
                identified,
                Error::new(Code::UnsupportedPath, text).with_reason(Reason::MountNotFound),
            )
        }
    }
}

/// Writes a request's audit entry on the first attempt. If no audit device accepts the entry, the
/// request fails. Later attempts only replace the recorded authorization decision.
pub(super) async fn write_request_entry<'a, 'r>(
    active: &Active,
    audited: &'a mut Option<RequestAudit<'r>>,
    decided: Decided<'r>,
) -> Result<&'a RequestAudit<'r>> {
    match audited {
        Some(audited) => {
            audited.trail.retried();
            audited.decided = decided;
            Ok(audited)
        }
        None => {
            let trail = active.audit.open(&decided.audit_info(), decided.error()).await?;
            Ok(audited.insert(RequestAudit { trail, decided, memo: Memo::default() }))
        }
    }
}

/// Returns the operation that policies check: `Create` instead of `Update` if the backend reports
/// that the target does not exist yet.
async fn effective_operation(identified: &Identified<'_>, view: &dyn View) -> Result<Operation> {
    let requested = identified.routed.request.operation;
    let (Operation::Update, Some(target)) = (requested, &identified.routed.target) else {
        return Ok(requested);
    };
    let mount_view = target.mount.view(view);
    let write = WriteTarget {
        path: target.path,
        data: &identified.routed.request.data,
        request: Some(identified.routed.request),
        caller: identified.caller(),
        view: &mount_view,
    };
    Ok(match target.mount.backend.exists(write).await? {
        Some(false) => Operation::Create,
        Some(true) | None => requested,
    })
}

async fn check_policies(
    identified: &Identified<'_>,
    operation: Operation,
    view: &dyn View,
) -> Result<Decision> {
    let request = identified.routed.request;
    let target = identified.routed.target.as_ref();
    let access = AccessRequest {
        path: &request.path,
        capability: capability(operation),
        // As in Vault, every valid token may ask for help. `authorize` has checked the token.
        auth: if identified.routed.is_help() { PathAuth::None } else { identified.routed.auth() },
        parameters: &request.data,
        endpoint: target.map_or(&Verbatim, |target| &target.endpoint),
        wrap_ttl: request.wrap.map(|wrap| wrap.ttl),
    };
    let identity = identified.identity.as_ref().filter(|_| access.auth != PathAuth::None);
    let Some(identity) = identity else { return Ok(policy::decide(None, &access)) };
    let policies = &identified.namespace().access.policies;
    let acl = match identified.acl.clone() {
        Some(acl) => acl,
        None => policies.acl_of_request(view, identity, identified.now).await?,
    };
    let spellings = target.map(|it| it.spellings(&acl, &request.data)).unwrap_or_default();
    Ok(policy::decide_spellings(Some(&acl), &access, &spellings))
}

/// Writes the response's audit entry. If no audit device accepts the entry, the client gets an
/// error instead of the response.
pub(super) async fn write_response_entry(
    audited: RequestAudit<'_>,
    mut result: Result<Box<Response>>,
    committed: bool,
) -> Result<Box<Response>> {
    let RequestAudit { trail, decided, memo } = audited;
    if let Ok(response) = &mut result {
        let reads = decided.identified().routed.request.operation.reads();
        // A login with a batch token may have no commit.
        response.is_repeatable = reads && !committed && response.auth.is_none();
    }
    let mfa = identity::mfa::user_of_request(&memo);
    let issued = result.as_ref().ok().and_then(|response| response.auth.as_ref());
    let issued_to = issued.map_or("", |auth| auth.display_name.as_str());
    let outcome = AuditedResult { result: result.as_deref(), issued_to, mfa: mfa.as_ref() };
    let closed = trail.close(&decided.audit_info(), &outcome).await;
    match closed {
        Err(error) if committed && result.is_ok() => Err(Error::unconfirmed(
            "the request has taken effect, but its response cannot be audited and is withheld",
            error,
        )),
        // Clients repeat a request after an audit error, although it may have taken effect.
        Err(_) if result.as_ref().is_err_and(|error| error.code == Code::Unconfirmed) => result,
        Err(error) => Err(error),
        Ok(()) => result.map_err(|error| with_storage_cause(decided.identified(), error)),
    }
}

/// Adds the cause of a storage failure, with its path, for a token that may read the server's log.
fn with_storage_cause(identified: &Identified<'_>, mut error: Error) -> Error {
    let is_root = identified.caller().is_some_and(|it| it.is_root() && it.namespace.is_root());
    let is_operator = is_root && identified.routed.remote.is_none();
    if !is_operator || error.code != Code::Internal || error.damaged_key().is_some() {
        return error;
    }

    let cause = error.chain::<barrier::Error>().next();
    if let Some(barrier::Error::Storage(cause)) = cause {
        error.public = format!("{error} ({})", cause.message).into();
    }
    error
}

/// Copies the error of a refused request. The original stays with the audit trail.
fn client_error(error: &Error) -> Error {
    error.without_cause()
}
