//! The reply to the greeting of another cluster.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use barrier::Barrier;
use cluster::{Stream, link::LinkRequest};
use logical::Result;
use mount::TransactionView;
use tokio::{task::JoinSet, time::sleep};

use crate::{
    compat::Duties,
    link::{
        Kind, Links,
        addresses::{is_id, printable},
        messages::{self, Greeting, PROTOCOL, Primary, Reply, Version},
        records::{LinkSecret, Member, Records, Side},
        session::Session,
        state::Connection,
    },
};

/// Pause before the next attempt to open the cluster port.
const PORT_PAUSE: Duration = Duration::from_secs(5);

/// What this cluster is for the secondaries of one kind.
pub(super) enum Standing {
    Primary,
    Demoted,
    /// A secondary, with the addresses of its primary.
    Secondary(Vec<String>),
}

/// A connection whose client was welcomed.
pub(super) struct Welcomed {
    pub(super) kind: Kind,
    pub(super) connection: Arc<Connection>,
    pub(super) secret: LinkSecret,
    pub(super) stream: Stream,
}

/// Tells another cluster that this node is sealed.
pub async fn answer_when_sealed(request: LinkRequest) {
    request.refuse(&messages::encode(&Reply::Sealed)).await;
}

/// Tells another cluster that this node is a standby. A client with a secret also learns the cluster
/// address of the active node. The standby may read outdated records, so it refuses nobody for good.
pub async fn answer_as_standby(request: LinkRequest, barrier: &Barrier, active: Option<String>) {
    let Some((request, greeting)) = read_greeting(request).await else { return };
    let records = Records::read(&TransactionView(&barrier.begin()), greeting.kind).await;
    let records = records.ok().flatten();
    let secret = records.as_ref().and_then(|it| proven(it, &greeting, &request)).map(|it| it.1);
    // With a load balancer, the addresses of the nodes are not meant for other clusters.
    let is_direct = records.is_some_and(|records| records.own.advertised.is_none());
    let hint = active.filter(|_| is_direct && secret.is_some());
    refuse(request, secret.as_ref(), &Reply::Standby(hint.into_iter().collect())).await;
}

impl Links {
    /// Opens the cluster port, and serves the connections of other clusters. Never returns.
    pub(super) async fn accept_all(&self) {
        let serving = async {
            let (mut accepted, mut sessions) = (self.state.accepted.lock().await, JoinSet::new());
            while let Some(request) = accepted.recv().await {
                while sessions.try_join_next().is_some() {}
                sessions.spawn(self.clone().accept(request));
            }
        };
        tokio::join!(serving, self.open_port());
    }

    async fn open_port(&self) {
        while self.host.roles().is_enabled()
            && let Err(error) = self.host.addresses().await
        {
            let error = error.with_cause();
            if self.state.of(Kind::Dr).is_news("/port", &error) {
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
        // A revocation that the following read misses finds this connection.
        let connection =
            self.state.of(greeting.kind).add_connection(&greeting.id, &greeting.cluster_id);
        let (secret, reply) = match self.decide(&request, &greeting).await {
            Ok(decided) => decided,
            Err(error) => {
                let error = error.with_cause();
                if self.state.of(greeting.kind).is_news("/records", &error) {
                    tracing::warn!(error, "cannot read the records of replication links");
                }
                (None, Reply::Unavailable)
            }
        };
        let (Reply::Welcome(_), Some(secret)) = (&reply, &secret) else {
            refuse(request, secret.as_ref(), &reply).await;
            return None;
        };
        let stream = request.reply(&secret.0, &messages::encode(&reply)).await.ok()?;
        Some(Welcomed { kind: greeting.kind, connection, secret: secret.clone(), stream })
    }

    /// Returns the reply, and the secret that the client has proved.
    async fn decide(
        &self,
        request: &LinkRequest,
        greeting: &Greeting,
    ) -> Result<(Option<LinkSecret>, Reply)> {
        let Greeting { kind, id, .. } = greeting;
        let records = self.read(*kind).await?;
        let found = records.as_ref().and_then(|records| proven(records, greeting, request));
        let standing = self.standing(*kind, records.as_ref()).await?;
        Ok(match (&records, found, standing) {
            (_, None, Some(Standing::Secondary(_))) => (None, Reply::Secondary(Vec::new())),
            // A demoted primary reaches itself, because its secondaries still name it as the primary.
            (Some(records), None, Some(Standing::Demoted)) if records.own.id == *id => {
                (None, Reply::Secondary(Vec::new()))
            }
            (_, Some((_, secret)), Some(Standing::Secondary(primary))) => {
                (Some(secret), Reply::Secondary(primary))
            }
            (Some(records), Some((_, secret)), Some(Standing::Demoted)) if greeting.relays => {
                (Some(secret), Reply::Secondary(records.successor_addresses()))
            }
            (Some(records), Some((member, secret)), Some(standing)) => {
                let is_demoted = matches!(standing, Standing::Demoted);
                let reply = match self.objection(greeting, member, &secret, is_demoted) {
                    Some(refusal) => refusal,
                    None => Reply::Welcome(self.describe(records, id, is_demoted).await),
                };
                if !is_demoted && greeting.epoch > records.own.epoch {
                    self.state.of(*kind).warn_of_rival(*kind, id, outdated(greeting, records));
                }
                (Some(secret), reply)
            }
            _ => {
                let from = request.peer_address().ip();
                // A promoted cluster reaches itself when its former primary refers it to the new one.
                let is_self = records.as_ref().is_some_and(|records| records.own.id == *id);
                if !is_self && self.state.of(*kind).is_news("/unknown", &format!("{id} {from}")) {
                    tracing::warn!(
                        %kind, id, %from,
                        "refused a cluster that is no secondary of this one; if it was revoked, \
                         disable its replication, or give it a new activation token"
                    );
                }
                (None, Reply::UnknownLink)
            }
        })
    }

    /// Returns the refusal of a client that has proved a secret, if there is a reason for one.
    fn objection(
        &self,
        greeting: &Greeting,
        member: &Member,
        secret: &LinkSecret,
        is_demoted: bool,
    ) -> Option<Reply> {
        let Greeting { kind, id, release, .. } = greeting;
        let (state, identity) = (self.state.of(*kind), self.host.identity());
        let has_twin =
            state.sending().iter().any(|it| it.id == *id && it.cluster_id != greeting.cluster_id);
        let (reply, problem) = if *secret != member.secret {
            (Reply::TokenUsed, "its activation token was already used; create a new one".into())
        } else if member.is_expired(self.host.now()) {
            (Reply::TokenExpired, "its activation token has expired; create a new one".into())
        } else if is_demoted && member.token_expires.is_some() {
            return Some(Reply::Secondary(Vec::new()));
        } else if !self.state.formats.lock().admit(greeting) {
            let release = printable(release);
            let problem = format!("its release {release} cannot read this data; upgrade it");
            (Reply::OlderFormat(identity.release), problem)
        } else if greeting.relays && !(member.relays && member.token_expires.is_none()) {
            (Reply::NoRelay, "it has not moved, so it must not relay requests".to_owned())
        } else if has_twin {
            (Reply::InUse, "two clusters use this link; stop one of them".to_owned())
        } else {
            return None;
        };
        let problem = format!("refused a connection of the secondary {id}: {problem}");
        if state.is_news(id, &problem) {
            tracing::warn!(%kind, "{problem}");
        }
        if matches!(reply, Reply::OlderFormat(_)) {
            *state.secondary(id).refusal.lock() = Some(problem);
        }
        Some(reply)
    }

    /// Returns `None` if this cluster has no role of this kind.
    pub(super) async fn standing(
        &self,
        kind: Kind,
        records: Option<&Records>,
    ) -> Result<Option<Standing>> {
        let roles = self.host.roles();
        let of_secondary = |records: &Records| match records.own.side {
            Side::Demoted => Standing::Demoted,
            Side::Primary | Side::Secondary => Standing::Secondary(records.own.primary_addresses()),
        };
        Ok(if roles.is_primary(kind) {
            Some(Standing::Primary)
        } else if roles.is_secondary(kind) {
            records.map(of_secondary)
        } else if roles.is_dr_secondary() && records.is_some_and(|it| it.own.side == Side::Primary)
        {
            // The role of the performance primary moves with that of the DR primary.
            self.read(Kind::Dr).await?.as_ref().map(of_secondary)
        } else {
            None
        })
    }

    /// Returns what this primary tells the secondary `id`.
    pub(super) async fn describe(&self, records: &Records, id: &str, is_demoted: bool) -> Primary {
        let (own, secondary) = (&records.own, self.state.of(records.kind).secondary(id));
        let profile = Box::new(self.host.profile());
        Primary {
            has_filter: match records.kind {
                Kind::Dr => None,
                Kind::Performance => self.host.has_filter(id).await,
            },
            duties: Duties::of(&profile),
            profile: Some(profile),
            proofs_asked: secondary.proofs_asked.load(Ordering::SeqCst),
            may_relay: records.members.get(id).is_some_and(|member| member.relays),
            outage: self.host.outage().map(str::to_owned),
            id: own.id.clone(),
            set_id: own.set_id.clone(),
            epoch: own.epoch,
            // The secondary keeps its addresses if it gets none.
            addresses: self.own_addresses(own).await.unwrap_or_default(),
            api_address: self.host.identity().api_address,
            is_demoted,
            is_successor: is_demoted && own.successor.as_deref() == Some(id),
        }
    }
}

/// Parses the greeting. Refuses the client if that fails.
async fn read_greeting(request: LinkRequest) -> Option<(LinkRequest, Greeting)> {
    let version = messages::decode::<Version>(request.greeting());
    let greeting = messages::decode::<Greeting>(request.greeting());
    match (version, greeting.filter(|greeting| is_id(&greeting.id))) {
        (Some(Version { protocol: PROTOCOL }), Some(greeting)) => return Some((request, greeting)),
        (Some(Version { protocol: PROTOCOL }), None) => {
            refuse(request, None, &Reply::UnknownLink).await
        }
        _ => refuse(request, None, &Reply::OtherProtocol(PROTOCOL)).await,
    }
    None
}

/// Returns the member that the greeting names, and which of its secrets the client has proved.
fn proven<'a>(
    records: &'a Records,
    greeting: &Greeting,
    request: &LinkRequest,
) -> Option<(&'a Member, LinkSecret)> {
    let (_, member) = records.others().find(|(id, _)| **id == greeting.id)?;
    let mut secrets = [&member.secret].into_iter().chain(&member.spent);
    Some((member, secrets.find(|secret| request.proves(&secret.0))?.clone()))
}

async fn refuse(request: LinkRequest, secret: Option<&LinkSecret>, reply: &Reply) {
    let reply = messages::encode(reply);
    match secret {
        Some(secret) => drop(request.reply(&secret.0, &reply).await),
        None => request.refuse(&reply).await,
    }
}

fn outdated(greeting: &Greeting, records: &Records) -> String {
    format!(
        "the cluster {} knows the epoch {}, but this primary has the epoch {}, so another cluster \
         was promoted; demote this cluster, unless that was a drill",
        greeting.id, greeting.epoch, records.own.epoch
    )
}
