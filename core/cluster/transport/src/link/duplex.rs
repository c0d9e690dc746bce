//! Messages in both directions, in the two bodies of one HTTP/2 request.
//!
//! A message begins with its length, a big-endian number of four bytes.

use std::{
    convert::Infallible,
    future::poll_fn,
    io::{self, ErrorKind},
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{Buf, Bytes, BytesMut, buf::Chain};
use hyper::body::{Body, Frame, Incoming};
use tokio::sync::mpsc;

/// Maximum length of a message, a call or its response on a link.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;
const PREFIX_BYTES: usize = 4;
/// Number of messages that may wait in a sender, in addition to those that HTTP/2 has taken.
const WAITING_MAX: usize = 4;

/// The two directions of a stream of messages.
pub struct Duplex {
    /// Sends messages to the other cluster.
    pub sender: DuplexSender,
    /// Receives the messages of the other cluster.
    pub receiver: DuplexReceiver,
}

/// Sends messages to another cluster. Dropping it ends the stream after the messages that were sent.
pub struct DuplexSender(mpsc::Sender<Bytes>);

/// Receives the messages of another cluster.
pub struct DuplexReceiver {
    body: Incoming,
    /// Bytes that have arrived, and belong to messages that were not returned yet.
    buffer: BytesMut,
}

/// The HTTP body that contains the messages of a [`DuplexSender`].
pub(super) struct Outgoing(mpsc::Receiver<Bytes>);

impl DuplexSender {
    /// Sends a message. Waits while the other cluster has too much unread data. If the future is
    /// dropped, nothing of the message is sent.
    pub async fn send(&self, message: Bytes) -> io::Result<()> {
        check_length(message.len())?;
        self.0.send(message).await.map_err(|_| closed())
    }
}

impl DuplexReceiver {
    pub(super) fn new(body: Incoming) -> Self {
        Self { body, buffer: BytesMut::new() }
    }

    /// Waits for the next message. Returns `None` if the other cluster has ended the stream. If the
    /// future is dropped, no message is lost.
    pub async fn receive(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            if let Some(message) = self.take()? {
                return Ok(Some(message));
            }
            match poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)).await {
                Some(Ok(frame)) => {
                    self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                Some(Err(error)) => return Err(failed(&error)),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(closed()),
            }
        }
    }

    /// Waits for the only message of a call or its response.
    pub(super) async fn receive_single(body: Incoming) -> io::Result<Bytes> {
        let mut receiver = Self::new(body);
        let message = receiver.receive().await?.ok_or_else(closed)?;
        // A body that is dropped before its end resets its stream, and HTTP/2 limits such resets.
        let _ = receiver.receive().await;
        Ok(message)
    }

    /// Removes the first message from the buffer, if it is complete.
    fn take(&mut self) -> io::Result<Option<Bytes>> {
        let Some(prefix) = self.buffer.first_chunk() else { return Ok(None) };
        let length = usize::try_from(u32::from_be_bytes(*prefix)).unwrap_or(usize::MAX);
        check_length(length)?;
        if self.buffer.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.buffer.advance(PREFIX_BYTES);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }
}

impl Outgoing {
    /// Creates a body, and the sender that fills it with messages.
    pub(super) fn stream() -> (DuplexSender, Self) {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        (DuplexSender(sender), Self(receiver))
    }

    /// Creates a body with one message.
    pub(super) fn single(message: Bytes) -> Self {
        let (sender, body) = Self::stream();
        // A new channel has room.
        let _ = sender.0.try_send(message);
        body
    }
}

impl Body for Outgoing {
    type Data = Chain<io::Cursor<[u8; PREFIX_BYTES]>, Bytes>;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Infallible>>> {
        let frame = |message: Bytes| {
            let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
            Ok(Frame::data(Buf::chain(io::Cursor::new(length.to_be_bytes()), message)))
        };
        self.0.poll_recv(cx).map(|message| message.map(frame))
    }
}

pub(super) fn check_length(length: usize) -> io::Result<()> {
    if length <= MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let problem = format!("a message of {length} bytes is longer than {MESSAGE_BYTES_MAX}");
    Err(io::Error::new(ErrorKind::InvalidData, problem))
}

/// Converts an error of HTTP/2, whose text means nothing to an operator.
pub(super) fn failed(error: &hyper::Error) -> io::Error {
    tracing::debug!(?error, "the connection of a link failed");
    if error.is_timeout() {
        return io::Error::new(ErrorKind::TimedOut, "the other cluster has stopped answering");
    }
    closed()
}

fn closed() -> io::Error {
    let problem = "the other cluster or the network has closed the connection";
    io::Error::new(ErrorKind::ConnectionAborted, problem)
}
