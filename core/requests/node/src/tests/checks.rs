//! Tests of the scheduler of health checks.

use std::time::Duration;

use health_checks::{Next, repeat};

#[tokio::test]
async fn a_check_keeps_its_state_and_repeats_after_a_panic() {
    let mut runs = 0;
    let check = repeat(Duration::ZERO, async move || {
        runs += 1;
        match runs {
            1 => Next::After(Duration::from_millis(1)),
            2 => panic!("on purpose"),
            _ => Next::Stop(runs),
        }
    });
    assert_eq!(tokio::spawn(check).await.unwrap(), 3);
}
