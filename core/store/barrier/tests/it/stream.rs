//! Tests of the stream of commits, and their fixtures.

mod classes;
mod faults;
mod full;
mod history;
mod log;
mod order;
mod standbys;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
};

use barrier::{
    Barrier, Change, Claim, Class, Classifier, CommitLog, LogOptions, Position, Result, Rule,
    Stream, StreamOptions, Transaction,
};
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Storage, Version, Write, async_trait,
};
use testkit::flaky::{FlakyStorage, Kind};

use crate::support::{claim, now, root};

/// Decrypted entries by key.
type Data = BTreeMap<String, Bytes>;

/// A layout for tests. `core/` is private, and `local/` is local. `owner/<name>` owns
/// `owned/<name>/`, and makes it local with the value `local`. All other keys are shared.
struct Layout;

impl Classifier for Layout {
    fn rule(&self, key: &str) -> Rule {
        let shared = |owner, is_owner| Rule { class: Class::Shared, owners: vec![owner], is_owner };
        match key.split('/').collect::<Vec<_>>()[..] {
            ["core", ..] => Rule::fixed(Class::Private),
            ["local", ..] => Rule::fixed(Class::Local),
            ["owner", _] => shared(key.to_owned(), true),
            ["owned", name, _] => shared(format!("owner/{name}"), false),
            _ => Rule::fixed(Class::Shared),
        }
    }

    fn rule_of_owned(&self, _: &str, value: &[u8]) -> Rule {
        Rule::fixed(if value == b"local" { Class::Local } else { Class::Shared })
    }
}

/// A test storage with lower limits, which counts its batches and can apply one late.
struct Probe {
    inner: Arc<FlakyStorage>,
    limits: Capabilities,
    batches: AtomicUsize,
    running: AtomicUsize,
    running_max: AtomicUsize,
    delays_next: AtomicBool,
    late: Mutex<Option<(Vec<Check>, Vec<Write>)>>,
    /// A batch that writes this key is refused.
    refused: Mutex<String>,
    /// Whether the storage accepts only deletions.
    is_full: AtomicBool,
}

impl Probe {
    fn new(inner: &Arc<FlakyStorage>, limits: Capabilities) -> Arc<Self> {
        let (batches, running, running_max, delays_next, late, refused, is_full) =
            Default::default();
        let inner = inner.clone();
        Arc::new(Self {
            inner,
            limits,
            batches,
            running,
            running_max,
            delays_next,
            late,
            refused,
            is_full,
        })
    }

    /// Applies the batch that has timed out.
    async fn apply_late(&self) -> plugin_api::Result<Vec<Version>> {
        let (checks, writes) = self.late.lock().take().unwrap();
        self.inner.apply(Op::within(std::time::Duration::from_secs(60)), &checks, &writes).await
    }
}

#[async_trait]
impl Storage for Probe {
    fn capabilities(&self) -> Capabilities {
        self.limits
    }

    async fn get(&self, op: Op, key: &str) -> plugin_api::Result<Option<Entry>> {
        if key.len() > self.limits.max_key_bytes {
            return Err(plugin_api::Error::new(ErrorKind::TooLarge, "the key is too long"));
        }
        self.inner.get(op, key).await
    }

    async fn list(
        &self,
        op: Op,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> plugin_api::Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> plugin_api::Result<Vec<Version>> {
        self.limits.check_batch(checks, writes).expect("the barrier keeps the limits");
        if writes.iter().any(|write| write.key() == *self.refused.lock()) {
            return Err(plugin_api::Error::new(ErrorKind::InvalidArgument, "refused"));
        }
        if self.is_full.load(SeqCst) && writes.iter().any(|it| matches!(it, Write::Put(..))) {
            return Err(plugin_api::Error::new(ErrorKind::Full, "no space"));
        }
        if self.delays_next.swap(false, SeqCst) {
            *self.late.lock() = Some((checks.to_vec(), writes.to_vec()));
            return Err(plugin_api::Error::new(ErrorKind::Timeout, "no answer").maybe_applied());
        }
        self.batches.fetch_add(1, SeqCst);
        // Without atomic batches, a batch is one journal record, whose writes run concurrently.
        let is_record = writes.iter().any(|write| write.key().starts_with("core/journal/"));
        let count = usize::from(self.limits.atomic_batch() || is_record);
        self.running_max.fetch_max(self.running.fetch_add(count, SeqCst) + count, SeqCst);
        let result = self.inner.apply(op, checks, writes).await;
        self.running.fetch_sub(count, SeqCst);
        result
    }
}

fn primary() -> LogOptions {
    LogOptions::new(Arc::new(Layout), Class::Shared, true)
}

async fn initialized(kind: Kind) -> Arc<FlakyStorage> {
    crate::support::fresh(kind).await.0
}

/// One activation of a node.
#[derive(Clone)]
struct Node {
    barrier: Barrier,
    claim: Claim,
}

impl Node {
    /// Opens the barrier and starts an activation, with a log if `replication` is given.
    async fn start(storage: Arc<dyn Storage>, replication: Option<LogOptions>) -> Self {
        Self::activate(Barrier::open(storage, &root()).await.unwrap(), replication).await
    }

    async fn activate(barrier: Barrier, replication: Option<LogOptions>) -> Self {
        let options = StreamOptions { has_standbys: true, replication };
        let claim = barrier.start_stream(claim(&barrier).await, options).await.unwrap();
        Self { barrier, claim }
    }

    /// Starts a primary on a new storage.
    async fn primary(kind: Kind) -> (Arc<FlakyStorage>, Self) {
        let storage = initialized(kind).await;
        (storage.clone(), Self::start(storage, Some(primary())).await)
    }

    fn stream(&self) -> &Stream {
        self.claim.stream().unwrap()
    }

    fn log(&self) -> &CommitLog {
        self.stream().log().unwrap()
    }

    fn begin(&self) -> Transaction {
        self.barrier.begin().with_claim(Some(self.claim.clone()))
    }

    /// Commits these writes. An empty value deletes its key.
    async fn write(&self, writes: &[(&str, &str)]) -> Result<()> {
        let transaction = self.begin();
        for &(key, value) in writes {
            match value {
                "" => transaction.delete(key),
                value => transaction.put(key, value.to_owned()),
            }
        }
        transaction.commit().await
    }

    async fn put(&self, key: &str, value: &str) {
        self.write(&[(key, value)]).await.unwrap();
    }

    /// Starts a commit in a task, and lets it run until it waits.
    async fn spawn(&self, transaction: Transaction) -> tokio::task::JoinHandle<Result<()>> {
        let task = tokio::spawn(transaction.commit());
        tokio::task::yield_now().await;
        task
    }

    async fn trim(&self) {
        while self.stream().trim_log().await.unwrap() {}
    }

    async fn scan(&self, least: Class) -> Vec<Change> {
        let (mut scan, mut all) = (self.log().scan(least, "").await.unwrap(), Vec::new());
        loop {
            let changes = scan.next().await.unwrap();
            if changes.is_empty() {
                return all;
            }
            all.extend(changes);
        }
    }

    async fn data(&self) -> Data {
        let mut data = Data::new();
        apply(&mut data, self.scan(Class::Local).await);
        data
    }

    /// Returns the keys that the log has after a number.
    async fn logged(&self, mut after: u64) -> Option<Vec<(String, Class)>> {
        let mut keys = Vec::new();
        while after < self.log().position().number {
            let page = self.log().logged_keys(after).await.unwrap()?;
            keys.extend(page.keys);
            after = page.position.number;
        }
        Some(keys)
    }
}

/// A secondary in memory.
#[derive(Clone)]
struct Follower {
    data: Data,
    position: Position,
}

impl Follower {
    /// Copies a primary on which no commit runs.
    async fn copy_of(node: &Node) -> Self {
        Self { data: node.data().await, position: node.log().position() }
    }

    /// Applies the buffered commits, or the logged keys. Panics if it needs a full copy.
    async fn catch_up(&mut self, node: &Node) {
        assert!(node.log().contains(self.position));
        match node.log().buffered(self.position.number, usize::MAX).unwrap() {
            Some(commits) => commits.into_iter().for_each(|it| apply(&mut self.data, it.changes)),
            None => {
                let keys = node.logged(self.position.number).await.unwrap();
                apply(&mut self.data, node.log().read(&keys).await.unwrap());
            }
        }
        self.position = node.log().position();
    }
}

fn apply(data: &mut Data, changes: Vec<Change>) {
    for change in changes {
        match change.value {
            Some(value) => data.insert(change.key, value),
            None => data.remove(&change.key),
        };
    }
}

/// Returns the stored log records with their sizes.
fn records(storage: &FlakyStorage) -> Vec<(String, usize)> {
    let records = storage.entries().into_iter().filter(|(key, _)| key.starts_with("core/log/0"));
    records.map(|(key, value)| (key.clone(), key.len() + value.len())).collect()
}

/// Encrypts and stores an entry that no transaction may write. It uses the entry format 1, which has
/// no associated data.
fn set_reserved(storage: &FlakyStorage, path: &str, value: &[u8]) {
    let keyring = storage.raw("core/keyring").unwrap();
    let nonce = keyring[5..17].try_into().unwrap();
    let keyring = root().aead().unwrap().open(nonce, b"core/keyring", &keyring[17..]).unwrap();
    let keyring: serde_json::Value = serde_json::from_slice(&keyring).unwrap();
    let text = keyring["Keys"][0]["Value"].as_str().unwrap();
    let key = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, text).unwrap();
    let aead = crypto::RootKey::new(crypto::Secret::new(key)).unwrap().aead().unwrap();

    let mut entry = [&[0, 0, 0, 1, 1][..], &nonce].concat();
    aead.seal_onto(nonce, &[], value, &mut entry).unwrap();
    storage.set(path, entry);
}

#[tokio::test]
async fn nobody_reads_the_buffer_after_sealing() {
    let (_, node) = Node::primary(Kind::Checked).await;
    let transaction = node.begin();
    transaction.put("a", "secret");
    transaction.rotate(now());
    transaction.commit().await.unwrap();
    let commits = node.log().buffered(0, 0).unwrap().unwrap();
    assert_eq!(format!("{:?}", commits[0].changes), r#"[put "a" (Shared)]"#);
    node.barrier.seal();
    assert_eq!(node.log().buffered(0, 0), Err(barrier::Error::Sealed));
}
