//! Commits that are not cancelled together with their request.
//!
//! If a commit were cancelled halfway, the store could change while the caches do not. A commit
//! moves to a task of its own only if necessary, because a new task wakes another thread. This is
//! necessary if the caller gives up, or if the caller's wait for a thread would delay other commits.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    task::{Context, Poll},
};

use plugin_api::ErrorKind;
use tokio::runtime::Handle;

use crate::{Error, Result};

/// Runs `work` to its end, even if the returned future is dropped. This is no async function,
/// because the future of every caller would then contain `work`.
pub(crate) fn detached<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> impl Future<Output = Result<T>> {
    let mut commit = RunningCommit(Some(Box::pin(work)));
    let mut has_task = false;

    poll_fn(move |context| {
        let step = commit.poll(context);
        // Some callers wait for their tenant's turn before each poll (see `fair`). Other tenants
        // may wait for this commit, so it moves to a task once, at its first wait.
        if step.is_ready() || has_task || !fair::polls_need_permits() {
            return step;
        }

        has_task = true;
        commit.move_to_task();
        commit.poll(context)
    })
}

/// Returns the error of a commit that has ended without a result.
pub(crate) fn unknown_outcome() -> Error {
    let message = "a panic interrupted the commit, so its outcome is unknown";
    Error::Storage(plugin_api::Error::new(ErrorKind::Panicked, message).maybe_applied())
}

type CommitFuture<T> = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

/// A storage commit that continues in a new task if it is dropped. Contains `None` after the
/// commit's end.
struct RunningCommit<T: Send + 'static>(Option<CommitFuture<T>>);

impl<T: Send> RunningCommit<T> {
    fn move_to_task(&mut self) {
        if let Ok(runtime) = Handle::try_current()
            && let Some(future) = self.0.take()
        {
            let task = runtime.spawn(future);
            self.0 = Some(Box::pin(async { task.await.map_err(|_| unknown_outcome())? }));
        }
    }

    /// Polls the running storage commit. After a panic, its outcome is unknown.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<T>> {
        // The future is put back only while it is pending, so `drop` never spawns one that has ended.
        let Some(mut future) = self.0.take() else { return Poll::Pending };
        let Ok(step) = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) else {
            return Poll::Ready(Err(unknown_outcome()));
        };

        self.0 = step.is_pending().then_some(future);
        step
    }
}

impl<T: Send> Drop for RunningCommit<T> {
    fn drop(&mut self) {
        // Without a runtime, the process is about to exit.
        if let Some(future) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(future);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, time::Duration};

    use futures_util::FutureExt;
    use tokio::{sync::oneshot, task::yield_now, time::timeout};

    use super::detached;

    #[tokio::test]
    async fn a_commit_goes_on_while_its_caller_waits_for_a_thread() {
        fair::set_polls_need_permits();
        let (end, ended) = oneshot::channel();
        let mut commit = pin!(detached(async {
            yield_now().await;
            Ok(end.send(()).is_ok())
        }));
        assert!(commit.as_mut().now_or_never().is_none());
        timeout(Duration::from_secs(60), ended).await.unwrap().unwrap();
        assert!(commit.await.unwrap());
    }
}
