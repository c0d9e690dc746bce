//! Conformance cases `D01` to `D03`: acknowledged writes survive the end of a storage instance
//! and of its process.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use bytes::Bytes;
use plugin_api::{Storage, Write};

use crate::{
    case::{Verdict, ensure, equal},
    storage::{Setup, Suite, model::workload::Workload, op, read, walk},
};

/// Number of writes per batch in conformance case `D02`.
const BATCH: usize = 30;

/// Runs the cases, and reports whether `D01` has passed without a kill of a process.
pub(super) async fn run(suite: &mut Suite<'_>) -> bool {
    let lacks_kill = AtomicBool::new(false);
    let ended = async |setup: &Setup<'_>, storage: Arc<dyn Storage>| -> Verdict {
        let storage = dropped(setup, storage).await?;
        let was_killed = killed(setup, storage).await?;
        lacks_kill.store(!was_killed, SeqCst);
        Ok(())
    };
    suite.case_with_instances("D01", "acknowledged writes survive a dropped instance", ended).await;
    suite
        .case_with_instances("D02", "acknowledged batches survive a dropped instance", batches)
        .await;
    suite
        .case_with_instances("D03", "a closed storage can be opened again with all data", closed)
        .await;
    lacks_kill.load(SeqCst)
}

async fn dropped(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict<Arc<dyn Storage>> {
    let mut storage = setup.reopen(storage).await?;
    for round in 0..10 {
        let value = Bytes::from(format!("round {round}"));
        storage.put(op(), &setup.key("k"), value.clone()).await?;
        storage.put(op(), &setup.key(&format!("old/{round}")), value.clone()).await?;
        if round > 0 {
            storage.delete(op(), &setup.key(&format!("old/{}", round - 1))).await?;
        }
        storage = setup.reopen(storage).await?;
        equal("k", read(&storage, &setup.key("k")).await?, Some(value))?;
        let names = walk(&*storage, &setup.key("old/"), 0).await?;
        equal("old/", names, vec![round.to_string()])?;
    }
    Ok(storage)
}

/// Checks the writes of killed processes. Returns `false` if the factory cannot kill one.
async fn killed(setup: &Setup<'_>, mut storage: Arc<dyn Storage>) -> Verdict<bool> {
    let keys = ["k", "new"].map(|name| setup.key(name));

    // Puts and deletions each get a process, because one kind could flush the buffer of the other.
    for (kind, value) in [("put", Some(Bytes::from("last"))), ("deletion", None)] {
        let writes = keys.clone().map(|key| match &value {
            Some(value) => Write::Put(key, value.clone()),
            None => Write::Delete(key),
        });
        let Some(opened) = setup.factory.write_and_kill(storage, &writes).await? else {
            return Ok(false);
        };
        storage = opened;

        for key in &keys {
            let found = read(&storage, key).await?;
            ensure(found == value, || {
                format!(
                    "an acknowledged {kind} is lost after a kill of the process; flush and sync \
                     each write before apply returns"
                )
            })?;
        }
        let older = walk(&*storage, &setup.key("old/"), 0).await?;
        equal("the number of older keys after a kill of the process", older.len(), 1)?;
    }

    // A counter that begins again with each process repeats its versions in the second one.
    let mut workload = Workload::new(setup);
    for _ in 0..setup.pick(0, 2) {
        let Some(opened) = setup.factory.write_and_kill(storage, &workload.delegate()).await?
        else {
            return Ok(false);
        };
        storage = opened;
        workload.compare(&*storage, "after a kill of the process").await?;
    }
    Ok(true)
}

async fn batches(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    setup.needs_batches_of(BATCH)?;
    let mut storage = setup.reopen(storage).await?;
    for round in 0..10 {
        let value = Bytes::from(vec![b'x'; 100 * round]);
        let name = |n: usize| setup.key(&format!("{}/{n}", n % 3));
        let writes: Vec<Write> = (0..BATCH).map(|n| Write::Put(name(n), value.clone())).collect();
        storage.apply(op(), &[], &writes).await?;
        storage = setup.reopen(storage).await?;
        for n in 0..BATCH {
            let whole = read(&storage, &name(n)).await?.as_ref() == Some(&value);
            ensure(whole, || format!("key {n} of batch {round} does not have the written value"))?;
        }
    }
    Ok(())
}

async fn closed(setup: &Setup<'_>, storage: Arc<dyn Storage>) -> Verdict {
    let mut storage = setup.reopen(storage).await?;
    let mut workload = Workload::new(setup);

    for round in 0..setup.sized(1, 3) {
        workload.write(&*storage).await?;

        // The second round drops its instance, like the other cases of this group.
        if round != 1 {
            storage.close().await?;
        }
        storage = setup.reopen(storage).await?;
        workload.compare(&*storage, "after reopening").await?;
    }
    Ok(())
}
