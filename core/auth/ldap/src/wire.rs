//! The bytes between `ldap3` and a server: TCP, TLS, and limits for the replies.
//!
//! `ldap3` buffers a reply of any size, and parses it recursively. Deep nesting would overflow the
//! stack, which ends the process. So `ldap3` gets a local socket, and only checked replies reach it.

use std::io;

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::UnixStream,
};
use tokio_rustls::TlsConnector;

use crate::servers::{Encryption, Server};

/// Maximum size of one reply, which has one entry.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Maximum size of all replies on one connection.
const CONNECTION_BYTES_MAX: u64 = 8 << 20;
/// Maximum nesting of a reply. The values of an entry have the depth 6.
const DEPTH_MAX: usize = 16;

/// The request for StartTLS with the message ID 1 (RFC 4511, section 4.14.1).
const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
const EXTENDED_RESPONSE: u8 = 0x78;
/// The result code `success` in BER.
const SUCCESS: &[u8] = &[0x0a, 1, 0];
/// Bit in the tag of a value that consists of other values.
const CONSTRUCTED: u8 = 0x20;

/// A connection with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Connects to a server. An error is a text for the operator.
pub(crate) async fn connect(server: &Server) -> Result<Box<dyn Stream>, String> {
    let explain = |error: io::Error| tls::explain(&error).unwrap_or_else(|| error.to_string());
    if matches!(server.encryption, Encryption::Obsolete) {
        return Err("set tls_max_version to tls12 or tls13".to_owned());
    }

    let (host, port) = server.address.rsplit_once(':').unwrap_or_default();
    let host = host.trim_matches(['[', ']']);
    let port = port.parse::<u16>().unwrap_or_default();
    let mut stream = dial::connect(host, port).await.map_err(explain)?;
    stream.set_nodelay(true).map_err(explain)?;

    let Encryption::Tls { settings, name, needs_start } = &server.encryption else {
        return Ok(Box::new(stream));
    };
    if *needs_start {
        stream.write_all(START_TLS).await.map_err(explain)?;
        if !read_message(&mut stream).await.is_ok_and(|reply| confirms_tls(&reply)) {
            let text = "StartTLS failed; enable TLS on the server, or use ldaps://; to connect \
                        without encryption, clear starttls, certificate and the client certificate";
            return Err(text.to_owned());
        }
    }
    let connector = TlsConnector::from(settings.clone());
    Ok(Box::new(connector.connect(name.clone(), stream).await.map_err(explain)?))
}

/// Passes requests and replies on, until one side closes or a reply exceeds a limit.
pub(crate) async fn relay(server: Box<dyn Stream>, mut local: UnixStream) {
    let (from_server, mut to_server) = tokio::io::split(server);
    let (mut from_client, mut to_client) = local.split();
    let mut from_server = BufReader::new(from_server.take(CONNECTION_BYTES_MAX));
    let replies = async {
        while let Ok(reply) = read_message(&mut from_server).await
            && is_shallow(&reply, DEPTH_MAX)
            && to_client.write_all(&reply).await.is_ok()
        {}
    };
    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
        () = replies => {}
    }
}

/// Reads one BER value, and no byte after it.
async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut message = Vec::new();
    let length = loop {
        message.push(stream.read_u8().await?);
        if let Some(header) = header(&message) {
            break header.length;
        }
    };

    if length > MESSAGE_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    if stream.take(length as u64).read_to_end(&mut message).await? != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(message)
}

/// The start of a BER value.
struct Header<'a> {
    tag: u8,
    /// Length of the content, in bytes.
    length: usize,
    /// The bytes after the header.
    rest: &'a [u8],
}

/// A complete BER value.
struct Value<'a> {
    tag: u8,
    content: &'a [u8],
    /// The bytes after the value.
    rest: &'a [u8],
}

/// Parses the tag and the length of a BER value. Returns `None` if the bytes end too early.
fn header(bytes: &[u8]) -> Option<Header<'_>> {
    let (&[tag, first], rest) = bytes.split_first_chunk()?;
    // A first byte below 0x80 is the length. Otherwise its low bits count the bytes of the length.
    if first < 0x80 {
        return Some(Header { tag, length: first.into(), rest });
    }

    let (digits, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
    let add_digit =
        |sum: usize, digit: &u8| sum.saturating_mul(256).saturating_add(usize::from(*digit));
    Some(Header { tag, length: digits.iter().fold(0, add_digit), rest })
}

fn first_value(bytes: &[u8]) -> Option<Value<'_>> {
    let Header { tag, length, rest } = header(bytes)?;
    let (content, rest) = rest.split_at_checked(length)?;
    Some(Value { tag, content, rest })
}

/// Reports whether the bytes are complete values that are nested at most `depth` times.
fn is_shallow(mut bytes: &[u8], depth: usize) -> bool {
    while let Some(Value { tag, content, rest }) = first_value(bytes) {
        if tag & CONSTRUCTED != 0 && (depth == 0 || !is_shallow(content, depth - 1)) {
            return false;
        }
        bytes = rest;
    }
    bytes.is_empty()
}

/// Reports whether a reply is the successful response to [`START_TLS`].
fn confirms_tls(reply: &[u8]) -> bool {
    let Some(message) = first_value(reply) else { return false };
    let Some(message_id) = first_value(message.content) else { return false };
    let Some(operation) = first_value(message_id.rest) else { return false };
    operation.tag == EXTENDED_RESPONSE && operation.content.starts_with(SUCCESS)
}
