//! Conformance cases `D04` and `D05`: acknowledged writes survive the end of the storage's service.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{Op, Storage, Write};
use tokio::{sync::watch, time::sleep};

use crate::{
    case::{Verdict, ensure, equal, task_result},
    environment::Outage,
    recovery::until_stable,
    storage::{Context, Suite, model::workload::Workload, op, read, versions::write_values},
};

/// Number of values that one key gets before the first outage, and after each. The last one is deleted.
const VALUES: usize = 21;
/// Timeout of a call while the service may be down.
const SHORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of batches that are acknowledged before the outage begins.
const HEAD_START: usize = 5;
/// Growth of the writer's pause with each batch. It limits the data if the outage begins late.
const PAUSE_GROWTH: Duration = Duration::from_micros(100);
/// Pause between the reads during an outage.
const READ_PAUSE: Duration = Duration::from_millis(20);

pub(super) async fn run(suite: &mut Suite<'_>) {
    let restart = async |cx: &Context<'_>| survives(cx, Outage::Restart).await;
    suite.case("D04", "acknowledged writes survive a restart of the service", restart).await;
    let crash = async |cx: &Context<'_>| survives(cx, Outage::Crash).await;
    suite.case("D05", "acknowledged writes survive a crash of the service", crash).await;
}

async fn survives(cx: &Context<'_>, outage: Outage) -> Verdict {
    let mut workload = Workload::new(cx);
    let mut versions = HashMap::new();

    // A counter that begins again with the service repeats itself only after the second outage.
    for round in 0..cx.pick(1, 2) {
        workload.write(&*cx.storage).await?;

        // The first outage follows the deletion of the newest version, which a storage that continues
        // with its highest stored version then repeats. The second one follows large writes.
        if round == 0 {
            write_values(cx, &cx.storage, VALUES, &mut versions).await?;
        }
        outage.cause(cx.factory.environment()).await?;
        until_stable(async || cx.get("probe").await).await?;

        workload.compare(&*cx.storage, &format!("after the {outage}")).await?;
        equal(&format!("a key that was deleted before the {outage}"), cx.get("k").await?, None)?;
        write_values(cx, &cx.storage, VALUES, &mut versions).await?;
    }

    if !cx.is_quick() {
        during_reads(cx, outage).await?;
    }
    during_writes(cx, outage).await?;
    workload.compare(&*cx.storage, &format!("after the {outage} during writes")).await
}

/// A service that stops or starts has responses of its own, such as "still loading". A read may fail
/// then, but it must not take them for missing data.
async fn during_reads(cx: &Context<'_>, outage: Outage) -> Verdict {
    let folder = cx.key("read/");
    cx.storage.put(op(), &format!("{folder}k"), Bytes::from("v")).await?;

    let is_over = Arc::new(AtomicBool::new(false));
    let reader = tokio::spawn(watch_key(cx.storage.clone(), folder, is_over.clone()));
    let recovered = async {
        outage.cause(cx.factory.environment()).await?;
        until_stable(async || cx.get("probe").await).await
    };
    let recovered = recovered.await;

    is_over.store(true, SeqCst);
    task_result(reader.await).and(recovered)
}

/// Reads and lists the key `k` of a folder until the outage is over. Fails if a call misses it.
async fn watch_key(storage: Arc<dyn Storage>, folder: String, is_over: Arc<AtomicBool>) -> Verdict {
    let key = format!("{folder}k");
    while !is_over.load(SeqCst) {
        let op = Op::within(SHORT_TIMEOUT);
        let (entry, page) = tokio::join!(storage.get(op, &key), storage.list(op, &folder, "", 0));

        if let Ok(entry) = entry {
            let value = entry.map(|entry| entry.value);
            equal("a read while the service stops or starts", value, Some(Bytes::from("v")))?;
        }
        if let Ok(page) = page {
            equal("a listing while the service stops or starts", page.keys, vec!["k".to_owned()])?;
        }
        sleep(READ_PAUSE).await;
    }
    Ok(())
}

async fn during_writes(cx: &Context<'_>, outage: Outage) -> Verdict {
    let names = ["a", "b"].into_iter().take(cx.caps.max_batch_ops);
    let batches = Batches { prefix: cx.key("batch/"), names: names.collect() };

    let is_over = Arc::new(AtomicBool::new(false));
    let (sender, mut count) = watch::channel(0);
    let writer = tokio::spawn(write(cx.storage.clone(), batches.clone(), sender, is_over.clone()));
    if count.wait_for(|count| *count >= HEAD_START).await.is_err() {
        return task_result(writer.await);
    }

    let caused = outage.cause(cx.factory.environment()).await;
    is_over.store(true, SeqCst);
    // The outage makes a write fail.
    let _ = writer.await;
    let acknowledged = *count.borrow();
    caused?;
    until_stable(async || cx.get("probe").await).await?;

    // The batch after the acknowledged ones may take effect between two reads, or never.
    for number in 0..=acknowledged {
        let writes = batches.writes(number);
        let mut stored = count_stored(cx, &writes).await?;
        if number == acknowledged && stored != 0 {
            stored = count_stored(cx, &writes).await?;
        }
        ensure(stored == writes.len() || (stored == 0 && number == acknowledged), || {
            format!(
                "{acknowledged} batches were acknowledged; after the {outage}, batch {number} has \
                 {stored} of {} writes",
                writes.len()
            )
        })?;
    }
    Ok(())
}

async fn count_stored(cx: &Context<'_>, writes: &[Write]) -> Verdict<usize> {
    let mut stored = 0;
    for write in writes {
        stored += usize::from(read(&cx.storage, write.key()).await?.is_some());
    }
    Ok(stored)
}

/// The numbered batches that a case writes until the service ends.
#[derive(Clone)]
struct Batches {
    prefix: String,
    names: Vec<&'static str>,
}

impl Batches {
    fn writes(&self, number: usize) -> Vec<Write> {
        let key = |name| format!("{}{number}-{name}", self.prefix);
        self.names.iter().map(|name| Write::Put(key(name), Bytes::from("v"))).collect()
    }
}

/// Writes batches until one fails or the outage is over, and counts the acknowledged ones.
async fn write(
    storage: Arc<dyn Storage>,
    batches: Batches,
    acknowledged: watch::Sender<usize>,
    is_over: Arc<AtomicBool>,
) -> Verdict {
    let mut number = 0;
    let mut pause = Duration::ZERO;
    while !is_over.load(SeqCst) {
        storage.apply(Op::within(SHORT_TIMEOUT), &[], &batches.writes(number)).await?;
        number += 1;
        acknowledged.send_replace(number);
        pause += PAUSE_GROWTH;
        sleep(pause).await;
    }
    Ok(())
}
