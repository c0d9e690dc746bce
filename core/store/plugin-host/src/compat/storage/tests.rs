//! Tests of conflicts whose cause has disappeared when the checked keys are read again.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};

use super::{ATTEMPTS_MAX, EarlierStorage};

/// An empty storage whose first batches fail with `error`.
struct Failing {
    error: Error,
    failures: usize,
    calls: AtomicUsize,
}

#[async_trait]
impl Storage for Failing {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic().with_batches(10, 1_000).with_checks()
    }

    async fn get(&self, _: Op, _: &str) -> Result<Option<Entry>> {
        Ok(None)
    }

    async fn list(&self, _: Op, _: &str, _: &str, _: usize) -> Result<Page> {
        Ok(Page::default())
    }

    async fn apply(&self, _: Op, _: &[Check], _: &[Write]) -> Result<Vec<Version>> {
        let fails = self.calls.fetch_add(1, Ordering::Relaxed) < self.failures;
        if fails { Err(self.error.clone()) } else { Ok(vec![Version::NONE]) }
    }
}

/// Applies a batch whose checks hold. Returns the result and the number of attempts.
async fn apply(error: Error, failures: usize) -> (Result<Vec<Version>>, usize) {
    let failing = Arc::new(Failing { error, failures, calls: AtomicUsize::new(0) });
    let storage = EarlierStorage { adapter: failing.clone() };
    let checks = [Check::Absent("a".to_owned()), Check::Absent("b".to_owned())];
    let op = Op::within(Duration::from_secs(60));
    let result = storage.apply(op, &checks, &[Write::Delete("c".to_owned())]).await;
    (result, failing.calls.load(Ordering::Relaxed))
}

#[tokio::test]
async fn a_batch_is_repeated_only_if_nothing_was_written() {
    let conflict = Error::new(ErrorKind::Conflict, "a check failed");
    assert_eq!(apply(conflict.clone(), 2).await, (Ok(vec![Version::NONE]), 3));
    let (endless, attempts) = apply(conflict.clone(), usize::MAX).await;
    assert_eq!((endless.unwrap_err().kind, attempts), (ErrorKind::Conflict, ATTEMPTS_MAX));
    for error in [conflict.maybe_applied(), Error::new(ErrorKind::Timeout, "no answer")] {
        assert_eq!(apply(error.clone(), 1).await, (Err(error), 1));
    }
}
