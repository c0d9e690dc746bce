//! Tests of the order, the errors and the shared limit of concurrent reads.

use bytes::Bytes;
use tokio::{sync::Semaphore, task::yield_now};

use super::*;
use crate::testing::Memory;

/// Returns 1,000 reads that each wait for a permit, and count themselves when they start.
fn gated<'a>(
    load: &'a Load,
    gate: &'a Semaphore,
    started: &'a AtomicUsize,
) -> BoxFuture<'a, Result<Vec<()>>> {
    let read = move |_| async move {
        started.fetch_add(1, Relaxed);
        gate.acquire().await.unwrap().forget();
        Ok(None)
    };
    run(load, (0..1000).map(read))
}

#[test]
fn callers_share_the_limit() {
    let (load, gates) = (Load::new(), [Semaphore::new(0), Semaphore::new(0)]);
    let started = [AtomicUsize::new(0), AtomicUsize::new(0)];
    let mut callers = [0, 1].map(|it| gated(&load, &gates[it], &started[it]));
    let mut step = || {
        assert!(callers.iter_mut().all(|it| it.now_or_never().is_none()));
        [started[0].swap(0, Relaxed), started[1].swap(0, Relaxed)]
    };
    assert_eq!(step(), [READS_MAX, 1]);
    gates[0].add_permits(READS_MAX);
    gates[1].add_permits(1);
    assert_eq!(step(), [READS_MAX / 2; 2]);
    drop(callers);
    assert_eq!((load.callers.load(Relaxed), load.reads.load(Relaxed)), (0, 0));
}

#[tokio::test]
async fn results_and_errors_follow_the_order_of_the_items() {
    let (load, finished) = (Load::new(), &AtomicUsize::new(0));
    let read = move |number: usize| async move {
        for _ in number..100 {
            yield_now().await;
        }
        finished.fetch_add(1, Relaxed);
        match number {
            0..5 => Ok((number != 2).then_some(number)),
            _ => Err(Error::invalid(number.to_string())),
        }
    };
    assert_eq!(run(&load, (0..5).map(read)).await.unwrap(), [0, 1, 3, 4]);
    assert_eq!(&*run(&load, (5..100).map(read)).await.unwrap_err().public, "5");
    assert_eq!(finished.load(Relaxed), 5 + READS_MAX);
}

#[test]
fn the_limit_recovers_slowly_after_throttling() {
    let limits = [0, 1, 60].map(|seconds| limit_after(Some(Duration::from_secs(seconds))));
    assert_eq!((limits, limit_after(None)), ([1, 4, READS_MAX], READS_MAX));
}

#[tokio::test]
async fn reading_ahead_keeps_all_keys_and_their_order() {
    let view = Memory::default();
    let nested = (0..200).map(|number| format!("{}/{number}/key", number % 20));
    for key in nested.chain((0..=EARLY_PAGE_MAX).map(|number| format!("9/{number}"))) {
        view.put(&key, Bytes::new()).unwrap();
    }
    for max in [0, 1, 7, 150, usize::MAX] {
        let want: Vec<_> = view.keys().into_iter().take(max).collect();
        assert_eq!(keys_below(&view, "", max).await.unwrap(), want);
    }
}
