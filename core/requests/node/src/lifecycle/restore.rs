//! Restores a snapshot on the active node, which then loads its state from the new data.

use std::{fs::File, sync::Arc};

use activation::{
    Active, Invalidation,
    background::presence,
    errors::no_longer_active,
    storage_calls::{op, storage_error},
};
use backup::{
    archive::ArchiveEntries,
    kept::Kept,
    stage::{self, Stage, not_restored},
    transfer_op,
    undo::{self, window::describe_undo_window},
};
use logical::{Error, IfUnsaved, Response, Result};
use mount::translate;
use plugin_api::{ClusteredStorage, ErrorKind};
use replication::Kind;
use seal::Protection;
use supervision::facts::state::State;

use crate::{HealthState, Node, lifecycle::reopen::Reloaded};

/// Disk space that a restore needs, as a multiple of its archive: for the log or the staged copy, for
/// the new entries, and for an edited archive.
const ROOM_FACTOR: u64 = 3;
const PRIMARY_WARNING: &str = "Secondaries may stop following, also after an undo. Check \
    \"strongroom operator replication status\", and run update-primary on them once the data here \
    is right.";

/// A restore in progress.
pub(crate) struct Restore {
    pub(crate) archive: Arc<File>,
    pub(crate) rejects_losses: bool,
    pub(crate) if_unsaved: IfUnsaved,
    pub(crate) is_forced: bool,
    /// The warnings that the client has not received yet, the undo first.
    pub(crate) warnings: Vec<String>,
    /// The sentences about the undo window, if the client has not received them yet.
    pub(crate) window_notice: Option<String>,
}

/// A restore that has replaced the data.
struct Replaced {
    /// The result of loading the new data. An error does not undo the restore.
    reloaded: Result<Reloaded>,
}

impl Node {
    /// Replaces all data by that of an archive, which was checked before, and loads the server
    /// state from it. If the archive comes from a cluster with other keys, this node is sealed
    /// afterwards.
    pub(crate) async fn restore(
        &self,
        mut restore: Restore,
        response: &mut Response,
    ) -> Result<()> {
        if let Err(error) = self.replace_all(&mut restore).await {
            // The data may have changed, so the client needs the undo.
            let Some(undo) = restore.warnings.first() else { return Err(error) };
            return Err(Error { public: format!("{error}. {undo}").into(), ..error });
        }

        // A long header is cut off, so general advice follows the losses, and the window comes last.
        let advice = response.warnings.take_header();
        response.warn_all(restore.warnings);
        response.warn_all(advice);
        response.warn_all(restore.window_notice);
        Ok(())
    }

    /// Saves a safety snapshot, and tells the operator what the restore changes. Reports whether
    /// the restore opens an undo window. The caller has stopped all commits, so the snapshot
    /// contains every acknowledged write.
    async fn save_and_warn(&self, active: &Active, restore: &mut Restore) -> Result<bool> {
        let archives = &self.archives;
        let archive = &restore.archive;
        let losses = archives.losses(active, Arc::clone(archive), restore.rejects_losses).await?;

        let room = archive.metadata().map_or(0, |file| file.len()).saturating_mul(ROOM_FACTOR);
        let saved = archives.save_first(active, undo::Purpose::Replacement { room }).await;
        // A seal or a shutdown fails the save, but a clustered storage would still accept the import.
        if !self.facts.state.load().active().is_some_and(|it| std::ptr::eq(&**it, active)) {
            return Err(interrupted());
        }

        let opens_undo_window = matches!(saved, Ok(Some(_)));
        let undo = match saved {
            Ok(None) => None,
            // The snapshot keeps the keys, so the advice names a restore without force. The
            // operator's policy may not allow a forced one.
            Ok(Some(saved)) if losses.keeps_keys && !restore.is_forced => {
                Some(saved.undo_or_offline("operator snapshot restore"))
            }
            Ok(Some(saved)) => Some(saved.undo_by_restore()),
            Err(error) => Some(undo::not_saved(&error, restore.if_unsaved)?),
        };

        // Another node may have been active during a long save, and have acknowledged writes.
        if matches!(active.keeps_claim().await, Ok(false)) {
            return Err(interrupted());
        }

        // This lets the next activation remove the snapshot's seals that have no stanza.
        self.facts.protection.expect_restore(&losses.keys).await;

        let is_primary = Kind::ALL.into_iter().any(|kind| active.roles.is_primary(kind));
        let primary_warning = if is_primary { Some(PRIMARY_WARNING.to_owned()) } else { None };
        for warning in undo.into_iter().chain(losses.warnings).chain(primary_warning) {
            // Other clients do not print the warnings of a response without a body.
            tracing::warn!("restoring a snapshot: {}", warning.replace('\n', " "));
            restore.warnings.extend(logical::warn_early(warning));
        }

        if opens_undo_window {
            restore.window_notice = logical::warn_early(describe_undo_window(active.clock.now()));
        }
        Ok(opens_undo_window)
    }

    /// Replaces the data in the way that the storage supports. An error after the replacement has
    /// the code `Unconfirmed`, so that no client repeats the restore.
    async fn replace_all(&self, restore: &mut Restore) -> Result<()> {
        let Replaced { reloaded } = match self.facts.storage.clustered() {
            Some(clustered) => self.import(clustered, restore).await?,
            None => self.restore_in_steps(restore).await?,
        };
        tracing::warn!("a snapshot was restored and has replaced all data in the storage");
        reloaded.map(drop).map_err(|error| {
            let text = "the snapshot was restored, but this node cannot read the new data";
            Error::unconfirmed(text, error)
        })
    }

    /// Lets a clustered storage replace its data in one step.
    async fn import(
        &self,
        clustered: &dyn ClusteredStorage,
        restore: &mut Restore,
    ) -> Result<Replaced> {
        // A full storage rejects the import and then the reload, which would end all reads too.
        if let Err(error) = self.facts.storage.health(op()).await
            && error.kind == ErrorKind::Full
        {
            return Err(not_restored(storage_error(error)));
        }

        let transition = self.transition.lock().await;
        let state = self.facts.state.load_full();
        let State::Active(activation) = &*state else { return Err(no_longer_active()) };
        let active = &activation.active;

        // The import would discard all later writes. So commits fail from now on, and clients retry
        // them.
        active.gate.retire().await;
        let imported = match self.save_and_warn(active, restore).await {
            Ok(opens_undo_window) => {
                let protection = &self.facts.protection;
                import_into(clustered, active, protection, &restore.archive, opens_undo_window)
                    .await
            }
            Err(error) => Err(error),
        };

        // Requests wait from now on until the new activation has loaded its state.
        active.gate.invalidate(Invalidation::Outdated);
        // The import has deleted the claim. After a failure, the claim is still there.
        let claim = if imported.is_ok() { None } else { active.claim.as_ref() };
        let reloaded = self.reload(&transition, activation, claim).await;
        imported.map(|()| Replaced { reloaded })
    }

    /// Copies the archive into the storage, and then replaces the entries.
    async fn restore_in_steps(&self, restore: &mut Restore) -> Result<Replaced> {
        let archive = Arc::clone(&restore.archive);
        let _restoring = self.archives.staging.lock().await;
        let state = self.valid_state().await?;
        let State::Active(activation) = &*state else { return Err(no_longer_active()) };
        let active = &activation.active;
        let storage = self.facts.storage.as_ref();
        let protection = &self.facts.protection;

        let kept = Kept::find(active, protection, &archive).await.map_err(not_restored)?;
        let mut staged = self.upload_while_serving(active, &archive, &kept).await?;

        let transition = self.transition.lock().await;
        active.gate.retire().await;
        // A commit with an unknown outcome could take effect in the middle of the new data.
        if active.gate.invalidation().is_some()
            || !Arc::ptr_eq(&state, &self.facts.state.load_full())
        {
            return Err(interrupted());
        }

        let saved = self.save_and_warn(active, restore).await;
        active.gate.refuse_reads();
        let opens_undo_window = match saved {
            Ok(opens_undo_window) => opens_undo_window,
            Err(error) => {
                drop(self.reload(&transition, activation, active.claim.as_ref()).await);
                return Err(error);
            }
        };

        // The restore keeps the present records of nodes and secondaries (`Kept`). If a request has
        // changed them during the upload, for example by a revocation, the upload is repeated.
        let upload_again = async {
            let latest = Kept::find(active, protection, &archive).await?;
            if latest != kept {
                let is_retired = true;
                staged = Stage::upload(storage, active, &archive, &latest, is_retired).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = upload_again.await {
            drop(self.reload(&transition, activation, active.claim.as_ref()).await);
            return Err(not_restored(error));
        }

        let (mut stage, archive) = staged;
        stage.opens_undo_window = opens_undo_window;
        let marked = self.mark_and_replace(active, &stage, archive).await;
        // The new activation replaces the claim, and then finishes the restore if the marker exists.
        let reloaded = self.reload(&transition, activation, active.claim.as_ref()).await;

        // A remaining heartbeat would make the offline undo wait for a server that is sealed.
        if marked.is_ok() && self.health_state() == HealthState::Sealed {
            presence::remove(storage).await;
        }

        match marked {
            Err(barrier::Error::Storage(error)) if error.maybe_applied => Err(unconfirmed(error)),
            Err(error) => Err(not_restored(translate(error))),
            // If the marker cannot be read, the restore counts as unfinished.
            Ok(()) if self.archives.has_unfinished_restore().await.unwrap_or(true) => {
                let text = "the restore was interrupted; the server finishes it as soon as it can \
                            write to the storage, and serves no requests until then; see its log";
                Err(Error::unconfirmed(text, reloaded.err().unwrap_or_else(no_longer_active)))
            }
            Ok(()) => Ok(Replaced { reloaded }),
        }
    }

    /// Copies the archive with the kept entries into the storage, while requests continue. Returns
    /// what [`Stage::upload`] returns.
    async fn upload_while_serving(
        &self,
        active: &Active,
        archive: &Arc<File>,
        kept: &Kept,
    ) -> Result<(Stage, Arc<File>)> {
        let storage = self.facts.storage.as_ref();
        let is_retired = false;
        let staged = Stage::upload(storage, active, archive, kept, is_retired).await;

        if staged.is_err() {
            // If this fails too, the next activation deletes the parts.
            drop(stage::remove_parts(&self.facts.storage, active).await);
        }
        staged.map_err(not_restored)
    }

    /// Stores the marker of the restore, and makes the first attempt to replace the entries. The result
    /// says only whether the marker is stored, because the next activation finishes a marked restore.
    async fn mark_and_replace(
        &self,
        active: &Active,
        stage: &Stage,
        archive: Arc<File>,
    ) -> Result<(), barrier::Error> {
        // The rollback detection must not take the replaced entries for lost commits.
        self.facts.store.expect_restore();
        let marked = stage.mark(self.facts.storage.as_ref(), active).await;

        // Without checks and without a write gate, nothing stops an unconfirmed write of the marker
        // from taking effect later. After this note, the node deletes the marker and so cancels the
        // restore.
        if matches!(&marked, Err(barrier::Error::Storage(error)) if error.maybe_applied)
            && !self.facts.storage.capabilities().checks
            && !self.facts.store.has_gate()
        {
            self.archives.note_uncertain_marker().await;
        }
        marked?;

        tracing::info!("replacing all data by that of a snapshot; requests wait meanwhile");
        if let Err(error) = self.archives.finish_restore(Some((stage.marker(), archive))).await {
            tracing::warn!(%error, "the restore of a snapshot was interrupted, retrying");
        }
        Ok(())
    }
}

/// Passes an archive with the kept entries to a clustered storage. The commit gate is retired.
async fn import_into(
    clustered: &dyn ClusteredStorage,
    active: &Active,
    protection: &Protection,
    archive: &Arc<File>,
    opens_undo_window: bool,
) -> Result<()> {
    // The roles of this activation are outdated.
    if matches!(active.gate.invalidation(), Some(Invalidation::NewRole)) {
        return Err(interrupted());
    }

    let kept = Kept::find(active, protection, archive).await.map_err(not_restored)?;
    let edits = kept.encrypt(&active.barrier).map_err(not_restored)?;
    let entries =
        ArchiveEntries::edited(Arc::clone(archive), edits.with_undo_window(opens_undo_window));

    match clustered.import(transfer_op(), Box::new(entries)).await {
        Ok(()) => Ok(()),
        Err(error) if error.maybe_applied => Err(unconfirmed(error)),
        Err(error) => {
            let public = format!("the snapshot was not restored: {error}").into();
            Err(Error { public, ..storage_error(error) })
        }
    }
}

fn interrupted() -> Error {
    let text = "a seal, a failover or a storage failure has interrupted it; retry the request";
    not_restored(Error::unavailable(text, "the activation has ended"))
}

fn unconfirmed(error: plugin_api::Error) -> Error {
    let text = "the storage did not confirm that the snapshot is restored; check the data before \
                you repeat the request";
    Error::unconfirmed(text, error)
}
