//! The seal of a node that joins a cluster, whose data it does not have yet.
//!
//! The nodes of a cluster have the same seals. So a node that can unwrap a secret of the cluster has
//! proved that it may join. All seals that work wrap this secret, and any one of them unwraps it.
//! The checksums of snapshots are wrapped in the same way.
//!
//! An [anonymous](crate::WrapMode::Anonymous) seal proves nothing in either direction. So
//! [`Protection::wrap`] and [`Protection::unwrap`] never use one.

use std::iter;

use bytes::Bytes;
use crypto::Secret;
use futures_util::{StreamExt, stream::FuturesUnordered};
use prost::Message;
use tokio::time::timeout;

use super::{Protection, open::SLOW_SEAL_WAIT};
use crate::{AutoSeal, BlobInfo, Error, Result, SealConfig, records::Records, shamir};

/// Name that errors use for a seal-wrapped secret: a join challenge or a snapshot's checksums.
const CHALLENGE: &str = "challenge";
/// Maximum number of wrapped copies of a secret that a node tries to unwrap. The limit allows three
/// enabled seals and a main seal. The sender is not authenticated, and each copy causes KMS calls.
const BLOBS_MAX: usize = 4;
/// Maximum total size of the blobs in which the seals wrap one secret, in bytes. Many empty blobs
/// would need much more memory after parsing.
const WRAPPED_BYTES_MAX: usize = 64 << 10;

/// Copies of a secret that the seals after the first one have wrapped. This message follows the
/// first blob. Readers of Vault's format skip it as an unknown field.
#[derive(Message)]
struct FurtherBlobs {
    #[prost(message, repeated, tag = "1000")]
    blobs: Vec<BlobInfo>,
}

/// Returns the IDs of the KMS keys that unwrap a result of [`Protection::wrap`]. One is enough.
pub fn wrapping_key_ids(wrapped: &[u8]) -> Vec<String> {
    let blobs = decode(wrapped).unwrap_or_default();
    blobs.iter().map(BlobInfo::shown_key_id).filter(|id| !id.is_empty()).collect()
}

/// Parses a result of [`Protection::wrap`] into the copies of the secret.
fn decode(wrapped: &[u8]) -> Result<Vec<BlobInfo>> {
    if wrapped.len() > WRAPPED_BYTES_MAX {
        return Err(Error::corrupt(CHALLENGE, "the seal's ciphertext exceeds the size limit"));
    }

    let first = BlobInfo::decode_stored(CHALLENGE, wrapped)?;
    let further = FurtherBlobs::decode(wrapped).unwrap_or_default();
    Ok(iter::once(first).chain(further.blobs).take(BLOBS_MAX).collect())
}

impl Protection {
    /// Fails if only anonymous seals could wrap or unwrap a secret.
    pub fn check_proves_membership(&self) -> Result<()> {
        let providers = self.wrapping_providers();
        match providers.first() {
            Some(first) if self.is_auto() && providers.iter().all(AutoSeal::is_anonymous) => {
                Err(Error::Anonymous(first.kind().to_owned()))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Wraps a secret that only nodes of the cluster may read, with each KMS that answers. If the
    /// main seal is a Shamir seal, its combined unseal key `kek` (key encryption key) also wraps the
    /// secret. Fails if no seal works.
    pub async fn wrap(
        &self,
        kek: Option<&Secret<Vec<u8>>>,
        secret: &Secret<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        Self::wrap_with(&self.proving_providers(kek)?, kek, secret).await
    }

    /// Works like [`wrap`](Self::wrap) for a value that anybody may read. Also uses anonymous seals.
    pub async fn wrap_public(
        &self,
        kek: Option<&Secret<Vec<u8>>>,
        value: &Secret<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        Self::wrap_with(&self.wrapping_providers(), kek, value).await
    }

    async fn wrap_with(
        providers: &[AutoSeal],
        kek: Option<&Secret<Vec<u8>>>,
        secret: &Secret<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let mut blobs = Vec::new();
        if let Some(kek) = kek {
            blobs.push(shamir::wrap(kek, secret)?);
        }

        let mut running: FuturesUnordered<_> =
            providers.iter().map(|provider| provider.wrap(secret)).collect();
        let mut failure = Error::NotAuto;
        loop {
            match timeout(SLOW_SEAL_WAIT, running.next()).await {
                Ok(Some(Ok(blob))) => blobs.push(blob),
                Ok(Some(Err(error))) => failure = error,
                // Slow seals get more time only while there is no copy at all.
                Err(_) if blobs.is_empty() => {}
                Ok(None) | Err(_) => break,
            }
        }

        let (first, further) = blobs.split_first().ok_or(failure)?;
        let further = FurtherBlobs { blobs: further.to_vec() };
        Ok([first.encode_to_vec(), further.encode_to_vec()].concat())
    }

    /// Unwraps a secret of [`wrap`](Self::wrap), which proves that its sender has one of the seals.
    /// Needs no records. The error is retryable if the error of any KMS is.
    pub async fn unwrap(
        &self,
        kek: Option<&Secret<Vec<u8>>>,
        wrapped: &[u8],
    ) -> Result<Secret<Vec<u8>>> {
        Self::unwrap_with(&self.proving_providers(kek)?, kek, wrapped).await
    }

    /// Works like [`unwrap`](Self::unwrap) for a value whose origin the caller already trusts. Also
    /// uses anonymous seals.
    pub async fn unwrap_trusted(
        &self,
        kek: Option<&Secret<Vec<u8>>>,
        wrapped: &[u8],
    ) -> Result<Secret<Vec<u8>>> {
        Self::unwrap_with(&self.wrapping_providers(), kek, wrapped).await
    }

    async fn unwrap_with(
        providers: &[AutoSeal],
        kek: Option<&Secret<Vec<u8>>>,
        wrapped: &[u8],
    ) -> Result<Secret<Vec<u8>>> {
        let blobs = decode(wrapped)?;
        let mut failure = match kek.map(|kek| shamir::unwrap(kek, CHALLENGE, wrapped)) {
            Some(Ok(secret)) => return Ok(secret),
            Some(Err(error)) => error,
            None => Error::NotAuto,
        };

        // Names and key IDs may have changed since a snapshot, so each provider tries each blob.
        let mut running = FuturesUnordered::new();
        for blob in &blobs {
            running.extend(providers.iter().map(|provider| provider.unwrap_blob(blob)));
        }

        while let Some(unwrapped) = running.next().await {
            match unwrapped {
                Ok(secret) => return Ok(secret.value),
                Err(_) if matches!(&failure, Error::Seal(error) if error.retryable) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Returns the wrapping providers that are not anonymous.
    fn proving_providers(&self, kek: Option<&Secret<Vec<u8>>>) -> Result<Vec<AutoSeal>> {
        if kek.is_none() {
            self.check_proves_membership()?;
        }
        Ok(self.wrapping_providers().into_iter().filter(|it| !it.is_anonymous()).collect())
    }

    /// Returns the providers of the enabled seals, and the provider of the main seal even if it is
    /// disabled.
    fn wrapping_providers(&self) -> Vec<AutoSeal> {
        let seals = self.configuration();
        let main = self.records().and_then(|records| seals.main(&records));
        let all = seals.enabled().chain(main.filter(|main| main.is_disabled));
        all.filter_map(|seal| seal.provider.clone()).collect()
    }

    /// Checks that this node has an enabled seal of the type that a cluster reports. Otherwise an
    /// attacker could report a Shamir seal to a node with a KMS, and enter own unseal keys.
    pub fn check_kind(&self, config: &SealConfig) -> Result<()> {
        let seals = self.configuration();
        if seals.enabled().any(|seal| seal.kind() == config.kind) {
            return Ok(());
        }
        let configured = seals.preferred().kind().to_owned();
        Err(Error::KindMismatch { stored: config.kind.clone(), configured })
    }

    /// Takes the configuration of the main seal from the cluster, until [`load`](Self::load) can
    /// read the seal records from the store.
    pub fn adopt(&self, config: SealConfig) -> Result<()> {
        config.check("seal_config")?;
        self.install(Records::new(config, Bytes::new()))
    }

    /// Enters a Shamir unseal key on a joining node that has no data yet. After the last required
    /// key, returns the combined unseal key. Fails unless the combined key unwraps `wrapped`, a
    /// result of [`wrap`](Self::wrap).
    pub fn enter_key_early(
        &self,
        wrapped: &[u8],
        key: Secret<Vec<u8>>,
    ) -> Result<Option<Secret<Vec<u8>>>> {
        let Some(shares) = self.collect_share(None, key)? else { return Ok(None) };
        let kek = shamir::combine(&shares)?;
        shamir::unwrap(&kek, CHALLENGE, wrapped)?;
        Ok(Some(kek))
    }
}
