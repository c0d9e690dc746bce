//! `sys/peers/enroll`: records a new node that has a join token or the cluster's KMS key.
//!
//! One commit spends the credential and stores the node. If several machines race for a credential,
//! the commits of all but one conflict, and their second attempt finds the credential spent.

use jiff::Timestamp;
use logical::Reason;
use peering::{
    ClusterPlugins, ENROLL, EnrollRequest, EnrollResponse, Envelope, NewNode, SealChallenge,
    SharedKey, SharedSettings,
};
use sdk::{Context, Error, Flag, Nothing, PathAuth, Reply, Result, Routes, View, Writes};
use serde_json::Value;
use sys::Services;

use super::{
    ClusterState, Encrypted, addressed_cluster,
    config::PeerConfig,
    credentials::{CREDENTIALS, CredentialRecord, Spending},
    invalid,
    nodes::{self, JOIN_TIME_MAX, NODES, NodeRecord},
    respond,
};
use crate::{
    cluster::{admission, sharing::inquiry},
    facts::Facts,
};

const NEW_CREDENTIAL: &str = "create a new one with \"strongroom operator peer create\"";

/// A request whose sender has proved that it knows a secret.
struct Authenticated {
    /// The proved secret, which also encrypts the response.
    secret: SharedKey,
    content: EnrollRequest,
    /// The credential to which the secret belongs. `None` if the node has used the cluster's KMS key.
    credential: Option<CredentialRecord>,
}

/// Whether an operator has created a credential for the ID of the node that enrolls.
#[derive(Clone, Copy, Eq, PartialEq)]
enum IdReservation {
    /// The node may have the ID and the address of an existing node.
    Reserved,
    Unreserved,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Returns a secret that only a machine with the cluster's KMS key can unwrap.";
    routes
        .at("peers/challenge", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(challenge)
        .writes(Writes::Nothing);

    let help = "Enrolls a new node that has a join token or has solved the challenge.";
    routes
        .at("peers/enroll", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(enroll)
        .writes(Writes::Local);
}

async fn challenge(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<SealChallenge>> {
    let cluster = ClusterState::read(sys).await?;
    if !cluster.has_ha || cluster.seal_kind == seal::SHAMIR {
        return Err(Error::invalid(
            "a node can join without a join token only if the cluster has an HA lock and a seal \
             with a KMS; create a join token with \"strongroom operator peer create\"",
        ));
    }
    let challenge = admission::enrollment_challenge(&*sys.part()?).await?;
    Reply::new(&SealChallenge { cluster_id: cluster.id, challenge })
}

/// Handles both requests of a new node. A preview returns the settings and stores nothing. An
/// enrollment also stores the node and spends its credential.
async fn enroll(sys: &Services, cx: Context<'_>, request: Envelope) -> Result<Reply<Encrypted>> {
    let view = cx.view;
    let now = cx.now;
    let cluster = addressed_cluster(sys, &request).await?;
    let Authenticated { secret, content, credential } = authenticate(sys, view, &request).await?;

    let (key, is_witness) = match &content {
        EnrollRequest::Preview { key, witness, .. } => (key, *witness),
        EnrollRequest::Enroll { key, node, .. } => (key, node.witness),
    };
    if let Some(credential) = &credential {
        check_credential(credential, key, now).inspect_err(|error| {
            let client = cx.request.peer.address;
            tracing::warn!(credential = request.id, %client, "refused a new node: {error}");
        })?;
    }
    if is_witness && !cluster.has_clustered_storage() {
        return Err(Error::invalid(
            "only a cluster with the storage raft can have a witness; join this node as a data node",
        ));
    }

    let facts = &*sys.part::<Facts>()?;
    let config = PeerConfig::read(view).await?;
    let settings = config.for_node(&cluster, is_witness);
    let mut response = EnrollResponse {
        plugins: Some(plugins_for(facts, &settings)),
        settings,
        unseal_from_peers: facts.settings.unseal_from_peers,
        addresses: cluster.addresses(view).await?,
        certificate: None,
        answer: answer(facts, &content).await,
    };
    let EnrollRequest::Enroll { key, node, public_key } = content else {
        return respond(&request, &secret, "", &response);
    };

    node.check().map_err(invalid)?;
    let new = NodeRecord {
        node,
        key,
        public_key,
        enrolled_at: now,
        fingerprint: None,
        certificate: None,
        may_rejoin_lock: false,
    };
    let mut record = match credential {
        Some(credential) => spend(view, &cluster, &request.id, credential, new).await?,
        None => register(view, &cluster, new, IdReservation::Unreserved).await?,
    };
    record.renew(view, &config, now).await?;
    let node_id = record.node.node_id.clone();
    NODES.put(view, &node_id, &record)?;
    log_on_commit(view, node_id.clone(), request.id.clone());

    response.certificate = record.certificate_pem();
    respond(&request, &secret, &node_id, &response)
}

fn log_on_commit(view: &dyn View, node: String, credential: String) {
    view.on_commit(Box::new(move || tracing::info!(node, credential, "a node has enrolled")));
}

/// Answers the question of a preview, unless only a newer release knows it.
async fn answer(facts: &Facts, request: &EnrollRequest) -> Option<Value> {
    let EnrollRequest::Preview { question, .. } = request else { return None };
    let question = serde_json::from_value(question.clone()?).ok()?;

    serde_json::to_value(inquiry::answer(facts, &question).await).ok()
}

/// Describes the plugins of the providers that a new node receives.
fn plugins_for(facts: &Facts, settings: &SharedSettings) -> ClusterPlugins {
    let describe = &facts.settings.join.plugins;
    let Some(seal) = &settings.seal else { return describe(seal::SHAMIR) };

    let auto_seals = facts.protection.providers().into_iter().map(|(name, _)| name.to_string());
    ClusterPlugins { auto_seals: auto_seals.collect(), ..describe(&seal.kind) }
}

/// Decrypts a request with the credential that it names, or else with the key of the challenge.
async fn authenticate(
    sys: &Services,
    view: &dyn View,
    request: &Envelope,
) -> Result<Authenticated> {
    let open = |key: SharedKey| request.open::<EnrollRequest>(&key, ENROLL).map(|it| (key, it));
    if request.id.is_empty() {
        let opened = admission::enrollment_key(&*sys.part()?).await?.and_then(open);
        let (secret, content) = opened.ok_or_else(|| {
            Error::invalid("the challenge is no longer valid; request a new one")
                .with_reason(Reason::StaleChallenge)
        })?;
        return Ok(Authenticated { secret, content, credential: None });
    }

    let credential = CREDENTIALS.get(view, &request.id).await?;
    let Some((secret, content)) = credential.as_ref().and_then(|it| open(it.key.clone())) else {
        let text = format!("the cluster does not know this join token; {NEW_CREDENTIAL}");
        return Err(Error::invalid(text));
    };
    Ok(Authenticated { secret, content, credential })
}

/// Checks that the machine with this key may use a credential now.
fn check_credential(credential: &CredentialRecord, key: &SharedKey, now: Timestamp) -> Result<()> {
    let problem = match &credential.spent {
        _ if credential.is_revoked => "the join token was revoked".to_owned(),
        Some(spent) if spent.key != *key => format!(
            "another machine has already used the join token, as the node \"{}\"",
            spent.node_id
        ),
        Some(spent) if now.duration_since(spent.at) < JOIN_TIME_MAX => return Ok(()),
        None if now < credential.expires_at => return Ok(()),
        Some(_) | None => format!(
            "the join token has expired at {:.0} by the clock of the cluster",
            credential.expires_at
        ),
    };
    Err(Error::invalid(format!("{problem}; {NEW_CREDENTIAL}")))
}

/// Marks a credential as spent by a node, and returns the record to store for this node.
///
/// A repeated request gets the existing record. It may correct the node's names, but only before the
/// node has joined and before the credential expires.
async fn spend(
    view: &dyn View,
    cluster: &ClusterState,
    id: &str,
    mut credential: CredentialRecord,
    new: NodeRecord,
) -> Result<NodeRecord> {
    let is_reserved = !credential.for_node.is_empty();
    if is_reserved && credential.for_node != new.node.node_id {
        return Err(Error::invalid(format!(
            "the join token is only for the node \"{}\"; use this node ID, or {NEW_CREDENTIAL}",
            credential.for_node
        )));
    }

    if let Some(spent) = &credential.spent {
        let may_change = |old: &NodeRecord| {
            let has_joined = old.fingerprint.is_some() || old.is_in_use(cluster);
            !has_joined && new.enrolled_at < credential.expires_at
        };
        match NODES.get(view, &spent.node_id).await?.filter(|old| old.key == new.key) {
            Some(old) if old.node == new.node && old.public_key == new.public_key => {
                return Ok(old);
            }
            Some(old) if may_change(&old) => NODES.delete(view, &spent.node_id)?,
            Some(_) | None => {
                return Err(Error::invalid(format!(
                    "this machine has already used the join token, as the node \"{}\"; \
                     {NEW_CREDENTIAL}",
                    spent.node_id
                )));
            }
        }
    }

    let reservation = if is_reserved { IdReservation::Reserved } else { IdReservation::Unreserved };
    let record = register(view, cluster, new, reservation).await?;
    credential.spent = Some(Spending {
        node_id: record.node.node_id.clone(),
        key: record.key.clone(),
        at: record.enrolled_at,
    });
    CREDENTIALS.put(view, id, &credential)?;
    Ok(record)
}

/// Returns the record to store for a new node. Fails if another node has its ID or address, unless
/// an operator has reserved the credential for this ID.
async fn register(
    view: &dyn View,
    cluster: &ClusterState,
    mut new: NodeRecord,
    reservation: IdReservation,
) -> Result<NodeRecord> {
    let old = NODES.get(view, &new.node.node_id).await?;
    if reservation == IdReservation::Unreserved {
        let of_same_machine = old.as_ref().filter(|old| old.key == new.key);
        if of_same_machine.is_none() {
            check_id_is_free(cluster, &new, old.as_ref())?;
        }
        let keeps_address = of_same_machine.is_some_and(|old| old.node == new.node);
        if !keeps_address {
            check_address_is_free(cluster, &new.node)?;
        }
    }

    if old.is_none() {
        nodes::make_room(view, cluster).await?;
    }

    let member = cluster.member(&new.node.node_id);
    new.fingerprint = member.map(|member| member.fingerprint.clone());
    new.may_rejoin_lock = member.is_some() && cluster.has_lock_cluster();
    Ok(new)
}

/// Fails if a member, or an enrolled node that may still be in use, has the ID of the `new` node.
/// `old` is the stored record with this ID.
fn check_id_is_free(
    cluster: &ClusterState,
    new: &NodeRecord,
    old: Option<&NodeRecord>,
) -> Result<()> {
    let id = &new.node.node_id;
    // A machine with the same API address replaces an earlier one that has failed. A record with
    // another address blocks the ID while its node can still join. If the cluster has no list of
    // members, such a record always blocks the ID.
    let blocks = |old: &NodeRecord| {
        old.node.api_addr != new.node.api_addr
            && (cluster.members.is_none() || old.is_joining(new.enrolled_at))
    };

    let command = match cluster.member(id) {
        Some(_) => format!("raft remove-peer {id}"),
        None if old.is_some_and(blocks) => format!("peer revoke -node {id}"),
        None => return Ok(()),
    };
    Err(Error::invalid(format!(
        "the cluster already has a node with the ID \"{id}\"; choose another node ID, or remove a \
         lost node with \"strongroom operator {command}\""
    )))
}

/// Fails if another node of the cluster has the API address or the cluster address of a new node.
fn check_address_is_free(cluster: &ClusterState, node: &NewNode) -> Result<()> {
    // The API addresses of standbys count only if the cluster has no list of members. The heartbeat
    // of a standby is still listed for a while after its removal from the members.
    let running = cluster.nodes.iter().filter(|it| it.active || cluster.members.is_none());
    let others = cluster.members.iter().flatten().filter(|member| member.id != node.node_id);
    let mut taken = running.map(|it| &it.api_address).chain(others.map(|member| &member.address));

    match taken.find(|address| [&node.api_addr, &node.cluster_addr].contains(address)) {
        Some(address) => Err(Error::invalid(format!(
            "a node of the cluster already has the address {address}; run the setup on the new \
             machine, with an address of that machine"
        ))),
        None => Ok(()),
    }
}
