//! Ties the data that a guest sends to its current call, so that nothing of an abandoned call
//! arrives later.
//!
//! Once a call has written on a connection, closing it discards any unacknowledged data. This also
//! covers a trap, and the end of the process. An answered call makes its connections ordinary ones
//! again. An abandoned call resets them, also those that the guest has already closed.

use std::{io, pin::pin, sync::Arc, time::Instant};

use dial::{Abortable, OnClose};
use parking_lot::Mutex;
use tokio::time::timeout_at;

#[cfg(all(test, target_os = "linux"))]
mod tests;

/// Number of connections of one call above which the oldest closed one is reset. Without a limit, a
/// guest could use up the file descriptors of the server.
const CONNECTIONS_MAX: usize = 64;

/// The current call of one instance, if it has one.
#[derive(Default)]
pub(crate) struct CurrentCall(Mutex<Option<Call>>);

struct Call {
    deadline: Instant,
    /// The connections on which the guest has written during the call.
    written: Vec<Arc<Abortable>>,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Outcome {
    /// The guest knows what has become of its requests.
    Answered,
    /// A request may still be on its way.
    Abandoned,
}

impl CurrentCall {
    /// Runs a call of the guest, and resets its connections at the deadline. The guest continues, but
    /// can send nothing more. The caller then calls [`end`](Self::end).
    pub(crate) async fn run<T>(&self, deadline: Instant, call: impl Future<Output = T>) -> T {
        *self.0.lock() = Some(Call { deadline, written: Vec::new() });

        let mut call = pin!(call);
        if let Ok(answer) = timeout_at(deadline.into(), &mut call).await {
            return answer;
        }

        if let Some(overdue) = &*self.0.lock() {
            overdue.written.iter().for_each(|connection| connection.reset());
        }
        call.await
    }

    /// Ends the call. The connections that the guest has dropped are closed now.
    pub(crate) fn end(&self, outcome: Outcome) {
        let Some(call) = self.0.lock().take() else { return };

        for connection in call.written {
            match outcome {
                // This fails only for a connection that has been reset.
                Outcome::Answered => drop(connection.set_on_close(OnClose::Deliver)),
                Outcome::Abandoned => connection.reset(),
            }
        }
    }

    /// Registers a connection with the current call before the guest writes on it. After the
    /// deadline, resets the connection and fails.
    pub(super) fn admit_write(&self, connection: &Arc<Abortable>) -> io::Result<()> {
        // Outside of a call, the only writes are the host's messages that end TLS sessions.
        let mut current = self.0.lock();
        let Some(call) = &mut *current else { return Ok(()) };

        if Instant::now() >= call.deadline {
            connection.reset();
            let message = "the deadline of the call has passed";
            return Err(io::Error::new(io::ErrorKind::TimedOut, message));
        }
        if call.written.iter().any(|known| Arc::ptr_eq(known, connection)) {
            return Ok(());
        }

        // If this list has the only reference, the guest has closed the connection. Dropping that
        // reference resets it.
        if call.written.len() >= CONNECTIONS_MAX
            && let Some(closed) = call.written.iter().position(|it| Arc::strong_count(it) == 1)
        {
            call.written.remove(closed);
        }
        call.written.push(Arc::clone(connection));
        connection.set_on_close(OnClose::Discard)
    }
}
