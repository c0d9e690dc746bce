//! A time limit that does not count the time of DNS lookups.

use std::{future::pending, time::Duration};

use tokio::{
    sync::watch,
    time::{self, Instant, error::Elapsed},
};

/// Maximum time that a caller waits for a lookup.
pub(crate) const LOOKUP_TIME_MAX: Duration = Duration::from_secs(30);

tokio::task_local! {
    /// The number of running lookups inside each enclosing [`timeout`].
    static COUNTERS: Vec<watch::Sender<usize>>;
}

/// Works like [`tokio::time::timeout`], but stops the clock while `work` waits for a lookup, for at
/// most 30 s in total. A lookup in another task does not stop the clock.
pub async fn timeout<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Elapsed> {
    let (counter, lookups) = watch::channel(0);
    let mut counters = enclosing_counters();
    counters.push(counter);

    let work = COUNTERS.scope(counters, Box::pin(work));
    tokio::select! {
        biased;
        result = time::timeout(limit.saturating_add(LOOKUP_TIME_MAX), work) => result,
        elapsed = count_down(limit, lookups) => Err(elapsed),
    }
}

/// Completes once the time `left` has passed. Time counts only while no lookup is running.
async fn count_down(mut left: Duration, mut lookups: watch::Receiver<usize>) -> Elapsed {
    while lookups.wait_for(|count| *count == 0).await.is_ok() {
        let start = Instant::now();
        if let Err(elapsed) = time::timeout(left, lookups.changed()).await {
            return elapsed;
        }
        left = left.saturating_sub(start.elapsed());
    }
    // The counter is gone, so the work has ended and `timeout` returns its result.
    pending().await
}

fn enclosing_counters() -> Vec<watch::Sender<usize>> {
    COUNTERS.try_with(Vec::clone).unwrap_or_default()
}

/// A guard that stops the clock of each enclosing [`timeout`].
pub(crate) struct StoppedClocks(Vec<watch::Sender<usize>>);

impl StoppedClocks {
    pub(crate) fn new() -> Self {
        let counters = enclosing_counters();
        counters.iter().for_each(|counter| counter.send_modify(|count| *count += 1));
        Self(counters)
    }
}

impl Drop for StoppedClocks {
    fn drop(&mut self) {
        self.0.iter().for_each(|counter| counter.send_modify(|count| *count -= 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_millis(50);

    #[tokio::test]
    async fn all_enclosing_clocks_stop_during_a_lookup_and_then_go_on() {
        let start = Instant::now();
        let work = async {
            let stopped = StoppedClocks::new();
            time::sleep(3 * LIMIT).await;
            drop(stopped);
            pending::<()>().await;
        };

        timeout(LIMIT, timeout(Duration::MAX, work)).await.unwrap_err();
        assert!((4 * LIMIT..LOOKUP_TIME_MAX).contains(&start.elapsed()));
    }
}
