//! The claim of an activation: a stored fencing token that every commit of the activation checks.
//!
//! Without this check, a late write could change entries that the current activation has in its
//! caches. Such a write can come from a node that is no longer active. A storage can also carry out
//! a write after its caller has timed out. A new activation therefore replaces the claim before it
//! reads anything, and then all commits of older activations fail.
//!
//! The value has a [`Stamp`], a format byte and the [`Lineage`]. A claim of the oldest releases
//! ends after the stamp, so its successor gets a new lineage. The stamp has a random owner ID, and
//! a counter that reveals a rollback. The active node *renews* its claim by raising this counter
//! (`rollback.rs`).

use bytes::Bytes;
use plugin_api::{Check, Entry, ErrorKind, Version};

use crate::{
    Barrier, Error, Result, Stream,
    barrier::check_entry_key,
    commit::{Batch, check_unchanged, put},
    journal::names::{self, RecordNames},
    rollback::Stamp,
};

/// Maximum number of attempts to replace the claim (the fencing token), if the storage does not
/// confirm the writes.
const ATTEMPTS_MAX: usize = 3;

/// Format byte of a claim that has a lineage.
const FORMAT: u8 = 1;

/// A random ID that each claim copies from the previous claim. It changes if the claim was deleted,
/// or was written by an older release that ignores the replication history.
pub(crate) type Lineage = [u8; 16];

/// The fencing token of the active node: a random owner ID with a counter, which each commit checks.
/// It is valid until a node that becomes active replaces it.
#[derive(Clone, Debug)]
pub struct Claim {
    pub(crate) key: String,
    /// The storage version of the claim before any renewal (see `rollback.rs`).
    pub(crate) version: Version,
    pub(crate) stamp: Stamp,
    pub(crate) lineage: Lineage,
    stream: Option<Stream>,
}

/// The stored claim (fencing token) that a node has found and may replace.
#[derive(Clone, Debug)]
pub struct FoundClaim {
    /// The check that the entry of the claim has not changed since it was read.
    pub(crate) unchanged: Check,
    /// `None` if the claim is missing or cannot be decrypted.
    pub(crate) stamp: Option<Stamp>,
    lineage: Option<Lineage>,
}

impl FoundClaim {
    /// Returns the ID of the activation that has stored the claim, if the claim can be decrypted.
    pub fn owner(&self) -> Option<u128> {
        self.stamp.map(|stamp| u128::from_be_bytes(stamp.owner))
    }
}

impl Claim {
    /// Returns the random ID of the activation. It stays the same when the node reloads its state.
    pub const fn owner(&self) -> u128 {
        u128::from_be_bytes(self.stamp.owner)
    }

    /// Returns the stream of the commits under this claim, after [`Barrier::start_stream`].
    pub const fn stream(&self) -> Option<&Stream> {
        self.stream.as_ref()
    }

    pub(crate) fn with_stream(self, stream: Option<Stream>) -> Self {
        Self { stream, ..self }
    }

    /// Returns the commit precondition that this claim (fencing token) is still stored.
    pub(crate) fn check(&self) -> Check {
        Check::VersionIs(self.key.clone(), self.version)
    }
}

impl Barrier {
    /// Reads the stored claim, the fencing token of the node that was active last. Also notices a
    /// rollback of the claim.
    pub async fn find_claim(&self, key: &str) -> Result<FoundClaim> {
        check_entry_key(key)?;
        let store = &self.inner.store;
        let before = store.rollback.last();
        let entry = store.get(key).await?;
        let unchanged = check_unchanged(key.to_owned(), entry.as_ref());
        store.rollback.note_poll(&unchanged);

        let value = match &entry {
            Some(entry) => self.decrypt_claim(key, &entry.value).await?,
            None => Bytes::new(),
        };
        let (stamp, rest) = Stamp::parse(&value).unzip();
        if let Some(stamp) = stamp {
            store.rollback.note_read(before, stamp);
        }

        let lineage = rest.and_then(parse_lineage);
        Ok(FoundClaim { unchanged, stamp, lineage })
    }

    /// Replaces the stored claim (fencing token) with a new one of this node. Fails with
    /// [`Error::Conflict`] if another node has replaced it in the meantime.
    pub async fn claim(&self, found: FoundClaim) -> Result<Claim> {
        // The previous active node may still renew its claim. A renewal is no takeover by a third
        // node, so the renewed claim may be replaced too.
        let first = found.stamp;
        let is_renewal = |stored: Option<Stamp>| {
            stored.zip(first).is_some_and(|(stored, first)| stored.continues(first))
        };

        // The owner ID also tells recovery whether the journal records of this claim have fixed
        // storage keys, called slots (`journal/names.rs`).
        let wants_slots = self.inner.store.wants_slots;
        let owner = if wants_slots { names::owner_with_slots() } else { crypto::random::bytes() };
        self.replace_found_claim(found, owner, is_renewal).await
    }

    /// Replaces a claim (fencing token) of this node with a new one, so that late commits under the
    /// old claim fail. Fails with [`Error::Deposed`] if another node has replaced the claim.
    pub async fn replace_claim(&self, old: &Claim) -> Result<Claim> {
        let writer = self.inner.store.rollback.writer_of(old);
        let last = writer.as_ref().map_or(old.into(), |writer| writer.last_renewal());
        let stamp = last.stamp;

        // A stored claim with the same owner is this node's own: an earlier attempt may have
        // succeeded although the storage did not confirm it. For the second case, see
        // `ClaimWriter::may_replace_any`.
        let may_replace = |stored: Option<Stamp>| {
            stored.is_some_and(|stored| stored.owner == stamp.owner)
                || writer.as_ref().is_some_and(|writer| writer.may_replace_any())
        };

        // The claim is read first: a storage that rejects all writes would not report a takeover. A
        // missing or unreadable claim passes this test, and the check of the write decides.
        if writer.is_some() {
            let stored = self.find_claim(&old.key).await?.stamp;
            if !may_replace(stored.or(Some(stamp))) {
                return Err(Error::Deposed);
            }
        }

        let unchanged = last.check(&old.key);
        let found = FoundClaim { unchanged, stamp: Some(stamp), lineage: Some(old.lineage) };
        let claim = match self.replace_found_claim(found, stamp.owner, may_replace).await {
            Err(Error::Conflict) => return Err(Error::Deposed),
            done => done?,
        };

        if let Some(writer) = writer {
            self.start_writer(&claim, writer.options);
        }
        Ok(claim)
    }

    /// Reports whether a claim (fencing token) is still stored, so no other node has taken over.
    pub async fn has_claim(&self, claim: &Claim) -> Result<bool> {
        let store = &self.inner.store;
        // Only a `ClaimWriter` renews a claim. Without one, the claim keeps its first version.
        let Some(writer) = store.rollback.writer_of(claim) else {
            return store.holds(&claim.check()).await;
        };

        let expected = writer.last_renewal().stamp;
        let stored = self.find_claim(&claim.key).await?.stamp;
        Ok(stored.is_some_and(|stored| stored.continues(expected)))
    }

    /// Returns the value of a stored claim. It is empty if the claim cannot be decrypted.
    async fn decrypt_claim(&self, key: &str, stored: &[u8]) -> Result<Bytes> {
        let decrypt = || self.decrypt_entry(key, stored);
        let value = match decrypt() {
            // A standby may have missed a rotation, or may have a key that the storage has lost.
            Err(error) if error.is_damage() => self.refresh().await.and_then(|_| decrypt()),
            value => value,
        };

        match value {
            Err(error @ (Error::Storage(_) | Error::Sealed)) => Err(error),
            value => Ok(value.unwrap_or_default()),
        }
    }

    /// Replaces the claim that was found, or another one for which `may_replace` returns true.
    async fn replace_found_claim(
        &self,
        mut found: FoundClaim,
        owner: [u8; 16],
        may_replace: impl Fn(Option<Stamp>) -> bool,
    ) -> Result<Claim> {
        for _ in 0..ATTEMPTS_MAX {
            match self.write_claim(&found, owner).await {
                Err(Error::Conflict) => found = self.find_claim(found.unchanged.key()).await?,
                done => return done,
            }
            if !may_replace(found.stamp) {
                break;
            }
        }
        Err(Error::Conflict)
    }

    /// Makes one attempt to replace the claim that was found.
    async fn write_claim(&self, found: &FoundClaim, owner: [u8; 16]) -> Result<Claim> {
        let evidence = &self.inner.store.rollback;
        let key = found.unchanged.key().to_owned();
        let stamp = evidence.successor(found.stamp, owner);
        let lineage = found.lineage.unwrap_or_else(crypto::random::bytes);

        let value = self.with_keyring(|it| it.encrypt(key.as_bytes(), &encode(stamp, lineage)))?;
        // Journal records under the new claim may need names that are tied to it, see
        // `journal/names.rs`.
        let record_names = if names::has_slots(owner) {
            RecordNames::slots(&value)
        } else if self.inner.store.has_gate() {
            RecordNames::stamped(&value)
        } else {
            RecordNames::default()
        };

        let writes = vec![put(&key, value.into())];
        let batch = Batch { checks: vec![found.unchanged.clone()], writes, ..Batch::default() };
        let versions = self.commit_detached(batch).await?;
        let version = *versions.first().ok_or_else(no_version)?;

        *self.inner.store.record_names.lock() = record_names;
        evidence.note_written(stamp);
        // The writer of the previous claim must not handle the commits under the new claim.
        evidence.writer.store(None);
        Ok(Claim { key, version, stamp, lineage, stream: None })
    }
}

/// Returns the value of a claim.
pub(crate) fn encode(stamp: Stamp, lineage: Lineage) -> Vec<u8> {
    [&stamp.encode()[..], &[FORMAT], &lineage].concat()
}

/// Parses the part of a claim's value after the stamp.
fn parse_lineage(bytes: &[u8]) -> Option<Lineage> {
    bytes.strip_prefix(&[FORMAT])?.try_into().ok()
}

/// Returns a storage entry with the version that the storage has returned for its write.
pub(crate) fn entry_with_version(value: Bytes, version: Option<&Version>) -> Result<Entry> {
    Ok(Entry { value, version: *version.ok_or_else(no_version)? })
}

fn no_version() -> Error {
    let message = "the storage returned no version for a write";
    Error::Storage(plugin_api::Error::new(ErrorKind::Internal, message))
}
