//! Storages whose bugs need large values, many keys or time, as a layer on a correct client.
//!
//! A deciding run must find each bug with any seed, so these tests do not repeat a run.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use conformance::{Case, CaseOutcome, Class, Network, Options, Report, storage};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use tokio::time::sleep;

use crate::{
    assert_conforms,
    client::Client,
    options,
    remote::RemoteFactory,
    service::{PASSWORD, Service},
    store::{CAPABILITIES, Store, StoreFault},
};

/// Size of a chunk in bytes. A larger value takes another path through a faulty storage.
const CHUNK: usize = 20_000;
/// Time after which a faulty storage sends a write again.
const RESEND_PAUSE: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Flaw {
    /// Large values are in a second table, which reads prefer and small puts leave unchanged.
    KeepsLargeValue,
    /// A shorter value leaves the last chunks of the old one.
    KeepsOldChunks,
    /// The chunks of a value replace the old ones one after the other.
    WritesChunksInPlace,
    /// A refused write has already replaced the chunks.
    WritesChunksBeforeChecks,
    /// A failed write of a large value counts as a success.
    IgnoresFailedChunks,
    /// A failed read of a further chunk counts as the end of the value.
    EndsValueAtError,
    /// The deletion of the last key of a folder removes the folder with a second command.
    PrunesFolders,
    /// The answer to a read that has timed out becomes the answer to the next read.
    KeepsLateAnswers,
    /// The storage has batches and checks, and sends a failed write again in the background.
    ResendsFailedWrites,
    /// A call whose connection broke sends its write again, if its deadline allows that.
    ResendsDuringCall,
    /// The storage sends each deletion a second time, although the first one has succeeded.
    ResendsDeletions,
}

struct Flawed {
    client: Arc<Client>,
    flaw: Flaw,
    /// The key of a read that has timed out.
    unanswered: Mutex<Option<String>>,
}

impl Flawed {
    /// Returns what a put stores in place of its value.
    async fn stored(&self, op: Op, key: &str, new: &Bytes) -> Result<Bytes> {
        let old = self.client.get(op, key).await?.map(|entry| entry.value).unwrap_or_default();
        let rest = |start: usize| old.get(start..).unwrap_or_default();

        Ok(match self.flaw {
            Flaw::KeepsLargeValue if new.len() <= CHUNK && old.len() > CHUNK => old.clone(),
            Flaw::KeepsOldChunks if new.len() > CHUNK => {
                [&new[..], rest(new.len().next_multiple_of(CHUNK))].concat().into()
            }
            Flaw::WritesChunksInPlace if new.len() > CHUNK => {
                self.client.put(op, key, [&new[..CHUNK], rest(CHUNK)].concat().into()).await?;
                new.clone()
            }
            _ => new.clone(),
        })
    }

    /// Deletes a key, and then its whole folder if that was empty.
    async fn prune(&self, op: Op, key: &str) -> Result<Vec<Version>> {
        let folder = &key[..=key.rfind('/').unwrap()];
        self.client.delete(op, key).await?;

        if self.client.list(op, folder, "", 1).await?.keys.is_empty() {
            for name in self.client.list(op, folder, "", 0).await?.keys {
                self.client.delete(op, &format!("{folder}{name}")).await?;
            }
        }
        Ok(vec![Version::NONE])
    }

    fn send_later(&self, checks: &[Check], writes: &[Write]) {
        let (client, checks, writes) = (self.client.clone(), checks.to_vec(), writes.to_vec());
        tokio::spawn(async move {
            sleep(RESEND_PAUSE).await;
            client.apply(Op::within(RESEND_PAUSE), &checks, &writes).await
        });
    }
}

#[async_trait]
impl Storage for Flawed {
    fn capabilities(&self) -> Capabilities {
        self.client.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let unanswered = self.unanswered.lock().take();
        let result = self.client.get(op, unanswered.as_deref().unwrap_or(key)).await;

        match (self.flaw, result) {
            (Flaw::KeepsLateAnswers, Err(error)) if error.kind == ErrorKind::Timeout => {
                *self.unanswered.lock() = Some(key.to_owned());
                Err(error)
            }
            (Flaw::EndsValueAtError, Ok(Some(first))) if first.value.len() > CHUNK => {
                let start = Entry { value: first.value.slice(..CHUNK), ..first };
                Ok(self.client.get(op, key).await.unwrap_or(Some(start)))
            }
            (_, result) => result,
        }
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.client.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        match (self.flaw, writes) {
            (
                Flaw::KeepsLargeValue | Flaw::KeepsOldChunks | Flaw::WritesChunksInPlace,
                [Write::Put(key, value)],
            ) if checks.is_empty() => {
                let stored = self.stored(op, key, value).await?;
                return Ok(vec![self.client.put(op, key, stored).await?]);
            }
            (Flaw::PrunesFolders, [Write::Delete(key)]) => return self.prune(op, key).await,
            _ => (),
        }

        let result = self.client.apply(op, checks, writes).await;
        let is_large = matches!(writes, [Write::Put(_, value)] if value.len() > CHUNK);
        match (self.flaw, &result) {
            (Flaw::WritesChunksBeforeChecks, Err(_)) if is_large => {
                self.client.apply(op, &[], writes).await?;
            }
            (Flaw::IgnoresFailedChunks, Err(_)) if is_large => return Ok(vec![Version::from(1)]),
            (Flaw::ResendsFailedWrites, Err(_)) => self.send_later(checks, writes),
            (Flaw::ResendsDeletions, Ok(_)) if matches!(writes, [Write::Delete(_)]) => {
                self.send_later(checks, writes);
            }
            (Flaw::ResendsDuringCall, Err(_)) if op.remaining() > RESEND_PAUSE => {
                sleep(RESEND_PAUSE).await;
                return self.client.apply(op, checks, writes).await;
            }
            _ => (),
        }
        result
    }
}

struct FlawedFactory {
    service: Service,
    flaw: Flaw,
}

#[async_trait]
impl storage::Factory for FlawedFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.open_at(&self.service.address).await
    }

    async fn reopen(&self, _storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        self.open().await.map(Some)
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn Storage> for FlawedFactory {
    fn upstream(&self) -> String {
        self.service.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        let client = Arc::new(Client::new(address, PASSWORD, None));
        Ok(Arc::new(Flawed { client, flaw: self.flaw, unanswered: Mutex::default() }))
    }
}

fn deciding(only: &[&str]) -> Options {
    Options { class: Class::Full, ..options(only) }
}

fn assert_fails(fault: impl std::fmt::Debug, report: &Report, words: &str) {
    let is_found =
        |case: &Case| matches!(&case.outcome, CaseOutcome::Fail(why) if why.contains(words));
    assert!(report.cases.iter().any(is_found), "{fault:?}: {report}");
}

async fn check(flaw: Flaw, id: &str, words: &str) {
    let factory = FlawedFactory { service: Service::start(None).await, flaw };
    assert_fails(flaw, &Box::pin(storage::run(&factory, &deciding(&[id]))).await, words);
}

async fn check_store(fault: StoreFault, id: &str, words: &str) {
    let store = Store::new(CAPABILITIES, Some(fault));
    assert_fails(fault, &Box::pin(storage::run(&store, &deciding(&[id]))).await, words);
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_that_begin_again_are_found() {
    tokio::join!(
        check_store(StoreFault::RestartsVersions, "D04", "both have"),
        check_store(StoreFault::RestartsVersions, "D05", "both have"),
        check_store(StoreFault::ForgetsRevision, "V03", "both have"),
        check_store(StoreFault::CountsPerKey, "S09", "both have"),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn wrong_large_values_are_found() {
    check(Flaw::KeepsLargeValue, "S09", " bytes, want ").await;
    check(Flaw::KeepsOldChunks, "S09", " bytes, want ").await;
    check(Flaw::WritesChunksBeforeChecks, "S09", " bytes, want ").await;
    check(Flaw::WritesChunksInPlace, "C01", "which no client has written").await;
    check(Flaw::WritesChunksInPlace, "F13", "not written together").await;
    check(Flaw::IgnoresFailedChunks, "F15", "and succeeded, but left a wrong value").await;
    check(Flaw::EndsValueAtError, "F17", "got 20000 bytes").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn incomplete_listings_are_found() {
    check_store(StoreFault::FoldsFewRows, "L07", "pages of 0 of \"\" have 2 of 5 names").await;
    check_store(StoreFault::HasCappedService, "L07", "have 5000 of 40320 names").await;
    check(Flaw::PrunesFolders, "F13", "after a deletion that paused").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn late_writes_and_answers_are_found() {
    tokio::join!(
        check(Flaw::ResendsFailedWrites, "F23", "was sent after its call had ended"),
        check(Flaw::ResendsDuringCall, "F10", "after that of the lost answer"),
        check(Flaw::ResendsDeletions, "D07", "without calls: got no value"),
        check_store(StoreFault::IsEmptyWhileLoading, "D05", "while the service stops or starts"),
        check(Flaw::KeepsLateAnswers, "F16", "a read after one that timed out"),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn correct_storages_pass_a_deciding_run() {
    let cases = deciding(&["S", "L", "V", "C", "D"]);
    let large = CAPABILITIES.with_entry_limits(32_768, 1 << 20);
    assert_conforms(&storage::run(&Store::new(large, None), &cases).await, &[]);
    assert_conforms(&storage::run(&Store::swapping(None), &cases).await, &[]);

    let cases = deciding(&["C01", "D07", "F10", "F13", "F15", "F16", "F17", "F23"]);
    assert_conforms(&storage::run(&RemoteFactory::start(None, None).await, &cases).await, &[]);
}
