//! The parts of `F13` and `F15` that interrupt changes of existing keys. They find a storage that
//! keeps chunks, an index or folder entries with separate commands.

use std::time::Duration;

use bytes::Bytes;
use plugin_api::{Result, Version, Write};

use super::{ProxiedStorage, SHORT_TIMEOUT, pauses::COMMANDS_MAX, wait_until_usable};
use crate::{
    Direction,
    case::{Verdict, ensure, equal},
    storage::{
        Context, bulk, op, read,
        sizes::{Values, described},
    },
};

/// Number of positions at which a large write is cut.
const CUTS: usize = 6;

fn write(key: &str, value: Option<&Bytes>) -> Write {
    match value {
        Some(value) => Write::Put(key.to_owned(), value.clone()),
        None => Write::Delete(key.to_owned()),
    }
}

/// Pauses a put while another client deletes the same key or its only neighbor, and the reverse.
pub(super) async fn crossed_writes(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
    values: &Values,
    patience: Duration,
) -> Verdict {
    for (name, length) in [("new", 8), ("old", 8), ("old", values.max)] {
        for paused_kind in ["deletion", "put"] {
            for passed in 0..COMMANDS_MAX {
                let folder = cx.key(&format!("{name}-{length}-{paused_kind}-{passed}/"));
                let [old, new] = ["old", name].map(|name| format!("{folder}d/e/{name}"));
                let value = values.numbered(1, length);
                cx.storage.put(op(), &old, values.numbered(0, length)).await?;

                let mut writes = [[write(&old, None)], [write(&new, Some(&value))]];
                writes.rotate_left(usize::from(paused_kind == "put"));
                let [paused, other] = &writes;
                let call = storage.apply(op(), &[], paused);
                let results = proxy.interrupt(passed, patience, call, cx.apply(&[], other)).await;
                let (first, Some(second)) = results else {
                    results.0?;
                    break;
                };

                // A storage with optimistic transactions may refuse one of two concurrent writes.
                if [&first, &second].iter().any(|it| it.as_ref().is_err_and(|it| it.retryable)) {
                    continue;
                }
                first.and(second)?;

                let what = format!("after a {paused_kind} that paused after {passed} commands");
                let found = read(&cx.storage, &new).await?;
                let is_right = found.as_ref().map_or(old == new, |found| *found == value);
                ensure(is_right, || format!("{what}, a read got {}", described(found.as_ref())))?;

                let stored = Vec::from_iter(found.map(|_| new));
                let listed = bulk::keys_below(&*cx.storage, &folder).await?;
                equal(&format!("the listed keys {what}"), &listed, &stored)?;
                bulk::delete_all(&*cx.storage, &stored).await?;
            }
        }
    }
    Ok(())
}

/// Cuts the connection while a value is replaced or deleted: between the commands, and within the
/// bytes of a large value.
pub(super) async fn cut_writes(cx: &Context<'_>, proxied: &ProxiedStorage<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied;
    let values = cx.values();
    let [large, other] = [0, 1].map(|number| values.numbered(number, values.max));
    let [small, other_small] = [2, 3].map(|number| values.numbered(number, 8));

    let changes = [
        (&small, Some(&other_small)),
        (&large, Some(&other)),
        (&large, Some(&small)),
        (&large, None),
    ];
    for (kind, (old, new)) in changes.into_iter().enumerate() {
        for passed in 0..COMMANDS_MAX {
            let key = cx.key(&format!("replaced/{kind}-{passed}"));
            cx.storage.put(op(), &key, old.clone()).await?;

            let writes = [write(&key, new)];
            let call = storage.apply(op(), &[], &writes);
            let cut = async { proxy.reset() };
            let (result, was_cut) = proxy.interrupt(passed, SHORT_TIMEOUT, call, cut).await;
            wait_until_usable(cx, storage).await?;

            let position = format!("{passed} commands");
            ensure_old_or_new(cx, &key, [Some(old), new], &result, &position).await?;
            if was_cut.is_none() {
                break;
            }
        }
    }

    for part in 1..=CUTS {
        let key = cx.key(&format!("replaced/{part}"));
        cx.storage.put(op(), &key, large.clone()).await?;

        let bytes = values.max * part / CUTS;
        proxy.cut_after(Direction::Up, bytes);
        let result = storage.apply(op(), &[], &[write(&key, Some(&other))]).await;
        proxy.pass();
        wait_until_usable(cx, storage).await?;

        let position = format!("{bytes} bytes");
        ensure_old_or_new(cx, &key, [Some(&large), Some(&other)], &result, &position).await?;
    }
    Ok(())
}

/// Fails the case unless a key has the value that the result of its write allows. Deletes the key.
async fn ensure_old_or_new(
    cx: &Context<'_>,
    key: &str,
    [old, new]: [Option<&Bytes>; 2],
    result: &Result<Vec<Version>>,
    position: &str,
) -> Verdict {
    let (allowed, outcome) = match result {
        Ok(_) => ([new, new], "succeeded"),
        Err(error) if error.maybe_applied => ([old, new], "failed"),
        Err(_) => ([old, old], "failed without maybe_applied"),
    };

    let found = read(&cx.storage, key).await?;
    ensure(allowed.contains(&found.as_ref()), || {
        format!(
            "a change from {} to {} was cut after {position} and {outcome}, but left a wrong value: {}",
            described(old),
            described(new),
            described(found.as_ref())
        )
    })?;
    Ok(cx.storage.delete(op(), key).await?)
}
