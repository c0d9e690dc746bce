//! Conformance group `B`: atomic storage batches. `checks.rs` tests their preconditions.

use std::sync::Arc;

use bytes::Bytes;
use plugin_api::{Check, ErrorKind, Storage, Write};
use tokio::task::JoinSet;

use crate::{
    case::{Verdict, ensure, equal, refused, task_result},
    storage::{Context, Suite, bulk::count_fitting, op},
};

/// Number of keys per batch in conformance case `B07`.
const KEYS: usize = 25;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("B01", "a refused batch writes nothing", all_or_nothing).await;
    suite.case("B02", "the last write of a key wins", order).await;
    suite.case("B07", "readers see all writes of a batch or none", atomic_visibility).await;
    suite.case("B08", "batches that exceed the limits are refused", limits).await;
    suite.case("B09", "a batch may be empty or contain only checks", empty).await;
}

async fn all_or_nothing(cx: &Context<'_>) -> Verdict {
    cx.needs_batches_of(3)?;
    cx.apply(&[], &[cx.write("a", "1"), cx.write("d/b", "2"), cx.write("d/c", "3")]).await?;
    equal("d/c", cx.get("d/c").await?, Some(Bytes::from("3")))?;
    equal("d/", cx.list("d/").await?, vec!["b".to_owned(), "c".to_owned()])?;
    let large = Write::Put(cx.key("e"), Bytes::from(vec![0; cx.caps.max_value_bytes + 1]));
    let result = cx.apply(&[], &[cx.write("a", "x"), Write::Delete(cx.key("d/b")), large]).await;
    refused("a batch with a value that is too large", result, ErrorKind::TooLarge)?;
    let bad = Write::Put("a//b".into(), Bytes::new());
    let result = cx.apply(&[], &[cx.write("a", "x"), bad]).await;
    refused("a batch with a bad key", result, ErrorKind::InvalidArgument)?;
    equal("a", cx.get("a").await?, Some(Bytes::from("1")))?;
    equal("d/b", cx.get("d/b").await?, Some(Bytes::from("2")))?;
    equal("e", cx.get("e").await?, None)
}

async fn order(cx: &Context<'_>) -> Verdict {
    cx.needs_batches_of(6)?;
    cx.put("gone", "v").await?;
    let gone = || Write::Delete(cx.key("gone"));
    let kept = || Write::Delete(cx.key("kept"));
    let writes = [
        cx.write("k", "1"),
        cx.write("gone", "2"),
        gone(),
        kept(),
        cx.write("kept", "4"),
        cx.write("k", "5"),
    ];
    cx.apply(&[], &writes).await?;
    equal("k", cx.get("k").await?, Some(Bytes::from("5")))?;
    equal("gone", cx.get("gone").await?, None)?;
    equal("kept", cx.get("kept").await?, Some(Bytes::from("4")))
}

async fn atomic_visibility(cx: &Context<'_>) -> Verdict {
    cx.needs_batches_of(KEYS)?;
    let mut writers: JoinSet<Verdict> = JoinSet::new();
    let rounds = cx.sized(20, 100);
    writers.spawn(fill_and_empty_set(cx.storage.clone(), cx.prefix.clone(), rounds));
    writers.spawn(raise_pair(cx.storage.clone(), cx.prefix.clone(), rounds));

    while !writers.is_empty() {
        while let Some(writer) = writers.try_join_next() {
            task_result(writer)?;
        }

        let page = cx.storage.list(op(), &cx.key("set/"), "", 0).await?;
        let seen = page.keys.len();
        ensure(seen == 0 || seen == KEYS, || format!("a listing sees {seen} of {KEYS} writes"))?;

        // `a` is read first, so `b` may be newer but not older.
        let a = cx.get("pair/a").await?;
        let b = cx.get("pair/b").await?;
        ensure(a <= b, || format!("the first key has {a:?}, and the second one still has {b:?}"))?;
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Writes all keys of the folder `set/` in one batch, and deletes them in another, in each round.
async fn fill_and_empty_set(storage: Arc<dyn Storage>, prefix: String, rounds: usize) -> Verdict {
    let name = |n: usize| format!("{prefix}set/{n:02}");
    for _ in 0..rounds {
        let put: Vec<_> = (0..KEYS).map(|n| Write::Put(name(n), Bytes::from("v"))).collect();
        storage.apply(op(), &[], &put).await?;

        let delete: Vec<_> = (0..KEYS).map(|n| Write::Delete(name(n))).collect();
        storage.apply(op(), &[], &delete).await?;
    }
    Ok(())
}

/// Writes the number of each round to both keys of the folder `pair/`, in one batch.
async fn raise_pair(storage: Arc<dyn Storage>, prefix: String, rounds: usize) -> Verdict {
    for round in 0..rounds {
        let value = Bytes::from(format!("{round:06}"));
        let put = |name: &str| Write::Put(format!("{prefix}{name}"), value.clone());
        storage.apply(op(), &[], &[put("pair/a"), put("pair/b")]).await?;
    }
    Ok(())
}

async fn limits(cx: &Context<'_>) -> Verdict {
    cx.needs_batches_of(2)?;
    const BATCH_TESTED_MAX: usize = 256 << 20;
    let ops = cx.caps.max_batch_ops;
    let bytes = cx.caps.max_batch_bytes;
    ensure(ops > 0 && bytes > 0, || "the declared batch limits are 0".into())?;

    let delete = |n: usize| Write::Delete(cx.key(&n.to_string()));
    if ops <= 1_000_000 {
        let writes: Vec<Write> = (0..=ops).map(delete).collect();
        refused("one write too many", cx.apply(&[], &writes).await, ErrorKind::TooLarge)?;
    }
    if ops <= 1_000_000 && cx.caps.checks {
        let checks: Vec<Check> = (0..=ops).map(|n| Check::Absent(cx.key(&n.to_string()))).collect();
        refused("one check too many", cx.apply(&checks, &[]).await, ErrorKind::TooLarge)?;
    }

    let value = Bytes::from(vec![7; cx.caps.max_value_bytes.min(bytes)]);
    let over = bytes / value.len().max(1) + 1;
    if bytes > BATCH_TESTED_MAX || over > ops {
        return Ok(());
    }

    let put = |n: usize| Write::Put(cx.key(&format!("large/{n}")), value.clone());
    let writes: Vec<Write> = (0..over).map(put).collect();
    refused("too many bytes", cx.apply(&[], &writes).await, ErrorKind::TooLarge)?;
    equal("the data after a refused write", cx.list("large/").await?, Vec::new())?;

    let fit = count_fitting(&writes, bytes);
    cx.apply(&[], writes.get(..fit).unwrap_or_default()).await?;
    equal("a batch within the limit", cx.list("large/").await?.len(), fit)
}

async fn empty(cx: &Context<'_>) -> Verdict {
    equal("the versions", cx.apply(&[], &[]).await?, Vec::new())?;
    cx.needs_checks()?;
    let version = cx.put("is", "1").await?;
    cx.apply(&[Check::VersionIs(cx.key("is"), version)], &[]).await?;
    let result = cx.apply(&[Check::Absent(cx.key("is"))], &[]).await;
    refused("a failed check", result, ErrorKind::Conflict)
}
