//! TCP connections that send nothing after their caller has given up.
//!
//! After an ordinary close, the kernel keeps resending for minutes, even if the process has ended.
//! An abandoned write to a storage could then arrive after a partition, and undo a later one.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
    time::Duration,
};

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

#[cfg(all(test, target_os = "linux"))]
mod tests;

/// Maximum time after its deadline at which a write may still arrive at a cluster's storage. The
/// write gate relies on this limit.
pub const WRITE_DELAY_MAX: Duration = Duration::from_secs(5);
/// Amount of unsent data above which the kernel accepts no more. On a slow link, a paused process
/// would otherwise keep sending megabytes.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 32 << 10;

/// A TCP connection that discards its unacknowledged data when it is dropped or its process ends.
pub struct Abortable(Arc<Mutex<State>>);

/// A handle that resets a connection, but does not keep it open.
#[derive(Clone)]
pub struct ResetHandle(Weak<Mutex<State>>);

/// What closing a connection does with the data that the other side has not acknowledged.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum OnClose {
    /// The kernel discards the data, and resets the connection.
    Discard,
    /// The kernel keeps sending the data.
    Deliver,
}

struct State {
    /// The socket, until the connection is reset.
    stream: Option<TcpStream>,
    /// The tasks that wait for the socket. Tokio does not wake them when it is dropped.
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Abortable {
    /// Takes over a connection, with [`OnClose::Discard`].
    ///
    /// On Linux, the kernel also aborts the connection before unacknowledged data is older than
    /// `delay_max`. That works even while the process is paused.
    pub fn new(stream: TcpStream, delay_max: Duration) -> io::Result<Self> {
        stream.set_zero_linger()?;
        limit_resending(&stream, delay_max)?;

        let state = State { stream: Some(stream), reader: None, writer: None };
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    /// Sets what closing does from now on. This has no effect on [`reset`](Self::reset).
    pub fn set_on_close(&self, on_close: OnClose) -> io::Result<()> {
        let linger = (on_close == OnClose::Discard).then_some(Duration::ZERO);
        self.with_stream(|stream| SockRef::from(stream).set_linger(linger))
    }

    /// Closes the connection at once, and discards its data. All further operations fail.
    pub fn reset(&self) {
        reset(&self.0);
    }

    /// Returns a handle with which another task can reset the connection.
    pub fn reset_handle(&self) -> ResetHandle {
        ResetHandle(Arc::downgrade(&self.0))
    }

    /// Runs an operation on the socket. The operation must not block.
    pub fn with_stream<T>(
        &self,
        operation: impl FnOnce(&TcpStream) -> io::Result<T>,
    ) -> io::Result<T> {
        operation(self.0.lock().stream.as_ref().ok_or_else(abandoned)?)
    }

    /// Waits until a read may succeed. Only one task may wait for that.
    pub fn poll_read_ready(&self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_reader(task, |stream, task| stream.poll_read_ready(task))
    }

    /// Passes the start of `bytes` to the kernel, and returns its length. Only one task may wait for
    /// that.
    pub fn poll_send(&self, task: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_writer(task, |stream, task| stream.poll_write(task, bytes))
    }

    fn poll_reader<T>(
        &self,
        task: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let State { stream, reader, .. } = &mut *self.0.lock();
        poll(stream, reader, task, operation)
    }

    fn poll_writer<T>(
        &self,
        task: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let State { stream, writer, .. } = &mut *self.0.lock();
        poll(stream, writer, task, operation)
    }
}

impl ResetHandle {
    /// Works like [`Abortable::reset`]. Does nothing if the connection has been dropped.
    pub fn reset(&self) {
        if let Some(state) = self.0.upgrade() {
            reset(&state);
        }
    }
}

#[cfg(target_os = "linux")]
fn limit_resending(stream: &TcpStream, delay_max: Duration) -> io::Result<()> {
    let socket = SockRef::from(stream);

    // Some sandboxes that emulate Linux lack this option. It only shortens a delay.
    let _ = socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    // The kernel stops resending after four fifths of the limit. The last fifth is left for a
    // packet that is already on its way to the service.
    socket.set_tcp_user_timeout(Some(delay_max / 5 * 4))
}

#[cfg(not(target_os = "linux"))]
fn limit_resending(_: &TcpStream, _: Duration) -> io::Result<()> {
    Ok(())
}

/// Closes the socket with a TCP reset, and wakes the waiting tasks so that their operations fail.
fn reset(state: &Mutex<State>) {
    let mut state = state.lock();
    if let Some(stream) = state.stream.take() {
        // A socket that refuses the option has already lost its connection.
        let _ = stream.set_zero_linger();
    }

    let waiting = [state.reader.take(), state.writer.take()];
    drop(state);
    waiting.into_iter().flatten().for_each(Waker::wake);
}

/// Polls an operation of the socket, and notes the task in `waiting` if it must wait.
fn poll<T>(
    stream: &mut Option<TcpStream>,
    waiting: &mut Option<Waker>,
    task: &mut Context<'_>,
    operation: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
) -> Poll<io::Result<T>> {
    let Some(stream) = stream else { return Poll::Ready(Err(abandoned())) };

    let polled = operation(Pin::new(stream), task);
    *waiting = polled.is_pending().then(|| task.waker().clone());
    polled
}

fn abandoned() -> io::Error {
    let message = "the connection was reset, because a call on it got no answer in time";
    io::Error::new(io::ErrorKind::ConnectionAborted, message)
}

impl AsyncRead for Abortable {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_reader(task, |stream, task| stream.poll_read(task, buffer))
    }
}

impl AsyncWrite for Abortable {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_send(task, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_writer(task, |stream, task| stream.poll_write_vectored(task, parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_writer(task, |stream, task| stream.poll_shutdown(task))
    }
}
