//! Tests of the waiting times, with records in memory.

use std::sync::Arc;

use super::*;

const SHORT: Duration = Duration::from_millis(50);
const LONG: Duration = Duration::from_millis(600);

/// One record, with the numbers of writes and of reads so far.
#[derive(Clone, Default)]
struct Memory(Arc<Mutex<(Option<Record>, u64, u64)>>);

#[async_trait]
impl Records for Memory {
    async fn read(&self, _: Op, _: &str) -> Result<Option<Record>> {
        let (record, _, reads) = &mut *self.0.lock();
        *reads += 1;
        Ok(record.clone())
    }

    async fn write(
        &self,
        _: Op,
        _: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>> {
        let (record, writes, _) = &mut *self.0.lock();
        let is_unchanged = record.as_ref().map(|it| it.version.as_str()) == previous;
        if is_unchanged {
            *writes += 1;
            *record = Some(Record { owner: owner.to_owned(), ttl, version: writes.to_string() });
        }
        Ok(is_unchanged.then(|| writes.to_string()))
    }

    async fn delete(&self, _: Op, _: &str, version: &str) -> Result<bool> {
        Ok(self.0.lock().0.take_if(|record| record.version == version).is_some())
    }
}

fn two_nodes() -> (RecordLock<Memory>, RecordLock<Memory>) {
    let records = Memory::default();
    (RecordLock::new(records.clone()), RecordLock::new(records))
}

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

/// Reports whether the owner `two` gets the lock without waiting.
async fn acquires_at_once(lock: &RecordLock<Memory>) -> bool {
    lock.acquire(Op::within(DEADLINE_MARGIN), "k", "two", SHORT).await.unwrap().is_some()
}

#[tokio::test]
async fn the_time_to_live_of_the_owner_counts() {
    let (one, two) = two_nodes();
    let start = Instant::now();
    assert_eq!(one.acquire(op(), "k", "one", LONG).await.unwrap(), Some(LONG));
    assert_eq!(two.acquire(op(), "k", "two", SHORT).await.unwrap(), Some(SHORT));
    assert!(start.elapsed() >= LONG);
    assert_eq!(one.renew(op(), "k", "one", LONG).await.unwrap(), None);
    // The next owner does not wait for its own time to live, which exceeds the deadline.
    let hour = Duration::from_hours(1);
    assert_eq!(one.acquire(op(), "k", "three", hour).await.unwrap(), Some(hour));
}

#[tokio::test]
async fn the_wait_continues_across_calls_and_restarts_after_a_renewal() {
    let (one, two) = two_nodes();
    one.acquire(op(), "k", "one", LONG).await.unwrap().unwrap();
    assert!(!acquires_at_once(&two).await);
    sleep(LONG).await;
    one.renew(op(), "k", "one", LONG).await.unwrap().unwrap();
    assert!(!acquires_at_once(&two).await);
    sleep(LONG).await;
    assert!(acquires_at_once(&two).await);
}

#[tokio::test]
async fn a_renewal_only_writes_and_shortens_the_record_after_the_granted_time() {
    let (one, _) = two_nodes();
    one.acquire(op(), "k", "one", LONG).await.unwrap().unwrap();
    sleep(LONG).await;
    assert_eq!(one.renew(op(), "k", "one", SHORT).await.unwrap(), Some(SHORT));

    let (record, writes, reads) = one.records.0.lock().clone();
    assert_eq!((record.unwrap().ttl, writes, reads), (SHORT, 2, 1));
}
