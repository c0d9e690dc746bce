//! Links between a primary and its secondaries: who may connect, and the connections themselves.
//!
//! Each link has a secret. A new secondary gets a first one in an activation `token`, and replaces it
//! (`register`). Both clusters keep the link in their `records`, which the endpoints change
//! (`manage`). The secondary looks for the primary's active node (`search`) and stays connected
//! (`follow`). The primary answers its greeting (`accept`, `standing`) and serves it (`session`).
//! A primary learns of `promotions` when it `ask`s its secondaries, or when they `announce` them.
//! A cluster that has moved opens a second connection, for the requests of its clients (`relay`).
//!
//! The *epoch* is a number that increases with each promotion. A *move* is a planned switch of
//! roles, after which the demoted cluster relays requests.

mod accept;
pub(crate) mod addresses;
mod announce;
mod ask;
mod channel;
mod follow;
mod formats;
mod held;
mod limits;
mod manage;
mod messages;
mod profile;
mod promotions;
mod readiness;
mod records;
mod register;
mod relay;
mod release;
mod search;
mod session;
mod standing;
mod state;
mod status;
mod token;

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use barrier::{CommitLog, Transaction};
use bytes::Bytes;
pub use cluster::link::{CallError, LinkRequest};
use jiff::Timestamp;
use logical::{Result, View};
use mount::TransactionView;
use serde::{Deserialize, Serialize};

pub use self::{
    accept::{answer_as_standby, answer_when_sealed},
    addresses::{ADDRESSES_MAX, parse_address},
    announce::PROMOTION_ASKING_MAX,
    ask::Answer,
    formats::{DATA_FORMAT, Reader},
    manage::{IssuedToken, TokenRequest},
    profile::{ClusterSize, DifferenceKind, Failure, ProbeRequest, Profile},
    promotions::Superseded,
    register::Registration,
    relay::{RelayPermit, is_relay},
    release::check_release,
    state::LinkState,
    status::{ConnectionState, LinkStatus, PrimaryStatus, SecondaryStatus},
};
use crate::{Link, Roles};

/// Returns the ID that all clusters of a replication share, and its epoch. `view` is the view of the
/// root namespace.
pub async fn origin(view: &dyn View, kind: Kind) -> Result<Option<(String, u64)>> {
    let own = records::read::<records::Own>(view, records::own_key(kind)).await?;
    Ok(own.map(|own| (own.set_id, own.epoch)))
}

/// Returns the IDs of the secondaries that have used their token. `view` is the view of the root
/// namespace.
pub async fn secondary_ids(view: &dyn View, kind: Kind) -> Result<Vec<String>> {
    let records = records::Records::read(view, kind).await?;
    let records = records.filter(|records| records.own.side != records::Side::Secondary);
    Ok(records.iter().flat_map(|it| it.registered()).map(|(id, _)| id.clone()).collect())
}

/// The kind of replication.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Disaster recovery: the secondary gets all data, and serves no clients.
    Dr,
    /// Performance replication: the secondary gets the shared data, and serves its own clients.
    Performance,
}

impl Kind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Dr, Self::Performance];

    /// Returns the name of the kind in the paths of the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Dr => "dr",
            Self::Performance => "performance",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The facts that a cluster tells the other end of a link.
#[derive(Clone, Debug)]
pub struct Identity {
    /// ID of this cluster, which replication never changes.
    pub cluster_id: String,
    /// Name of this cluster. The first primary uses it as the ID of its own link.
    pub cluster_name: String,
    /// Address of the active node for clients, or empty.
    pub api_address: String,
    /// Version of the server.
    pub release: String,
    /// The newest format of stored data that the server reads: [`DATA_FORMAT`].
    pub data_format: u32,
}

/// Reason why the transfer of data on a connection has ended.
#[derive(Clone, Debug)]
pub struct Stopped {
    /// The sentence for the log, with the remedy.
    pub problem: String,
    /// Whether an immediate retry would fail in the same way.
    pub needs_operator: bool,
}

/// One activation of a node, as its links use it.
#[async_trait]
pub trait Host: Send + Sync {
    /// Returns the facts about this cluster.
    fn identity(&self) -> Identity;

    /// Returns the roles of this cluster, which do not change during an activation.
    fn roles(&self) -> Roles;

    /// Returns the current time.
    fn now(&self) -> Timestamp;

    /// Begins a transaction.
    fn begin(&self) -> Transaction;

    /// Commits a transaction.
    async fn commit(&self, transaction: Transaction) -> Result<()>;

    /// Opens the cluster port if it is closed. Returns the cluster addresses of all nodes, the most
    /// useful first. The list is empty if the configuration names no address.
    async fn addresses(&self) -> Result<Vec<String>>;

    /// Sends data to a secondary until the link fails. The future may be dropped at any time.
    async fn send(&self, kind: Kind, id: &str, link: Link) -> Stopped;

    /// Completes changes that this secondary has received but not applied.
    async fn recover(&self, kind: Kind) -> Result<(), Stopped>;

    /// Applies the data of the primary until the link fails. The future may be dropped at any time.
    async fn receive(&self, kind: Kind, link: Link) -> Stopped;

    /// Waits until a secondary has applied the last commit of this demoted primary.
    async fn delivered(&self, kind: Kind, id: &str);

    /// Answers a call of a performance secondary.
    async fn answer(&self, id: &str, request: Bytes) -> Bytes;

    /// Returns the commits of this activation, if it numbers them.
    fn log(&self) -> Option<&CommitLog> {
        None
    }

    /// Returns the profile of this cluster, within the limits of [`Profile::bounded`].
    fn profile(&self) -> Profile {
        Profile::default()
    }

    /// Makes this secondary repeat its probes soon, because its primary has done so.
    fn probe_again(&self) {}

    /// Checks before a planned switch that this secondary could serve: repeats its probes, and
    /// loads its data as a test.
    async fn prove(&self) -> Result<()> {
        Ok(())
    }

    /// Returns the standby or secondary of this cluster that supports the lowest data format.
    fn oldest_reader(&self) -> Option<Reader> {
        None
    }

    /// Returns the code of a condition for which this cluster refuses nearly all clients.
    fn outage(&self) -> Option<&'static str> {
        None
    }

    /// Reports whether an operator has started this cluster on hold, as for a drill.
    fn is_on_hold(&self) -> bool {
        false
    }

    /// Stops serving clients, because another cluster has replaced this primary.
    fn supersede(&self, _superseded: Superseded) {}

    /// Reports whether this primary serves no clients, because another cluster has replaced it.
    fn is_superseded(&self) -> bool {
        false
    }

    /// Reports whether this primary has a path filter for a performance secondary, if it can tell.
    async fn has_filter(&self, _id: &str) -> Option<bool> {
        None
    }
}

/// The links of one activation.
#[derive(Clone)]
pub struct Links {
    host: Arc<dyn Host>,
    state: Arc<LinkState>,
}

impl Links {
    /// Combines a host with its state. All values for one activation must share the state.
    pub fn new(host: Arc<dyn Host>, state: Arc<LinkState>) -> Self {
        Self { host, state }
    }

    /// Serves the secondaries and follows the primary, as the roles demand. Never returns. Drop the
    /// future to close all connections.
    pub async fn run(&self) -> Result<()> {
        let roles = self.host.roles();
        tokio::join!(
            self.accept_all(),
            self.connect_out(roles, Kind::Dr),
            self.connect_out(roles, Kind::Performance)
        );
        Ok(())
    }

    /// Opens the connections that this cluster needs for its role of one kind.
    async fn connect_out(&self, roles: Roles, kind: Kind) {
        if roles.is_secondary(kind) {
            self.follow(kind).await;
        } else if roles.is_primary(kind) {
            self.announce(kind).await;
        }
    }

    /// Sends a call to the performance primary. See [`LinkState::call`].
    pub async fn call(&self, request: Bytes) -> Result<Bytes, CallError> {
        self.state.call(request).await
    }

    /// Reads the records of one kind.
    async fn read(&self, kind: Kind) -> Result<Option<records::Records>> {
        records::Records::read(&TransactionView(&self.host.begin()), kind).await
    }

    /// Changes the records in a separate commit, and retries after a conflict. `change` gets `None`
    /// if replication of this kind is disabled.
    async fn update<T: Send>(
        &self,
        kind: Kind,
        change: impl Fn(Option<&mut records::Records>) -> Result<T> + Sync,
    ) -> Result<T> {
        mount::retry_conflicts(|_| async {
            let transaction = self.host.begin();
            let view: &dyn View = &TransactionView(&transaction);
            let before = records::Records::read(view, kind).await?;
            let mut after = before.clone();
            let result = change(after.as_mut())?;

            if let Some(after) = after.filter(|after| Some(after) != before.as_ref()) {
                after.write(view, before.as_ref())?;
                self.host.commit(transaction).await?;
            }
            Ok(result)
        })
        .await
    }
}
