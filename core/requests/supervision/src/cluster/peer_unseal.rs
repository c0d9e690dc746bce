//! `unseal_from_peers`: the active node gives the root key to members that have restarted.
//!
//! The member list proves too little, because a sealed node can write it and IDs are reused. So each
//! unsealed node registers a random *ticket*. The node keeps it on its disk (`ticket`), and the
//! barrier keeps its hash (`records`). A registration needs the present root key, so a ticket gives
//! a node nothing that it has not had. A record that comes back is ignored (`versions`).
//!
//! `member` asks, and `active` answers. `exchange` has their messages.

mod active;
mod exchange;
mod member;
pub mod records;
mod ticket;
mod versions;

use std::{
    fmt::Display,
    path::PathBuf,
    sync::{Arc, Weak},
};

use ::cluster::UnsealChannel;
use activation::storage_calls::{op, storage_error};
use async_trait::async_trait;
use logical::{Code, Error};
use parking_lot::Mutex;
use plugin_api::{Connection, Fingerprint, Member, PeerService};
use serde::{Deserialize, Serialize};
use sys::Fault;
use tokio::sync::oneshot;

use self::{
    exchange::{Exchange, Message},
    ticket::TicketFile,
};
use crate::facts::Facts;

/// This node's part in `unseal_from_peers`.
pub struct PeerUnseal {
    facts: Arc<Facts>,
    channel: Arc<dyn UnsealChannel>,
    tickets: TicketFile,
    /// The node from which this node expects the encrypted root key, and the receiver of that key.
    expected: Mutex<Option<(Fingerprint, oneshot::Sender<Vec<u8>>)>>,
}

/// Handler of the connections of other nodes. It is weak, because the channel owns it.
struct Service(Weak<PeerUnseal>);

/// The reason why a node gets no root key, or cannot register a ticket.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The node's disk has no intact ticket.
    NoTicket,
    /// The node cannot read or write its ticket file, or the file of the versions.
    TicketFile,
    /// The node knows no leader, or the leader is not active.
    NoActiveNode,
    /// The leader lacks the setting.
    NotOffered,
    /// The connection to the leader fails.
    Unreachable,
    /// The active node cannot connect to the member's recorded address.
    NoWayBack,
    /// The node is no member, or is a witness.
    NotMember,
    /// The barrier has no hash for the node's key.
    NoRecord,
    /// The barrier has the hash of another ticket.
    Outdated,
    /// An operator has revoked the node's enrollment.
    Revoked,
    /// The main seal is no Shamir seal.
    NotShamir,
    /// No audit device accepts the entry.
    Audit,
    /// The node's copy of the data lacks committed writes.
    Behind,
    /// The other node has not proved that it has the root key or the ticket.
    Unproven,
    /// Any other failure, including the reasons that only a newer release knows.
    #[serde(other)]
    Failed,
}

/// A failed attempt to get the root key or to register a ticket.
#[derive(Debug)]
pub struct Failure {
    /// The reason, which other nodes and clients without a token may see.
    pub reason: Reason,
    /// The underlying error, for the log only. May be empty.
    pub detail: String,
}

impl PeerUnseal {
    /// Starts to answer the other nodes on `channel`, until the result is dropped.
    pub fn start(
        facts: &Arc<Facts>,
        channel: Arc<dyn UnsealChannel>,
        ticket_file: PathBuf,
    ) -> Arc<Self> {
        let tickets = TicketFile(ticket_file);
        let facts = Arc::clone(facts);
        let this = Arc::new(Self { facts, channel, tickets, expected: Mutex::default() });

        this.channel.listen(Arc::new(Service(Arc::downgrade(&this))));
        this
    }

    /// Shows a failure in the log, the health and the seal status. `None` ends the condition.
    pub fn report(&self, failure: Option<&Failure>) {
        let text = failure.map(|failure| failure.reason.text());
        if std::mem::replace(&mut *self.facts.peer_unseal_problem.lock(), text) == text {
            return;
        }

        let finding = failure.map(|it| Fault::PEER_UNSEAL.about(&it.detail, it.reason.text()));
        self.facts.observed.replace("unseal from peers", Vec::from_iter(finding));
    }

    /// Serves one connection of another node.
    async fn serve(&self, connection: Connection) -> Result<(), Failure> {
        let mut exchange = Exchange::new(connection);
        // Any host can connect, so nothing is read from a stranger.
        if !members(&self.facts).await?.iter().any(|it| it.node.fingerprint == exchange.peer()) {
            return exchange.send(&Message::Refused(Reason::NotMember)).await;
        }

        match exchange.receive().await? {
            Message::Hello { purpose, nonce } => self.answer(exchange, purpose, nonce).await,
            Message::Key(key) => {
                let expected = self.expected.lock().take_if(|(from, _)| from == exchange.peer());
                if let Some((_, receiver)) = expected {
                    drop(receiver.send(key));
                }
                Ok(())
            }
            _ => Err(exchange::unexpected()),
        }
    }

    /// Fails unless the main seal is a Shamir seal. A node must not bypass a KMS that rejects it.
    fn require_shamir(&self) -> Result<(), Failure> {
        let protection = &self.facts.protection;
        let is_shamir = !protection.is_auto() && !protection.is_migrating();
        if is_shamir { Ok(()) } else { Err(Reason::NotShamir.into()) }
    }
}

#[async_trait]
impl PeerService for Service {
    async fn serve(&self, connection: Connection) {
        let Some(this) = self.0.upgrade() else { return };
        if let Err(failure) = this.serve(connection).await {
            tracing::debug!(?failure, "cannot answer a node that uses unseal_from_peers");
        }
    }
}

/// Returns the members that this node knows.
async fn members(facts: &Facts) -> logical::Result<Vec<Member>> {
    facts.clustered()?.members(op()).await.map_err(storage_error)
}

impl Reason {
    /// Returns the cause and the remedy. The text names no node, because it needs no token.
    pub const fn text(self) -> &'static str {
        macro_rules! because {
            ($cause:literal => $remedy:literal) => {
                concat!("no other node can unseal this node, because ", $cause, "; ", $remedy)
            };
        }

        match self {
            Self::NoTicket => because!("it has no unseal ticket yet" => "enter the unseal keys"),
            Self::TicketFile => because!("it cannot use the files of its unseal ticket"
                => "correct what its log names"),
            Self::NoActiveNode => because!("no node is active, or it is cut off or was removed"
                => "if no node is active, start a majority of the voters and unseal one of them, \
                    and otherwise run \"strongroom operator connectivity\""),
            Self::NotOffered => because!("the leader does not offer unseal_from_peers"
                => "set it on all nodes except witnesses, or enter the unseal keys"),
            Self::Unreachable => because!("it cannot connect to the leader"
                => "run \"strongroom operator connectivity\""),
            Self::NoWayBack => because!("the active node cannot connect to its recorded address"
                => "check its cluster_addr, and run \"strongroom operator connectivity\""),
            Self::NotMember => because!("it is not a member of the cluster, or is a witness"
                => "check \"strongroom operator raft list-peers\""),
            Self::NoRecord => because!("the cluster has no record of its unseal ticket"
                => "enter the unseal keys"),
            Self::Outdated => because!("its unseal ticket is outdated"
                => "enter the unseal keys if you have restored its disk, and otherwise find out who \
                    uses a copy of that disk"),
            Self::Revoked => because!("its enrollment was revoked"
                => "remove it from the cluster, and let it join again"),
            Self::NotShamir => because!("the cluster has no Shamir seal"
                => "remove unseal_from_peers"),
            Self::Audit => because!("the active node cannot write the audit log"
                => "repair the device that the log of the active node names"),
            Self::Behind => because!("its copy of the data is behind"
                => "wait, or check the space and speed of its disk"),
            Self::Unproven => because!("the leader has not proved that it has the cluster's keys"
                => "if this lasts, find out which node leads the cluster"),
            Self::Failed => because!("an error has occurred"
                => "read its log and that of the active node, or enter the unseal keys"),
        }
    }

    fn with(self, detail: impl Display) -> Failure {
        Failure { reason: self, detail: detail.to_string() }
    }
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Self {
        reason.with("")
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error.code {
            Code::Standby | Code::Sealed => Reason::NoActiveNode.into(),
            _ => Reason::Failed.with(error.with_cause()),
        }
    }
}
