//! Conformance cases `F16` and `F17`: reads whose answers are late or incomplete.

use std::time::{Duration, Instant};

use bytes::Bytes;
use plugin_api::Op;
use tokio::time::{sleep, timeout};

use super::{ProxiedStorage, proxied, short_op, wait_until_usable};
use crate::{
    Direction,
    case::{Verdict, ensure, equal, needs_fault},
    storage::{Context, Suite, op, read, sizes::difference},
};

/// Time that a case waits for a read to reach the service.
const SETTLE_TIME: Duration = Duration::from_millis(50);
/// Maximum time until the service answers a read.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// Timeout of a read whose answer the case holds back.
const DEADLINE: Duration = Duration::from_millis(300);
/// Number of reads after a late answer. They reach each connection of a pool.
const LATER_READS: usize = 20;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("F16", "a read sees a write although an earlier read is still running", late).await;
    suite.case("F17", "an incomplete answer gives an error, and no wrong result", incomplete).await;
}

async fn late(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    let ProxiedStorage { proxy, storage, .. } = &proxied;
    for round in 0..cx.sized(3, 30) {
        let name = format!("{round}/k");
        let folder = cx.key(&format!("{round}/"));
        let key = cx.key(&name);
        let reads = async || {
            let (value, page) =
                tokio::join!(read(storage, &key), storage.list(op(), &folder, "", 0));
            Verdict::Ok((value?, page?.keys))
        };

        // This opens the connections, so that the proxy holds an answer and not a handshake.
        reads().await?;
        let before = proxy.received(Direction::Down);
        let start = Instant::now();
        proxy.hold_after(Direction::Down, 0);

        let later = async {
            while proxy.received(Direction::Down) == before && start.elapsed() < ANSWER_MAX {
                sleep(Duration::from_millis(1)).await;
            }
            // The other read may still be on its way.
            sleep(SETTLE_TIME).await;

            let written = cx.put(&name, "v").await;
            let resume = async {
                sleep(SETTLE_TIME).await;
                proxy.pass();
            };
            let (seen, ()) = tokio::join!(reads(), resume);
            written?;
            seen
        };

        let (earlier, later) = tokio::join!(reads(), later);
        earlier?;
        let want = (Some(Bytes::from("v")), vec!["k".to_owned()]);
        equal("the value and the listing after an acknowledged write", later?, want)?;
    }

    for _ in 0..cx.sized(0, 3) {
        answer_after_timeout(cx, &proxied).await?;
    }
    needs_fault(proxy)
}

/// Delivers the answer to a read after its deadline. No later read may take it for its own.
async fn answer_after_timeout(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
) -> Verdict {
    for name in ["early", "later"] {
        cx.put(name, name).await?;
    }
    wait_until_usable(cx, storage).await?;

    proxy.hold_after(Direction::Down, 0);
    // `F03` judges the result.
    let _ = timeout(ANSWER_MAX, storage.get(Op::within(DEADLINE), &cx.key("early"))).await;
    proxy.pass();

    for _ in 0..LATER_READS {
        if let Ok(found) = read(storage, &cx.key("later")).await {
            equal("a read after one that timed out", found, Some(Bytes::from("later")))?;
        }
    }
    Ok(())
}

async fn incomplete(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    let ProxiedStorage { proxy, storage, .. } = &proxied;
    let value = Bytes::from(vec![b'x'; cx.caps.max_value_bytes.min(200)]);
    let names: Vec<String> = (0..5).map(|n| format!("name-{n}")).collect();
    for name in &names {
        cx.put(&format!("d/{name}"), value.clone()).await?;
    }

    let key = cx.key("d/name-0");
    let folder = cx.key("d/");
    for is_listing in [false, true] {
        let call = async || {
            if is_listing {
                match storage.list(short_op(), &folder, "", 0).await {
                    Ok(page) if !page.more => {
                        equal("a listing with a cut answer", &page.keys, &names)
                    }
                    _ => Ok(()),
                }
            } else {
                match read(storage, &key).await {
                    Ok(found) => equal("a value with a cut answer", found.as_ref(), Some(&value)),
                    Err(_) => Ok(()),
                }
            }
        };

        // A call without a fault shows the length of the answer.
        let before = proxy.received(Direction::Down);
        call().await?;

        for bytes in proxy.cut_positions(before, cx.sized(6, 100)) {
            proxy.cut_after(Direction::Down, bytes);
            call().await?;
            proxy.pass();
            wait_until_usable(cx, storage).await?;
        }
    }

    if !cx.is_quick() {
        incomplete_large_value(cx, &proxied).await?;
    }
    needs_fault(proxy)
}

/// Cuts the answers to reads of a value that a storage may keep in several parts.
async fn incomplete_large_value(
    cx: &Context<'_>,
    ProxiedStorage { proxy, storage, .. }: &ProxiedStorage<'_>,
) -> Verdict {
    let values = cx.values();
    let value = values.numbered(0, values.max);
    let key = cx.key("large");
    cx.storage.put(op(), &key, value.clone()).await?;

    wait_until_usable(cx, storage).await?;
    let before = proxy.received(Direction::Down);
    read(storage, &key).await?;

    for bytes in proxy.cut_positions(before, 16) {
        proxy.cut_after(Direction::Down, bytes);
        if let Ok(found) = read(storage, &key).await {
            ensure(found.as_ref() == Some(&value), || {
                format!("a value with a cut answer: {}", difference(found.as_ref(), Some(&value)))
            })?;
        }
        proxy.pass();
        wait_until_usable(cx, storage).await?;
    }
    Ok(())
}
