//! A change of the seals' records on an unsealed node.

use std::{collections::BTreeMap, mem};

use barrier::Transaction;
use bytes::Bytes;
use crypto::{RootKey, Secret};
use plugin_api::{Check, Storage, Write};
use prost::Message;

use super::Protection;
use crate::{
    AutoSeal, BlobInfo, Error, Result, SealConfig, SealName,
    configured::Configuration,
    records::{RECOVERY_KEY, Record, Records, Recovery},
    retired::{OnRetired, RETIRED_KEYS, RetiredKeys, has_same_key},
    seal_key, stored,
};

/// Barrier entry with a copy of the recovery keys' verifier. Everybody who can write to the storage
/// can replace the verifier in the seal records, but cannot forge this copy.
const VERIFIER: &str = "core/recovery-verifier";

type Keys = BTreeMap<SealName, Secret<Vec<u8>>>;

/// A draft of changes to the stored seal records. [`save`](Self::save) adds the differences to a
/// transaction, whose commit fails if another change was faster.
#[derive(Clone)]
pub(super) struct Draft<'t> {
    transaction: &'t Transaction,
    checks: Vec<Check>,
    pub(super) before: Records,
    keys_before: Keys,
    pub(super) records: Records,
    /// Keys of the seals, as far as the server knows them.
    pub(super) keys: Keys,
    verifier_before: Option<String>,
    /// Verifier of the recovery key, as stored in the entry [`VERIFIER`].
    verifier: Option<String>,
    /// Whether the storage has atomic batches.
    is_atomic: bool,
    /// Whether the stored records are unreadable, so that unchanged ones are written too.
    pub(super) writes_all: bool,
    /// The retired keys. `None` until the draft needs them.
    retired: Option<RetiredKeys>,
    pub(super) on_retired: OnRetired,
}

impl<'t> Draft<'t> {
    /// Reads the seal records and the stored copies of the seals' keys.
    pub(super) async fn read(
        storage: &dyn Storage,
        transaction: &'t Transaction,
    ) -> Result<Draft<'t>> {
        let (records, checks) = Records::read(storage).await?.ok_or(Error::NotInitialized)?;
        Self::new(records, checks, storage, transaction).await
    }

    /// Begins a change of these records. `checks` hold while the stored ones are unchanged.
    pub(super) async fn new(
        records: Records,
        checks: Vec<Check>,
        storage: &dyn Storage,
        transaction: &'t Transaction,
    ) -> Result<Draft<'t>> {
        let mut keys = Keys::new();
        for record in records.all() {
            // A wrong key would make the store unusable.
            if let Some(key) =
                seal_key::read(transaction, &seal_key::path(&records, record)).await?
                && record.blob().is_ok_and(|blob| blob.open(&key).is_some())
            {
                keys.insert(record.name(), key);
            }
        }
        let is_atomic = storage.capabilities().atomic_batch();
        let (before, keys_before) = (records.clone(), keys.clone());
        let verifier = transaction.get(VERIFIER).await?;
        let verifier = verifier.map(|stored| String::from_utf8_lossy(&stored).into_owned());
        let verifier_before = verifier.clone();
        Ok(Self {
            transaction,
            checks,
            before,
            keys_before,
            records,
            keys,
            verifier_before,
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

    /// Accepts the key with which a provider has wrapped `new`, and retires the key of the seal's
    /// `stored` root key. Each value that a provider wraps for the records must pass here.
    pub(super) async fn accept_key(
        &mut self,
        provider: &AutoSeal,
        stored: Option<BlobInfo>,
        new: &BlobInfo,
    ) -> Result<()> {
        let on_retired = self.on_retired;
        let retired = self.retired_keys().await?;
        if on_retired == OnRetired::Reinstate {
            retired.reinstate(provider, new).await;
        } else if retired.is_return(provider, stored.as_ref(), new).await? {
            return Err(Error::retired(stored.as_ref(), new));
        }

        if let Some(stored) = stored
            && !has_same_key(provider, &stored, new).await.unwrap_or(true)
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
        let mut blobs = Vec::new();
        for record in records.all() {
            let provider = seals.owner(&records, record).and_then(|seal| seal.provider.as_ref());
            blobs.push(match (self.keys.get(&record.name()), provider) {
                (Some(key), _) => (self.encrypt_root_key(record, key, root_key)?, None),
                (None, Some(provider)) => {
                    provider.check_not_replaced(record).await?;
                    let (blob, key) = provider.protect(root_key, false).await?;
                    self.accept_key(provider, record.blob().ok(), &blob).await?;
                    (blob, key)
                }
                (None, None) => return Err(Error::InvalidKey),
            });
        }
        let all = std::iter::once(&mut self.records.main).chain(&mut self.records.others);
        for (record, (blob, key)) in all.zip(blobs) {
            record.root_key = blob.encode_to_vec().into();
            if let Some(key) = key {
                self.keys.insert(record.name(), key);
            }
        }
        Ok(())
    }

    /// Encrypts the present root key again for the seals whose records contain a different root
    /// key. A crash can cause this on a storage without atomic batches.
    pub(super) fn repair(&mut self, root_key: &RootKey) -> Result<()> {
        let secret = stored::encode(root_key);
        let all = std::iter::once(&mut self.records.main).chain(&mut self.records.others);
        for record in all {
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
        let all = std::iter::once(&mut self.records.main).chain(&mut self.records.others);
        for record in all.filter(|record| record.name() == *name) {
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
        let blob = match record.is_shamir() {
            true if self.is_atomic => BlobInfo::shamir(Vec::new()),
            true => BlobInfo::shamir(Vec::new())
                .with_split(record.config.threshold, record.config.shares),
            false => record.blob()?,
        };
        blob.with_secret(key, &stored::encode(root_key))
    }

    /// Replaces the recovery keys by new ones with this combined key.
    pub(super) async fn set_recovery_key(
        &mut self,
        config: SealConfig,
        key: &Secret<Vec<u8>>,
        provider: Option<&AutoSeal>,
    ) -> Result<()> {
        let main = &self.records.main;
        let wrapped = match (self.keys.get(&main.name()), provider) {
            (Some(seal_key), _) => main.blob()?.with_secret(seal_key, key)?,
            (None, Some(provider)) => {
                let stored = main.blob().ok();
                let wrapped = provider.wrap_to_store(key).await?;
                self.accept_key(provider, stored, &wrapped).await?;
                wrapped
            }
            (None, None) => return Err(Error::NoRecoverySeal),
        };
        let config = config.with_verifier(key);
        self.verifier.clone_from(&config.verifier);
        self.records.recovery =
            Some(Recovery { config, key: Some(wrapped.encode_to_vec().into()) });
        Ok(())
    }

    /// Reports whether the barrier contains the verifier of these recovery keys.
    fn is_confirmed(&self, config: &SealConfig) -> bool {
        self.verifier.is_some() && self.verifier == config.verifier
    }

    /// Verifies a combined recovery key. If the barrier does not confirm the verifier, the key is
    /// compared with the stored one, which the main seal has encrypted.
    pub(super) async fn verify_recovery_key(
        &self,
        key: &Secret<Vec<u8>>,
        seals: &Configuration,
    ) -> Result<()> {
        let config = &self.records.recovery.as_ref().ok_or(Error::NoRecoveryKey)?.config;
        let is_correct = match self.is_confirmed(config) {
            true => config.verify(key) == Some(true),
            false => {
                self.recovery_key(seals.main_provider(&self.records)).await?.as_ref() == Some(key)
            }
        };
        if is_correct { Ok(()) } else { Err(Error::RecoveryMismatch) }
    }

    /// Stores the recovery key's verifier in the barrier if it is missing there. It is computed
    /// from the encrypted recovery key, because the verifier in the seal records may be forged.
    pub(super) async fn confirm_verifier(&mut self, seals: &Configuration) {
        let recovery = self.records.recovery.as_ref();
        let Some(recovery) = recovery.filter(|it| !self.is_confirmed(&it.config)) else { return };
        if recovery.key.is_none() {
            tracing::warn!(
                "the recovery keys cannot be verified and are removed; create new ones with \
                 operator rekey -init -target=recovery"
            );
            self.records.recovery = None;
        } else if let Ok(Some(key)) = self.recovery_key(seals.main_provider(&self.records)).await {
            self.verifier = recovery.config.clone().with_verifier(&key).verifier;
        }
    }

    /// Returns the combined recovery key. Returns `None` if nobody can decrypt it any more.
    pub(super) async fn recovery_key(
        &self,
        provider: Option<&AutoSeal>,
    ) -> Result<Option<Secret<Vec<u8>>>> {
        let Some(recovery) = &self.records.recovery else { return Ok(None) };
        let Some(stored) = &recovery.key else { return Ok(None) };
        let blob = BlobInfo::decode_stored(RECOVERY_KEY, stored)?;
        if let Some(key) = self.keys.get(&self.records.main.name()).and_then(|key| blob.open(key)) {
            return Ok(Some(key));
        }
        let Some(provider) = provider else { return Ok(None) };
        match provider.unwrap_blob(&blob).await {
            Ok((key, _data_key)) => Ok(Some(key)),
            // The verifier is enough to use the recovery keys.
            Err(_) if self.is_confirmed(&recovery.config) => Ok(None),
            Err(Error::Seal(error)) if !error.retryable => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Makes another seal the main seal, and removes the previous one. Unseal keys of a Shamir seal
    /// become recovery keys of an auto-unseal.
    pub(super) async fn promote(&mut self, index: usize, seals: &Configuration) -> Result<()> {
        let mut recovery_key = self.recovery_key(seals.main_provider(&self.records)).await?;
        // The successor may be the main seal under another name.
        if recovery_key.is_none()
            && let Some(recovery) = &self.records.recovery
            && self.is_confirmed(&recovery.config)
            && let Some(record) = self.records.others.get(index)
            && let Some(seal) = seals.owner(&self.records, record)
        {
            let key = self.recovery_key(seal.provider.as_ref()).await?;
            recovery_key = key.filter(|key| recovery.config.verify(key) == Some(true));
        }
        let successor = self.records.others.remove(index);
        let successor = Record { becomes_main: false, ..successor };
        let old = mem::replace(&mut self.records.main, successor);
        let old_key = self.keys.remove(&old.name());
        let recovery = self.records.recovery.take();
        if self.records.main.is_shamir() {
            return Ok(());
        }
        let (config, key) = match recovery {
            _ if old.is_shamir() => (old.config, Some(old_key.ok_or(Error::InvalidKey)?)),
            Some(recovery) => (recovery.config, recovery_key),
            None => return Ok(()),
        };
        let config = SealConfig { name: None, ..config };
        let provider = seals.main_provider(&self.records);
        match key {
            Some(key) => self.set_recovery_key(config, &key, provider).await?,
            None if self.is_confirmed(&config) => {
                self.records.recovery = Some(Recovery { config, key: None });
            }
            // Nobody can verify the recovery keys any more, so operators must create new ones.
            None => {}
        }
        Ok(())
    }

    /// Adds the changed seal records and keys to the storage transaction, and a new root key if
    /// there is one.
    pub(super) fn save(self, protection: &Protection, root_key: Option<RootKey>) -> Result<()> {
        let Self { transaction, checks, before, keys_before, records, keys, .. } = self;
        if let Some(retired) = self.retired {
            retired.save(transaction);
        }
        match self.verifier.filter(|_| records.recovery.is_some()) {
            verifier if verifier == self.verifier_before => {}
            Some(verifier) => transaction.put(VERIFIER, verifier),
            None => transaction.delete(VERIFIER),
        }
        let copies = |records: &Records, keys: &Keys| -> BTreeMap<_, _> {
            let copy = |record: &Record| {
                Some((seal_key::path(records, record), keys.get(&record.name())?.clone()))
            };
            records.all().filter_map(copy).collect()
        };
        let (old, new) = (copies(&before, &keys_before), copies(&records, &keys));
        for path in old.keys().filter(|path| !new.contains_key(*path)) {
            transaction.delete(path);
        }
        for (path, key) in new {
            if old.get(&path) != Some(&key) {
                seal_key::put(transaction, &path, key);
            }
        }
        let mut changed = Vec::new();
        let entries = before.entries()?.into_iter().zip(records.entries()?).zip(checks);
        for (((_, old), (key, new)), check) in entries {
            match new {
                new if new == old && !self.writes_all => transaction.check_plain(check),
                Some(value) => changed.push((check, Write::Put(key.to_owned(), value))),
                None => changed.push((check, Write::Delete(key.to_owned()))),
            }
        }
        // A commit without writes checks nothing, so unchanged records may be outdated by then.
        if !changed.is_empty() {
            transaction.on_commit(protection.commit_callback(before, records));
        }
        match root_key {
            Some(root_key) => transaction.change_root_key(root_key, changed),
            None => changed.into_iter().for_each(|(check, write)| {
                transaction.write_plain(check, write);
            }),
        }
        Ok(())
    }
}
