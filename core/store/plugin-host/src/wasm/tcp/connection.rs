//! An open TCP connection of a guest, and its two WASI streams without TLS.

use std::{
    future::poll_fn,
    io,
    net::Shutdown,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use async_trait::async_trait;
use bytes::{Buf as _, Bytes};
use dial::Abortable;
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::task::JoinHandle;
use wasmtime_wasi::{
    p2::{InputStream, OutputStream, Pollable, StreamError, StreamResult},
    runtime::with_ambient_tokio_runtime,
};

use super::{calls::CurrentCall, session::no_task};

/// Maximum size of one read or write of a guest.
const CHUNK_BYTES_MAX: usize = 64 << 10;

/// A connection, shared by the guest's socket and its streams.
pub(super) struct Connection {
    pub(super) socket: Arc<Abortable>,
    call: Arc<CurrentCall>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The task that sends what the kernel has not accepted at once. WASI completes a write even if
    /// the guest makes no further call.
    sending: Option<JoinHandle<io::Result<()>>>,
    /// The failure of that task, until the guest has seen it.
    failure: Option<io::Error>,
    is_receive_closed: bool,
    is_send_closed: bool,
}

/// The guest's input stream.
pub(super) struct Input(pub(super) Arc<Connection>);

/// The guest's output stream.
pub(super) struct Output(pub(super) Arc<Connection>);

// === impl Connection ===

impl Connection {
    pub(super) fn new(socket: Abortable, call: Arc<CurrentCall>) -> Self {
        Self { socket: Arc::new(socket), call, state: Mutex::default() }
    }

    pub(super) fn close_receiving(&self) {
        self.state.lock().is_receive_closed = true;
    }

    /// Ends the sending direction, after all written data.
    pub(super) fn close_sending(&self) {
        let mut state = self.state.lock();
        if state.is_send_closed {
            return;
        }
        state.is_send_closed = true;

        let socket = Arc::clone(&self.socket);
        let shut = move || socket.with_stream(|it| SockRef::from(it).shutdown(Shutdown::Write));
        match state.sending.take() {
            // A broken connection has no direction left to end.
            None => drop(shut()),
            Some(sending) => {
                state.sending = Some(spawn(async move { sending.await?.and_then(|()| shut()) }));
            }
        }
    }

    /// Waits until the kernel has accepted all written data, or the connection has failed.
    fn poll_sent(&self, task: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if let Some(sending) = &mut state.sending {
            let sent = ready!(Pin::new(sending).poll(task));
            state.failure = sent.unwrap_or_else(|cancelled| Err(cancelled.into())).err();
            state.sending = None;
        }
        Poll::Ready(())
    }

    /// Passes bytes to the socket without waiting. A task sends the part that the kernel does not
    /// accept at once.
    fn send(&self, mut bytes: Bytes) -> io::Result<()> {
        self.call.admit_write(&self.socket)?;

        match self.socket.with_stream(|stream| stream.try_write(&bytes)) {
            Ok(length) => bytes.advance(length),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        if !bytes.is_empty() {
            self.state.lock().sending = Some(spawn(send_all(Arc::clone(&self.socket), bytes)));
        }
        Ok(())
    }
}

/// Ends the sending direction, so that the service sees the end of the stream at once. The current
/// call may keep the socket itself open for longer.
impl Drop for Connection {
    fn drop(&mut self) {
        self.close_sending();
    }
}

async fn send_all(socket: Arc<Abortable>, mut bytes: Bytes) -> io::Result<()> {
    while !bytes.is_empty() {
        let length = poll_fn(|task| socket.poll_send(task, &bytes)).await?;
        bytes.advance(length);
    }
    Ok(())
}

fn spawn(
    work: impl Future<Output = io::Result<()>> + Send + 'static,
) -> JoinHandle<io::Result<()>> {
    with_ambient_tokio_runtime(|| tokio::spawn(work))
}

/// Converts an error of the socket. WASI reports a broken pipe as a closed stream.
fn stream_error(error: io::Error) -> StreamError {
    match error.kind() {
        io::ErrorKind::BrokenPipe => StreamError::Closed,
        _ => StreamError::LastOperationFailed(error.into()),
    }
}

// === impl Input ===

#[async_trait]
impl InputStream for Input {
    fn read(&mut self, size: usize) -> StreamResult<Bytes> {
        if self.0.state.lock().is_receive_closed {
            return Err(StreamError::Closed);
        }
        if size == 0 {
            return Ok(Bytes::new());
        }

        let mut buffer = Vec::with_capacity(size.min(CHUNK_BYTES_MAX));
        let failure = match self.0.socket.with_stream(|stream| stream.try_read_buf(&mut buffer)) {
            Ok(0) => StreamError::Closed,
            Ok(_) => return Ok(buffer.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Bytes::new()),
            Err(error) => StreamError::LastOperationFailed(error.into()),
        };

        self.0.close_receiving();
        Err(failure)
    }
}

#[async_trait]
impl Pollable for Input {
    async fn ready(&mut self) {
        if self.0.state.lock().is_receive_closed {
            return;
        }

        // The next read returns the error.
        let _ = poll_fn(|task| self.0.socket.poll_read_ready(task)).await;
    }
}

// === impl Output ===

#[async_trait]
impl OutputStream for Output {
    /// Returns how many bytes the next write may have. This is 0 while an earlier write is still
    /// being sent.
    fn check_write(&mut self) -> StreamResult<usize> {
        if self.0.poll_sent(&mut no_task()).is_pending() {
            return Ok(0);
        }

        let mut state = self.0.state.lock();
        if let Some(error) = state.failure.take() {
            state.is_send_closed = true;
            return Err(stream_error(error));
        }
        if state.is_send_closed { Err(StreamError::Closed) } else { Ok(CHUNK_BYTES_MAX) }
    }

    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        if bytes.len() > self.check_write()? {
            return Err(StreamError::trap("the plugin wrote more than check-write permits"));
        }
        if bytes.is_empty() {
            return Ok(());
        }
        self.0.send(bytes).map_err(stream_error)
    }

    /// Does nothing, because `write` passes its data to the socket as soon as possible.
    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    /// Waits until the written data has been passed to the socket.
    async fn cancel(&mut self) {
        self.ready().await;
    }
}

#[async_trait]
impl Pollable for Output {
    async fn ready(&mut self) {
        poll_fn(|task| self.0.poll_sent(task)).await;
    }
}
