//! Conformance case `F20`: a listing fails after the storage has received a part of its names.

use plugin_api::Op;

use super::{ProxiedStorage, proxied, short_op, wait_until_usable};
use crate::{
    Direction,
    case::{Verdict, ensure, needs_fault},
    http_errors,
    storage::{Context, Suite, list::fill_folder, op},
};

/// Number of names in the folder. Many services and drivers fetch 100 or 1,000 at a time.
const NAMES: usize = 1_100;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("F20", "a large listing that is cut off is not reported as complete", cut).await;
}

async fn cut(cx: &Context<'_>) -> Verdict {
    let ProxiedStorage { proxy, storage, .. } = proxied(cx).await?;
    let names = fill_folder(cx, "m/", NAMES).await?;
    let folder = cx.key("m/");

    let list = async |op: Op| {
        let Ok(page) = storage.list(op, &folder, "", 2 * NAMES).await else { return Ok(()) };
        let count = page.keys.len();
        ensure(names.starts_with(&page.keys), || "a cut listing has wrong names or gaps".into())?;
        ensure(count == NAMES || page.more && count > 0, || {
            format!("a cut listing ends after {count} of {NAMES} names, without an error")
        })
    };

    // The service may have closed the idle connection while the folder was filled.
    wait_until_usable(cx, &storage).await?;
    let before = proxy.received(Direction::Down);
    list(op()).await?;
    for bytes in proxy.cut_positions(before, cx.sized(4, 100)) {
        proxy.cut_after(Direction::Down, bytes);
        list(short_op()).await?;

        proxy.pass();
        wait_until_usable(cx, &storage).await?;
    }

    if proxy.is_http() {
        proxy.respond_after(Direction::Up, 1, 503);
        list(http_errors::op()).await?;
        proxy.pass();
    }
    needs_fault(&proxy)
}
