//! Conformance cases `F10` and `F11`: storage writes whose answers are lost, and writes that arrive
//! late.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use plugin_api::{Check, Op, Version, Write};
use tokio::time::{Instant, sleep};

use super::{ProxiedStorage, SHORT_TIMEOUT, proxied, wait_until_usable};
use crate::{
    Direction, Proxy, Random,
    case::{Verdict, equal, fail, needs_fault, refused_check, skip, task_result},
    storage::{Context, LATE_WRITE_TIME, Suite, op, read},
};

/// Number of bytes at the end of a message that the proxy may hold back.
const HELD_BYTES_MAX: usize = 16;
/// Maximum time until a storage write becomes visible while the test holds back its response.
const VISIBLE_MAX: Duration = Duration::from_secs(1);
/// Timeout of a storage write whose answer the test withholds.
const DEADLINE: Duration = Duration::from_millis(500);
/// Time that a test waits for a sent message to reach the proxy, or for a repeated write to take
/// effect.
const SETTLE_TIME: Duration = Duration::from_millis(30);
/// Number of attempts to lose the answer to one kind of write.
const ATTEMPTS: usize = 8;
/// Reason to skip `F10`.
const NOTHING_LOST: &str = "no answer could be lost; run the suite closer to the service";

/// A write whose answer the proxy holds back.
#[derive(Clone, Copy)]
struct Loss {
    is_deletion: bool,
    is_checked: bool,
    /// Whether the connection stays open until the deadline. Otherwise, the proxy closes it.
    is_silent: bool,
    timeout: Duration,
}

/// A key whose value has replaced that of a write with a lost answer.
struct Replaced {
    key: String,
    version: Version,
}

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case(
            "F10",
            "a write whose answer is lost happens once, and its error is marked maybe_applied",
            lost_answers,
        )
        .await;
    suite
        .case("F11", "a late write is refused if a key that it checks was replaced", late_writes)
        .await;
}

/// Makes the proxy hold back the end of the next message in a direction. `previous` is the number
/// of bytes that the proxy had received before the last message, which must have the same length.
fn hold_end(proxy: &Proxy, direction: Direction, previous: usize, random: &mut Random) {
    let length = proxy.received(direction).saturating_sub(previous);
    proxy.hold_after(direction, length.saturating_sub(1 + random.below(HELD_BYTES_MAX)));
}

async fn lost_answers(cx: &Context<'_>) -> Verdict {
    let first = proxied(cx).await?;
    let mut random = cx.random();
    let mut replaced = Vec::new();

    for round in 0..cx.sized(12, 60) {
        let is_silent = round % 6 == 5;
        let loss = Loss {
            is_deletion: matches!(round % 6, 2 | 3),
            // A storage that repeats a write with a check reports a conflict with itself.
            is_checked: cx.caps.checks && round.is_multiple_of(2),
            is_silent,
            timeout: if is_silent { DEADLINE } else { SHORT_TIMEOUT },
        };
        replaced.extend(lose_answer(cx, &first, &round.to_string(), loss, &mut random).await?);
    }
    if replaced.is_empty() {
        return skip(NOTHING_LOST);
    }
    needs_fault(&first.proxy)?;

    if !cx.is_quick() {
        // A storage may send a write again after some seconds, during its call or after it.
        let kinds = [(false, false), (true, false), (false, true)];
        let patient = join_all(kinds.map(|(deletes, silent)| lose_slowly(cx, deletes, silent)));
        let (patient, ()) = tokio::join!(patient, sleep(LATE_WRITE_TIME));

        for replaced in &replaced {
            replaced.ensure_unchanged(cx).await?;
        }
        patient.into_iter().collect::<Verdict>()?;
    }
    Ok(())
}

/// Loses the answer to a write with a distant deadline, on an instance of its own.
async fn lose_slowly(cx: &Context<'_>, is_deletion: bool, is_silent: bool) -> Verdict {
    let proxied = proxied(cx).await?;
    let mut random = cx.random();
    let loss = Loss { is_deletion, is_checked: false, is_silent, timeout: LATE_WRITE_TIME };

    for attempt in 0..ATTEMPTS {
        let name = format!("{}{}{attempt}s", u8::from(is_deletion), u8::from(is_silent));
        if lose_answer(cx, &proxied, &name, loss, &mut random).await?.is_some() {
            return Ok(());
        }
    }
    skip(NOTHING_LOST)
}

impl Replaced {
    async fn ensure_unchanged(&self, cx: &Context<'_>) -> Verdict {
        let found = cx.storage.get(op(), &self.key).await?.map(|it| (it.value, it.version));
        let want = Some((Bytes::from("next"), self.version));
        equal("the value after that of the lost answer", found, want)
    }
}

/// Makes the proxy hold back the end of the answer to `write`. Returns the current version of the
/// key that `write` changes.
async fn hold_answer(
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
    write: &Write,
    random: &mut Random,
) -> Verdict<Version> {
    // The first write after that of another instance may need further commands.
    if let Err(error) = storage.put(op(), write.key(), Bytes::from("start")).await {
        return fail(format!(
            "a write fails although the network works: {error}; check an idle connection before its reuse"
        ));
    }

    let mut received = proxy.received(Direction::Down);
    let version = storage.put(op(), write.key(), Bytes::from("first")).await?;
    if let Write::Delete(key) = write {
        // The answer to a deletion has another length.
        let spare = format!("{key}x");
        storage.put(op(), &spare, Bytes::from("spare")).await?;
        received = proxy.received(Direction::Down);
        storage.delete(op(), &spare).await?;
    }

    hold_end(proxy, Direction::Down, received, random);
    Ok(version)
}

/// Makes the proxy lose the answer to a storage write, and replaces the value before the storage
/// notices. Returns `None` if the write did not happen while its answer was held back.
async fn lose_answer(
    cx: &Context<'_>,
    proxied: &ProxiedStorage<'_>,
    name: &str,
    loss: Loss,
    random: &mut Random,
) -> Verdict<Option<Replaced>> {
    let ProxiedStorage { proxy, storage, .. } = proxied;
    let Loss { is_deletion, is_checked, is_silent, timeout } = loss;
    let key = cx.key(&format!("lost/{name}"));
    let (write, lost) = if is_deletion {
        (Write::Delete(key.clone()), None)
    } else {
        (Write::Put(key.clone(), Bytes::from("lost")), Some(Bytes::from("lost")))
    };
    let version = hold_answer(proxied, &write, random).await?;

    let checks = if is_checked { vec![Check::VersionIs(key.clone(), version)] } else { vec![] };
    let call_op = Op::within(timeout);
    let writer = storage.clone();
    let writes = [write];
    let call = tokio::spawn(async move { Ok(writer.apply(call_op, &checks, &writes).await) });

    let start = Instant::now();
    while read(&cx.storage, &key).await? != lost && start.elapsed() < VISIBLE_MAX {
        sleep(Duration::from_millis(1)).await;
    }
    if call.is_finished() || read(&cx.storage, &key).await? != lost {
        proxy.pass();
        task_result(call.await)?.ok();
        return Ok(None);
    }

    let next = cx.storage.put(op(), &key, Bytes::from("next")).await?;
    if !is_silent {
        proxy.reset();
    }
    let result = task_result(call.await)?;

    // After a timeout, the answer arrives late. It must not be taken for the answer of another
    // call.
    proxy.pass();
    wait_until_usable(cx, storage).await?;
    sleep(SETTLE_TIME).await;

    if let Err(error) = result
        && !error.maybe_applied
    {
        return fail(format!(
            "the write happened, but its error {:?} is not marked maybe_applied",
            error.kind
        ));
    }

    let replaced = Replaced { key, version: next };
    replaced.ensure_unchanged(cx).await?;
    Ok(Some(replaced))
}

/// Delays a write in the network until a key that it checks was replaced and the data was read.
/// This simulates a node that has lost its lock.
async fn late_writes(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    cx.needs_checks()?;
    let mut random = cx.random();
    let mut delayed = 0;
    // The number of rounds in a row whose write has passed without a delay.
    let mut misses = 0;

    for round in 0..cx.sized(10, 200) {
        let claim = cx.key(&format!("{round}/claim"));
        let data = cx.key(&format!("{round}/data"));
        let old = cx.storage.put(op(), &claim, Bytes::from("old")).await?;
        let check = Check::VersionIs(claim.clone(), old);
        let checks = [check.clone()];
        let put = |value: &'static str| [Write::Put(data.clone(), Bytes::from(value))];

        // The first write after that of another instance may need further commands.
        storage.apply(op(), &checks, &put("0")).await?;
        let received = proxy.received(Direction::Up);
        storage.apply(op(), &checks, &put("1")).await?;

        // Other frames, such as a ping of HTTP/2, can make the last write seem longer than it was.
        let excess = misses * HELD_BYTES_MAX;
        hold_end(&proxy, Direction::Up, received + excess, &mut random);
        let writer = storage.clone();
        let writes = put("2");
        let call = tokio::spawn(async move { Ok(writer.apply(op(), &checks, &writes).await) });
        sleep(SETTLE_TIME).await;

        cx.apply(&[check], &[Write::Put(claim, Bytes::from("new"))]).await?;
        let seen = read(&cx.storage, &data).await?;
        misses = if call.is_finished() { misses + 1 } else { 0 };
        delayed += usize::from(misses == 0);

        proxy.pass();
        let result = task_result(call.await)?;
        equal("the data after the late write", read(&cx.storage, &data).await?, seen.clone())?;
        match result {
            // The write arrived before the key was replaced.
            Ok(_) if seen == Some(Bytes::from("2")) => (),
            Err(error) if error.retryable => (),
            result => refused_check("the late write", result, &[false])?,
        }
    }
    if delayed == 0 { skip("no write could be delayed") } else { needs_fault(&proxy) }
}
