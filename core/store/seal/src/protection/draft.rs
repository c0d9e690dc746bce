//! A change of the seals' records on an unsealed node.

use std::collections::BTreeMap;

use barrier::Transaction;
use bytes::Bytes;
use crypto::{RootKey, Secret};
use plugin_api::{Check, Storage};
use prost::Message;

use crate::{
    AutoSeal, BlobInfo, Error, Result, SealConfig, SealName,
    auto::WithDataKey,
    configured::Configuration,
    records::{CheckedRecords, Record, Records},
    retired::{OnRetired, RETIRED_KEYS, RetiredKeys, has_same_key},
    seal_key, stored,
};

mod recovery;
mod renew;
mod save;

/// Barrier entry with a copy of the recovery keys' verifier. Everybody who can write to the storage
/// can replace the verifier in the seal records, but cannot forge this copy.
const VERIFIER: &str = "core/recovery-verifier";

/// The key with which each seal encrypts the root key: a combined unseal key, or a data key.
type SealKeys = BTreeMap<SealName, Secret<Vec<u8>>>;

/// A draft of changes to the stored seal records. [`save`](Self::save) adds the differences to a
/// transaction, whose commit fails if another change was faster.
#[derive(Clone)]
pub(super) struct Draft<'t> {
    pub(super) transaction: &'t Transaction,
    /// One check for each entry of the records, in the order of [`Records::entries`].
    checks: Vec<Check>,
    /// The records at the start of the draft.
    pub(super) before: Records,
    /// The value of `keys` at the start of the draft.
    keys_before: SealKeys,
    /// The records with the changes of the draft.
    pub(super) records: Records,
    /// Keys of the seals, as far as the server knows them.
    pub(super) keys: SealKeys,
    verifier_before: Option<String>,
    /// Verifier of the recovery key, as stored in the entry [`VERIFIER`].
    verifier: Option<String>,
    /// Whether the storage has atomic batches.
    is_atomic: bool,
    /// Whether the stored records are unreadable, so that unchanged ones are written too.
    pub(super) writes_all: bool,
    /// The retired keys. `None` until the draft needs them.
    retired: Option<RetiredKeys>,
    /// What `accept_key` does if a provider wraps with a retired key (see `retired.rs`).
    pub(super) on_retired: OnRetired,
}

impl<'t> Draft<'t> {
    /// Reads the seal records and the stored copies of the seals' keys.
    pub(super) async fn read(
        storage: &dyn Storage,
        transaction: &'t Transaction,
    ) -> Result<Draft<'t>> {
        let CheckedRecords { records, checks } =
            Records::read(storage).await?.ok_or(Error::NotInitialized)?;
        Self::new(records, checks, storage, transaction).await
    }

    /// Begins a change of these records. `checks` hold while the stored ones are unchanged.
    pub(super) async fn new(
        records: Records,
        checks: Vec<Check>,
        storage: &dyn Storage,
        transaction: &'t Transaction,
    ) -> Result<Draft<'t>> {
        let mut keys = SealKeys::new();
        for record in records.all() {
            // A copy counts only if it opens the record. Encrypting the root key with a wrong key
            // would make the store unusable.
            if let Some(key) =
                seal_key::read(transaction, &seal_key::path(&records, record)).await?
                && record.blob().is_ok_and(|blob| blob.open(&key).is_some())
            {
                keys.insert(record.name(), key);
            }
        }

        let is_atomic = storage.capabilities().atomic_batch();
        let verifier = transaction.get(VERIFIER).await?;
        let verifier = verifier.map(|stored| String::from_utf8_lossy(&stored).into_owned());

        Ok(Self {
            transaction,
            checks,
            before: records.clone(),
            keys_before: keys.clone(),
            records,
            keys,
            verifier_before: verifier.clone(),
            verifier,
            is_atomic,
            writes_all: false,
            retired: None,
            on_retired: OnRetired::Reject,
        })
    }

    /// Returns the retired keys, which the draft then also saves.
    pub(super) async fn retired_keys(&mut self) -> Result<&mut RetiredKeys> {
        Ok(match &mut self.retired {
            Some(retired) => retired,
            // The list changes only with the records, which the commit checks.
            unread => unread.insert(RetiredKeys::parse(self.transaction.peek(RETIRED_KEYS).await)?),
        })
    }

    /// Accepts the KMS key with which a provider has wrapped `new`. If another key has wrapped
    /// `stored`, the seal's present root key entry, that key is retired (`retired.rs`). Fails for a
    /// return to a retired key, unless `on_retired` allows it. Each value that a provider wraps for
    /// the records must pass here.
    pub(super) async fn accept_key(
        &mut self,
        provider: &AutoSeal,
        stored: Option<BlobInfo>,
        new: &BlobInfo,
    ) -> Result<()> {
        let on_retired = self.on_retired;
        let retired = self.retired_keys().await?;
        if on_retired == OnRetired::Reinstate {
            retired.reinstate(provider, new).await?;
        } else if retired.is_return_to_retired_key(provider, stored.as_ref(), new).await? {
            return Err(Error::retired(stored.as_ref(), new));
        }

        if let Some(stored) = stored
            && !has_same_key(provider, &stored, new).await?
        {
            retired.add(stored);
        }
        Ok(())
    }

    /// Encrypts a root key for all seals. Calls the KMS of a seal only if the server does not know
    /// the key of this seal.
    pub(super) async fn set_root_key(
        &mut self,
        root_key: &RootKey,
        seals: &Configuration,
    ) -> Result<()> {
        let records = self.records.clone();
        let calls_provider = records.all().any(|record| !self.keys.contains_key(&record.name()));

        let mut blobs = Vec::new();
        for record in records.all() {
            let provider = seals.owner(&records, record).and_then(|seal| seal.provider.as_ref());
            let blob = if let Some(key) = self.keys.get(&record.name()) {
                WithDataKey::without_key(self.encrypt_root_key(record, key, root_key)?)
            } else {
                let provider = provider.ok_or(Error::InvalidKey)?;
                provider.check_not_replaced(record).await?;
                let needs_envelope = false;
                let blob = provider.protect(root_key, needs_envelope).await?;
                self.accept_key(provider, record.blob().ok(), &blob.value).await?;
                blob
            };
            blobs.push(blob);
        }

        for (record, blob) in self.records.all_mut().zip(blobs) {
            record.root_key = blob.value.encode_to_vec().into();
            if let Some(key) = blob.data_key {
                self.keys.insert(record.name(), key);
            }
        }

        if calls_provider { self.check_opens_after_stop(seals).await } else { Ok(()) }
    }

    /// Encrypts the present root key again for the seals whose records contain a different root
    /// key. A crash can cause this on a storage without atomic batches.
    pub(super) fn repair(&mut self, root_key: &RootKey) -> Result<()> {
        let secret = stored::encode(root_key);
        for record in self.records.all_mut() {
            let blob = record.blob()?;
            if let Some(key) = self.keys.get(&record.name())
                && blob.open(key).is_some_and(|found| found != secret)
            {
                record.root_key = blob.with_secret(key, &secret)?.encode_to_vec().into();
            }
        }
        Ok(())
    }

    /// Adds a Shamir seal with this combined unseal key.
    pub(super) fn add_shamir(
        &mut self,
        config: SealConfig,
        key: Secret<Vec<u8>>,
        root_key: &RootKey,
    ) -> Result<()> {
        let record = Record { config, root_key: Bytes::new(), becomes_main: false };
        let root_key = self.encrypt_root_key(&record, &key, root_key)?.encode_to_vec().into();
        self.keys.insert(record.name(), key);
        self.records.others.push(Record { root_key, ..record });
        Ok(())
    }

    /// Encrypts the root key again for a Shamir seal with this combined unseal key.
    pub(super) fn wrap_for_shamir(
        &mut self,
        name: &SealName,
        key: &Secret<Vec<u8>>,
        root_key: &RootKey,
    ) -> Result<()> {
        let blob = self.encrypt_root_key(self.records.find(name)?, key, root_key)?;
        for record in self.records.all_mut().filter(|record| record.name() == *name) {
            record.root_key = blob.encode_to_vec().into();
        }
        Ok(())
    }

    /// Encrypts the root key with a seal's own key, without a call of its KMS.
    fn encrypt_root_key(
        &self,
        record: &Record,
        key: &Secret<Vec<u8>>,
        root_key: &RootKey,
    ) -> Result<BlobInfo> {
        // `blob` supplies only the key information. `with_secret` replaces its ciphertext.
        let blob = if !record.is_shamir() {
            record.blob()?
        } else if self.is_atomic {
            BlobInfo::shamir(Vec::new())
        } else {
            // A crash may leave this blob with the old configuration: see `read_share_counts`.
            BlobInfo::shamir(Vec::new()).with_split(record.config.threshold, record.config.shares)
        };
        blob.with_secret(key, &stored::encode(root_key))
    }
}
