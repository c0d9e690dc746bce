//! Runs blocking calls to the Raft state database, and converts its panics to errors.

use std::panic::{AssertUnwindSafe, catch_unwind};

use tokio::{
    sync::mpsc::{Receiver, channel},
    task::spawn_blocking,
};

use super::StateError;

/// Calls the Raft state database and converts a panic to an error. redb panics if a page is
/// damaged.
pub(super) fn catch_panic<T>(
    call: impl FnOnce() -> Result<T, StateError>,
) -> Result<T, StateError> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err(StateError::Damaged("a database page is invalid".to_owned())))
}

/// Runs a function on the thread pool for blocking work, so that the function may wait for the
/// disk.
pub(crate) async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T, StateError> + Send + 'static,
) -> Result<T, StateError> {
    spawn_blocking(|| catch_panic(call)).await.unwrap_or(Err(StateError::Interrupted))
}

/// Runs `work` on a thread for blocking calls. The returned channel yields the items that `work`
/// sends, and finally its error if it fails. `work` sends an item by calling its argument, which
/// fails once the receiver is dropped.
pub(crate) fn blocking_stream<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn(T) -> Result<(), StateError>) -> Result<(), StateError> + Send + 'static,
) -> Receiver<Result<T, StateError>> {
    let (sender, receiver) = channel(2);
    drop(spawn_blocking(move || {
        let send = |item| sender.blocking_send(Ok(item)).map_err(|_| StateError::Interrupted);
        if let Err(error) = catch_panic(|| work(&send)) {
            sender.blocking_send(Err(error)).ok();
        }
    }));
    receiver
}
