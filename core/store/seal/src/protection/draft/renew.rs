//! Creates the records of the enabled providers, and renews them when a KMS has a new key.

use bytes::Bytes;
use crypto::{RootKey, random};
use prost::Message;

use super::Draft;
use crate::{
    AutoSeal, ConfiguredSeal, Error, Result, SealConfig, SealName, Split, auto::WithDataKey,
    configured::Configuration, protection::key_identity::can_unwrap, records::Record,
    retired::OnRetired, static_key,
};

impl Draft<'_> {
    /// Renews the records of the enabled providers. Returns the seals for which this has failed.
    pub(crate) async fn renew_all(
        &mut self,
        seals: &Configuration,
        root_key: &RootKey,
    ) -> Vec<(SealName, Error)> {
        let mut failures = Vec::new();
        for seal in seals.enabled() {
            let Some(provider) = seal.provider.as_ref() else { continue };

            // The renewal changes a copy. If a failed renewal left half of its changes, the next
            // one would find nothing to do.
            let mut renewed = self.clone();
            match renewed.renew(seals, seal, provider, root_key).await {
                Ok(()) => *self = renewed,
                Err(error) => {
                    // The keys are compared again, because a KMS alias can return to a retired key
                    // without a change of the configuration.
                    seals.forget_matches();
                    failures.push((seal.name.clone(), error));
                }
            }
        }
        failures
    }

    /// Creates the record of a seal, or renews it if its KMS has another key. An unhealthy KMS is
    /// asked to wrap, so that the error names the cause.
    async fn renew(
        &mut self,
        seals: &Configuration,
        seal: &ConfiguredSeal,
        provider: &AutoSeal,
        root_key: &RootKey,
    ) -> Result<()> {
        if let Some(record) = seals.record(&self.records, seal) {
            if self.is_up_to_date(record, seal, provider, self.has_several_seals(seals)).await?
                && (!self.must_test_unwrap(seals)
                    || can_unwrap(seals, seal, &record.blob()?).await?)
            {
                return Ok(());
            }

            // Only a key that an operator has chosen may replace the key of the record. A new name
            // of the seal shows this choice. So does a static key, which `probe` marks as trusted.
            // In all other cases, `check_not_replaced` fails for an unknown key.
            if record.name() == seal.name {
                if seal.kind() == static_key::KIND {
                    provider.probe().await?;
                }
                provider.check_not_replaced(record).await?;
            }
        }

        self.wrap_for(seals, seal, provider, root_key).await
    }

    /// Creates or replaces the record of a seal, with the key that its provider has now.
    pub(crate) async fn wrap_for(
        &mut self,
        seals: &Configuration,
        seal: &ConfiguredSeal,
        provider: &AutoSeal,
        root_key: &RootKey,
    ) -> Result<()> {
        let found = seals.record(&self.records, seal);
        let replaces_record = found.is_some();
        let is_main = found.is_some_and(|record| self.records.is_main(record));
        let becomes_main = found.is_some_and(|record| record.becomes_main);
        let needs_envelope = self.has_several_seals(seals) || !is_main;
        if found.is_none() && self.records.contains(&seal.name) {
            return Err(Error::NameInUse(seal.name.clone()));
        }

        // The recovery key is read while the draft still has the old data key, which may encrypt it.
        let recovery_key = if is_main { self.recovery_key(Some(provider)).await? } else { None };

        let WithDataKey { value: blob, data_key } =
            provider.protect(root_key, needs_envelope).await?;
        self.accept_key(provider, seals.blob(&self.records, seal), &blob).await?;
        self.accept_seal(seals, seal, provider).await?;

        let wrapped = blob.encode_to_vec().into();
        self.keys.remove(&seal.name);
        if let Some(data_key) = data_key {
            self.keys.insert(seal.name.clone(), data_key);
        }

        if is_main {
            self.set_main_record(seal, wrapped);
        } else {
            self.set_other_record(seal, wrapped, becomes_main);
        }
        // The stanza may lead to another service than the one that has wrapped the old record.
        if replaces_record {
            self.check_opens_after_stop(seals).await?;
        }

        if let Some(key) = recovery_key
            && let Some(recovery) = &self.records.recovery
        {
            self.set_recovery_key(recovery.config.clone(), &key, Some(provider)).await?;
        }
        Ok(())
    }

    /// Fails for a seal that the cluster has removed, unless `on_retired` allows its return.
    async fn accept_seal(
        &mut self,
        seals: &Configuration,
        seal: &ConfiguredSeal,
        provider: &AutoSeal,
    ) -> Result<()> {
        let record = seals.record(&self.records, seal).cloned();
        let on_retired = self.on_retired;
        let retired = self.retired_keys().await?;
        if on_retired == OnRetired::Reject
            && retired.is_return_of_removed_seal(seal, provider, record.as_ref()).await?
        {
            return Err(Error::RemovedSeal);
        }

        retired.reinstate_seal(seal);
        Ok(())
    }

    fn set_main_record(&mut self, seal: &ConfiguredSeal, root_key: Bytes) {
        let main = &mut self.records.main;
        main.root_key = root_key;
        if main.name() != seal.name {
            main.config.name = Some(seal.name.clone());
        }
    }

    fn set_other_record(&mut self, seal: &ConfiguredSeal, root_key: Bytes, becomes_main: bool) {
        let config = SealConfig::new(seal.kind(), &Split::one());
        let config = SealConfig { name: Some(seal.name.clone()), ..config };

        self.records.others.retain(|record| record.name() != seal.name);
        self.records.others.push(Record { config, root_key, becomes_main });
    }

    /// Reports whether the configuration or the store has more than one seal.
    fn has_several_seals(&self, seals: &Configuration) -> bool {
        seals.enabled().count() > 1 || !self.records.others.is_empty()
    }

    /// Reports whether a provider must also unwrap its record, which reveals another key with the
    /// same ID. With several seals, nobody would otherwise notice that one of them cannot unseal.
    /// During the removal of a seal, such a key is more likely a mistake, and must not replace the
    /// last working key.
    fn must_test_unwrap(&self, seals: &Configuration) -> bool {
        seals.enabled().count() > 1
            && !self.records.all().any(|record| seals.has_removed(&self.records, record))
    }

    /// Reports whether a seal's record needs no renewal. Its KMS must work, and must still use the
    /// key that wrapped the record and the recovery key. The record must also have the seal's name.
    /// With `needs_envelope`, the server must know its data key. The recovery keys of a main record
    /// must have a verifier.
    async fn is_up_to_date(
        &self,
        record: &Record,
        seal: &ConfiguredSeal,
        provider: &AutoSeal,
        needs_envelope: bool,
    ) -> Result<bool> {
        let has_key = self.keys.contains_key(&record.name());
        let has_verifier =
            self.records.recovery.as_ref().is_none_or(|it| it.config.verifier.is_some());
        let stored = record.blob()?;

        // A status can be outdated, so only a wrapped value shows that the key has changed.
        let status = provider.status().await?;
        if !status.healthy || status.key_id != stored.key_id() {
            let test = provider.wrap_to_store(&random::secret(32)).await;
            if !test.is_ok_and(|test| test.key_id() == stored.key_id()) {
                return Ok(false);
            }
        }

        // Without an envelope, a new root key can leave the recovery key under an older version.
        if let Some(recovery) = self.records.recovery_blob(record)
            && recovery.key_id() != stored.key_id()
            && provider.can_unwrap(&recovery).await?
        {
            return Ok(false);
        }

        Ok((has_key || !needs_envelope)
            && (has_verifier || !self.records.is_main(record))
            && record.name() == seal.name)
    }
}
