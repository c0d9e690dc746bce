//! TLS for sessions of MySQL, with the certificate checks of the crate `tls`.
//!
//! `mysql_async` accepts neither a verifier nor a stream, and its own verifier refuses self-signed
//! authorities and X.509 version 1. So the library connects to a Unix socket of this process, and
//! this module relays the session over TLS.

use std::{
    hash::{BuildHasher, RandomState},
    io,
};

use dial::Resolver;
use mysql_async::{Conn, DriverError, OptsBuilder, consts::CapabilityFlags};
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, split},
    net::{TcpStream, UnixListener, UnixStream},
};
use tokio_rustls::client::TlsStream;
use zeroize::Zeroizing;

use super::{Encryption, KEEPALIVE_TIME};

/// Maximum size of a packet during the login.
const PACKET_BYTES_MAX: usize = 64 << 10;
/// The request for TLS consists of this many bytes from the start of the login packet.
const TLS_REQUEST_BYTES: usize = 32;
/// The flag for TLS in the second byte of the capabilities.
const TLS_FLAG: u8 = CapabilityFlags::CLIENT_SSL.bits().to_le_bytes()[1];
/// Position of that byte in the greeting, from the zero byte that ends the server's version.
const TLS_FLAG_OFFSET: usize = 15;
const OK: u8 = 0;
const ERROR: u8 = 0xff;
/// The packet with which `caching_sha2_password` reports a successful fast login. The client does
/// not answer it.
const FAST_LOGIN: &[u8] = &[1, 3];

struct Packet {
    /// Sequence number of the packet within the login.
    number: u8,
    payload: Zeroizing<Vec<u8>>,
}

/// Logs in over TLS. Sends no credentials before the certificate of the server is accepted.
pub(super) async fn connect(
    resolver: Resolver,
    options: OptsBuilder,
    (host, port): (&str, u16),
    Encryption { connector, name }: Encryption,
) -> mysql_async::Result<Conn> {
    let mut server = resolver.connect(host, port).await?;
    server.set_nodelay(true)?;
    SockRef::from(&server).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_TIME))?;

    let greeting = read(&mut server).await?.payload;
    let is_refusal = greeting.first() == Some(&ERROR);
    if !is_refusal && !offers_tls(&greeting) {
        return Err(DriverError::NoClientSslFlagFromServer.into());
    }

    let path = new_socket_path();
    let listener = UnixListener::bind(&path)?;
    // The packets of the login are the greeting (0), the request for TLS (1) and the login packet
    // (2). A greeting that is an error is only passed on, so that the library reports it.
    let relay = async {
        let mut client = accept(listener).await?;
        write(&mut client, 0, &greeting).await?;
        if !is_refusal {
            let login = request_tls(&mut client, &mut server).await?;
            let mut server = connector.connect(name, server).await?;
            write(&mut server, 2, &login).await?;
            authenticate(&mut client, &mut server).await?;
            tokio::spawn(forward(client, server));
        }
        Ok::<_, mysql_async::Error>(())
    };

    let ((), connection) = tokio::try_join!(relay, Conn::new(options.socket(Some(path))))?;
    Ok(connection)
}

/// Returns a random name for the Unix socket of one relay.
fn new_socket_path() -> String {
    // An abstract socket of Linux needs no writable folder.
    let folder = if cfg!(target_os = "linux") { "\0" } else { "/tmp/" };
    // Each `RandomState` has its own random keys, so no other process can take the name first.
    format!("{folder}strongroom-{:016x}", RandomState::new().hash_one(()))
}

fn offers_tls(greeting: &[u8]) -> bool {
    let flags = greeting.iter().skip_while(|byte| **byte != 0).nth(TLS_FLAG_OFFSET);
    flags.is_some_and(|flags| flags & TLS_FLAG != 0)
}

/// Accepts the connection of this process. No other process may use the client certificate.
async fn accept(listener: UnixListener) -> io::Result<UnixStream> {
    loop {
        let (client, _) = listener.accept().await?;
        let process = client.peer_cred()?.pid().and_then(|id| u32::try_from(id).ok());
        if process == Some(std::process::id()) {
            if let Some(file) = listener.local_addr()?.as_pathname() {
                tokio::fs::remove_file(file).await?;
            }
            return Ok(client);
        }
    }
}

/// Asks the server for TLS with the capabilities of the client, and returns the login packet.
async fn request_tls(
    client: &mut UnixStream,
    server: &mut TcpStream,
) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut login = read(client).await?.payload;
    *login.get_mut(1).ok_or_else(malformed)? |= TLS_FLAG;
    write(server, 1, login.get(..TLS_REQUEST_BYTES).ok_or_else(malformed)?).await?;
    Ok(login)
}

/// Relays the rest of the login. Only the server has counted the request for TLS, so the numbers of
/// the packets differ by one.
async fn authenticate(
    client: &mut UnixStream,
    server: &mut TlsStream<TcpStream>,
) -> io::Result<()> {
    loop {
        let Packet { number, payload } = read(server).await?;
        write(client, number.wrapping_sub(1), &payload).await?;
        match payload.as_slice() {
            [OK | ERROR, ..] => return Ok(()),
            FAST_LOGIN => {}
            _ => {
                let answer = read(client).await?;
                write(server, answer.number.wrapping_add(1), &answer.payload).await?;
            }
        }
    }
}

/// Copies the bytes of a session until one side ends it. The library reports a lost connection.
async fn forward(mut client: UnixStream, server: TlsStream<TcpStream>) {
    let (mut requests, mut client) = client.split();
    let (mut responses, mut server) = split(server);

    let ended = tokio::select! {
        ended = copy(&mut requests, &mut server) => ended,
        ended = copy(&mut responses, &mut client) => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "lost a connection to MySQL");
    }
}

/// Reads a packet. Its header has three bytes of length, and then the sequence number.
async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Packet> {
    let [low, middle, high, number] = stream.read_u32_le().await?.to_le_bytes();
    let length = usize::try_from(u32::from_le_bytes([low, middle, high, 0])).ok();
    let length = length.filter(|length| *length <= PACKET_BYTES_MAX).ok_or_else(malformed)?;

    let mut payload = Zeroizing::new(vec![0; length]);
    stream.read_exact(&mut payload).await?;
    Ok(Packet { number, payload })
}

async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    number: u8,
    payload: &[u8],
) -> io::Result<()> {
    let [low, middle, high, ..] = payload.len().to_le_bytes();
    stream.write_all(&Zeroizing::new([&[low, middle, high, number], payload].concat())).await?;
    stream.flush().await
}

fn malformed() -> io::Error {
    io::Error::other("the server does not speak the protocol of MySQL; check the host and the port")
}
