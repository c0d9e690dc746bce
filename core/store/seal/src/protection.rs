//! The seals of a store: initialization, unseal, and the keys that authorize operations.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use barrier::Transaction;
use crypto::{RootKey, Secret};
use parking_lot::Mutex;
use plugin_api::{Storage, Write};
use prost::Message;
use tokio::{sync::Notify, time::timeout};

use self::draft::Draft;
pub use self::{
    change::KeyChange,
    join::wrapping_key_ids,
    maintain::{MaintenanceOutcome, NextStep},
    proof::SealFailure,
    wrapping_keys::{KeyMismatch, WrappingKey},
};
use crate::{
    AutoSeal, ConfiguredSeal, Error, InitParams, InitialKeys, Purpose, Quorum, QuorumProgress,
    Result, SHAMIR, SealConfig, SealName, ShareOutcome, Split, SplitRequest, StoredKeys,
    UnsealOutcome, UnsealedKeys,
    configured::Configuration,
    health::Health,
    records::{RECOVERY_KEY, Record, Records, Recovery},
    shamir, split, stored,
};

mod change;
mod compare;
mod draft;
mod join;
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
    attempt: Attempt,
    /// The health of the Shamir seals. Each provider has its own.
    shamir_health: BTreeMap<SealName, Arc<Health>>,
    /// Digests of the combined unseal keys that have opened a record.
    proven_keys: BTreeSet<[u8; 32]>,
}

/// Keys that operators have entered to unseal.
#[derive(Default)]
struct Attempt {
    /// Configuration of the unseal or recovery keys that are being entered. Keys for another seal,
    /// or after a rekey, begin a new attempt.
    keys: Option<SealConfig>,
    quorum: Option<Quorum>,
}

impl Protection {
    /// Creates the set of seals from the configuration. Without an enabled seal, this is a Shamir
    /// seal.
    pub fn new(seals: Vec<ConfiguredSeal>) -> Self {
        let seals = Arc::new(Configuration::new(seals));
        let (attempt, shamir_health, proven_keys) = Default::default();
        let state = State { seals, records: None, attempt, shamir_health, proven_keys };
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
            let same = seals.iter().filter(|seal| seal.name == name).flat_map(|it| &it.provider);
            same.for_each(|provider| provider.inherit(&previous));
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
        let Some((records, _)) = Records::read(storage).await? else {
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
            records.check_follows(&loaded)?;
            if loaded.others.iter().any(|record| records.find(&record.name()).is_err()) {
                self.intact_records(&StoredKeys::read(storage).await?).await?;
            }
        }
        self.match_and_install(records).await
    }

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
        config.unwrap_or_else(|| self.configuration().first().kind().to_owned())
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

    /// Returns the configuration of the keys that operators enter to unseal with this seal, and how
    /// many of them were entered. `None` stands for the main seal.
    pub fn unseal_keys(&self, seal: Option<&SealName>) -> Result<(SealConfig, QuorumProgress)> {
        let records = self.records().ok_or(Error::NotInitialized)?;
        let keys = key_config(&records, seal)?;
        let state = self.state.lock();
        let quorum =
            state.attempt.quorum.as_ref().filter(|_| state.attempt.keys.as_ref() == Some(&keys));
        let progress = quorum.map(Quorum::progress).unwrap_or_default();
        Ok((keys, progress))
    }

    /// Returns the number of keys of the main seal that were entered.
    pub fn progress(&self) -> QuorumProgress {
        self.unseal_keys(None).map(|(_, progress)| progress).unwrap_or_default()
    }

    /// Discards the unseal or recovery keys that were entered to unseal.
    pub fn reset(&self) {
        self.state.lock().attempt = Attempt::default();
    }

    /// Creates a root key and the entries that protect it. Does not write to the store. The other
    /// seals of the configuration get their records from [`maintain`](Self::maintain).
    pub async fn prepare(&self, params: &InitParams) -> Result<InitialKeys> {
        let seal = self.configuration().first();
        params.check_applicable(seal.kind(), seal.provider.is_some())?;
        let name = Some(seal.name.clone()).filter(|name| name.as_str() != seal.kind());
        let config = |split: &Split| SealConfig { name, ..SealConfig::new(seal.kind(), split) };
        let root_key = RootKey::generate();
        let (mut unseal_keys, mut recovery_keys) = (Vec::new(), Vec::new());
        let (records, seal_key) = match seal.provider.as_ref() {
            None => {
                let split = params.secret.check(Purpose::Seal)?;
                let kek = shamir::generate_key();
                unseal_keys = split.issue(&kek)?;
                let blob = shamir::wrap(&kek, &stored::encode(&root_key))?;
                (Records::new(config(&split), blob.encode_to_vec().into()), Some(kek))
            }
            Some(provider) => {
                let split = recovery_split(&params.recovery)?;
                let (blob, data_key) = provider.protect(&root_key, false).await?;
                let blob = blob.encode_to_vec().into();
                let mut records = Records::new(config(&Split::one()), blob);
                if let Some(split) = split {
                    let key = shamir::generate_key();
                    recovery_keys = split.issue(&key)?;
                    let config = SealConfig::new(SHAMIR, &split).with_verifier(&key);
                    let wrapped = match &data_key {
                        Some(data_key) => records.main.blob()?.with_secret(data_key, &key)?,
                        None => provider.wrap_to_store(&key).await?,
                    };
                    let key = Some(wrapped.encode_to_vec().into());
                    records.recovery = Some(Recovery { config, key });
                }
                (records, data_key)
            }
        };
        let put = |(key, value): (&str, Option<_>)| Some(Write::Put(key.to_owned(), value?));
        let records = records.entries()?.into_iter().filter_map(put).collect();
        Ok(InitialKeys { root_key, unseal_keys, recovery_keys, seal_key, records })
    }

    /// Enters an unseal key of a Shamir seal, or a recovery key if the main seal is an auto-unseal.
    /// `None` stands for the main seal.
    ///
    /// The last required key unseals. If a key was wrong, all keys must be entered again.
    pub async fn enter_key(
        &self,
        storage: &dyn Storage,
        seal: Option<&SealName>,
        key: Secret<Vec<u8>>,
    ) -> Result<UnsealOutcome> {
        let Some(shares) = self.collect(seal, key)? else {
            return Ok(UnsealOutcome::Progress(self.unseal_keys(seal)?.1));
        };
        let records = Records::require(storage).await?;
        let record = records.record_to_unseal(seal)?;
        let unsealed = if record.is_shamir() {
            let kek = shamir::combine(&shares)?;
            let root_key = record.open_shamir(&kek)?;
            let seal_key = records.is_main(record).then(|| kek.clone());
            UnsealedKeys { root_key, seal_key, entered: Some(kek) }
        } else {
            let key = self.verify_recovery_key(&records, &shares).await?;
            let unsealed = match self.is_migrating() {
                true => self.open_main(&records).await?,
                false => self.open(&records).await?,
            };
            UnsealedKeys { entered: Some(key), ..unsealed }
        };
        Ok(UnsealOutcome::Unsealed(unsealed))
    }

    /// Adds an unseal or recovery key to those that were entered. Returns all of them when they are
    /// complete.
    fn collect(
        &self,
        seal: Option<&SealName>,
        key: Secret<Vec<u8>>,
    ) -> Result<Option<Vec<Secret<Vec<u8>>>>> {
        let records = self.records().ok_or(Error::NotInitialized)?;
        let keys = key_config(&records, seal)?;
        let attempt = &mut self.state.lock().attempt;
        if attempt.keys.as_ref() != Some(&keys) {
            attempt.quorum = None;
        }
        let quorum = attempt.quorum.get_or_insert_with(|| Quorum::new(keys.threshold));
        attempt.keys = Some(keys);
        Ok(match quorum.enter_key(key)? {
            ShareOutcome::Complete(shares) => Some(shares),
            ShareOutcome::Repeated | ShareOutcome::Incomplete => None,
        })
    }

    /// Verifies a complete set of keys that authorizes an operation without a token: unseal keys of
    /// a Shamir seal, or recovery keys.
    ///
    /// The records alone prove nothing, because everybody who can write to the storage can replace
    /// them. So the keys must also match the barrier of the transaction.
    pub async fn verify_quorum(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        keys: &[Secret<Vec<u8>>],
    ) -> Result<()> {
        let draft = Draft::read(storage, transaction).await?;
        let main = &draft.records.main;
        if !main.is_shamir() {
            let key = split::combine(keys).map_err(|_| Error::RecoveryMismatch)?;
            return draft.verify_recovery_key(&key, &self.configuration()).await;
        }
        let is_correct = main.open_shamir(&shamir::combine(keys)?)? == transaction.root_key()?;
        if is_correct { Ok(()) } else { Err(Error::InvalidKey) }
    }

    /// Returns the combined recovery key if it matches the stored seal records. This is enough to
    /// unseal, which also needs the KMS, but not to authorize an operation.
    async fn verify_recovery_key(
        &self,
        records: &Records,
        shares: &[Secret<Vec<u8>>],
    ) -> Result<Secret<Vec<u8>>> {
        let recovery = records.recovery.as_ref().ok_or(Error::NoRecoveryKey)?;
        let given = split::combine(shares).map_err(|_| Error::RecoveryMismatch)?;
        let is_correct = match (recovery.config.verify(&given), &recovery.key) {
            (Some(is_correct), _) => is_correct,
            // Vault stores no verifier.
            (None, Some(stored)) => {
                let provider = self.main_provider(records)?;
                provider.unwrap(RECOVERY_KEY, stored).await? == given
            }
            (None, None) => return Err(Error::NoRecoveryKey),
        };
        if is_correct { Ok(given) } else { Err(Error::RecoveryMismatch) }
    }

    /// Returns the provider of the main seal.
    fn main_provider(&self, records: &Records) -> Result<AutoSeal> {
        let provider = self.configuration().main_provider(records).cloned();
        provider.ok_or_else(|| Error::NotConfigured(records.main.name()))
    }
}

/// Returns the configuration of the keys that operators enter for a seal.
fn key_config(records: &Records, seal: Option<&SealName>) -> Result<SealConfig> {
    let record = records.record_to_unseal(seal)?;
    match &records.recovery {
        _ if record.is_shamir() => Ok(record.config.clone()),
        Some(recovery) if records.is_main(record) => Ok(recovery.config.clone()),
        None if records.is_main(record) => Err(Error::NoRecoveryKey),
        _ => Err(Error::NoUnsealKeys(record.name())),
    }
}

/// Validates the requested number and threshold of recovery keys. Returns `None` for an empty
/// request, because operators may create these keys later.
fn recovery_split(request: &SplitRequest) -> Result<Option<Split>> {
    if request.is_empty() { Ok(None) } else { request.check(Purpose::Recovery).map(Some) }
}
