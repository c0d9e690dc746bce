//! Measures the speed of the state machine:
//! `cargo test --release -p storage-raft --lib -- --ignored --nocapture speed`

use std::{
    os::unix::fs::MetadataExt,
    time::{Duration, Instant},
};

use bytes::Bytes;
use conformance::Random;
use futures_util::stream;
use openraft::storage::RaftStateMachine;
use plugin_api::Write;

use super::{State, entry};
use crate::{command::Change, machine::StateMachine};

/// Number of entries in the Raft state database of the speed test.
const ENTRIES: usize = 200_000;
const VALUE_BYTES: usize = 1_200;
/// Number of Raft log entries that are applied at once.
const GROUP: usize = 10;

fn key(n: usize) -> String {
    format!("logical/{:04x}/{n:08}", n.wrapping_mul(40_503) & 0xffff)
}

struct Writer {
    machine: StateMachine,
    index: u64,
}

impl Writer {
    /// Writes each key to the Raft state machine, in groups that begin `interval` apart. Prints the
    /// measured times.
    async fn write(&mut self, what: &str, interval: Duration, keys: impl Iterator<Item = usize>) {
        let keys: Vec<usize> = keys.collect();
        let (start, mut times) = (Instant::now(), Vec::new());
        for (n, keys) in keys.chunks(GROUP).enumerate() {
            let change = |key_number: &usize| {
                self.index += 1;
                let value = Bytes::from(vec![self.index as u8; VALUE_BYTES]);
                let writes = vec![Write::Put(key(*key_number), value)];
                Ok((entry(self.index, Change::Apply { checks: Vec::new(), writes }), None))
            };
            let group: Vec<_> = keys.iter().map(change).collect();
            let wait = (start + interval * n as u32).saturating_duration_since(Instant::now());
            if !wait.is_zero() {
                tokio::time::sleep(wait).await;
            }
            let begin = Instant::now();
            self.machine.apply(stream::iter(group)).await.unwrap();
            times.push(begin.elapsed());
        }
        let sum: Duration = times.iter().sum();
        times.sort();
        println!(
            "{what}: {:?} per entry, {:?} in total; groups: p99 {:?}, longest {:?}",
            sum / keys.len() as u32,
            start.elapsed(),
            times[times.len() * 99 / 100],
            times[times.len() - 1]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark"]
async fn speed() {
    let folder = tempfile::tempdir().unwrap();
    let state = State::open(folder.path()).unwrap();
    let mut writer = Writer { machine: StateMachine::new(state.clone()), index: 0 };
    let mut random = Random::new(1);
    let file = || std::fs::metadata(folder.path().join("state.redb")).unwrap();

    writer.write("new entries", Duration::ZERO, 0..ENTRIES).await;
    for _ in 0..3 {
        let keys = (0..100_000).map(|_| random.below(ENTRIES));
        writer.write("changes", Duration::ZERO, keys).await;
        println!("  {} MiB on disk", file().blocks() >> 11);
    }
    let keys = (0..100_000).map(|_| random.below(ENTRIES));
    writer.write("10,000 changes per second", Duration::from_millis(1), keys).await;

    for (what, keys) in [("all", ENTRIES), ("1,000", 1_000)] {
        let start = Instant::now();
        for _ in 0..100_000 {
            state.get(&key(random.below(keys))).unwrap().unwrap();
        }
        println!("get of {what} keys: {:?}", start.elapsed() / 100_000);
    }

    let other = tempfile::tempdir().unwrap();
    let follower = State::open(other.path()).unwrap();
    let start = Instant::now();
    let mut messages = state.checkpoint().unwrap().messages();
    println!("checkpoint: {:?}", start.elapsed());
    let received = follower.receive(&mut messages).await.unwrap();
    println!("snapshot received after {:?}", start.elapsed());
    follower.install(received).unwrap();
    println!("snapshot installed after {:?}", start.elapsed());
    drop(follower);
    let start = Instant::now();
    State::open(other.path()).unwrap();
    println!("open: {:?}", start.elapsed());
}
