//! Connections between the nodes of a cluster, over TLS 1.3.
//!
//! Each node has a cluster port, which is a [`ClusterListener`]. It serves two protocols. The client names
//! one of them in the TLS handshake.
//!
//! - **`strongroom-cluster/1`**: a standby forwards requests to the active node, over HTTP/2. The
//!   port accepts such connections while its node is unsealed. [`Channel`] sends the requests, and
//!   connects again when necessary. On the other side, [`Members`] receives a [`Stream`] for each
//!   connection, and [`serve`] answers the requests.
//! - **`strongroom-storage/1`**: the nodes of a clustered storage replicate its data. They exchange
//!   messages, also while they are sealed. [`PeerTransport`] implements [`plugin_api::Transport`].
//!
//! The content of requests and messages does not matter to this crate.
//!
//! # Keys
//!
//! A node identifies itself in the TLS handshake by a public key without a certificate. There is no
//! certificate authority, and nothing expires: a cluster that was off for a year starts by itself.
//!
//! **Nodes of a clustered storage** keep their key pair in the folder of the storage. The members
//! know each other by the fingerprints of their keys, so they need no other secret. The storage can
//! start before any node is unsealed.
//!
//! **Nodes that forward requests** create a new key pair at each start, which nobody verifies.
//! Instead, all nodes of a cluster hold the same [`ClusterSecret`]: a secret of 32 bytes, which the
//! caller keeps encrypted in the store. Each side proves that it holds the secret, and the client
//! verifies the server before it sends anything. A proof is an HMAC of a value that only the two
//! ends of this TLS session can compute ([RFC 8446, section 7.5][exporter]). So a proof is useless
//! on any other connection, and a relay between two sessions is refused.
//!
//! [exporter]: https://www.rfc-editor.org/rfc/rfc8446#section-7.5

mod channel;
mod error;
mod handshake;
mod http2;
mod listener;
mod messages;
mod peers;
mod secret;
mod stream;
mod tls;

pub use crate::{
    channel::{Channel, SendError},
    error::{AcceptError, ConnectError, KeyError},
    handshake::connect,
    http2::serve,
    listener::{ClusterListener, Members},
    peers::PeerTransport,
    secret::ClusterSecret,
    stream::Stream,
};

#[cfg(test)]
mod tests;
