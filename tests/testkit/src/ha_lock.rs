//! Checks of the bundled HA locks that the conformance suite does not demand from plugins.

use std::time::Duration;

use conformance::{Direction, Proxy, ha_lock::Factory};
use plugin_api::{HaLock, Op};
use tokio::time::sleep;

const SHORT: Duration = Duration::from_secs(2);
const LONG: Duration = Duration::from_secs(600);

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

/// Checks that concurrent renewals get the TTL that they ask for, and that the longest one holds.
pub async fn assert_ttl_adapts(factory: &dyn Factory) {
    const KEY: &str = "adapting";
    let lock = factory.open().await.unwrap();
    let other = factory.open().await.unwrap();
    let renew = async |ttl| assert_eq!(lock.renew(op(), KEY, "one", ttl).await.unwrap(), Some(ttl));

    lock.acquire(op(), KEY, "one", SHORT).await.unwrap().unwrap();
    tokio::join!(renew(LONG), renew(SHORT), renew(SHORT));
    renew(SHORT).await;

    let taken = other.acquire(Op::within(SHORT * 3 / 2), KEY, "two", SHORT).await;
    assert!(!matches!(taken, Ok(Some(_))), "a shorter renewal has cut a longer one");

    lock.release(op(), KEY, "one").await.unwrap();
    assert_eq!(lock.renew(op(), KEY, "one", LONG).await.unwrap(), None);
    other.acquire(op(), KEY, "two", SHORT).await.unwrap().unwrap();
}

/// Checks that a waiting node stops sending requests, and still gets the lock when it is released.
/// `waiter` must connect through `proxy`.
pub async fn assert_waits_quietly(holder: &dyn HaLock, waiter: &dyn HaLock, proxy: &Proxy) {
    const KEY: &str = "quiet";
    holder.acquire(op(), KEY, "one", LONG).await.unwrap().unwrap();

    let release = async {
        let mut sent = None;
        while sent != Some(proxy.received(Direction::Up)) {
            sent = Some(proxy.received(Direction::Up));
            sleep(Duration::from_millis(700)).await;
        }
        holder.release(op(), KEY, "one").await.unwrap();
    };
    let (granted, ()) = tokio::join!(waiter.acquire(op(), KEY, "two", LONG), release);
    assert_eq!(granted.unwrap(), Some(LONG), "the waiting node polls, or has missed the release");

    holder.release(op(), KEY, "two").await.unwrap();
}
