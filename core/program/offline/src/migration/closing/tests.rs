//! Tests of closing a source beside a server that was paused. A barrier with a claim plays the server.

use barrier::{Barrier, Claim, Store};
use crypto::RootKey;
use jiff::Timestamp;
use plugin_api::Capabilities;
use storage::Inmem;

use super::*;
use crate::migration::tests::{Limited, entries, is_marked, limited};

const SHARED: Properties = Properties::new(Placement::Shared);

struct PausedServer {
    storage: Arc<Limited>,
    barrier: Barrier,
    claim: Claim,
}

/// A migration that has verified its copy, and has not yet closed its source.
struct VerifiedCopy {
    source: Source,
    destination: Destination,
    storage: Arc<dyn Storage>,
}

impl PausedServer {
    async fn start(limits: Capabilities, has_gate: bool) -> Self {
        let storage = limited(limits, usize::MAX);
        let shared: Arc<dyn Storage> = storage.clone();
        let gate = WriteGate::new(&shared, SHARED).filter(|_| has_gate);
        let store =
            Store::new(gate.clone().map_or(shared, |it| it as Arc<dyn Storage>)).behind(gate);
        store.take_over().await.unwrap();

        let barrier =
            Barrier::initialize(store, &RootKey::generate(), Timestamp::now()).await.unwrap();
        let claim = barrier.claim(barrier.find_claim(CLAIM_KEY).await.unwrap()).await.unwrap();
        storage.put(op(), HEARTBEAT_KEY, "beat".into()).await.unwrap();
        Self { storage, barrier, claim }
    }

    async fn write(&self) -> barrier::Result<()> {
        let transaction = self.barrier.begin().with_claim(Some(self.claim.clone()));
        transaction.put("logical/late", "value");
        transaction.commit().await
    }

    async fn copy(&self) -> VerifiedCopy {
        let reporter = Reporter::new(&|_| ());
        let source = Source::with_complete_data(self.storage.clone(), 4).await.unwrap();
        let storage: Arc<dyn Storage> = Arc::new(Inmem::new());

        let mut destination = Destination::new(Arc::clone(&storage), 4);
        transfer::run(&source, &mut destination, None, &reporter).await.unwrap();
        VerifiedCopy { source, destination, storage }
    }
}

impl VerifiedCopy {
    async fn close(&mut self) -> Result<Option<u64>, String> {
        let reporter = Reporter::new(&|_| ());
        let closed = close_after_copy(&self.source, SHARED, &mut self.destination, &reporter).await;
        closed.map_err(|error| error.to_string())
    }
}

fn with_checks() -> Capabilities {
    Capabilities::basic().with_batches(100, 1 << 20).with_checks()
}

async fn assert_fenced(limits: Capabilities, has_gate: bool) {
    let server = PausedServer::start(limits, has_gate).await;
    server.write().await.unwrap();

    let mut copy = server.copy().await;
    assert_eq!(copy.close().await, Ok(Some(4)));
    assert!(matches!(server.write().await, Err(barrier::Error::Deposed)));

    // Both storages need the claim, which names the journal records and the history of replication.
    reopen(copy.source.storage(), SHARED).await.unwrap();
    let claim = read(copy.storage.as_ref(), CLAIM_KEY).await.unwrap();
    assert!(claim.is_some() && copy.source.get(CLAIM_KEY).await.unwrap() == claim);
    assert!(!is_marked(server.storage.as_ref()).await);
}

#[tokio::test]
async fn a_paused_server_cannot_write_to_a_closed_source() {
    assert_fenced(with_checks(), /* has_gate */ false).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_paused_server_cannot_write_to_a_closed_source_without_checks() {
    let basic = Capabilities::basic();
    tokio::join!(
        assert_fenced(basic, /* has_gate */ false),
        assert_fenced(basic, /* has_gate */ true)
    );
}

#[tokio::test]
async fn a_write_just_before_the_fence_fails_the_migration_and_stays_in_the_open_source() {
    let server = PausedServer::start(with_checks(), false).await;
    let mut copy = server.copy().await;
    server.write().await.unwrap();
    let before = entries(server.storage.clone()).await;

    let error = copy.close().await.unwrap_err();
    assert!(error.contains("\"logical/late\" is missing in the destination"), "{error}");
    assert_eq!(entries(server.storage.clone()).await, before);
    assert!(is_marked(copy.storage.as_ref()).await);
}

#[tokio::test]
async fn the_next_run_completes_a_closing_that_has_failed_at_any_write() {
    for writes in 0..3 {
        let server = PausedServer::start(with_checks(), false).await;
        let before = entries(server.storage.clone()).await;
        let mut copy = server.copy().await;

        server.storage.allow_writes(writes);
        let error = copy.close().await.unwrap_err();
        assert_eq!(error.contains("-unmark-source"), writes > 0, "{error}");
        server.storage.allow_writes(usize::MAX);

        copy.source = Source::with_complete_data(server.storage.clone(), 4).await.unwrap();
        assert_eq!(copy.source.was_closed, writes > 0);
        copy.destination.begin(&copy.source).await.unwrap();
        assert_eq!(copy.close().await, Ok(Some(3)));
        assert!(server.write().await.is_err());

        reopen(copy.source.storage(), SHARED).await.unwrap();
        assert_eq!(entries(server.storage.clone()).await, before);
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_write_that_was_paused_after_the_check_of_its_claim_is_not_acknowledged() {
    let server = PausedServer::start(Capabilities::basic(), false).await;
    let release = server.storage.hold_next_write();

    let pause = async {
        sleep(TAKEOVER_WAIT * 3 / 5).await;
        server.storage.delete(op(), CLAIM_KEY).await.unwrap();
        drop(release);
    };
    let (written, ()) = tokio::join!(server.write(), pause);
    assert!(matches!(written, Err(barrier::Error::Storage(error)) if error.maybe_applied));
}
