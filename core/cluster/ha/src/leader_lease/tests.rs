//! Tests of what a node may do after its leader lease has lapsed.

use std::future::{pending, ready};

use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::*;

/// A grant that has lapsed when its answer arrives.
const TOO_SHORT: Grant = Grant::For(Duration::ZERO);
const LONG: Grant = Grant::For(Duration::from_secs(600));

fn lease(granted: Grant) -> LeaderLease {
    let lease = LeaderLease::new();
    lease.extend(CallStart::now(), granted);
    lease
}

#[tokio::test]
async fn only_an_explicit_end_is_final() {
    for granted in [TOO_SHORT, LONG, Grant::NotGuaranteed, Grant::For(Duration::MAX)] {
        let lease = lease(granted);
        let mut ended = pin!(lease.ended());
        assert_eq!(ended.as_mut().now_or_never(), None, "{granted:?}");

        lease.end();
        assert_eq!(ended.now_or_never(), Some(()));
        lease.extend(CallStart::now(), LONG);
        assert_eq!(lease.confirm::<()>(ready(Ok(true))).await, Ok(false));
    }
}

#[tokio::test]
async fn the_claim_confirms_a_request_only_if_the_lock_guarantees_no_time() {
    for has_claim in [true, false] {
        let read = || ready(Ok::<_, ()>(has_claim));
        assert_eq!(lease(Grant::NotGuaranteed).confirm(read()).await, Ok(has_claim));
        assert_eq!(lease(TOO_SHORT).confirm(read()).now_or_never(), None);
    }
}

#[tokio::test]
async fn only_a_renewal_that_begins_after_a_request_confirms_it() {
    let lease = lease(TOO_SHORT);
    let before = CallStart::now();
    let mut confirmed = pin!(lease.confirm::<()>(pending()));
    assert_eq!(confirmed.as_mut().now_or_never(), None);

    lease.extend(before, TOO_SHORT);
    assert_eq!(confirmed.as_mut().now_or_never(), None);

    lease.extend(CallStart::now(), TOO_SHORT);
    assert_eq!(confirmed.now_or_never(), Some(Ok(true)));
}

#[tokio::test]
async fn guarded_work_pauses_during_a_lapse() {
    let lease = lease(LONG);
    let (sender, receiver) = oneshot::channel();
    let mut work = pin!(lease.guard(receiver));
    let mut endless = pin!(lease.guard(pending::<()>()));
    assert_eq!(work.as_mut().now_or_never(), None);

    lease.extend(CallStart::now(), TOO_SHORT);
    sender.send(1).unwrap();
    assert_eq!(work.as_mut().now_or_never(), None);

    lease.extend(CallStart::now(), LONG);
    assert_eq!(work.await, Some(Ok(1)));

    assert_eq!(endless.as_mut().now_or_never(), None);
    lease.end();
    assert_eq!(endless.await, None);
}
