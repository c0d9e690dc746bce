//! Staggered attempts, of which the first success wins.

use std::time::Duration;

use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

/// Maximum number of hosts that one call tries at the same time.
const HOSTS_MAX: usize = 16;

/// Tries hosts in the order of preference, each with a [`timeout`](crate::timeout) of `limit`. The
/// next host starts after `limit` even if a lookup still runs. `late` creates the error of a timeout.
pub async fn first_host<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
    limit: Duration,
    late: impl Fn() -> E,
) -> Result<T, Vec<E>> {
    let mut limited = Vec::new();
    for attempt in attempts {
        limited
            .push(async { crate::timeout(limit, attempt).await.unwrap_or_else(|_| Err(late())) });
    }

    // A host's timeout already starts the next host. If the head start were equal to `limit`, both
    // would fire together and start two hosts. So the head start is slightly longer.
    first_success(limited, limit.saturating_add(crate::HEAD_START), HOSTS_MAX).await
}

/// Returns the first success and cancels the other attempts, or returns all errors in the order of
/// `attempts`.
///
/// The next attempt starts after `head_start`, or as soon as one fails. Earlier attempts go on, so
/// several may take effect. At most `parallel_max` run at once, and none has a time limit.
pub async fn first_success<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
    head_start: Duration,
    parallel_max: usize,
) -> Result<T, Vec<E>> {
    let mut waiting = attempts.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();

    loop {
        if let Some((index, attempt)) = waiting.next() {
            running.push(async move { (index, attempt.await) });
        }

        let can_start = waiting.len() > 0 && running.len() < parallel_max;
        tokio::select! {
            biased;
            finished = running.next() => match finished {
                Some((_, Ok(value))) => return Ok(value),
                Some((index, Err(error))) => errors.push((index, error)),
                None => break,
            },
            () = sleep(head_start), if can_start => {}
        }
    }

    errors.sort_by_key(|(index, _)| *index);
    Err(errors.into_iter().map(|(_, error)| error).collect())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt;
    use tokio::sync::Notify;

    use super::*;

    const SHORT: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_slow_attempt_goes_on_beside_the_next() {
        let started = Notify::new();
        let first = started.notified().map(Ok::<_, ()>);
        let second = async {
            started.notify_one();
            pending().await
        };
        first_success(vec![first.boxed(), second.boxed()], SHORT, 2).await.unwrap();
    }

    #[tokio::test]
    async fn a_hanging_lookup_does_not_hold_up_the_next_host() {
        let hanging = async {
            let _lookup = crate::time_limit::StoppedClocks::new();
            pending().await
        };
        let attempts = vec![hanging.boxed(), ready(Ok(2)).boxed(), ready(Ok(3)).boxed()];
        let connecting = first_host(attempts, SHORT, || ());
        let limit = crate::time_limit::LOOKUP_TIME_MAX / 2;
        assert_eq!(tokio::time::timeout(limit, connecting).await, Ok(Ok(2)));
    }

    #[tokio::test]
    async fn a_failure_starts_the_next_attempt_at_once() {
        let attempts = vec![ready(Err(1)), ready(Ok(2))];
        assert_eq!(first_success(attempts, Duration::MAX, 2).await, Ok(2));
    }

    #[tokio::test]
    async fn attempts_beyond_the_limit_wait() {
        let slow = sleep(50 * SHORT).map(|()| Ok::<_, ()>(2));
        let attempts = vec![pending().boxed(), slow.boxed(), ready(Ok(3)).boxed()];
        assert_eq!(first_success(attempts, SHORT, 2).await, Ok(2));
    }

    #[tokio::test]
    async fn errors_keep_the_order_of_the_attempts() {
        let slow = sleep(50 * SHORT).map(|()| Err::<(), _>(1));
        let attempts = vec![slow.boxed(), ready(Err(2)).boxed()];
        assert_eq!(first_success(attempts, SHORT, 2).await, Err(vec![1, 2]));
    }
}
