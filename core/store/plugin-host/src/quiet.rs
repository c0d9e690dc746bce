//! Marks the tasks that open a provider only for a check, so that its warnings do not repeat.

tokio::task_local! {
    static IS_QUIET: bool;
}

/// Runs steps of a start again without their log lines.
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

/// Passes the caller's mark to the future of a new task.
pub(crate) fn inherit<F: Future>(task: F) -> impl Future<Output = F::Output> {
    IS_QUIET.scope(is_quiet(), task)
}
