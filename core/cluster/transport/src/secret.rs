//! The secret that all nodes of a cluster hold, and the proofs of it.
//!
//! Nodes that forward requests create a new key pair at each start, which nobody verifies. Instead,
//! all nodes of a cluster hold the same [`ClusterSecret`]: a secret of 32 bytes, which the caller
//! keeps encrypted in the store. Each side proves that it holds the secret, and the client verifies
//! the server before it sends anything. A proof is an HMAC of a value that only the two ends of
//! this TLS session can compute ([RFC 8446, section 7.5][exporter]). So a proof is useless on any
//! other connection, and a relay between two sessions is refused.
//!
//! [exporter]: https://www.rfc-editor.org/rfc/rfc8446#section-7.5

use std::io;

use crypto::{Hmac, Secret};
use rustls::ConnectionCommon;

use crate::{
    KeyError,
    tls::{MEMBER_PROTOCOL, NodeKey},
};

/// Label for exporting keying material from a TLS session. RFC 5705 reserves this prefix for
/// private use.
const EXPORTER_LABEL: &[u8] = b"EXPERIMENTAL strongroom cluster";

/// The secret that all nodes of a cluster share, together with the TLS key of this process.
#[derive(Clone)]
pub struct ClusterSecret {
    secret: Hmac,
    pub(crate) key: NodeKey,
}

/// A value that only the two ends of one TLS session can compute.
pub(crate) type Binding = [u8; 32];

/// HMACs with which the two sides of a TLS session prove that they hold the cluster secret.
pub(crate) struct Proofs {
    pub(crate) client: [u8; 32],
    pub(crate) server: [u8; 32],
}

impl ClusterSecret {
    /// Takes the cluster's shared secret, and generates a TLS key that only this process uses.
    pub fn new(secret: &Secret<[u8; 32]>) -> Result<Self, KeyError> {
        let key = NodeKey::new(&NodeKey::generate()?, MEMBER_PROTOCOL)?;
        Ok(Self { secret: Hmac::new(secret.expose()), key })
    }

    /// Computes the proofs of cluster membership for a TLS session. They are different in every
    /// session, and they differ from each other, so that a peer cannot return the proof that it has
    /// received.
    pub(crate) fn proofs<Side>(&self, session: &ConnectionCommon<Side>) -> io::Result<Proofs> {
        Ok(Proofs::new(&self.secret, &binding(session)?))
    }
}

impl Proofs {
    pub(crate) fn new(secret: &Hmac, binding: &Binding) -> Self {
        let proof = |side: &[u8]| secret.sign(&[side, binding].concat());
        Self { client: proof(b"client"), server: proof(b"server") }
    }
}

/// Exports the [`Binding`] of a TLS session.
pub(crate) fn binding<Side>(session: &ConnectionCommon<Side>) -> io::Result<Binding> {
    session.export_keying_material([0; 32], EXPORTER_LABEL, None).map_err(io::Error::other)
}
