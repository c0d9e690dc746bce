//! The beginning of a link's connection: TLS, the greeting, the reply, and their proofs.
//!
//! The greeting and the reply each consist of a proof of 32 bytes, a length of two bytes, and the
//! content. The client sends its proof first, because the server has one secret for each link. This
//! reveals nothing: the proof is valid only in its TLS session. A client without the secret does not
//! even learn whether a link exists.

use std::{io, net::SocketAddr, sync::OnceLock, time::Duration};

use async_trait::async_trait;
use crypto::{Hmac, Secret};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::StartHandshake;

use crate::{
    ConnectError, Stream,
    handshake::{Failure, accept_tls, open, within},
    secret::{Binding, Proofs, binding},
    tls::{LINK_PROTOCOL, NodeKey},
};

/// Takes the place of the proof in a reply to a client whose secret the server does not know.
const NO_PROOF: [u8; 32] = [0; 32];

/// Receiver for the connections of other clusters.
#[async_trait]
pub trait LinkAcceptor: Send + Sync {
    /// Answers the greeting, and serves the connection until it ends.
    async fn accept(&self, request: LinkRequest);
}

/// A connection of another cluster whose greeting has arrived. Its proof is not verified yet.
pub struct LinkRequest {
    stream: Stream,
    /// The value of this TLS session from which the proofs are computed.
    binding: Binding,
    proof: [u8; 32],
    greeting: Vec<u8>,
}

/// The reply of a server to a greeting.
pub enum LinkReply {
    /// The server has proved that it holds the secret.
    Proven(Vec<u8>, Box<Stream>),
    /// The server has not proved the secret, so anybody may have sent this reply.
    Unproven(Vec<u8>),
}

/// Connects to a cluster port, given as `host:port`, and sends a greeting of less than 64 KiB.
///
/// `timeout` limits everything until the reply has arrived.
pub async fn connect(
    address: &str,
    secret: &Secret<[u8; 32]>,
    greeting: &[u8],
    timeout: Duration,
) -> Result<LinkReply, ConnectError> {
    let connecting = async {
        let tls = open(dial::Resolver::Standard, address, key()?).await?;
        let Proofs { client, server } = proofs(secret, &binding(tls.get_ref().1)?);
        let mut stream = Stream::new(tls.into())?;

        write_frame(&mut stream, &client, greeting).await?;
        let (proof, reply) = read_frame(&mut stream).await?;
        Ok(match crypto::ct_eq(&proof, &server) {
            true => LinkReply::Proven(reply, Box::new(stream)),
            false => LinkReply::Unproven(reply),
        })
    };
    within(timeout, address, connecting).await
}

/// Completes the TLS handshake with another cluster, and reads its greeting.
pub(crate) async fn accept(hello: StartHandshake<TcpStream>) -> Result<LinkRequest, Failure> {
    let tls = accept_tls(hello, key()?).await?;
    let binding = binding(tls.get_ref().1)?;
    let mut stream = Stream::new(tls.into())?;
    let (proof, greeting) = read_frame(&mut stream).await?;
    Ok(LinkRequest { stream, binding, proof, greeting })
}

impl LinkRequest {
    /// Returns the greeting. Anybody may have sent it, unless [`proves`](Self::proves) is true.
    pub fn greeting(&self) -> &[u8] {
        &self.greeting
    }

    /// Returns the address from which the other cluster has connected.
    pub fn peer_address(&self) -> SocketAddr {
        self.stream.peer_address()
    }

    /// Reports whether the client holds this secret.
    pub fn proves(&self, secret: &Secret<[u8; 32]>) -> bool {
        crypto::ct_eq(&self.proof, &proofs(secret, &self.binding).client)
    }

    /// Sends a reply with the proof of `secret`, and returns the connection. Fails unless the client
    /// has proved the same secret.
    pub async fn reply(mut self, secret: &Secret<[u8; 32]>, reply: &[u8]) -> io::Result<Stream> {
        if !self.proves(secret) {
            return Err(io::Error::other("the other cluster has not proved the link's secret"));
        }
        write_frame(&mut self.stream, &proofs(secret, &self.binding).server, reply).await?;
        Ok(self.stream)
    }

    /// Sends a reply without a proof, and closes the connection.
    pub async fn refuse(mut self, reply: &[u8]) {
        // A client that has left needs no reply.
        let _ = write_frame(&mut self.stream, &NO_PROOF, reply).await;
    }
}

/// Returns the TLS key of this process for links. Nobody verifies it.
fn key() -> io::Result<&'static NodeKey> {
    static KEY: OnceLock<NodeKey> = OnceLock::new();
    if let Some(key) = KEY.get() {
        return Ok(key);
    }
    let key = NodeKey::generate().and_then(|pair| NodeKey::new(&pair, LINK_PROTOCOL));
    key.map(|key| KEY.get_or_init(|| key)).map_err(io::Error::other)
}

fn proofs(secret: &Secret<[u8; 32]>, binding: &Binding) -> Proofs {
    Proofs::new(&Hmac::new(secret.expose()), binding)
}

/// Sends a greeting or a reply: the proof, the length of the content, and the content.
async fn write_frame(stream: &mut Stream, proof: &[u8; 32], content: &[u8]) -> io::Result<()> {
    let length = u16::try_from(content.len()).map_err(io::Error::other)?;
    stream.write_all(&[proof.as_slice(), &length.to_be_bytes(), content].concat()).await?;
    stream.flush().await
}

/// Receives a greeting or a reply, and returns its proof and its content.
async fn read_frame(stream: &mut Stream) -> io::Result<([u8; 32], Vec<u8>)> {
    let mut proof = [0; 32];
    stream.read_exact(&mut proof).await?;
    let mut content = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut content).await?;
    Ok((proof, content))
}
