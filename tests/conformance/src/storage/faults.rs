//! `F`: network errors, which a proxy between the storage and its service causes.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt as _;
use plugin_api::{Entry, Error, ErrorKind, Op, Result, Storage, Version, Write};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    Class, Direction, Network, Proxy,
    canary::Canaries,
    case::{
        NO_NETWORK, NOT_CANCELLED, Stop, Verdict, ensure, equal, fail, join_all, needs_fault,
        needs_traffic, not_required, skip, suite_error,
    },
    storage::{Context, Suite, op, read},
};

/// Timeout of one storage call in the network fault cases.
const SHORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Tolerated delay of a storage call after its deadline.
const LATE_MAX: Duration = Duration::from_millis(250);
/// Maximum time for a storage to recover once its backend service is available again.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);
/// Time after which a storage call is considered to hang.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);
/// A wrong password, which must not appear in an error.
const WRONG_PASSWORD: &str = "canary-wrong-password-81f2";

mod abandoned;
mod answers;
mod delays;
mod listing;
mod outages;
mod pauses;
mod replacements;
mod statuses;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("F01", "opening fails in time if the service is down", down_at_open).await;

    let title = "calls fail without the service, and work again when it is back";
    suite.case("F02", title, down_later).await;

    let title = "if the service does not respond, calls time out at their deadline";
    suite.case("F03", title, no_response).await;

    suite.case("F04", "calls succeed on a slow network", slow).await;

    let title = "a lost connection leaves a complete batch or none, with the right error";
    suite.case("F05", title, cuts).await;

    suite.case("F06", "a wrong password gives an error that does not contain it", denied).await;
    suite.case("F07", "a certificate with another name is refused", misnamed).await;

    let title = "the number of connections does not exceed its limit";
    suite.case("F08", title, connection_limit).await;

    suite.case("F09", "the storage works after many cancelled calls", cancelled).await;

    delays::run(suite).await;
    pauses::run(suite).await;
    answers::run(suite).await;
    outages::run(suite).await;
    listing::run(suite).await;
    statuses::run(suite).await;
    abandoned::run(suite).await;
}

/// A storage that reaches its service through a proxy.
struct ProxiedStorage<'a> {
    network: &'a dyn Network<dyn Storage>,
    proxy: Proxy,
    storage: Arc<dyn Storage>,
}

fn network<'a>(cx: &'a Context<'_>) -> Verdict<&'a dyn Network<dyn Storage>> {
    match cx.factory.network() {
        Some(network) => Ok(network),
        None => skip(NO_NETWORK),
    }
}

async fn proxied<'a>(cx: &'a Context<'_>) -> Verdict<ProxiedStorage<'a>> {
    let network = network(cx)?;
    let proxy = Proxy::start(&network.upstream()).await.map_err(suite_error)?;
    let storage = cx.recorder.storage(network.open_at(&proxy.address()).await?);
    storage.put(op(), &cx.key("warm"), Bytes::from("v")).await?;
    Ok(ProxiedStorage { network, proxy, storage })
}

fn short_op() -> Op {
    Op::within(SHORT_TIMEOUT)
}

/// Fails the conformance case unless a call to the unreachable service returned a retryable
/// `Unavailable` or `Timeout` error.
fn unreachable<T>(what: &str, result: Result<T>) -> Verdict {
    match result {
        Ok(_) => fail(format!("{what}: succeeded although the service is down")),
        Err(Error {
            kind: ErrorKind::Unavailable | ErrorKind::Timeout, retryable: true, ..
        }) => Ok(()),
        Err(error) => fail(format!(
            "{what}: got {:?} (retryable: {}), want unavailable or timeout, retryable",
            error.kind, error.retryable
        )),
    }
}

async fn down_at_open(cx: &Context<'_>) -> Verdict {
    let network = network(cx)?;
    let address = format!("127.0.0.1:{}", crate::free_port().map_err(suite_error)?);
    let opened = timeout(HANG_TIMEOUT, network.open_at(&address)).await;
    let Ok(opened) = opened else { return fail(format!("opening hangs for {HANG_TIMEOUT:?}")) };
    match cx.recorder.opened(opened).map(|storage| cx.recorder.storage(storage)) {
        Err(error) if error.kind == ErrorKind::ConfigInvalid => {
            fail("got ConfigInvalid for a service that is down, want Unavailable")
        }
        Err(_) => Ok(()),
        // The storage may connect only at the first call.
        Ok(storage) => match timeout(HANG_TIMEOUT, storage.get(short_op(), &cx.key("k"))).await {
            Ok(result) => unreachable("the first call", result),
            Err(_elapsed) => fail("the first call hangs"),
        },
    }
}

async fn down_later(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    for round in 0..cx.sized(3, 30) {
        let value = Bytes::from(round.to_string());
        storage.put(op(), &cx.key("k"), value.clone()).await?;

        proxy.down();
        for _ in 0..2 {
            unreachable("get", storage.get(short_op(), &cx.key("k")).await)?;
            unreachable("list", storage.list(short_op(), &cx.prefix, "", 0).await)?;
            unreachable("put", storage.put(short_op(), &cx.key("other"), value.clone()).await)?;
        }

        proxy.pass();
        let back = Instant::now();
        let reads_value = |found: Result<Option<Entry>>| {
            found.is_ok_and(|found| found.is_some_and(|entry| entry.value == value))
        };
        while !reads_value(storage.get(short_op(), &cx.key("k")).await) {
            let waited = back.elapsed();
            ensure(waited < RECOVERY_TIME_MAX, || {
                format!("not usable {waited:?} after its service is back")
            })?;
            sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

async fn no_response(cx: &Context<'_>) -> Verdict {
    const DEADLINE: Duration = Duration::from_secs(1);
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    let key = cx.key("k");
    let mut verdict = Ok(());

    // Tries several times, because a busy machine can delay a call.
    for _ in 0..3 {
        proxy.black_hole();
        let start = Instant::now();
        let call = storage.get(Op::within(DEADLINE), &key);
        let result = timeout(HANG_TIMEOUT / 3, call).await;
        let took = start.elapsed();

        verdict = match result {
            Err(_elapsed) => fail("the call hangs"),
            Ok(Ok(_)) => fail("the call succeeded without a response of the service"),
            Ok(Err(error)) if error.kind != ErrorKind::Timeout => {
                fail(format!("got {:?}, want timeout", error.kind))
            }
            Ok(Err(_)) => {
                ensure(took + LATE_MAX >= DEADLINE && took <= DEADLINE + LATE_MAX, || {
                    format!("a deadline of {DEADLINE:?} ended the call after {took:?}")
                })
            }
        };

        proxy.down();
        proxy.pass();
        if verdict.is_ok() || start.elapsed() > DEADLINE * 2 {
            break;
        }
    }
    verdict
}

async fn slow(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    proxy.slow(Duration::from_millis(1));
    let value = Bytes::from(vec![b'x'; 200]);
    storage.put(op(), &cx.key("k"), value.clone()).await?;
    equal(
        "the value read over the slow network",
        read(&storage, &cx.key("k")).await?,
        Some(value),
    )?;
    needs_fault(&proxy)
}

async fn cuts(cx: &Context<'_>) -> Verdict {
    let proxied = proxied(cx).await?;
    let mut random = cx.random();
    let positions: Vec<usize> = match cx.class {
        Class::Quick => (0..40).map(|_| random.below(400)).chain([0, 1]).collect(),
        Class::Full | Class::Soak => (0..800).collect(),
    };
    for (round, bytes) in positions.into_iter().enumerate() {
        let direction = if round % 4 == 3 { Direction::Down } else { Direction::Up };
        let bytes = if direction == Direction::Down { bytes % 32 } else { bytes };
        cut(cx, &proxied, (round, direction, bytes)).await?;
    }
    needs_fault(&proxied.proxy)
}

/// Interrupts a write. Checks that all of it is stored or nothing, and that the result is
/// consistent with the stored data.
async fn cut(
    cx: &Context<'_>,
    proxied: &ProxiedStorage<'_>,
    (round, direction, bytes): (usize, Direction, usize),
) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied;
    wait_until_usable(cx, storage).await?;
    proxy.cut_after(direction, bytes);
    let result = storage.apply(short_op(), &[], &pair(cx, round)).await;
    proxy.pass();
    wait_until_usable(cx, storage).await?;
    let position = format!("cut after {bytes} bytes {direction:?}, seed {}", cx.seed);
    ensure_all_or_nothing(cx, round, &result, &position).await
}

/// Returns the batch of a round: two writes into a new folder, or one if batches are not atomic.
fn pair(cx: &Context<'_>, round: usize) -> Vec<Write> {
    let names = ["a", "b"].into_iter().take(cx.caps.max_batch_ops);
    names.map(|name| cx.write(&format!("{round}/{name}"), &format!("round {round}"))).collect()
}

/// Fails the case unless the [`pair`] of a round is stored as a whole or not at all, and as its
/// result says.
async fn ensure_all_or_nothing(
    cx: &Context<'_>,
    round: usize,
    result: &Result<Vec<Version>>,
    position: &str,
) -> Verdict {
    let wanted = pair(cx, round).len();
    let (mut stored, mut listed) = count_stored(cx, round).await?;
    if stored + listed != 0 && result.as_ref().is_err_and(|error| error.maybe_applied) {
        // The batch may have taken effect between two reads. An incomplete batch stays incomplete.
        (stored, listed) = count_stored(cx, round).await?;
    }

    match result {
        _ if stored != 0 && stored != wanted => {
            fail(format!("{stored} of {wanted} writes are stored ({position})"))
        }
        _ if listed != stored => fail(format!("{listed} of {stored} keys are listed ({position})")),
        Ok(_) if stored == 0 => fail(format!("an acknowledged write is not stored ({position})")),
        Err(error) if stored > 0 && !error.maybe_applied => fail(format!(
            "the write is stored, but its error {:?} is not marked maybe_applied ({position})",
            error.kind
        )),
        _ => Ok(()),
    }
}

/// Returns how many writes of a round's [`pair`] can be read, and how many are listed. Reads
/// without the proxy, over another connection, which must see all committed writes.
async fn count_stored(cx: &Context<'_>, round: usize) -> Verdict<(usize, usize)> {
    let mut count = 0;
    for write in pair(cx, round) {
        let Write::Put(key, value) = write else { continue };
        count += usize::from(read(&cx.storage, &key).await? == Some(value));
    }
    Ok((count, cx.list(&format!("{round}/")).await?.len()))
}

/// Waits until the storage works again.
async fn wait_until_usable(cx: &Context<'_>, storage: &Arc<dyn Storage>) -> Verdict {
    let start = Instant::now();
    while let Err(error) = storage.get(short_op(), &cx.key("warm")).await {
        ensure(start.elapsed() < RECOVERY_TIME_MAX, || format!("not usable after a cut: {error}"))?;
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

async fn denied(cx: &Context<'_>) -> Verdict {
    let network = network(cx)?;
    let Some(opened) = network.open_denied(&network.upstream(), WRONG_PASSWORD).await else {
        return not_required(
            "the suite knows no password; if there is one, add -password-setting or implement \
             Network::open_denied",
        );
    };
    let result = match opened {
        Err(error) => Err(error),
        Ok(storage) => storage.get(short_op(), &cx.key("k")).await.map(|_| ()),
    };
    match result {
        Ok(()) => fail("a wrong password was accepted"),
        Err(error)
            if Canaries::new(vec![WRONG_PASSWORD.into()]).found_in(&error.message).is_some() =>
        {
            fail("the error repeats the password")
        }
        Err(error) => equal("the error", error.kind, ErrorKind::Unauthenticated),
    }
}

async fn misnamed(cx: &Context<'_>) -> Verdict {
    let network = network(cx)?;
    let Some(opened) = network.open_misnamed(&network.upstream()).await else {
        return not_required("the connection does not use TLS");
    };
    match opened {
        Err(_) => Ok(()),
        Ok(storage) => match storage.get(short_op(), &cx.key("k")).await {
            Err(_) => Ok(()),
            Ok(_) => fail("a certificate with another name was accepted"),
        },
    }
}

async fn connection_limit(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { network, proxy, storage } = proxied(cx).await?;
    let Some(limit) = network.connections_max() else {
        return not_required("the storage has no limit for connections");
    };

    let mut readers = JoinSet::new();
    for n in 0..200 {
        let storage = storage.clone();
        let key = cx.key(&format!("k{n}"));
        readers.spawn(async move { storage.get(op(), &key).await.map(drop).map_err(Stop::from) });
    }
    join_all(readers).await?;

    let peak = proxy.peak();
    ensure(peak <= limit, || {
        format!("{peak} connections were open at once, the limit is {limit}")
    })?;
    needs_traffic(&proxy)
}

async fn cancelled(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    let mut random = cx.random();

    // A fast service completes most calls before the timer fires.
    let first = storage.put(op(), &cx.key("k0"), Bytes::from("first")).now_or_never();
    let mut has_cancelled = first.is_none();
    for n in 0..cx.sized(200, 5_000) {
        let cancel_after = Duration::from_micros(random.below(800) as u64);
        let key = cx.key(&format!("k{}", n % 7));
        let put = storage.put(op(), &key, Bytes::from(n.to_string()));
        has_cancelled |= timeout(cancel_after, put).await.is_err();
    }

    wait_until_usable(cx, &storage).await?;
    storage.put(op(), &cx.key("k"), Bytes::from("last")).await?;
    equal("the last value", read(&storage, &cx.key("k")).await?, Some(Bytes::from("last")))?;

    let open = proxy.connections();
    let peak = proxy.peak();
    ensure(open <= 64, || format!("{open} connections are still open (maximum {peak} at once)"))?;
    if has_cancelled { needs_traffic(&proxy) } else { not_required(NOT_CANCELLED) }
}
