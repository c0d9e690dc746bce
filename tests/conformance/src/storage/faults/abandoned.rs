//! Conformance case `F23`: a storage sends no write after the end or the deadline of its call.
//!
//! Each [`Outage`] makes writes fail on an instance of its own, and ends after their calls. From then
//! on, their keys must not change. While its call runs, a write may wait for a connection.
//!
//! The rule also holds for a storage with batches and checks. The server's fencing token protects
//! only its commits, and not the seal's keys, the steps of a restore, or a migration.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use plugin_api::{Check, Op, Storage, Write};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{LATE_MAX, ProxiedStorage, proxied, short_op, wait_until_usable};
use crate::{
    Direction,
    case::{Verdict, ensure, needs_traffic, skip, suite_error},
    storage::{Context, LATE_WRITE_TIME, NEEDS_FULL_RUN, Suite, op, read},
};

/// Timeout of a call that gets no answer.
const DEADLINE: Duration = Duration::from_millis(300);
/// Timeout of a call that may fail at once. The network then returns before the deadline.
const LONG_DEADLINE: Duration = Duration::from_millis(1_500);
/// Time for a call to send its write, before the case breaks its connection or cancels it.
const SEND_TIME: Duration = Duration::from_millis(150);
/// Time in which the service must apply a write that it has received before the deadline.
const APPLY_TIME_MAX: Duration = Duration::from_secs(2);

/// A network fault that makes the server abandon a write.
#[derive(Clone, Copy)]
enum Outage {
    Disconnected,
    Broken,
    Silent,
    Cancelled,
    /// The service receives all data, but its answers arrive after the deadline. A storage must not
    /// continue with the write after a late login or read.
    LateAnswers,
}

const OUTAGES: [Outage; 5] =
    [Outage::Disconnected, Outage::Broken, Outage::Silent, Outage::Cancelled, Outage::LateAnswers];

/// The arguments of one call of `apply`.
struct Call {
    /// Kind of the write, for the failure message.
    name: &'static str,
    check: Option<Check>,
    /// The writes of the call. The case observes the key of the first one.
    writes: Vec<Write>,
}

/// Writes whose calls have ended, and the open instance that may still send them.
struct Abandoned<'a> {
    outage: Outage,
    proxied: ProxiedStorage<'a>,
    calls: Vec<Call>,
    /// The value of each call's key at the end of the outage.
    values: Vec<Option<Bytes>>,
}

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case("F23", "no write is sent after the end or the deadline of its call", late_writes)
        .await;
}

async fn late_writes(cx: &Context<'_>) -> Verdict {
    // Without batches and checks, every write of the server depends on this rule.
    if cx.is_quick() && cx.caps.atomic_batch() && cx.caps.checks {
        return skip(NEEDS_FULL_RUN);
    }

    let mut all = Vec::new();
    for outage in OUTAGES {
        all.push(abandon(cx, outage).await?);
    }

    // A client library may send its queue when it reconnects, with the next write, or after a pause.
    for Abandoned { proxied, .. } in &all {
        wait_until_usable(cx, &proxied.storage).await?;
        // This write may meet a closed connection. `F02` and `F10` judge the recovery.
        let _ = proxied.storage.put(short_op(), &cx.key("next"), Bytes::from("v")).await;
    }
    sleep(cx.pick(Duration::from_secs(2), LATE_WRITE_TIME)).await;

    for abandoned in &all {
        abandoned.ensure_unchanged(cx).await?;
    }
    Ok(())
}

/// Starts one write of each kind during an outage, and restores the network after their calls.
async fn abandon<'a>(cx: &'a Context<'_>, outage: Outage) -> Verdict<Abandoned<'a>> {
    let proxied = proxied(cx).await?;
    let calls = prepare_calls(cx, &*proxied.storage, outage).await?;
    needs_traffic(&proxied.proxy)?;

    outage.begin(&proxied, &calls).await;
    outage.attempt(&proxied, &calls).await;

    let reads = calls.iter().map(|call| read(&cx.storage, call.key()));
    let values = try_join_all(reads).await?;

    match outage {
        Outage::LateAnswers => proxied.proxy.pass(),
        // The storage has sent the held data in time, so that data must not count against it.
        _ => proxied.proxy.reset_with_backlog().await.map_err(suite_error)?,
    }
    Ok(Abandoned { outage, proxied, calls, values })
}

/// Stores the keys that the calls will change. The writes run concurrently, so that a connection pool
/// then has a connection for each call.
async fn prepare_calls(
    cx: &Context<'_>,
    storage: &dyn Storage,
    outage: Outage,
) -> Verdict<Vec<Call>> {
    let key = |name: &str| cx.key(&format!("{}-{name}", outage as u8));
    let store = async |name: &str| storage.put(op(), &key(name), Bytes::from("old")).await;
    let (_, _, version, _) =
        tokio::try_join!(store("put"), store("delete"), store("swap"), store("batch"))?;

    let put = |name: &str| Write::Put(key(name), Bytes::from("late"));
    let mut calls = vec![
        Call { name: "a put", check: None, writes: vec![put("put")] },
        Call { name: "a deletion", check: None, writes: vec![Write::Delete(key("delete"))] },
    ];

    if cx.caps.checks || cx.factory.own_key_checks() {
        let check = Some(Check::VersionIs(key("swap"), version));
        calls.push(Call { name: "a put with a check", check, writes: vec![put("swap")] });
    }
    if cx.caps.atomic_batch() {
        let check = cx.caps.checks.then(|| Check::Absent(key("none")));
        calls.push(Call { name: "a batch", check, writes: vec![put("batch"), put("second")] });
    }
    Ok(calls)
}

// === impl Call ===

impl Call {
    fn key(&self) -> &str {
        self.writes.first().map_or("", Write::key)
    }
}

// === impl Outage ===

impl Outage {
    /// Injects the part of the fault that precedes the writes.
    async fn begin(self, proxied: &ProxiedStorage<'_>, calls: &[Call]) {
        match self {
            Self::Disconnected => disconnect(proxied, calls).await,
            Self::Broken | Self::Silent | Self::Cancelled => proxied.proxy.hold(),
            Self::LateAnswers => {
                disconnect(proxied, calls).await;
                proxied.proxy.reset();
                proxied.proxy.hold_after(Direction::Down, 0);
            }
        }
    }

    /// Runs the calls, and waits until no write that was sent in time can still take effect.
    async fn attempt(self, proxied: &ProxiedStorage<'_>, calls: &[Call]) {
        let op = match self {
            Self::Disconnected | Self::Broken => Op::within(LONG_DEADLINE),
            Self::Silent | Self::Cancelled | Self::LateAnswers => Op::within(DEADLINE),
        };
        let deadline = Instant::from_std(op.deadline);
        let cancel_at = match self {
            Self::Cancelled => Instant::now() + SEND_TIME,
            _ => deadline + LATE_MAX,
        };

        let writes = join_all(
            calls.iter().map(|call| proxied.storage.apply(op, call.check.as_slice(), &call.writes)),
        );
        let break_connections = async {
            if let Self::Broken = self {
                sleep(SEND_TIME).await;
                proxied.proxy.down();
            }
        };

        // `F10` and `F19` judge the results of such calls.
        let _ = tokio::join!(timeout_at(cancel_at, writes), break_connections);

        match self {
            Self::Disconnected | Self::Broken | Self::Silent => sleep(LATE_MAX).await,
            // A plugin need not notice a cancellation.
            Self::Cancelled => sleep_until(deadline + LATE_MAX).await,
            Self::LateAnswers => sleep_until(deadline + APPLY_TIME_MAX).await,
        }
    }

    /// Returns what has happened to a write, for the failure message.
    const fn description(self) -> &'static str {
        match self {
            Self::Disconnected => "that began without a connection",
            Self::Broken => "whose connection broke",
            Self::Silent => "that got no answer",
            Self::Cancelled => "whose call was cancelled",
            Self::LateAnswers => "that waited for a slow service",
        }
    }
}

/// Makes the service unreachable, and lets the storage notice that on each connection.
async fn disconnect(ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>, calls: &[Call]) {
    proxy.down();

    let op = Op::within(DEADLINE);
    let reads = join_all(calls.iter().map(|call| storage.get(op, call.key())));
    let _ = timeout_at(op.deadline.into(), reads).await;
}

// === impl Abandoned ===

impl Abandoned<'_> {
    /// Fails the case if a write has taken effect since the end of its outage.
    async fn ensure_unchanged(&self, cx: &Context<'_>) -> Verdict {
        for (call, value) in self.calls.iter().zip(&self.values) {
            let current = read(&cx.storage, call.key()).await?;

            ensure(current == *value, || {
                format!(
                    "{} {} was sent after its call had ended, and can undo a newer write; turn off \
                     the client's offline queue and background retries, and end each request at \
                     its deadline",
                    call.name,
                    self.outage.description()
                )
            })?;
        }
        Ok(())
    }
}
