//! Conformance cases `F21` and `F22`: the service, or a gateway before it, responds with HTTP errors.

use bytes::Bytes;

use super::{
    ProxiedStorage, ensure_all_or_nothing, outages::is_healthy, pair, proxied, wait_until_usable,
};
use crate::{
    Direction,
    case::{Verdict, needs_fault},
    http_errors::{self, STATUSES, failed, failed_read, needs_http},
    storage::{Context, Suite, op},
};

/// Maximum number of a write's requests at which an error begins.
const REQUESTS_MAX: usize = 8;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("F21", "HTTP 401, 429 and 5xx give an error, and no result", rejected).await;
    suite
        .case("F22", "HTTP 5xx leaves a complete batch or none, with the right error", gateway)
        .await;
}

async fn rejected(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    needs_http(&proxy)?;

    for status in STATUSES {
        let key = cx.key(&status.to_string());
        storage.put(op(), &key, Bytes::from("old")).await?;

        proxy.respond_after(Direction::Up, 0, status);
        let op = http_errors::op();
        tokio::try_join!(
            async { failed_read("get", status, storage.get(op, &key).await) },
            async { failed_read("list", status, storage.list(op, &cx.prefix, "", 0).await) },
            async { failed("a put", status, storage.put(op, &key, Bytes::from("new")).await) },
            async { failed("a deletion", status, storage.delete(op, &key).await) },
            is_healthy(&*storage, op),
        )?;

        proxy.pass();
        wait_until_usable(cx, &storage).await?;
    }
    Ok(())
}

async fn gateway(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    needs_http(&proxy)?;

    let mut round = 0;
    let requests = proxy.count_commands(storage.apply(op(), &[], &pair(cx, round))).await;
    for passed in 0..requests.min(REQUESTS_MAX) {
        // A gateway responds with 504 although the service may have got the request.
        for (direction, status) in [(Direction::Up, 503), (Direction::Down, 504)] {
            round += 1;
            proxy.respond_after(direction, passed, status);
            let result = storage.apply(http_errors::op(), &[], &pair(cx, round)).await;

            proxy.pass();
            wait_until_usable(cx, &storage).await?;

            let position = format!("HTTP {status} after {passed} requests");
            ensure_all_or_nothing(cx, round, &result, &position).await?;
        }
    }
    needs_fault(&proxy)
}
