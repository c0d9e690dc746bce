//! Tests of scans over storages whose listings omit entries, or change during the scan.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use plugin_api::{Bytes, Capabilities, Check, Storage, Version, Write};
use testkit::listings::{Omission, Omitting};

use super::*;
use crate::{Inmem, KeyScan};

/// The keys of a small cluster with one namespace.
const CLUSTER: [&str; 18] = [
    "auth/a1/user/u",
    "core/auth/a1",
    "core/keyring",
    "core/mounts/m1",
    "core/mounts/m2",
    "core/mounts/m3",
    "core/namespaces/n1",
    "logical/m1/secret",
    "logical/m2/secret",
    "namespaces/n1/core/mounts/m4",
    "namespaces/n1/logical/m4/secret",
    "namespaces/n1/sys/policy/default",
    "sys/expire/id/lease",
    "sys/policy/app",
    "sys/policy/default",
    "sys/token/accessor/t",
    "sys/token/id/t",
    "sys/token/salt",
];

fn op() -> Op {
    Op::within(CALL_TIME_MAX)
}

/// Returns a value that looks like a barrier entry.
fn encrypted(nonce: usize) -> Bytes {
    format!("\0\0\0\x01\x02{nonce}").into()
}

/// Returns the keys of [`CLUSTER`] with 600 more in `folder`, in six subfolders.
fn with_large(folder: &str) -> BTreeSet<String> {
    let large = (0..600).map(|number| format!("{folder}team{}/{number}", number % 6));
    CLUSTER.map(String::from).into_iter().chain(large).collect()
}

async fn storage_with(keys: &BTreeSet<String>) -> Arc<Omitting> {
    let storage = Omitting::new(Arc::new(Inmem::default()));
    for key in keys {
        storage.put(op(), key, encrypted(0)).await.unwrap();
    }
    storage
}

async fn keys_of(mut scan: KeyScan) -> Result<Vec<String>> {
    let mut keys = Vec::new();
    while let Some(key) = scan.next().await? {
        keys.push(key);
    }
    Ok(keys)
}

/// Checks that a scan fails, and that one which tolerates omissions returns all keys.
async fn check_detected(keys: &BTreeSet<String>, omission: Omission) -> String {
    let storage = storage_with(keys).await;
    storage.set(omission.clone());

    let error = keys_of(KeyScan::new(storage.clone(), 4).of_backend("store")).await.unwrap_err();
    assert!(is_omission(&error) && !error.retryable, "{omission:?}: {error}");

    let found = keys_of(KeyScan::new(storage, 4).tolerating_omissions()).await.unwrap();
    assert_eq!(found, Vec::from_iter(keys.clone()), "{omission:?}");
    error.message
}

#[tokio::test]
async fn a_scan_fails_if_a_listing_omits_a_known_key_or_folder() {
    let keys = BTreeSet::from(CLUSTER.map(String::from));
    let unknown = ["/secret", "/user/", "/u", "/lease", "/app", "/t", "/m3"];
    let paths = CLUSTER.into_iter().flat_map(|key| crate::folders_of(key).chain([key]));

    for path in BTreeSet::from_iter(paths) {
        if !unknown.iter().any(|end| path.ends_with(end)) {
            check_detected(&keys, Omission::Path(path.to_owned())).await;
        }
    }
}

#[tokio::test]
async fn the_error_names_the_backend_the_proof_and_the_remedy() {
    let keys = BTreeSet::from(CLUSTER.map(String::from));
    let message = check_detected(&keys, Omission::Path("sys/".to_owned())).await;
    assert_eq!(
        message,
        "the storage backend \"store\" returns incomplete listings, so a copy of its data would lack \
         entries: it has the entry \"sys/token/salt\", but its listing of the top level omits \
         \"sys/\"; update or repair its plugin or service, and check it with \"strongroom plugin \
         test\""
    );
}

#[tokio::test]
async fn a_scan_fails_if_a_large_mount_hides_the_later_folders() {
    for omission in [Omission::AfterRows(550), Omission::AfterRowsFromCursor(550)] {
        check_detected(&with_large("logical/m1/"), omission).await;
    }
}

#[tokio::test]
async fn a_scan_fails_if_a_large_subtree_hides_unknown_names() {
    // No well-known name follows this folder, so only its own end shows the fault.
    let keys = BTreeSet::from_iter(with_large("sys/z/").into_iter().filter(|key| **key > *"sys/"));
    for omission in [Omission::AfterRows(500), Omission::AfterRowsFromCursor(500)] {
        let message = check_detected(&keys, omission).await;
        assert!(message.contains("listing of \"sys/z/\" omits \"team5/\""), "{message}");
    }

    let mut keys = BTreeSet::from_iter((0..600).map(|number| format!("logical/m/a/b/{number}")));
    keys.insert("logical/m/c".to_owned());
    let storage = storage_with(&keys).await;
    storage.set(Omission::AfterRowsFromCursor(600));
    let error = keys_of(KeyScan::new(storage, 4)).await.unwrap_err();
    assert!(error.message.contains("listing of \"logical/m/\" omits \"c\""), "{error}");
}

#[tokio::test]
async fn a_scan_fails_if_a_page_ends_at_the_subtree_that_hides_the_next_page() {
    let before = (1..PAGE_NAMES).map(|number| format!("sys/z/a{number}"));
    let subtree = (0..2 * PAGE_NAMES).map(|number| format!("sys/z/b/{number}"));
    let storage =
        storage_with(&before.chain(subtree).chain(["sys/z/c".to_owned()]).collect()).await;
    storage.set(Omission::AfterRowsFromCursor(2 * PAGE_NAMES));

    let error = keys_of(KeyScan::new(storage, 1)).await.unwrap_err();
    assert!(error.message.contains("listing of \"sys/z/\" omits \"c\""), "{error}");
}

#[tokio::test]
async fn a_scan_that_continues_another_one_notices_a_cut_before_its_start() {
    let storage = storage_with(&with_large("sys/z/")).await;
    storage.set(Omission::AfterRows(500));
    let error = keys_of(KeyScan::after(storage, 4, "sys/z/team4/4")).await.unwrap_err();
    assert!(error.message.contains("listing of \"sys/z/\" omits \"team5/\""), "{error}");
}

#[tokio::test]
async fn a_storage_that_lists_nothing_does_not_look_empty() {
    let storage = storage_with(&BTreeSet::from(["core/keyring".to_owned()])).await;
    storage.set(Omission::All);
    assert!(is_omission(&KeyScan::new(storage, 1).next().await.unwrap_err()));
}

/// A correct storage that counts its calls, and creates or deletes some keys before some of them.
struct Changing {
    inner: Arc<dyn Storage>,
    keys: Vec<&'static str>,
    /// Reports whether the keys exist during the call with this number.
    exist: Box<dyn Fn(usize) -> bool + Send + Sync>,
    reads: AtomicUsize,
    listings: AtomicUsize,
}

impl Changing {
    fn new(
        inner: Arc<dyn Storage>,
        keys: &[&'static str],
        exist: impl Fn(usize) -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        let (reads, listings) = (AtomicUsize::new(0), AtomicUsize::new(0));
        Arc::new(Self { inner, keys: keys.to_vec(), exist: Box::new(exist), reads, listings })
    }

    async fn change(&self) -> Result<()> {
        let call = self.reads.load(SeqCst) + self.listings.load(SeqCst);
        for key in &self.keys {
            if !(self.exist)(call) {
                self.inner.delete(op(), key).await?;
            } else if self.inner.get(op(), key).await?.is_none() {
                self.inner.put(op(), key, encrypted(call)).await?;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Storage for Changing {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.reads.fetch_add(1, SeqCst);
        self.change().await?;
        self.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.listings.fetch_add(1, SeqCst);
        self.change().await?;
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.inner.apply(op, checks, writes).await
    }
}

#[tokio::test]
async fn entries_that_come_and_go_between_any_calls_raise_no_alarm() {
    let changing = [
        "audit/d/salt",
        "core/mounts/m5",
        "core/root-key",
        "logical/m2/z/new",
        "logical/m3/secret",
        "logical/m5/secret",
        "namespaces/n1/sys/token/id/t",
    ];
    let stable = with_large("logical/m2/");
    let inner = storage_with(&stable).await;

    // Each pattern of six bits repeats, and says during which calls the keys exist.
    for pattern in 0..64_usize {
        let exist = move |call: usize| (pattern >> (call % 6)) & 1 == 1;
        let storage = Changing::new(inner.clone(), &changing, exist);
        let start = if pattern % 3 == 0 { "logical/m1/secret" } else { "" };

        let mut keys = keys_of(KeyScan::after(storage, 1 + pattern % 2, start)).await.unwrap();
        assert!(keys.is_sorted_by(|one, next| one < next), "{pattern}");
        keys.retain(|key| !changing.contains(&key.as_str()));
        assert!(keys.iter().eq(stable.iter().filter(|key| key.as_str() > start)), "{pattern}");
    }
}

#[tokio::test]
async fn the_checks_take_few_calls_whatever_the_number_of_secrets() {
    let mut keys = with_large("logical/m2/");
    keys.extend((0..3_000).map(|number| format!("logical/m1/{number}/1")));
    let folders = BTreeSet::from_iter(keys.iter().flat_map(|key| crate::folders_of(key))).len();

    let storage = Changing::new(storage_with(&keys).await, &[], |_| false);
    assert_eq!(keys_of(KeyScan::new(storage.clone(), 4)).await.unwrap().len(), keys.len());

    // Without the checks, a scan lists each folder once, and the large one in four pages.
    let further = storage.listings.load(SeqCst) - (folders + 4) + storage.reads.load(SeqCst);
    assert!(further <= 35, "{further}");
}
