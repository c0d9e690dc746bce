//! Auto-unseal with several seals.

use std::time::Duration;

use crypto::Secret;
use futures_util::{StreamExt, stream::FuturesUnordered};
use plugin_api::Storage;
use tokio::time::timeout;

use super::Protection;
use crate::{
    Auto, Error, Result, Unsealed,
    records::{ROOT_KEY, Record, Records},
    shamir, stored,
};

/// Time after which the next seal is tried, although the previous one has not answered yet.
pub(super) const HEAD_START: Duration = Duration::from_secs(2);

impl Protection {
    /// Unseals with the first provider that returns the root key.
    pub async fn auto_unseal(&self, storage: &dyn Storage) -> Result<Unsealed> {
        self.open(&Records::require(storage).await?).await
    }

    /// Unseals the main Shamir seal with its combined unseal key.
    pub async fn unseal_with(
        &self,
        storage: &dyn Storage,
        kek: Secret<Vec<u8>>,
    ) -> Result<Unsealed> {
        let records = Records::require(storage).await?;
        let secret = shamir::unwrap(&kek, ROOT_KEY, &records.main.root_key)?;
        let root_key = stored::decode(ROOT_KEY, &secret)?;
        Ok(Unsealed { root_key, seal_key: Some(kek), entered: None })
    }

    /// Unwraps the root key with the first enabled seal provider that succeeds. Tries the providers
    /// in order. If one is slow, the next one starts in parallel.
    pub(super) async fn open(&self, records: &Records) -> Result<Unsealed> {
        let seals = self.configuration();
        let mut waiting = seals.enabled().filter_map(|seal| {
            // The main record may belong to any seal of its type if the stanzas have new names.
            let main = Some(&records.main).filter(|main| main.config.kind == seal.kind());
            Some((&seal.name, seal.provider.as_ref()?, seals.record(records, seal).or(main)?))
        });
        let mut running = FuturesUnordered::new();
        let mut failure = None;
        loop {
            match waiting.next() {
                Some((name, provider, record)) => running
                    .push(async move { (name, open_record(records, provider, record).await) }),
                None if running.is_empty() => break,
                None => {}
            }
            match timeout(HEAD_START, running.next()).await {
                Ok(Some((_, Ok(unsealed)))) => return Ok(unsealed),
                Ok(Some((seal, Err(error)))) => {
                    tracing::debug!(%seal, %error, "this seal cannot unseal the server");
                    failure.get_or_insert(error);
                }
                Ok(None) | Err(_) => {}
            }
        }
        Err(match (self.is_migrating(), failure) {
            (true, _) => Error::Migration(seals.first().name),
            (false, failure) => failure.unwrap_or(Error::NotAuto),
        })
    }

    /// Unseals with the provider of the main seal, even if it is disabled.
    pub(super) async fn open_main(&self, records: &Records) -> Result<Unsealed> {
        open_record(records, &self.main_provider(records)?, &records.main).await
    }
}

async fn open_record(records: &Records, provider: &Auto, record: &Record) -> Result<Unsealed> {
    let (secret, data_key) = provider.unwrap_blob(&record.blob()?).await?;
    let seal_key = data_key.filter(|_| records.is_main(record));
    Ok(Unsealed { root_key: stored::decode(ROOT_KEY, &secret)?, seal_key, entered: None })
}
