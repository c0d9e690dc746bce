//! Storage conformance cases `V`: versions of values. The server compares them to detect that
//! another node has written.

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use plugin_api::{Storage, Version, Write};

use crate::{
    case::{Verdict, ensure, equal, fail},
    storage::{Context, Setup, Suite, op},
};

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("V01", "apply returns the versions that get returns", returned).await;
    suite.case("V02", "writes of other keys do not change a version", stable).await;
    suite
        .case_with_instances("V03", "two values of a key never have the same version", unique)
        .await;
}

impl Context<'_> {
    /// Fails the conformance case if a key does not have this version.
    async fn has_version(&self, name: &str, version: Version) -> Verdict {
        let found = self.entry(name).await?.map(|entry| entry.version);
        equal(&format!("the version of {name}"), found, Some(version))?;
        ensure(version != Version::NONE, || format!("the version of {name} is empty"))
    }
}

async fn returned(cx: &Context<'_>) -> Verdict {
    // A service may skip a write that changes nothing.
    for value in ["1", "1", "2", "", "1"] {
        let version = cx.put("k", value).await?;
        cx.has_version("k", version).await?;
    }

    for what in ["a deletion", "the deletion of a missing key"] {
        let versions = cx.apply(&[], &[Write::Delete(cx.key("k"))]).await?;
        equal(what, versions, vec![Version::NONE])?;
    }

    if cx.caps.max_batch_ops < 4 {
        return Ok(());
    }
    let writes =
        [cx.write("a", "1"), cx.write("b", "2"), Write::Delete(cx.key("k")), cx.write("a", "3")];
    match cx.apply(&[], &writes).await?.as_slice() {
        [_, b, deleted, a] => {
            cx.has_version("a", *a).await?;
            cx.has_version("b", *b).await?;
            equal("a deletion in a batch", *deleted, Version::NONE)
        }
        others => fail(format!("a batch with 4 writes returned {} versions", others.len())),
    }
}

async fn stable(cx: &Context<'_>) -> Verdict {
    let second = cx.factory.second().await?;
    let version = cx.put("k", "v").await?;
    for name in ["k/child", "other", "k/child", "l"] {
        cx.put(name, "v").await?;
        cx.has_version("k", version).await?;
        if let Some(second) = &second {
            let found = second.get(op(), &cx.key("k")).await?.map(|entry| entry.version);
            equal("the version, read by another instance", found, Some(version))?;
        }
    }
    Ok(())
}

async fn unique(setup: &Setup<'_>, mut storage: Arc<dyn Storage>) -> Verdict {
    similar_values(setup, &storage).await?;
    let mut seen = HashMap::new();
    write_values(setup, &storage, setup.sized(60, 1_100), &mut seen).await?;

    // A counter that begins again with each instance repeats itself only in the second new instance.
    for _ in 0..2 {
        if let Some(second) = setup.factory.second().await? {
            write_values(setup, &second, setup.sized(6, 60), &mut seen).await?;
        }
    }
    for _ in 0..2 {
        let Some(reopened) = setup.factory.reopen(storage).await? else { break };
        storage = reopened;
        write_values(setup, &storage, setup.sized(30, 300), &mut seen).await?;
    }
    Ok(())
}

/// Fails if the version depends only on a part of a large value.
async fn similar_values(setup: &Setup<'_>, storage: &Arc<dyn Storage>) -> Verdict {
    let key = setup.key("large");
    let size = setup.caps.max_value_bytes.min(setup.pick(70_000, 4 << 20));
    let first = storage.put(op(), &key, Bytes::from(vec![0; size])).await?;

    for position in [0, size / 2, size.saturating_sub(1)] {
        let value: Bytes = (0..size).map(|at| u8::from(at == position)).collect();
        let version = storage.put(op(), &key, value).await?;
        ensure(version != first, || {
            format!("two values that differ in byte {position} both have {version:?}")
        })?;
    }
    Ok(storage.delete(op(), &key).await?)
}

/// Writes `count` new values to one storage key, and deletes the key after every third write. Fails
/// if a value gets the version of an earlier value.
pub(super) async fn write_values(
    setup: &Setup<'_>,
    storage: &Arc<dyn Storage>,
    count: usize,
    seen: &mut HashMap<Version, usize>,
) -> Verdict {
    let key = setup.key("k");
    for value in seen.len()..seen.len() + count {
        let version = storage.put(op(), &key, Bytes::from(value.to_string())).await?;
        if let Some(earlier) = seen.insert(version, value) {
            return fail(format!("the values {earlier} and {value} both have {version:?}"));
        }
        if value % 3 == 2 {
            storage.delete(op(), &key).await?;
        }
    }
    Ok(())
}
