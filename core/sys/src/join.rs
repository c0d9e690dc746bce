//! `sys/storage/raft/bootstrap`: lets a new node join the cluster of a clustered storage.
//!
//! The endpoints need no token, because the new node has none. Instead, it proves that it has the
//! same seal as the cluster.
//!
//! `bootstrap` itself only returns an error. In OpenBao, it creates a cluster of nodes that use
//! Raft only for the HA lock. Strongroom does not support this.

use logical::{Error, Field, FieldType, Fields, Operation, Path, PathAuth, Response, Result};
use plugin_api::{Candidate, NodeIdentity};

use crate::Services;

const CHALLENGE_FIELDS: &[Field] = &[
    Field::new("server_id", FieldType::String, "ID of the new node."),
    Field::new("nonce", FieldType::String, "Random text, which proves that the response is new."),
];
const ANSWER_FIELDS: &[Field] = &[
    Field::new("server_id", FieldType::String, "ID of the new node."),
    Field::new("cluster_addr", FieldType::String, "Address of the new node, as host:port."),
    Field::new("fingerprint", FieldType::String, "Fingerprint of the new node's key."),
    Field::new("non_voter", FieldType::Bool, "Whether the new node never votes."),
    Field::new("answer", FieldType::String, "Proof that the new node has solved the challenge."),
];

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("storage/raft/bootstrap")
            .auth(PathAuth::None)
            .help("Returns an error that says how to add a node.")
            .on(Operation::Update, |sys, _, _| Box::pin(async move { bootstrap(sys) })),
        Path::new("storage/raft/bootstrap/challenge")
            .auth(PathAuth::None)
            .fields(CHALLENGE_FIELDS)
            .help("Returns a challenge for a node that wants to join the cluster.")
            .on(Operation::Update, |sys, _, fields| {
                Box::pin(async move { challenge(sys, &fields).await })
            }),
        Path::new("storage/raft/bootstrap/answer")
            .auth(PathAuth::None)
            .fields(ANSWER_FIELDS)
            .help("Adds a node that has solved the challenge to the cluster.")
            .on(Operation::Update, |sys, _, fields| {
                Box::pin(async move { answer(sys, &fields).await })
            }),
    ]
}

fn bootstrap(sys: &Services) -> Result<Response> {
    sys.control.storage_cluster()?;
    Err(Error::invalid(
        "no bootstrap is needed, because sys/init creates the cluster; to add a node, use \
         sys/storage/raft/join on the new node, or retry_join in its configuration",
    ))
}

async fn challenge(sys: &Services, fields: &Fields) -> Result<Response> {
    let server_id = fields.str("server_id");
    if server_id.is_empty() {
        return Err(Error::invalid("no server id provided"));
    }
    Ok(Response::data(sys.control.challenge(server_id, fields.str("nonce")).await?))
}

async fn answer(sys: &Services, fields: &Fields) -> Result<Response> {
    let text = |name: &str| fields.str(name).to_owned();
    let node = NodeIdentity {
        id: text("server_id"),
        address: text("cluster_addr"),
        fingerprint: text("fingerprint"),
    };
    if node.id.is_empty() {
        return Err(Error::invalid("no server_id provided"));
    }
    let candidate = match fields.bool("non_voter") {
        Some(true) => Candidate::NonVoter,
        Some(false) | None => Candidate::Voter,
    };
    sys.control.admit(node, candidate, fields.str("answer")).await?;
    Ok(Response::none())
}
