//! Tests of a migration between storages in memory, with limits and faults.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use barrier::MIGRATION_MARKER;
use bytes::Bytes;
use plugin_api::{Capabilities, Check, Entry, ErrorKind, Page, Storage, Version, Write};
use storage::{EntryScan, Inmem};
use testkit::listings::{Omission, Omitting};
use tokio::sync::oneshot;

use super::*;

/// A value that looks like a barrier entry.
const ENCRYPTED: &str = "\0\0\0\x01\x02value";

/// A storage with other limits, which fails after a number of writes.
pub(super) struct Limited {
    inner: Inmem,
    limits: Capabilities,
    writes_left: AtomicUsize,
    /// Number of further writes that take effect, but time out.
    lost_answers: AtomicUsize,
    /// What the next write waits for.
    hold: Mutex<Option<oneshot::Receiver<()>>>,
}

impl Limited {
    pub(super) fn allow_writes(&self, count: usize) {
        self.writes_left.store(count, SeqCst);
    }

    /// Holds the next write until the result is dropped.
    pub(super) fn hold_next_write(&self) -> oneshot::Sender<()> {
        let (release, released) = oneshot::channel();
        *self.hold.lock() = Some(released);
        release
    }
}

#[async_trait]
impl Storage for Limited {
    fn capabilities(&self) -> Capabilities {
        self.limits
    }

    async fn get(&self, op: Op, key: &str) -> plugin_api::Result<Option<Entry>> {
        self.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, _: usize) -> plugin_api::Result<Page> {
        self.inner.list(op, prefix, after, 100).await
    }

    async fn apply(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> plugin_api::Result<Vec<Version>> {
        let hold = self.hold.lock().take();
        if let Some(released) = hold {
            released.await.unwrap_err();
        }

        self.limits.check_batch(checks, writes)?;
        let left = self.writes_left.load(SeqCst).checked_sub(1);
        let left = left.ok_or_else(|| plugin_api::Error::new(ErrorKind::Full, "it is full"))?;
        self.writes_left.store(left, SeqCst);
        let versions = self.inner.apply(op, checks, writes).await?;
        match self.lost_answers.fetch_update(SeqCst, SeqCst, |count| count.checked_sub(1)) {
            Ok(_) => Err(plugin_api::Error::new(ErrorKind::Timeout, "no answer").maybe_applied()),
            Err(_) => Ok(versions),
        }
    }
}

pub(super) fn limited(limits: Capabilities, writes: usize) -> Arc<Limited> {
    Arc::new(Limited {
        inner: Inmem::new(),
        limits,
        writes_left: writes.into(),
        lost_answers: 0.into(),
        hold: Mutex::default(),
    })
}

async fn filled(count: usize) -> Arc<dyn Storage> {
    let storage = Arc::new(Inmem::new());
    storage.put(op(), KEYRING, "keys".into()).await.unwrap();
    for number in 0..count {
        let key = format!("logical/{number:05}");
        storage.put(op(), &key, vec![7; number % 300].into()).await.unwrap();
    }
    storage
}

pub(super) async fn entries(storage: Arc<dyn Storage>) -> Vec<(String, Bytes)> {
    let (mut scan, mut entries) = (EntryScan::new(storage, 4), Vec::new());
    while let Some(entry) = scan.next_entry().await.unwrap() {
        entries.push(entry);
    }
    entries
}

async fn migrate(
    from: &Arc<dyn Storage>,
    to: Arc<dyn Storage>,
    start: Option<&str>,
) -> Result<u64, String> {
    let reporter = Reporter::new(&|_| ());
    let source = Source::new(from.clone(), 4, &reporter).await.map_err(|it| it.to_string())?;
    let mut destination = Destination::new(to, 4);
    let copied = transfer::run(&source, &mut destination, start, &reporter).await;
    let entries = copied.map_err(|error| error.to_string())?;
    destination.finish().await.map(|()| entries).map_err(|error| error.to_string())
}

pub(super) async fn is_marked(storage: &dyn Storage) -> bool {
    storage.get(op(), MIGRATION_MARKER).await.unwrap().is_some()
}

#[tokio::test]
async fn a_run_that_fails_at_any_write_is_completed_by_the_next() {
    let source = filled(20).await;
    let basic = Capabilities::basic();
    let small_batches = basic.with_batches(4, 200).with_checks();
    for limits in [basic, basic.with_checks(), basic.with_batches(3, 1 << 20), small_batches] {
        for writes in 0.. {
            let destination = limited(limits, writes);
            if migrate(&source, destination.clone(), None).await.is_ok() {
                assert!(writes > 5);
                break;
            }
            assert_eq!(is_marked(destination.as_ref()).await, writes > 0);
            destination.writes_left.store(usize::MAX, SeqCst);
            assert_eq!(migrate(&source, destination.clone(), None).await, Ok(21));
            assert_eq!(entries(destination).await, entries(source.clone()).await);
        }
    }
}

#[tokio::test]
async fn the_next_run_does_not_write_the_saved_entries_again() {
    let (source, destination) = (filled(1_500).await, limited(Capabilities::basic(), 1_200));
    migrate(&source, destination.clone(), None).await.unwrap_err();
    destination.writes_left.store(500, SeqCst);
    assert_eq!(migrate(&source, destination, None).await, Ok(1_501));
}

#[tokio::test]
async fn each_kind_of_difference_keeps_the_destination_closed() {
    let source = filled(1_500).await;
    for (damage, expected) in [
        (Write::Delete("logical/00007".into()), "\"logical/00007\" is missing in the destination"),
        (Write::Put("logical/00007".into(), "x".into()), "\"logical/00007\" has another value"),
        (Write::Put("logical/00007x".into(), "x".into()), "\"logical/00007x\" is not in the"),
        (Write::Put("z".into(), ENCRYPTED.into()), "\"z\" is not in the source"),
    ] {
        let destination = limited(Capabilities::basic(), 1_200);
        migrate(&source, destination.clone(), None).await.unwrap_err();
        destination.writes_left.store(usize::MAX, SeqCst);
        destination.apply(op(), &[], &[damage]).await.unwrap();
        let error = migrate(&source, destination.clone(), None).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert!(is_marked(destination.as_ref()).await);
        if error.contains("-reset") {
            let reset = Destination::new(destination.clone(), 4);
            assert!(reset.reset(&Reporter::new(&|_| ())).await.unwrap());
            assert_eq!(entries(destination.clone()).await, []);
        }
        assert_eq!(migrate(&source, destination, None).await, Ok(1_501));
    }
}

#[tokio::test]
async fn start_copies_from_its_key_and_the_whole_copy_is_verified() {
    let (source, destination) = (filled(10).await, Arc::new(Inmem::new()));
    let error = migrate(&source, destination.clone(), Some("logical/00008")).await.unwrap_err();
    assert!(error.contains("\"core/keyring\" is missing"), "{error}");
    let keys: Vec<_> = entries(destination.clone()).await.into_iter().map(|it| it.0).collect();
    assert_eq!(keys, [MIGRATION_MARKER, "logical/00008", "logical/00009"]);
    assert_eq!(migrate(&source, destination, Some("core/")).await, Ok(11));
}

#[tokio::test]
async fn all_entries_that_are_too_large_are_counted() {
    let source = filled(1_500).await;
    source.put(op(), &"k".repeat(65), ENCRYPTED.into()).await.unwrap();
    let destination = limited(Capabilities::basic().with_entry_limits(64, 298), usize::MAX);
    let error = migrate(&source, destination.clone(), None).await.unwrap_err();
    assert!(error.contains("cannot hold 6 of the entries: the key \"kkk"), "{error}");
    assert!(error.contains("has 65 bytes, and the limit is 64"), "{error}");
    assert!(is_marked(destination.as_ref()).await);
}

#[tokio::test]
async fn a_newer_run_ends_the_older_one() {
    let (storage, destination) = (filled(1).await, Arc::new(Inmem::new()));
    let source = Source::new(storage.clone(), 1, &Reporter::new(&|_| ())).await.unwrap();
    let mut older = Destination::new(destination.clone(), 1);
    older.begin(&source).await.unwrap();
    assert_eq!(migrate(&storage, destination.clone(), None).await, Ok(2));
    let error = older.write(vec![Write::Delete(KEYRING.into())]).await.unwrap_err();
    assert!(error.to_string().contains("another migration"), "{error}");
    assert_eq!(entries(destination).await, entries(storage).await);
}

#[tokio::test]
async fn a_source_with_unusable_data_is_refused() {
    for (key, expected) in [
        ("core/mounts", "Vault or OpenBao"),
        (MIGRATION_MARKER, "incomplete copy of another migration"),
        (node::RESTORE_MARKER, "restore of a snapshot"),
        ("core/init-unfinished", "not initialized"),
    ] {
        let (source, destination) = (filled(1).await, Arc::new(Inmem::new()));
        source.put(op(), key, "x".into()).await.unwrap();
        let error = migrate(&source, destination.clone(), None).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert_eq!(entries(destination).await, []);
    }
}

#[tokio::test]
async fn a_lost_answer_does_not_end_the_migration() {
    let destination = limited(Capabilities::basic().with_checks(), usize::MAX);
    destination.lost_answers.store(2, SeqCst);
    assert_eq!(migrate(&filled(1).await, destination, None).await, Ok(2));
}

#[tokio::test]
async fn neither_a_copy_nor_its_reset_changes_a_cluster_in_the_destination() {
    let source = filled(1).await;
    source.put(op(), "x/core/keyring", ENCRYPTED.into()).await.unwrap();
    let destination = Arc::new(Inmem::new());
    destination.put(op(), "x/core/keyring", "theirs".into()).await.unwrap();

    let error = migrate(&source, destination.clone(), None).await.unwrap_err();
    assert!(error.contains("another cluster in the destination"), "{error}");
    Destination::new(destination.clone(), 1).reset(&Reporter::new(&|_| ())).await.unwrap();
    assert_eq!(destination.get(op(), "x/core/keyring").await.unwrap().unwrap().value, "theirs");
}

/// Returns a storage with a keyring, 600 secrets and the default policy.
async fn cluster() -> Arc<Omitting> {
    let storage = Omitting::new(Arc::new(Inmem::new()));
    let secrets = (0..600).map(|number| format!("logical/m/{}/{number}", number % 10));
    for key in secrets.chain([KEYRING, "sys/policy/default"].map(String::from)) {
        storage.put(op(), &key, ENCRYPTED.into()).await.unwrap();
    }
    storage
}

#[tokio::test]
async fn a_source_whose_listings_omit_entries_is_not_migrated() {
    let policies = Omission::Path("sys/policy/".to_owned());
    for omission in [Omission::All, Omission::AfterRows(500), policies] {
        let (source, to) = (cluster().await, Arc::new(Inmem::new()));
        let from: Arc<dyn Storage> = source.clone();
        let before = entries(from.clone()).await;

        source.set(omission);
        let error = migrate(&from, to.clone(), None).await.unwrap_err();
        assert!(
            error.starts_with("cannot read the source: the storage backend returns"),
            "{error}"
        );
        assert!(is_marked(to.as_ref()).await);

        source.set(Omission::None);
        assert_eq!(entries(from.clone()).await, before);
        assert_eq!(migrate(&from, to, None).await, Ok(602));
    }
}

#[tokio::test]
async fn a_destination_whose_listings_omit_entries_stays_closed_and_can_be_reset() {
    let from: Arc<dyn Storage> = cluster().await;
    let to = Omitting::new(Arc::new(Inmem::new()));
    to.set(Omission::AfterRows(500));

    let error = migrate(&from, to.clone(), None).await.unwrap_err();
    assert!(error.starts_with("cannot read the destination: the storage backend"), "{error}");
    assert!(is_marked(to.as_ref()).await);

    Destination::new(to.clone(), 4).reset(&Reporter::new(&|_| ())).await.unwrap();
    to.set(Omission::None);
    assert_eq!(entries(to).await, []);
}

#[tokio::test]
async fn a_destination_that_hides_its_data_is_not_overwritten() {
    let to = cluster().await;
    let before = entries(to.clone()).await;

    to.set(Omission::All);
    let error = migrate(&filled(3).await, to.clone(), None).await.unwrap_err();
    assert!(error.contains("returns incomplete listings"), "{error}");
    to.set(Omission::None);
    assert_eq!(entries(to).await, before);
}

#[tokio::test]
async fn a_closed_source_stays_closed_if_its_listing_ends_before_the_marker() {
    let source = cluster().await;
    source.put(op(), MIGRATION_MARKER, barrier::MIGRATED.into()).await.unwrap();
    source.set(Omission::AfterRows(1));
    assert_eq!(barrier::Store::new(source).check_origin().await, Err(barrier::Error::Migrated));
}
