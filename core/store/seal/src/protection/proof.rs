//! Proves that a seal could unseal: it unwraps the stored root key, which opens the stored keyring.
//!
//! A test with a new secret also passes with a key that someone has replaced. So a proof takes the
//! steps of a real unseal, on a copy of the stored entries, with a new instance of the provider.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use barrier::Barrier;
use crypto::{RootKey, Secret, sha256};
use futures_util::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use plugin_api::{ErrorKind, SealStatus};

use super::{Protection, open::open_record};
use crate::{
    AutoSeal, Error, Result, SealName, StoredKeys,
    health::{Failure, Health},
    records::{OTHERS, ROOT_KEY, Record, Records},
    seal_key,
};

/// Time between two proofs of a Shamir seal. The proof of a provider follows each of its tests.
const SHAMIR_PERIOD: Duration = Duration::from_secs(600);

/// A seal that could not unseal the server.
pub struct SealFailure {
    /// Name of the seal.
    pub seal: SealName,
    /// Storage key of the root key that this seal has wrapped.
    pub key: &'static str,
    /// Time at which the checks began to fail.
    pub since: Timestamp,
    /// Error of the last check.
    pub cause: String,
}

/// The health of a seal that has proofs.
struct WatchedSeal {
    health: Arc<Health>,
    /// Maximum time between two proofs while they succeed.
    period: Duration,
}

impl Protection {
    /// Returns the seals whose last check has failed.
    pub fn failures(&self) -> Vec<SealFailure> {
        let records = self.records();

        let mut failures = Vec::new();
        for (seal, watched) in self.watched_seals() {
            let Some(Failure { since, cause }) = watched.health.failure() else { continue };
            let is_other = records.iter().flat_map(|it| &it.others).any(|it| it.name() == seal);
            let key = if is_other { OTHERS } else { ROOT_KEY };
            failures.push(SealFailure { seal, key, since, cause });
        }
        failures
    }

    /// Returns the names of the seals that have proofs.
    pub fn names(&self) -> Vec<SealName> {
        self.watched_seals().into_keys().collect()
    }

    /// Returns the seals that need a proof now.
    pub fn take_due(&self) -> Vec<SealName> {
        let due =
            self.watched_seals().into_iter().filter(|(_, seal)| seal.health.take_due(seal.period));
        due.map(|(name, _)| name).collect()
    }

    /// Makes all proofs due, because the stored keys may have changed.
    pub fn request_proofs(&self) {
        self.watched_seals().values().for_each(|seal| seal.health.request_proof());
    }

    /// Notes that no further proofs follow, because the node is sealed.
    pub fn end_proofs(&self) {
        self.watched_seals().values().for_each(|seal| seal.health.end_proofs());
    }

    /// Proves a seal with the present keys of the storage, and records the result in its health.
    /// Returns `false` if the proof has failed. An unknown seal passes, and so does one that cannot
    /// be tried (see `try_unseal_copy`).
    pub async fn prove(&self, seal: &SealName, keys: &StoredKeys, barrier: &Barrier) -> bool {
        let Some(WatchedSeal { health, .. }) = self.watched_seals().remove(seal) else {
            return true;
        };
        let failure = self.try_seal(seal, keys, barrier).await.err().map(|error| match error {
            Error::Seal(error) => error.message,
            error => error.to_string(),
        });

        let has_passed = failure.is_none();
        health.note_proof(failure, keys.read_at);
        has_passed
    }

    /// Runs the proof of one seal.
    async fn try_seal(&self, seal: &SealName, keys: &StoredKeys, barrier: &Barrier) -> Result<()> {
        let Some((_, running)) = self.providers().into_iter().find(|(name, _)| name == seal) else {
            return self.try_unseal_copy(seal, None, keys, barrier).await.map(drop);
        };

        let fresh = running.open_new_instance().await?;
        self.try_unseal_copy(seal, fresh.as_ref(), keys, barrier).await?;

        // A failed test is repeated now, so that a rewrap on another node ends the failure without
        // the wait for the next test.
        running.test_again().await;

        // Without a new instance, the proof has used a key that may exist only in memory. The
        // status of the provider may show that the next start would not find this key.
        if fresh.is_none()
            && let Ok(SealStatus { healthy: false, detail, .. }) = running.status().await
        {
            return Err(Error::Seal(plugin_api::Error::new(ErrorKind::Unavailable, detail)));
        }
        Ok(())
    }

    /// Fails if a server that starts with these seals could not unseal the keys, even with the help
    /// of the key holders.
    pub async fn try_start(self, keys: &StoredKeys) -> Result<()> {
        // A start cleans up an initialization that has not written the keyring.
        if !keys.entries.contains_key("core/keyring") && keys.corrupt.is_empty() {
            return Ok(());
        }

        self.load(keys.to_storage().await?.as_ref()).await?;
        let Some(records) = self.records() else { return Ok(()) };

        let opened = if !self.is_migrating() {
            self.open(&records).await
        } else if records.main.is_shamir() {
            // Only the key holders can open this record.
            return Ok(());
        } else {
            self.open_main(&records).await
        };

        match opened {
            Ok(unsealed) => open_keyring(keys, &unsealed.root_key).await,
            // No KMS seal has a record to try, so only the key holders can unseal.
            Err(Error::NotAuto) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Checks that a KMS or the main Shamir seal opens `keys`, which may come from a snapshot.
    /// Further Shamir seals (emergency keys) do not count. Also succeeds if no seal can be tried.
    pub async fn prove_any(&self, keys: &StoredKeys, barrier: &Barrier) -> Result<()> {
        // The first success is enough here, so the other seals get their proofs afterwards.
        self.request_proofs();

        let mut seals: Vec<_> = self.providers().into_iter().map(|(name, _)| name).collect();
        seals.extend(self.records().filter(|it| it.main.is_shamir()).map(|it| it.main.name()));
        let mut running: FuturesUnordered<_> =
            seals.iter().map(|seal| self.try_unseal_copy(seal, None, keys, barrier)).collect();

        let mut result = Ok(());
        while let Some(opened) = running.next().await {
            match opened {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Unseals a copy of the keys with one seal. Returns `false` if that cannot be tried: the seal
    /// has no record yet, or the server does not know its unseal key. `fresh` replaces the running
    /// instance of the provider.
    async fn try_unseal_copy(
        &self,
        seal: &SealName,
        fresh: Option<&AutoSeal>,
        keys: &StoredKeys,
        barrier: &Barrier,
    ) -> Result<bool> {
        let seals = self.configuration();
        let records = self.intact_records(keys).await?;

        let configured = seals.enabled().find(|it| it.name == *seal);
        let root_key = match configured.and_then(|it| Some((it, it.provider.as_ref()?))) {
            Some((configured, provider)) => {
                let Some(record) = seals.record(&records, configured) else { return Ok(false) };
                open_record(&records, fresh.unwrap_or(provider), record).await?.root_key
            }
            None => {
                let Ok(record) = records.find(seal) else { return Ok(false) };
                let Some(key) = self.unseal_key(&records, record, keys, barrier) else {
                    return Ok(false);
                };
                let damaged = |_| Error::corrupt(ROOT_KEY, "the unseal keys do not decrypt it");
                record.open_shamir(&key).map_err(damaged)?
            }
        };

        open_keyring(keys, &root_key).await?;
        Ok(true)
    }

    /// Returns the records of the seals, unless they contradict what this node knows.
    pub(super) async fn intact_records(&self, keys: &StoredKeys) -> Result<Records> {
        let records = keys.records().await?;
        self.configuration().check_usable(&records)?;

        let Some(loaded) = self.records() else { return Ok(records) };
        records.check_unaltered_since(&loaded)?;

        // The removal of a seal also deletes the copy of its key. So a record is lost if it is
        // missing while that copy remains.
        let is_lost = |record: &Record| {
            !records.contains(&record.name())
                && keys.entries.contains_key(&seal_key::path(&loaded, record))
        };
        if loaded.others.iter().any(is_lost) {
            return Err(Error::corrupt(OTHERS, "the record of a seal is missing"));
        }
        Ok(records)
    }

    /// Returns the combined unseal key of a Shamir seal from its copy in the barrier. Without
    /// atomic batches, a rekey writes that copy before the record. On such a storage, the copy
    /// therefore counts only after it has opened a record.
    pub(super) fn unseal_key(
        &self,
        records: &Records,
        record: &Record,
        keys: &StoredKeys,
        barrier: &Barrier,
    ) -> Option<Secret<Vec<u8>>> {
        if !record.is_shamir() {
            return None;
        }

        let path = seal_key::path(records, record);
        let encrypted = keys.entries.get(&path)?;
        let key = seal_key::secret(barrier.decrypt_entry(&path, encrypted).ok()?);

        let opens = |record: &Record| record.open_shamir(&key).is_ok();
        let is_known = barrier.has_atomic_batches()
            || opens(record)
            || self.records().is_some_and(|loaded| loaded.all().any(opens));

        let digest = sha256(key.expose());
        let mut state = self.state.lock();
        if is_known {
            state.proven_keys.insert(digest);
        }
        state.proven_keys.contains(&digest).then_some(key)
    }

    /// Returns the enabled providers and the Shamir seals, each with the period of its proofs.
    fn watched_seals(&self) -> BTreeMap<SealName, WatchedSeal> {
        let mut all = BTreeMap::new();
        for record in self.records().iter().flat_map(|it| it.all()).filter(|it| it.is_shamir()) {
            let name = record.name();
            let mut state = self.state.lock();
            let health = state.shamir_health.entry(name.clone());
            let health = health.or_insert_with(|| Arc::new(Health::new(name.as_str())));
            all.insert(name, WatchedSeal { health: Arc::clone(health), period: SHAMIR_PERIOD });
        }

        // A provider needs no period, because each test that it passes requests a proof.
        for (name, provider) in self.providers() {
            let health = Arc::clone(provider.health());
            all.insert(name, WatchedSeal { health, period: Duration::MAX });
        }
        all
    }
}

/// Checks that a root key opens the keyring in a copy of the stored keys.
async fn open_keyring(keys: &StoredKeys, root_key: &RootKey) -> Result<()> {
    // The barrier's own errors advise a restore, which a running node does not need.
    let damaged = |_| Error::corrupt("core/keyring", "the stored root key does not open it");
    Barrier::open(keys.to_storage().await?, root_key).await.map(drop).map_err(damaged)
}
