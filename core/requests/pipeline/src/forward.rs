//! Requests to a performance secondary whose handler runs on the primary.
//!
//! The pipeline authorizes and audits such a request, and commits the use of its token. Then [`send`]
//! sends it, at most once. The secondary waits for the primary's commit, and issues the token of a
//! login or the wrapping token itself.

use access::RemoteCaller;
use activation::{
    Active, NamespaceState, WriteOrigin,
    performance::{Origin, PrimaryAnswer, PrimaryCall, SentRequest, decode, encode, index},
};
use identity::Change;
use logical::{
    Code, Error, Flag, LoginRecord, Memo, Reason, Reauthorization, Request, Response, Result,
    Warning,
};
use mount::Retries;
use replication::link::CallError;

use crate::{
    execute::deliver,
    placement,
    rerun::Stop,
    role,
    stages::{Authorized, Deferred},
};

const NOT_ARRIVED_WARNING: &str = "The primary has stored the change, but this performance \
    secondary has not received it yet. Reads here may return older data.";

/// The response of the primary to a call that it has carried out.
struct Reply {
    response: Response,
    /// Whether the commits of the call have arrived on this cluster.
    has_arrived: bool,
}

/// Key in the memo of a request. It notes that the primary has not stored the records of the login,
/// so that later attempts skip the slow call.
#[derive(PartialEq)]
struct Unrecorded;

/// Reports whether a request needs no replicated data, so that an operator can always send it.
pub(super) fn is_administration(active: &Active, request: &Request) -> bool {
    let endpoints = active.endpoints();
    request.namespace.is_root()
        && (endpoints.has_flag(&request.path, Flag::BeforeFirstCopy)
            || endpoints.has_flag(&request.path, Flag::OnDrSecondaries))
}

/// Waits until a performance secondary has the data that a request needs.
pub(super) async fn admit(active: &Active, request: &Request) -> Result<()> {
    if is_administration(active, request) {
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

/// Lets the primary run the handler of a request, and returns the response for the client.
pub(super) async fn send(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    deferred: Deferred,
) -> Result<Box<Response>> {
    let routed = &request.identified.routed;
    let namespace = routed.namespace;
    let quota_role = role::for_lease_count(request, &namespace.view(&active.begin())).await?;

    let message = message_for(request);
    let Reply { mut response, has_arrived } = call(active, &message).await?;
    if !has_arrived {
        response.warn(Warning::in_body(NOT_ARRIVED_WARNING));
    }

    // Only a login or a response that must be wrapped needs a commit on this cluster.
    if let Some(login) = &mut response.login {
        login.quota_role = quota_role;
        login.failures_key = deferred.failures_key;
    } else if routed.request.wrap.is_none() {
        return Ok(Box::new(response));
    }

    let headers = std::mem::take(&mut response.headers);
    let mut delivered =
        commit_tokens(active, request, memo, &response).await.map_err(delivery_error)?;

    // The primary's headers also reach a client whose response is wrapped. Its warnings do not.
    delivered.headers.extend(headers);
    Ok(delivered)
}

/// Returns the call that describes a request and its caller to the primary.
fn message_for(request: &Authorized<'_>) -> PrimaryCall {
    let routed = &request.identified.routed;
    let caller = request.identified.caller();
    let origin = Origin {
        caller: caller.map(RemoteCaller::from),
        mount: request.target.mount.record.uuid.clone(),
        local_accessor: named_local_accessor(request),
    };

    let mut sent = SentRequest::new(routed.request, routed.withheld_headers);
    // The primary does not know that the token may have no use left for a confirmation.
    if caller.is_some_and(|caller| caller.num_uses != 0) {
        sent.headers.retain(|(name, _)| name != logical::CAN_CONFIRM_HEADER);
    }
    PrimaryCall::Request(Box::new(sent), Box::new(origin))
}

/// Returns the parameter `mount_accessor`, if it names a local mount of this cluster.
fn named_local_accessor(request: &Authorized<'_>) -> Option<String> {
    let accessor = placement::parameter(request, "mount_accessor")?;
    let mount = request.identified.namespace().mounts.by_accessor(accessor.as_str()?)?;
    mount.record.local.then(|| mount.record.accessor.clone())
}

/// Creates the lease or the token of a response whose handler cannot run again, and wraps it.
pub(super) async fn commit_tokens(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    response: &Response,
) -> Result<Box<Response>> {
    let mut retries = Retries::default();
    loop {
        match try_commit_tokens(active, request, memo, response).await.map_err(Stop::from) {
            Ok(delivered) => return Ok(delivered),
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::Rerun(reason)) => Box::pin(reason.prepare(active, request, memo)).await?,
        }
        retries.back_off().await.ok_or_else(mount::conflict)?;
    }
}

/// Makes one attempt of [`commit_tokens`], in a new transaction.
async fn try_commit_tokens(
    active: &Active,
    request: &Authorized<'_>,
    memo: &Memo,
    response: &Response,
) -> Result<Box<Response>> {
    let namespace = request.identified.namespace();

    // The check of this mark fails if a change set of the primary is applied during the attempt.
    let mark = active.performance.enter().await?;
    let transaction = active.begin();
    let view = namespace.view(&transaction);

    // If the mount was disabled meanwhile, nothing would revoke the new lease or token.
    if !request.target.mount.is_enabled(&view).await? {
        return Err(Error::invalid("the mount was disabled during the request"));
    }

    let delivered = deliver(active, request, &view, memo, Box::new(response.clone())).await;
    active.performance.check(mark)?;
    let delivered = delivered?;

    namespace.admit(&transaction, WriteOrigin::Request).await?;
    active.commit(transaction).await?;
    Ok(delivered)
}

/// Returns the error for a request that the primary has carried out, so that nobody repeats it.
fn delivery_error(error: Error) -> Error {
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
/// The name refers to linking a login to its entity, and not to the replication link.
pub(super) async fn link(
    active: &Active,
    namespace: &NamespaceState,
    change: Change,
) -> Result<()> {
    let message = PrimaryCall::Link(namespace.namespace.uuid.to_string(), change);
    let cause = match call(active, &message).await {
        Ok(Reply { has_arrived: true, .. }) => return Ok(()),
        Ok(Reply { has_arrived: false, .. }) => {
            "the change has not arrived here yet; retry the request".to_owned()
        }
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

/// Lets the primary store the records of a login. Once they have arrived here, returns the error
/// that makes the pipeline repeat the login with the new data.
///
/// Returns `Ok` if the primary is down, because logins must outlast that.
/// The login then relies on the replicated data alone, and a later login stores the records.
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
        Ok(Reply { has_arrived: true, .. }) => Err(Error::needs(Reauthorization)),
        Ok(Reply { has_arrived: false, .. }) => Err(Error::new(
            Code::Unavailable,
            "the user's names have not arrived from the primary yet; retry the request",
        )),
        Err(error) if matches!(error.code, Code::Unavailable | Code::Unconfirmed) => {
            tracing::warn!(%error, "the primary has not recorded the names of a login");
            memo.insert(Unrecorded, ());
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Sends a call to the primary, and waits for its commits.
async fn call(active: &Active, message: &PrimaryCall) -> Result<Reply> {
    let answer = active.links.call(encode(message)?).await.map_err(link_error)?;
    let answer: PrimaryAnswer = decode(&answer).map_err(|error| {
        Error::new(Code::Unconfirmed, format!("the outcome is unknown: {error}"))
    })?;

    match answer.result {
        Ok(response) => {
            let response = response.into();
            let has_arrived = index::wait_for(active, answer.number).await;
            Ok(Reply { response, has_arrived })
        }
        // These codes describe the primary. Passed on unchanged, they would make this cluster rerun
        // or redirect the request.
        Err((Code::Standby | Code::Sealed | Code::Conflict, text)) => {
            let text = format!("the primary cannot take the request now; retry it: {text}");
            Err(Error::new(Code::Unavailable, text))
        }
        Err((code, text)) => {
            let reason = Reason::of_message(answer.reason.as_deref(), &text);
            Err(Error { reason, line: answer.line, ..Error::new(code, text) })
        }
    }
}

/// Returns the error for a call that has no answer.
fn link_error(error: CallError) -> Error {
    match error {
        CallError::NotSent(cause) => Error::new(
            Code::Unavailable,
            format!("only the primary can change shared data, and nothing was changed: {cause}"),
        ),
        CallError::UnknownOutcome(text) => Error::new(Code::Unconfirmed, text),
    }
}
