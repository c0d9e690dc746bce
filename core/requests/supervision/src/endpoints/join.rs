//! `sys/storage/raft/bootstrap/…`: lets a new node join the cluster of a clustered storage.
//!
//! The endpoints need no token, because the new node has none. Instead, it proves that it has the
//! same seal as the cluster.

use plugin_api::{Candidate, NodeIdentity};
use sdk::{Context, Data, Error, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Writes};
use serde::Deserialize;
use serde_json::Value;
use sys::Services;

use crate::cluster::admission;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct ChallengeRequest {
    /// ID of the new node.
    server_id: String,
    /// Random string that proves the response is fresh.
    nonce: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Solution {
    /// ID of the new node.
    server_id: String,
    /// Address of the new node, as host:port.
    cluster_addr: String,
    /// Fingerprint of the new node's key.
    fingerprint: String,
    /// Whether the new node joins as a non-voter.
    non_voter: bool,
    /// Proof that the new node has solved the challenge.
    answer: String,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Returns a challenge for a node that wants to join the cluster.";
    routes
        .at("storage/raft/bootstrap/challenge", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(challenge)
        .writes(Writes::Local);
    let help = "Adds a node that has solved the challenge to the cluster.";
    routes
        .at("storage/raft/bootstrap/answer", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::None)
        .write(answer)
        .writes(Writes::Local);
}

async fn challenge(sys: &Services, _: Context<'_>, input: ChallengeRequest) -> Result<Reply<Data>> {
    if input.server_id.is_empty() {
        return Err(Error::invalid("no server id provided"));
    }
    let challenge = admission::challenge(&*sys.part()?, &input.server_id, &input.nonce).await?;
    match serde_json::to_value(challenge).map_err(Error::internal)? {
        Value::Object(data) => Ok(Reply::data(data)),
        _ => Ok(Reply::data(Data::new())),
    }
}

async fn answer(sys: &Services, _: Context<'_>, input: Solution) -> Result<Reply> {
    let node = NodeIdentity {
        id: input.server_id,
        address: input.cluster_addr,
        fingerprint: input.fingerprint,
    };
    if node.id.is_empty() {
        return Err(Error::invalid("no server_id provided"));
    }
    let candidate = if input.non_voter { Candidate::NonVoter } else { Candidate::Voter };
    admission::admit(&*sys.part()?, node, candidate, &input.answer).await?;
    Ok(Reply::none())
}
