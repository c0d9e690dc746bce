//! The state of the links, for `sys/replication/status`.

use jiff::Timestamp;
use logical::Result;
use mount::TransactionView;

use crate::link::{
    Kind, Links, Profile,
    records::{Member, Records, Side},
};

/// The links of one kind.
#[derive(Clone, Debug)]
pub struct LinkStatus {
    /// ID under which other clusters list this one (`secondary_id`).
    pub id: String,
    /// ID that all clusters of this replication share (`cluster_id`).
    pub set_id: String,
    /// Increases with each promotion.
    pub epoch: u64,
    /// The `primary_cluster_addr` that an operator has given for this cluster.
    pub advertised: Option<String>,
    /// Whether this cluster is a former primary that has not found the new one.
    pub is_demoted: bool,
    /// The secondaries of a primary, also of a demoted one.
    pub secondaries: Vec<SecondaryStatus>,
    /// State of a secondary's connection.
    pub connection: ConnectionState,
    /// The primary of a secondary's present or last connection.
    pub primary: Option<PrimaryStatus>,
    /// The known addresses of a secondary's primary.
    pub primary_addresses: Vec<String>,
    /// Why a secondary has no connection, with the remedy. Its `Progress` reports problems with data.
    pub problem: Option<String>,
    /// Says that another cluster is a primary too, with the remedy.
    pub warning: Option<String>,
    /// The profile of this cluster.
    pub profile: Box<Profile>,
    /// The last profile of the primary, or after a promotion that of the former primary.
    pub primary_profile: Box<Profile>,
}

/// State of a secondary's connection to its primary.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum ConnectionState {
    /// The cluster is no secondary, or has not tried yet.
    #[default]
    Idle,
    /// The first attempt is running.
    Connecting,
    /// The connection is open.
    Ready,
    /// An attempt or a connection has failed, and the cluster tries again.
    TransientFailure,
}

/// A primary, as its secondary sees it.
#[derive(Clone, Debug)]
pub struct PrimaryStatus {
    /// ID of the primary, which it keeps after a demotion.
    pub id: String,
    /// The address to which the secondary has connected.
    pub cluster_address: String,
    /// Address of the active node for clients, or empty.
    pub api_address: String,
    /// Whether the connection is open.
    pub is_connected: bool,
    /// Time of the last response to a heartbeat.
    pub last_heartbeat: Timestamp,
    /// Whether the primary writes no more.
    pub is_demoted: bool,
    /// Whether the primary wants this cluster to take over.
    pub is_successor: bool,
}

/// A secondary, as its primary sees it.
#[derive(Clone, Debug)]
pub struct SecondaryStatus {
    /// The ID from its activation token.
    pub id: String,
    /// Whether its activation token is still unused.
    pub is_pending: bool,
    /// Whether it has moved, and relays the requests of its clients.
    pub relays: bool,
    /// Whether the primary sends data to it.
    pub is_connected: bool,
    /// The addresses of its cluster ports.
    pub cluster_addresses: Vec<String>,
    /// Address of its active node for clients, or empty.
    pub api_address: String,
    /// Time of its last heartbeat during this activation.
    pub last_heartbeat: Option<Timestamp>,
    /// Its last profile, if it has sent one during this activation.
    pub profile: Option<Profile>,
    /// Why it has no connection, with the remedy.
    pub problem: Option<String>,
}

impl ConnectionState {
    /// Returns the value of `connection_state`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Connecting => "connecting",
            Self::Ready => "ready",
            Self::TransientFailure => "transient_failure",
        }
    }
}

impl Links {
    /// Returns the state of the links, or `None` if replication of this kind is disabled.
    pub async fn status(&self, kind: Kind) -> Result<Option<LinkStatus>> {
        let Some(records) = self.read(kind).await? else { return Ok(None) };
        let state = self.state.of(kind);
        let own = &records.own;
        let secondaries = self.secondaries(&records);

        let profile = Box::new(self.host.profile());
        let received = state.primary_profile.lock().clone().map(Box::new);
        let known = received.or_else(|| own.primary_profile.clone());

        let upstream = state.upstream.borrow();
        Ok(Some(LinkStatus {
            id: own.id.clone(),
            set_id: own.set_id.clone(),
            epoch: own.epoch,
            advertised: own.advertised.clone(),
            is_demoted: own.side == Side::Demoted,
            secondaries,
            connection: upstream.state,
            primary: upstream.primary.clone(),
            primary_addresses: match own.side {
                Side::Primary => Vec::new(),
                Side::Demoted | Side::Secondary => own.primary_addresses(),
            },
            problem: upstream.problem.clone(),
            warning: state.rival_warning(),
            profile,
            primary_profile: known.unwrap_or_default(),
        }))
    }

    /// Returns the IDs of the secondaries that have used their token.
    pub async fn secondary_ids(&self, kind: Kind) -> Result<Vec<String>> {
        super::secondary_ids(&TransactionView(&self.host.begin()), kind).await
    }

    /// Waits until this secondary is connected to a demoted primary that has chosen it as successor.
    pub async fn wait_for_handover(&self, kind: Kind) {
        let mut upstream = self.state.of(kind).upstream.subscribe();
        let is_chosen = |primary: &PrimaryStatus| primary.is_connected && primary.is_successor;
        // The sender lives as long as `self`, so this cannot fail.
        let _ = upstream.wait_for(|it| it.primary.as_ref().is_some_and(is_chosen)).await.is_ok();
    }

    /// Returns the secondaries and the unused tokens that have not expired. A secondary lists none.
    fn secondaries(&self, records: &Records) -> Vec<SecondaryStatus> {
        let now = self.host.now();
        if records.own.side == Side::Secondary {
            return Vec::new();
        }

        let listed = records.others().filter(|(_, member)| !member.is_expired(now));
        listed.map(|(id, member)| self.secondary(records.kind, id, member)).collect()
    }

    fn secondary(&self, kind: Kind, id: &str, member: &Member) -> SecondaryStatus {
        let state = self.state.of(kind);
        let secondary = state.secondary(id);
        let is_connected = state.is_connected(id);
        let is_pending = member.token_expires.is_some();

        let refusal = secondary.refusal.lock().clone();
        let problem = match refusal {
            _ if is_connected => None,
            Some(refusal) => Some(refusal),
            None if is_pending => None,
            None => Some(format!(
                "the secondary {id} is not connected; check its status and its log, or revoke it \
                 if it no longer exists"
            )),
        };

        let last_heartbeat = *secondary.last_heartbeat.lock();
        let report = secondary.report.borrow().clone();
        SecondaryStatus {
            profile: report.map(|report| report.profile),
            id: id.to_owned(),
            is_pending,
            relays: member.relays,
            is_connected,
            cluster_addresses: member.addresses.clone(),
            api_address: member.api_address.clone(),
            last_heartbeat,
            problem,
        }
    }
}
