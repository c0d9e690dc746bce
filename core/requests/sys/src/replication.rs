//! The parts of replication that the crates of the node share. `node` has the endpoints.

pub(crate) mod handover;
pub(crate) mod status;
pub(crate) mod surface;

use async_trait::async_trait;
use barrier::Transaction;
use logical::{Memo, View};
use replication::{
    Kind,
    link::{IssuedToken, TokenRequest},
};
use sdk::Result;

use crate::ReplicationStatus;

/// Operations of the node on its replication. Their changes take effect with the commit of the given
/// transaction.
#[async_trait]
pub trait Replication: Send + Sync {
    /// Returns the status of one kind of replication.
    async fn status(&self, kind: Kind) -> Result<ReplicationStatus>;

    /// Carries out a command, if the role of the cluster permits it.
    async fn run(
        &self,
        transaction: &Transaction,
        kind: Kind,
        command: ReplicationCommand<'_>,
    ) -> Result<()>;

    /// Saves a safety snapshot, and then carries out a command. Returns the warning about the
    /// snapshot, unless the client has received it already.
    async fn follow(
        &self,
        transaction: &Transaction,
        kind: Kind,
        command: FollowCommand<'_>,
        rejects_losses: bool,
        memo: &Memo,
    ) -> Result<Option<String>>;

    /// Creates the activation token of a new secondary.
    async fn issue_token(
        &self,
        transaction: &Transaction,
        kind: Kind,
        request: TokenRequest<'_>,
    ) -> Result<IssuedToken>;

    /// Creates a key pair for the encryption of an activation token, and returns the public key.
    async fn generate_public_key(&self, transaction: &Transaction, kind: Kind) -> Result<String>;

    /// Adds a shared key for batch tokens, if this cluster has such keys and is no secondary.
    async fn rotate_batch_key(&self, root: &dyn View) -> Result<()>;

    /// Reports whether the cluster is a DR secondary.
    fn is_dr_secondary(&self) -> Result<bool>;
}

/// A change of the role or the links of a cluster.
#[derive(Clone, Copy)]
pub enum ReplicationCommand<'a> {
    /// Makes the cluster a primary, which gives this address to its secondaries.
    EnablePrimary(Option<&'a str>),
    /// Makes a primary a secondary. The secondary with this ID then promotes itself.
    Demote(Option<&'a str>),
    /// Demotes a DR primary in favour of the secondary with this ID, and relays requests to it.
    Move(&'a str),
    /// Runs the checks of [`Move`](Self::Move), and changes nothing.
    CheckMove(&'a str),
    /// Lets the secondary with this ID compare all its entries with those of this primary.
    Compare(&'a str),
    /// Ends the replication of a primary.
    DisablePrimary,
    /// Ends the link to the secondary with this ID.
    Revoke(&'a str),
    /// Makes a secondary a primary.
    Promote {
        /// Address that the new primary gives to its secondaries.
        primary_cluster_addr: Option<&'a str>,
        /// Whether the secondary is promoted although it is known to lack data.
        force: bool,
    },
    /// Ends the replication of a secondary, which keeps its data.
    DisableSecondary,
    /// Makes a secondary connect again.
    Recover,
}

/// A command that lets a primary replace the data of this cluster.
#[derive(Clone, Copy)]
pub enum FollowCommand<'a> {
    /// Makes the cluster a secondary, with this activation token.
    Enable(&'a str),
    /// Makes a secondary follow the primary of this activation token.
    UpdateToken(&'a str),
    /// Makes a secondary look for its primary at these addresses, or at the known ones.
    UpdateAddresses(&'a [String]),
    /// Makes a secondary request a full copy.
    Reindex,
}
