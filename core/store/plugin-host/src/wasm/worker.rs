//! Moves long computations of WASM guests away from the threads that serve requests.

use std::{
    future::poll_fn,
    pin::Pin,
    task::Poll,
    time::{Duration, Instant},
};

use crate::on_own_thread;

/// Maximum time that a WASM guest may compute on a server thread before it is moved to its own
/// thread. The guest can be moved only when it yields.
const COMPUTING_MAX: Duration = Duration::from_millis(5);

/// Runs a call of a WASM guest to its end.
///
/// The call stays on the server's threads while it mostly waits. If it computes for long, it moves
/// to a thread of its own, because a few such calls would occupy all threads of the server.
pub(crate) async fn finish<T: Send + 'static>(
    mut call: Pin<Box<dyn Future<Output = T> + Send>>,
) -> T {
    // Ends with `None` as soon as one poll has computed for too long.
    let on_server_thread = poll_fn(|task| {
        let start = Instant::now();
        match call.as_mut().poll(task) {
            Poll::Ready(answer) => Poll::Ready(Some(answer)),
            Poll::Pending if start.elapsed() >= COMPUTING_MAX => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        }
    });
    if let Some(answer) = on_server_thread.await {
        return answer;
    }

    on_own_thread(call).await
}
