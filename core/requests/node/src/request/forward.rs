//! Requests to a performance secondary whose handler runs on the primary.
//!
//! The pipeline authorizes and audits such a request, and commits the use of its token. Then [`run`]
//! sends it, at most once. The secondary waits for the primary's commit, and issues the token of a
//! login or the wrapping token itself.

use access::RemoteCaller;
use identity::Change;
use logical::{
    Code, Error, Flag, LoginRecord, Memo, Reason, Request, Response, Result, Warning, Writes,
};
use replication::link::CallError;

use crate::{
    active::{ATTEMPTS_MAX, Active, back_off, namespaces::NamespaceState},
    performance::{
        index,
        messages::{Origin, PrimaryAnswer, PrimaryCall, SentRequest, decode, encode},
    },
    request::{
        execute::deliver,
        identity_change::commit_requested,
        notices,
        pipeline::RequestAudit,
        placement::{self, Placement},
        role,
        stages::{Authorized, Decided},
    },
};

const LATE: &str = "The primary has stored the change, but this performance secondary has not \
                    received it yet. Reads here may return older data.";

/// Key in the memo of a request that the primary must handle. Its value is the key of the failed
/// logins that this cluster has counted for the user.
#[derive(PartialEq)]
struct Pending;

/// Key in the memo of a login whose records the primary has not taken.
#[derive(PartialEq)]
struct Unrecorded;

/// Reports whether a request needs no replicated data, so that an operator can always send it.
pub(super) fn is_administration(request: &Request) -> bool {
    let has = |flag| sys::has_flag(&request.path, flag);
    request.namespace.is_root() && (has(Flag::BeforeFirstCopy) || has(Flag::OnDrSecondaries))
}

/// Waits until a performance secondary has the data that a request needs.
pub(super) async fn admit(active: &Active, request: &Request) -> Result<()> {
    if is_administration(request) {
        return Ok(());
    }
    if !active.performance.has_data() {
        let text = "this performance secondary has not finished the first copy of its primary; \
                    retry later, \"strongroom operator replication status\" shows the progress";
        return Err(Error::new(Code::Unavailable, text));
    }
    index::require(active, request).await?;
    active.performance.enter().await.map(drop)
}

/// Reports whether the handler must not run on this secondary, and leaves the request to [`run`] then.
pub(super) fn defers(active: &Active, request: &Authorized<'_>, memo: &Memo) -> bool {
    if placement::of(active, request) == Placement::Primary && !is_pending(memo) {
        memo.insert(Pending, None::<String>);
    }
    is_pending(memo)
}

/// Checks the result of a handler that may write shared or local data, and has `written` one of them.
/// Fails with a conflict, which discards the writes, if the primary must handle the request.
pub(super) fn check_handled(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    written: Option<Writes>,
    response: &Response,
) -> Result<()> {
    // The object of a deletion that has found nothing may not have arrived yet.
    let is_idle = written.is_none() && response.login.is_none() && response.refusal.is_none();
    if placement::of(active, request) == Placement::Undecided
        && (is_idle || written == Some(Writes::Shared))
    {
        memo.insert(Pending, response.login.as_ref().and_then(|it| it.failures_key.clone()));
        return Err(mount::conflict());
    }
    Ok(())
}

fn is_pending(memo: &Memo) -> bool {
    memo.get::<_, Option<String>>(&Pending).is_some()
}

/// Completes a request whose last attempt has succeeded: sends it to the primary if its handler has
/// not run, and gives the response to a write its index.
pub(super) async fn complete(
    active: &Active,
    audited: Option<&RequestAudit<'_>>,
    mut result: Result<Response>,
    committed: &mut bool,
) -> Result<Response> {
    if let Some(RequestAudit { decided: Decided::Allowed(request), memo, .. }) = audited
        && is_pending(memo)
    {
        (result, *committed) = (run(active, request, memo).await, true);
    }
    if let Some(RequestAudit { decided: Decided::Allowed(request), .. }) = audited
        && let Ok(response) = &mut result
    {
        notices::warn_of_other_clusters(request, response);
    }
    if let (Ok(response), true) = (&mut result, *committed) {
        index::add(active, response).await;
    }
    result
}

/// Lets the primary run the handler of a request, and returns the response for the client.
async fn run(active: &Active, request: &Authorized<'_>, memo: &Memo) -> Result<Response> {
    let (routed, namespace) = (&request.identified.routed, request.identified.namespace());
    let quota_role = role::for_lease_count(request, &namespace.view(&active.begin())).await?;
    let accessor = placement::parameter(request, "mount_accessor");
    let named = accessor.and_then(|it| namespace.mounts.by_accessor(it.as_str()?));
    let origin = Origin {
        caller: request.identified.caller().map(RemoteCaller::from),
        mount: request.target.mount.record.uuid.clone(),
        local_accessor: named.filter(|it| it.record.local).map(|it| it.record.accessor.clone()),
    };
    let mut sent = SentRequest::new(routed.request, routed.withheld_headers);
    // The primary does not know that the token may have no use left for a confirmation.
    if request.identified.caller().is_some_and(|it| it.num_uses != 0) {
        sent.headers.retain(|(name, _)| name != logical::CAN_CONFIRM_HEADER);
    }
    let message = PrimaryCall::Request(Box::new(sent), Box::new(origin));
    let (mut response, has_arrived) = call(active, &message).await?;
    if !has_arrived {
        response.warn(Warning::in_body(LATE));
    }
    if let Some(login) = &mut response.login {
        login.quota_role = quota_role;
        login.failures_key = memo.get::<_, Option<String>>(&Pending).flatten();
    } else if routed.request.wrap.is_none() {
        if let Some(tokens) = super::live_tokens::declared(request) {
            let transaction = active.begin();
            let view = namespace.view(&transaction);
            Box::pin(super::live_tokens::warn(tokens, request, &view, &mut response)).await;
        }
        return Ok(response);
    }
    let headers = std::mem::take(&mut response.headers);
    let mut delivered =
        commit_tokens(active, request, memo, &response).await.map_err(undelivered)?;
    delivered.headers.extend(headers);
    Ok(delivered)
}

/// Creates the lease or the token of a response whose handler cannot run again, and wraps it.
pub(super) async fn commit_tokens(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    response: &Response,
) -> Result<Response> {
    let namespace = request.identified.namespace();
    for tried in 0..ATTEMPTS_MAX {
        let attempt = async {
            let (mark, transaction) = (active.performance.enter().await?, active.begin());
            let view = namespace.view(&transaction);
            // Nothing would revoke the lease or the token.
            if !request.target.mount.is_enabled(&view).await? {
                return Err(Error::invalid("the mount was disabled during the request"));
            }
            let delivered = deliver(active, request, &view, memo, Box::new(response.clone())).await;
            active.performance.check(mark)?;
            let delivered = delivered?;
            namespace.admit(&transaction, true).await?;
            active.commit(transaction).await.map(|()| *delivered)
        };
        match attempt.await {
            Err(error) if error.is_conflict() => {
                commit_requested(active, namespace, memo).await?;
                active.count_leases_for(&error).await?;
                back_off(tried).await;
            }
            result => return result,
        }
    }
    Err(mount::conflict())
}

/// Returns the error for a request that the primary has carried out, so that nobody repeats it.
fn undelivered(error: Error) -> Error {
    if matches!(error.code, Code::PermissionDenied | Code::InvalidRequest) {
        return error;
    }
    let text = format!(
        "the primary has carried out the request, but this performance secondary cannot issue its \
         token: {error}"
    );
    Error::unconfirmed(text, error.with_cause())
}

/// Lets the primary create or update the entity of a login, and waits until the change has arrived.
pub(super) async fn link(
    active: &Active,
    namespace: &NamespaceState,
    change: Change,
) -> Result<()> {
    let message = PrimaryCall::Link(namespace.namespace.uuid.to_string(), change);
    let cause = match call(active, &message).await {
        Ok((_, true)) => return Ok(()),
        Ok((_, false)) => "the change has not arrived here yet; retry the request".to_owned(),
        // The change is idempotent, so the client may always repeat it.
        Err(error) if matches!(error.code, Code::Unavailable | Code::Unconfirmed) => {
            error.to_string()
        }
        Err(error) => return Err(error),
    };
    let text = format!(
        "the user's entity is new, its groups or metadata have changed, or the login has an MFA \
         code: {cause}"
    );
    Err(Error::new(Code::Unavailable, text))
}

/// Lets the primary store the records of a login, and repeats the login with the resulting data.
///
/// Logins must outlast a primary that is down or has an older release. They then rely on the
/// replicated data alone, and a later login stores the records.
pub(super) async fn login_records(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    records: &[LoginRecord],
) -> Result<()> {
    if memo.get::<_, ()>(&Unrecorded).is_some() {
        return Ok(());
    }

    let message = PrimaryCall::LoginRecords {
        namespace: request.identified.namespace().namespace.uuid.to_string(),
        accessor: request.target.mount.record.accessor.clone(),
        records: records.to_vec(),
    };
    match call(active, &message).await {
        Ok((_, true)) => Err(mount::conflict()),
        Ok((_, false)) => Err(Error::new(
            Code::Unavailable,
            "the user's names have not arrived from the primary yet; retry the request",
        )),
        // `Upstream` is the answer of a release that does not know the call.
        Err(error)
            if matches!(error.code, Code::Unavailable | Code::Unconfirmed | Code::Upstream) =>
        {
            tracing::warn!(%error, "the primary has not recorded the names of a login");
            memo.insert(Unrecorded, ());
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Sends a call to the primary. Also reports whether its commits have arrived on this cluster.
async fn call(active: &Active, message: &PrimaryCall) -> Result<(Response, bool)> {
    let answer = active.links.call(encode(message)?).await.map_err(|error| match error {
        CallError::NotSent(cause) => Error::new(
            Code::Unavailable,
            format!("only the primary can change shared data, and nothing was changed: {cause}"),
        ),
        CallError::UnknownOutcome(text) => Error::new(Code::Unconfirmed, text),
    })?;
    let answer: PrimaryAnswer = decode(&answer).map_err(|error| {
        Error::new(Code::Unconfirmed, format!("the outcome is unknown: {error}"))
    })?;
    match answer.result {
        Ok(response) => Ok((response.into(), index::wait_for(active, answer.number).await)),
        // These codes describe the primary. They must not make this cluster repeat or redirect.
        Err((Code::Standby | Code::Sealed | Code::Conflict, text)) => {
            let text = format!("the primary cannot take the request now; retry it: {text}");
            Err(Error::new(Code::Unavailable, text))
        }
        Err((code, text)) => {
            let reason = Reason::of_message(answer.reason.as_deref(), &text);
            Err(Error::new(code, text).with_reason(reason))
        }
    }
}
