//! Answers the greeting, which is the first message of another cluster on a new connection.
//!
//! The "client" in this file is the connecting cluster. It proves that it has the secret of its
//! link, and this cluster proves the same with its reply. A *member* is a cluster in this primary's
//! table of links (`records.rs`).

use std::time::Duration;

use barrier::Barrier;
use cluster::link::LinkRequest;
use logical::Result;
use mount::TransactionView;
use tokio::{task::JoinSet, time::sleep};

use crate::{
    link::{
        Kind, Links,
        addresses::{is_id, printable},
        messages::{self, Greeting, PROTOCOL, Reply, Version},
        records::{LinkSecret, Member, Records, Side},
        session::{Session, Welcomed},
        standing::Standing,
        state::Topic,
    },
    role::PrimaryState,
};

/// Pause before the next attempt to open the cluster port.
const PORT_PAUSE: Duration = Duration::from_secs(5);

/// The member that a greeting names, and the secret of that member which the client has proved.
struct Proven<'a> {
    member: &'a Member,
    secret: LinkSecret,
}

/// The reply to a greeting.
struct Verdict {
    reply: Reply,
    /// The secret with which this cluster proves the reply. `None` if the client is unknown.
    secret: Option<LinkSecret>,
}

impl Verdict {
    fn unproven(reply: Reply) -> Self {
        Self { reply, secret: None }
    }
}

/// Tells another cluster that this node is sealed.
pub async fn answer_when_sealed(request: LinkRequest) {
    request.refuse(&messages::encode(&Reply::Sealed)).await;
}

/// Tells another cluster that this node is a standby. A client with a secret also learns the
/// cluster address of the active node. A standby may read outdated records, so it never reports a
/// link as unknown or revoked.
pub async fn answer_as_standby(request: LinkRequest, barrier: &Barrier, active: Option<String>) {
    let Some((request, greeting)) = read_greeting(request).await else { return };

    let records = Records::read(&TransactionView(&barrier.begin()), greeting.kind).await;
    let records = records.ok().flatten();
    let found =
        records.as_ref().and_then(|records| find_proven_member(records, &greeting, &request));
    let secret = found.map(|found| found.secret);

    // With a load balancer, the addresses of the nodes are not meant for other clusters.
    let is_direct = records.is_some_and(|records| records.own.advertised.is_none());
    let hints = if is_direct && secret.is_some() { Vec::from_iter(active) } else { Vec::new() };
    refuse(request, secret.as_ref(), &Reply::Standby(hints)).await;
}

impl Links {
    /// Opens the cluster port, and serves the connections of other clusters. Never returns.
    pub(super) async fn accept_all(&self) {
        tokio::join!(self.spawn_sessions(), self.open_port());
    }

    /// Starts a task for each connection. Dropping the future ends all of these tasks.
    async fn spawn_sessions(&self) {
        let mut accepted = self.state.accepted.lock().await;
        let mut sessions = JoinSet::new();

        while let Some(request) = accepted.recv().await {
            while sessions.try_join_next().is_some() {}
            sessions.spawn(self.clone().accept(request));
        }
    }

    /// Opens the cluster port if replication is enabled, and retries until that succeeds.
    /// [`Host::addresses`](super::Host::addresses) opens the port as a side effect.
    async fn open_port(&self) {
        while self.host.roles().is_enabled()
            && let Err(error) = self.host.addresses().await
        {
            let error = error.with_cause();
            if self.state.of(Kind::Dr).should_log(Topic::Port, &error) {
                tracing::warn!(error, "other clusters cannot connect to this one, retrying");
            }
            sleep(PORT_PAUSE).await;
        }
    }

    async fn accept(self, request: LinkRequest) {
        if let Some(welcomed) = self.answer_greeting(request).await {
            Session::serve(self, welcomed).await;
        }
    }

    /// Sends the reply to a greeting. Returns `None` if the client was refused.
    pub(super) async fn answer_greeting(&self, request: LinkRequest) -> Option<Welcomed> {
        let (request, greeting) = read_greeting(request).await?;

        // The connection is registered before the records are read. So a revocation either shows in
        // the records, or finds this connection and closes it.
        let connection =
            self.state.of(greeting.kind).add_connection(&greeting.id, &greeting.cluster_id);

        let Verdict { reply, secret } = match self.decide(&request, &greeting).await {
            Ok(verdict) => verdict,
            Err(error) => {
                let error = error.with_cause();
                if self.state.of(greeting.kind).should_log(Topic::Records, &error) {
                    tracing::warn!(error, "cannot read the records of replication links");
                }
                Verdict::unproven(Reply::Unavailable)
            }
        };

        let (Reply::Welcome(_), Some(secret)) = (&reply, &secret) else {
            refuse(request, secret.as_ref(), &reply).await;
            return None;
        };

        let stream = request.reply(&secret.0, &messages::encode(&reply)).await.ok()?;
        Some(Welcomed { kind: greeting.kind, connection, secret: secret.clone(), stream })
    }

    /// Chooses the reply to a greeting.
    async fn decide(&self, request: &LinkRequest, greeting: &Greeting) -> Result<Verdict> {
        let records = self.read(greeting.kind).await?;
        let found =
            records.as_ref().and_then(|records| find_proven_member(records, greeting, request));
        let standing = self.standing(greeting.kind, records.as_ref()).await?;

        if let Some(secret) = records.as_ref().and_then(|it| own_primary(it, greeting, request)) {
            return Ok(Verdict { reply: Reply::Secondary(Vec::new()), secret: Some(secret) });
        }

        let (Some(records), Some(found), Some(standing)) = (&records, found, &standing) else {
            let reply =
                self.reply_to_stranger(request, greeting, records.as_ref(), standing.as_ref());
            return Ok(Verdict::unproven(reply));
        };

        let reply = match standing {
            Standing::Secondary(primary) => Reply::Secondary(primary.clone()),
            Standing::Primary(PrimaryState::Demoted) if greeting.relays => {
                Reply::Secondary(records.successor_addresses())
            }
            Standing::Primary(state) => {
                self.reply_to_member(greeting, records, &found, *state).await
            }
        };
        Ok(Verdict { reply, secret: Some(found.secret) })
    }

    /// Returns the reply to a client that has proved no secret, or for which this cluster has no
    /// role. The reply names no address.
    fn reply_to_stranger(
        &self,
        request: &LinkRequest,
        Greeting { kind, id, .. }: &Greeting,
        records: Option<&Records>,
        standing: Option<&Standing>,
    ) -> Reply {
        let is_self = records.is_some_and(|records| records.own.id == *id);
        match standing {
            Some(Standing::Secondary(_)) => return Reply::Secondary(Vec::new()),
            // A demoted primary reaches itself, because its secondaries still name it as the primary.
            Some(Standing::Primary(PrimaryState::Demoted)) if is_self => {
                return Reply::Secondary(Vec::new());
            }
            Some(Standing::Primary(_)) | None => {}
        }

        let from = request.peer_address().ip();
        // A promoted cluster reaches itself when its former primary refers it to the new one.
        if !is_self && self.state.of(*kind).should_log(Topic::Stranger, &format!("{id} {from}")) {
            tracing::warn!(
                %kind, id, %from,
                "refused a cluster that is no secondary of this one; if it was revoked, \
                 disable its replication, or give it a new activation token"
            );
        }
        Reply::UnknownLink
    }

    /// Welcomes or refuses a client that has proved a secret. Warns if it knows a later promotion.
    async fn reply_to_member(
        &self,
        greeting: &Greeting,
        records: &Records,
        found: &Proven<'_>,
        primary: PrimaryState,
    ) -> Reply {
        let Greeting { kind, id, .. } = greeting;
        // An activation token, whether unused, expired or spent, must not supersede this primary.
        let is_link = found.member.token_expires.is_none() && found.secret == found.member.secret;
        // The verdict on a promotion is stored before the promoted cluster gets its reply.
        if primary == PrimaryState::Acting && is_link {
            self.note_greeting(greeting, records.own.epoch).await;
        }

        let reply = match self.refusal_of_member(greeting, found, primary) {
            Some(refusal) => refusal,
            None => Reply::Welcome(self.describe(records, id, primary).await),
        };

        if primary == PrimaryState::Acting && greeting.epoch > records.own.epoch {
            self.state.of(*kind).warn_of_rival(*kind, id, later_epoch_warning(greeting, records));
        }
        reply
    }

    /// Returns the refusal of a client that has proved a secret, if there is a reason for one.
    fn refusal_of_member(
        &self,
        greeting: &Greeting,
        Proven { member, secret }: &Proven<'_>,
        primary: PrimaryState,
    ) -> Option<Reply> {
        let state = self.state.of(greeting.kind);
        let identity = self.host.identity();
        // Another cluster, such as a copy of the secondary, may already receive data under this ID.
        let is_id_in_use = state
            .sending()
            .iter()
            .any(|other| other.id == greeting.id && other.cluster_id != greeting.cluster_id);
        let is_registered = member.token_expires.is_none();
        let refusal = |reply, problem: &str| Some(self.logged_refusal(greeting, reply, problem));

        // The client has proved `member.spent`, the secret of an activation token that was
        // replaced.
        if *secret != member.secret {
            let problem = "its activation token was already used; create a new one";
            return refusal(Reply::TokenUsed, problem);
        }
        if member.is_expired(self.host.now()) {
            let problem = "its activation token has expired; create a new one";
            return refusal(Reply::TokenExpired, problem);
        }
        // A demoted primary no longer changes its table, so it cannot redeem an activation token.
        if primary == PrimaryState::Demoted && !is_registered {
            return Some(Reply::Secondary(Vec::new()));
        }

        if let Err(problem) = super::check_release(&greeting.release) {
            return refusal(Reply::OlderFormat(identity.release), &format!("it {problem}"));
        }
        let reads_format = self.state.formats.lock().admit(greeting);
        if !reads_format {
            let release = printable(&greeting.release);
            let problem = format!("its release {release} cannot read this data; upgrade it");
            return refusal(Reply::OlderFormat(identity.release), &problem);
        }

        if greeting.relays && !(member.relays && is_registered) {
            return refusal(Reply::NoRelay, "it has not moved, so it must not relay requests");
        }
        if is_id_in_use {
            return refusal(Reply::InUse, "two clusters use this link; stop one of them");
        }

        None
    }

    /// Logs why a secondary is refused, and returns the `reply`. A refusal because of its
    /// release also appears in the status of that secondary.
    fn logged_refusal(&self, greeting: &Greeting, reply: Reply, problem: &str) -> Reply {
        let Greeting { kind, id, .. } = greeting;
        let state = self.state.of(*kind);

        let problem = format!("refused a connection of the secondary {id}: {problem}");
        if state.should_log(Topic::Secondary(id), &problem) {
            tracing::warn!(%kind, "{problem}");
        }

        if matches!(reply, Reply::OlderFormat(_)) {
            *state.secondary(id).refusal.lock() = Some(problem);
        }
        reply
    }
}

/// Parses the greeting. Refuses the client if that fails.
async fn read_greeting(request: LinkRequest) -> Option<(LinkRequest, Greeting)> {
    let version = messages::decode::<Version>(request.greeting());
    if !matches!(version, Some(Version { protocol: PROTOCOL })) {
        refuse(request, None, &Reply::OtherProtocol(PROTOCOL)).await;
        return None;
    }

    let greeting = messages::decode::<Greeting>(request.greeting());
    let Some(greeting) = greeting.filter(|greeting| is_id(&greeting.id)) else {
        refuse(request, None, &Reply::UnknownLink).await;
        return None;
    };

    Some((request, greeting))
}

/// Returns the member that the greeting names, and which of its secrets the client has proved.
fn find_proven_member<'a>(
    records: &'a Records,
    greeting: &Greeting,
    request: &LinkRequest,
) -> Option<Proven<'a>> {
    let (_, member) = records.others().find(|(id, _)| **id == greeting.id)?;
    let mut secrets = [&member.secret].into_iter().chain(&member.spent);
    let secret = secrets.find(|secret| request.proves(&secret.0))?;
    Some(Proven { member, secret: secret.clone() })
}

/// Returns the secret of the link if the client is the primary of this performance secondary, and
/// has proved that secret. Such a secondary has no table of members.
fn own_primary(
    records: &Records,
    greeting: &Greeting,
    request: &LinkRequest,
) -> Option<LinkSecret> {
    let Records { kind, own, .. } = records;
    let follows = *kind == Kind::Performance && own.side == Side::Secondary;
    let is_proven = follows && own.primary_id == greeting.id && request.proves(&own.secret.0);
    is_proven.then(|| own.secret.clone())
}

/// Sends a reply and drops the connection. With a `secret`, the client can verify the reply.
async fn refuse(request: LinkRequest, secret: Option<&LinkSecret>, reply: &Reply) {
    let reply = messages::encode(reply);
    match secret {
        Some(secret) => drop(request.reply(&secret.0, &reply).await),
        None => request.refuse(&reply).await,
    }
}

/// Returns the warning for a primary whose client knows a later epoch.
fn later_epoch_warning(greeting: &Greeting, records: &Records) -> String {
    format!(
        "the cluster {} knows the epoch {}, but this primary has the epoch {}, so another cluster \
         was promoted; demote this cluster, unless that was a drill",
        greeting.id, greeting.epoch, records.own.epoch
    )
}
