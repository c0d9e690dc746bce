//! Conformance cases `F12` to `F15`: pauses and cuts between the commands of one call. They find a
//! storage that does in several steps what must happen at one instant.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use plugin_api::{Check, Entry, ErrorKind, Op, Result, Write};
use tokio::time::{Instant, sleep, timeout};

use super::{
    ProxiedStorage, SHORT_TIMEOUT, ensure_all_or_nothing, pair, proxied, replacements, short_op,
    wait_until_usable,
};
use crate::{
    case::{Verdict, ensure, equal, needs_fault, refused_check},
    storage::{Context, Suite, largest::deletions, observer::Observer, op, read},
};

/// Maximum number of commands of one call before which a case pauses.
pub(super) const COMMANDS_MAX: usize = 32;
/// Time for which another client may wait for a paused call.
const PATIENCE: Duration = Duration::from_millis(500);
/// Time after which a call is not paused again, because the storage may have a timeout of its own.
const PAUSES_TIME_MAX: Duration = Duration::from_secs(3);
/// Timeout of a write that a case pauses until its deadline.
const DEADLINE: Duration = Duration::from_millis(300);

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("F12", "checks hold although a call pauses between its commands", checks).await;
    suite.case("F13", "reads and writes of a key are atomic although they pause", versions).await;
    suite.case("F14", "the largest batch is atomic although the call pauses", visibility).await;
    suite.case("F15", "a cut or a timeout between commands leaves no partial write", cuts).await;
}

/// A kind of batch that checks the key `claim`.
struct CheckedBatch {
    claim_exists: bool,
    /// The name of the key that the batch deletes.
    deleted: Option<&'static str>,
    /// The name of the key that the batch writes.
    written: Option<&'static str>,
}

const CHECKED_BATCHES: [CheckedBatch; 6] = [
    CheckedBatch { claim_exists: true, deleted: None, written: Some("data") },
    CheckedBatch { claim_exists: true, deleted: None, written: Some("claim") },
    CheckedBatch { claim_exists: false, deleted: None, written: Some("data") },
    CheckedBatch { claim_exists: false, deleted: None, written: Some("claim") },
    CheckedBatch { claim_exists: true, deleted: Some("data"), written: None },
    CheckedBatch { claim_exists: true, deleted: Some("data"), written: Some("other") },
];

async fn checks(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    cx.needs_checks()?;

    for (kind, batch) in CHECKED_BATCHES.into_iter().enumerate() {
        let CheckedBatch { claim_exists, deleted, written } = batch;
        for passed in 0..COMMANDS_MAX {
            let key = |name: &str| cx.key(&format!("{kind}/{passed}/{name}"));
            let claim = key("claim");
            let check = if claim_exists {
                Check::VersionIs(claim.clone(), put(cx, &claim, "old").await?.version)
            } else {
                Check::Absent(claim)
            };

            let mut late = Vec::new();
            if let Some(name) = deleted {
                put(cx, &key(name), "old").await?;
                late.push(Write::Delete(key(name)));
            }
            late.extend(written.map(|name| Write::Put(key(name), Bytes::from("late"))));
            late.truncate(cx.caps.max_batch_ops);

            if !race(cx, &proxied, passed, check, &late).await? {
                break;
            }
        }
    }
    needs_fault(&proxied.proxy)
}

/// Replaces a checked key while the batch `late` with this check is paused, and observes the first
/// write. Returns `false` if the batch has ended without a pause.
async fn race(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
    passed: usize,
    check: Check,
    late: &[Write],
) -> Verdict<bool> {
    let (data, late_value) = match late.first() {
        Some(Write::Put(key, value)) => (key.clone(), Some(value.clone())),
        Some(Write::Delete(key)) => (key.clone(), None),
        None => return Ok(false),
    };
    let new = [Write::Put(check.key().to_owned(), Bytes::from("new"))];
    let is_one_key = check.key() == data;
    let checks = [check];

    let replace = async { (cx.apply(&checks, &new).await, read(&cx.storage, &data).await) };
    let call = storage.apply(op(), &checks, late);
    let (result, other) = proxy.interrupt(passed, PATIENCE, call, replace).await;
    let Some((replaced, seen)) = other else { return Ok(result.map(|_| false)?) };
    let seen = seen?;
    let last = read(&cx.storage, &data).await?;

    let what = format!("a write that paused after {passed} commands");
    match replaced {
        Err(error) if error.retryable => return Ok(true),
        Err(error) if error.kind == ErrorKind::Conflict && is_one_key => {
            return equal(&what, last, late_value).map(|()| true);
        }
        replaced => replaced?,
    };
    ensure(last == seen, || format!("{what} took effect after its checked key was replaced"))?;

    let is_stored = seen == late_value;
    match result {
        // The write took effect before the key was replaced.
        Ok(_) if !is_one_key && is_stored => (),
        Err(error) if error.retryable => (),
        result => {
            refused_check(&what, result, &[false])?;
            ensure(!is_stored, || format!("{what} was refused, but is stored"))?;
        }
    }
    Ok(true)
}

/// Writes a value without the proxy, and returns it with its version.
async fn put(cx: &Context<'_>, key: &str, value: impl Into<Bytes>) -> Result<Entry> {
    let value = value.into();
    Ok(Entry { version: cx.storage.put(op(), key, value.clone()).await?, value })
}

/// Fails the case unless a read has returned one of the written values with its own version.
fn ensure_written(found: Option<Entry>, written: [&Entry; 2], passed: usize) -> Verdict {
    ensure(found.as_ref().is_some_and(|found| written.contains(&found)), || {
        format!(
            "with a pause after {passed} commands, a read got a value and a version that were not \
             written together"
        )
    })
}

async fn versions(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    let values = cx.values();
    let [max, half] = [values.max, values.half()];

    // A slow storage must get the time for its calls during a pause.
    let start = Instant::now();
    put(cx, &cx.key("timed"), values.numbered(0, cx.pick(1, max))).await?;
    let patience = PATIENCE + 4 * start.elapsed();

    // A storage may keep a large value in several parts.
    let lengths = [[8; 3], [max; 3], [max, 8, half], [8, half, max]];
    for [first, other, late] in lengths.into_iter().take(cx.pick(2, 4)) {
        let written = [(1, first), (2, other), (3, late)].map(|(n, size)| values.numbered(n, size));
        paused_reads(cx, &proxied, &written, patience).await?;
        paused_writes(cx, &proxied, &written, patience).await?;
    }

    if !cx.is_quick() {
        replacements::crossed_writes(cx, &proxied, &values, patience).await?;
    }
    needs_fault(&proxied.proxy)
}

async fn paused_reads(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
    [first, other, _]: &[Bytes; 3],
    patience: Duration,
) -> Verdict {
    let key = cx.key("read");
    for passed in 0..COMMANDS_MAX {
        let first = put(cx, &key, first.clone()).await?;
        let replace = put(cx, &key, other.clone());
        let interrupted = proxy.interrupt(passed, patience, storage.get(op(), &key), replace);
        let (found, Some(other)) = interrupted.await else { break };

        let other = other?;
        if !found.as_ref().is_err_and(|error| error.retryable) {
            ensure_written(found?, [&first, &other], passed)?;
        }
    }
    Ok(())
}

async fn paused_writes(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
    [first, other, late]: &[Bytes; 3],
    patience: Duration,
) -> Verdict {
    let key = cx.key("written");
    for passed in 0..COMMANDS_MAX {
        let first = put(cx, &key, first.clone()).await?;
        let replace = async { (cx.entry("written").await, put(cx, &key, other.clone()).await) };
        let call = storage.put(op(), &key, late.clone());
        let (version, meanwhile) = proxy.interrupt(passed, patience, call, replace).await;
        let Some((seen, other)) = meanwhile else { break };

        // A storage with optimistic transactions may refuse one of two concurrent writes.
        if [version.as_ref().err(), other.as_ref().err()].iter().flatten().any(|it| it.retryable) {
            continue;
        }

        let late = Entry { value: late.clone(), version: version? };
        let other = other?;
        ensure(late.version != other.version, || {
            format!("a write that paused after {passed} commands got the version of another one")
        })?;
        ensure_written(seen?, [&first, &late], passed)?;
        ensure_written(cx.entry("written").await?, [&late, &other], passed)?;
    }
    Ok(())
}

async fn visibility(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    let puts = cx.largest_batch("all/");
    for writes in [&puts, &deletions(&puts)] {
        let mut observer = Observer::new(cx.storage.clone(), &cx.key("all/"), writes);
        proxy.pause_after(0);
        let mut call = pin!(storage.apply(op(), &[], writes));
        let start = Instant::now();
        let mut pauses_left = COMMANDS_MAX;

        let result = loop {
            tokio::select! {
                result = &mut call => break result,
                () = proxy.paused() => (),
            }

            // The second look notices a batch that is written from its end.
            let look = async { observer.look().await.and(observer.look().await) };
            let in_time = timeout(PATIENCE, look).await.ok().transpose()?;
            let may_continue = in_time.is_some() && start.elapsed() < PAUSES_TIME_MAX;
            pauses_left = if may_continue { pauses_left.saturating_sub(1) } else { 0 };
            if pauses_left > 0 { proxy.pause_after(0) } else { proxy.pass() }
        };

        proxy.pass();
        result?;
        observer.ensure_complete().await?;
    }
    needs_fault(&proxy)
}

async fn cuts(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    let ProxiedStorage { proxy, storage, .. } = &proxied;
    let mut round = 0;
    for (fault, deadline) in [("cut", SHORT_TIMEOUT), ("timeout", DEADLINE)] {
        for passed in 0..COMMANDS_MAX {
            round += 1;
            let writes = pair(cx, round);
            let call = storage.apply(Op::within(deadline), &[], &writes);
            let cause =
                async { if fault == "cut" { proxy.reset() } else { sleep(DEADLINE).await } };
            let (result, caused) = proxy.interrupt(passed, SHORT_TIMEOUT, call, cause).await;
            wait_until_usable(cx, storage).await?;

            // The next write must not commit what the interrupted one has left on its connection.
            let _ = storage.put(short_op(), &cx.key("next"), Bytes::from("v")).await;

            let position = format!("{fault} after {passed} commands");
            ensure_all_or_nothing(cx, round, &result, &position).await?;
            if caused.is_none() {
                break;
            }
        }
    }

    if !cx.is_quick() {
        replacements::cut_writes(cx, &proxied).await?;
    }
    needs_fault(proxy)
}
