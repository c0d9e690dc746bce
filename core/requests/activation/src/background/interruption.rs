//! Tells the log whether a task has lost the state that it works for.
//!
//! Sealing and stepping down never wait for background tasks. A cancelled task runs on until its
//! next pause, and meanwhile finds the keys wiped or the storage closed. These failures are
//! expected, so the server's log drops the warnings and errors of such a task.

use std::cell::Cell;

tokio::task_local! {
    static SCOPE: Scope;
}

struct Scope {
    has_ended: Box<dyn Fn() -> bool + Send>,
    is_exempt: Cell<bool>,
}

/// Runs work that counts as interrupted once `has_ended` returns true. The log calls `has_ended`,
/// so it must neither block nor log.
pub fn scope<F: Future>(
    has_ended: impl Fn() -> bool + Send + 'static,
    work: F,
) -> impl Future<Output = F::Output> {
    SCOPE.scope(Scope { has_ended: Box::new(has_ended), is_exempt: Cell::new(false) }, work)
}

/// Reports whether the caller runs in a [`scope`] whose state has ended.
pub fn is_interrupted() -> bool {
    SCOPE.try_with(|scope| !scope.is_exempt.get() && (scope.has_ended)()) == Ok(true)
}

/// Keeps the warnings of the caller's [`scope`]. A task that ends a state itself must report why.
pub fn exempt() {
    let _ = SCOPE.try_with(|scope| scope.is_exempt.set(true));
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    };

    use super::*;

    #[tokio::test]
    async fn only_work_that_another_task_has_ended_is_interrupted() {
        let has_ended = Arc::new(AtomicBool::new(false));
        let end = Arc::clone(&has_ended);
        let work = async {
            assert!(!is_interrupted());
            end.store(true, Ordering::SeqCst);
            assert!(is_interrupted());
            exempt();
            assert!(!is_interrupted());
        };

        scope(move || has_ended.load(Ordering::SeqCst), work).await;
        assert!(!is_interrupted());
    }
}
