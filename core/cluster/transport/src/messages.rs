//! Messages on a connection between two nodes of a clustered storage.
//!
//! A message begins with its length, a big-endian number of four bytes.

use std::{io, mem, net::SocketAddr};

use async_trait::async_trait;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use plugin_api::{
    Connection, Error, ErrorKind, Fingerprint, MessageReceiver, MessageSender, Result,
    transport::MESSAGE_BYTES_MAX,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::{Stream, stream::is_closed};

const PREFIX_BYTES: usize = 4;
/// Maximum number of bytes that the receive buffer reserves before they have arrived. So a node
/// that only announces a long message occupies little memory.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// Creates a connection to the node with this fingerprint.
pub(crate) fn connection(stream: Stream, peer: Fingerprint) -> Connection {
    let address = stream.peer_address();
    let (reader, writer) = tokio::io::split(stream);
    Connection {
        peer,
        sender: Box::new(Sender { writer, address, is_broken: false }),
        receiver: Box::new(Receiver { reader, address, partial: BytesMut::new() }),
    }
}

struct Sender {
    writer: WriteHalf<Stream>,
    address: SocketAddr,
    /// Whether a message was sent only in part, because of an error or because the caller has
    /// dropped the future.
    is_broken: bool,
}

#[async_trait]
impl MessageSender for Sender {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
        if message.len() > MESSAGE_BYTES_MAX {
            let problem = format!("a message of {length} bytes is longer than {MESSAGE_BYTES_MAX}");
            return Err(Error::new(ErrorKind::TooLarge, problem));
        }
        // The flag is set before the write and cleared after it, so an error or a cancellation
        // leaves it set.
        if mem::replace(&mut self.is_broken, true) {
            let problem = "the last message was sent only in part, so the connection is unusable";
            return Err(Error::new(ErrorKind::Unavailable, problem));
        }

        let prefix = length.to_be_bytes();
        let mut message = Buf::chain(prefix.as_slice(), message);
        let written = self.writer.write_all_buf(&mut message).await;
        written.map_err(|error| failed(self.address, &error))?;
        self.writer.flush().await.map_err(|error| failed(self.address, &error))?;
        self.is_broken = false;
        Ok(())
    }
}

struct Receiver {
    reader: ReadHalf<Stream>,
    address: SocketAddr,
    /// Received part of the next peer message, with its length prefix.
    partial: BytesMut,
}

#[async_trait]
impl MessageReceiver for Receiver {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        loop {
            let missing = self.missing()?;
            if missing == 0 {
                let mut message = mem::take(&mut self.partial).freeze();
                message.advance(PREFIX_BYTES);
                return Ok(Some(message));
            }

            self.partial.reserve(missing.min(RESERVED_BYTES_MAX));
            match self.reader.read_buf(&mut (&mut self.partial).limit(missing)).await {
                Ok(0) => return self.closed(),
                Ok(_) => {}
                Err(error) if is_closed(&error) => return self.closed(),
                Err(error) => return Err(failed(self.address, &error)),
            }
        }
    }
}

impl Receiver {
    /// Returns the number of bytes still needed to complete the length prefix, or the message if
    /// the prefix is complete.
    fn missing(&self) -> Result<usize> {
        let received = self.partial.len();
        let Some(prefix) = self.partial.first_chunk() else { return Ok(PREFIX_BYTES - received) };
        match usize::try_from(u32::from_be_bytes(*prefix)) {
            Ok(length) if length <= MESSAGE_BYTES_MAX => Ok(PREFIX_BYTES + length - received),
            _ => {
                let problem = format!("{} sends a message that is too long", self.address);
                Err(Error::new(ErrorKind::Internal, problem))
            }
        }
    }

    /// Handles the end of the connection. Returns `None` if the other node has closed the
    /// connection between two messages.
    fn closed(&self) -> Result<Option<Bytes>> {
        if self.partial.is_empty() {
            return Ok(None);
        }
        let problem = format!("{} closed the connection within a message", self.address);
        Err(Error::new(ErrorKind::Unavailable, problem))
    }
}

fn failed(address: SocketAddr, error: &io::Error) -> Error {
    let problem = format!("the connection to the node at {address} failed: {error}");
    Error::new(ErrorKind::Unavailable, problem)
}
