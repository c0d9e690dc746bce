//! Conformance cases for a seal whose KMS is unreachable or whose key is disabled.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use plugin_api::{Blob, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use tokio::time::{Instant, sleep, timeout};

use super::{Context, Suite, ensure_decrypts, op};
use crate::{
    Direction, Proxy,
    case::{NO_NETWORK, Verdict, ensure, fail, needs_fault, not_required, skip, suite_error},
    environment::Outage,
    http_errors::{self, STATUSES, TEMPORARY, failed_read, needs_http},
};

/// Time within which a seal's calls must fail if its service, such as a KMS, cannot be reached.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time until the seal works again after its service does.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of calls until a seal has noticed that its connections are closed.
const STALE_CONNECTIONS_MAX: usize = 16;
const SECRET: &[u8] = b"a secret before the failure";

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case("K07", "calls and the status fail without the service, and recover with it", outage)
        .await;
    suite
        .case(
            "K08",
            "with a disabled key, calls return permission_denied and the status is not healthy",
            disabled,
        )
        .await;
    suite.case("K16", "blobs can be decrypted after a crash of the service", crashed).await;
    suite.case("K17", "an incomplete answer gives an error, and no wrong result", incomplete).await;
    suite.case("K21", "HTTP 401, 429 and 5xx give an error, and no result", rejected).await;
    suite.case("K22", "open succeeds or is retryable in an outage", refused).await;
}

/// Opens the seal through a proxy.
async fn proxied(cx: &Context<'_>) -> Verdict<(Proxy, Arc<dyn Seal>)> {
    let Some(network) = cx.factory.network() else {
        return skip(NO_NETWORK);
    };
    let proxy = Proxy::start(&network.upstream()).await.map_err(suite_error)?;
    let seal = cx.recorder.seal(network.open_at(&proxy.address()).await?);
    Ok((proxy, seal))
}

async fn incomplete(cx: &Context<'_>) -> Verdict {
    let (proxy, seal) = proxied(cx).await?;
    let secret = Secret::new(SECRET.to_vec());
    let whole = cx.wrap(SECRET, b"").await?;

    for is_wrap in [true, false] {
        let call = async || {
            if !is_wrap {
                let Ok(found) = seal.unwrap(op(), &whole, b"").await else { return Ok(()) };
                return ensure(found == secret, || "a cut answer gives a wrong secret".into());
            }

            let Ok(blob) = seal.wrap(op(), &secret, b"").await else { return Ok(()) };
            let found = cx.seal.unwrap(op(), &blob, b"").await;
            ensure(found.is_ok_and(|found| found == secret), || {
                "a cut answer gives a blob that cannot be decrypted".into()
            })
        };

        // A call without a fault shows the length of the answer.
        wait_until_decrypted(&seal, &whole).await?;
        let before = proxy.received(Direction::Down);
        call().await?;

        for bytes in proxy.cut_positions(before, cx.class.sized(6, 100)) {
            proxy.cut_after(Direction::Down, bytes);
            call().await?;
            proxy.pass();
            wait_until_decrypted(&seal, &whole).await?;
        }
    }
    needs_fault(&proxy)
}

async fn outage(cx: &Context<'_>) -> Verdict {
    let (proxy, seal) = proxied(cx).await?;
    // The blob comes from another instance, because a seal may remember its own ones.
    let blob = cx.wrap(SECRET, b"").await?;
    let secret = Secret::new(SECRET.to_vec());
    wait_until_healthy(&seal).await?;

    proxy.down();
    let short_op = || Op::within(Duration::from_secs(3));
    // The status comes first, because it must not depend on the failure of another call.
    let Ok(status) = timeout(HANG_TIMEOUT, seal.status(short_op())).await else {
        return fail("status hangs if the service cannot be reached");
    };

    let calls = async {
        seal.unwrap(short_op(), &blob, b"").await?;
        seal.wrap(short_op(), &secret, b"").await
    };
    match timeout(HANG_TIMEOUT, calls).await {
        Err(_elapsed) => return fail("a call hangs if the service cannot be reached"),
        Ok(Ok(_)) => return skip(crate::Lack::SealOutage.reason()),
        Ok(Err(error)) => ensure(
            matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout) && error.retryable,
            || format!("got {:?} (retryable: {})", error.kind, error.retryable),
        )?,
    }
    ensure_unhealthy(cx, status, "without the service")?;

    proxy.pass();
    // A sealed server polls only the status while it waits for the service.
    wait_until_healthy(&seal).await?;
    wait_until_decrypted(&seal, &blob).await
}

async fn rejected(cx: &Context<'_>) -> Verdict {
    let (proxy, seal) = proxied(cx).await?;
    wait_until_healthy(&seal).await?;
    needs_http(&proxy)?;

    let secret = Secret::new(SECRET.to_vec());
    for status in STATUSES {
        // The last status is 401, after which a seal need not try its credentials again.
        wait_until_healthy(&seal).await?;

        let blob = cx.wrap(SECRET, b"").await?;
        proxy.respond_after(Direction::Up, 0, status);
        let health = seal.status(http_errors::op()).await;
        let unwrapped = seal.unwrap(http_errors::op(), &blob, b"").await;
        let wrapped = seal.wrap(http_errors::op(), &secret, b"").await;
        proxy.pass();

        if unwrapped.as_ref().is_ok_and(|found| *found == secret) {
            return not_required("the seal unwraps without its service");
        }
        ensure_responded(cx, "unwrap", status, unwrapped)?;
        // A working Vault standby responds to health checks with 429.
        if status != 429 {
            ensure_unhealthy(cx, health, &format!("after HTTP {status}"))?;
        }
        match wrapped {
            // A seal with a public key wraps without its service.
            Ok(blob) => {
                let what = format!("the blob after HTTP {status}");
                ensure_decrypts(&cx.seal, &blob, b"", SECRET, &what).await?;
            }
            failure => ensure_responded(cx, "wrap", status, failure)?,
        }
    }
    Ok(())
}

/// Fails the case unless a call has failed. Warns if its error hides that the service has responded.
fn ensure_responded<T>(cx: &Context<'_>, what: &str, status: u16, result: Result<T>) -> Verdict {
    let error = failed_read(what, status, result)?;
    // The flag has no effect on other errors, and a deadline can pass before the response.
    if !error.maybe_applied && error.kind == ErrorKind::Unavailable {
        cx.recorder.warn(format!(
            "the error of {what} for HTTP {status} is not marked maybe_applied, so the server \
             retries too often"
        ));
    }
    Ok(())
}

async fn refused(cx: &Context<'_>) -> Verdict {
    if !cx.factory.classifies_errors() {
        return not_required("the protocol of the seal does not tell why a call has failed");
    }
    let (proxy, seal) = proxied(cx).await?;
    let blob = cx.wrap(SECRET, b"").await?;
    wait_until_healthy(&seal).await?;

    for status in TEMPORARY.into_iter().filter(|_| proxy.is_http()) {
        proxy.respond_after(Direction::Up, 0, status);
        ensure_open_is_retryable(cx, &proxy.address()).await?;
    }
    let unused = format!("127.0.0.1:{}", crate::free_port().map_err(suite_error)?);
    ensure_open_is_retryable(cx, &unused).await?;

    drop(proxy);
    // The first calls may send their requests over connections that were still open.
    for _ in 0..STALE_CONNECTIONS_MAX {
        sleep(Duration::from_millis(10)).await;
        match seal.unwrap(http_errors::op(), &blob, b"").await {
            Err(error) if error.maybe_applied && error.kind == ErrorKind::Unavailable => (),
            _ => return Ok(()),
        }
    }

    cx.recorder.warn("a refused connection is marked maybe_applied, which delays unsealing".into());
    Ok(())
}

/// Fails the case unless the seal opens without its service, or returns a retryable error.
async fn ensure_open_is_retryable(cx: &Context<'_>, address: &str) -> Verdict {
    let Some(network) = cx.factory.network() else { return skip(NO_NETWORK) };
    let Err(error) = cx.recorder.opened(network.open_at(address).await) else { return Ok(()) };
    ensure(error.retryable && error.kind != ErrorKind::ConfigInvalid, || {
        format!("open returned {:?} in an outage, want a retryable error", error.kind)
    })
}

/// Fails the case unless `status` is an error, or is not healthy and gives a reason without secrets.
fn ensure_unhealthy(cx: &Context<'_>, status: Result<SealStatus>, when: &str) -> Verdict {
    let Ok(status) = status else { return Ok(()) };
    ensure(!status.healthy, || format!("the status is healthy {when}"))?;
    ensure(!status.detail.is_empty(), || format!("the status gives no reason {when}"))?;
    match cx.recorder.canaries().found_in(&status.detail) {
        Some(secret) => fail(format!("the status {when} contains {secret}")),
        None => Ok(()),
    }
}

async fn wait_until_healthy(seal: &Arc<dyn Seal>) -> Verdict {
    wait_until(async || {
        let status = seal.status(op()).await?;
        ensure(status.healthy, || format!("the status is not healthy: {}", status.detail))
    })
    .await
}

async fn crashed(cx: &Context<'_>) -> Verdict {
    let blob = cx.wrap(SECRET, b"").await?;
    Outage::Crash.cause(cx.factory.environment()).await?;
    // The first instance may have the key in its memory.
    wait_until_decrypted(&cx.factory.second().await?, &blob).await
}

/// Waits until the seal decrypts a blob of [`SECRET`], after its service is back.
async fn wait_until_decrypted(seal: &Arc<dyn Seal>, blob: &Blob) -> Verdict {
    wait_until(async || ensure_decrypts(seal, blob, b"", SECRET, "the blob").await).await
}

/// Repeats a check until it passes. Fails the case after [`RECOVERY_TIME_MAX`].
async fn wait_until(check: impl AsyncFn() -> Verdict) -> Verdict {
    let back = Instant::now();
    while let Err(error) = check().await {
        ensure(back.elapsed() < RECOVERY_TIME_MAX, || {
            format!("not usable although its service works: {error:?}")
        })?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

async fn disabled(cx: &Context<'_>) -> Verdict {
    let blob = cx.wrap(SECRET, b"").await?;
    wait_until_healthy(&cx.seal).await?;

    let disabled = cx.factory.disable(true).await;
    if matches!(disabled, Ok(false)) {
        return not_required(
            "the key cannot be disabled; add -disable-command and -enable-command, or implement \
             Factory::disable",
        );
    }

    // The key must be enabled again in any case. Even a failed command may have disabled it.
    let calls = timeout(4 * HANG_TIMEOUT, ensure_denied(cx, &blob));
    let denied = AssertUnwindSafe(calls).catch_unwind().await;
    cx.factory.disable(false).await?;

    disabled?;
    let Ok(Ok(denied)) = denied else { return fail("a call hangs or panics with a disabled key") };
    denied?;

    wait_until_healthy(&cx.seal).await?;
    ensure_decrypts(&cx.seal, &blob, b"", SECRET, "a blob after the key was enabled again").await
}

/// Fails the case unless the calls and the status of the seal report a disabled key.
async fn ensure_denied(cx: &Context<'_>, blob: &Blob) -> Verdict {
    let status = cx.seal.status(op()).await;
    let unwrapped = cx.seal.unwrap(op(), blob, b"").await;
    let wrapped = cx.wrap(SECRET, b"").await;

    for (what, error) in [("unwrap", unwrapped.err()), ("wrap", wrapped.err())] {
        let Some(error) = error else {
            return fail(format!("{what} succeeds with a disabled key, want permission_denied"));
        };
        ensure(
            error.kind == ErrorKind::PermissionDenied || !cx.factory.classifies_errors(),
            || {
                format!(
                    "{what} returns {:?} with a disabled key, want permission_denied",
                    error.kind
                )
            },
        )?;
    }
    ensure_unhealthy(cx, status, "with a disabled key")
}
