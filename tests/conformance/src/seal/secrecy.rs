//! Seal conformance cases for settings, grants and latency, and for secrets in errors and log
//! lines.

use std::time::{Duration, Instant};

use plugin_api::{Blob, Secret};

use super::{Context, Suite, op};
use crate::{
    Canaries,
    canary::CANARY,
    case::{UNKNOWN_SETTING, Verdict, ensure, fail, not_required, refused_setting},
};

/// Maximum total time for a seal to wrap and unwrap a secret.
const PAIR_TIME_MAX: Duration = Duration::from_secs(2);

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("K12", "wrap and unwrap together take less than two seconds", latency).await;
    suite.case("K13", "the error for an unknown setting names the setting", unknown_setting).await;
    suite.case("K11", "files and variables without a grant are not read", ungranted).await;
    suite.case("K10", "blobs, errors and log lines contain no secrets", secrets).await;
}

async fn latency(cx: &Context<'_>) -> Verdict {
    let mut slowest = Duration::ZERO;
    for _ in 0..cx.class.sized(20, 500) {
        let start = Instant::now();
        let blob = cx.wrap(b"0123456789abcdef0123456789abcdef", b"").await?;
        cx.seal.unwrap(op(), &blob, b"").await?;
        slowest = slowest.max(start.elapsed());
    }
    ensure(slowest < PAIR_TIME_MAX, || format!("a wrap and an unwrap took {slowest:?}"))
}

async fn unknown_setting(cx: &Context<'_>) -> Verdict {
    match cx.factory.open_with(UNKNOWN_SETTING, "x").await {
        None => not_required("the factory cannot open the seal with settings"),
        Some(opened) => refused_setting(cx.recorder.opened(opened)),
    }
}

async fn ungranted(cx: &Context<'_>) -> Verdict {
    match cx.factory.open_ungranted().await {
        None => not_required("the seal needs no grants"),
        Some(Err(_)) => Ok(()),
        Some(Ok(_)) => fail("the seal used a file or variable without a grant"),
    }
}

/// Causes seal errors in many ways, and checks that no error or log line contains secrets.
async fn secrets(cx: &Context<'_>) -> Verdict {
    // This blob has no `aad`, because a blob may contain that in plain text.
    let ciphertext = cx.wrap(CANARY.as_bytes(), b"").await?.ciphertext;
    let found = Canaries::new(Vec::new()).found_in(&String::from_utf8_lossy(&ciphertext));
    ensure(found.is_none(), || "the blob contains the plaintext".into())?;

    let blob = cx.wrap(CANARY.as_bytes(), CANARY.as_bytes()).await?;
    let mut torn = blob.clone();
    torn.ciphertext.truncate(torn.ciphertext.len() / 2);
    let renamed = Blob { key_id: "no-such-key".into(), ..blob.clone() };

    // These calls may fail. The recorder collects their errors.
    for blob in [&torn, &renamed, &Blob::default()] {
        let _ = cx.seal.unwrap(op(), blob, CANARY.as_bytes()).await;
    }
    let _ = cx.seal.unwrap(op(), &blob, b"another aad").await;
    let large = Secret::new(CANARY.repeat(1 << 16).into_bytes());
    let _ = cx.seal.wrap(op(), &large, b"").await;

    let status = cx.seal.status(op()).await?;
    cx.recorder.ensure_no_leak(cx.factory.environment())?;
    for (what, text) in [("the status", &status.detail), ("the key id", &status.key_id)] {
        if let Some(secret) = cx.recorder.canaries().found_in(text) {
            return fail(format!("{what} contains {secret}"));
        }
    }
    Ok(())
}
