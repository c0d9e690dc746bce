//! Tests of the scheduler of health checks.

use std::{future::pending, time::Duration};

use health_checks::{Check, Next, Scheduler, async_trait};
use tokio::sync::Notify;

/// Sends a signal, and then hangs.
struct Hanging<'a>(&'a Notify);

#[async_trait]
impl Check<u32> for Hanging<'_> {
    async fn run(&mut self) -> Next<u32> {
        self.0.notify_one();
        pending().await
    }
}

/// Begins after a signal, panics in its second run, and returns the number of its runs.
struct Counting<'a> {
    signal: &'a Notify,
    runs: u32,
}

#[async_trait]
impl Check<u32> for Counting<'_> {
    fn first_pause(&self) -> Duration {
        Duration::MAX
    }

    async fn run(&mut self) -> Next<u32> {
        self.runs += 1;
        match self.runs {
            1 => Next::After(Duration::from_millis(1)),
            2 => {
                self.signal.notify_one();
                panic!("on purpose")
            }
            runs => Next::Stop(runs),
        }
    }

    async fn wake(&mut self) {
        self.signal.notified().await;
    }
}

#[tokio::test]
async fn a_check_repeats_beside_a_hanging_one_and_after_a_panic() {
    let signal = Notify::new();
    let mut checks = Scheduler::new(Hanging(&signal));
    checks.add(Counting { signal: &signal, runs: 0 });
    assert_eq!(checks.run().await, 3);
}
