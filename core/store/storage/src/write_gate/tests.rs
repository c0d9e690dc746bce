//! Tests of the gate's use of compare-and-swap. The simulation tests the other rules.

use std::{mem, sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, ErrorKind, Op, Page, Properties, Result, Storage, Version, Write,
    key::WRITER_KEY,
};

use super::{WriteGate, is_gate_taken};
use crate::Inmem;

const KEY: &str = "logical/a";

/// A storage that can compare and swap, and records its calls for [`KEY`].
#[derive(Default)]
struct Recording {
    data: Inmem,
    has_all_checks: bool,
    calls: Mutex<Vec<&'static str>>,
    last_checks: Mutex<Vec<Check>>,
    /// A value that another node stores in the entry of the gate, just before the next write.
    overtaking: Mutex<Option<&'static str>>,
}

#[async_trait]
impl Storage for Recording {
    fn capabilities(&self) -> Capabilities {
        let basic = Capabilities::basic();
        if self.has_all_checks { basic.with_checks() } else { basic }
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        if key == KEY {
            self.calls.lock().push("get");
        }
        self.data.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.data.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch_or_swap(checks, writes)?;
        if writes.iter().any(|write| write.key() == KEY) {
            self.calls.lock().push("apply");
            *self.last_checks.lock() = checks.to_vec();
        }

        let overtaking = self.overtaking.lock().take();
        if let Some(value) = overtaking {
            self.data.put(op, WRITER_KEY, value.into()).await?;
        }
        self.data.apply(op, checks, writes).await
    }
}

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

async fn open_gate(backend: &Arc<Recording>) -> Arc<WriteGate> {
    let storage: Arc<dyn Storage> = backend.clone();
    let gate = WriteGate::new(&storage, Properties::default().with_own_key_checks()).unwrap();
    gate.open("id".to_owned()).await.unwrap();
    gate
}

#[tokio::test]
async fn a_late_put_cannot_replace_a_newer_value() {
    let backend = Arc::new(Recording::default());
    let gate = open_gate(&backend).await;

    // The first put creates the key, and the second one replaces it.
    for _ in 0..2 {
        gate.put(op(), KEY, "old".into()).await.unwrap();
        let checks = backend.last_checks.lock().clone();
        backend.data.put(op(), KEY, "new".into()).await.unwrap();

        let late = [Write::Put(KEY.to_owned(), "old".into())];
        let error = backend.apply(op(), &checks, &late).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Conflict);
    }
}

#[tokio::test]
async fn a_late_deletion_cannot_remove_a_newer_value_if_the_storage_has_all_checks() {
    let backend = Arc::new(Recording { has_all_checks: true, ..Recording::default() });
    let gate = open_gate(&backend).await;
    backend.data.put(op(), KEY, "old".into()).await.unwrap();

    gate.delete(op(), KEY).await.unwrap();
    assert_eq!(backend.data.get(op(), KEY).await.unwrap(), None);

    let checks = backend.last_checks.lock().clone();
    backend.data.put(op(), KEY, "new".into()).await.unwrap();
    let late = backend.apply(op(), &checks, &[Write::Delete(KEY.to_owned())]).await;
    assert_eq!(late.unwrap_err().kind, ErrorKind::Conflict);
}

#[tokio::test]
async fn only_an_unknown_version_costs_further_calls() {
    let backend = Arc::new(Recording::default());
    let gate = open_gate(&backend).await;
    let calls = || mem::take(&mut *backend.calls.lock());

    gate.put(op(), KEY, "created".into()).await.unwrap();
    gate.put(op(), KEY, "replaced".into()).await.unwrap();
    gate.delete(op(), KEY).await.unwrap();
    gate.put(op(), KEY, "created again".into()).await.unwrap();
    assert_eq!(calls(), ["apply"; 4]);

    backend.data.put(op(), KEY, "read".into()).await.unwrap();
    gate.get(op(), KEY).await.unwrap();
    gate.put(op(), KEY, "after a read".into()).await.unwrap();
    assert_eq!(calls(), ["get", "apply"]);

    backend.data.put(op(), KEY, "unknown".into()).await.unwrap();
    gate.put(op(), KEY, "last".into()).await.unwrap();
    assert_eq!(calls(), ["apply", "get", "apply"]);
    assert_eq!(gate.get(op(), KEY).await.unwrap().unwrap().value, "last");
}

#[tokio::test]
async fn an_empty_folder_is_listed_again_after_a_change() {
    let backend = Arc::new(Recording::default());
    let gate = open_gate(&backend).await;
    let list = async |folder: &str| gate.list(op(), folder, "", 0).await.unwrap().keys;

    for folder in ["own/", "foreign/", "taken/"] {
        assert!(list(folder).await.is_empty());
    }
    backend.data.put(op(), "foreign/a", "1".into()).await.unwrap();
    backend.data.put(op(), "taken/a", "1".into()).await.unwrap();
    assert!(list("foreign/").await.is_empty(), "the gate has asked the storage");

    gate.put(op(), "own/deep/a", "1".into()).await.unwrap();
    assert_eq!(list("own/").await, ["deep/"]);

    gate.list(op(), "", "d", 1).await.unwrap();
    assert_eq!(list("foreign/").await, ["a"]);

    gate.open("next".to_owned()).await.unwrap();
    assert_eq!(list("taken/").await, ["a"]);
}

#[tokio::test]
async fn a_handover_during_the_takeover_is_no_lost_contest() {
    for (overtaking, is_lost) in [("free former", false), ("rival", true)] {
        let backend = Arc::new(Recording::default());
        backend.data.put(op(), WRITER_KEY, "former".into()).await.unwrap();
        *backend.overtaking.lock() = Some(overtaking);

        let storage: Arc<dyn Storage> = backend;
        let gate = WriteGate::new(&storage, Properties::default().with_own_key_checks()).unwrap();
        let opened = gate.open("id".to_owned()).await;

        assert_eq!(opened.map_err(|error| is_gate_taken(&error)).err(), is_lost.then_some(true));
    }
}

#[tokio::test]
async fn a_gate_whose_entry_is_missing_stops_writing_and_opens_again() {
    let backend = Arc::new(Recording::default());
    let gate = open_gate(&backend).await;

    backend.data.delete(op(), WRITER_KEY).await.unwrap();
    testkit::poll::until("the gate stops writing", async || !gate.is_open()).await;
    gate.put(op(), KEY, "fenced".into()).await.unwrap_err();

    gate.open("next".to_owned()).await.unwrap();
    gate.put(op(), KEY, "written".into()).await.unwrap();
}

#[tokio::test]
async fn a_gate_that_is_freed_while_it_opens_ends_closed() {
    let backend = Arc::new(Recording::default());
    let gate = open_gate(&backend).await;

    // Both calls wait for this lock, and get it in their order.
    let own = gate.own.lock().await;
    let (opened, closed, ()) = tokio::join!(biased; gate.open("next".to_owned()), gate.close_gate(op()), async {
        drop(own);
    });
    opened.unwrap();
    closed.unwrap();

    let mark = backend.data.get(op(), WRITER_KEY).await.unwrap().unwrap();
    assert_eq!(mark.value, "free id");
    assert!(gate.is_closed());
}
