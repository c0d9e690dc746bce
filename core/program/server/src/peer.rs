//! Founds a cluster or enrolls a node in one, for `operator setup`.
//!
//! The crate `enrollment` does the work. This module adds the proof with a KMS key, which needs the
//! providers. `contact` lets an enrolled server join, and `renewal` keeps its certificate valid.
//! `in_use` describes the plugins of a server for the nodes that join it.

pub(crate) mod contact;
pub(crate) mod in_use;
pub(crate) mod renewal;

use config::Config;
use enrollment::{ChallengeSolver, Failure, Proof};
pub use enrollment::{Enrollment, Patience, PeerFolder, Standing, standing};
use outlined::outlined;
use peering::SharedKey;
pub use peering::{
    ClusterPlugins, Credential, CredentialError, EnrollResponse, Grant, NewNode, Plugin, Provider,
    SharedSettings,
};
use plugin_api::async_trait;
use seal::Protection;
use serde_json::Value;

use crate::{Catalog, Error, Result, plugins, seals};

/// The means by which a new node proves that it may join a cluster.
pub enum Admission<'a> {
    /// The node has a join token.
    Credential(&'a Credential),
    /// The node can use the cluster's KMS key.
    Seal {
        /// Addresses of nodes or load balancers, as URLs or as `host:port`.
        addresses: &'a [String],
        /// A configuration with the seal and its plugin. Its other parts do not matter.
        config: &'a Config,
        /// The providers that are linked into the program.
        providers: &'a Catalog,
        /// Authority that must have issued the cluster's certificates, in PEM.
        ca_pem: Option<&'a str>,
    },
}

impl Admission<'_> {
    /// Opens the seal if the proof needs one, and passes the proof to `work`.
    async fn with_proof<T>(
        &self,
        work: impl AsyncFnOnce(Proof<'_>) -> enrollment::Result<T>,
    ) -> Result<T> {
        Ok(match *self {
            Self::Credential(credential) => work(Proof::Credential(credential)).await?,
            Self::Seal { addresses, config, providers, ca_pem } => {
                let plugins = plugins::load(providers, config)?;
                let solver = Seals(Protection::new(seals::open(&plugins, config).await?));
                if solver.0.providers().is_empty() {
                    return Err(Error::new(
                        "a node can join without a join token only with the cluster's KMS key; \
                         name the seal and its settings, or use a join token",
                    ));
                }
                solver.0.check_proves_membership().map_err(Error::of)?;
                work(Proof::Seal { addresses, solver: &solver, ca_pem }).await?
            }
        })
    }
}

/// The seals of a new node. They answer the cluster's challenge by decrypting it with the KMS key.
struct Seals(Protection);

#[async_trait]
#[outlined]
impl ChallengeSolver for Seals {
    async fn solve(&self, wrapped: &[u8]) -> Result<SharedKey, Failure> {
        let other_key = "the cluster's seal has another key than the seal of this node";
        match self.0.unwrap(None, wrapped).await {
            Ok(secret) => node::enrollment_key(&secret).ok_or(Failure::Foreign(other_key.into())),
            Err(seal::Error::Seal(error)) if error.retryable => {
                Err(Failure::Temporary(format!("the KMS does not answer: {error}")))
            }
            Err(error) => Err(Failure::Foreign(format!("{other_key} ({error})"))),
        }
    }
}

impl From<enrollment::Error> for Error {
    fn from(error: enrollment::Error) -> Self {
        Self::new(error.to_string())
    }
}

/// Checks that the cluster would admit this node, and returns the cluster's settings. Does not use
/// up the credential, and writes no file.
pub async fn preview(
    folder: &PeerFolder,
    admission: &Admission<'_>,
    witness: bool,
    patience: &Patience<'_>,
) -> Result<EnrollResponse> {
    admission.with_proof(async |it| enrollment::preview(folder, it, witness, patience).await).await
}

/// Passes a question to the active node, such as whether both nodes use the same storage. Returns
/// `None` if the active node's release does not support such questions.
pub async fn ask(
    folder: &PeerFolder,
    admission: &Admission<'_>,
    question: Value,
    patience: &Patience<'_>,
) -> Result<Option<Value>> {
    admission.with_proof(async |it| enrollment::ask(folder, it, question, patience).await).await
}

/// Enrolls a node, which spends its credential, and writes the result to the folder. The same
/// machine can repeat the call.
pub async fn enroll(
    folder: &PeerFolder,
    admission: &Admission<'_>,
    node: &NewNode,
    patience: &Patience<'_>,
) -> Result<Enrollment> {
    admission.with_proof(async |it| enrollment::enroll(folder, it, node, patience).await).await
}

/// Creates the authority of a new cluster, and the certificate with which its first node starts.
pub fn prepare_authority(folder: &PeerFolder, node: &NewNode, settings: &SharedSettings) -> Result {
    Ok(enrollment::prepare_authority(folder, node, settings)?)
}

/// Stores the shared settings and the authority in a new cluster, and enrolls its first node.
pub async fn found(
    folder: &PeerFolder,
    root: &client::Client,
    node: &NewNode,
    settings: &SharedSettings,
) -> Result<Enrollment> {
    Ok(enrollment::found(folder, root, node, settings).await?)
}

/// Creates a join token for one more node.
pub async fn create_credential(client: &client::Client) -> Result<String> {
    Ok(enrollment::create_credential(client).await?)
}
