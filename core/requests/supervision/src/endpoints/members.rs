//! `sys/storage/raft/configuration`, `promote`, `demote` and `remove-peer`: the members of a
//! clustered storage.

use activation::Active;
use mount::TransactionView;
use sdk::{Context, Error, Flag, JsonSchema, Nothing, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use sys::{Services, events::log_now};

use super::AutopilotConfig;
use crate::{
    cluster::{
        autopilot,
        members::{MemberChange, MemberState},
    },
    facts::Facts,
};

#[derive(Deserialize, JsonSchema)]
struct MemberId {
    /// Node ID of the member.
    #[serde(default)]
    server_id: String,
}

#[derive(JsonSchema, Serialize)]
struct Configuration {
    /// The configuration of the cluster.
    config: Membership,
}

#[derive(JsonSchema, Serialize)]
struct Membership {
    /// Always 0.
    index: u64,
    /// The members of the cluster.
    servers: Vec<Server>,
}

#[derive(JsonSchema, Serialize)]
struct Server {
    /// Cluster address of the member.
    address: String,
    /// Whether the member is the leader.
    leader: bool,
    /// Node ID of the member.
    node_id: String,
    /// Always "3".
    protocol_version: &'static str,
    /// Whether the member is a voter.
    voter: bool,
    /// True for a witness, and otherwise omitted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    witness: bool,
}

/// Paths with which Vault's policies protect the list of a cluster's members.
pub const MEMBER_PATHS: &[&str] = &["storage/raft/configuration", "storage/raft/remove-peer"];

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("storage/raft/configuration", "Lists the Raft peers.")
        .flags(&[Flag::OnDrSecondaries])
        .read(list);

    routes
        .at("storage/raft/promote", "Promotes a peer to voter.")
        .reaches(MEMBER_PATHS)
        .flags(&[Flag::OnDrSecondaries])
        .write(promote)
        .writes(Writes::Local);

    routes
        .at("storage/raft/demote", "Demotes a peer to non-voter. The peer keeps its data.")
        .reaches(MEMBER_PATHS)
        .flags(&[Flag::OnDrSecondaries])
        .write(demote)
        .writes(Writes::Local);

    routes
        .at("storage/raft/remove-peer", "Removes a peer from the Raft cluster.")
        .flags(&[Flag::OnDrSecondaries])
        .write(remove)
        .writes(Writes::Local);
}

/// Returns the members with their health. Fails if the storage is not clustered.
pub(super) async fn read_members(sys: &Services) -> Result<Vec<MemberState>> {
    let facts = sys.part::<Facts>()?;
    facts.clustered()?;

    let active = sys.part::<Active>()?;
    let config = AutopilotConfig::read(&TransactionView(&active.begin())).await?;
    autopilot::member_states(&facts, &active, &config).await
}

async fn list(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Configuration>> {
    let members = read_members(sys).await?;
    let servers = members.into_iter().map(show).collect();
    Reply::new(&Configuration { config: Membership { index: 0, servers } })
}

fn show(MemberState { member, is_witness, .. }: MemberState) -> Server {
    Server {
        address: member.node.address,
        leader: member.leader,
        node_id: member.node.id,
        protocol_version: "3",
        voter: member.voter,
        witness: is_witness,
    }
}

async fn promote(sys: &Services, cx: Context<'_>, input: MemberId) -> Result<Reply> {
    change(sys, cx, &input.server_id, MemberChange::Promote).await
}

async fn demote(sys: &Services, cx: Context<'_>, input: MemberId) -> Result<Reply> {
    change(sys, cx, &input.server_id, MemberChange::Demote).await
}

async fn remove(sys: &Services, cx: Context<'_>, input: MemberId) -> Result<Reply> {
    change(sys, cx, &input.server_id, MemberChange::Remove).await
}

/// Promotes, demotes or removes a cluster member. A repeated call after a conflict of the request
/// has no further effect.
async fn change(sys: &Services, cx: Context<'_>, id: &str, change: MemberChange) -> Result<Reply> {
    if id.is_empty() {
        return Err(Error::invalid("no server id provided"));
    }

    let members = read_members(sys).await?;
    let found = members.iter().map(|state| &state.member).find(|member| member.node.id == id);
    let is_done = match (found, change) {
        (None, MemberChange::Remove) => {
            // A recovery of a Raft lock may have dropped the member, which could then join again.
            // The removal still runs, because it also forbids that.
            if sys.part::<Facts>()?.lock_storage().is_some() {
                autopilot::change_member(&*sys.part()?, &*sys.part()?, id, change).await?;
            }
            return Ok(Reply::none().with_warning(
                "No member has this ID, so nothing was removed. To list the IDs, run \"strongroom \
                 operator raft list-peers\".",
            ));
        }
        (None, _) => return Err(Error::invalid(format!("the cluster has no member \"{id}\""))),
        (Some(member), MemberChange::Promote) => member.voter,
        (Some(member), _) if member.leader => {
            let text = "this server is active, so it must vote; let another one become active with \
                        \"operator step-down\", and then repeat the request";
            return Err(Error::invalid(text));
        }
        (Some(_), _) => false,
    };

    if !is_done {
        autopilot::change_member(&*sys.part()?, &*sys.part()?, id, change).await?;
        log_now(&cx, &format!("a client has {} the cluster member {id:?}", change.verb()));
    }
    Ok(Reply::none())
}
