//! `sys/storage/raft/snapshot`, `snapshot-force` and `snapshot-copy`: saves all entries of the storage
//! in an archive, and restores them. Despite their names, these paths work with every storage.

use std::sync::Arc;

use activation::{Active, hold::Restored};
use logical::{IfUnsaved, NodeAction};
use sdk::{Context, Error, Flag, JsonSchema, Nothing, Reply, Result, Routes, Writes};
use serde::Deserialize;
use sys::Services;

use crate::{Archives, archive_error, copy::Choice, schedules::Schedules};

const SURVIVORS: &str = "A restore undoes the revocations of tokens, secret IDs and certificates \
    since the snapshot, so repeat them. Secrets that were issued since then, such as database \
    users, have no lease and stay valid. Remove them in the other system.";
const ON_HOLD: &str = "The restored cluster is on hold, and changes no other systems. If it must \
    replace the original, run \"strongroom operator hold release\".";

pub(super) fn routes(routes: &mut Routes<Services>) {
    let help = "Takes a snapshot, or restores one that a seal of this cluster opens.";
    routes
        .at("storage/raft/snapshot", help)
        .flags(&[Flag::OnDrSecondaries, Flag::RelaysReads, Flag::Archive])
        .read(save)
        .write(restore_own)
        .writes(Writes::Local);

    routes
        .at("storage/raft/snapshot-force", "Restores a snapshot from any cluster.")
        .flags(&[Flag::OnDrSecondaries, Flag::Archive])
        .write(restore_any)
        .writes(Writes::Local);

    routes
        .at("storage/raft/snapshot-copy", "Restores a snapshot from any cluster as a test copy.")
        .reaches(&["storage/raft/snapshot-force"])
        .flags(&[Flag::OnDrSecondaries, Flag::Archive])
        .write(restore_copy)
        .writes(Writes::Local);
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Restore {
    /// Query parameter: whether the request fails if the snapshot lacks current keys, credentials
    /// or leases. It then always fails if the present data cannot be saved.
    reject_losses: bool,
    /// Query parameter: whether the restore continues if the present data cannot be saved first.
    /// A forced restore and a test copy imply it.
    allow_unsaved: bool,
    /// Query parameter: whether this cluster replaces the other cluster that has saved the
    /// snapshot. It then rotates that cluster's passwords, and revokes its leases.
    as_original: bool,
    /// Query parameter: whether `snapshot-force` rejects another cluster's snapshot without
    /// `as_original`, as `snapshot` does. Otherwise the restored cluster starts on hold.
    require_choice: bool,
}

/// The snapshots that an endpoint restores.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Mode {
    /// Only one whose checksums a seal of this cluster decrypts.
    Own,
    /// That of any cluster.
    Any,
    /// That of any other cluster, as a test copy.
    TestCopy,
}

async fn save(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    let archives = sys.part::<Archives>()?;
    let active = sys.part::<Active>()?;

    let file = snapshot::temporary_file().map_err(archive_error)?;
    let start = active.clock.now();
    let archive = Arc::new(archives.create_snapshot(&active, file).await?);
    // The time is not stored, so that a backup never depends on a write.
    *Schedules::of(&active).last_download.lock() = Some(start);

    let reply = Reply::none().with_header("content-disposition", "attachment");
    // The warnings go into the header, because the reply has no body yet.
    let reply = reply.with_warnings(archives.foreign_entries().await);
    Ok(reply.edit(|response| response.archive = Some(archive)))
}

async fn restore_own(sys: &Services, cx: Context<'_>, input: Restore) -> Result<Reply> {
    restore(sys, cx, input, Mode::Own).await
}

async fn restore_any(sys: &Services, cx: Context<'_>, input: Restore) -> Result<Reply> {
    restore(sys, cx, input, Mode::Any).await
}

async fn restore_copy(sys: &Services, cx: Context<'_>, input: Restore) -> Result<Reply> {
    restore(sys, cx, input, Mode::TestCopy).await
}

/// Returns what a request says about the snapshot of another cluster.
fn choice_of(input: &Restore, mode: Mode) -> Result<Choice> {
    match mode {
        Mode::TestCopy if input.as_original => Err(Error::invalid(
            "a test copy does not act as the original; remove as_original, or use snapshot-force",
        )),
        Mode::TestCopy => Ok(Choice::TestCopy),
        _ if input.as_original => Ok(Choice::AsOriginal),
        Mode::Any if !input.require_choice => Ok(Choice::Undeclared),
        Mode::Any | Mode::Own => Ok(Choice::Required),
    }
}

/// Receives and checks a snapshot archive. The node replaces its data only after the request is
/// committed and audited, because the snapshot may contain other tokens and audit devices.
async fn restore(sys: &Services, cx: Context<'_>, input: Restore, mode: Mode) -> Result<Reply> {
    let choice = choice_of(&input, mode)?;
    let upload = cx.request.upload.as_ref();
    let upload = upload.ok_or_else(|| Error::invalid("the request contains no snapshot"))?;
    let archive = upload.file().await?;

    let archives = sys.part::<Archives>()?;
    let is_forced = mode != Mode::Own;
    archives.check_snapshot(&*sys.part()?, Arc::clone(&archive), is_forced).await?;

    // The check takes long, so the activation may have ended meanwhile.
    let active = sys.part::<Active>()?;
    // The old data would serve again, beside the cluster that has taken over.
    if active.roles.relays {
        return Err(Error::invalid(
            "this cluster has moved; restore the snapshot on the new cluster, or promote this one first",
        ));
    }

    let (archive, marker) = archives.mark_copy(&active, archive, choice).await?;
    // The node checks again after it has stopped all writes. A refusal here disturbs no client.
    if input.reject_losses {
        archives.losses(&*sys.part()?, Arc::clone(&archive), input.reject_losses).await?;
    }

    let mut warnings = Vec::new();
    // A test copy is meant to be on hold, and its original still has the later leases.
    if mode != Mode::TestCopy {
        warnings.extend(marker.is_some_and(Restored::holds_work).then_some(ON_HOLD));
        warnings.push(SURVIVORS);
    }

    let reply = Reply::none().with_warnings(warnings);
    let rejects_losses = input.reject_losses;
    let allows_unsaved = input.allow_unsaved || is_forced;
    let if_unsaved = IfUnsaved::from_parameters(allows_unsaved, rejects_losses);
    let action = NodeAction::Restore { archive, rejects_losses, if_unsaved, is_forced };
    Ok(reply.edit(|response| response.then = Some(action)))
}
