//! Measures the latencies of a provider.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use hdrhistogram::Histogram;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, Seal, Secret, Storage};

use crate::{
    log, runtime,
    subject::{Subject, Target},
};

/// Time limit for one provider call in a benchmark.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Prefix of all storage keys that the benchmark writes.
const PREFIX: &str = "bench/";
/// Significant decimal digits of a recorded latency.
const LATENCY_DIGITS: u8 = 3;

/// Latencies of a benchmark's provider calls of one kind.
#[derive(Debug)]
pub struct CallTimes {
    /// Name of the benchmarked provider call, such as `put`.
    pub call: &'static str,
    /// Latencies of the provider's calls.
    pub times: Latencies,
    /// Latencies of the same calls to the in-memory storage; `None` for locks and seals.
    pub inmem_times: Option<Latencies>,
}

/// Histogram of the call latencies that a benchmark has recorded.
#[derive(Debug)]
pub struct Latencies(Histogram<u64>);

/// The amount of work in a benchmark.
#[derive(Clone, Copy)]
struct Load {
    /// Number of calls of each kind.
    count: usize,
    /// Size of each value that a storage benchmark writes, in bytes.
    size: usize,
}

/// The latencies of one kind of call.
struct Measured {
    call: &'static str,
    times: Latencies,
}

impl Latencies {
    /// Returns the number of calls whose latency was recorded.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the latency that this fraction of the calls does not exceed.
    pub fn quantile(&self, fraction: f64) -> Duration {
        Duration::from_nanos(self.0.value_at_quantile(fraction))
    }

    #[expect(clippy::expect_used, reason = "only more than five digits are refused")]
    fn new() -> Self {
        Self(Histogram::new(LATENCY_DIGITS).expect("a valid number of digits"))
    }

    /// Waits for the result of a call and records its latency.
    async fn measure<T>(&mut self, call: impl Future<Output = Result<T>>) -> Result<T> {
        let start = Instant::now();
        let value = call.await?;
        let nanoseconds = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        // Cannot fail: the histogram grows with its values.
        let _ = self.0.record(nanoseconds);
        Ok(value)
    }
}

/// Makes `count` calls of each kind, one after the other, with values of `size` bytes.
///
/// Keys are written below `bench/`, and removed at the end.
pub fn bench(target: &Target, count: usize, size: usize) -> crate::Result<Vec<CallTimes>> {
    log::print_plugin_log();
    runtime::block_on(async {
        let subject = Subject::load(target)?;
        measure_provider(&subject, Load { count, size }).await.map_err(|error| {
            crate::Error::new(format!("{}: {error} ({:?})", subject.about.name, error.kind))
        })
    })
}

/// Measures each contract that the provider implements: storage, HA lock and seal.
async fn measure_provider(subject: &Subject, load: Load) -> Result<Vec<CallTimes>> {
    let opened = subject.open(&[]).await?;

    let mut all = Vec::new();
    if let Some(storage) = opened.storage {
        let inmem: Arc<dyn Storage> = Arc::new(storage::Inmem::new());
        let inmem = measure_storage(&inmem, load).await?;
        let calls = measure_storage(&storage, load).await?;
        for (Measured { call, times }, inmem) in calls.into_iter().zip(inmem) {
            all.push(CallTimes { call, times, inmem_times: Some(inmem.times) });
        }
        storage.close().await?;
    }

    if let Some(lock) = opened.ha_lock {
        all.extend(measure_lock(&lock, load).await?.map(without_comparison));
    }
    if let Some(seal) = opened.seal {
        all.extend(measure_seal(&seal, load).await?.map(without_comparison));
    }
    Ok(all)
}

async fn measure_storage(storage: &Arc<dyn Storage>, load: Load) -> Result<[Measured; 4]> {
    // The keys are spread over 10 folders.
    let key = |n: usize| format!("{PREFIX}{}/{n}", n % 10);
    let value = Bytes::from(vec![b'x'; load.size.min(storage.capabilities().max_value_bytes)]);
    let [mut put, mut get, mut list, mut delete] = std::array::from_fn(|_| Latencies::new());

    for n in 0..load.count {
        put.measure(storage.put(op(), &key(n), value.clone())).await?;
    }
    for n in 0..load.count {
        get.measure(storage.get(op(), &key(n))).await?;
    }
    for n in 0..load.count.div_ceil(10) {
        let folder = format!("{PREFIX}{}/", n % 10);
        list.measure(storage.list(op(), &folder, "", 100)).await?;
    }
    for n in 0..load.count {
        delete.measure(storage.delete(op(), &key(n))).await?;
    }

    Ok([
        Measured { call: "put", times: put },
        Measured { call: "get", times: get },
        Measured { call: "list", times: list },
        Measured { call: "delete", times: delete },
    ])
}

async fn measure_lock(lock: &Arc<dyn HaLock>, load: Load) -> Result<[Measured; 3]> {
    let ttl = Duration::from_secs(30);
    let [mut acquire, mut renew, mut release] = std::array::from_fn(|_| Latencies::new());
    let key = "bench/lock";
    let owner = "bench";

    for _ in 0..load.count {
        if acquire.measure(lock.acquire(op(), key, owner, ttl)).await?.is_none() {
            let message = format!("another owner holds the lock {key}");
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        renew.measure(lock.renew(op(), key, owner, ttl)).await?;
        release.measure(lock.release(op(), key, owner)).await?;
    }

    Ok([
        Measured { call: "acquire", times: acquire },
        Measured { call: "renew", times: renew },
        Measured { call: "release", times: release },
    ])
}

async fn measure_seal(seal: &Arc<dyn Seal>, load: Load) -> Result<[Measured; 2]> {
    let secret = Secret::new(vec![7; 32]);
    let [mut wrap, mut unwrap] = std::array::from_fn(|_| Latencies::new());
    for _ in 0..load.count {
        let blob = wrap.measure(seal.wrap(op(), &secret, b"bench")).await?;
        unwrap.measure(seal.unwrap(op(), &blob, b"bench")).await?;
    }
    Ok([Measured { call: "wrap", times: wrap }, Measured { call: "unwrap", times: unwrap }])
}

fn without_comparison(Measured { call, times }: Measured) -> CallTimes {
    CallTimes { call, times, inmem_times: None }
}

/// Returns the deadline for one call.
fn op() -> Op {
    Op::within(CALL_TIMEOUT)
}
