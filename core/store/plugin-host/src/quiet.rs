//! Marks the tasks that open a provider only for a check, so that its warnings do not repeat.
//!
//! The mark is a task-local flag. The server's log output asks [`is_quiet`], and drops the lines.

tokio::task_local! {
    static IS_QUIET: bool;
}

/// Runs a future that repeats steps of the server's start, and suppresses its log lines.
pub fn quietly<F: Future>(steps: F) -> impl Future<Output = F::Output> {
    IS_QUIET.scope(true, steps)
}

/// Reports whether the caller runs inside [`quietly`].
pub fn is_quiet() -> bool {
    IS_QUIET.try_with(|it| *it) == Ok(true)
}

/// Writes log lines even inside [`quietly`], because no later step repeats them.
pub(crate) fn loudly(log: impl FnOnce()) {
    IS_QUIET.sync_scope(false, log);
}

/// Wraps the future of a new task, so that the task is quiet if the caller is.
pub(crate) fn inherit<F: Future>(task: F) -> impl Future<Output = F::Output> {
    IS_QUIET.scope(is_quiet(), task)
}
