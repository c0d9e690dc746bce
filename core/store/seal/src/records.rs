//! Records of all seals in the store. They are not encrypted by the barrier, because they open it.
//!
//! | entry | content |
//! |---|---|
//! | `core/hsm/barrier-unseal-keys` | root key, encrypted with the key of the main seal |
//! | `core/seal-config` | configuration of the main seal |
//! | `core/recovery-key` | combined recovery key, encrypted by the main seal |
//! | `core/recovery-config` | configuration of the recovery keys |
//! | `core/seals` | the other seals, each with its configuration and the encrypted root key |
//!
//! The first four entries have Vault's formats. Each change of the records checks that all entries
//! are unchanged, so changes of different seals never overwrite each other.

use std::iter;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use crypto::{RootKey, Secret};
use futures_util::future::try_join_all;
use plugin_api::{Check, Storage};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{
    BlobInfo, Error, Result, SHAMIR, SealConfig, SealName, blob::ShareCounts, shamir, stored,
};

pub(crate) const ROOT_KEY: &str = "core/hsm/barrier-unseal-keys";
const CONFIG: &str = "core/seal-config";
pub(crate) const RECOVERY_KEY: &str = "core/recovery-key";
const RECOVERY_CONFIG: &str = "core/recovery-config";
pub(crate) const OTHERS: &str = "core/seals";
/// The storage keys of the records, in the order of [`Records::entries`]. The Raft backend has the
/// same list (`storage-raft/src/storage.rs`).
pub(crate) const KEYS: [&str; 5] = [ROOT_KEY, CONFIG, RECOVERY_KEY, RECOVERY_CONFIG, OTHERS];

/// The stored values of the [`KEYS`].
type Entries = [Option<Bytes>; 5];

/// The stored values of the [`KEYS`], with one check for each that holds while it is unchanged.
pub(crate) struct CheckedEntries {
    entries: Entries,
    pub(crate) checks: Vec<Check>,
}

/// The stored records, with checks that hold as long as no record changes.
pub(crate) struct CheckedRecords {
    pub(crate) records: Records,
    pub(crate) checks: Vec<Check>,
}

/// Stored records of all seals.
#[derive(Clone)]
pub(crate) struct Records {
    /// Seal whose entries have Vault's storage keys. Its unseal keys or recovery keys authorize
    /// operations.
    pub(crate) main: Record,
    pub(crate) others: Vec<Record>,
    /// Stored record of the recovery keys. `None` if the main seal is a Shamir seal, or if nobody
    /// has created them yet.
    pub(crate) recovery: Option<Recovery>,
}

/// Stored record of a seal: its configuration and its encrypted copy of the root key.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Record {
    pub(crate) config: SealConfig,
    /// Root key as this seal has encrypted it: an encoded [`BlobInfo`].
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub(crate) root_key: Bytes,
    /// Whether this seal is about to replace the main seal.
    #[serde(default)]
    pub(crate) becomes_main: bool,
}

/// Stored configuration of the recovery keys, with their encrypted combined key.
#[derive(Clone)]
pub(crate) struct Recovery {
    pub(crate) config: SealConfig,
    /// Encrypted combined recovery key. `None` if only its verifier is left.
    pub(crate) key: Option<Bytes>,
}

impl Record {
    pub(crate) fn name(&self) -> SealName {
        self.config.name.clone().unwrap_or_else(|| SealName::of_kind(&self.config.kind))
    }

    pub(crate) fn is_shamir(&self) -> bool {
        self.config.kind == SHAMIR
    }

    /// Reports whether two records have the same seal type and threshold.
    fn has_same_settings(&self, other: &Self) -> bool {
        self.config.kind == other.config.kind && self.config.threshold == other.config.threshold
    }

    /// Parses the encrypted root key.
    pub(crate) fn blob(&self) -> Result<BlobInfo> {
        BlobInfo::decode_stored(ROOT_KEY, &self.root_key)
    }

    /// Decrypts the root key of a Shamir seal with its combined unseal key.
    pub(crate) fn open_shamir(&self, kek: &Secret<Vec<u8>>) -> Result<RootKey> {
        stored::decode(ROOT_KEY, &shamir::unwrap(kek, ROOT_KEY, &self.root_key)?)
    }
}

impl Records {
    /// Creates the seal records for a store that has only a main seal.
    pub(crate) fn new(config: SealConfig, root_key: Bytes) -> Self {
        let main = Record { config, root_key, becomes_main: false };
        Self { main, others: Vec::new(), recovery: None }
    }

    /// Reads the seal records. Returns `None` if the store is not initialized.
    pub(crate) async fn read(storage: &dyn Storage) -> Result<Option<CheckedRecords>> {
        let CheckedEntries { entries, checks } = Self::read_entries(storage).await?;
        Ok(Self::parse(entries, storage)?.map(|records| CheckedRecords { records, checks }))
    }

    /// Fails if a seal has the same wrapped key as in `earlier`, but another configuration. No
    /// operation does that, and nothing else protects the type or the threshold against damage.
    pub(crate) fn check_unaltered_since(&self, earlier: &Self) -> Result<()> {
        let is_altered = |record: &&Record| {
            earlier
                .all()
                .any(|old| old.root_key == record.root_key && !old.has_same_settings(record))
        };
        let Some(altered) = self.all().find(is_altered) else { return Ok(()) };

        let key = if self.is_main(altered) { CONFIG } else { OTHERS };
        Err(Error::corrupt(key, "the type or the threshold of a seal has changed"))
    }

    /// Reads the entries of the records, each with the check that it is unchanged.
    pub(crate) async fn read_entries(storage: &dyn Storage) -> Result<CheckedEntries> {
        let reads = KEYS.map(|key| storage.get(stored::op(), key));
        let found = try_join_all(reads).await.map_err(Error::Storage)?;

        let mut entries = Entries::default();
        let mut checks = Vec::new();
        for ((key, entry), value) in KEYS.into_iter().zip(found).zip(&mut entries) {
            checks.push(match &entry {
                Some(entry) => Check::VersionIs(key.to_owned(), entry.version),
                None => Check::Absent(key.to_owned()),
            });
            *value = entry.map(|entry| entry.value);
        }
        Ok(CheckedEntries { entries, checks })
    }

    /// Parses the entries of the records. Returns `None` if the store is not initialized.
    fn parse(entries: Entries, storage: &dyn Storage) -> Result<Option<Self>> {
        let [root_key, Some(config), recovery_key, recovery_config, others] = entries else {
            return Ok(None);
        };

        let config = SealConfig::decode(CONFIG, &config)?;
        let mut records = Self::new(config, root_key.unwrap_or_default());
        if let Some(others) = others {
            records.others = serde_json::from_slice(&others)
                .map_err(|_| Error::corrupt(OTHERS, "it is not a valid JSON list of seals"))?;
        }

        if records.main.is_shamir() {
            records.read_share_counts(storage)?;
        } else if let Some(config) = recovery_config {
            let config = SealConfig::decode_recovery(RECOVERY_CONFIG, &config)?;
            records.recovery = config.map(|config| Recovery { config, key: recovery_key });
        }
        Ok(Some(records))
    }

    /// Reads the seal records of an initialized store.
    pub(crate) async fn require(storage: &dyn Storage) -> Result<Self> {
        let found = Self::read(storage).await?;
        found.map(|found| found.records).ok_or(Error::NotInitialized)
    }

    /// Takes the seal's threshold and number of key shares from the stored root key entry, if
    /// `BlobInfo::with_split` has recorded them there. A storage without atomic batches may contain
    /// the new root key, but still the old configuration. A migration copies this state to any
    /// other storage.
    fn read_share_counts(&mut self, storage: &dyn Storage) -> Result<()> {
        let split = match self.main.blob() {
            // With atomic batches the stored configuration is current. The unseal reports the
            // damaged blob.
            Err(_) if storage.capabilities().atomic_batch() => None,
            blob => blob?.split(),
        };

        if let Some(ShareCounts { threshold, shares }) = split {
            self.main.config.threshold = threshold;
            self.main.config.shares = shares;
        }
        Ok(())
    }

    /// Returns all storage entries of the seals with their values. On a storage without atomic
    /// batches, they are written in this order.
    pub(crate) fn entries(&self) -> Result<[(&'static str, Option<Bytes>); 5]> {
        let recovery = self.recovery.as_ref();
        let recovery_config = recovery.map(|it| it.config.encode(RECOVERY_CONFIG)).transpose()?;
        let others = serde_json::to_vec(&self.others)
            .map_err(|_| Error::corrupt(OTHERS, "cannot encode the list of seals as JSON"))?;

        Ok([
            (ROOT_KEY, Some(self.main.root_key.clone())),
            (CONFIG, Some(self.main.config.encode(CONFIG)?)),
            (RECOVERY_KEY, recovery.and_then(|it| it.key.clone())),
            (RECOVERY_CONFIG, recovery_config),
            (OTHERS, (!self.others.is_empty()).then(|| others.into())),
        ])
    }

    /// Returns the records of all seals, the main seal's first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Record> {
        iter::once(&self.main).chain(&self.others)
    }

    /// Works like [`all`](Self::all), in the same order.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        iter::once(&mut self.main).chain(&mut self.others)
    }

    /// Reports whether a record is the main one. It must be borrowed from `self`: this compares
    /// addresses, so a clone is never the main record.
    pub(crate) fn is_main(&self, record: &Record) -> bool {
        std::ptr::eq(record, &self.main)
    }

    /// Returns the wrapped recovery key, if the seal of this record has wrapped one.
    pub(crate) fn recovery_blob(&self, record: &Record) -> Option<BlobInfo> {
        let recovery = self.recovery.as_ref().filter(|_| self.is_main(record))?;
        BlobInfo::decode_stored(RECOVERY_KEY, recovery.key.as_ref()?).ok()
    }

    /// Returns the record of the seal whose keys operators enter. If `seal` is `None`, this is the
    /// main seal, or the Shamir seal that is about to replace it.
    pub(crate) fn record_to_unseal(&self, seal: Option<&SealName>) -> Result<&Record> {
        if let Some(name) = seal {
            return self.find(name);
        }

        let next = self.others.iter().find(|record| record.becomes_main && record.is_shamir());
        Ok(next.unwrap_or(&self.main))
    }

    /// Reports whether the seal with this name has a record.
    pub(crate) fn contains(&self, name: &SealName) -> bool {
        self.all().any(|record| record.name() == *name)
    }

    /// Returns the record of the seal with this name.
    pub(crate) fn find(&self, name: &SealName) -> Result<&Record> {
        let found = self.all().find(|record| record.name() == *name);
        found.ok_or_else(|| Error::UnknownSeal(name.clone()))
    }
}

fn to_base64<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    let text = String::deserialize(deserializer)?;
    STANDARD.decode(text).map(Bytes::from).map_err(de::Error::custom)
}
