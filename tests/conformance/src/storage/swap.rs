//! Conformance case `B17`: one put with one check of the same key. The server builds its HA lock on
//! this call, and its write gate uses it for every put.

use bytes::Bytes;
use futures_util::future::join_all;
use plugin_api::{Check, Version};

use crate::{
    case::{Verdict, equal, fail, not_required, refused_check},
    storage::{Context, Suite, op},
};

/// Name of the key that the case swaps.
const NAME: &str = "k";
/// Number of concurrent swaps with the same check.
const CLIENTS: usize = 4;
/// Size of the large value, if the storage allows it.
const LARGE_BYTES_MAX: usize = 1 << 20;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("B17", "a put with a check of its own key compares and swaps", swap).await;
}

async fn swap(cx: &Context<'_>) -> Verdict {
    if !cx.caps.checks && !cx.factory.own_key_checks() {
        return not_required("neither checks nor own_key_checks is declared");
    }

    in_sequence(cx).await?;
    with_a_large_value(cx).await?;
    concurrently(cx).await
}

async fn in_sequence(cx: &Context<'_>) -> Verdict {
    let first = accepted(cx, unchanged(cx, None), "first").await?;
    refused(cx, "a swap that expects no key", unchanged(cx, None)).await?;

    let second = accepted(cx, unchanged(cx, Some(first)), "second").await?;
    refused(cx, "a swap with a stale version", unchanged(cx, Some(first))).await?;

    cx.delete(NAME).await?;
    refused(cx, "a swap of a deleted key", unchanged(cx, Some(second))).await
}

async fn with_a_large_value(cx: &Context<'_>) -> Verdict {
    let room_in_batch = cx.caps.max_batch_bytes.saturating_sub(cx.key(NAME).len());
    let size = cx.caps.max_value_bytes.min(room_in_batch).min(LARGE_BYTES_MAX);

    cx.apply(&[unchanged(cx, None)], &[cx.write(NAME, &"x".repeat(size))]).await?;
    equal("the size after a swap", cx.get(NAME).await?.map(|value| value.len()), Some(size))?;
    Ok(cx.delete(NAME).await?)
}

/// Lets the clients of two instances compete, in turn for a missing key and for an existing one.
async fn concurrently(cx: &Context<'_>) -> Verdict {
    let instances = [cx.storage.clone(), cx.other().await?];

    for round in 0..cx.sized(3, 100) {
        let mut version = None;
        for step in ["create", "replace"] {
            let checks = [unchanged(cx, version)];
            let clients = instances.iter().cycle().take(CLIENTS).enumerate();
            let swaps = clients.map(async |(client, storage)| {
                let value = format!("{step} {round} by {client}");
                let result = storage.apply(op(), &checks, &[cx.write(NAME, &value)]).await;
                (value, result)
            });

            let mut winners = Vec::new();
            for (value, result) in join_all(swaps).await {
                match result {
                    Ok(versions) => winners.push((value, versions)),
                    lost => refused_check("a concurrent swap", lost, &[false])?,
                }
            }

            let [(value, versions)] = winners.as_slice() else {
                return fail(format!("{} of {CLIENTS} concurrent swaps succeeded", winners.len()));
            };
            version = Some(stored(cx, value, versions).await?);
        }

        cx.delete(NAME).await?;
    }
    Ok(())
}

/// Returns the check that the key has this version, or is absent.
fn unchanged(cx: &Context<'_>, version: Option<Version>) -> Check {
    match version {
        None => Check::Absent(cx.key(NAME)),
        Some(version) => Check::VersionIs(cx.key(NAME), version),
    }
}

/// Makes a swap that must succeed, and returns the new version.
async fn accepted(cx: &Context<'_>, check: Check, value: &str) -> Verdict<Version> {
    let versions = cx.apply(&[check], &[cx.write(NAME, value)]).await?;
    stored(cx, value, &versions).await
}

/// Makes a swap that must fail its check and write nothing.
async fn refused(cx: &Context<'_>, what: &str, check: Check) -> Verdict {
    let before = cx.get(NAME).await?;

    let result = cx.apply(&[check], &[cx.write(NAME, "refused")]).await;
    refused_check(what, result, &[false])?;

    equal(&format!("the value after {what}"), cx.get(NAME).await?, before)
}

/// Checks that a read shows the result of a successful swap, and returns the version.
async fn stored(cx: &Context<'_>, value: &str, versions: &[Version]) -> Verdict<Version> {
    let Some(entry) = cx.entry(NAME).await? else { return fail("a swap has stored nothing") };

    equal("the value after a swap", entry.value, Bytes::from(value.to_owned()))?;
    equal("the versions that a swap returns", versions, &[entry.version])?;
    Ok(entry.version)
}
