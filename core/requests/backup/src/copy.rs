//! Marks the snapshot of another cluster as a copy, before it is restored.
//!
//! The marker is an entry of the archive, so it arrives with the data, also after a crash. It is not
//! encrypted, because the restoring node may lack the keys of the snapshot.
//!
//! A cluster with the marker is on *hold*. With `Restored::Secondary`, it keeps its replication
//! links closed. With the other markers, it also pauses the work that changes other systems. The
//! cluster that has saved the snapshot is the *original*.

use std::{collections::BTreeMap, fs::File, sync::Arc};

use activation::{
    Active, cluster_record,
    hold::Restored,
    storage_calls::{op, storage_error},
};
use bytes::Bytes;
use logical::{Error, Reason, Result};
use mount::translate;
use snapshot::Writer;

use super::{Archives, blocking, stage::not_restored, undo::ids::UNDO_ID};

/// Storage key of the unencrypted marker of a restored copy.
pub const HOLD_MARKER: &str = "core/hold";
/// Value of [`HOLD_MARKER`] in a test copy.
pub const TEST_COPY: &str = "test-copy";
/// Only a cluster that takes part in replication has keys in this folder.
pub(super) const REPLICATION: &str = "core/replication/";
/// Storage key of a random ID that a copy gets when it opens its links. A copy has the cluster ID of
/// its original, so only this entry tells their snapshots apart.
pub const COPY_ID: &str = "core/cluster/local/copy";

/// What the operator has said about a snapshot that comes from another cluster.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Choice {
    /// The restore is a drill.
    TestCopy,
    /// This cluster replaces the original.
    AsOriginal,
    /// Nothing was said, so the restore fails.
    Required,
    /// Nothing was said, and the client may be unable to say it. So the cluster starts on hold.
    Undeclared,
}

/// Returns the value of the hold marker.
const fn marker_text(restored: Restored) -> &'static str {
    match restored {
        Restored::Secondary => "secondary",
        Restored::Undeclared => "undeclared",
        Restored::TestCopy => TEST_COPY,
    }
}

/// Parses the value of the hold marker. An unknown value counts as a test copy, which has the
/// strictest hold.
fn parse_marker(value: &[u8]) -> Restored {
    let mut others = [Restored::Secondary, Restored::Undeclared].into_iter();
    others.find(|it| value == marker_text(*it).as_bytes()).unwrap_or(Restored::TestCopy)
}

/// The entries of an archive that tell whose copy it is.
#[derive(Default)]
struct Provenance {
    marker: Option<Restored>,
    cluster_record: Bytes,
    copy_id: Option<Bytes>,
    undo_id: Option<Bytes>,
    has_replication: bool,
}

/// How a snapshot relates to the cluster that restores it.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Source {
    /// This cluster has saved it, or is known to replace the cluster that has.
    Own,
    /// It is the safety snapshot of a restore that has replaced this cluster's identity or hold.
    Undo,
    /// It has this cluster's ID, but this cluster is a copy of the one that has saved it.
    Original,
    /// It has this cluster's ID, but a copy of this cluster has saved it.
    Copy,
    /// It has other keys, or another cluster ID.
    Unrelated,
}

impl Source {
    const fn is_foreign(self) -> bool {
        !matches!(self, Self::Own | Self::Undo)
    }
}

impl Archives {
    /// Reads the marker in the storage.
    pub async fn restored(&self) -> Result<Option<Restored>> {
        let marker = self.storage.get(op(), HOLD_MARKER).await.map_err(storage_error)?;
        Ok(marker.map(|marker| parse_marker(&marker.value)))
    }

    /// Returns the archive with the marker that it needs, and that marker.
    ///
    /// Fails if a peer does not support the data format of the archive, or if `choice` does not fit
    /// the snapshot.
    pub(crate) async fn mark_copy(
        &self,
        active: &Active,
        archive: Arc<File>,
        choice: Choice,
    ) -> Result<(Arc<File>, Option<Restored>)> {
        let file = Arc::clone(&archive);
        let saved = blocking(move || read_provenance(&file)).await?;
        if let Some(format) = cluster_record::format_of(&active.barrier, &saved.cluster_record) {
            active.check_readers("the data of this snapshot", format).await?;
        }

        let present = self.restored().await?;
        let mut replaced = self.replaced_ids().await?;
        let is_undo = saved.undo_id.as_ref().is_some_and(|id| replaced.contains(id));
        let source = if is_undo && choice != Choice::TestCopy {
            Source::Undo
        } else {
            find_source(active, &saved, present).await?
        };

        let marker = choose_marker(choice, source, &saved, present)?;
        let keeps_hold = marker == present && marker == saved.marker;
        if source == Source::Own && keeps_hold && !self.has_other_record(&saved).await {
            return Ok((archive, marker));
        }
        if source.is_foreign() && !marker.is_some_and(Restored::holds_work) {
            tracing::warn!(
                "the snapshot comes from another cluster and is restored as the original, so this \
                 cluster will revoke its leases, rotate its passwords and follow its schedules"
            );
        }

        replaced.add_present(active).await.map_err(not_restored)?;
        let mut edits = replaced.into_edits();
        edits.entries.insert(HOLD_MARKER.to_owned(), marker.map(|it| Bytes::from(marker_text(it))));
        let marked = blocking(move || edits.apply(&archive)).await?;
        Ok((Arc::new(marked), marker))
    }

    /// Reports whether the cluster record was rewritten since a snapshot. The snapshot's keyring may
    /// then lack the key of that record, so the safety snapshot would look foreign without its ID.
    async fn has_other_record(&self, saved: &Provenance) -> bool {
        let present = self.storage.get(op(), cluster_record::CLUSTER).await;
        present.is_ok_and(|entry| entry.is_some_and(|entry| entry.value != saved.cluster_record))
    }
}

/// Compares the identity in a snapshot with that of this cluster, whose marker is `present`.
async fn find_source(
    active: &Active,
    saved: &Provenance,
    present: Option<Restored>,
) -> Result<Source> {
    if !cluster_record::is_of(&active.barrier, &saved.cluster_record, &active.cluster) {
        return Ok(Source::Unrelated);
    }
    // The own snapshots of a held copy contain its marker.
    if present.is_some_and(Restored::holds_work) && saved.marker < present {
        return Ok(Source::Original);
    }

    // A corrupt ID proves nothing, and must not prevent the restore that repairs it.
    let present_id = Error::unless_damaged(active.barrier.get(COPY_ID).await.map_err(translate))?;
    let saved_id = saved.copy_id.as_ref().map(|id| active.barrier.decrypt_entry(COPY_ID, id));
    Ok(match (present_id, saved_id.transpose()) {
        (Some(None), Ok(Some(_))) => Source::Copy,
        (Some(present_id), Ok(saved_id)) if present_id != saved_id => Source::Original,
        _ => Source::Own,
    })
}

/// Returns the marker of the restored cluster. `present` is its marker before the restore.
fn choose_marker(
    choice: Choice,
    source: Source,
    saved: &Provenance,
    present: Option<Restored>,
) -> Result<Option<Restored>> {
    // An undo brings back the hold of its data, and no other.
    if source == Source::Undo {
        return Ok(saved.marker);
    }

    let is_original = present.is_none() && matches!(source, Source::Own | Source::Copy);
    // The operator of a test copy has already said that it is a drill.
    let needs_choice = source.is_foreign() && present != Some(Restored::TestCopy);
    let chosen = match choice {
        Choice::TestCopy if is_original => {
            return Err(Error::invalid(
                "the snapshot comes from this cluster, or this cluster was restored without \
                 -test-copy and acts as its original; nothing was changed; check VAULT_ADDR, and \
                 send the snapshot to a new cluster or a test copy",
            ));
        }
        Choice::Required if needs_choice => {
            return Err(Error::invalid(
                "the snapshot comes from another cluster, whose passwords this cluster would rotate \
                 and whose database users it would drop; nothing was changed; for a drill, add \
                 -force -test-copy (the endpoint snapshot-copy); if the original is gone, add \
                 -as-original (as_original=true in the API)",
            )
            .with_reason(Reason::ForeignSnapshot));
        }
        Choice::TestCopy => Some(Restored::TestCopy),
        Choice::Undeclared if needs_choice => Some(Restored::Undeclared),
        Choice::AsOriginal | Choice::Required | Choice::Undeclared => None,
    };

    // The choice ends the hold that waits for it. Each other hold outlasts a restore.
    let is_declared = choice == Choice::AsOriginal && present == Some(Restored::Undeclared);
    let lasting = if is_declared { None } else { present };
    // Only the next activation can read whether the snapshot is that of a secondary.
    let may_be_secondary = saved.has_replication && (source == Source::Unrelated || is_declared);
    let of_links = may_be_secondary.then_some(Restored::Secondary);

    // The markers are ordered by strictness.
    Ok(chosen.max(lasting).max(of_links).max(saved.marker))
}

fn read_provenance(archive: &File) -> snapshot::Result<Provenance> {
    let mut provenance = Provenance::default();
    snapshot::read(archive, |key, value| {
        match key.as_str() {
            HOLD_MARKER => provenance.marker = Some(parse_marker(&value)),
            cluster_record::CLUSTER => provenance.cluster_record = value,
            COPY_ID => provenance.copy_id = Some(value),
            UNDO_ID => provenance.undo_id = Some(value),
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
    /// The unseal tickets of the archive are always left out.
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
                || key.starts_with(mount::keys::UNSEAL_TICKETS)
                || self.removed_prefixes.iter().any(|prefix| key.starts_with(prefix));
            if is_removed { Ok(()) } else { add(key, value) }
        })?;

        added.try_for_each(|(key, value)| add(key, value))?;
        Ok(summary)
    }
}
