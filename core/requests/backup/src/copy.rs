//! Marks the snapshot of another cluster as a copy, before it is restored.
//!
//! The marker is an entry of the archive, so it arrives with the data, also after a crash. It is not
//! encrypted, because the restoring node may lack the keys of the snapshot.
//!
//! A cluster with the marker is on *hold*. With `Restored::Secondary`, it keeps its replication
//! links closed. With `Restored::TestCopy`, it also pauses the work that changes other systems. The
//! cluster that has saved the snapshot is the *original*.

use std::{collections::BTreeMap, fs::File, sync::Arc};

use activation::{
    Active, cluster_record,
    hold::Restored,
    storage_calls::{op, storage_error},
};
use bytes::Bytes;
use logical::{Error, Result};
use mount::translate;
use snapshot::Writer;

use super::{Archives, blocking};

/// Storage key of the unencrypted marker of a restored copy.
pub const HOLD_MARKER: &str = "core/hold";
/// Value of [`HOLD_MARKER`] in a test copy.
pub const TEST_COPY: &str = "test-copy";
/// Only a cluster that takes part in replication has keys in this folder.
pub(super) const REPLICATION: &str = "core/replication/";
/// Storage key of a random ID that a copy gets when it opens its links. A copy has the cluster ID of
/// its original, so only this entry tells their snapshots apart.
pub const COPY_ID: &str = "core/cluster/local/copy";

/// Returns the value of the hold marker.
const fn marker_text(restored: Restored) -> &'static str {
    match restored {
        Restored::Secondary => "secondary",
        Restored::TestCopy => TEST_COPY,
    }
}

/// Parses the value of the hold marker. An unknown value counts as a test copy, which has the
/// strictest hold.
fn parse_marker(value: &[u8]) -> Restored {
    if value == marker_text(Restored::Secondary).as_bytes() {
        Restored::Secondary
    } else {
        Restored::TestCopy
    }
}

/// The entries of an archive that tell whose copy it is.
#[derive(Default)]
struct Provenance {
    marker: Option<Restored>,
    cluster_record: Bytes,
    copy_id: Option<Bytes>,
    has_replication: bool,
}

impl Archives {
    /// Reads the marker in the storage.
    pub async fn restored(&self) -> Result<Option<Restored>> {
        let marker = self.storage.get(op(), HOLD_MARKER).await.map_err(storage_error)?;
        Ok(marker.map(|marker| parse_marker(&marker.value)))
    }

    /// Returns the archive with the marker that it needs. A copy stays one after a further restore.
    ///
    /// Fails if a peer does not support the data format of the archive. Also fails if
    /// `is_test_copy` is set on the original, which the marker would put on hold.
    pub async fn mark_copy(
        &self,
        active: &Active,
        archive: Arc<File>,
        is_test_copy: bool,
    ) -> Result<Arc<File>> {
        let file = Arc::clone(&archive);
        let provenance = blocking(move || read_provenance(&file)).await?;
        if let Some(format) = cluster_record::format_of(&active.barrier, &provenance.cluster_record)
        {
            active.check_readers("the data of this snapshot", format).await?;
        }
        let is_own =
            cluster_record::is_of(&active.barrier, &provenance.cluster_record, &active.cluster);
        let restored = self.restored().await?;
        if is_test_copy
            && is_own
            && restored.is_none()
            && !is_released_copy(active, &provenance).await?
        {
            return Err(Error::invalid(
                "the snapshot comes from this cluster, or this cluster was restored without \
                 -test-copy and acts as its original; nothing was changed; check VAULT_ADDR, and \
                 send the snapshot to a new cluster or a test copy",
            ));
        }

        let needed = if is_test_copy {
            Some(Restored::TestCopy)
        } else if provenance.has_replication && !is_own {
            Some(Restored::Secondary)
        } else {
            None
        };
        // The markers are ordered by strictness: none, `Secondary`, `TestCopy`. A restore never
        // weakens the present marker.
        let needed = needed.max(restored);
        if needed < Some(Restored::TestCopy) && !is_own {
            tracing::warn!(
                "the snapshot comes from another cluster and is restored as no test copy, so this \
                 cluster will revoke its leases, rotate its passwords and follow its schedules"
            );
        }

        match needed {
            Some(marker) if needed > provenance.marker => with_marker(archive, marker).await,
            _ => Ok(archive),
        }
    }

    /// Reports whether restoring this archive, and then undoing that restore, would leave the
    /// cluster with a stricter hold than it has now.
    pub async fn undo_leaves_hold(&self, active: &Active, archive: Arc<File>) -> Result<bool> {
        let provenance = blocking(move || read_provenance(&archive)).await?;
        let is_own =
            cluster_record::is_of(&active.barrier, &provenance.cluster_record, &active.cluster);

        // After the restore of another cluster's snapshot, the safety snapshot looks foreign too.
        // So the undo of a secondary gets the marker of a restored secondary.
        let is_other_secondary = !active.roles.owns_shared_data() && !is_own;
        let of_undo = if is_other_secondary { Some(Restored::Secondary) } else { None };
        let lasting = provenance.marker.filter(|marker| *marker == Restored::TestCopy);
        Ok(lasting.max(of_undo) > self.restored().await?)
    }
}

/// Returns a copy of an archive that has this hold marker.
async fn with_marker(archive: Arc<File>, marker: Restored) -> Result<Arc<File>> {
    let mut edits = Edits::default();
    edits.entries.insert(HOLD_MARKER.to_owned(), Some(Bytes::from(marker_text(marker))));
    blocking(move || edits.apply(&archive)).await.map(Arc::new)
}

/// Reports whether this cluster is a former copy that has not saved this snapshot since it opened
/// its links. The cluster then has a [`COPY_ID`], and the snapshot has none or another one.
async fn is_released_copy(active: &Active, provenance: &Provenance) -> Result<bool> {
    let present = active.barrier.get(COPY_ID).await.map_err(translate)?;
    let saved =
        provenance.copy_id.as_ref().and_then(|it| active.barrier.decrypt_entry(COPY_ID, it).ok());
    Ok(present.is_some() && present != saved)
}

fn read_provenance(archive: &File) -> snapshot::Result<Provenance> {
    let mut provenance = Provenance::default();
    snapshot::read(archive, |key, value| {
        match key.as_str() {
            HOLD_MARKER => provenance.marker = Some(parse_marker(&value)),
            cluster_record::CLUSTER => provenance.cluster_record = value,
            COPY_ID => provenance.copy_id = Some(value),
            key => provenance.has_replication |= key.starts_with(REPLICATION),
        }
        Ok(())
    })?;
    Ok(provenance)
}

/// Changes of the entries of an archive.
#[derive(Clone, Default, PartialEq)]
pub struct Edits {
    /// New values by their keys. `None` removes an entry.
    pub(super) entries: BTreeMap<String, Option<Bytes>>,
    pub(super) removed_prefixes: Vec<&'static str>,
}

impl Edits {
    /// Returns a copy of an archive with these changes.
    pub(super) fn apply(&self, archive: &File) -> snapshot::Result<File> {
        // The zeros are the index and the term of a clustered storage's log.
        let mut writer = Writer::new(snapshot::temporary_file()?, 0, 0)?;
        let summary = self.read(archive, |key, value| writer.add(key, value))?;
        // The seal has checked the original, and nothing reads these checksums again.
        writer.end()?.finish(&summary.sealed)
    }

    /// Passes the entries of an archive with these changes to `add`, in the order of their keys.
    pub(super) fn read(
        &self,
        archive: &File,
        mut add: impl FnMut(String, Bytes) -> snapshot::Result<()>,
    ) -> snapshot::Result<snapshot::Summary> {
        let added = self.entries.iter().filter_map(|(key, it)| Some((key.clone(), it.clone()?)));
        let mut added = added.peekable();

        let summary = snapshot::read(archive, |key, value| {
            while let Some((new_key, new_value)) = added.next_if(|(new_key, _)| *new_key <= key) {
                add(new_key, new_value)?;
            }
            let is_removed = self.entries.contains_key(&key)
                || self.removed_prefixes.iter().any(|prefix| key.starts_with(prefix));
            if is_removed { Ok(()) } else { add(key, value) }
        })?;

        added.try_for_each(|(key, value)| add(key, value))?;
        Ok(summary)
    }
}
