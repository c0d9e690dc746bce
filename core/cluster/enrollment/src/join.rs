//! Enrollment of a new node, with a join token or with the cluster's KMS key.

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use peering::{
    CHALLENGE, Credential, ENROLL, EnrollRequest, EnrollResponse, NewNode, NodeKey, SealChallenge,
    SharedKey, Ticket,
};
use serde_json::{Value, json};

use crate::{
    Enrollment, Error, Failure, Patience, PeerFolder, Result,
    contact::{exchange, send, unproven},
    folder::PUBLIC,
};

/// Maximum number of addresses at which a node looks for a cluster without a credential.
const JOIN_ADDRESSES_MAX: usize = 32;

/// Access of a new node to the KMS key of a cluster.
#[async_trait]
pub trait ChallengeSolver: Sync {
    /// Unwraps a cluster's challenge, and returns the key that follows from it.
    async fn solve(&self, wrapped: &[u8]) -> Result<SharedKey, Failure>;
}

/// The means by which a new node proves that it may join.
#[derive(Clone, Copy)]
pub enum Proof<'a> {
    /// The node has a join token.
    Credential(&'a Credential),
    /// The node can use the cluster's KMS key.
    Seal {
        /// Addresses of nodes or load balancers, as URLs or as `host:port`.
        addresses: &'a [String],
        /// The node's access to the KMS.
        solver: &'a dyn ChallengeSolver,
        /// Authority that must have issued the cluster's certificates, in PEM.
        ca_pem: Option<&'a str>,
    },
}

impl Proof<'_> {
    /// Returns the URLs at which the cluster may answer.
    fn addresses(&self) -> Result<Vec<String>> {
        let addresses = match self {
            Self::Credential(credential) => return Ok(credential.addresses().to_vec()),
            Self::Seal { addresses, .. } => addresses,
        };
        if !(1..=JOIN_ADDRESSES_MAX).contains(&addresses.len()) {
            return Err(Error(format!("name 1 to {JOIN_ADDRESSES_MAX} addresses of the cluster")));
        }
        addresses.iter().map(|address| url_of(address)).collect()
    }

    /// Sends a request to one address. Returns the ID of the cluster with its response.
    ///
    /// `request` builds the request from the key that the node will share with this cluster.
    async fn send(
        &self,
        address: &str,
        key: &NodeKey,
        request: &impl Fn(SharedKey) -> EnrollRequest,
    ) -> Result<(String, EnrollResponse), Failure> {
        let (ticket, ca_pem) = match *self {
            Self::Credential(credential) => (credential.ticket(), None),
            Self::Seal { solver, ca_pem, .. } => (solve(address, ca_pem, solver).await?, ca_pem),
        };
        let request = request(key.shared_key(&ticket.cluster_id));
        let response = exchange(address, ca_pem, &ticket, ENROLL, &request).await?;
        Ok((ticket.cluster_id, response))
    }
}

/// Checks an address of the cluster, and returns it as a URL. `host:port` means HTTPS.
fn url_of(address: &str) -> Result<String> {
    let address = address.trim().trim_end_matches('/');
    if address.contains("://") {
        peering::check_url(address)?;
        return Ok(address.to_owned());
    }

    peering::check_host_port(address)?;
    Ok(format!("https://{address}"))
}

/// Whether a node founds its cluster, or joins an existing one.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Arrival {
    /// The node is the first one of the cluster.
    Founding,
    Joining,
}

/// Requests a challenge, and returns the ticket that follows from its solution.
async fn solve(
    address: &str,
    ca_pem: Option<&str>,
    solver: &dyn ChallengeSolver,
) -> Result<Ticket, Failure> {
    let data = send(address, ca_pem, CHALLENGE, json!({})).await?;
    let SealChallenge { cluster_id, challenge } =
        serde_json::from_value(data).map_err(|_| unproven(address))?;
    let wrapped = STANDARD.decode(challenge).map_err(|_| unproven(address))?;

    let key = solver.solve(&wrapped).await.map_err(|failure| match failure {
        Failure::Foreign(why) => Failure::Foreign(format!("{address}: {why}")),
        other => other,
    })?;
    Ok(Ticket { cluster_id, id: String::new(), key })
}

/// Checks that the cluster would accept the proof, and returns its settings. Spends nothing and
/// writes no file.
pub async fn preview(
    folder: &PeerFolder,
    proof: Proof<'_>,
    witness: bool,
    patience: &Patience<'_>,
) -> Result<EnrollResponse> {
    preview_with(folder, proof, witness, None, patience).await
}

/// Passes a question to the active node. Returns `None` if that node gives no answer. Spends
/// nothing and writes no file.
pub async fn ask(
    folder: &PeerFolder,
    proof: Proof<'_>,
    question: Value,
    patience: &Patience<'_>,
) -> Result<Option<Value>> {
    Ok(preview_with(folder, proof, false, Some(question), patience).await?.answer)
}

/// Sends a preview request. A node without a key uses a temporary one, so that no file is written.
async fn preview_with(
    folder: &PeerFolder,
    proof: Proof<'_>,
    witness: bool,
    question: Option<Value>,
    patience: &Patience<'_>,
) -> Result<EnrollResponse> {
    let addresses = proof.addresses()?;
    let key = folder.key()?.map_or_else(NodeKey::generate, Ok)?;
    let request = |key| EnrollRequest::Preview { key, witness, question: question.clone() };
    let attempt = |address| proof.send(address, &key, &request);
    let (_, (_, response)) = patience.persist(&addresses, attempt).await?;
    Ok(response)
}

/// Enrolls a node, which spends its credential, and writes the result to the folder. A server with
/// this folder then joins the cluster by itself.
pub async fn enroll(
    folder: &PeerFolder,
    proof: Proof<'_>,
    node: &NewNode,
    patience: &Patience<'_>,
) -> Result<Enrollment> {
    let mut addresses = proof.addresses()?;
    // The node's own address comes last, because its server may not run yet. But after a move or a
    // restore, it can be the only address that is not outdated.
    addresses.sort_by_key(|address| *address == node.api_addr);
    enroll_at(&addresses, folder, proof, node, patience, Arrival::Joining).await
}

/// Enrolls a node at the first of `addresses` that leads to the cluster, and stores the result.
pub(crate) async fn enroll_at(
    addresses: &[String],
    folder: &PeerFolder,
    proof: Proof<'_>,
    node: &NewNode,
    patience: &Patience<'_>,
    arrival: Arrival,
) -> Result<Enrollment> {
    node.check()?;
    let is_new = folder.key()?.is_none();
    // The cluster ties the credential to this key. So the key is stored first, and an interrupted
    // enrollment can be repeated with it.
    let node_key = folder.ensure_key()?;
    let request =
        |key| EnrollRequest::Enroll { key, node: node.clone(), public_key: node_key.public_key() };
    let attempt = |address| proof.send(address, &node_key, &request);

    let answer = patience.persist(addresses, attempt).await;
    // After a temporary failure the key stays, because the request may have taken effect.
    if is_new && matches!(answer, Err(Failure::Refused(_) | Failure::Foreign(_))) {
        folder.discard_key();
    }
    let (address, (cluster_id, response)) = answer?;

    if !response.settings.ca_pem.is_empty() {
        folder.write(&folder.ca_file(), &response.settings.ca_pem, PUBLIC)?;
    }
    if let Some(certificate) = &response.certificate {
        folder.write(&folder.cert_file(), certificate, PUBLIC)?;
    }

    let addresses = with_first(address, response.addresses);
    let enrollment = Enrollment {
        cluster_id,
        node: node.clone(),
        addresses,
        settings: response.settings,
        founder: arrival == Arrival::Founding,
    };
    // The record is written last, because it marks the enrollment as complete.
    folder.store_enrollment(&enrollment)?;
    Ok(enrollment)
}

/// Returns `address`, followed by the cluster's other addresses. `address` has just worked, and may
/// be a load balancer that is the node's only way to the cluster.
pub(crate) fn with_first(address: &str, others: Vec<String>) -> Vec<String> {
    let others = others.into_iter().filter(|other| other != address);
    std::iter::once(address.to_owned()).chain(others).collect()
}
