//! `sys/peers/nodes`: the records of enrolled nodes, with their certificates.

use std::{collections::BTreeMap, time::Duration};

use activation::Active;
use jiff::{SignedDuration, Timestamp};
use mount::TransactionView;
use peering::{NewNode, PublicKey, SharedKey};
use plugin_api::Member;
use sdk::{
    Collection, Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, View,
    Writes,
};
use serde::{Deserialize, Serialize};
use sys::{Services, Time};

use super::{ClusterState, config::PeerConfig};
use crate::{cluster::peer_unseal, facts::Facts};

pub(super) const NODES: Collection<NodeRecord> = Collection::new("core/peers/nodes/");

/// Time after its enrollment in which a node can repeat it, and must become a member of a clustered
/// storage.
pub(super) const JOIN_TIME_MAX: SignedDuration = SignedDuration::from_hours(1);
/// Maximum number of enrolled nodes. A new one replaces the oldest that is not in use.
const NODES_MAX: usize = 256;

/// An enrolled node, as the cluster stores it.
#[derive(Deserialize, Serialize)]
pub(super) struct NodeRecord {
    pub(super) node: NewNode,
    /// Key with which the node encrypts its requests.
    pub(super) key: SharedKey,
    pub(super) public_key: PublicKey,
    pub(super) enrolled_at: Timestamp,
    /// Fingerprint with which the node has become a member of a clustered storage. It outlasts a
    /// removal, so that the node cannot return without a new credential.
    pub(super) fingerprint: Option<String>,
    pub(super) certificate: Option<Issued>,
    /// Whether the node has been a member of a Raft lock, and was not removed. It may then join again,
    /// also after the loss of the whole lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_rejoin_lock: bool,
}

/// The newest certificate of a node.
#[derive(Deserialize, Serialize)]
pub(super) struct Issued {
    pem: String,
    names: Vec<String>,
    issued_at: Timestamp,
    ttl_seconds: u64,
}

impl Issued {
    /// Reports whether this certificate has these names and this lifetime, and is in the first third
    /// of that lifetime.
    fn is_current(&self, names: &[String], ttl: Duration, now: Timestamp) -> bool {
        // The age is negative if the clock of an earlier active node was ahead. A certificate from
        // the future stays only if it is less than `JOIN_TIME_MAX` and a third of `ttl` ahead.
        let age = now.duration_since(self.issued_at);
        let is_fresh = age.unsigned_abs() < ttl / 3 && age > -JOIN_TIME_MAX;
        is_fresh && self.names == names && self.ttl_seconds == ttl.as_secs()
    }

    fn expires_at(&self) -> Option<Timestamp> {
        self.issued_at.checked_add(Duration::from_secs(self.ttl_seconds)).ok()
    }
}

impl NodeRecord {
    /// Reports whether the node is a member of the clustered storage.
    pub(super) fn is_member(&self, cluster: &ClusterState) -> bool {
        let member = cluster.member(&self.node.node_id);
        member.is_some_and(|member| Some(&member.fingerprint) == self.fingerprint.as_ref())
    }

    /// Reports whether the node can still become a member of the clustered storage.
    pub(super) fn is_joining(&self, now: Timestamp) -> bool {
        self.fingerprint.is_none() && now.duration_since(self.enrolled_at) < JOIN_TIME_MAX
    }

    /// Reports whether the node is a member, or runs unsealed on a shared storage.
    pub(super) fn is_in_use(&self, cluster: &ClusterState) -> bool {
        match cluster.members {
            Some(_) => self.is_member(cluster),
            // The API address may have changed to that of a load balancer.
            None => cluster.nodes.iter().any(|node| {
                node.api_address == self.node.api_addr || node.name == self.node.cluster_addr
            }),
        }
    }

    /// Returns the time of the node's newest certificate, or else that of its enrollment.
    fn last_seen(&self) -> Timestamp {
        self.certificate.as_ref().map_or(self.enrolled_at, |issued| issued.issued_at)
    }

    /// Returns the node's certificate in PEM, if the cluster has its own authority.
    pub(super) fn certificate_pem(&self) -> Option<String> {
        self.certificate.as_ref().map(|issued| issued.pem.clone())
    }

    /// Issues a new certificate after a third of the lifetime, or if its settings have changed.
    /// Reports whether the record has changed.
    pub(super) async fn renew(
        &mut self,
        view: &dyn View,
        config: &PeerConfig,
        now: Timestamp,
    ) -> Result<bool> {
        let Some(authority) = config.authority(view).await? else {
            return Ok(self.certificate.take().is_some());
        };

        let ttl = config.certificate_ttl();
        let names = self.node.certificate_names(&config.settings.tls_names);
        if self.certificate.as_ref().is_some_and(|issued| issued.is_current(&names, ttl, now)) {
            return Ok(false);
        }

        let pem = authority.issue(&self.node.node_id, &self.public_key, &names, now, ttl);
        let pem = pem.map_err(Error::internal)?;
        self.certificate = Some(Issued { pem, names, issued_at: now, ttl_seconds: ttl.as_secs() });
        Ok(true)
    }
}

#[derive(JsonSchema, Serialize)]
struct NodeList {
    /// IDs of the enrolled nodes.
    keys: Vec<String>,
    /// Details of each node, by its ID.
    key_info: BTreeMap<String, NodeInfo>,
}

#[derive(JsonSchema, Serialize)]
struct NodeInfo {
    /// Name of the node in messages and in `sys/ha-status`.
    node_name: String,
    /// URL of the node's API.
    api_addr: String,
    /// Whether the node has enrolled as a witness.
    witness: bool,
    /// Names in the node's newest certificate.
    certificate_names: Vec<String>,
    /// Expiry of the node's newest certificate. Null if the cluster has no CA of its own.
    certificate_expire_time: Option<Time>,
}

#[derive(Deserialize, JsonSchema)]
struct NodeId {
    /// ID of the node.
    node_id: String,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("peers/nodes", "Lists the enrolled nodes and their certificates.")
        .reaches(&["storage/raft/configuration"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .list(list);
    routes
        .at("peers/nodes/:node_id", "Revokes a node's enrollment, so it gets no more certificates.")
        .reaches(&["storage/raft/configuration"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .delete(delete)
        .writes(Writes::Local);
}

/// Returns all enrolled nodes. The commit does not check that they are unchanged.
pub(super) async fn read_all(view: &dyn View) -> Result<Vec<NodeRecord>> {
    Ok(NODES.records(view, "", 0).await?.into_iter().map(|(_, node)| node).collect())
}

/// Keeps an enrolled node from joining its Raft lock again. This always writes the record, so the
/// commit of a request that has read it before gets a conflict.
pub(crate) async fn forbid_rejoin(active: &Active, id: &str) -> Result<()> {
    let forbid = async |_| {
        let transaction = active.begin();
        let view = TransactionView(&transaction);
        let Some(record) = NODES.get(&view, id).await? else { return Ok(()) };

        // A node without a fingerprint would count as one that has not joined yet.
        let fingerprint = Some(record.fingerprint.unwrap_or_default());
        NODES.put(&view, id, &NodeRecord { fingerprint, may_rejoin_lock: false, ..record })?;
        active.commit(transaction).await
    };
    mount::retry_conflicts(forbid).await
}

/// Keeps the enrolled nodes that are not among `members` from joining their Raft lock again.
pub(crate) async fn forbid_rejoin_except(active: &Active, members: &[Member]) -> Result<()> {
    let transaction = active.begin();
    let view = TransactionView(&transaction);

    for id in NODES.page(&view, "", 0).await?.keys {
        if members.iter().any(|member| member.node.id == id) {
            continue;
        }

        // A node whose record is damaged cannot join, and must not keep this one from becoming active.
        let record = Error::unless_damaged(NODES.get(&view, &id).await)?.flatten();
        if record.is_some_and(|it| it.may_rejoin_lock) {
            forbid_rejoin(active, &id).await?;
        }
    }
    Ok(())
}

/// Deletes the record of the unused node that was seen least recently, if no further node fits.
pub(super) async fn make_room(view: &dyn View, cluster: &ClusterState) -> Result<()> {
    let all = read_all(view).await?;
    if all.len() < NODES_MAX {
        return Ok(());
    }

    match all.iter().filter(|record| !record.is_in_use(cluster)).min_by_key(|it| it.last_seen()) {
        Some(oldest) => NODES.delete(view, &oldest.node.node_id),
        None => Err(Error::invalid(format!("the cluster has {NODES_MAX} nodes; remove one first"))),
    }
}

async fn list(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<NodeList>> {
    let is_clustered = sys.part::<Facts>()?.cluster().is_some();

    let mut key_info = BTreeMap::new();
    for NodeRecord { node, certificate, .. } in read_all(cx.view).await? {
        let info = NodeInfo {
            node_name: node.name(is_clustered).to_owned(),
            api_addr: node.api_addr,
            witness: node.witness,
            certificate_expire_time: certificate.as_ref().and_then(Issued::expires_at).map(Time),
            certificate_names: certificate.map(|issued| issued.names).unwrap_or_default(),
        };
        key_info.insert(node.node_id, info);
    }
    Reply::new(&NodeList { keys: key_info.keys().cloned().collect(), key_info })
}

async fn delete(sys: &Services, cx: Context<'_>, input: NodeId) -> Result<Reply> {
    if !NODES.contains(cx.view, &input.node_id).await? {
        return Err(Error::invalid(
            "no node with this ID is enrolled; \"strongroom operator peer list -nodes\" shows the IDs",
        ));
    }

    // If the enrollment is unreadable, the revocation applies to any member with its ID.
    let record = NODES.get(cx.view, &input.node_id).await.ok().flatten();
    let fingerprint = record.and_then(|record| record.fingerprint);
    let facts = sys.part::<Facts>()?;
    peer_unseal::records::revoke(&facts, cx.view, &input.node_id, fingerprint.as_deref()).await?;

    NODES.delete(cx.view, &input.node_id)?;
    Ok(Reply::none().with_warning(super::CERTIFICATE_SURVIVES))
}
