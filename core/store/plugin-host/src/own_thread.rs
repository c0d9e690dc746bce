//! Runs a future that blocks or computes on a thread of its own.

use std::{
    future::{pending, poll_fn},
    panic::resume_unwind,
    sync::Arc,
    task::Poll,
};

use parking_lot::Mutex;
use tokio::{runtime::Handle, task::spawn_blocking};

/// Guard that sets the stop flag of a future. Its drop waits for a poll that is in progress.
struct StopOnDrop(Arc<Mutex<bool>>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        *self.0.lock() = true;
    }
}

/// Runs a future on a thread of the blocking pool until it ends or the async runtime shuts down.
/// The future continues even if the caller stops waiting.
pub async fn on_own_thread<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
) -> T {
    let is_stopped = Arc::new(Mutex::new(false));
    let stop = StopOnDrop(Arc::clone(&is_stopped));

    let mut future = Box::pin(future);
    let until_stopped = poll_fn(move |task| {
        // The lock is held during the poll, so that `StopOnDrop` waits for its end.
        let is_stopped = is_stopped.lock();
        if *is_stopped { Poll::Ready(None) } else { future.as_mut().poll(task).map(Some) }
    });

    // A timer panics if it is polled after the runtime has shut down. The runtime drops its tasks
    // first, so dropping this task stops the future in time.
    let supervisor = tokio::spawn(async move {
        let _stop = stop;
        spawn_blocking(move || Handle::current().block_on(until_stopped)).await
    });

    match supervisor.await.flatten() {
        Ok(Some(output)) => output,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, so there is no output to return.
        Ok(None) | Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread, time::Duration};

    use super::on_own_thread;

    struct ReportsPanic(mpsc::Sender<bool>);

    impl Drop for ReportsPanic {
        fn drop(&mut self) {
            self.0.send(thread::panicking()).unwrap();
        }
    }

    #[test]
    fn a_shutdown_ends_a_future_with_timers_without_a_panic() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (started, has_started) = mpsc::channel();
        let (report, has_panicked) = mpsc::channel();
        runtime.spawn(on_own_thread(async move {
            let _report = ReportsPanic(report);
            started.send(()).unwrap();
            tokio::time::sleep(Duration::from_secs(3600)).await;
        }));

        has_started.recv().unwrap();
        runtime.shutdown_background();

        assert!(!has_panicked.recv().unwrap());
    }
}
