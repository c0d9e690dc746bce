//! The part of `C01` in which clients read one key without a pause, while others replace its value
//! with large and small ones. The short histories of `C01` rarely read in the middle of a write.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use bytes::Bytes;
use plugin_api::{Result, Storage, Version};
use tokio::task::{JoinSet, yield_now};

use crate::{
    case::{Verdict, ensure, equal, fail, join_all},
    storage::{
        Context, op,
        sizes::{Values, described},
    },
};

/// Name of the key in its folder.
const NAME: &str = "k";

/// The state that all clients of one round share.
struct Round {
    folder: String,
    /// All values that the key ever has.
    values: Vec<Bytes>,
    is_over: AtomicBool,
}

pub(super) async fn run(
    cx: &Context<'_>,
    instances: &[Arc<dyn Storage>; 2],
    values: &Values,
) -> Verdict {
    let lengths = [values.max, values.max, values.half(), values.max, 8].into_iter().cycle();
    let lengths = lengths.take(cx.sized(3, 25)).enumerate();
    let written: Vec<Bytes> = lengths.map(|(n, length)| values.numbered(n, length)).collect();

    // Two writers can mix their chunks for good.
    for writer_count in 1..=cx.pick(1, 2) {
        let folder = cx.key(&format!("replaced-{writer_count}/"));
        let round = Arc::new(Round { folder, values: written.clone(), is_over: false.into() });
        cx.storage.put(op(), &round.key(), written.first().cloned().unwrap_or_default()).await?;

        let mut readers = JoinSet::new();
        for storage in instances.iter().cycle().take(cx.pick(1, 3)) {
            readers.spawn(round.clone().read_until_over(storage.clone()));
        }
        let mut writers = JoinSet::new();
        for (number, storage) in instances.iter().take(writer_count).enumerate() {
            writers.spawn(round.clone().write(storage.clone(), number, writer_count));
        }

        let wrote = join_all(writers).await;
        round.is_over.store(true, SeqCst);
        join_all(readers).await.and(wrote)?;
    }
    Ok(())
}

/// Returns `None` for a retryable error, with which a storage may refuse one of two concurrent calls.
fn unless_refused<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.retryable => Ok(None),
        result => result.map(Some),
    }
}

impl Round {
    fn key(&self) -> String {
        format!("{}{NAME}", self.folder)
    }

    /// Writes the share of the values that belongs to the writer with this number.
    async fn write(
        self: Arc<Self>,
        storage: Arc<dyn Storage>,
        number: usize,
        writer_count: usize,
    ) -> Verdict {
        for value in self.values.iter().skip(1 + number).step_by(writer_count) {
            let result = storage.put(op(), &self.key(), value.clone()).await;
            if writer_count == 1 {
                result?;
            } else {
                unless_refused(result)?;
            }
            yield_now().await;
        }
        Ok(())
    }

    /// Reads and lists the key. The last read follows the last write.
    async fn read_until_over(self: Arc<Self>, storage: Arc<dyn Storage>) -> Verdict {
        let mut numbers: HashMap<Version, usize> = HashMap::new();
        loop {
            let is_last = self.is_over.load(SeqCst);
            let result = storage.get(op(), &self.key()).await;
            let result = if is_last { result.map(Some) } else { unless_refused(result) };

            if let Some(entry) = result? {
                let value = entry.as_ref().map(|entry| &entry.value);
                let number = self.values.iter().position(|written| Some(written) == value);
                let (Some(number), Some(entry)) = (number, &entry) else {
                    return fail(format!(
                        "a read got {}, which no client has written; replace a value at one instant",
                        described(value)
                    ));
                };
                let first = *numbers.entry(entry.version).or_insert(number);
                ensure(first == number, || format!("two values both have {:?}", entry.version))?;
            }

            if let Some(page) = unless_refused(storage.list(op(), &self.folder, "", 0).await)? {
                equal("the listing while a value is replaced", page.keys, vec![NAME.to_owned()])?;
            }
            if is_last {
                return Ok(());
            }
            yield_now().await;
        }
    }
}
