//! Kills a writing process at random times, and checks that each acknowledged batch is complete and
//! no batch is stored in part.
//!
//! The process is this test binary, which runs only [`child`]. The environment variable `CRASHES`
//! sets the number of crashes, and `CONFORMANCE_SEED` their times.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic fails the test")]

use std::{
    io::{BufRead as _, BufReader, Write as _},
    path::Path,
    process::{Command, Stdio},
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use conformance::{Random, seed};
use plugin_api::{Op, Storage, Write};
use storage_file::{FileConfig, FileStorage};

/// Environment variable with the storage folder for the crash test's child process.
const FOLDER: &str = "STORAGE_FILE_CRASH_FOLDER";
/// Number of concurrent writers in the crash test. Each has its own key prefix.
const WRITERS: u64 = 3;
/// Maximum number of entries in a storage batch.
const ENTRIES: u64 = 24;
const CRASHES: usize = 200;

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

async fn open(folder: &Path) -> FileStorage {
    FileStorage::open(FileConfig { path: folder.to_owned() }).await.unwrap()
}

fn key(writer: u64, entry: u64) -> String {
    format!("w{writer}/f{}/e{entry}", entry % 3)
}

/// Returns how many of the test's storage entries the batch with this number writes. The batch
/// deletes the rest.
fn entries(number: u64) -> u64 {
    1 + Random::new(number).next_u64() % ENTRIES
}

fn value(number: u64, entry: u64) -> Bytes {
    let mut random = Random::new(number << 8 | entry);
    let length = random.below(2_000);
    let filler: String = (0..length).map(|n| char::from(b'a' + (n % 26) as u8)).collect();
    Bytes::from(format!("{number} {filler}"))
}

fn batch(writer: u64, number: u64) -> Vec<Write> {
    let count = entries(number);
    let write = |entry| match entry < count {
        true => Write::Put(key(writer, entry), value(number, entry)),
        false => Write::Delete(key(writer, entry)),
    };
    (0..ENTRIES).map(write).collect()
}

/// Returns the number of the write batch that the storage contains for a writer of the crash test,
/// or 0 if there is none. Fails if the batch is incomplete.
async fn stored(storage: &FileStorage, writer: u64) -> u64 {
    let first = storage.get(op(), &key(writer, 0)).await.unwrap();
    let number = first.map_or(0, |first| {
        let text = String::from_utf8(first.value.to_vec()).unwrap();
        text.split(' ').next().unwrap().parse().unwrap()
    });
    let count = if number == 0 { 0 } else { entries(number) };
    for entry in 0..ENTRIES {
        let want = (entry < count).then(|| value(number, entry));
        let got = storage.get(op(), &key(writer, entry)).await.unwrap();
        let got = got.map(|stored| stored.value);
        assert!(got == want, "batch {number} of writer {writer} is incomplete at entry {entry}");
    }
    let folder = format!("w{writer}/");
    let folders = storage.list(op(), &folder, "", 0).await.unwrap().keys.len() as u64;
    assert_eq!(folders, count.min(3), "the folders of batch {number}");
    number
}

/// Child process that writes to the storage. The test below starts it and kills it.
#[test]
#[ignore = "started by the test below"]
fn child() {
    let Some(folder) = std::env::var_os(FOLDER) else {
        return;
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let storage = Arc::new(open(Path::new(&folder)).await);
        let mut writers = tokio::task::JoinSet::new();
        for writer in 0..WRITERS {
            let storage = storage.clone();
            writers.spawn(async move {
                let begun = stored(&storage, writer).await;
                for number in begun + 1.. {
                    storage.apply(op(), &[], &batch(writer, number)).await.unwrap();
                    let mut out = std::io::stdout().lock();
                    writeln!(out, "\nack {writer} {number}").unwrap();
                    out.flush().unwrap();
                }
            });
        }
        writers.join_all().await;
    });
}

/// The moment at which the crash test kills the writing child process.
#[derive(Clone, Copy)]
enum KillTime {
    /// The writing process is killed this long after its start, while it opens the store and
    /// applies the journal.
    AfterStart(Duration),
    /// The writing process is killed this long after its first acknowledged batch.
    AfterFirstBatch(Duration),
}

/// Starts a child process that writes to the storage folder, and kills it. Returns the last
/// acknowledged batch of each writer.
fn crash(folder: &Path, time: KillTime) -> Vec<u64> {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["crash::child", "--exact", "--ignored", "--nocapture"])
        .env(FOLDER, folder)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let output = BufReader::new(child.stdout.take().unwrap());
    let (acks, ack) = mpsc::channel();
    let reader = std::thread::spawn(move || {
        let mut acked = vec![0; WRITERS as usize];
        for line in output.lines().map_while(Result::ok) {
            let words: Vec<&str> = line.split(' ').collect();
            if let ["ack", writer, number] = words[..] {
                acked[writer.parse::<usize>().unwrap()] = number.parse::<u64>().unwrap();
                acks.send(()).ok();
            }
        }
        acked
    });
    match time {
        KillTime::AfterStart(delay) => std::thread::sleep(delay),
        KillTime::AfterFirstBatch(delay) => {
            ack.recv_timeout(Duration::from_secs(30)).unwrap();
            std::thread::sleep(delay);
        }
    }
    assert_eq!(child.try_wait().unwrap(), None, "the child ended by itself");
    child.kill().unwrap();
    child.wait().unwrap();
    reader.join().unwrap()
}

#[tokio::test]
async fn a_crash_loses_no_acknowledged_batch_and_leaves_none_in_part() {
    let crashes = std::env::var("CRASHES").ok().and_then(|text| text.parse().ok());
    let seed = seed();
    println!("seed {seed}");
    let mut random = Random::new(seed);
    let folder = tempfile::tempdir().unwrap();
    let mut last = vec![0; WRITERS as usize];
    for round in 0..crashes.unwrap_or(CRASHES) {
        let delay = Duration::from_micros(random.below(50_000) as u64);
        let starting = random.percent(25);
        let time =
            if starting { KillTime::AfterStart(delay) } else { KillTime::AfterFirstBatch(delay) };
        let acked = crash(folder.path(), time);
        let storage = open(folder.path()).await;
        for writer in 0..WRITERS {
            let (number, before) = (stored(&storage, writer).await, last[writer as usize]);
            let acked = acked[writer as usize].max(before);
            // One more batch may be committed but not yet acknowledged.
            let right = number == acked || number == acked + 1;
            assert!(right, "round {round}: {number} is stored, {acked} was acknowledged");
            last[writer as usize] = number;
        }
        if random.percent(30) {
            storage.close().await.unwrap();
        }
    }
    println!("batches written: {last:?}");
}
