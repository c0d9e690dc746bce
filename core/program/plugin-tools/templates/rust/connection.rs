//! TCP connections on which an abandoned write cannot arrive later.
//!
//! After an ordinary close, the kernel resends unacknowledged data for minutes. Such a write can
//! replace a newer value. So a call owns its connection, and returns it to a pool only after the
//! complete reply. An error or a cancellation then drops the connection, which resets it.
//!
//! Run each request in [`before_deadline`], and never in a spawned task. If a client library opens
//! the sockets, give them the options of [`connect`], and turn off its offline queue and retries.

use std::{future::poll_fn, io, net::SocketAddr, pin::pin, task::Poll, time::Duration};

use plugin_api::Op;
use socket2::SockRef;
use tokio::{net::TcpStream, time::timeout_at};

/// Time for which the kernel resends data. The server's write gate allows 5 seconds.
#[cfg(target_os = "linux")]
const RESEND_TIME_MAX: Duration = Duration::from_secs(4);

/// Opens a connection that discards its unsent data when it is dropped.
pub async fn connect(op: Op, address: SocketAddr) -> io::Result<TcpStream> {
    let stream = before_deadline(op, TcpStream::connect(address)).await?;
    let socket = SockRef::from(&stream);
    socket.set_tcp_nodelay(true)?;

    // This option is set before the first write, so that it also holds if the server is killed.
    socket.set_linger(Some(Duration::ZERO))?;
    // This option also holds while the server is frozen.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(RESEND_TIME_MAX))?;

    Ok(stream)
}

/// Runs a request until the deadline of its call. After an error, drop the request's connection.
pub async fn before_deadline<T>(
    op: Op,
    request: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut request = pin!(request);

    // `timeout_at` alone lets the request take one more step after the deadline.
    let guarded = poll_fn(|context| {
        if op.remaining().is_zero() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        request.as_mut().poll(context)
    });

    timeout_at(op.deadline.into(), guarded).await?
}
