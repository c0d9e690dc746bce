//! Conformance cases for a seal whose KMS is unreachable or whose key is disabled.

use std::time::Duration;

use plugin_api::{ErrorKind, Op, Secret};
use tokio::time::{Instant, sleep, timeout};

use super::{Context, Suite, ensure_decrypts, op};
use crate::{
    Proxy,
    case::{Verdict, ensure, equal, fail, skip, suite_error},
};

/// Time within which a seal's calls must fail if its service, such as a KMS, cannot be reached.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time until the seal works again after its service does.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);
const SECRET: &[u8] = b"a secret before the failure";

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case("K07", "calls fail without the service, and work again when it is back", outage)
        .await;
    suite
        .case(
            "K08",
            "with a disabled key, calls return permission_denied and the status is not healthy",
            disabled,
        )
        .await;
}

async fn outage(cx: &Context<'_>) -> Verdict {
    let Some(network) = cx.factory.network() else {
        return skip("the seal has no network service");
    };
    let proxy = Proxy::start(&network.upstream()).await.map_err(suite_error)?;
    let seal = network.open_at(&proxy.address()).await?;
    let blob = seal.wrap(op(), &Secret::new(SECRET.to_vec()), b"").await?;
    proxy.down();
    let short_op = || Op::within(Duration::from_secs(3));
    let Ok(result) = timeout(HANG_TIMEOUT, seal.unwrap(short_op(), &blob, b"")).await else {
        return fail("unwrap hangs if the service cannot be reached");
    };
    match result {
        Ok(_) => return skip("the seal unwraps without its service"),
        Err(error) => ensure(
            matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout) && error.retryable,
            || format!("got {:?} (retryable: {})", error.kind, error.retryable),
        )?,
    }
    let healthy = timeout(HANG_TIMEOUT, seal.status(short_op())).await;
    if let Ok(Ok(status)) = healthy {
        ensure(!status.healthy, || "the status is healthy without the service".into())?;
    }
    proxy.pass();
    let back = Instant::now();
    while let Err(error) = ensure_decrypts(&seal, &blob, b"", SECRET, "the blob").await {
        ensure(back.elapsed() < RECOVERY_TIME_MAX, || {
            format!("not usable after its service is back: {error:?}")
        })?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

async fn disabled(cx: &Context<'_>) -> Verdict {
    let blob = cx.wrap(SECRET, b"").await?;
    if !cx.factory.disable(true).await? {
        return skip("the key cannot be disabled");
    }
    let unwrapped = cx.seal.unwrap(op(), &blob, b"").await;
    let wrapped = cx.wrap(SECRET, b"").await;
    let status = cx.seal.status(op()).await;
    cx.factory.disable(false).await?;
    for (what, error) in [("unwrap", unwrapped.err()), ("wrap", wrapped.err())] {
        let kind = error.map(|error| error.kind);
        equal(what, kind, Some(ErrorKind::PermissionDenied))?;
    }
    ensure(!status.is_ok_and(|status| status.healthy), || {
        "the status is healthy with a disabled key".into()
    })?;
    ensure_decrypts(&cx.seal, &blob, b"", SECRET, "a blob after the key was enabled again").await
}
