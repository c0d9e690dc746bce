//! Tests of the check that no two nodes hold the HA lock at the same time.

use std::time::Duration;

use tokio::time::Instant;

use super::{HoldingPeriod, check_no_overlap};

fn check(times: &[(u64, u64)], want: Result<(), &str>) {
    let start = Instant::now();
    let at = |milliseconds: u64| start + Duration::from_millis(milliseconds);
    let periods = times.iter().enumerate();
    let periods = periods.map(|(node, &(from, until))| HoldingPeriod {
        node,
        from: at(from),
        until: at(until),
    });
    let got = check_no_overlap(periods.collect());
    match want {
        Ok(()) => assert_eq!(got, Ok(()), "{times:?}"),
        Err(words) => assert!(got.as_ref().is_err_and(|why| why.contains(words)), "{got:?}"),
    }
}

#[test]
fn overlaps_are_found() {
    check(&[], Ok(()));
    check(&[(0, 10), (10, 20), (25, 30)], Ok(()));
    check(&[(25, 30), (0, 10)], Ok(()));
    check(&[(0, 10), (9, 20)], Err("0 and 1 both held"));
    check(&[(9, 20), (0, 10)], Err("1 and 0 both held"));
    // The middle period is empty.
    check(&[(0, 10), (5, 4), (9, 20)], Err("0 and 2 both held"));
}
