//! `Y`: storage conformance cases for settings, opening and closing, secrets in errors and log
//! lines, and changed clocks.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use plugin_api::{Capabilities, Check, Op, Storage, Write};
use tokio::task::JoinSet;

use crate::{
    canary::CANARY,
    case::{UNKNOWN_SETTING, Verdict, ensure, equal, fail, not_required, refused_setting},
    storage::{Context, Setup, Suite, op, read, walk},
};

mod usage;

use usage::Usage;

/// Number of times that the resource leak test (`Y02`) opens and closes the storage per series.
const ROUNDS: usize = 100;
/// Maximum number of series of open-close rounds in the resource leak test.
const SERIES: usize = 4;
/// Number of warm-up rounds before the leak test first measures resources.
const WARM_UP_ROUNDS: usize = 10;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("Y01", "the error for an unknown setting names the setting", unknown_setting).await;
    suite
        .case_with_instances("Y02", "repeated opening and closing leaks no resources", leaks)
        .await;
    suite.case_with_instances("Y03", "close waits for running calls", close_during_calls).await;
    suite
        .case_with_instances(
            "Y04",
            "a second close, and calls after it, do not hang or panic",
            close_twice,
        )
        .await;
    suite.case("Y05", "errors and log lines contain no secrets", secrets).await;
    suite.case("Y06", "changes of the clock have no effect", clocks).await;
}

async fn unknown_setting(cx: &Context<'_>) -> Verdict {
    match cx.factory.open_with(UNKNOWN_SETTING, "x").await {
        None => not_required("the factory cannot open the storage with settings"),
        Some(opened) => refused_setting(cx.recorder.opened(opened)),
    }
}

/// Checks that closing and reopening a storage leaks no resources. Fails only if the usage grows in
/// every series of rounds. A single increase can have another cause, such as memory that the
/// allocator keeps.
async fn leaks(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    let mut storage = setup.reopen(storage).await?;
    let mut verdict = Ok(());
    for _ in 0..SERIES {
        let mut before = None;
        for round in 0..ROUNDS {
            storage.put(op(), &setup.key("k"), Bytes::from(round.to_string())).await?;
            storage.close().await?;
            storage = setup.reopen(storage).await?;
            if round == WARM_UP_ROUNDS {
                before = Usage::now();
            }
        }

        verdict = match (before, Usage::now()) {
            (Some(before), Some(after)) => after.ensure_no_growth(&before),
            _ => {
                return not_required(
                    "the resources of a process cannot be measured on this system",
                );
            }
        };
        if verdict.is_ok() {
            break;
        }
    }
    verdict
}

async fn close_during_calls(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    let mut storage = setup.reopen(storage).await?;
    for round in 0..10 {
        let mut writers = JoinSet::new();
        for n in 0..20 {
            let storage = storage.clone();
            let key = setup.key(&format!("{round}/{n}"));
            writers.spawn(async move {
                let result = storage.put(op(), &key, Bytes::from("v")).await;
                (key, result.is_ok())
            });
        }
        tokio::task::yield_now().await;
        storage.close().await?;

        let mut acknowledged = Vec::new();
        while let Some(ended) = writers.join_next().await {
            match ended {
                Ok((key, true)) => acknowledged.push(key),
                Ok((_, false)) => (),
                Err(error) => return fail(format!("a call panicked during close: {error}")),
            }
        }

        storage = setup.reopen(storage).await?;
        for key in acknowledged {
            let is_stored = storage.get(op(), &key).await?.is_some();
            ensure(is_stored, || {
                format!("the write of {key} was acknowledged during close and is lost")
            })?;
        }
    }
    Ok(())
}

async fn close_twice(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    let storage = setup.reopen(storage).await?;
    let key = setup.key("k");
    storage.put(op(), &key, Bytes::from("v")).await?;
    storage.close().await?;
    let all = async {
        // The results do not matter, but the calls must end.
        let _ = storage.close().await;
        let _ = storage.get(op(), &key).await;
        let _ = storage.put(op(), &setup.key("late"), Bytes::from("v")).await;
        let _ = walk(&*storage, &setup.prefix, 0).await;
        let _ = storage.close().await;
    };
    if tokio::time::timeout(Duration::from_secs(20), all).await.is_err() {
        return fail("a call on a closed storage never ends");
    }
    let storage = setup.reopen(storage).await?;
    equal("the existing value", read(&storage, &key).await?, Some(Bytes::from("v")))
}

/// Causes storage errors in many ways, and checks that no error or log line contains secrets.
async fn secrets(cx: &Context<'_>) -> Verdict {
    let Capabilities { max_value_bytes, max_key_bytes, .. } = cx.caps;
    let value = || Bytes::from(CANARY);
    let large = Bytes::from(CANARY.repeat(max_value_bytes / CANARY.len() + 2));
    let long = format!("{}{}", cx.prefix, "k".repeat(max_key_bytes));
    let storage = &cx.storage;

    storage.put(op(), &cx.key("k"), value()).await?;
    storage.get(op(), &cx.key("k")).await?;
    cx.list("").await?;

    // These calls may fail. The recorder collects their errors.
    let _ = storage.put(op(), &cx.key("large"), large.clone()).await;
    for key in ["", "/", "a//b", "a/../b", &long] {
        let _ = storage.put(op(), key, value()).await;
    }
    let checks = [Check::Absent(cx.key("k"))];
    let _ = storage.apply(op(), &checks, &[Write::Put(cx.key("k"), value())]).await;
    let _ = storage.apply(op(), &[], &[Write::Put(cx.key("large"), large)]).await;
    let _ = storage.apply(op(), &[], &[Write::Put("a//b".into(), value())]).await;
    // A call whose deadline has passed can fail at any point.
    let _ = storage.put(Op::within(Duration::ZERO), &cx.key("k"), value()).await;

    cx.recorder.ensure_no_leak(cx.factory.environment())
}

async fn clocks(cx: &Context<'_>) -> Verdict {
    cx.put("k", "before").await?;
    let environment = cx.factory.environment();
    for seconds in [3_600, -7_200, 3_600] {
        if !environment.shift_clock(seconds).await? {
            return not_required("the clock cannot be changed");
        }
        cx.put("k", seconds.to_string()).await?;
        equal("k", cx.get("k").await?, Some(Bytes::from(seconds.to_string())))?;
    }
    Ok(())
}
