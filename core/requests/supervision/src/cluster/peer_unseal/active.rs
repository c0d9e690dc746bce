//! The active node's side: registers tickets, and gives the root key to members that prove one.

use std::collections::BTreeMap;

use activation::Active;
use audit::{AuditedRequest, AuditedResult, Permission};
use crypto::random;
use logical::{Data, Namespace, Operation, Peer, Request, Response};
use mount::{TransactionView, translate};
use parking_lot::Mutex;
use plugin_api::{NodeIdentity, Op};
use tokio::time::timeout;

use super::{
    Failure, PeerUnseal, Reason,
    exchange::{Content, Exchange, ExchangeNonce, Message, Purpose, STEP_MAX, Session, unexpected},
    records,
    ticket::{self, TICKETS_MAX, Ticket},
    versions::Versions,
};
use crate::proof::Admissions;

/// Start of the path in audit entries. The ID of the member follows.
const AUDIT_PATH: &str = "sys/storage/raft/unseal/";

/// The last refusal of each member in one activation, by its fingerprint. Members retry, and the log
/// shows only changes.
#[derive(Default)]
struct Refusals(Mutex<BTreeMap<String, Reason>>);

/// The answer of a member to the challenge.
struct Proof {
    session: Session,
    member: NodeIdentity,
    /// Hash of the member's registered ticket; empty if it has none.
    stored_hash: String,
    values: Vec<Vec<u8>>,
}

impl PeerUnseal {
    /// Answers the first message of a member, and tells the member why if it gets nothing.
    pub(super) async fn answer(
        &self,
        mut exchange: Exchange,
        purpose: Purpose,
        nonce: ExchangeNonce,
    ) -> Result<(), Failure> {
        let Ok(active) = self.facts.active() else {
            return exchange.send(&Message::Refused(Reason::NoActiveNode)).await;
        };

        let result = match (self.challenge(&active, &mut exchange, purpose, nonce).await, purpose) {
            (Ok(proof), Purpose::Unseal) => self.give_key(&active, &proof).await.map(|()| vec![]),
            (Ok(proof), Purpose::Register) => self.accept_ticket(&active, &proof).await,
            (Err(failure), _) => Err(failure),
        };

        self.log_refusal(&active, exchange.peer(), purpose, result.as_ref().err());
        exchange.send(&result.map_or_else(|it| Message::Refused(it.reason), Message::Done)).await
    }

    /// Sends the challenge, and waits for the member's answer.
    async fn challenge(
        &self,
        active: &Active,
        exchange: &mut Exchange,
        purpose: Purpose,
        member_nonce: ExchangeNonce,
    ) -> Result<Proof, Failure> {
        self.require_shamir()?;
        let (member, stored_hash) = self.look_up(active, exchange.peer()).await?;

        let clustered = self.facts.clustered()?;
        let nonce = random::bytes();
        let own = clustered.this_node().fingerprint;
        let session = Session::new((exchange.peer(), member_nonce), (&own, nonce));

        let encrypted_hash = match purpose {
            Purpose::Unseal if stored_hash.is_empty() => return Err(Reason::NoRecord.into()),
            Purpose::Unseal => Vec::new(),
            Purpose::Register => {
                let root_key = active.begin().root_key().map_err(translate)?;
                session.encrypt(root_key.expose(), Content::StoredHash, stored_hash.as_bytes())?
            }
        };

        let index = clustered.progress().committed;
        exchange.send(&Message::Challenge { nonce, index, stored_hash: encrypted_hash }).await?;
        let Message::Proof(values) = exchange.receive().await? else { return Err(unexpected()) };
        Ok(Proof { session, member, stored_hash, values })
    }

    /// Stores the hash of a new ticket, if the member has the root key. Returns the confirmation.
    async fn accept_ticket(&self, active: &Active, proof: &Proof) -> Result<Vec<u8>, Failure> {
        let Proof { session, member, stored_hash, values } = proof;
        let [value] = values.as_slice() else { return Err(unexpected()) };

        let root_key = active.begin().root_key().map_err(translate)?;
        let hash = session.decrypt(root_key.expose(), Content::NewHash, value);
        let hash = hash.ok_or_else(|| Reason::Failed.with("the member has another root key"))?;
        let hash = String::from_utf8_lossy(hash.expose()).into_owned();
        let confirmation = session.encrypt(root_key.expose(), Content::Confirmation, b"")?;
        drop(root_key);

        let seen = Versions::read(&self.tickets).await?;
        records::replace(&self.facts, active, &member.fingerprint, stored_hash, hash, &seen)
            .await?;
        Ok(confirmation)
    }

    /// Sends the root key to the recorded address of a member that has proved its ticket.
    async fn give_key(&self, active: &Active, proof: &Proof) -> Result<(), Failure> {
        let Proof { session, member, stored_hash, .. } = proof;
        let ticket = proof.ticket().ok_or(Reason::Outdated)?;

        let dialed = self.channel.dial(Op::within(STEP_MAX), &member.address, &member.fingerprint);
        let mut delivery = Exchange::new(dialed.await.map_err(|it| Reason::NoWayBack.with(it))?);

        let audited = timeout(STEP_MAX, write_audit_entries(active, member)).await;
        audited.map_err(|_| Reason::Audit)?.map_err(|error| Reason::Audit.with(error))?;

        // A removal or a revocation may have been committed during the waits above.
        let _no_removal = Admissions::of(active).running.read().await;
        if self.look_up(active, &member.fingerprint).await?.1 != *stored_hash {
            return Err(Reason::Outdated.into());
        }
        let leads = timeout(STEP_MAX, active.if_still_active(Ok(()))).await;
        leads.map_err(|_| Reason::NoActiveNode)??;

        let root_key = active.begin().root_key().map_err(translate)?;
        let key = session.encrypt(ticket.expose(), Content::RootKey, root_key.expose())?;
        drop(root_key);
        delivery.send(&Message::Key(key)).await?;

        let NodeIdentity { id, address, .. } = member;
        tracing::info!(node = id, address, "sent the root key to a sealed member");
        Ok(())
    }

    /// Returns the member with this key, and the hash of its ticket.
    pub(super) async fn look_up(
        &self,
        active: &Active,
        fingerprint: &str,
    ) -> Result<(NodeIdentity, String), Failure> {
        // The reason `TicketFile` would send the member's operator to the wrong node.
        let seen = Versions::read(&self.tickets).await;
        let seen = seen.map_err(|failure| Reason::Failed.with(failure.detail))?;
        records::look_up(&self.facts, &TransactionView(&active.begin()), fingerprint, &seen).await
    }

    /// Logs why a member has got nothing, unless that was the last result for this member too.
    fn log_refusal(
        &self,
        active: &Active,
        peer: &str,
        purpose: Purpose,
        failure: Option<&Failure>,
    ) {
        let mut last = active.attached::<Refusals>().0.lock();
        let Some(Failure { reason, detail }) = failure else {
            last.remove(peer);
            return;
        };
        // A failover or a restart of the member interrupts an exchange, and needs no warning.
        let is_interrupted = matches!(reason, Reason::NoActiveNode | Reason::Unreachable);
        if is_interrupted || last.insert(peer.to_owned(), *reason) == Some(*reason) {
            return;
        }

        let members = self.facts.members.load();
        let member = members.iter().find(|it| it.node.fingerprint == peer);
        let node = member.map_or(peer, |it| &it.node.id);
        let event = match purpose {
            Purpose::Unseal => "refused the root key to a member",
            Purpose::Register => "refused the unseal ticket of a member",
        };
        tracing::warn!(node, detail, "{event}, and told it: {}", reason.text());
    }
}

impl Proof {
    /// Returns the registered ticket, if the member has sent it. The hash alone is not enough.
    fn ticket(&self) -> Option<Ticket> {
        let hash = self.stored_hash.as_bytes();
        let values = self.values.iter().take(TICKETS_MAX);
        let mut tickets = values.filter_map(|it| self.session.decrypt(hash, Content::Ticket, it));
        tickets.find(|it| crypto::ct_eq(ticket::hash(it).as_bytes(), hash))
    }
}

/// Writes the request entry and the response entry for the unseal of a member.
async fn write_audit_entries(active: &Active, member: &NodeIdentity) -> logical::Result<()> {
    let unknown = Peer::default();
    let request = Request {
        id: random::request_id(),
        operation: Operation::Update,
        path: format!("{AUDIT_PATH}{}", member.id),
        namespace: Namespace::root(),
        token: None,
        data: Data::new(),
        headers: Vec::new(),
        wrap: None,
        peer: Peer { address: member.address.parse().unwrap_or(unknown.address), ..unknown },
        upload: None,
        body: None,
    };
    let info = AuditedRequest {
        request: &request,
        withheld_headers: &[],
        operation: request.operation,
        caller: None,
        mount: None,
        permission: Permission::Granted(&[]),
        parent: None,
    };

    let trail = active.audit.open(&info, None).await?;
    let response = Response::none();
    trail.close(&info, &AuditedResult { result: Ok(&response), issued_to: "", mfa: None }).await
}
