//! The protocol with which a new node enrolls in a cluster, and the cluster's certificate authority.
//!
//! 1. An operator creates a [`Credential`] and gives it to the new node.
//! 2. The node creates its [`NodeKey`], and sends an [`EnrollRequest`]. The cluster records the node,
//!    and returns its [`SharedSettings`] and a certificate of its [`Authority`].
//! 3. From now on, the node authenticates with a secret that it derives from its key. It asks for
//!    admission to the storage cluster, and checks in regularly to get renewed certificates.
//!
//! Each request and response is encrypted with a secret that both sides know ([`Ticket`]). So the
//! protocol does not depend on the TLS certificates, which a new node cannot verify yet.
//!
//! This crate does no I/O. The crate `supervision` has the side of the cluster, and `enrollment` that of the
//! new node.

mod authority;
mod credential;
mod description;
mod messages;
mod plugins;
mod ticket;

pub use crate::{
    authority::{Authority, CERTIFICATE_TTL, NodeKey, PublicKey},
    credential::{ADDRESSES_MAX, Credential, CredentialError},
    description::{
        NewNode, OWN_AUTHORITY, Provider, SharedSettings, check_host_port, check_node_id, check_url,
    },
    messages::{
        ADMIT, CHALLENGE, CHECK_IN, CheckIn, ENROLL, EnrollRequest, EnrollResponse, SealChallenge,
        StorageMember,
    },
    plugins::{ClusterPlugins, Grant, Plugin},
    ticket::{Envelope, SharedKey, Ticket},
};

/// Result of an operation of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Reason why a value is invalid or a key cannot be used, in one sentence without secrets.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);
