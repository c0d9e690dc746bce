//! Compares the storage and the HA lock of a configuration with those of a running cluster.
//!
//! An unsealed standby runs the same two tests. The active node writes a new heartbeat, which must
//! appear in this storage. Then the active node examines a test lock that this node holds. The
//! tests need no keys, so they work before the first start.

use config::{Config, Stanza};
use node::{
    LockMatch, TestLocks,
    inquiry::{Answer, HeartbeatWrite, Question},
};
use plugin_api::{Existing, Opened, Placement, Settings, Storage};
use plugin_host::{Catalog, ProviderKind};
use serde_json::Value;
use server::providers::{provider_name, storage_stanza};
use tokio::time::timeout;

use super::{TIMEOUT, limit, provider};

/// Number of heartbeats that must be missing before the storage counts as another one. A late write
/// can overwrite a single heartbeat.
const MISSING_MAX: usize = 3;

/// The result of [`compare_with_cluster`].
pub enum Comparison {
    /// The node has the storage and the HA lock of the active node.
    Same,
    /// The storage lacks what the active node has just written.
    OtherStorage,
    /// The HA lock does not exclude the active node.
    OtherLock,
    /// The test has no result, for this reason.
    Unknown(String),
}

/// Compares a shared storage and its HA lock with those of the active node. `ask` passes a question
/// to that node, and returns its answer if it has one.
pub fn compare_with_cluster(
    providers: &Catalog,
    config: &Config,
    ask: impl AsyncFn(Value) -> Option<Value>,
) -> Comparison {
    let ask = async |question: Question| {
        let answer = ask(serde_json::to_value(question).ok()?).await?;
        serde_json::from_value::<Answer>(answer).ok()
    };

    let compared = limit::runtime().and_then(|runtime| {
        let Some(state) = runtime.block_on(ask(Question::State)) else {
            return Ok(Comparison::Unknown("the active node has not answered".to_owned()));
        };

        let catalog = provider::load_plugins(providers.clone().for_stanzas(), config)?;
        let compared = runtime.block_on(compare(&catalog, config, &state, &ask));
        Ok(compared.unwrap_or_else(Comparison::Unknown))
    });
    compared.unwrap_or_else(|problem| Comparison::Unknown(problem.cause))
}

async fn compare(
    catalog: &Catalog,
    config: &Config,
    state: &Answer,
    ask: &impl AsyncFn(Question) -> Option<Answer>,
) -> Result<Comparison, String> {
    let opened = open(catalog, ProviderKind::Storage, &storage_stanza(catalog, config)).await?;
    let Some(storage) = opened.storage.clone() else { return Ok(Comparison::OtherStorage) };

    // The storage is tested first, because the test lock is a write that must not reach an
    // unrelated storage.
    let compared = match has_heartbeat(storage.as_ref(), ask).await {
        Ok(true) => compare_lock(catalog, config, opened, state, ask).await,
        Ok(false) => Ok(Comparison::OtherStorage),
        Err(why) => Err(why),
    };
    drop(timeout(TIMEOUT, storage.close()).await);
    compared
}

/// Reports whether a storage receives the new heartbeats of the active node.
async fn has_heartbeat(
    storage: &dyn Storage,
    ask: &impl AsyncFn(Question) -> Option<Answer>,
) -> Result<bool, String> {
    for _ in 0..MISSING_MAX {
        let written = ask(Question::Heartbeat).await.map(|answer| answer.heartbeat);
        let Some(HeartbeatWrite::Stored(heartbeat)) = written else {
            return Err("the active node cannot write to its storage".to_owned());
        };

        if heartbeat.is_in(storage).await.map_err(|error| format!("the storage fails: {error}"))? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Compares the HA lock with that of the active node, whose answer to `Question::State` is `state`.
async fn compare_lock(
    catalog: &Catalog,
    config: &Config,
    storage: Opened,
    state: &Answer,
    ask: &impl AsyncFn(Question) -> Option<Answer>,
) -> Result<Comparison, String> {
    // A clustered lock, such as Raft, becomes the cluster's lock when the node joins. So it matches
    // exactly if the active node has a clustered lock too.
    let placement = |it: &Stanza| catalog.properties(provider_name(&it.label)).placement;
    let is_clustered = config.ha_storage.as_ref().map(placement) == Some(Placement::Clustered);
    match (is_clustered, state.is_lock_member) {
        (true, true) => return Ok(Comparison::Same),
        (false, false) => {}
        _ => return Ok(Comparison::OtherLock),
    }

    let opened = match &config.ha_storage {
        Some(stanza) => open(catalog, ProviderKind::HaLock, stanza).await?,
        None => storage,
    };
    let Some(lock) = opened.ha_lock else { return Ok(Comparison::OtherLock) };

    let examine = async |owner| {
        let answer = ask(Question::Lock { owner }).await;
        answer.map(|answer| answer.lock_match).unwrap_or_default()
    };
    match TestLocks::new(lock).compare(examine).await {
        LockMatch::Same => Ok(Comparison::Same),
        LockMatch::Other => Ok(Comparison::OtherLock),
        LockMatch::Unknown => Err("the service of the HA lock has failed a call".to_owned()),
    }
}

/// Opens a provider without changing it. A database without tables yields no storage and no lock.
async fn open(catalog: &Catalog, kind: ProviderKind, stanza: &Stanza) -> Result<Opened, String> {
    let name = provider_name(&stanza.label);
    let opening = catalog.open_existing(kind, name, Settings::new(stanza.flat()));

    match timeout(TIMEOUT, opening).await {
        Ok(Ok(Existing::Open(opened))) => Ok(opened),
        Ok(Ok(Existing::NoTables(_))) => Ok(Opened::default()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("the {kind} {name:?} does not answer")),
    }
}
