//! Conformance cases `B`: the checks (preconditions) of storage batches. All checks must hold at
//! the instant at which the writes become visible. The server depends on this to stop the writes of
//! a node that is no longer active.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use plugin_api::{Check, ErrorKind, Storage, Version, Write};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    case::{Verdict, ensure, equal, fail, join_all, refused_check},
    storage::{Context, Suite, op, read},
};

/// Number of concurrent clients in the conformance cases `B10` and `B11`.
const CLIENTS: usize = 8;
/// Time within which the storage must refuse writes whose checked key was replaced, in conformance
/// case `B11`.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case("B03", "a failed check refuses the batch, and the error names the check", refusal)
        .await;
    suite.case("B04", "concurrent increments with checks lose no update", counter).await;
    suite.case("B05", "of two batches that check each other's key, one succeeds", skew).await;
    suite.case("B10", "checks of two keys hold only for values that existed together", pair).await;
    suite
        .case("B11", "no write takes effect after a key that it checks was replaced", replaced)
        .await;
}

async fn refusal(cx: &Context<'_>) -> Verdict {
    cx.needs_checks()?;
    cx.needs_batches_of(3)?;

    let old = cx.put("is", "0").await?;
    let version = cx.put("is", "1").await?;
    let empty = cx.put("empty", "").await?;
    cx.put("gone", "1").await?;
    cx.delete("gone").await?;

    let absent = |name: &str, holds: bool| (Check::Absent(cx.key(name)), holds);
    let is = |name: &str, version: Version, holds: bool| {
        (Check::VersionIs(cx.key(name), version), holds)
    };
    // Each check with its expected result.
    let cases = [
        vec![absent("none", true)],
        vec![absent("gone", true)],
        vec![absent("is", false)],
        vec![absent("empty", false)],
        vec![is("is", version, true)],
        vec![is("is", old, false)],
        vec![is("is", Version::NONE, false)],
        vec![is("none", version, false)],
        vec![is("none", Version::NONE, false)],
        vec![is("gone", version, false)],
        vec![is("empty", empty, true)],
        // The earlier batches have made `out/` a folder.
        vec![absent("out", true)],
        vec![is("is", version, true), is("is", old, false)],
        vec![is("is", old, false), is("is", version, true)],
        vec![absent("none", true), is("is", version, true), is("empty", empty, true)],
        vec![absent("none", true), is("is", version, true), is("empty", old, false)],
        vec![absent("none", true), absent("is", false), is("is", version, true)],
        vec![is("is", old, false), absent("none", true), absent("empty", false)],
    ];

    for (n, case) in cases.into_iter().enumerate() {
        let (checks, holds): (Vec<Check>, Vec<bool>) = case.into_iter().unzip();
        let all_hold = holds.iter().all(|holds| *holds);
        let name = format!("out/{n}");
        let result = cx.apply(&checks, &[cx.write(&name, "v"), cx.write("out/same", "v")]).await;
        if all_hold {
            result?;
        } else {
            refused_check(&format!("{checks:?}"), result, &holds)?;
        }
        equal(&format!("written by {n}"), cx.get(&name).await?.is_some(), all_hold)?;
    }
    Ok(())
}

async fn counter(cx: &Context<'_>) -> Verdict {
    cx.needs_checks()?;
    cx.put("counter", "0").await?;

    let count = cx.sized(16, 32);
    let each = cx.sized(4, 8);
    let mut clients = JoinSet::new();
    for _ in 0..count {
        clients.spawn(increment(cx.storage.clone(), cx.key("counter"), each));
    }
    join_all(clients).await?;
    equal("the counter", cx.get("counter").await?, Some(Bytes::from((count * each).to_string())))
}

/// Increments a stored counter this many times. After a success, it first tries the returned
/// version.
async fn increment(storage: Arc<dyn Storage>, key: String, times: usize) -> Verdict {
    let mut done = 0;
    let mut known = None;
    while done < times {
        let (number, version) = match known.take() {
            Some(known) => known,
            None => number(&storage, &key).await?,
        };

        let checks = [Check::VersionIs(key.clone(), version)];
        let writes = [Write::Put(key.clone(), Bytes::from((number + 1).to_string()))];
        match storage.apply(op(), &checks, &writes).await {
            Ok(versions) => {
                done += 1;
                known = versions.first().map(|version| (number + 1, *version));
            }
            refused => refused_check("an increment", refused, &[false])?,
        }
    }
    Ok(())
}

/// Reads a stored counter and its version.
async fn number(storage: &Arc<dyn Storage>, key: &str) -> Verdict<(usize, Version)> {
    let entry = storage.get(op(), key).await?;
    let number = |value: &[u8]| std::str::from_utf8(value).ok()?.parse().ok();
    match entry.as_ref().and_then(|entry| Some((number(&entry.value)?, entry.version))) {
        Some(found) => Ok(found),
        None => fail(format!("{key} has {entry:?}, want a number")),
    }
}

async fn skew(cx: &Context<'_>) -> Verdict {
    cx.needs_checks()?;
    for round in 0..cx.sized(50, 500) {
        let left = format!("{round}/left");
        let right = format!("{round}/right");
        let check_right = [Check::Absent(cx.key(&right))];
        let check_left = [Check::Absent(cx.key(&left))];
        let write_left = [cx.write(&left, "v")];
        let write_right = [cx.write(&right, "v")];

        let (one, other) =
            tokio::join!(cx.apply(&check_right, &write_left), cx.apply(&check_left, &write_right));
        ensure(one.is_ok() != other.is_ok(), || {
            format!("both batches succeeded or both failed: {one:?}, {other:?}")
        })?;

        let both = (cx.get(&left).await?.is_some(), cx.get(&right).await?.is_some());
        equal("the stored keys", both, (one.is_ok(), other.is_ok()))?;
    }
    Ok(())
}

async fn pair(cx: &Context<'_>) -> Verdict {
    cx.needs_checks()?;
    cx.needs_batches_of(2)?;
    cx.apply(&[], &[cx.write("left", "0"), cx.write("right", "0")]).await?;
    let rounds = cx.sized(10, 100);
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let keys = [cx.key("left"), cx.key("right")];
        clients.spawn(increment_both(cx.storage.clone(), keys, rounds));
    }
    join_all(clients).await?;
    let want = Some(Bytes::from((CLIENTS * rounds).to_string()));
    equal("both numbers", (cx.get("left").await?, cx.get("right").await?), (want.clone(), want))
}

/// Increments two equal counters in the storage `times` times, with batches that check both
/// versions. Every second batch has only the checks.
///
/// A client can read the first number before a write and the second one after it. Then the two
/// versions have never existed together, and a batch that checks both must be refused.
async fn increment_both(storage: Arc<dyn Storage>, keys: [String; 2], times: usize) -> Verdict {
    let [left, right] = &keys;
    let mut done = 0;
    let mut only_checks = false;

    while done < times {
        only_checks = !only_checks;
        let (first, left_version) = number(&storage, left).await?;
        let (second, right_version) = number(&storage, right).await?;
        let checks = [
            Check::VersionIs(left.clone(), left_version),
            Check::VersionIs(right.clone(), right_version),
        ];
        let next = Bytes::from((first + 1).to_string());
        let writes: Vec<Write> = if only_checks {
            Vec::new()
        } else {
            keys.iter().map(|key| Write::Put(key.clone(), next.clone())).collect()
        };

        match storage.apply(op(), &checks, &writes).await {
            Err(error) if error.kind == ErrorKind::Conflict => (),
            result => {
                result?;
                ensure(first == second, || {
                    format!(
                        "checks of {first} and {second} held, but the numbers were always equal"
                    )
                })?;
                done += writes.len() / 2;
            }
        }
    }
    Ok(())
}

/// Checks that a write which requires a key's old version has no effect after the key is replaced.
/// The case replaces the key while many writers run, as a node does when it becomes active.
async fn replaced(cx: &Context<'_>) -> Verdict {
    cx.needs_checks()?;
    let mut random = cx.random();
    for round in 0..cx.sized(20, 300) {
        let claim = cx.key(&format!("{round}/claim"));
        let data = cx.key(&format!("{round}/data"));
        let old = cx.storage.put(op(), &claim, Bytes::from("old")).await?;
        let check = Check::VersionIs(claim.clone(), old);

        let mut writers = JoinSet::new();
        for writer in 0..CLIENTS {
            writers.spawn(write_until_refused(
                cx.storage.clone(),
                check.clone(),
                data.clone(),
                writer,
            ));
        }
        sleep(Duration::from_micros(random.below(3_000) as u64)).await;

        cx.apply(&[check], &[Write::Put(claim, Bytes::from("new"))]).await?;
        let seen = read(&cx.storage, &data).await?;

        join_all(writers).await?;
        let last = read(&cx.storage, &data).await?;
        equal("the data, some time after the checked key was replaced", last, seen)?;
    }
    Ok(())
}

/// Repeats a conditional storage write until its version check fails.
async fn write_until_refused(
    storage: Arc<dyn Storage>,
    check: Check,
    data: String,
    writer: usize,
) -> Verdict {
    let start = Instant::now();
    for n in 0.. {
        let value = Bytes::from(format!("write {n} of {writer}"));
        let writes = [Write::Put(data.clone(), value)];
        match storage.apply(op(), std::slice::from_ref(&check), &writes).await {
            Ok(_) => (),
            Err(error) if error.retryable => (),
            refused => return refused_check("a write with a replaced key", refused, &[false]),
        }

        if start.elapsed() > REFUSAL_TIME_MAX {
            break;
        }
        tokio::task::yield_now().await;
    }
    fail("writes with a check of a replaced key were not refused")
}
