//! The WASI streams through which a guest reads and writes the plaintext of a TLS session.

use std::{future::poll_fn, mem, sync::Arc, task::Poll, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use wasmtime_wasi::p2::{InputStream, OutputStream, Pollable, StreamError, StreamResult};

use super::session::{Broken, Session, no_task};

/// Maximum size of one write of a guest. With the overhead of TLS, it fits into the buffer of rustls
/// and into one write of a WASI socket, which both have 64 KiB.
const WRITE_BYTES_MAX: usize = 60 << 10;
/// Maximum time for which closing a stream waits for a full socket. The wait occupies an instance,
/// which the HA lock may need.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

/// The guest's input stream of a TLS connection.
pub(super) struct TlsInput(pub(super) Arc<Mutex<Session>>);

/// The guest's output stream of a TLS connection.
pub(super) struct TlsOutput {
    session: Arc<Mutex<Session>>,
    /// Number of bytes that `check_write` has allowed for the next write.
    permit: usize,
}

impl From<Broken> for StreamError {
    fn from(broken: Broken) -> Self {
        Self::LastOperationFailed(broken.into())
    }
}

// === impl TlsInput ===

#[async_trait]
impl InputStream for TlsInput {
    fn read(&mut self, size: usize) -> StreamResult<Bytes> {
        match self.0.lock().poll_receive(&mut no_task())? {
            Poll::Pending => Ok(Bytes::new()),
            Poll::Ready(received) if received.is_empty() => Err(StreamError::Closed),
            Poll::Ready(received) => Ok(received.split_to(size.min(received.len()))),
        }
    }
}

#[async_trait]
impl Pollable for TlsInput {
    async fn ready(&mut self) {
        poll_fn(|task| self.0.lock().poll_receive(task).map(drop)).await;
    }
}

// === impl TlsOutput ===

impl TlsOutput {
    pub(super) fn new(session: Arc<Mutex<Session>>) -> Self {
        Self { session, permit: 0 }
    }
}

#[async_trait]
impl OutputStream for TlsOutput {
    fn check_write(&mut self) -> StreamResult<usize> {
        let mut session = self.session.lock();
        if session.is_send_closed {
            return Err(StreamError::Closed);
        }

        let is_ready = session.poll_send(&mut no_task())?.is_ready();
        self.permit = if is_ready { WRITE_BYTES_MAX } else { 0 };
        Ok(self.permit)
    }

    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        let mut session = self.session.lock();
        if session.is_send_closed {
            return Err(StreamError::Closed);
        }
        if bytes.is_empty() {
            return Ok(());
        }

        let permit = mem::take(&mut self.permit);
        if bytes.len() > permit {
            return Err(StreamError::trap("the plugin wrote more than check-write permits"));
        }
        Ok(session.send(&bytes)?)
    }

    /// Does nothing, because `write` passes its data to the socket at once.
    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    /// Waits until the written data has been passed to the socket.
    async fn cancel(&mut self) {
        if self.session.lock().is_open() {
            // After a timeout, the service sees a connection that ends without the end of TLS.
            let _ = tokio::time::timeout(CLOSE_TIME_MAX, self.ready()).await;
        }
    }
}

#[async_trait]
impl Pollable for TlsOutput {
    async fn ready(&mut self) {
        poll_fn(|task| self.session.lock().poll_send(task).map(drop)).await;
    }
}
