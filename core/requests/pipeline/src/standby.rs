//! The request pipeline of a standby. It runs a request first, and validates the answer afterwards
//! (see [`read_state`](activation::read_state)).
//!
//! A standby answers only requests that succeed without a write. It forwards all others, so every
//! refusal and every error comes from the active node.

use std::{pin::pin, sync::Arc, time::Instant};

use activation::{
    NamespaceState,
    read_state::{Confirmation, Conflict, ReadState, Reads},
};
use barrier::ReadSet;
use logical::{Request, Response, Writes, budget, unless_abandoned};
use quota::Kind;

use crate::{
    complete::for_client,
    damage,
    execute::handle,
    headers,
    locate::{counted_path, locate},
    replica::Replica,
    role,
    serve::{authorize, route, write_request_entry, write_response_entry},
    stages::{Authorized, Completed, Decided, Identified, Impact, Received, RequestState, Routed},
};

mod paths;

/// Number of attempts of a request before it is forwarded. A commit can cause two conflicts: one
/// while it runs, and one when it has finished.
const ATTEMPTS_MAX: u32 = 3;

/// The reason why a standby leaves a request to the active node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Forward {
    /// The request writes, or needs something that only the active node has.
    Endpoint,
    /// The request was refused, or has failed.
    Refused,
    /// A rate limit applies, which only the active node counts. This reason also stands for a
    /// request that a damaged rate limit or mount record may concern.
    RateLimit,
    /// The active node has changed what the request has read.
    Conflict,
    /// No audit device accepts entries.
    Audit,
    /// The standby has no state to read from, or the active node has not answered.
    Unavailable,
}

impl Forward {
    /// Returns the label of this reason in the metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Endpoint => "endpoint",
            Self::Refused => "refused",
            Self::RateLimit => "rate_limit",
            Self::Conflict => "conflict",
            Self::Audit => "audit",
            Self::Unavailable => "unavailable",
        }
    }
}

/// Only the active node returns errors to clients.
impl From<logical::Error> for Forward {
    fn from(_: logical::Error) -> Self {
        Self::Refused
    }
}

/// The positions of this standby when a request and its current attempt began. A *position* is the
/// number of the last commit up to which the standby has dropped all stale values.
#[derive(Clone, Copy)]
struct Positions {
    request_start: u64,
    attempt_start: u64,
}

/// Answers a request, or returns why the active node must do it. The request then has had no effect.
pub async fn serve(state: &ReadState, mut request: Request) -> Result<Response, Forward> {
    let active = &state.active;
    let start = state.position().ok_or(Forward::Unavailable)?;
    if !paths::allows_request(&request, active.roles) || !active.performance.has_data() {
        return Err(Forward::Endpoint);
    }
    // Test entries find out when a device works again, so that a broken one delays no request.
    if !active.audit.accepts_entries() {
        return Err(Forward::Audit);
    }

    let namespace = locate(active, &mut request).await?;
    if (namespace.quotas.all.has_any(Kind::RateLimit) && has_rate_limit(&namespace, &request))
        || damage::may_concern(&namespace, &request.path)
    {
        return Err(Forward::RateLimit);
    }
    let received = headers::withhold(namespace, request);
    route_read(&received)?;

    let _in_flight = active.metrics.begin();
    budget::spend(budget::of_data(&received.request.data)).await;
    let mut audited = None;
    let result = run_with_retries(state, &received, start, &mut audited).await;

    let Some(audited) = audited else { return result.map(|response| *response) };
    match result {
        Ok(response) => {
            let completed = Completed { response, impact: Impact::Unchanged };
            let closed = write_response_entry(audited, Ok(completed)).await;
            closed.map(|response| *response).map_err(|_| Forward::Audit)
        }
        Err(reason) => {
            audited.trail.close_as_forwarded().await;
            Err(reason)
        }
    }
}

/// Runs a request until the active node confirms that its answer is current. `request_start` is the
/// position of this standby at the start of the request.
async fn run_with_retries<'r>(
    state: &ReadState,
    received: &'r Received,
    request_start: u64,
    audited: &mut Option<RequestState<'r>>,
) -> Result<Box<Response>, Forward> {
    let active = &state.active;
    let began = Instant::now();
    let mut positions = Positions { request_start, attempt_start: request_start };

    for tried in 1..=ATTEMPTS_MAX {
        let routed = route_read(received)?;

        let start = Instant::now();
        let keys = Arc::new(ReadSet::default());
        let transaction = active.begin().recording(Arc::clone(&keys));
        let view = routed.namespace.view(&transaction);
        let may_cancel = true;
        let identified =
            unless_abandoned(may_cancel, pin!(Replica(active).identify(routed, &transaction)))
                .await?;
        check_token(&identified)?;

        let decided = authorize(identified, &view).await?;
        check_decision(&decided)?;
        active.metrics.checked_token(start);

        let entry = write_request_entry(active, audited, decided).await;
        let RequestState { decided, memo, .. } = entry.map_err(|_| Forward::Audit)?;
        let Decided::Allowed(allowed) = decided else { return Err(Forward::Refused) };

        let handled =
            unless_abandoned(allowed.only_reads(), pin!(handle(active, allowed, &view, memo)))
                .await;
        let mut response = handled.map_err(|_| Forward::Refused)?;
        if transaction.has_writes() || needs_active_node(&response) {
            return Err(Forward::Endpoint);
        }
        for_client(allowed, &mut response)?;

        let confirmation = state.confirmation().await.ok_or(Forward::Unavailable)?;
        let identity = allowed.identified.identity.as_ref();
        match find_conflict(state, allowed, positions, &keys, &confirmation) {
            // The clock of this node may be behind, so the token must also be valid at the time of
            // the active node.
            None if identity.is_some_and(|it| !it.is_live(confirmation.now)) => {
                return Err(Forward::Refused);
            }
            None => {
                // Without writes, this only runs the callbacks, which may rely on what was read.
                transaction.commit().await.map_err(|_| Forward::Refused)?;
                return Ok(response);
            }
            Some(Conflict::Attempt) if tried < ATTEMPTS_MAX => {
                // A waiting request must not keep the values that it has read in memory.
                drop(response);
                drop(view);
                drop(transaction);

                let position = state.catch_up(confirmation.number, began).await;
                positions.attempt_start = position.ok_or(Forward::Conflict)?;
            }
            // No attempt is left, or something has changed that all attempts share, such as the
            // settings of the mount.
            Some(Conflict::Attempt | Conflict::Request) => break,
        }
    }
    Err(Forward::Conflict)
}

/// Checks that a standby may accept the token of a request.
fn check_token(identified: &Identified<'_>) -> Result<(), Forward> {
    match &identified.identity {
        // Counting a use of the token is a write.
        Some(identity) if identity.entry.num_uses != 0 => Err(Forward::Endpoint),
        // Also where no token is needed, only the active node decides that one has expired.
        None if identified.routed.request.token.is_some() => Err(Forward::Refused),
        Some(_) | None => Ok(()),
    }
}

/// Checks that the policies allow a request, and that its operation writes nothing.
fn check_decision(decided: &Decided<'_>) -> Result<(), Forward> {
    match decided {
        Decided::Allowed(allowed) if allowed.target.endpoint.writes == Writes::Nothing => Ok(()),
        // The request would create its target.
        Decided::Allowed(_) => Err(Forward::Endpoint),
        Decided::Refused(_) => Err(Forward::Refused),
    }
}

/// Returns the conflict, if the commits in the active node's `confirmation` have changed what the
/// request has read. `keys` are the storage keys that its attempt has read.
fn find_conflict(
    state: &ReadState,
    request: &Authorized<'_>,
    positions: Positions,
    keys: &ReadSet,
    confirmation: &Confirmation,
) -> Option<Conflict> {
    let identity = request.identified.identity.as_ref();
    // The server's own backends can show the entities of other tokens.
    let is_builtin = request.target.mount.builtin;

    let reads = Reads {
        request_start: positions.request_start,
        attempt_start: positions.attempt_start,
        keys,
        uses_entity: &|id: &str| is_builtin || identity.is_some_and(|it| it.has_entity(id)),
    };
    state.conflict(&reads, confirmation)
}

/// Finds the endpoint of a request, if a standby may call it.
fn route_read(received: &Received) -> Result<Routed<'_>, Forward> {
    let routed = route(received)?;
    match &routed.target {
        Some(target) if paths::allows_target(target) => Ok(routed),
        Some(_) => Err(Forward::Endpoint),
        None => Err(Forward::Refused),
    }
}

/// Reports whether the active node may count a request against a rate limit.
fn has_rate_limit(namespace: &NamespaceState, request: &Request) -> bool {
    let path = &*counted_path(&request.path, request.operation.lists());
    let quotas = &namespace.quotas.all;
    if quotas.config().exempts(&namespace.namespace.path, path) {
        return false;
    }

    role::matters(namespace, Kind::RateLimit, path)
        || namespace.quotas.at(path, "", |place| quotas.find(Kind::RateLimit, place).is_some())
}

/// Reports whether a response has a lease or a token, or asks something of the node.
fn needs_active_node(response: &Response) -> bool {
    !response.lease_id.is_empty()
        || response.auth.is_some()
        || response.then.is_some()
        || response.awaited_intent.is_some()
}
