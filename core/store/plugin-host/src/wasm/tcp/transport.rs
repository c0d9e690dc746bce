//! Adapts the two streams of a WASI socket to tokio's `AsyncRead` and `AsyncWrite`, on which TLS
//! can run.

use std::{
    io::{self, IoSlice},
    mem,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wasmtime_wasi::p2::{DynInputStream, DynOutputStream, Pollable, StreamError, StreamResult};

/// Both directions of a connected WASI socket.
pub(super) struct Transport {
    input: Polled<DynInputStream>,
    output: Polled<DynOutputStream>,
    /// Number of bytes that `output` has promised to accept in its next write.
    permit: usize,
}

/// A WASI stream with a `poll` interface. WASI offers only a future that borrows the stream, so a
/// waiting stream is moved into that future.
enum Polled<S> {
    Idle(S),
    /// The future returns the stream when it is ready.
    Waiting(BoxFuture<'static, S>),
    /// A placeholder while [`Polled::poll`] has taken the stream out.
    Taken,
}

impl<S: Pollable> Polled<S> {
    /// Repeats an operation whenever the stream is ready, until it returns a result or fails.
    fn poll<T>(
        &mut self,
        task: &mut Context<'_>,
        mut operation: impl FnMut(&mut S) -> StreamResult<Option<T>>,
    ) -> Poll<StreamResult<T>> {
        loop {
            if let Self::Waiting(waiting) = self {
                *self = Self::Idle(ready!(waiting.as_mut().poll(task)));
            }

            let Self::Idle(mut stream) = mem::replace(self, Self::Taken) else {
                return Poll::Ready(Err(StreamError::Closed));
            };
            if let Some(result) = operation(&mut stream).transpose() {
                *self = Self::Idle(stream);
                return Poll::Ready(result);
            }

            *self = Self::Waiting(Box::pin(async move {
                stream.ready().await;
                stream
            }));
        }
    }
}

impl Transport {
    pub(super) fn new(input: DynInputStream, output: DynOutputStream) -> Self {
        Self { input: Polled::Idle(input), output: Polled::Idle(output), permit: 0 }
    }
}

impl AsyncRead for Transport {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let size = buffer.remaining();
        match ready!(self.input.poll(task, |input| try_read(input, size))) {
            Ok(bytes) => buffer.put_slice(&bytes),
            Err(StreamError::Closed) => (),
            Err(error) => return Poll::Ready(Err(io_error(&error))),
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Transport {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(task, &[IoSlice::new(bytes)])
    }

    /// Passes all TLS records in one write, which WASI completes even if the guest makes no further
    /// call.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(task))?;

        let mut joined = BytesMut::new();
        for part in parts {
            joined.put_slice(part);
        }
        joined.truncate(mem::take(&mut self.permit));
        let bytes = joined.freeze();

        let write = |output: &mut DynOutputStream| output.write(bytes.clone()).map(Some);
        self.output.poll(task, write).map_ok(|()| bytes.len()).map_err(|error| io_error(&error))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Waits for the permit of the next write. WASI gives it when the previous write is complete.
    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.permit == 0 {
            let permit = ready!(self.output.poll(task, try_get_permit));
            self.permit = permit.map_err(|error| io_error(&error))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Only flushes. TLS has its own message for the end, and the guest closes the socket.
    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(task)
    }
}

/// Reads up to `size` bytes. Returns `None` if the caller must wait for data.
fn try_read(input: &mut DynInputStream, size: usize) -> StreamResult<Option<Bytes>> {
    let bytes = input.read(size)?;
    let must_wait = bytes.is_empty() && size > 0;
    Ok((!must_wait).then_some(bytes))
}

/// Returns the number of bytes that the next write may have, or `None` if the caller must wait.
fn try_get_permit(output: &mut DynOutputStream) -> StreamResult<Option<usize>> {
    let permit = output.check_write()?;
    Ok((permit > 0).then_some(permit))
}

/// Converts the error of a WASI stream. Keeps the kind of an underlying I/O error, and otherwise
/// reports a reset connection.
fn io_error(error: &StreamError) -> io::Error {
    let cause = match error {
        StreamError::LastOperationFailed(cause) => cause.downcast_ref::<io::Error>(),
        StreamError::Closed | StreamError::Trap(_) => None,
    };
    io::Error::new(cause.map_or(io::ErrorKind::ConnectionReset, io::Error::kind), error.to_string())
}
