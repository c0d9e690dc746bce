//! A connection to one Raft member, which is opened when it is needed.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use plugin_api::{Connection, Error, ErrorKind, Op, Result, Transport};
use prost::Message;
use tokio::{task::JoinHandle, time::timeout};

use crate::{
    message::{FollowerReport, Reply, ReplyBody, Request, RequestBody},
    types::NodeId,
};

/// Timeout for opening a connection to another Raft member.
const CONNECT_MAX: Duration = Duration::from_secs(10);

/// A connection to one Raft member.
pub(crate) struct Link {
    transport: Arc<dyn Transport>,
    peer: NodeId,
    address: String,
    state: LinkState,
}

enum LinkState {
    Closed,
    /// A task opens the connection. The task continues if the caller stops waiting.
    Opening(JoinHandle<Result<Connection>>),
    Open(OpenLink),
}

/// An open connection to another Raft member.
pub(crate) struct OpenLink {
    connection: Connection,
    /// Number of requests on the peer connection whose replies nobody waits for any more.
    abandoned: usize,
    /// The report that came with the last reply.
    pub(crate) report: Option<FollowerReport>,
}

impl Link {
    pub(crate) fn new(transport: Arc<dyn Transport>, peer: NodeId, address: String) -> Self {
        Self { transport, peer, address, state: LinkState::Closed }
    }

    pub(crate) fn is_closed(&self) -> bool {
        matches!(self.state, LinkState::Closed)
    }

    /// Reports whether a request need not wait for the connection.
    pub(crate) fn is_ready(&self) -> bool {
        match &self.state {
            LinkState::Closed => false,
            LinkState::Opening(opening) => opening.is_finished(),
            LinkState::Open(_) => true,
        }
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Sets the address for the next peer connection.
    pub(crate) fn set_address(&mut self, address: String) {
        self.address = address;
    }

    /// Begins to open the peer connection, if it is closed.
    pub(crate) fn open(&mut self) {
        if self.is_closed() {
            let transport = self.transport.clone();
            let peer = self.peer.clone();
            let address = self.address.clone();

            self.state = LinkState::Opening(tokio::spawn(async move {
                let op = Op::within(CONNECT_MAX);
                transport.connect(op, &address, &peer.to_string()).await
            }));
        }
    }

    /// Takes the connection out of the link, which stays closed until [`restore`](Self::restore).
    /// Opens the connection first if necessary, and waits up to `wait` for this.
    pub(crate) async fn take(&mut self, wait: Duration) -> Result<OpenLink> {
        self.open();

        if let LinkState::Opening(opening) = &mut self.state {
            // After a timeout, the state stays `Opening`, so the next call gets the connection.
            let finished = timeout(wait, opening).await.map_err(|_| {
                let problem = format!("{} has not accepted a connection yet", self.address);
                Error::new(ErrorKind::Timeout, problem)
            })?;
            self.state = LinkState::Closed;

            let Ok(connected) = finished else {
                let problem = "the attempt to connect to another Raft node was interrupted";
                return Err(Error::new(ErrorKind::Cancelled, problem));
            };
            return Ok(OpenLink { connection: connected?, abandoned: 0, report: None });
        }

        match std::mem::replace(&mut self.state, LinkState::Closed) {
            LinkState::Open(open) => Ok(open),
            // Unreachable: the code above has handled the other states.
            _ => Err(Error::new(ErrorKind::Unavailable, "the connection to a Raft node is closed")),
        }
    }

    /// Keeps a peer connection for the next call of [`take`](Self::take).
    pub(crate) fn restore(&mut self, open: OpenLink) {
        self.state = LinkState::Open(open);
    }

    /// Sends a request to the Raft member and returns the answer.
    pub(crate) async fn call(&mut self, call: RequestBody, wait: Duration) -> Result<ReplyBody> {
        let mut open = self.take(wait).await?;

        let exchange = async {
            open.send(Request::encode(call)).await?;
            open.receive().await
        };
        let answer = timeout(wait, exchange).await.map_err(|_| {
            Error::new(ErrorKind::Timeout, format!("{} does not respond", self.address))
        })??;

        // Only a complete exchange keeps the connection. Otherwise the next call could get a late
        // answer to this request.
        self.restore(open);
        Ok(answer)
    }
}

impl OpenLink {
    pub(crate) async fn send(&mut self, message: Bytes) -> Result<()> {
        self.connection.sender.send(message).await
    }

    /// Returns the Raft member's next answer. No answer is lost if the future is dropped.
    pub(crate) async fn receive(&mut self) -> Result<ReplyBody> {
        loop {
            let closed = || Error::new(ErrorKind::Unavailable, "the other node has disconnected");
            let message = self.connection.receiver.receive().await?.ok_or_else(closed)?;

            let reply = Reply::decode(message).unwrap_or_default();
            self.report = reply.report;
            let answer = reply.body.ok_or_else(|| {
                let problem = "the other node has sent an unknown answer; use the same version of \
                               the server on all nodes";
                Error::new(ErrorKind::Internal, problem)
            })?;

            // Replies arrive in the order of the requests, so those to abandoned requests come first.
            if self.abandoned == 0 {
                return Ok(answer);
            }
            self.abandoned -= 1;
        }
    }

    /// Records that nobody waits for the replies to the last `count` requests on this connection to
    /// a Raft member.
    pub(crate) fn abandon(&mut self, count: usize) {
        self.abandoned += count;
    }
}
