//! Conformance cases for HA locks with network errors, restarts of the lock service and changed
//! clocks.

use std::{sync::Arc, time::Duration};

use plugin_api::{HaLock, Op};
use tokio::time::{Instant, timeout};

use super::{Context, Suite, op, renew};
use crate::{
    Direction, Proxy,
    case::{NO_NETWORK, Verdict, ensure, fail, needs_traffic, not_required, skip, suite_error},
    environment::Outage,
    http_errors::{self, STATUSES, failed, needs_http},
    recovery::until_stable,
};

/// Tolerated delay of an HA lock renewal after its deadline.
const LATE_MAX: Duration = Duration::from_millis(250);
/// Time to live of a lock that must outlast the start of its service. No server asks for more.
const LONGEST_TTL: Duration = Duration::from_secs(60);

pub(super) async fn run(suite: &mut Suite<'_>) {
    let title = "without its service, a renewal fails within two thirds of the time to live";
    suite.case("H09", title, unreachable).await;

    let title = "the granted time excludes others although the connection broke";
    suite.case("H10", title, broken_connection).await;

    let title = "a restart of the service does not release the lock in the granted time";
    suite.case("H11", title, async |cx: &Context<'_>| survives(cx, Outage::Restart).await).await;

    suite.case("H12", "a changed clock does not release a held lock", clocks).await;

    let title = "a crash of the holder does not release the lock in the granted time";
    suite.case("H13", title, crashed).await;

    suite.case("H14", "nothing is granted if the service refuses connections", refused).await;

    let title = "a crash of the service does not release the lock in the granted time";
    suite.case("H17", title, async |cx: &Context<'_>| survives(cx, Outage::Crash).await).await;

    suite.case("H22", "HTTP 401, 429 and 5xx do not grant or renew a lock", rejected).await;
}

/// Opens the HA lock through a proxy.
pub(super) async fn proxied(cx: &Context<'_>) -> Verdict<(Proxy, Arc<dyn HaLock>)> {
    let Some(network) = cx.factory.network() else {
        return skip(NO_NETWORK);
    };
    let proxy = Proxy::start(&network.upstream()).await.map_err(suite_error)?;
    let lock = cx.recorder.lock(network.open_at(&proxy.address()).await?);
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
        needs_traffic(&proxy)?;
        is_guaranteed |= old.is_guaranteed;
    }
    if is_guaranteed { Ok(()) } else { not_required("the lock grants no time") }
}

async fn refused(cx: &Context<'_>) -> Verdict {
    let (proxy, lock) = proxied(cx).await?;
    cx.acquire(&lock, "one", cx.long_ttl).await?;
    proxy.down();

    let op = || Op::within(cx.ttl / 4);
    let free = cx.with_key("free").key;
    // The first calls find their connection closed, and the later ones cannot connect.
    for _ in 0..2 {
        for (what, result) in [
            ("a renewal", lock.renew(op(), &cx.key, "one", cx.long_ttl).await),
            ("the holder's acquisition", lock.acquire(op(), &cx.key, "one", cx.long_ttl).await),
            ("the acquisition of a free lock", lock.acquire(op(), &free, "one", cx.ttl).await),
        ] {
            let is_granted = matches!(result, Ok(Some(_)));
            ensure(!is_granted, || format!("{what} succeeded without the service"))?;
        }
    }
    cx.release(&cx.other, "one").await
}

async fn rejected(cx: &Context<'_>) -> Verdict {
    for status in STATUSES {
        // An instance may pause its requests after an error, so each status gets a new one.
        let (proxy, lock) = proxied(cx).await?;
        let cx = cx.with_key(&status.to_string());
        cx.acquire(&lock, "one", LONGEST_TTL).await?;

        proxy.respond_after(Direction::Up, 0, status);
        let verdict = async {
            needs_http(&proxy)?;
            let op = http_errors::op;
            match lock.renew(op(), &cx.key, "one", LONGEST_TTL).await {
                Ok(None) => cx.recorder.warn(format!(
                    "renew reports a lost lock for HTTP {status}, which causes a needless failover"
                )),
                renewed => drop(failed("renew", status, renewed)?),
            }

            let acquired = lock.acquire(op(), &cx.key, "two", cx.ttl).await;
            ensure(!matches!(acquired, Ok(Some(_))), || {
                format!("a held lock was granted after HTTP {status}")
            })?;

            if lock.release(op(), &cx.key, "one").await.is_ok() {
                cx.recorder.warn(format!(
                    "release returned no error for HTTP {status}, so the server cannot retry it"
                ));
            }
            Ok(())
        };
        let verdict: Verdict = verdict.await;

        proxy.pass();
        verdict.and(cx.release(&cx.other, "one").await)?;
    }
    Ok(())
}

async fn survives(cx: &Context<'_>, outage: Outage) -> Verdict {
    // A service may store renewals less carefully than new locks, or the other way round.
    for is_renewed in [false, true] {
        let old = if is_renewed {
            let first = cx.acquire(&cx.lock, "one", cx.ttl).await?;
            renew(&cx.lock, &cx.key, "one", LONGEST_TTL).await?.unwrap_or(first)
        } else {
            cx.acquire(&cx.lock, "one", LONGEST_TTL).await?
        };

        if let Err(stop) = outage.cause(cx.factory.environment()).await {
            return cx.release(&cx.lock, "one").await.and(Err(stop));
        }
        for lock in [&cx.lock, &cx.other] {
            until_stable(async || lock.release(op(), &cx.key, "nobody").await).await?;
        }

        // A lock that has lost its renewal is free after the short time to live.
        let wait = if is_renewed { cx.ttl * 5 / 4 } else { cx.ttl / 4 };
        let new = cx.wait_for(&cx.other, "two", cx.long_ttl, wait).await?;
        if let Some(new) = new {
            old.excludes(&new)?;
        }

        cx.release(&cx.lock, "one").await?;
        cx.acquire(&cx.other, "two", cx.long_ttl).await?;
        cx.ensure_lost(&cx.lock, "one", "that another owner has acquired after a restart").await?;
        cx.release(&cx.other, "two").await?;
    }
    Ok(())
}

async fn crashed(cx: &Context<'_>) -> Verdict {
    let lock = cx.factory.open().await?;
    let old = cx.acquire(&lock, "one", cx.ttl).await?;
    let Some(lock) = cx.factory.reopen(lock).await? else {
        return skip(crate::Lack::SecondInstance.reason());
    };
    let new = cx.acquire(&lock, "two", cx.ttl).await?;
    old.excludes(&new)?;
    cx.release(&lock, "two").await
}

async fn clocks(cx: &Context<'_>) -> Verdict {
    let environment = cx.factory.environment();
    for seconds in [30, -60, 30] {
        let old = cx.acquire(&cx.lock, "one", cx.ttl).await?;
        if !environment.shift_clock(seconds).await? {
            cx.release(&cx.lock, "one").await?;
            return not_required("the clock cannot be changed");
        }
        let new = cx.try_acquire(&cx.other, "two", cx.ttl, cx.ttl / 4).await?;
        new.map_or(Ok(()), |new| old.excludes(&new))?;
        cx.release(&cx.lock, "one").await?;
        cx.release(&cx.other, "two").await?;
    }
    Ok(())
}
