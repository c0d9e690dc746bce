//! Tests of a storage that loses a response, breaks its contract, or changes between two reads.

use std::sync::Arc;

use barrier::{Barrier, Error, RollbackOptions};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Result, Storage, Version, Write, async_trait,
};
use testkit::flaky::{FlakyStorage, KINDS, Kind, Power};

use crate::support::{change_root_key, claim, fresh, other_root, root};

enum Fault {
    Panic,
    /// A write takes effect, but times out.
    LostResponse,
    NoVersions,
    /// A listing has no keys, but reports that more follow.
    EmptyPage,
    /// Another node applies the journal record directly after this node has read it.
    Recovery,
    /// The first check fails in this number of writes.
    Conflicts(usize),
    /// The storage accepts only a batch that asks for the reserve.
    Full,
    /// Each batch without writes reports that the check with this index has failed.
    FailedVerification(usize),
}

/// A test storage that has one fault, in the next call to which the fault applies.
struct FaultyStorage {
    inner: Arc<FlakyStorage>,
    fault: Mutex<Option<Fault>>,
}

#[async_trait]
impl Storage for FaultyStorage {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let entry = self.inner.get(op, key).await;
        if key.starts_with("core/journal/")
            && self.fault.lock().take_if(|fault| matches!(fault, Fault::Recovery)).is_some()
        {
            let other = Barrier::open(self.inner.clone(), &root()).await.unwrap();
            other.put("a", "newer").await.unwrap();
        }
        entry
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        if self.fault.lock().take_if(|fault| matches!(fault, Fault::EmptyPage)).is_some() {
            return Ok(Page { keys: Vec::new(), more: true });
        }
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        match &mut *self.fault.lock() {
            Some(Fault::Conflicts(left @ 1..)) => {
                *left -= 1;
                return Err(plugin_api::Error::check_failed(0));
            }
            Some(Fault::Full) if !storage::uses_reserve(writes) => {
                return Err(plugin_api::Error::new(ErrorKind::Full, "no space"));
            }
            Some(Fault::FailedVerification(index)) if writes.is_empty() => {
                return Err(plugin_api::Error::check_failed(*index));
            }
            _ => {}
        }

        let versions = self.inner.apply(op, checks, writes).await?;
        let fault = self.fault.lock().take_if(|it| !matches!(it, Fault::FailedVerification(_)));
        match fault {
            Some(Fault::Panic) => panic!("the test storage panics"),
            Some(Fault::LostResponse) => {
                Err(plugin_api::Error::new(ErrorKind::Timeout, "no answer").maybe_applied())
            }
            Some(Fault::NoVersions) => Ok(Vec::new()),
            _ => Ok(versions),
        }
    }
}

async fn with_fault(kind: Kind, fault: Fault) -> (Arc<FlakyStorage>, Barrier) {
    let (inner, _) = fresh(kind).await;
    let storage = Arc::new(FaultyStorage { inner: inner.clone(), fault: Mutex::default() });
    let barrier = Barrier::open(storage.clone(), &root()).await.unwrap();

    *storage.fault.lock() = Some(fault);
    (inner, barrier)
}

async fn put_two(barrier: &Barrier) -> barrier::Result<()> {
    let t = barrier.begin();
    t.put("a", "1");
    t.put("b", "1");
    t.commit().await
}

fn storage_error(error: Error) -> plugin_api::Error {
    let Error::Storage(cause) = error else { panic!("{error:?}") };
    cause
}

#[tokio::test]
async fn a_panic_leaves_the_outcome_unknown_and_blocks_no_later_commit() {
    for kind in KINDS {
        let (_, barrier) = with_fault(kind, Fault::Panic).await;
        let error = storage_error(barrier.put("a", "1").await.unwrap_err());
        assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Panicked, true), "{kind:?}");

        barrier.put("a", "2").await.unwrap();
        assert_eq!(barrier.get("a").await.unwrap().unwrap(), "2", "{kind:?}");
    }
}

#[tokio::test]
async fn an_unconfirmed_journal_record_is_deleted_and_reported_as_not_applied() {
    let (storage, barrier) = with_fault(Kind::Plain, Fault::LostResponse).await;
    let before = storage.entries();

    let error = storage_error(put_two(&barrier).await.unwrap_err());
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Timeout, false));
    assert_eq!(storage.entries(), before);
}

#[tokio::test]
async fn a_claim_without_a_version_is_an_error() {
    let (_, barrier) = with_fault(Kind::Checked, Fault::NoVersions).await;
    let found = barrier.find_claim("core/activation").await.unwrap();

    let error = storage_error(barrier.claim(found).await.unwrap_err());
    assert!(error.to_string().contains("no version"), "{error}");
}

#[tokio::test]
async fn an_empty_page_before_the_end_of_a_listing_is_an_error() {
    let (_, barrier) = with_fault(Kind::Checked, Fault::EmptyPage).await;
    let t = barrier.begin();
    t.put("d/a", "1");

    let error = storage_error(t.list("d/", "", 0).await.unwrap_err());
    assert!(error.to_string().contains("empty page"), "{error}");
}

#[tokio::test]
async fn a_journal_record_that_another_node_applies_first_is_no_corruption() {
    let (crashed, barrier) = fresh(Kind::Plain).await;
    crashed.power(Power::CutAfter(1));
    put_two(&barrier).await.unwrap();

    // A migration copies the record to a storage that several nodes share.
    let inner = FlakyStorage::new(Kind::Checked);
    inner.return_to(&crashed);
    let storage = Arc::new(FaultyStorage { inner, fault: Mutex::new(Some(Fault::Recovery)) });

    let barrier = Barrier::open(storage, &root()).await.unwrap();
    assert_eq!(barrier.get("a").await.unwrap().unwrap(), "newer");
    assert_eq!(barrier.get("b").await.unwrap().unwrap(), "1");
}

#[tokio::test]
async fn the_completion_of_an_interrupted_change_has_three_attempts() {
    for (conflicts, error) in [(2, None), (3, Some(Error::Conflict))] {
        let (inner, _) = fresh(Kind::Checked).await;
        inner.set("core/keyring-next", inner.raw("core/keyring").unwrap());
        let fault = Mutex::new(Some(Fault::Conflicts(conflicts)));

        let opened = Barrier::open(Arc::new(FaultyStorage { inner, fault }), &root()).await;
        assert_eq!(opened.err(), error);
    }
}

#[tokio::test]
async fn only_deletions_and_permitted_commits_use_the_reserve() {
    let cases: [(&[&str], _); 4] = [
        (&["delete"], None),
        (&["put"], Some(ErrorKind::Full)),
        (&["delete", "put"], Some(ErrorKind::Full)),
        (&["put", "allow"], None),
    ];

    for (steps, error) in cases {
        let (_, barrier) = with_fault(Kind::Checked, Fault::Full).await;
        let t = barrier.begin();
        for step in steps {
            match *step {
                "delete" => t.delete("a"),
                "put" => t.put("b", "1"),
                _ => t.allow_reserve(),
            }
        }

        assert_eq!(t.commit().await.err().map(|it| storage_error(it).kind), error, "{steps:?}");
    }
}

/// After an error, the operator would keep the old unseal keys, which no longer work.
#[tokio::test]
async fn a_root_key_change_succeeds_if_only_its_response_is_lost() {
    for kind in [Kind::Checked, Kind::Batched] {
        let (storage, barrier) = with_fault(kind, Fault::LostResponse).await;

        let changed = change_root_key(&storage, &barrier, other_root(), Vec::new()).await;

        assert_eq!(changed, Ok(()), "{kind:?}");
        assert!(barrier.verify_root_key(&other_root()).unwrap(), "{kind:?}");
        Barrier::open(storage, &other_root()).await.unwrap();
    }
}

#[tokio::test]
async fn the_failure_of_a_check_that_was_not_sent_is_no_rollback() {
    // The verification has two checks: one of the claim, and one of the written entry.
    for (index, error) in [(1, Error::Deposed), (2, Error::Conflict)] {
        let (_, barrier) = with_fault(Kind::Checked, Fault::FailedVerification(index)).await;
        let claim = claim(&barrier).await;
        let options = RollbackOptions { is_structure: |_| false, is_alone: false };
        barrier.protect_claim(&claim, options).await.unwrap();

        let t = barrier.begin().with_claim(Some(claim.clone()));
        t.put("a", "1");
        t.commit().await.unwrap();

        assert_eq!(barrier.confirm_claim(&claim).await, Err(error), "{index}");
    }
}
