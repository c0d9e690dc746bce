//! The seals of a store: their configuration, and the cache of their stored records.
//!
//! The submodules add the operations. Start with `initialize.rs`, `key_entry.rs` and `open.rs`. Each
//! later change of the records is a draft (`draft.rs`).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use plugin_api::Storage;
use tokio::{sync::Notify, time::timeout};

use self::key_entry::{UnsealAttempt, key_config};
pub use self::{
    change::KeyChange,
    independence::StopProbe,
    join::wrapping_key_ids,
    maintain::{MaintenanceOutcome, NextStep, RESTORED_SHAMIR},
    proof::SealFailure,
    wrapping_keys::{KeyMismatch, WrappingKey},
};
use crate::{
    AutoSeal, ConfiguredSeal, Error, Result, SHAMIR, SealConfig, SealName, StoredKeys,
    configured::Configuration,
    health::Health,
    records::{CheckedRecords, Record, Records},
};

mod change;
mod compare;
mod draft;
mod independence;
mod initialize;
mod join;
mod key_entry;
mod key_identity;
mod maintain;
mod open;
mod proof;
mod rewrap;
mod wrapping_keys;

/// The seals of a store. Each of them protects the same root key, so any one of them unseals.
///
/// The **main seal** is the one that is stored in the entries and the format of Vault. Its unseal
/// keys or recovery keys authorize operations. [`load`](Self::load) reads the stored records. Call
/// it at start, and before keys are entered.
pub struct Protection {
    state: Arc<Mutex<State>>,
    /// Signals a change of the seals to the task that calls [`maintain`](Self::maintain).
    changed: Arc<Notify>,
}

/// Name, configuration and role of one of the store's seals.
pub struct SealInfo {
    /// Name of the seal.
    pub name: SealName,
    /// Type of the seal and number of its unseal keys.
    pub config: SealConfig,
    /// Whether the unseal keys or recovery keys of this seal authorize operations.
    pub is_main: bool,
    /// Whether the configuration of this node contains the seal.
    pub is_configured: bool,
}

struct State {
    seals: Arc<Configuration>,
    /// Stored records of the seals. `None` before initialization.
    records: Option<Arc<Records>>,
    /// The keys that operators have entered so far to unseal.
    attempt: UnsealAttempt,
    /// The health of the Shamir seals. An [`AutoSeal`] keeps its own health.
    shamir_health: BTreeMap<SealName, Arc<Health>>,
    /// Digests of the combined unseal keys that have opened a record. `unseal_key` in `proof.rs`
    /// returns only these keys.
    proven_keys: BTreeSet<[u8; 32]>,
}

impl Protection {
    /// Creates the set of seals from the configuration. Without an enabled seal, this is a Shamir
    /// seal.
    pub fn new(seals: Vec<ConfiguredSeal>) -> Self {
        let state = State {
            seals: Arc::new(Configuration::new(seals)),
            records: None,
            attempt: UnsealAttempt::default(),
            shamir_health: BTreeMap::new(),
            proven_keys: BTreeSet::new(),
        };
        Self { state: Arc::new(Mutex::new(state)), changed: Arc::default() }
    }

    /// Creates a set of seals that contains only a Shamir seal.
    pub fn shamir() -> Self {
        Self::new(Vec::new())
    }

    /// Creates a set of seals that contains one seal for auto-unseal.
    pub fn auto(provider: AutoSeal) -> Self {
        Self::new(vec![ConfiguredSeal::auto(provider)])
    }

    /// Replaces the seals in the configuration. The next [`maintain`](Self::maintain) updates the
    /// stored seal records. A seal inherits the failed proof of the old seal with its name, so a
    /// reload alone does not make it healthy.
    pub fn configure(&self, seals: Vec<ConfiguredSeal>) {
        for (name, previous) in self.providers() {
            let with_same_name = seals.iter().filter(|seal| seal.name == name);
            for provider in with_same_name.flat_map(|seal| &seal.provider) {
                provider.inherit(&previous);
            }
        }

        let seals = Configuration::new(seals);
        let mut state = self.state.lock();
        if let Some(records) = &state.records {
            seals.note_records(records);
        }
        state.seals = Arc::new(seals);
        self.changed.notify_one();
    }

    /// Loads the seal records from the store. Returns whether the store is initialized. Keys that
    /// were already entered are kept, unless their configuration has changed.
    pub async fn load(&self, storage: &dyn Storage) -> Result<bool> {
        let Some(CheckedRecords { records, .. }) = Records::read(storage).await? else {
            self.state.lock().records = None;
            return Ok(false);
        };

        self.match_and_install(records).await?;
        Ok(true)
    }

    /// Loads the seal records on an unsealed node. It keeps the loaded ones if the stored ones are
    /// missing or damaged, because a [`rewrap`](Self::rewrap) needs them.
    pub async fn reload(&self, storage: &dyn Storage) -> Result<()> {
        let records = Records::require(storage).await?;

        if let Some(loaded) = self.records() {
            // A restore or a rollback may have brought back a record whose key is lost.
            if loaded.entries()? != records.entries()? {
                self.request_proofs();
            }
            records.check_unaltered_since(&loaded)?;

            // A missing record is corruption, unless its seal was removed. `intact_records` tells
            // the two apart, and fails for corruption.
            if loaded.others.iter().any(|record| !records.contains(&record.name())) {
                self.intact_records(&StoredKeys::read(storage).await?).await?;
            }
        }

        self.match_and_install(records).await
    }

    /// Caches the records. First finds out to which configured seal the main record belongs, if the
    /// names do not show this.
    async fn match_and_install(&self, records: Records) -> Result<()> {
        if self.configuration().possible_main(&records).is_some() {
            // A KMS that is down must not prevent a start or a failover. `maintain` asks again.
            let detection = Box::pin(self.detect_completed_migration(&records));
            let _ = timeout(open::SLOW_SEAL_WAIT, detection).await;
        }
        self.install(records)
    }

    /// Caches the stored records of the seals, if one of these seals can unseal the server.
    fn install(&self, records: Records) -> Result<()> {
        let mut state = self.state.lock();
        state.seals.check_usable(&records)?;
        state.seals.note_records(&records);
        state.records = Some(Arc::new(records));
        Ok(())
    }

    fn configuration(&self) -> Arc<Configuration> {
        Arc::clone(&self.state.lock().seals)
    }

    fn records(&self) -> Option<Arc<Records>> {
        self.state.lock().records.clone()
    }

    /// Returns the seals that can open the store. The main seal comes first.
    pub fn seals(&self) -> Vec<SealInfo> {
        let Some(records) = self.records() else { return Vec::new() };
        let configuration = self.configuration();

        let info = |record: &Record| SealInfo {
            name: record.name(),
            config: record.config.clone(),
            is_main: records.is_main(record),
            is_configured: configuration.owner(&records, record).is_some_and(|it| !it.is_disabled),
        };
        records.all().map(info).collect()
    }

    /// Returns the type of the main seal: `shamir`, or the type of the provider.
    pub fn kind(&self) -> String {
        let config = self.config().map(|config| config.kind);
        config.unwrap_or_else(|| self.configuration().preferred().kind().to_owned())
    }

    /// Reports whether the main seal is an auto-unseal.
    pub fn is_auto(&self) -> bool {
        self.kind() != SHAMIR
    }

    /// Returns the enabled seals that can unseal the server without operators.
    pub fn providers(&self) -> Vec<(SealName, AutoSeal)> {
        let provider =
            |seal: &ConfiguredSeal| Some((seal.name.clone(), seal.provider.as_ref()?.clone()));
        self.configuration().enabled().filter_map(provider).collect()
    }

    /// Reports whether the store has no record of any enabled seal. Operators must then enter the
    /// keys of the previous seal, to migrate to the new one.
    pub fn is_migrating(&self) -> bool {
        let seals = self.configuration();
        let has_no_record =
            |records: &Records| seals.enabled().all(|seal| seals.record(records, seal).is_none());
        self.records().is_some_and(|records| has_no_record(&records))
    }

    /// Reports whether the new seal of a migration has its record, but has not replaced the main
    /// seal yet. A start may still need the stanza of the previous seal.
    pub fn is_finishing_migration(&self) -> bool {
        self.records().is_some_and(|records| records.others.iter().any(|it| it.becomes_main))
    }

    /// Returns the loaded configuration of the main seal, or `None` before initialization.
    pub fn config(&self) -> Option<SealConfig> {
        self.records().map(|records| records.main.config.clone())
    }

    /// Returns the configuration of the keys that authorize operations: the unseal keys of a Shamir
    /// seal, or the recovery keys of an auto-unseal. Returns `None` if there are no such keys.
    pub fn authority(&self) -> Option<SealConfig> {
        self.records().and_then(|records| key_config(&records, None).ok())
    }

    /// Returns the provider of the main seal.
    fn main_provider(&self, records: &Records) -> Result<AutoSeal> {
        let provider = self.configuration().main_provider(records).cloned();
        provider.ok_or_else(|| Error::NotConfigured(records.main.name()))
    }
}
