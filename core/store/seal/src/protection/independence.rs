//! Keeps a seal that works while the cluster is stopped.
//!
//! A seal may use the transit engine of its own cluster, or of a cluster that this one unseals. No
//! address shows that. So the seal wraps a [`StopProbe`], which names the cluster. A server that
//! would be down with that cluster refuses to encrypt the probe
//! (`node/src/lifecycle/independent_seal.rs`).
//!
//! Each change that removes or replaces a record must pass [`Draft::check_opens_after_stop`].
//! [`Protection::check_independence`] reports a bad configuration before it comes to that.

use barrier::Transaction;
use crypto::{Secret, sha256};
use futures_util::{StreamExt, stream::FuturesUnordered};

use super::{Protection, draft::Draft, open::open_record};
use crate::{ConfiguredSeal, Error, Result, SealName, configured::Configuration, records::Record};

/// Barrier entry with the cluster's ID. Each replication secondary has its own.
const CLUSTER: &str = "core/cluster/local/info";
/// Start of each probe. Servers of different releases must agree on it. With 15 bytes, a probe is as
/// long as a data key, and its base64 has a fixed start.
const LABEL: &[u8; 15] = b"strongroom stop";
const LABEL_BASE64: &str = "c3Ryb25ncm9vbSBzdG9w";
/// Maximum number of other clusters that pass a probe on. It ends loops among these clusters.
const HOPS_MAX: u8 = 4;

/// A value that a seal cannot wrap if it needs the cluster that the value names. It is no secret.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct StopProbe {
    /// Number of other clusters that have passed the probe on to their own seals.
    hops: u8,
    /// Start of the digest of the entry [`CLUSTER`].
    cluster: [u8; 16],
}

impl StopProbe {
    /// Returns the probe for the cluster of a transaction.
    pub async fn of(transaction: &Transaction) -> Result<Self> {
        let entry = transaction.peek(CLUSTER).await?.unwrap_or_default();
        Ok(Self { hops: 0, cluster: sha256(&entry).first_chunk().copied().unwrap_or_default() })
    }

    /// Parses the base64 plaintext of a request. Returns `None` for any other value.
    pub fn parse(plaintext: &str) -> Option<Self> {
        let rest = plaintext.strip_prefix(LABEL_BASE64).filter(|rest| rest.len() == 24)?;
        let bytes = crypto::base64::decode(rest).ok()?;
        // The limit keeps a user's text that begins with the label from counting as a probe.
        let (&hops, cluster) = bytes.split_first().filter(|(hops, _)| **hops <= HOPS_MAX)?;
        Some(Self { hops, cluster: cluster.try_into().ok()? })
    }

    /// Returns the probe that a cluster passes on to its own seals. `own` is that cluster's own
    /// probe. Returns `None` if this probe has come back to its cluster, or has had too many hops.
    pub fn passed_on_by(self, own: Self) -> Option<Self> {
        let may_pass = self.cluster != own.cluster && self.hops < HOPS_MAX;
        may_pass.then(|| Self { hops: self.hops + 1, ..self })
    }

    pub(crate) fn to_secret(self) -> Secret<Vec<u8>> {
        Secret::new([LABEL.as_slice(), &[self.hops], &self.cluster].concat())
    }
}

impl Protection {
    /// Fails with [`Error::NeedsCluster`] if there are no unseal keys, and each enabled seal needs
    /// the cluster of the probe. A seal that is down passes. `new` replaces the configured seals.
    pub async fn check_independence(
        &self,
        new: Option<&[ConfiguredSeal]>,
        probe: StopProbe,
    ) -> Result<()> {
        if self.records().is_none_or(|records| records.all().any(Record::is_shamir)) {
            return Ok(());
        }

        let seals =
            new.map_or_else(|| self.configuration(), |new| Configuration::new(new.to_vec()).into());
        let providers = seals.enabled().filter_map(|seal| seal.provider.as_ref());
        let mut running: FuturesUnordered<_> =
            providers.map(|provider| provider.check_independent(probe)).collect();

        let mut result = Ok(());
        while let Some(checked) = running.next().await {
            if !matches!(checked, Err(Error::NeedsCluster(..))) {
                return Ok(());
            }
            result = checked;
        }
        result
    }
}

impl Draft<'_> {
    /// Fails unless one record opens while the cluster is stopped. That is the record of a Shamir
    /// seal, or one that an enabled provider unwraps now, without needing the cluster.
    pub(super) async fn check_opens_after_stop(&self, seals: &Configuration) -> Result<()> {
        self.check_opens_after_stop_without(seals, None).await
    }

    /// Works like [`check_opens_after_stop`](Self::check_opens_after_stop), but does not count the
    /// Shamir seal `removed`.
    pub(super) async fn check_opens_after_stop_without(
        &self,
        seals: &Configuration,
        removed: Option<&SealName>,
    ) -> Result<()> {
        let records = &self.records;
        if records.all().any(|record| record.is_shamir() && Some(&record.name()) != removed) {
            return Ok(());
        }

        let probe = StopProbe::of(self.transaction).await?;
        let mut running = FuturesUnordered::new();
        for seal in seals.enabled() {
            if let Some((provider, record)) =
                seal.provider.as_ref().zip(seals.record(records, seal))
            {
                running.push(async move {
                    provider.check_independent(probe).await?;
                    open_record(records, provider, record).await.map(drop)
                });
            }
        }

        let mut failure = Error::NotConfigured(records.main.name());
        while let Some(opened) = running.next().await {
            match opened {
                Ok(()) => return Ok(()),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
