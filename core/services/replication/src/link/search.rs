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
    /// The address at which the search has reached the cluster. It may lead to a standby.
    pub(super) entry: String,
    pub(super) secret: LinkSecret,
    pub(super) primary: Primary,
    pub(super) stream: Box<Stream>,
}

/// Why an address has not led to the primary. The order matters: a search reports the greatest
/// cause, because a later variant is more useful to an operator.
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
    /// Whether the hints come from a standby, and so belong to the same cluster.
    is_standby: bool,
}

/// An address that the search tries with one secret.
struct Candidate {
    address: String,
    /// See [`Found::entry`].
    entry: String,
    secret: LinkSecret,
    /// Delay before the next attempt.
    pause: Duration,
    backoff: Backoff,
    /// The failure of the last attempt.
    last: Option<Miss>,
}

/// The conditions that a primary must meet to end a search. The default accepts every primary.
#[derive(Clone, Copy, Default)]
pub(super) struct Demands {
    pub(super) epoch_min: u64,
    pub(super) refuses_demoted: bool,
}

/// What a secondary's connection to its primary carries.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Purpose {
    /// Replicated data.
    Data,
    /// The requests of clients.
    Relay,
}

/// The end of one attempt.
struct Attempted {
    /// Index of the [`Candidate`].
    candidate: usize,
    result: Result<Found, Miss>,
}

/// A running search.
pub(super) struct Search {
    greeting: Arc<Greeting>,
    demands: Demands,
    candidates: Vec<Candidate>,
    attempts: FuturesUnordered<BoxFuture<'static, Attempted>>,
}

impl Search {
    /// Creates a search without addresses.
    pub(super) fn new(greeting: Greeting, demands: Demands) -> Self {
        Self {
            greeting: Arc::new(greeting),
            demands,
            candidates: Vec::new(),
            attempts: FuturesUnordered::new(),
        }
    }

    /// Creates the search of a secondary for its primary.
    pub(super) fn for_primary(identity: Identity, records: &Records, purpose: Purpose) -> Self {
        let Records { kind, own, .. } = records;
        let epoch = if own.accepts_any_epoch { 0 } else { own.epoch };
        let is_demoted = own.side == Side::Demoted;

        let relays = purpose == Purpose::Relay;
        let greeting = Greeting { relays, ..Greeting::new(identity, *kind, &own.id, epoch) };
        // The primary that replaces a demoted one has begun a later epoch with its promotion.
        let epoch_min = if is_demoted { epoch.saturating_add(1) } else { epoch };
        let mut search = Self::new(greeting, Demands { epoch_min, refuses_demoted: is_demoted });

        if !is_demoted || *kind == Kind::Dr {
            search.add(&own.primary_addresses(), &own.secret);
        }
        // Only a demoted primary looks among the other clusters. A secondary that did so would
        // follow a cluster that was promoted for a drill.
        if is_demoted {
            search.add_successors(records);
        }
        search
    }

    /// Adds the chosen successor of a demoted primary, or all its secondaries if it has chosen none.
    fn add_successors(&mut self, records: &Records) {
        let own = &records.own;
        for (id, member) in records.registered() {
            if own.successor.as_ref().is_some_and(|successor| successor != id) {
                continue;
            }

            // Addresses that an operator has given replace those in the table.
            let addresses = if own.given.is_empty() { &member.addresses } else { &own.given };
            // A promoted DR secondary has a copy of this table, which lists this cluster with its
            // own secret. A promoted performance secondary has no copy, and lists this cluster with
            // the secret of the link between the two (`update_members_for_promotion`).
            let secret = if records.kind == Kind::Dr { &own.secret } else { &member.secret };
            self.add(addresses, secret);
        }
    }

    /// Starts an attempt at each address that the search does not have with this secret yet.
    pub(super) fn add(&mut self, addresses: &[String], secret: &LinkSecret) {
        let pause_max = if self.greeting.relays { RELAY_PAUSE_MAX } else { PAUSE_MAX };

        for address in addresses {
            let is_same = |known: &Candidate| known.address == *address && known.secret == *secret;
            if self.candidates.len() >= CANDIDATES_MAX || self.candidates.iter().any(is_same) {
                continue;
            }

            self.candidates.push(Candidate {
                address: address.clone(),
                entry: address.clone(),
                secret: secret.clone(),
                pause: Duration::ZERO,
                backoff: Backoff::new(PAUSE_MIN, pause_max),
                last: None,
            });
            self.start(self.candidates.len() - 1);
        }
    }

    /// Waits until a primary is found, or until each address has failed at least once. In the
    /// second case, returns the failure with the greatest [`Cause`]. A further call continues the
    /// search.
    pub(super) async fn next(&mut self) -> Result<Found, Miss> {
        while let Some(Attempted { candidate, result }) = self.attempts.next().await {
            match result {
                Ok(found) => {
                    let entry = self.candidates.get(candidate).map(|it| it.entry.clone());
                    return Ok(Found { entry: entry.unwrap_or(found.entry), ..found });
                }
                Err(miss) => self.retry(candidate, miss),
            }

            if let Some(miss) = self.most_telling_miss() {
                return Err(miss.clone());
            }
        }

        // No attempt is running. The pause keeps a caller that repeats the call from spinning.
        sleep(PAUSE_MAX).await;
        let problem = "this cluster knows no address of a primary; give it one with update-primary, \
                       or promote it";
        Err(Miss::new(Cause::NotActive, problem.to_owned()))
    }

    /// Records the failure of a candidate. Starts its next attempt, and one at each of its hints.
    fn retry(&mut self, index: usize, miss: Miss) {
        let Some(candidate) = self.candidates.get_mut(index) else { return };
        let hints = miss.hints.clone();
        let secret = candidate.secret.clone();
        let entry = miss.is_standby.then(|| candidate.entry.clone());
        candidate.pause = candidate.backoff.next_pause();
        candidate.last = Some(miss);

        self.start(index);
        let known = self.candidates.len();
        self.add(&hints, &secret);

        if let Some(entry) = entry {
            self.candidates.iter_mut().skip(known).for_each(|it| it.entry.clone_from(&entry));
        }
    }

    /// Returns the last failure with the highest [`Cause`], or `None` while a candidate has none.
    fn most_telling_miss(&self) -> Option<&Miss> {
        let misses: Option<Vec<&Miss>> =
            self.candidates.iter().map(|candidate| candidate.last.as_ref()).collect();
        misses?.into_iter().max_by_key(|miss| miss.cause)
    }

    /// Starts an attempt of a candidate, which begins with its pause.
    fn start(&mut self, index: usize) {
        let Some(candidate) = self.candidates.get(index) else { return };
        let address = candidate.address.clone();
        let secret = candidate.secret.clone();
        let pause = candidate.pause;
        let greeting = Arc::clone(&self.greeting);
        let demands = self.demands;

        self.attempts.push(Box::pin(async move {
            sleep(pause).await;
            let result = attempt(address, secret, &greeting, demands).await;
            Attempted { candidate: index, result }
        }));
    }
}

impl Miss {
    fn new(cause: Cause, problem: String) -> Self {
        Self { cause, problem, hints: Vec::new(), is_standby: false }
    }
}

impl Demands {
    /// Checks the primary that has welcomed this cluster at an address.
    fn check(self, address: &str, primary: &Primary) -> Result<(), Miss> {
        let Self { epoch_min, refuses_demoted } = self;
        if primary.is_demoted && refuses_demoted {
            return Err(Miss::new(Cause::NotActive, format!("{address} {SECONDARY}")));
        }

        if primary.epoch < epoch_min {
            let problem = format!(
                "the primary at {address} has the epoch {}, but this cluster needs at least \
                 {epoch_min}, because it knows of a later promotion; demote that primary, or accept \
                 it with update-primary",
                primary.epoch
            );
            return Err(Miss::new(Cause::Refused, problem));
        }

        Ok(())
    }
}

/// Greets the node at one address.
async fn attempt(
    address: String,
    secret: LinkSecret,
    greeting: &Greeting,
    demands: Demands,
) -> Result<Found, Miss> {
    let message = messages::encode(greeting);
    let reply = cluster::link::connect(host_port(&address), &secret.0, &message, CONNECT_MAX).await;

    // Anybody could send a reply without the proof of the secret. It only explains the failure.
    let (reply, stream) = match reply.map_err(|error| miss_from_connect_error(&address, &error))? {
        LinkReply::Proven(reply, stream) => (messages::decode(&reply), stream),
        LinkReply::Unproven(reply) => {
            return Err(miss_from_reply(&address, messages::decode(&reply).as_ref(), greeting));
        }
    };

    if let Some(Reply::Welcome(primary)) = reply {
        demands.check(&address, &primary)?;
        let entry = address.clone();
        return Ok(Found { address, entry, secret, primary: primary.cleaned(), stream });
    }

    let mut miss = miss_from_reply(&address, reply.as_ref(), greeting);
    if let Some(Reply::Standby(hints) | Reply::Secondary(hints)) = &reply {
        miss.hints = usable(hints);
        miss.is_standby = matches!(reply, Some(Reply::Standby(_)));
    }
    Err(miss)
}

/// Describes a reply that is no proven welcome. `None` is a reply that this release cannot decode.
fn miss_from_reply(address: &str, reply: Option<&Reply>, greeting: &Greeting) -> Miss {
    let Greeting { kind, id, release, .. } = greeting;
    let new_token = "create a new activation token on the primary";
    let miss = |cause, text: &str| Miss::new(cause, format!("{address} {text}"));

    match reply {
        Some(Reply::Standby(_)) => miss(Cause::NotActive, STANDBY),
        Some(Reply::Secondary(_)) => miss(Cause::NotActive, SECONDARY),
        Some(Reply::Sealed) => miss(Cause::NotActive, "is sealed; unseal the primary"),
        Some(Reply::Unavailable) => {
            miss(Cause::NotActive, "cannot read its storage; check its log")
        }
        Some(Reply::InUse) => miss(Cause::Refused, IN_USE),
        Some(Reply::NoRelay) => miss(Cause::Refused, NO_RELAY),
        Some(Reply::Welcome(_)) => miss(Cause::UnknownLink, NO_PROOF),
        None => miss(Cause::UnknownLink, "has sent an unknown reply; upgrade the older cluster"),
        Some(Reply::UnknownLink) => {
            let text = format!(
                "does not know the {kind} secondary {id}: it was revoked, or replication was \
                 disabled there, or the address belongs to another cluster; {new_token}"
            );
            miss(Cause::UnknownLink, &text)
        }
        Some(Reply::TokenUsed) => {
            let text = format!("refuses the activation token, which was already used; {new_token}");
            miss(Cause::TokenUsed, &text)
        }
        Some(Reply::TokenExpired) => {
            let text = format!("refuses the activation token, which has expired; {new_token}");
            miss(Cause::Refused, &text)
        }
        Some(Reply::OlderFormat(theirs)) => {
            let text = format!(
                "runs release {}, which this cluster cannot follow with release {release}; \
                 upgrade this secondary, and always upgrade secondaries before their primary",
                printable(theirs)
            );
            miss(Cause::Refused, &text)
        }
        Some(Reply::OtherProtocol(theirs)) => {
            let text = format!(
                "speaks version {theirs} of the replication protocol, and this cluster version \
                 {PROTOCOL}; upgrade the cluster with the lower version"
            );
            miss(Cause::Refused, &text)
        }
    }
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

fn miss_from_connect_error(address: &str, error: &ConnectError) -> Miss {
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
