//! Requests of enrolled nodes: `sys/peers/check-in` renews a certificate, and `sys/peers/admit` adds
//! the node to a clustered storage.

use std::time::Duration;

use activation::{
    Active,
    storage_calls::{member_error, member_op},
};
use peering::{ADMIT, CHECK_IN, CheckIn, Envelope, StorageMember};
use plugin_api::Candidate;
use sdk::{Context, Error, Flag, PathAuth, Reply, Result, Routes, Writes};
use serde::de::DeserializeOwned;
use sys::Services;

use super::{
    ClusterState, Encrypted, addressed_cluster,
    config::PeerConfig,
    invalid,
    nodes::{NODES, NodeRecord},
    respond,
};
use crate::{
    cluster::{enrolled::identity, lock_cluster::replacement},
    facts::Facts,
    proof::Admissions,
};

/// Longest time between two requests of a node. A new shared name reaches all nodes in this time.
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// Length of the fingerprint of a storage member: SHA-256 in hex.
const FINGERPRINT_CHARS: usize = 64;

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Returns the current certificate of an enrolled node, and the cluster's addresses.";
    routes
        .at("peers/check-in", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(check_in)
        .writes(Writes::Local);
    let help = "Adds an enrolled node to the Raft cluster.";
    routes
        .at("peers/admit", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(admit)
        .writes(Writes::Local);
}

async fn check_in(sys: &Services, cx: Context<'_>, request: Envelope) -> Result<Reply<Encrypted>> {
    let active = sys.part::<Active>()?;
    let _checking_in = Admissions::of(&active).running.read().await;

    let cluster = addressed_cluster(sys, &request).await?;
    let (mut record, ()) = authenticate(cx, &cluster, &request, CHECK_IN).await?;

    // The active node may have failed after `admit` has added the member, but before it has stored
    // the record. The check-in then completes the record.
    let member = cluster.member(&request.id);
    let lacks_fingerprint = member.is_some() && record.fingerprint.is_none();
    if lacks_fingerprint {
        record.fingerprint = member.map(|member| member.fingerprint.clone());
    }

    let is_in_lock = cluster.has_lock_cluster() && member.is_some();
    let is_new_in_lock = is_in_lock && !record.may_rejoin_lock;
    record.may_rejoin_lock |= is_in_lock;

    let config = PeerConfig::read(cx.view).await?;
    let is_renewed = record.renew(cx.view, &config, cx.now).await?;
    if is_renewed || lacks_fingerprint || is_new_in_lock {
        NODES.put(cx.view, &request.id, &record)?;
    }

    let response = CheckIn {
        addresses: cluster.addresses(cx.view).await?,
        members: cluster.members.unwrap_or_default(),
        certificate: record.certificate_pem(),
        api_addr: Some(record.node.api_addr.clone()),
        // A certificate is renewed after a third of its lifetime. The node asks at least twice in
        // that time.
        interval: (config.certificate_ttl() / 6).min(INTERVAL_MAX).as_secs(),
    };
    respond(&request, &record.key, &request.id, &response)
}

async fn admit(sys: &Services, cx: Context<'_>, request: Envelope) -> Result<Reply<Encrypted>> {
    let active = sys.part::<Active>()?;
    let _admitting = Admissions::of(&active).running.read().await;

    let cluster = addressed_cluster(sys, &request).await?;
    let (mut record, member): (_, StorageMember) =
        authenticate(cx, &cluster, &request, ADMIT).await?;
    let id = &request.id;
    check_identity(&member, id)?;

    let has_lost_data = record.fingerprint.as_ref().is_some_and(|it| *it != member.fingerprint);
    if has_lost_data && cluster.has_clustered_storage() {
        return Err(Error::invalid(format!(
            "the node \"{id}\" has lost the data with which it joined; remove it with \"strongroom \
             operator raft remove-peer {id}\", and set it up again with a new join token"
        )));
    }
    record.fingerprint = Some(member.fingerprint.clone());
    record.may_rejoin_lock = cluster.has_lock_cluster();

    // Adding a member again changes nothing, so the handler may run again after a conflict.
    let facts = sys.part::<Facts>()?;
    let node = identity(member);
    let candidate = replacement::make_room(&facts, &node, Candidate::Voter).await?;
    facts.clustered()?.add(member_op(), node, candidate).await.map_err(member_error)?;

    NODES.put(cx.view, id, &record)?;
    respond(&request, &record.key, id, &())
}

/// Checks the identity with which the node that has enrolled as `id` wants to become a member.
fn check_identity(member: &StorageMember, id: &str) -> Result<()> {
    peering::check_host_port(&member.address).map_err(invalid)?;

    let is_hex = member.fingerprint.chars().all(|c| c.is_ascii_hexdigit());
    if member.id != id || member.fingerprint.len() != FINGERPRINT_CHARS || !is_hex {
        return Err(Error::invalid(format!(
            "the node has enrolled as \"{id}\", but its storage has another identity; set this \
             node_id in the stanza of Raft, which is storage or ha_storage"
        )));
    }
    Ok(())
}

/// Decrypts the request of an enrolled node. Fails if the node was removed from a clustered storage,
/// or has not joined it in time.
async fn authenticate<T: DeserializeOwned>(
    cx: Context<'_>,
    cluster: &ClusterState,
    request: &Envelope,
    path: &str,
) -> Result<(NodeRecord, T)> {
    let record = NODES.get(cx.view, &request.id).await?;
    let opened = record.and_then(|it| request.open(&it.key, path).map(|content| (it, content)));
    let Some((record, content)) = opened else {
        return Err(Error::invalid(
            "this node is not enrolled in the cluster; set it up again with a join token from \
             \"strongroom operator peer create -node-id=ID\"",
        ));
    };

    let is_outside = if cluster.has_clustered_storage() {
        !record.is_member(cluster) && !record.is_joining(cx.now)
    } else {
        // The nodes of a shared storage keep their certificates when the HA lock is added or
        // created anew. So a former member that is gone counts as removed only without
        // `may_rejoin_lock`. Release 0.5.0 does not store that flag, so under it each such member
        // counts as removed.
        let is_gone = record.fingerprint.is_some() && cluster.member(&request.id).is_none();
        is_gone && !record.may_rejoin_lock
    };

    if is_outside && cluster.members.is_some() {
        return Err(Error::invalid(
            "this node was removed from the cluster, or has not joined it within an hour; repeat \
             \"strongroom operator setup\" on it with -join and a new join token",
        ));
    }
    Ok((record, content))
}
