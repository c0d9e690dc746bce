//! Connections between the nodes of a cluster, over TLS 1.3.
//!
//! Each node has a cluster port, a [`ClusterListener`], which serves four protocols. A standby
//! forwards requests through a [`Channel`], which reconnects when necessary, and the active node
//! answers them in [`serve`]. Both nodes prove that they hold the [`ClusterSecret`]. The nodes of a
//! clustered storage replicate data through [`PeerTransport`], which implements
//! [`plugin_api::Transport`], and unseal each other through an [`UnsealChannel`]. Other clusters
//! connect for replication ([`link`]). The content of requests and messages does not
//! matter to this crate.
//!
//! Start with `listener.rs` for the protocols, then read `tls.rs`, `secret.rs` and `peers.rs` for
//! the keys.

mod channel;
mod error;
mod handshake;
mod http2;
pub mod link;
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
    peers::{PeerTransport, UnsealChannel},
    secret::ClusterSecret,
    stream::Stream,
};

#[cfg(test)]
mod tests;
