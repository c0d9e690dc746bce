//! HTTP error responses that the proxy sends in place of the service's.
//!
//! The proxy recognizes only HTTP/1 without TLS, and only messages that begin a chunk of data.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader, copy, sink};

use super::{Direction, Proxy, Shared};

/// Maximum length of a request that the proxy reads before it responds.
const REQUEST_BYTES_MAX: u64 = 1 << 20;

/// What the proxy knows about HTTP traffic.
#[derive(Default)]
pub(super) struct Http {
    has_seen_response: bool,
    /// Whether a connection has switched to another protocol, such as TLS or WebSocket.
    has_seen_tunnel: bool,
    pub(super) fault: Option<Fault>,
}

pub(super) struct Fault {
    direction: Direction,
    messages_left: usize,
    status: u16,
}

impl Proxy {
    /// Reports whether the service has sent an HTTP response that the proxy can read.
    pub(crate) fn is_http(&self) -> bool {
        let http = self.shared.http.lock();
        http.has_seen_response && !http.has_seen_tunnel
    }

    /// Forwards `passed` messages in a direction. Then drops each further one and responds with
    /// `status`, until [`pass`](Self::pass) is called. With `Down`, the service gets the requests.
    pub(crate) fn respond_after(&self, direction: Direction, passed: usize, status: u16) {
        self.shared.http.lock().fault = Some(Fault { direction, messages_left: passed, status });
    }
}

impl Shared {
    /// Returns the status to respond with, if the chunk begins a message that the proxy must drop.
    pub(super) fn intercept(&self, direction: Direction, chunk: &[u8]) -> Option<u16> {
        let line = chunk.split(|byte| *byte == b'\r').next()?;
        let begins_message = match direction {
            Direction::Up => line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0"),
            Direction::Down => line.starts_with(b"HTTP/1."),
        };
        if !begins_message {
            return None;
        }

        let mut http = self.http.lock();
        http.has_seen_response |= direction == Direction::Down;
        http.has_seen_tunnel |= line.starts_with(b"CONNECT ") || line.starts_with(b"HTTP/1.1 101");

        let fault = http.fault.as_mut().filter(|fault| fault.direction == direction)?;
        if fault.messages_left == 0 {
            self.count_fault();
            return Some(fault.status);
        }
        fault.messages_left -= 1;
        None
    }
}

/// Reads a request to its end. A client that is still sending would see a reset, not the response.
pub(super) async fn discard_request(request: impl AsyncRead + Unpin) -> io::Result<()> {
    let mut request = BufReader::new(request.take(REQUEST_BYTES_MAX));
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && request.read_line(&mut head).await? > 0 {}

    head.make_ascii_lowercase();
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    if header("expect:").is_some() {
        return Ok(());
    }

    if header("transfer-encoding:").is_some() {
        let mut body = b"\r\n".to_vec();
        while !body.ends_with(b"\r\n0\r\n\r\n") && request.read_until(b'\n', &mut body).await? > 0 {
        }
        return Ok(());
    }

    let length = header("content-length:").and_then(|text| text.trim().parse().ok());
    copy(&mut request.take(length.unwrap_or(0)), &mut sink()).await.map(drop)
}

/// Returns an error response. A client that ignores the status can parse its body as an empty result.
pub(super) fn response(status: u16) -> String {
    format!(
        "HTTP/1.1 {status} Injected Error\r\ncontent-type: application/json\r\n\
         content-length: 2\r\nconnection: close\r\n\r\n{{}}"
    )
}
