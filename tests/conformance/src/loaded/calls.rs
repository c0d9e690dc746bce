//! Concurrent and cancelled calls of all contracts that a plugin implements.

use std::{
    future::poll_fn,
    pin::Pin,
    task::Poll,
    time::{Duration, Instant},
};

use bytes::Bytes;
use plugin_api::{Op, Opened, Secret};
use tokio::{runtime::Handle, task::JoinSet};

use crate::{
    Class,
    case::{NOT_CANCELLED, Verdict, ensure, equal, join_all, not_required},
};

const THREADS: usize = 64;
/// Number of plugin calls that the cancellation test starts and cancels.
const CANCELLED_CALLS: usize = 200;
/// Timeout of a plugin call, including the wait for other calls.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time to live of an HA lock.
const TTL: Duration = Duration::from_secs(5);

/// Checks that many threads can call the plugin at the same time.
pub(super) async fn many(opened: &Opened, prefix: &str, class: Class) -> Verdict {
    let rounds = match class {
        Class::Quick => 10,
        // The default class must not make hundreds of thousands of calls to a paid service.
        Class::Full => 40,
        Class::Soak => 1_000_000 / THREADS,
    };

    let mut callers: JoinSet<Verdict> = JoinSet::new();
    for thread in 0..THREADS {
        let opened = opened.clone();
        let prefix = prefix.to_owned();
        let runtime = Handle::current();
        callers.spawn_blocking(move || {
            runtime.block_on(async move {
                for round in 0..rounds {
                    round_trip(&opened, &prefix, thread * rounds + round).await?;
                }
                Ok(())
            })
        });
    }
    join_all(callers).await
}

/// Calls a plugin's storage, HA lock and seal, if it has them. Checks that the results belong to
/// this caller.
pub(super) async fn round_trip(opened: &Opened, prefix: &str, number: usize) -> Verdict {
    let text = format!("caller {number}");
    if let Some(storage) = &opened.storage {
        let key = format!("{prefix}{number}");
        let value = Bytes::from(text.clone());
        storage.put(op(), &key, value.clone()).await?;
        let found = storage.get(op(), &key).await?.map(|entry| entry.value);
        equal("the value", found, Some(value))?;
        storage.delete(op(), &key).await?;
    }

    if let Some(lock) = &opened.ha_lock {
        let key = format!("{prefix}{number}");
        let granted = lock.acquire(op(), &key, &text, TTL).await?;
        ensure(granted.is_some(), || "a free lock could not be acquired".to_owned())?;
        let renewed = lock.renew(op(), &key, &text, TTL).await?;
        ensure(renewed.is_some(), || "a held lock could not be renewed".to_owned())?;
        lock.release(op(), &key, &text).await?;
    }

    if let Some(seal) = &opened.seal {
        let blob = seal.wrap(op(), &Secret::new(text.clone().into_bytes()), b"aad").await?;
        let plain = seal.unwrap(op(), &blob, b"aad").await?;
        ensure(plain.expose().as_slice() == text.as_bytes(), || {
            "the secret of another caller was returned".to_owned()
        })?;
    }
    Ok(())
}

/// Checks that the plugin's functions do not block the calling thread. Uses the shortest of several
/// measurements, because the machine may be busy.
pub(super) async fn ensure_nonblocking(opened: &Opened, prefix: &str) -> Verdict {
    const TRIES: usize = 10;
    const LIMIT: Duration = Duration::from_millis(10);

    let mut shortest = [Duration::MAX; 3];
    for number in 0..TRIES {
        let key = format!("{prefix}{number}");
        let start = Instant::now();
        if let Some(storage) = &opened.storage {
            start_and_cancel(storage.get(op(), &key)).await;
        }
        let storage = start.elapsed();
        if let Some(lock) = &opened.ha_lock {
            start_and_cancel(lock.renew(op(), &key, "nobody", TTL)).await;
        }
        let lock = start.elapsed();
        if let Some(seal) = &opened.seal {
            start_and_cancel(seal.status(op())).await;
        }
        let seal = start.elapsed();

        for (shortest, time) in shortest.iter_mut().zip([storage, lock - storage, seal - lock]) {
            *shortest = time.min(*shortest);
        }
    }

    for (function, time) in ["get", "renew", "status"].iter().zip(shortest) {
        ensure(time < LIMIT, || {
            format!("{function} blocks for {time:?}; do not set SR_NONBLOCKING")
        })?;
    }
    Ok(())
}

/// Cancels many plugin calls and checks that other calls still work.
pub(super) async fn cancelled(opened: &Opened, prefix: &str) -> Verdict {
    let mut has_cancelled = false;
    for number in 0..CANCELLED_CALLS {
        let key = format!("{prefix}cancelled/{number}");
        let secret = Secret::new(key.clone().into_bytes());
        if let Some(storage) = &opened.storage {
            has_cancelled |= start_and_cancel(storage.get(op(), &key)).await;
            has_cancelled |= start_and_cancel(storage.list(op(), prefix, "", 0)).await;
        }
        if let Some(lock) = &opened.ha_lock {
            has_cancelled |= start_and_cancel(lock.renew(op(), &key, "nobody", TTL)).await;
        }
        if let Some(seal) = &opened.seal {
            has_cancelled |= start_and_cancel(seal.wrap(op(), &secret, b"aad")).await;
        }

        if number % 20 == 0 {
            round_trip(opened, prefix, number).await?;
        }
    }

    round_trip(opened, prefix, CANCELLED_CALLS).await?;
    if has_cancelled { Ok(()) } else { not_required(NOT_CANCELLED) }
}

/// Starts a plugin call and cancels it. Returns `false` if the call has ended at once.
async fn start_and_cancel<T>(mut call: Pin<Box<dyn Future<Output = T> + Send + '_>>) -> bool {
    poll_fn(|context| Poll::Ready(call.as_mut().poll(context).is_pending())).await
}

fn op() -> Op {
    Op::within(CALL_TIMEOUT)
}
