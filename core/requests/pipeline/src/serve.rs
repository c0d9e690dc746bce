//! The request pipeline of an active node. [`serve_from`] and [`attempt`] list its stages in order.
//!
//! Each attempt runs in one transaction, which it either commits or discards. [`Rerun`] lists the
//! reasons for another attempt. An audited request gets exactly one request entry and one response
//! entry, however many attempts it takes.
//!
//! Steps that few requests need are boxed. A future is as large as its largest step, and the future
//! of each request is copied and wiped. The response is boxed too, because each step moves it.

use std::{pin::pin, time::Instant};

use access::Use;
use activation::Active;
use audit::{AuditedResult, ImpliedOperation};
use logical::{
    Code, Error, Memo, Operation, Reason, Request, Response, Result, View, WriteTarget, budget,
    unless_abandoned,
};
use mount::{ATTEMPTS_MAX, Retries};
use policy::{AccessRequest, Decision, PathAuth, Verbatim};

use crate::{
    commit::{commit, count_use},
    complete::complete,
    damage,
    execute::execute,
    external, headers,
    locate::locate,
    replica::Replica,
    rerun::{Plan, Rerun, Stop},
    space::Space,
    stages::{
        Answer, Authorized, Committed, Completed, Decided, Identified, Impact, Received, Remote,
        RequestState, Routed, Target, capability,
    },
};

/// Runs a request through the pipeline and returns the response.
pub fn serve(active: &Active, request: Request) -> impl Future<Output = Result<Box<Response>>> {
    serve_from(active, request, None)
}

/// Runs a request of a client, or one that a performance secondary has forwarded.
#[expect(clippy::manual_async_fn, reason = "an async function stores its arguments twice")]
pub(super) fn serve_from(
    active: &Active,
    mut request: Request,
    remote: Option<Box<Remote>>,
) -> impl Future<Output = Result<Box<Response>>> {
    async move {
        let received = match locate(active, &mut request).await {
            Ok(namespace) => Received { remote, ..headers::withhold(namespace, request) },
            Err(error) => return Box::pin(active.if_still_active(Err(error))).await,
        };
        if received.request.operation.writes() && received.request.path.ends_with('/') {
            return Err(Error::invalid("cannot write to a path ending in '/'"));
        }

        let _in_flight = active.metrics.begin();
        // Policies, audit devices and the engine each process all data of the request.
        budget::spend(budget::of_data(&received.request.data)).await;
        let format_before = active.format.get();

        // The first attempt that reaches `write_request_entry` opens the audit trail. From then on,
        // each result must reach `write_response_entry`.
        let mut audited = None;
        let plan = Plan::default();
        let committed = match attempt(active, &received, &mut audited, &plan).await {
            Ok(committed) => Ok(committed),
            Err(Stop::Failed(error)) => Err(error),
            Err(Stop::Rerun(reason)) => {
                Box::pin(rerun(active, &received, &mut audited, plan, reason)).await
            }
        };

        let completed = complete(active, audited.as_ref(), committed, format_before).await;
        match audited {
            Some(audited) => write_response_entry(audited, completed).await,
            None => completed.map(|completed| completed.response),
        }
    }
}

/// Runs the stages from `route` to `commit` once, in one transaction.
async fn attempt<'r>(
    active: &Active,
    received: &'r Received,
    audited: &mut Option<RequestState<'r>>,
    plan: &Plan,
) -> Result<Committed, Stop> {
    let replica = Replica(active);
    // On a performance secondary, the attempt repeats if the primary's changes interrupt it.
    let data_version = replica.enter(&received.request).await?;

    let mut routed = route(received)?;
    let invalid = check_without_caller(active, &mut routed).await?;

    let start = Instant::now();
    let transaction = active.begin();
    let view = routed.namespace.view(&transaction);
    let reads = routed.request.operation.reads();
    let identified = unless_abandoned(reads, pin!(replica.identify(routed, &transaction))).await?;

    // A request that the policies deny uses its token too, and is audited and committed as usual.
    let (used, decided) = match early_refusal(active, &identified, invalid) {
        Some(error) => (Use::NotCounted, Decided::refused_early(identified, error)),
        None => (count_use(&identified, &transaction).await?, authorize(identified, &view).await?),
    };
    active.metrics.checked_token(start);

    let audited = write_request_entry(active, audited, decided).await?;

    let executed = execute(active, audited, &transaction, &view, plan).await;
    // Each attempt takes its implied operations, so that a later one does not audit discarded ones.
    let implied = ImpliedOperation::take_all(&audited.memo);
    if let Some(version) = data_version {
        active.performance.check(version)?;
    }
    let answer = match executed {
        Ok(answer) => Ok(answer),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Rerun(reason)) => {
            plan.turn.note(&transaction);
            // The turn locks the storage keys on which this request has conflicted. An early write
            // keeps these locks. All other work releases them, because an identity change would
            // otherwise wait for the locks of its own request.
            if !matches!(reason, Rerun::WriteEarly(_)) {
                plan.turn.release();
            }
            return Err(Stop::Rerun(reason));
        }
    };

    let impact = commit(active, audited, transaction, &answer, used, implied, plan).await?;

    if matches!(&answer, Ok(Answer::Response(response)) if response.auth.is_some()) {
        active.metrics.logged_in(start);
    }
    Ok(Committed { answer, impact })
}

/// Runs the second and later attempts, in turns with other requests that change the same records.
async fn rerun<'r>(
    active: &Active,
    received: &'r Received,
    audited: &mut Option<RequestState<'r>>,
    mut plan: Plan,
    mut reason: Rerun,
) -> Result<Committed> {
    let mut retries = Retries::default();
    loop {
        match (reason, &*audited) {
            (Rerun::Forward(deferred), _) => plan.deferred = Some(deferred),
            (Rerun::StorageFull, _) => plan.space = Space::Full,
            (work, Some(RequestState { decided: Decided::Allowed(request), memo, .. })) => {
                plan.turn.run(Box::pin(work.prepare(active, request, memo))).await?;
            }
            // No handler has run, so the reason is a conflict.
            _ => {}
        }

        let Some(tried) = retries.back_off().await else { break };
        plan.turn.wait(active, tried).await?;

        reason = match plan.turn.run(Box::pin(attempt(active, received, audited, &plan))).await {
            Ok(committed) => return Ok(committed),
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::Rerun(reason)) => reason,
        };
    }

    let why = format!(
        "the request conflicted with concurrent requests {ATTEMPTS_MAX} times; retry the request"
    );
    Err(Error::unavailable(why, "too many storage transaction conflicts"))
}

/// Runs the checks that do not depend on the caller: the plugin must run, and a wrapping token must
/// be valid. Returns the error with which the request is refused. An `Err` is a failure of the
/// check itself.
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
    if let Some(error) = invalid {
        return Some(external::conceal(identified, error));
    }

    Replica(active)
        .refusal(identified)
        .or_else(|| damage::refusal(active, identified))
        .or_else(|| headers::preview_refusal(identified))
}

/// Returns an error if the given wrapping token is invalid. Clients get this error whether or not
/// they are authorized. The check has its own transaction, because the transaction of the request
/// must read the caller's token first.
async fn check_wrapping_token(active: &Active, routed: &Routed<'_>) -> Result<Option<Error>> {
    let Routed { request, namespace, .. } = routed;
    let token = match request.data.get("token").and_then(|token| token.as_str()) {
        Some(given) if !given.is_empty() => given,
        Some(_) | None => request.token.as_ref().map_or("", |own| own.expose().as_str()),
    };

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

/// Checks whether the policies of a request's token allow the request.
pub(super) async fn authorize<'r>(
    mut identified: Identified<'r>,
    view: &dyn View,
) -> Result<Decided<'r>> {
    if identified.identity.is_none() && !identified.routed.is_open() {
        let error = match identified.routed.request.token {
            Some(_) => Error::invalid_token(),
            None => Error::no_token(),
        };
        return Ok(Decided::refused(identified, error));
    }

    let operation = match effective_operation(&identified, view).await {
        Ok(operation) => operation,
        Err(error) if error.is_conflict() => return Err(error),
        Err(error) => return Ok(Decided::refused(identified, error)),
    };
    let grant = match check_policies(&identified, operation, view).await? {
        Decision::Granted(grant) => grant,
        Decision::Denied => return Ok(Decided::refused(identified, Error::denied())),
    };

    let Some(mut target) = identified.routed.target.take() else {
        let error = no_route(&identified.routed.request.path);
        return Ok(Decided::refused(identified, error));
    };
    target.endpoint.writes = target.endpoint.writes_of(operation);
    Ok(Decided::Allowed(Box::new(Authorized { identified, target, operation, grant })))
}

/// Returns the error for a path that no mount handles.
fn no_route(path: &str) -> Error {
    let text = format!("no handler for route \"{path}\". route entry not found.");
    Error::new(Code::UnsupportedPath, text).with_reason(Reason::MountNotFound)
}

/// Writes a request's audit entry on the first attempt. If no audit device accepts the entry, the
/// request fails. Later attempts only replace the recorded authorization decision.
pub(super) async fn write_request_entry<'a, 'r>(
    active: &Active,
    audited: &'a mut Option<RequestState<'r>>,
    decided: Decided<'r>,
) -> Result<&'a RequestState<'r>> {
    match audited {
        Some(audited) => {
            audited.trail.retried();
            audited.decided = decided;
            Ok(audited)
        }
        None => {
            let trail = active.audit.open(&decided.audit_info(), decided.error()).await?;
            Ok(audited.insert(RequestState { trail, decided, memo: Memo::default() }))
        }
    }
}

/// Returns the operation that policies check: `Create` instead of `Update` if the backend reports
/// that the target does not exist yet.
async fn effective_operation(identified: &Identified<'_>, view: &dyn View) -> Result<Operation> {
    let requested = identified.routed.request.operation;
    if requested != Operation::Update {
        return Ok(requested);
    }
    let Some(target) = &identified.routed.target else { return Ok(requested) };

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

/// Returns the decision of the caller's policies about all spellings of the request's path.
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

    let identity = match &identified.identity {
        Some(identity) if access.auth != PathAuth::None => identity,
        Some(_) | None => return Ok(policy::decide(None, &access)),
    };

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
    audited: RequestState<'_>,
    completed: Result<Completed>,
) -> Result<Box<Response>> {
    let RequestState { trail, decided, memo } = audited;
    let has_changed = completed.as_ref().is_ok_and(|it| it.impact == Impact::Changed);
    let mut result = completed.map(|completed| completed.response);
    if let Ok(response) = &mut result {
        let reads = decided.identified().routed.request.operation.reads();
        // A login with a batch token may have no commit.
        response.is_repeatable = reads && !has_changed && response.auth.is_none();
    }

    let mfa = identity::mfa::user_of_request(&memo);
    let issued = result.as_ref().ok().and_then(|response| response.auth.as_ref());
    let issued_to = issued.map_or("", |auth| auth.display_name.as_str());
    let outcome = AuditedResult { result: result.as_deref(), issued_to, mfa: mfa.as_ref() };
    let closed = trail.close(&decided.audit_info(), &outcome).await;

    match closed {
        Err(error) if has_changed => Err(Error::unconfirmed(
            "the request has taken effect, but its response cannot be audited and is withheld",
            error,
        )),
        // The request may have taken effect, so it keeps its error. Clients would retry an audit error.
        Err(_) if result.as_ref().is_err_and(|error| error.code == Code::Unconfirmed) => result,
        Err(error) => Err(error),
        Ok(()) => result.map_err(|error| with_storage_cause(decided.identified(), error)),
    }
}

/// Adds the cause of a storage failure, with its path, for a token that may read the server's log.
fn with_storage_cause(identified: &Identified<'_>, mut error: Error) -> Error {
    let is_operator = identified.is_root_of_root_namespace() && identified.routed.remote.is_none();
    if !is_operator || error.code != Code::Internal || error.damaged_key().is_some() {
        return error;
    }

    let cause = error.chain::<barrier::Error>().next();
    if let Some(barrier::Error::Storage(cause)) = cause {
        error.public = format!("{error} ({})", cause.message).into();
    }
    error
}
