//! `sys/peers/credentials`: creates, lists and revokes join tokens.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use peering::{ADDRESSES_MAX, Credential, SharedKey};
use sdk::{
    Collection, Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes,
    Seconds, View, Writes,
};
use serde::{Deserialize, Serialize};
use sys::{Services, Time};

use super::{
    ClusterState, invalid,
    nodes::{self, NODES},
};
use crate::facts::Facts;

pub(super) const CREDENTIALS: Collection<CredentialRecord> =
    Collection::new("core/peers/credentials/");

/// Default and maximum lifetime of a credential, in seconds.
const TTL_SECONDS_MAX: u64 = 15 * 60;
/// Maximum number of stored credentials. A new one replaces the oldest that is no longer valid.
const CREDENTIALS_MAX: usize = 100;
/// Fields of the responses that audit entries show in plain text.
const AUDITED: &[&str] = &["id", "node_id", "expire_time"];

/// A join token, as the cluster stores it.
#[derive(Deserialize, Serialize)]
pub(super) struct CredentialRecord {
    pub(super) key: SharedKey,
    created_at: Timestamp,
    pub(super) expires_at: Timestamp,
    /// ID of the only node that may use the credential. Empty for any new node.
    pub(super) for_node: String,
    pub(super) is_revoked: bool,
    pub(super) spent: Option<Spending>,
}

/// The use of a credential.
#[derive(Deserialize, Serialize)]
pub(super) struct Spending {
    pub(super) node_id: String,
    /// Key that the node shares with the cluster. Only its holder may repeat the request.
    pub(super) key: SharedKey,
    pub(super) at: Timestamp,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum CredentialState {
    Valid,
    Spent,
    Expired,
    Revoked,
}

impl CredentialState {
    /// Returns the name in API responses.
    const fn name(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Spent => "spent",
            Self::Expired => "expired",
            Self::Revoked => "revoked",
        }
    }
}

impl CredentialRecord {
    fn state(&self, now: Timestamp) -> CredentialState {
        match &self.spent {
            _ if self.is_revoked => CredentialState::Revoked,
            Some(_) => CredentialState::Spent,
            None if now >= self.expires_at => CredentialState::Expired,
            None => CredentialState::Valid,
        }
    }
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct CreateRequest {
    /// TTL of the join token. The default and the maximum are 15 minutes.
    ttl: Seconds,
    /// URLs at which the new node reaches the cluster. Default: the nodes' addresses.
    addresses: Vec<String>,
    /// ID of the only node that may use the join token. This node may already belong to the
    /// cluster.
    node_id: String,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// The join token for the new node. Keep it secret.
    peer_credential: String,
    /// ID used to list and revoke the join token.
    id: String,
    /// Time at which the join token expires.
    expire_time: Time,
    /// URLs at which the new node looks for the cluster.
    addresses: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct CredentialList {
    /// IDs of the join tokens, oldest first.
    keys: Vec<String>,
    /// Details of each join token, by its ID.
    key_info: BTreeMap<String, CredentialInfo>,
}

#[derive(JsonSchema, Serialize)]
struct CredentialInfo {
    /// "valid", "spent", "expired" or "revoked".
    state: &'static str,
    /// Creation time.
    creation_time: Time,
    /// Time at which the join token expires.
    expire_time: Time,
    /// ID of the node that used the join token, or for which it is reserved.
    node_id: String,
    /// Name of that node in messages and in `sys/ha-status`. Empty unless the node is enrolled.
    node_name: String,
}

#[derive(Deserialize, JsonSchema)]
struct CredentialId {
    /// ID of the join token.
    id: String,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("peers/credentials", "Creates a join token for one new node, or lists join tokens.")
        .reaches(&["storage/raft/configuration", "storage/raft/join"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .list(list)
        .write(create)
        .writes(Writes::Local);
    routes
        .at("peers/credentials/:id", "Revokes a join token.")
        .reaches(&["storage/raft/configuration", "storage/raft/join"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .delete(revoke)
        .writes(Writes::Local);
}

async fn create(sys: &Services, cx: Context<'_>, input: CreateRequest) -> Result<Reply<Created>> {
    let cluster = ClusterState::read(sys).await?;
    if !input.node_id.is_empty() {
        peering::check_node_id(&input.node_id).map_err(invalid)?;
    } else if !cluster.has_ha {
        return Err(Error::invalid(
            "this server has no HA lock, so no node can join it; a cluster needs the storage raft, \
             or a shared storage with ha_enabled or an ha_storage stanza",
        ));
    }

    let expires_at = expiry(input.ttl, cx.now)?;
    let addresses = addresses(cx.view, &cluster, input.addresses).await?;
    make_room(cx.view, cx.now).await?;

    let credential = Credential::generate(&cluster.id, addresses.clone());
    let record = CredentialRecord {
        key: credential.ticket().key,
        created_at: cx.now,
        expires_at,
        for_node: input.node_id,
        is_revoked: false,
        spent: None,
    };
    let id = credential.id();
    CREDENTIALS.put(cx.view, &id, &record)?;

    let peer_credential = credential.encode().expose().clone();
    let created = Created { peer_credential, id, expire_time: Time(expires_at), addresses };
    Ok(Reply::new(&created)?.audited(AUDITED, &[]))
}

/// Returns the time at which a new credential expires. A `ttl` of 0 selects the maximum.
fn expiry(ttl: Seconds, now: Timestamp) -> Result<Timestamp> {
    let seconds = match ttl.0 {
        0 => TTL_SECONDS_MAX,
        seconds @ 1..=TTL_SECONDS_MAX => seconds,
        _ => return Err(Error::invalid("ttl must not be longer than 15m")),
    };
    now.checked_add(SignedDuration::from_secs(seconds.cast_signed())).map_err(Error::internal)
}

/// Returns the addresses for a new credential: the requested ones, or else those of the nodes.
async fn addresses(
    view: &dyn View,
    cluster: &ClusterState,
    requested: Vec<String>,
) -> Result<Vec<String>> {
    let addresses = if requested.is_empty() { cluster.addresses(view).await? } else { requested };
    if !(1..=ADDRESSES_MAX).contains(&addresses.len()) {
        return Err(Error::invalid(format!(
            "a join token needs 1 to {ADDRESSES_MAX} addresses of the cluster; name them with \
             -join-address"
        )));
    }
    addresses.iter().try_for_each(|url| peering::check_url(url)).map_err(invalid)?;
    Ok(addresses)
}

/// Deletes the oldest credentials that are no longer valid, until another one fits.
async fn make_room(view: &dyn View, now: Timestamp) -> Result<()> {
    let all = read_all(view).await?;
    let excess = (all.len() + 1).saturating_sub(CREDENTIALS_MAX);
    let ended = || all.iter().filter(|(_, record)| record.state(now) != CredentialState::Valid);
    if ended().count() < excess {
        return Err(Error::invalid(format!(
            "the cluster has {CREDENTIALS_MAX} unused join tokens; revoke some, or wait until \
             they expire"
        )));
    }
    ended().take(excess).try_for_each(|(id, _)| CREDENTIALS.delete(view, id))
}

/// Returns all credentials with their IDs, the oldest first.
async fn read_all(view: &dyn View) -> Result<Vec<(String, CredentialRecord)>> {
    let mut all = CREDENTIALS.records(view, "", 0).await?;
    all.sort_by_key(|(_, record)| record.created_at);
    Ok(all)
}

async fn list(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<CredentialList>> {
    let is_clustered = sys.part::<Facts>()?.cluster().is_some();
    let enrolled = nodes::read_all(cx.view).await?;
    let all = read_all(cx.view).await?;
    let keys = all.iter().map(|(id, _)| id.clone()).collect();

    let mut key_info = BTreeMap::new();
    for (id, record) in all {
        let node_id = record.spent.as_ref().map_or(&record.for_node, |spent| &spent.node_id);
        let node = enrolled.iter().map(|it| &it.node).find(|node| node.node_id == *node_id);
        let info = CredentialInfo {
            state: record.state(cx.now).name(),
            creation_time: Time(record.created_at),
            expire_time: Time(record.expires_at),
            node_id: node_id.clone(),
            node_name: node.map(|node| node.name(is_clustered).to_owned()).unwrap_or_default(),
        };
        key_info.insert(id, info);
    }
    Reply::new(&CredentialList { keys, key_info })
}

/// Revokes a credential. If a node has spent it but has not joined yet, its enrollment ends, too.
async fn revoke(sys: &Services, cx: Context<'_>, input: CredentialId) -> Result<Reply> {
    let Some(mut record) = CREDENTIALS.get(cx.view, &input.id).await? else {
        return Err(Error::invalid(
            "the cluster has no join token with this ID; \"strongroom operator peer list\" \
             shows the IDs",
        ));
    };

    if let Some(Spending { node_id, key, .. }) = &record.spent
        && let Some(node) = NODES.get(cx.view, node_id).await?.filter(|node| node.key == *key)
    {
        if node.is_in_use(&ClusterState::read(sys).await?) {
            return Err(Error::invalid(format!(
                "the node \"{node_id}\" has already joined with this join token; to exclude the \
                 node, remove it from the cluster"
            )));
        }
        NODES.delete(cx.view, node_id)?;
    }

    record.is_revoked = true;
    CREDENTIALS.put(cx.view, &input.id, &record)?;
    Ok(Reply::none().with_warnings(record.spent.map(|_| super::CERTIFICATE_SURVIVES)))
}
