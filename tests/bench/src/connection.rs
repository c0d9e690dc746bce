//! A keep-alive connection that sends prepared bytes and reads responses.
//!
//! The client does as little as possible, because it must not be slower than the server.

use std::{
    net::{Ipv4Addr, SocketAddr},
    pin::Pin,
};

use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};
use tokio_rustls::TlsConnector;

use crate::{Error, HttpTarget, Result, tls};

/// Maximum size of an HTTP response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

trait Stream: AsyncRead + AsyncWrite + Send {}
impl<T: AsyncRead + AsyncWrite + Send> Stream for T {}

/// An HTTP connection to the benchmarked server.
pub struct HttpConnection {
    stream: Pin<Box<dyn Stream>>,
    buffer: Vec<u8>,
}

/// An HTTP response of the benchmarked server.
#[derive(Debug)]
pub struct HttpReply {
    /// HTTP status of the benchmarked server's response.
    pub status: u16,
    /// Body of the benchmarked server's HTTP response.
    pub body: Vec<u8>,
}

impl HttpConnection {
    /// Opens an HTTP connection to the benchmarked server.
    pub async fn open(target: &HttpTarget) -> Result<Self> {
        let stream = TcpStream::connect(target.address).await.map_err(Error::io("connecting"))?;
        Self::over(stream, target).await
    }

    /// Opens an HTTP connection from a local address, so that the server sees another client.
    pub async fn open_from(target: &HttpTarget, source: Ipv4Addr) -> Result<Self> {
        let socket = TcpSocket::new_v4().map_err(Error::io("connecting"))?;
        socket.bind(SocketAddr::from((source, 0))).map_err(Error::io("connecting"))?;
        let stream = socket.connect(target.address).await.map_err(Error::io("connecting"))?;
        Self::over(stream, target).await
    }

    async fn over(stream: TcpStream, target: &HttpTarget) -> Result<Self> {
        stream.set_nodelay(true).map_err(Error::io("connecting"))?;
        let stream: Pin<Box<dyn Stream>> = match &target.ca {
            None => Box::pin(stream),
            Some(ca) => {
                let name = ServerName::try_from("localhost").map_err(Error::unexpected)?;
                let connector = TlsConnector::from(tls::client(ca)?);
                let secured = connector.connect(name, stream).await;
                Box::pin(secured.map_err(Error::io("TLS handshake"))?)
            }
        };
        Ok(Self { stream, buffer: Vec::with_capacity(16 << 10) })
    }

    /// Sends an HTTP request and returns the response.
    pub async fn call(&mut self, request: &[u8]) -> Result<HttpReply> {
        let (status, head, all) = self.exchange(request).await?;
        let (head, body) = (self.buffer.get(..head), self.buffer.get(head..all));
        let (head, body) = (head.unwrap_or_default(), body.unwrap_or_default());
        let body = match is_chunked(head) {
            true => chunks(body).unwrap_or_default().0.concat(),
            false => body.to_vec(),
        };
        Ok(HttpReply { status, body })
    }

    /// Sends an HTTP request and returns the status of the response.
    pub async fn status(&mut self, request: &[u8]) -> Result<u16> {
        Ok(self.exchange(request).await?.0)
    }

    /// Sends an HTTP request, and leaves its response unread.
    pub async fn send(&mut self, request: &[u8]) -> Result<()> {
        self.stream.write_all(request).await.map_err(Error::io("sending"))?;
        self.stream.flush().await.map_err(Error::io("sending"))
    }

    /// Sends a request and reads the response into the buffer. Returns the status, and the start
    /// and end of the body.
    async fn exchange(&mut self, request: &[u8]) -> Result<(u16, usize, usize)> {
        self.send(request).await?;
        self.buffer.clear();
        loop {
            if let Some((status, head, length)) = head(&self.buffer)
                && self.buffer.len() >= head + length
            {
                return Ok((status, head, head + length));
            }
            let read =
                self.stream.read_buf(&mut self.buffer).await.map_err(Error::io("reading"))?;
            if read == 0 || self.buffer.len() > RESPONSE_BYTES_MAX {
                let problem = "the response is too large, or the connection closed before its end";
                return Err(Error::Unexpected(problem.to_owned()));
            }
        }
    }
}

/// Parses the head of an HTTP response. Returns the status, the length of the head, and the length
/// of the body.
fn head(bytes: &[u8]) -> Option<(u16, usize, usize)> {
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n")?;
    let text = std::str::from_utf8(bytes.get(..end)?).ok()?;
    let status = text.get(9..12)?.parse().ok()?;
    let length = text.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
    });
    let length = match length {
        None if is_chunked(text.as_bytes()) => chunks(bytes.get(end + 4..)?)?.1,
        length => length.unwrap_or(0),
    };
    Some((status, end + 4, length))
}

/// Reports whether the body comes in chunks. Vault sends a response of more than 2 KiB in this way.
fn is_chunked(head: &[u8]) -> bool {
    const HEADER: &[u8] = b"transfer-encoding: chunked";
    head.windows(HEADER.len()).any(|line| line.eq_ignore_ascii_case(HEADER))
}

/// Returns the chunks of a body and its length, or `None` if the body is incomplete.
fn chunks(body: &[u8]) -> Option<(Vec<&[u8]>, usize)> {
    let (mut chunks, mut rest) = (Vec::new(), body);
    loop {
        let digits = rest.windows(2).position(|two| two == b"\r\n")?;
        let size =
            usize::from_str_radix(std::str::from_utf8(rest.get(..digits)?).ok()?, 16).ok()?;
        let (chunk, tail) = rest.get(digits + 2..)?.split_at_checked(size)?;
        rest = tail.get(2..)?;
        if size == 0 {
            return Some((chunks, body.len() - rest.len()));
        }
        chunks.push(chunk);
    }
}
