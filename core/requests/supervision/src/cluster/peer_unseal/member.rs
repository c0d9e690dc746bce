//! A member's side: registers a ticket while it is unsealed, and asks for the root key while sealed.

use std::time::Duration;

use barrier::Barrier;
use crypto::{RootKey, random};
use mount::{TransactionView, translate};
use plugin_api::{ErrorKind, Op};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{
    Failure, PeerUnseal, Reason,
    exchange::{Content, Exchange, Message, Purpose, STEP_MAX, Session, silent, unexpected},
    members, records,
    ticket::{self, Ticket},
    versions::Versions,
};

/// Time between two checks whether this node has applied the writes of the active node.
const APPLYING_PAUSE: Duration = Duration::from_millis(10);

/// An exchange in which the leader has sent its challenge.
struct Challenge {
    exchange: Exchange,
    session: Session,
    /// The encrypted hash of the registered ticket. Only a registration has it.
    stored_hash: Vec<u8>,
}

impl PeerUnseal {
    /// Asks the active node for the root key once. The key comes from a node that can read the
    /// record of this node's ticket. This node's copy of the data is up to date afterwards.
    pub async fn request_key(&self) -> Result<RootKey, Failure> {
        self.require_shamir()?;
        let tickets = self.tickets.read().await?;
        if tickets.is_empty() {
            return Err(Reason::NoTicket.into());
        }

        let Challenge { mut exchange, session, .. } = self.greet(Purpose::Unseal).await?;
        let (sender, delivered) = oneshot::channel();
        *self.expected.lock() = Some((exchange.peer().to_owned(), sender));

        let mut proofs = Vec::new();
        for ticket in &tickets {
            let hash = ticket::hash(ticket);
            proofs.push(session.encrypt(hash.as_bytes(), Content::Ticket, ticket.expose())?);
        }
        exchange.send(&Message::Proof(proofs)).await?;
        let Message::Done(_) = exchange.receive().await? else { return Err(unexpected()) };

        // The key goes to the recorded address, where another process may have this node's key.
        let encrypted = timeout(STEP_MAX, delivered).await.map_err(|_| Reason::NoWayBack)?;
        let encrypted = encrypted.map_err(|_| silent())?;
        let decrypt = |it: &Ticket| session.decrypt(it.expose(), Content::RootKey, &encrypted);
        let key = tickets.iter().find_map(decrypt).ok_or(Reason::Unproven)?;
        RootKey::new(key).map_err(|error| Reason::Failed.with(error))
    }

    /// Notes the versions of all records on this node's disk. The active node also deletes the
    /// records that have come back. Calls must not overlap.
    pub async fn watch_records(&self, barrier: &Barrier) -> Result<(), Failure> {
        let before = Versions::read(&self.tickets).await?;
        let seen = records::note_all(&TransactionView(&barrier.begin()), before.clone()).await?;
        if seen != before {
            seen.clone().write(&self.tickets).await?;
        }

        let Ok(active) = self.facts.active() else { return Ok(()) };
        Ok(records::delete_replayed(&active, &seen).await?)
    }

    /// Reports whether this node's copy of the barrier has the hash of the ticket on its disk.
    pub async fn has_registered_ticket(&self, barrier: &Barrier) -> Result<bool, Failure> {
        let own = self.facts.clustered()?.this_node();
        // The versions that a standby has seen may be above those that the active node writes.
        let any = Versions::default();
        let stored = records::stored_hash(&TransactionView(&barrier.begin()), &own, &any).await?;

        let tickets = self.tickets.read().await?;
        Ok(matches!(tickets.as_slice(), [only] if ticket::hash(only) == stored))
    }

    /// Replaces the ticket of this unsealed node. After a failure or a crash, its file still has the
    /// ticket that is registered.
    pub async fn replace_ticket(&self, barrier: &Barrier) -> Result<(), Failure> {
        self.require_shamir()?;

        let ticket = match self.facts.active() {
            Ok(active) => {
                let own = self.facts.clustered()?.this_node().fingerprint;
                let (_, former) = self.look_up(&active, &own).await?;
                let ticket = self.tickets.add(former.as_bytes()).await?;
                let (hash, seen) = (ticket::hash(&ticket), Versions::read(&self.tickets).await?);
                records::replace(&self.facts, &active, &own, &former, hash, &seen).await?;
                ticket
            }
            Err(_) => self.register(barrier).await?,
        };

        // Whoever has an image with the former ticket could otherwise pose as the active node.
        self.tickets.write(vec![ticket]).await?;
        tracing::info!("this node has registered a new unseal ticket");
        Ok(())
    }

    /// Adds a ticket to the file of this standby, and registers it with the active node.
    async fn register(&self, barrier: &Barrier) -> Result<Ticket, Failure> {
        let Challenge { mut exchange, session, stored_hash } =
            self.greet(Purpose::Register).await?;

        // The active node may have replaced the root key. The key is fetched for each use, so that
        // no copy outlasts a seal.
        barrier.refresh().await.map_err(translate)?;
        let root_key = || barrier.begin().root_key().map_err(translate);

        let former = session.decrypt(root_key()?.expose(), Content::StoredHash, &stored_hash);
        let former = former.ok_or(Reason::Unproven)?;
        let ticket = self.tickets.add(former.expose()).await?;

        let hash = ticket::hash(&ticket);
        let proof = session.encrypt(root_key()?.expose(), Content::NewHash, hash.as_bytes())?;
        exchange.send(&Message::Proof(vec![proof])).await?;

        let Message::Done(done) = exchange.receive().await? else { return Err(unexpected()) };
        let confirmed = session.decrypt(root_key()?.expose(), Content::Confirmation, &done);
        confirmed.map(|_| ticket).ok_or_else(|| Reason::Unproven.into())
    }

    /// Begins an exchange with the leader. Then waits until this node has applied the writes that
    /// the leader has committed, because they may have changed the keys.
    async fn greet(&self, purpose: Purpose) -> Result<Challenge, Failure> {
        let clustered = self.facts.clustered()?;
        let own = clustered.this_node().fingerprint;

        // A leader that is sealed or a witness passes the leadership on to an unsealed voter.
        let leader = members(&self.facts).await?.into_iter().find(|member| member.leader);
        let leader = leader.map(|member| member.node).ok_or(Reason::NoActiveNode)?;
        if leader.fingerprint == own || clustered.witnesses().contains(&leader.id) {
            return Err(Reason::NoActiveNode.into());
        }

        let dialed = self.channel.dial(Op::within(STEP_MAX), &leader.address, &leader.fingerprint);
        let mut exchange = Exchange::new(dialed.await.map_err(|error| match error.kind {
            ErrorKind::Unsupported => Reason::NotOffered.with(format!("Leader {}", leader.id)),
            _ => Reason::Unreachable.with(error),
        })?);

        let own_nonce = random::bytes();
        exchange.send(&Message::Hello { purpose, nonce: own_nonce }).await?;
        let Message::Challenge { nonce, index, stored_hash } = exchange.receive().await? else {
            return Err(unexpected());
        };

        let applied = async {
            while clustered.progress().applied < index {
                sleep(APPLYING_PAUSE).await;
            }
        };
        timeout(STEP_MAX, applied).await.map_err(|_| Reason::Behind)?;

        let session = Session::new((&own, own_nonce), (&leader.fingerprint, nonce));
        Ok(Challenge { exchange, session, stored_hash })
    }
}
