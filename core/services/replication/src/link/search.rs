//! The search for the primary's active node among its addresses.
//!
//! Each address is tried again after its own pause, so one that never answers delays no other.

use std::{sync::Arc, time::Duration};

use backoff::Backoff;
use cluster::{ConnectError, Stream, link::LinkReply};
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::time::sleep;

use crate::link::{
    Identity, Kind,
    addresses::{host_port, printable, usable},
    messages::{self, Greeting, PROTOCOL, Primary, Reply},
    records::{LinkSecret, Records, Side},
};

/// Time limit for one connection, until the reply to its greeting.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(10);
/// Pause after the first failure at an address. It doubles with each further failure.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Longest pause of a search for which requests of clients wait.
const RELAY_PAUSE_MAX: Duration = Duration::from_millis(50);
/// Maximum number of addresses in one search, with those that other nodes name.
const CANDIDATES_MAX: usize = 256;

/// An active node of a primary that has proved the secret.
pub(super) struct Found {
    pub(super) address: String,
    pub(super) secret: LinkSecret,
    pub(super) primary: Primary,
    pub(super) stream: Box<Stream>,
}

/// Why an address has not led to the primary. Later variants tell an operator more.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Cause {
    Unreachable,
    /// A node has answered, but it is not the active node of a primary.
    NotActive,
    UnknownLink,
    /// The cluster cannot be the primary of this one until an operator acts.
    Refused,
    TokenUsed,
}

/// A failed attempt, with its sentence for operators.
#[derive(Clone)]
pub(super) struct Miss {
    pub(super) cause: Cause,
    pub(super) problem: String,
    /// Addresses that a node with the secret has recommended.
    hints: Vec<String>,
}

struct Candidate {
    address: String,
    secret: LinkSecret,
    pause: Duration,
    backoff: Backoff,
    last: Option<Miss>,
}

/// The primaries that a search refuses.
#[derive(Clone, Copy, Default)]
pub(super) struct Demands {
    pub(super) epoch_min: u64,
    pub(super) refuses_demoted: bool,
}

/// A running search.
pub(super) struct Search {
    greeting: Arc<Greeting>,
    demands: Demands,
    candidates: Vec<Candidate>,
    attempts: FuturesUnordered<BoxFuture<'static, (usize, Result<Found, Miss>)>>,
}

impl Search {
    /// Creates a search without addresses.
    pub(super) fn new(greeting: Greeting, demands: Demands) -> Self {
        let (candidates, attempts) = (Vec::new(), FuturesUnordered::new());
        Self { greeting: Arc::new(greeting), demands, candidates, attempts }
    }

    /// Creates the search of a secondary for its primary. `relays` chooses a connection for the
    /// requests of clients.
    pub(super) fn for_primary(identity: Identity, records: &Records, relays: bool) -> Self {
        let (kind, own) = (records.kind, &records.own);
        let epoch = if own.accepts_any_epoch { 0 } else { own.epoch };
        let is_demoted = own.side == Side::Demoted;
        let greeting = Greeting { relays, ..Greeting::new(identity, kind, &own.id, epoch) };
        let epoch_min = epoch.saturating_add(u64::from(is_demoted));
        let mut search = Self::new(greeting, Demands { epoch_min, refuses_demoted: is_demoted });
        if !is_demoted || kind == Kind::Dr {
            search.add(&own.primary_addresses(), &own.secret);
        }
        // Only a demoted primary looks among the other clusters. A secondary that did so would
        // follow a cluster that was promoted for a drill.
        let is_wanted =
            |id: &String| is_demoted && own.successor.as_ref().is_none_or(|it| it == id);
        for (_, member) in records.registered().filter(|(id, _)| is_wanted(id)) {
            let secret = if kind == Kind::Dr { &own.secret } else { &member.secret };
            search.add(if own.given.is_empty() { &member.addresses } else { &own.given }, secret);
        }
        search
    }

    pub(super) fn add(&mut self, addresses: &[String], secret: &LinkSecret) {
        for address in addresses {
            let is_same = |known: &Candidate| known.address == *address && known.secret == *secret;
            if self.candidates.len() < CANDIDATES_MAX && !self.candidates.iter().any(is_same) {
                let (address, secret, pause) = (address.clone(), secret.clone(), Duration::ZERO);
                let pause_max = if self.greeting.relays { RELAY_PAUSE_MAX } else { PAUSE_MAX };
                let backoff = Backoff::new(PAUSE_MIN, pause_max);
                self.candidates.push(Candidate { address, secret, pause, backoff, last: None });
                self.start(self.candidates.len() - 1);
            }
        }
    }

    /// Waits for the primary, or for a failed attempt. Returns the most telling failure once all
    /// addresses have failed. A further call continues the search.
    pub(super) async fn next(&mut self) -> Result<Found, Miss> {
        while let Some((index, result)) = self.attempts.next().await {
            let miss = match result {
                Ok(found) => return Ok(found),
                Err(miss) => miss,
            };
            let Some(candidate) = self.candidates.get_mut(index) else { continue };
            candidate.pause = candidate.backoff.next_pause();
            let (hints, secret) = (miss.hints.clone(), candidate.secret.clone());
            candidate.last = Some(miss);
            self.start(index);
            self.add(&hints, &secret);
            let misses: Option<Vec<_>> =
                self.candidates.iter().map(|it| it.last.as_ref()).collect();
            if let Some(miss) = misses.and_then(|all| all.into_iter().max_by_key(|it| it.cause)) {
                return Err(miss.clone());
            }
        }
        sleep(PAUSE_MAX).await;
        let problem = "this cluster knows no address of a primary; give it one with update-primary, \
                       or promote it";
        Err(Miss::new(Cause::NotActive, problem.to_owned()))
    }

    fn start(&mut self, index: usize) {
        let Some(Candidate { address, secret, pause, .. }) = self.candidates.get(index) else {
            return;
        };
        let (address, secret, pause) = (address.clone(), secret.clone(), *pause);
        let (greeting, demands) = (Arc::clone(&self.greeting), self.demands);
        self.attempts.push(Box::pin(async move {
            sleep(pause).await;
            (index, attempt(address, secret, &greeting, demands).await)
        }));
    }
}

impl Miss {
    fn new(cause: Cause, problem: String) -> Self {
        Self { cause, problem, hints: Vec::new() }
    }
}

async fn attempt(
    address: String,
    secret: LinkSecret,
    greeting: &Greeting,
    Demands { epoch_min, refuses_demoted }: Demands,
) -> Result<Found, Miss> {
    let message = messages::encode(greeting);
    let reply = cluster::link::connect(host_port(&address), &secret.0, &message, CONNECT_MAX).await;
    let (reply, stream) = match reply.map_err(|error| unreachable(&address, &error))? {
        LinkReply::Proven(reply, stream) => (messages::decode(&reply), Some(stream)),
        LinkReply::Unproven(reply) => (messages::decode(&reply), None),
    };
    match (reply, stream) {
        (Some(Reply::Welcome(primary)), Some(_)) if primary.is_demoted && refuses_demoted => {
            Err(Miss::new(Cause::NotActive, format!("{address} {SECONDARY}")))
        }
        (Some(Reply::Welcome(primary)), Some(_)) if primary.epoch < epoch_min => {
            let problem = format!(
                "the primary at {address} has the epoch {}, but this cluster needs at least \
                 {epoch_min}, because it knows of a later promotion; demote that primary, or accept \
                 it with update-primary",
                primary.epoch
            );
            Err(Miss::new(Cause::Refused, problem))
        }
        (Some(Reply::Welcome(primary)), Some(stream)) => {
            Ok(Found { address, secret, primary: primary.cleaned(), stream })
        }
        (reply, stream) => {
            let (cause, text) = explain(reply.as_ref(), greeting);
            let hints = match (reply, stream) {
                (Some(Reply::Standby(hints) | Reply::Secondary(hints)), Some(_)) => usable(&hints),
                _ => Vec::new(),
            };
            Err(Miss { cause, problem: format!("{address} {text}"), hints })
        }
    }
}

/// Returns the rest of a sentence that begins with the address of the server.
fn explain(reply: Option<&Reply>, greeting: &Greeting) -> (Cause, String) {
    let Greeting { kind, id, release, .. } = greeting;
    let new_token = "create a new activation token on the primary";
    let (cause, text) = match reply {
        Some(Reply::Standby(_)) => (Cause::NotActive, STANDBY),
        Some(Reply::Secondary(_)) => (Cause::NotActive, SECONDARY),
        Some(Reply::Sealed) => (Cause::NotActive, "is sealed; unseal the primary"),
        Some(Reply::Unavailable) => (Cause::NotActive, "cannot read its storage; check its log"),
        Some(Reply::InUse) => (Cause::Refused, IN_USE),
        Some(Reply::NoRelay) => (Cause::Refused, NO_RELAY),
        Some(Reply::Welcome(_)) => (Cause::UnknownLink, NO_PROOF),
        None => (Cause::UnknownLink, "has sent an unknown reply; upgrade this cluster"),
        Some(Reply::UnknownLink) => {
            let text = format!(
                "does not know the {kind} secondary {id}: it was revoked, or replication was \
                 disabled there, or the address belongs to another cluster; {new_token}"
            );
            return (Cause::UnknownLink, text);
        }
        Some(Reply::TokenUsed) => {
            let text = format!("refuses the activation token, which was already used; {new_token}");
            return (Cause::TokenUsed, text);
        }
        Some(Reply::TokenExpired) => {
            let text = format!("refuses the activation token, which has expired; {new_token}");
            return (Cause::Refused, text);
        }
        Some(Reply::OlderFormat(theirs)) => {
            let text = format!(
                "runs release {}, whose data this cluster cannot read with release {release}; \
                 upgrade this secondary, and always upgrade secondaries before their primary",
                printable(theirs)
            );
            return (Cause::Refused, text);
        }
        Some(Reply::OtherProtocol(theirs)) => {
            let text = format!(
                "speaks version {theirs} of the replication protocol, and this cluster version \
                 {PROTOCOL}; upgrade the cluster with the lower version"
            );
            return (Cause::Refused, text);
        }
    };
    (cause, text.to_owned())
}

const STANDBY: &str = "is a standby, and no active node of the primary answers; wait for the \
                       failover, or check that this cluster can reach all nodes of the primary";
const SECONDARY: &str = "is a secondary itself; promote one cluster, or give the address of the \
                         primary with update-primary";
const IN_USE: &str = "already serves another cluster with the ID and the secret of this one; stop \
                      that cluster, or give this one a new activation token with update-primary";
const NO_RELAY: &str = "does not know that this cluster has moved, so it takes no requests from it; \
                        send the clients to the primary";
const NO_PROOF: &str = "has not proved the secret of the link; check that no proxy decrypts the \
                        connection";

fn unreachable(address: &str, error: &ConnectError) -> Miss {
    let check = "check that the primary runs and that its cluster port is reachable. If another \
                 cluster was promoted, give its address with update-primary";
    let problem = match error {
        ConnectError::Unreachable { source, .. } => {
            format!("cannot connect to the primary at {address}: {source}; {check}")
        }
        ConnectError::Timeout { timeout, .. } => {
            format!("the primary at {address} did not answer within {timeout:.0?}; {check}")
        }
        ConnectError::NoTls { .. } | ConnectError::OtherProtocol { .. } => format!(
            "{address} is not a cluster port, or its release has no replication; use the port of \
             the primary's cluster_address, not that of its API, and upgrade all its nodes"
        ),
        _ => format!("the primary at {address} closed the connection at once; {check}"),
    };
    Miss::new(Cause::Unreachable, problem)
}
