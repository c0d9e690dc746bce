//! Tests of the log lines about failed provider calls: their content and their number.

use std::{
    io::Write,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version,
};

use super::{Access, FailureLog, INTERVAL, State};
use crate::{
    ProviderKind,
    runtime::{metrics::ProviderMetrics, storage::ReloadableStorage},
};

/// A storage whose reads work and whose writes fail with this error.
struct FullDisk(Error);

#[async_trait]
impl Storage for FullDisk {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, _op: Op, _key: &str) -> Result<Option<Entry>> {
        Ok(None)
    }

    async fn list(&self, _op: Op, _prefix: &str, _after: &str, _limit: usize) -> Result<Page> {
        Ok(Page::default())
    }

    async fn apply(
        &self,
        _op: Op,
        _checks: &[Check],
        _writes: &[plugin_api::Write],
    ) -> Result<Vec<Version>> {
        Err(self.0.clone())
    }
}

/// Sends log lines to the test.
struct LogWriter(mpsc::Sender<Vec<u8>>);

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(std::io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs work, and returns its log output.
async fn log_of(work: impl Future<Output = ()>) -> String {
    let (sender, lines) = mpsc::channel();
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(move || LogWriter(sender.clone()))
        .finish();
    let guard = tracing::subscriber::set_default(subscriber);
    work.await;
    drop(guard);
    lines.try_iter().map(|line| String::from_utf8(line).unwrap()).collect()
}

/// Makes 100 storage writes that fail with `error` and 100 successful reads, and returns the log
/// output.
async fn logged(error: Error) -> String {
    log_of(async {
        let metrics = ProviderMetrics::new(ProviderKind::Storage, "mystore");
        let storage = ReloadableStorage::new(Arc::new(FullDisk(error)), None, true, &metrics);
        let op = || Op::within(Duration::from_secs(10));
        for _ in 0..100 {
            storage.put(op(), "a/key", "the-value".into()).await.unwrap_err();
            storage.get(op(), "a/key").await.unwrap();
        }
    })
    .await
}

#[tokio::test]
async fn a_cancelled_call_is_logged_only_after_its_deadline() {
    let put =
        ProviderMetrics::new(ProviderKind::Storage, "mystore").operation("put", Access::Writes);
    let cancel = async |limit| drop(put.start(Op::within(limit)));

    assert_eq!(log_of(cancel(Duration::from_secs(60))).await, "");
    assert_eq!(logged(Error::new(ErrorKind::Cancelled, "the storage is closed")).await, "");
    assert!(log_of(cancel(Duration::ZERO)).await.contains("error=Timeout"));
}

#[tokio::test]
async fn a_refused_blob_is_not_logged_but_an_outage_of_the_seal_is() {
    let fail = async |kind| {
        let error = Error::new(kind, "cannot decrypt");
        FailureLog::new(Access::Unwraps).add(ProviderKind::Seal, "myseal", "unwrap", &error);
    };

    assert_eq!(log_of(fail(ErrorKind::PermissionDenied)).await, "");
    for kind in [ErrorKind::Unavailable, ErrorKind::Unauthenticated] {
        assert!(log_of(fail(kind)).await.contains("a call of the seal failed"), "{kind:?}");
    }
}

#[tokio::test]
async fn failed_writes_are_logged_once() {
    let full = Error::new(ErrorKind::Full, "no space left\non the device");
    let log = logged(full.clone()).await;
    assert_eq!(log.lines().count(), 1, "{log}");
    for words in [
        "WARN",
        "a call of the storage failed: nothing was written",
        "provider=\"mystore\"",
        "operation=\"put\"",
        "error=Full",
        "no space left\\non the device",
    ] {
        assert!(log.contains(words), "{words}: {log}");
    }
    assert!(!log.contains("the-value") && !log.contains("a/key"), "{log}");
    let log = logged(full.maybe_applied()).await;
    assert!(log.contains("it is unknown whether the write took effect"), "{log}");
}

#[tokio::test]
async fn conflicts_are_not_logged() {
    assert_eq!(logged(Error::check_failed(0)).await, "");
}

#[test]
fn skipped_failures_are_counted() {
    let (mut state, start) = (State::default(), Instant::now());
    assert_eq!(state.admit(start), Some(0));
    assert_eq!(state.admit(start), None);
    assert_eq!(state.admit(start + INTERVAL / 2), None);
    assert_eq!(state.admit(start + INTERVAL), Some(2));
    assert_eq!(state.admit(start + INTERVAL), None);
}
