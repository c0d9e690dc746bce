//! The claim of an activation: a stored random value that every commit of the activation checks.
//!
//! Without this check, a late write could change entries that the current activation has in its
//! caches. Such a write can come from a node that is no longer active. A storage can also carry out
//! a write after its caller has timed out. A new activation therefore replaces the claim before it
//! reads anything, and then all commits of older activations fail.

use bytes::Bytes;
use plugin_api::{Check, Entry, ErrorKind, Version};

use crate::{
    Barrier, Error, Result,
    barrier::check_entry_key,
    commit::{Batch, unchanged},
    detached::detached,
};

/// Maximum number of attempts to replace the claim (the fencing token), if the storage does not
/// confirm the writes.
const ATTEMPTS_MAX: usize = 3;

/// The fencing token of the active node: a stored random value that each commit checks. It is valid
/// until a node that becomes active replaces it.
#[derive(Clone, Debug)]
pub struct Claim {
    key: String,
    version: Version,
    /// First part of the stored claim (fencing token). It stays the same when the node replaces its
    /// own claim.
    owner: [u8; 16],
}

/// The stored claim (fencing token) that a node has found and may replace.
#[derive(Clone, Debug)]
pub struct FoundClaim(Check);

impl Claim {
    /// Returns the commit precondition that this claim (fencing token) is still stored.
    pub(crate) fn check(&self) -> Check {
        Check::VersionIs(self.key.clone(), self.version)
    }
}

impl Barrier {
    /// Reads the stored claim, the fencing token of the node that was active last.
    pub async fn find_claim(&self, key: &str) -> Result<FoundClaim> {
        check_entry_key(key)?;
        let entry = self.inner.store.get(key).await?;
        Ok(FoundClaim(unchanged(key.to_owned(), entry.as_ref())))
    }

    /// Replaces the stored claim (fencing token) with a new one of this node. Fails with
    /// [`Error::Conflict`] if another node has replaced it in the meantime.
    pub async fn claim(&self, found: FoundClaim) -> Result<Claim> {
        self.write_claim(found.0, crypto::random::bytes()).await
    }

    /// Replaces a claim (fencing token) of this node with a new one, so that late commits under the
    /// old claim fail. Fails with [`Error::Deposed`] if another node has replaced the claim.
    pub async fn replace_claim(&self, old: &Claim) -> Result<Claim> {
        let mut expected = old.check();
        for _ in 0..ATTEMPTS_MAX {
            match self.write_claim(expected, old.owner).await {
                Err(Error::Conflict) => {}
                done => return done,
            }
            // An earlier attempt may have succeeded although the storage did not confirm it. Its
            // value has the same owner.
            expected = match self.load(&old.key).await? {
                Some((version, value)) if value.starts_with(&old.owner) => {
                    Check::VersionIs(old.key.clone(), version)
                }
                _ => return Err(Error::Deposed),
            };
        }
        Err(Error::Deposed)
    }

    /// Reports whether a claim (fencing token) is still stored, so no other node has taken over.
    pub async fn has_claim(&self, claim: &Claim) -> Result<bool> {
        self.inner.store.holds(&claim.check()).await
    }

    async fn write_claim(&self, expected: Check, owner: [u8; 16]) -> Result<Claim> {
        let key = expected.key().to_owned();
        let value = [owner, crypto::random::bytes()].concat();
        let write = self.encrypt_write(key.clone(), Some(value.into()))?;
        let batch = Batch { claim: None, checks: vec![expected], writes: vec![write] };
        let barrier = self.clone();
        let versions = detached(async move { barrier.commit(batch).await }).await?;
        let version = *versions.first().ok_or_else(no_version)?;
        Ok(Claim { key, version, owner })
    }
}

/// Returns a storage entry with the version that the storage has returned for its write.
pub(crate) fn written(value: Bytes, version: Option<&Version>) -> Result<Entry> {
    Ok(Entry { value, version: *version.ok_or_else(no_version)? })
}

fn no_version() -> Error {
    let message = "the storage returned no version for a write";
    Error::Storage(plugin_api::Error::new(ErrorKind::Internal, message))
}
