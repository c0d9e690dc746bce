//! Storage conformance cases `U`: calls that need an undeclared capability return `unsupported`.

use bytes::Bytes;
use plugin_api::{Check, ErrorKind, Write};

use crate::{
    case::{Verdict, equal, not_required, refused},
    storage::{Context, Suite},
};

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite
        .case("U01", "without atomic batches, apply takes one write and refuses two", single)
        .await;
    suite.case("U02", "without checks, apply with checks is unsupported", checks).await;
    suite.case("U05", "cluster management exists only if it is declared", clustered).await;
}

async fn single(cx: &Context<'_>) -> Verdict {
    if cx.caps.atomic_batch() {
        return not_required("atomic batches are declared");
    }
    cx.apply(&[], &[cx.write("k", "v")]).await?;
    equal("a single write", cx.get("k").await?, Some(Bytes::from("v")))?;
    let result = cx.apply(&[], &[Write::Delete(cx.key("k")), cx.write("other", "v")]).await;
    refused("a batch with two writes", result, ErrorKind::TooLarge)?;
    let stored = (cx.get("k").await?.is_some(), cx.get("other").await?.is_some());
    equal("the keys after a refused batch", stored, (true, false))?;
    cx.apply(&[], &[Write::Delete(cx.key("k"))]).await?;
    equal("a single deletion", cx.get("k").await?, None)
}

async fn checks(cx: &Context<'_>) -> Verdict {
    if cx.caps.checks {
        return not_required("checks is declared");
    }
    let checks = [Check::Absent(cx.key("other"))];
    let result = cx.apply(&checks, &[cx.write("k", "v")]).await;
    refused("apply with checks", result, ErrorKind::Unsupported)?;
    equal("the data after a refused write", cx.get("k").await?, None)
}

async fn clustered(cx: &Context<'_>) -> Verdict {
    equal("cluster management", cx.storage.clustered().is_some(), cx.caps.clustered)
}
