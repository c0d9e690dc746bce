//! Conformance case `H20`: a lock belongs to its owner, and not to an instance of the provider.
//!
//! The active node keeps its lock while it reloads a plugin. It opens a new instance, closes the old
//! one, and renews the lock through the new one.

use plugin_api::Opened;
use tokio::time::Instant;

use super::{Context, Grant, Suite, renew};
use crate::case::{Verdict, ensure, skip};

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("H20", "opening and closing an instance releases no lock", closed).await;
}

async fn closed(cx: &Context<'_>) -> Verdict {
    let foreign = cx.with_key("foreign");
    let foreign_grant = foreign.acquire(&cx.lock, "one", cx.long_ttl).await?;
    let Some(Opened { storage, ha_lock: Some(lock), seal }) = cx.factory.open_to_close().await?
    else {
        foreign.release(&cx.lock, "one").await?;
        return skip(crate::Lack::SecondInstance.reason());
    };

    let own_grant = cx.acquire(&lock, "one", cx.long_ttl).await?;
    let taken = foreign.try_acquire(&lock, "two", cx.ttl, cx.ttl / 8).await?;
    ensure_excluded(foreign_grant, taken, "after a new instance was opened")?;

    drop((lock, seal));
    if let Some(storage) = storage {
        storage.close().await?;
    }

    let (of_holder, of_waiter) = tokio::join!(
        ensure_kept(cx, own_grant, "after the holder's instance was closed"),
        ensure_kept(&foreign, foreign_grant, "after a waiting instance was closed"),
    );
    of_holder.and(of_waiter)
}

/// Fails the case if the owner "one" loses its lock in the granted time. Then releases the lock.
async fn ensure_kept(cx: &Context<'_>, held: Grant, when: &str) -> Verdict {
    // The host closes a dropped instance in the background, so one attempt could be too early.
    let taken = cx.wait_for(&cx.other, "two", cx.ttl, cx.ttl / 2).await?;
    ensure_excluded(held, taken, when)?;
    let renewed = renew(&cx.lock, &cx.key, "one", cx.long_ttl).await?;
    ensure(renewed.is_some() || Instant::now() >= held.until, || {
        format!("the holder cannot renew its lock through another instance {when}")
    })?;
    cx.release(&cx.lock, "one").await?;
    cx.release(&cx.other, "two").await
}

fn ensure_excluded(held: Grant, taken: Option<Grant>, when: &str) -> Verdict {
    ensure(taken.is_none_or(|taken| taken.answered >= held.until), || {
        format!("another owner got the lock in the granted time, {when}")
    })
}
