//! Storages that each overlook one sentence of the contract, as a layer on a correct client.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use conformance::{Network, storage};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use tokio::time::sleep;

use crate::{
    assert_found,
    client::Client,
    options,
    service::{PASSWORD, Service},
};

/// Pause between two steps that must be atomic.
const GAP: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Mistake {
    FoldsCase,
    StoresText,
    TakesEmptyForAbsent,
    ReloadsOnlySmallValues,
    HashesOnlyTheStart,
    CachesAbsence,
    CachesListings,
    HidesKeysBesideFolders,
    ListsFoldersLast,
    NeedsExistingAfter,
    TakesZeroAsLimit,
    DeletesLast,
    RefusesMissingKeys,
    OmitsVersionsOfDeletions,
    IgnoresFailedDeletions,
    /// A deletion is sent again after its connection broke, as if it were idempotent.
    RepeatsDeletions,
    WritesWithoutDeadline,
    ChecksDeletionsFirst,
    ChecksMixedBatchesFirst,
    /// A mutex of the instance is all that makes checks and writes atomic.
    LocksInProcess,
    /// A batch without writes succeeds if its checks have held before.
    CachesChecks,
    KeepsOneCheckPerKey,
    SkipsBatchesWithoutWrites,
    DeletesDespiteConflict,
    IsAlwaysHealthy,
    StaysUnhealthy,
    TakesOutageForCorruption,
    KeepsFileLock,
    LearnsLimitsLate,
    ClaimsCluster,
}

struct Mistaken {
    client: Client,
    mistake: Mistake,
    memory: Mutex<Memory>,
    writer: tokio::sync::Mutex<()>,
    has_stale_lock: Arc<AtomicBool>,
}

#[derive(Default)]
struct Memory {
    absent: HashSet<String>,
    pages: HashMap<String, Page>,
    held_checks: Vec<Check>,
    failure: Option<Error>,
    has_written: bool,
}

fn is_deletion(write: &Write) -> bool {
    matches!(write, Write::Delete(_))
}

impl Mistaken {
    async fn check_then_write(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        if !checks.is_empty() {
            self.client.compare(op, checks).await?;
            sleep(GAP).await;
        }
        self.client.apply(op, &[], writes).await
    }

    /// Sends a batch, with the mistakes that happen before the service answers.
    async fn send(&self, mut op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let (mut checks, mut writes) = (checks.to_vec(), writes.to_vec());
        let deletions = writes.iter().filter(|write| is_deletion(write)).count();
        match self.mistake {
            Mistake::ChecksDeletionsFirst if deletions > 0 && deletions == writes.len() => {
                return self.check_then_write(op, &checks, &writes).await;
            }
            Mistake::ChecksMixedBatchesFirst if deletions > 0 && deletions < writes.len() => {
                return self.check_then_write(op, &checks, &writes).await;
            }
            Mistake::LocksInProcess => {
                let _guard = self.writer.lock().await;
                return self.check_then_write(op, &checks, &writes).await;
            }
            Mistake::SkipsBatchesWithoutWrites if writes.is_empty() => checks.clear(),
            Mistake::CachesChecks if writes.is_empty() => {
                checks.retain(|check| !self.memory.lock().held_checks.contains(check));
            }
            Mistake::KeepsOneCheckPerKey => checks.dedup_by(|a, b| a.key() == b.key()),
            Mistake::RefusesMissingKeys if deletions > 0 => {
                let entry = self.client.get(op, writes[0].key()).await?;
                entry.ok_or_else(|| Error::new(ErrorKind::Internal, "no such key"))?;
            }
            Mistake::DeletesLast => writes.sort_by_key(is_deletion),
            Mistake::WritesWithoutDeadline => op = Op::within(Duration::from_secs(60)),
            _ => (),
        }
        self.client.apply(op, &checks, &writes).await
    }
}

#[async_trait]
impl Storage for Mistaken {
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.client.capabilities();
        capabilities.clustered = self.mistake == Mistake::ClaimsCluster;
        if self.mistake == Mistake::LearnsLimitsLate && self.memory.lock().has_written {
            capabilities.max_batch_ops /= 2;
        }
        capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let entry = self.client.get(op, key).await?;
        if entry.is_none() {
            self.memory.lock().absent.insert(key.to_owned());
        }
        Ok(match self.mistake {
            Mistake::FoldsCase => self.client.get(op, &key.replace("CASE", "case")).await?,
            Mistake::StoresText => entry.map(|entry| {
                let text = String::from_utf8_lossy(&entry.value).into_owned();
                Entry { value: text.into(), ..entry }
            }),
            Mistake::TakesEmptyForAbsent => entry.filter(|entry| !entry.value.is_empty()),
            Mistake::ReloadsOnlySmallValues => {
                entry.filter(|entry| entry.value.len() < 1 << 10 || self.memory.lock().has_written)
            }
            Mistake::CachesAbsence => entry.filter(|_| !self.memory.lock().absent.contains(key)),
            _ => entry,
        })
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let mut page = self.client.list(op, prefix, after, limit).await?;
        match self.mistake {
            Mistake::CachesListings => {
                page = self.memory.lock().pages.entry(prefix.to_owned()).or_insert(page).clone();
            }
            Mistake::HidesKeysBesideFolders => {
                let named = |name: String| (name.trim_end_matches('/').to_owned(), name);
                let names: BTreeMap<_, _> = page.keys.into_iter().map(named).collect();
                page.keys = names.into_values().collect();
            }
            Mistake::ListsFoldersLast => page.keys.sort_by_key(|name| name.ends_with('/')),
            Mistake::NeedsExistingAfter if !after.is_empty() => {
                let all = self.client.list(op, prefix, "", 0).await?.keys;
                page.keys = all.into_iter().skip_while(|name| name != after).skip(1).collect();
            }
            Mistake::TakesZeroAsLimit => page.keys.truncate(limit),
            _ => (),
        }
        Ok(page)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let result = self.send(op, checks, writes).await;
        if result.is_ok() {
            let mut memory = self.memory.lock();
            memory.absent.clear();
            memory.pages.clear();
            memory.held_checks.extend_from_slice(checks);
            memory.has_written = true;
        }
        let only_deletes = writes.iter().all(is_deletion);
        match (self.mistake, result) {
            (Mistake::HashesOnlyTheStart, Ok(versions)) => Ok(match writes {
                [Write::Put(_, value)] => vec![Version::of_value(&value[..value.len().min(64)])],
                _ => versions,
            }),
            (Mistake::OmitsVersionsOfDeletions, Ok(_)) if only_deletes => Ok(Vec::new()),
            (Mistake::IgnoresFailedDeletions, Err(_)) if only_deletes => Ok(vec![Version::NONE]),
            (Mistake::RepeatsDeletions, Err(_)) if only_deletes && checks.is_empty() => {
                self.client.apply(op, checks, writes).await
            }
            (Mistake::DeletesDespiteConflict, Err(error)) if only_deletes => {
                self.client.apply(op, &[], writes).await.and(Err(error))
            }
            (_, result) => result,
        }
    }

    async fn health(&self, op: Op) -> Result<()> {
        match (self.mistake, self.client.health(op).await) {
            (Mistake::IsAlwaysHealthy, _) => Ok(()),
            (Mistake::TakesOutageForCorruption, Err(error)) => {
                Err(Error { kind: ErrorKind::Corrupt, ..error })
            }
            (Mistake::StaysUnhealthy, result) => {
                let mut memory = self.memory.lock();
                memory.failure = memory.failure.take().or(result.err());
                memory.failure.clone().map_or(Ok(()), Err)
            }
            (_, result) => result,
        }
    }

    async fn close(&self) -> Result<()> {
        self.has_stale_lock.store(self.mistake == Mistake::KeepsFileLock, SeqCst);
        Ok(())
    }
}

struct MistakenFactory {
    service: Service,
    mistake: Mistake,
    has_stale_lock: Arc<AtomicBool>,
}

#[async_trait]
impl storage::Factory for MistakenFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.open_at(&self.service.address).await
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.open().await.map(Some)
    }

    async fn reopen(&self, _storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        self.second().await
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn health_delay(&self) -> Duration {
        Duration::from_millis(200)
    }
}

#[async_trait]
impl Network<dyn Storage> for MistakenFactory {
    fn upstream(&self) -> String {
        self.service.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        if self.has_stale_lock.load(SeqCst) {
            return Err(Error::new(ErrorKind::Conflict, "the data is locked"));
        }
        Ok(Arc::new(Mistaken {
            client: Client::new(address, PASSWORD, None),
            mistake: self.mistake,
            memory: Mutex::default(),
            writer: tokio::sync::Mutex::default(),
            has_stale_lock: self.has_stale_lock.clone(),
        }))
    }
}

async fn run(mistake: Mistake, id: &str) -> conformance::Report {
    let service = Service::start(None).await;
    let factory = MistakenFactory { service, mistake, has_stale_lock: Arc::default() };
    Box::pin(storage::run(&factory, &options(&[id]))).await
}

async fn check(mistake: Mistake, id: &str, words: &str) {
    assert_found(&format!("{mistake:?}"), words, async || run(mistake, id).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_results_are_found() {
    tokio::join!(
        check(Mistake::FoldsCase, "S07", "the key \"CASE\""),
        check(Mistake::StoresText, "S03", "bytes: got"),
        check(Mistake::TakesEmptyForAbsent, "S03", "empty: got None"),
        check(Mistake::CachesAbsence, "S05", "a new key"),
        check(Mistake::CachesListings, "S05", "the listing"),
        check(Mistake::HidesKeysBesideFolders, "L02", "the listing"),
        check(Mistake::ListsFoldersLast, "L01", "is listed after"),
        check(Mistake::NeedsExistingAfter, "L03", "after \"!\""),
        check(Mistake::TakesZeroAsLimit, "L01", "got []"),
        check(Mistake::DeletesLast, "B02", "kept: got None"),
        check(Mistake::RefusesMissingKeys, "S02", "no such key"),
        check(Mistake::OmitsVersionsOfDeletions, "V01", "a deletion"),
        check(Mistake::ReloadsOnlySmallValues, "D03", "after reopening: got no value"),
        check(Mistake::HashesOnlyTheStart, "V03", "differ in byte"),
        check(Mistake::KeepsFileLock, "D03", "the data is locked"),
        check(Mistake::LearnsLimitsLate, "S03", "the capabilities"),
        check(Mistake::ClaimsCluster, "U05", "cluster management"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unfenced_batches_are_found() {
    tokio::join!(
        check(Mistake::ChecksDeletionsFirst, "B15", "applied the batch [Delete"),
        check(Mistake::ChecksDeletionsFirst, "B16", "both succeeded"),
        check(Mistake::ChecksDeletionsFirst, "F12", "after its checked key was replaced"),
        check(Mistake::ChecksMixedBatchesFirst, "B16", "[Delete, Create]"),
        check(Mistake::ChecksMixedBatchesFirst, "F12", "after its checked key was replaced"),
        check(Mistake::LocksInProcess, "B16", "both succeeded"),
        check(Mistake::CachesChecks, "B15", "only an outdated check"),
        check(Mistake::KeepsOneCheckPerKey, "B03", "want the error Conflict"),
        check(Mistake::SkipsBatchesWithoutWrites, "B09", "a failed check"),
        check(Mistake::DeletesDespiteConflict, "B15", "applied the batch [Delete]"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_outages_are_found() {
    tokio::join!(
        check(Mistake::IsAlwaysHealthy, "F18", "still healthy"),
        check(Mistake::StaysUnhealthy, "F18", "after the service is back"),
        check(Mistake::TakesOutageForCorruption, "F18", "stops the server"),
        check(Mistake::IgnoresFailedDeletions, "F19", "a deletion: succeeded"),
        check(Mistake::WritesWithoutDeadline, "F19", "a put ignores its deadline"),
        check(Mistake::RepeatsDeletions, "F10", "after that of the lost"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_lists_what_the_run_has_not_tested() {
    let report = run(Mistake::ClaimsCluster, "D").await;
    let text = report.to_string();
    for words in [
        "add -kill-command and -start-command, or implement Environment::crash:\n",
        "\n  storage: Acknowledged writes are durable. (D05)\n",
        "Not tested, because the suite causes no disk errors",
        "rules, because their cases were not selected",
        "need the cases N01 to N04; run plugin test with -cluster",
    ] {
        assert!(text.contains(words), "no {words:?} in {text}");
    }
    assert!(report.untested_rules.iter().all(|rule| !rule.cases.contains(&"D01")), "{text}");
    assert!(report.json().contains("\"partial\": true"));
    assert!(!run(Mistake::StoresText, "S01").await.to_string().contains("N01"));
}
