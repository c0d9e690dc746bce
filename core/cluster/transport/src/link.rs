//! Links between clusters: the protocol `strongroom-replication/1`.
//!
//! A secondary connects to the cluster port of its primary. It sends a greeting that names its link,
//! and its proof of the link's secret. The primary looks up the secret, and replies with its own
//! proof (`handshake`). Then the connection carries HTTP/2, with concurrent calls (`client`,
//! `server`) and streams of messages (`duplex`).
//!
//! HTTP/2 limits the unread data of each stream, so a slow receiver delays no call. Its pings detect
//! a stalled connection within 10 seconds.

mod client;
mod duplex;
mod handshake;
mod server;

pub(crate) use self::handshake::accept;
pub use self::{
    client::{CallError, LinkClient},
    duplex::{Duplex, DuplexReceiver, DuplexSender, MESSAGE_BYTES_MAX},
    handshake::{LinkAcceptor, LinkReply, LinkRequest, connect},
    server::{LinkService, serve},
};

/// Path of the request whose bodies are a [`Duplex`].
const STREAM_PATH: &str = "/stream";
/// Beginning of the path of a call. The name of the call follows.
const CALL_PATH: &str = "/call/";

#[cfg(test)]
mod tests;
