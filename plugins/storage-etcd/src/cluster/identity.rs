//! Keeps all connections on one etcd cluster, and follows that cluster through a restore.
//!
//! A restore usually changes the cluster ID. The new cluster replaces the previous one only if it
//! has this server's data, most configured addresses lead to it, and no previous member responds.
//!
//! The data is recognized by its *marks*: the keys below [`SERIES_PREFIX`], to which the server
//! gives random names.

use std::{collections::BTreeSet, time::Duration};

use etcd_client::{Client, Error as ClientError, GetOptions, GetResponse};
use plugin_api::{ErrorKind, key::SERIES_PREFIX};
use tokio::{task::JoinSet, time::Instant};

use super::{Cluster, kv};
use crate::{
    error::{Failure, Retry},
    keys::Keys,
    status::identify,
};

/// Maximum number of keys by which the data is recognized. A cluster usually has one.
const MARKS_MAX: u8 = 64;

/// The number of restores that this provider has followed. After a restore, etcd can use revisions
/// again, so a revision is meaningful only within its generation.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Generation(pub(crate) usize);

/// What this provider knows about its etcd cluster.
#[derive(Default)]
pub(super) struct Identity {
    id: Option<u64>,
    replaced_ids: Vec<u64>,
    replaced_at: Option<Instant>,
    /// Keys that only this server's data has.
    marks: BTreeSet<Vec<u8>>,
}

/// The cluster to which a member says that it belongs.
struct ClusterReport {
    url: String,
    cluster_id: u64,
}

impl Identity {
    /// Returns the generation if `id` is that of the current cluster. The first call makes `id` the
    /// current cluster.
    fn generation_of(&mut self, id: u64) -> Option<Generation> {
        let current = *self.id.get_or_insert(id);
        (current == id).then_some(Generation(self.replaced_ids.len()))
    }
}

impl Cluster {
    pub(crate) fn generation(&self) -> Generation {
        Generation(self.shared.identity.lock().replaced_ids.len())
    }

    /// Reports whether this provider has switched to a restored cluster less than `time` ago.
    pub(crate) fn was_replaced_within(&self, time: Duration) -> bool {
        self.shared.identity.lock().replaced_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Reads the marks from a member. If the member belongs to the current cluster, also remembers
    /// them.
    pub(crate) async fn read_marks(&self, client: &Client) -> Result<GetResponse, ClientError> {
        let prefix = Keys::new(&self.shared.config.path).entry(SERIES_PREFIX);
        let options = GetOptions::new().with_prefix().with_keys_only().with_limit(MARKS_MAX.into());
        let response = kv(client).get(prefix, Some(options)).await?;

        let mut identity = self.shared.identity.lock();
        if response.header().map(|header| header.cluster_id()) == identity.id {
            let room = usize::from(MARKS_MAX).saturating_sub(identity.marks.len());
            identity.marks.extend(response.kvs().iter().take(room).map(|it| it.key().to_vec()));
        }
        Ok(response)
    }

    /// Fails unless the member with the cluster ID `id` belongs to the current cluster, or to its
    /// restored successor. Switches to that successor, which begins a new generation.
    pub(super) async fn verify_cluster(
        &self,
        client: &Client,
        id: u64,
    ) -> Result<Generation, Failure> {
        if let Some(generation) = self.shared.identity.lock().generation_of(id) {
            return Ok(generation);
        }

        let marks = self.read_marks(client).await?;
        if !marks.kvs().iter().any(|it| self.shared.identity.lock().marks.contains(it.key())) {
            return Err(other_cluster(
                "the server does not recognize its data there; correct \"address\", or restore a \
                 backup of etcd. A restarted server accepts any cluster",
            ));
        }

        let reports = self.ask_for_cluster_ids().await;

        let mut identity = self.shared.identity.lock();
        if let Some(previous) = identity.id
            && self.most_addresses_lead_to(id, &reports)
            && reports.iter().all(|report| report.cluster_id != previous)
            && !identity.replaced_ids.contains(&id)
        {
            tracing::warn!(
                "etcd was restored: the cluster {id:x} has replaced {previous:x}, and has this \
                 server's data; using the new cluster"
            );
            identity.replaced_ids.push(previous);
            identity.replaced_at = Some(Instant::now());
            identity.id = Some(id);
        }

        identity.generation_of(id).ok_or_else(|| {
            other_cluster(
                "has a copy of the data; correct \"address\". To finish a restore, stop all previous \
                 members, and start most addresses with a new --initial-cluster-token",
            )
        })
    }

    /// Reports whether more than half of the configured addresses lead to the cluster `id`.
    fn most_addresses_lead_to(&self, id: u64, reports: &[ClusterReport]) -> bool {
        let configured = &self.shared.config.endpoints;
        let moved = reports.iter().filter(|it| it.cluster_id == id && configured.contains(&it.url));
        moved.count() > configured.len() / 2
    }

    /// Returns the report of each known member that responds.
    async fn ask_for_cluster_ids(&self) -> Vec<ClusterReport> {
        let urls: Vec<String> =
            self.current_members().ordered.iter().map(|it| it.url.clone()).collect();

        let mut tasks = JoinSet::new();
        for url in urls {
            tasks.spawn(self.clone().ask_for_cluster_id(url));
        }

        let mut reports = Vec::new();
        while let Some(joined) = tasks.join_next().await {
            reports.extend(joined.ok().flatten());
        }
        reports
    }

    /// Asks one member over a new connection. Returns `None` if the member does not respond in time.
    async fn ask_for_cluster_id(self, url: String) -> Option<ClusterReport> {
        let config = &self.shared.config;
        let asking = async {
            let client = self.open_client(&url).await.ok()?;
            identify(&client, Keys::new(&config.path).root()).await.ok()
        };

        let status = dial::timeout(config.request_timeout, asking).await.ok()??;
        Some(ClusterReport { url, cluster_id: status.cluster_id })
    }
}

fn other_cluster(detail: &str) -> Failure {
    let message = format!("this member belongs to another cluster than before, and {detail}");
    Failure::not_applied(ErrorKind::Unavailable, message, Retry::OtherMember)
}
