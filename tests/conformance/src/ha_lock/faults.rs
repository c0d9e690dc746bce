//! Conformance cases for HA locks with network errors, restarts of the lock service and changed
//! clocks.

use std::{sync::Arc, time::Duration};

use plugin_api::{HaLock, Op};
use tokio::time::{Instant, sleep, timeout};

use super::{Context, PAUSE, Suite, op};
use crate::{
    Proxy,
    case::{Verdict, ensure, fail, skip, suite_error},
};

/// Tolerated delay of an HA lock renewal after its deadline.
const LATE_MAX: Duration = Duration::from_millis(250);
/// Maximum time until the HA lock works again after a restart of its service.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case(
            "H09",
            "without its service, a renewal fails within two thirds of the time to live",
            unreachable,
        )
        .await;
    suite
        .case(
            "H10",
            "the granted time excludes others although the connection broke",
            broken_connection,
        )
        .await;
    suite
        .case(
            "H11",
            "a restart of the service does not release the lock in the granted time",
            restarted,
        )
        .await;
    suite.case("H12", "a changed clock does not release a held lock", clocks).await;
    suite
        .case("H13", "a crash of the holder does not release the lock in the granted time", crashed)
        .await;
}

/// Opens the HA lock through a proxy.
async fn proxied(cx: &Context<'_>) -> Verdict<(Proxy, Arc<dyn HaLock>)> {
    let Some(network) = cx.factory.network() else {
        return skip("the lock has no network service");
    };
    let proxy = Proxy::start(&network.upstream()).await.map_err(suite_error)?;
    let lock = network.open_at(&proxy.address()).await?;
    Ok((proxy, lock))
}

async fn unreachable(cx: &Context<'_>) -> Verdict {
    let (proxy, lock) = proxied(cx).await?;
    cx.acquire(&lock, "one", cx.ttl).await?;
    proxy.black_hole();
    let budget = cx.ttl * 2 / 3;
    let start = Instant::now();
    let renewal = lock.renew(Op::within(budget), &cx.key, "one", cx.ttl);
    let renewed = timeout(budget * 3, renewal).await;
    let took = start.elapsed();
    match renewed {
        Err(_elapsed) => fail("a renewal hangs if the service cannot be reached"),
        Ok(Ok(Some(_))) => fail("a renewal succeeded without the service"),
        Ok(Ok(None) | Err(_)) => ensure(took <= budget + LATE_MAX, || {
            format!("the renewal failed after {took:?}, with a time to live of {:?}", cx.ttl)
        }),
    }
}

/// Breaks the connection of the HA lock's holder, once visibly and once silently.
async fn broken_connection(cx: &Context<'_>) -> Verdict {
    let mut is_guaranteed = false;
    for break_connection in [Proxy::down, Proxy::black_hole] {
        let (proxy, lock) = proxied(cx).await?;
        let acquired = cx.acquire(&lock, "one", cx.ttl).await?;
        let old = cx.renew(&lock, "one").await?.unwrap_or(acquired);
        break_connection(&proxy);
        let new = cx.acquire(&cx.other, "two", cx.ttl).await?;
        old.excludes(&new)?;
        cx.release(&cx.other, "two").await?;
        is_guaranteed |= old.is_guaranteed;
    }
    if is_guaranteed { Ok(()) } else { skip("the lock grants no time") }
}

async fn restarted(cx: &Context<'_>) -> Verdict {
    let old = cx.acquire(&cx.lock, "one", cx.ttl).await?;
    if !cx.factory.environment().restart().await? {
        return skip("the service cannot be restarted");
    }
    for lock in [&cx.lock, &cx.other] {
        reconnect(cx, lock).await?;
    }
    let new = cx.acquire(&cx.other, "two", cx.ttl).await?;
    old.excludes(&new)?;
    cx.ensure_lost(&cx.lock, "one", "that another owner has acquired after a restart").await?;
    cx.release(&cx.other, "two").await
}

async fn crashed(cx: &Context<'_>) -> Verdict {
    let lock = cx.factory.open().await?;
    let old = cx.acquire(&lock, "one", cx.ttl).await?;
    let Some(lock) = cx.factory.reopen(lock).await? else {
        return skip("the factory cannot reopen the lock");
    };
    let new = cx.acquire(&lock, "two", cx.ttl).await?;
    old.excludes(&new)?;
    cx.release(&lock, "two").await
}

/// Waits until the HA lock works again after a restart of its service.
async fn reconnect(cx: &Context<'_>, lock: &Arc<dyn HaLock>) -> Verdict {
    let start = Instant::now();
    while let Err(error) = lock.release(op(), &cx.key, "nobody").await {
        ensure(start.elapsed() < RECOVERY_TIME_MAX, || {
            format!("not usable {RECOVERY_TIME_MAX:?} after a restart of the service: {error}")
        })?;
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn clocks(cx: &Context<'_>) -> Verdict {
    let environment = cx.factory.environment();
    for seconds in [30, -60, 30] {
        let old = cx.acquire(&cx.lock, "one", cx.ttl).await?;
        if !environment.shift_clock(seconds).await? {
            cx.release(&cx.lock, "one").await?;
            return skip("the clock cannot be changed");
        }
        let new = cx.try_acquire(&cx.other, "two", cx.ttl, cx.ttl / 4).await?;
        new.map_or(Ok(()), |new| old.excludes(&new))?;
        cx.release(&cx.lock, "one").await?;
        cx.release(&cx.other, "two").await?;
    }
    Ok(())
}
