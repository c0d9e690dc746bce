//! Opens and accepts connections on the cluster port.
//!
//! There are three kinds of clients: *members* forward requests, *peers* are the nodes of a
//! clustered storage, and *links* come from other clusters. All begin with TLS. Members then
//! exchange proofs of the cluster secret (`secret.rs`).
//!
//! The server sends its proof first. The client verifies it, and only then sends its own. It
//! answers a wrong proof with [`REJECTION`], so that the server can tell a node of another cluster
//! from a node that has stopped.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use dial::Resolver;
use rustls::{AlertDescription, CommonState, Error as TlsError, server::Acceptor};
use rustls_pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time,
};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake, TlsStream, client, server};

use crate::{
    AcceptError, ClusterSecret, ConnectError, Stream,
    link::{self, LinkRequest},
    secret::Proofs,
    stream::is_closed,
    tls::{LINK_PROTOCOL, NodeKey, PEER_PROTOCOL, UNSEAL_PROTOCOL, peer_fingerprint},
};

#[cfg(test)]
mod tests;

/// Time without data after which the operating system checks that the other node still exists, and
/// the time between such checks.
const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// Time without any response of the other node after which a connection is closed.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// What a client sends in place of its proof if that of the server is wrong.
const REJECTION: [u8; 32] = [0; 32];
/// Maximum number of unsent bytes in a socket. On a narrow link, pings wait behind these bytes.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// Connects to the cluster port of another node, given as `host:port`.
///
/// `timeout` limits everything until the connection is ready for use, except the DNS lookup.
pub async fn connect(
    address: &str,
    secret: &ClusterSecret,
    timeout: Duration,
) -> Result<Stream, ConnectError> {
    let opening = open(Resolver::Standard, address, &secret.key);
    let connecting = async { verify_server(opening.await?, secret).await };
    within(timeout, address, connecting).await
}

/// Connects to a node of a clustered storage. Also returns the fingerprint of its key.
pub(crate) async fn connect_to_peer(
    address: &str,
    key: &NodeKey,
    timeout: Duration,
) -> Result<(Stream, String), ConnectError> {
    let opening = open(Resolver::ForProviders, address, key);
    let connecting = async { with_fingerprint(opening.await?.into()) };
    within(timeout, address, connecting).await
}

/// Limits the time of a connection attempt, not counting DNS lookups. Adds the address to a
/// failure.
pub(crate) async fn within<T>(
    timeout: Duration,
    address: &str,
    connecting: impl Future<Output = Result<T, Failure>>,
) -> Result<T, ConnectError> {
    match dial::timeout(timeout, connecting).await {
        Ok(connected) => connected.map_err(|failure| failure.into_connect_error(address)),
        Err(_) => Err(ConnectError::Timeout { address: address.to_owned(), timeout }),
    }
}

/// This node's keys for the kinds of incoming cluster connections. A key is `None` while this node
/// does not accept that kind.
pub(crate) struct ServerKeys {
    /// Secret that authenticates the nodes that forward requests.
    pub(crate) secret: Option<ClusterSecret>,
    /// Key for connections between the nodes of a clustered storage.
    pub(crate) peer: Option<NodeKey>,
    /// Key for connections on which these nodes unseal each other.
    pub(crate) unseal: Option<NodeKey>,
    /// Whether this node accepts connections of other clusters.
    pub(crate) has_links: bool,
}

/// A client of the cluster port that has completed its part of the handshake.
pub(crate) enum Client {
    /// A node that holds the secret of this cluster, and forwards requests.
    Member(Stream),
    /// A connection from a node of the clustered storage, and the fingerprint of that node's key.
    /// The storage decides whether to trust it.
    Peer(Stream, String),
    /// Like [`Peer`](Self::Peer), for the [`UnsealChannel`](crate::UnsealChannel).
    Unseal(Stream, String),
    /// Another cluster. The receiver of links verifies its proof.
    Link(LinkRequest),
}

/// Waits until the client of a new connection has proved who it is. Returns `None` and closes the
/// connection if this node has no key for the protocol of the client.
///
/// `timeout` is for clients that connect and then send nothing.
pub(crate) async fn accept(
    tcp: TcpStream,
    address: SocketAddr,
    keys: ServerKeys,
    timeout: Duration,
) -> Result<Option<Client>, AcceptError> {
    match time::timeout(timeout, verify_client(tcp, keys)).await {
        Ok(accepted) => accepted.map_err(|failure| failure.into_accept_error(address)),
        Err(_) => Err(AcceptError::Timeout { address, timeout }),
    }
}

/// Runs the server's side of the handshake for the protocol that the client offers.
async fn verify_client(tcp: TcpStream, keys: ServerKeys) -> Result<Option<Client>, Failure> {
    set_options(&tcp)?;
    let hello = LazyConfigAcceptor::new(Acceptor::default(), tcp).await?;
    let is_peer = offers(&hello, PEER_PROTOCOL);
    let is_unseal = offers(&hello, UNSEAL_PROTOCOL);
    let is_link = offers(&hello, LINK_PROTOCOL);

    match keys {
        ServerKeys { has_links: true, .. } if is_link => {
            Ok(Some(Client::Link(link::accept(hello).await?)))
        }
        ServerKeys { peer: Some(key), .. } if is_peer => {
            let (stream, fingerprint) = with_fingerprint(accept_tls(hello, &key).await?.into())?;
            Ok(Some(Client::Peer(stream, fingerprint)))
        }
        ServerKeys { unseal: Some(key), .. } if is_unseal => {
            let (stream, fingerprint) = with_fingerprint(accept_tls(hello, &key).await?.into())?;
            Ok(Some(Client::Unseal(stream, fingerprint)))
        }
        // A client with an unknown protocol also ends up here, so that TLS sends it the right
        // alert.
        ServerKeys { secret: Some(secret), .. } if !is_peer && !is_unseal => {
            verify_member(accept_tls(hello, &secret.key).await?, &secret).await.map(Some)
        }
        _ => Ok(None),
    }
}

/// Reports whether the first message of a client offers a protocol (ALPN).
fn offers(hello: &StartHandshake<TcpStream>, protocol: &[u8]) -> bool {
    hello.client_hello().alpn().is_some_and(|mut offered| offered.any(|name| name == protocol))
}

/// Establishes a TCP connection and a TLS session.
pub(crate) async fn open(
    resolver: Resolver,
    address: &str,
    key: &NodeKey,
) -> Result<client::TlsStream<TcpStream>, Failure> {
    let tcp = resolver.connect_to(address).await.map_err(Failure::Unreachable)?;
    set_options(&tcp)?;
    let name = ServerName::from(tcp.peer_addr()?.ip());
    let tls = key.connector.connect(name, tcp).await?;
    check_protocol(tls.get_ref().1, key)?;
    Ok(tls)
}

/// Establishes a TLS session with a client whose first message was received.
pub(crate) async fn accept_tls(
    hello: StartHandshake<TcpStream>,
    key: &NodeKey,
) -> Result<server::TlsStream<TcpStream>, Failure> {
    let tls = hello.into_stream(Arc::clone(&key.server)).await?;
    check_protocol(tls.get_ref().1, key)?;
    Ok(tls)
}

/// Checks the negotiated protocol (ALPN), because TLS also accepts a peer that names none.
fn check_protocol(session: &CommonState, key: &NodeKey) -> Result<(), Failure> {
    let is_same = session.alpn_protocol() == Some(key.protocol);
    if is_same { Ok(()) } else { Err(Failure::OtherProtocol) }
}

/// Lets the operating system send data at once, and close the connection if the other node has
/// vanished.
fn set_options(tcp: &TcpStream) -> io::Result<()> {
    let probes = TcpKeepalive::new().with_time(PROBE_PERIOD).with_interval(PROBE_PERIOD);
    #[cfg(not(target_os = "linux"))]
    let probes = probes.with_retries(SILENCE_MAX.div_duration_f32(PROBE_PERIOD) as u32);
    let socket = SockRef::from(tcp);
    socket.set_tcp_keepalive(&probes)?;
    // Elsewhere, only the probes of an idle connection have a limit.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(SILENCE_MAX))?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    tcp.set_nodelay(true)
}

/// Returns the connection together with the fingerprint of the other node's key.
fn with_fingerprint(tls: TlsStream<TcpStream>) -> Result<(Stream, String), Failure> {
    let fingerprint = peer_fingerprint(tls.get_ref().1).ok_or(Failure::OtherProtocol)?;
    Ok((Stream::new(tls)?, fingerprint))
}

/// Exchanges the proofs of the cluster secret as the client.
async fn verify_server(
    mut tls: client::TlsStream<TcpStream>,
    secret: &ClusterSecret,
) -> Result<Stream, Failure> {
    let Proofs { client, server } = secret.proofs(tls.get_ref().1).map_err(Failure::Handshake)?;
    let mut received = [0; 32];
    tls.read_exact(&mut received).await?;
    if !crypto::ct_eq(&received, &server) {
        // The rejection only lets the server log the cause, so an error does not matter.
        let _ = tls.write_all(&REJECTION).await.and(tls.flush().await);
        return Err(Failure::WrongProof);
    }

    tls.write_all(&client).await?;
    tls.flush().await?;
    Ok(Stream::new(tls.into())?)
}

/// Exchanges the proofs of the cluster secret as the server.
async fn verify_member(
    mut tls: server::TlsStream<TcpStream>,
    secret: &ClusterSecret,
) -> Result<Client, Failure> {
    let Proofs { client, server } = secret.proofs(tls.get_ref().1).map_err(Failure::Handshake)?;
    tls.write_all(&server).await?;
    tls.flush().await?;
    let mut received = [0; 32];
    tls.read_exact(&mut received).await?;
    if !crypto::ct_eq(&received, &client) {
        return Err(Failure::WrongProof);
    }
    Ok(Client::Member(Stream::new(tls.into())?))
}

/// Why a handshake on the cluster port has failed, whichever side notices it.
pub(crate) enum Failure {
    /// There is no TCP connection to the server.
    Unreachable(io::Error),
    /// The peer does not speak TLS.
    NoTls,
    /// The peer speaks TLS, but not the protocol of the cluster port.
    OtherProtocol,
    /// The peer's proof of membership is wrong: it holds another cluster secret, or a proxy between
    /// the nodes decrypts the connection.
    WrongProof,
    /// The peer has closed the connection.
    Closed,
    /// Another error of TLS or of the operating system.
    Handshake(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<TlsError>());
        match tls {
            Some(TlsError::InvalidMessage(_)) => Self::NoTls,
            Some(
                TlsError::NoApplicationProtocol
                | TlsError::PeerIncompatible(_)
                | TlsError::AlertReceived(
                    AlertDescription::NoApplicationProtocol
                    | AlertDescription::ProtocolVersion
                    | AlertDescription::HandshakeFailure,
                ),
            ) => Self::OtherProtocol,
            None if is_closed(&error) => Self::Closed,
            _ => Self::Handshake(error),
        }
    }
}

impl Failure {
    fn into_connect_error(self, address: &str) -> ConnectError {
        let address = address.to_owned();
        match self {
            Self::Unreachable(source) => ConnectError::Unreachable { address, source },
            Self::NoTls => ConnectError::NoTls { address },
            Self::OtherProtocol => ConnectError::OtherProtocol { address },
            Self::WrongProof => ConnectError::OtherCluster { address },
            Self::Closed => ConnectError::Closed { address },
            Self::Handshake(source) => ConnectError::Handshake { address, source },
        }
    }

    fn into_accept_error(self, address: SocketAddr) -> AcceptError {
        match self {
            Self::NoTls | Self::OtherProtocol => AcceptError::NoNode { address },
            Self::WrongProof => AcceptError::OtherCluster { address },
            Self::Closed => AcceptError::Closed { address },
            Self::Unreachable(source) | Self::Handshake(source) => {
                AcceptError::Handshake { address, source }
            }
        }
    }
}
