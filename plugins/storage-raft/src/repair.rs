//! Replaces a damaged Raft log by what is left of it, when a node starts.
//!
//! If writes are lost, the node starts only if the other voters can send them again, or if an
//! operator has accepted the loss with `peers.json`. The damaged files stay, under another name.

use std::{fs, io, path::Path};

use plugin_api::{Error, Result};

use crate::{
    disk::Folder,
    folder::NodeFolder,
    log::{LogError, Salvaged},
    lost_entries::LostEntries,
    node::corrupt,
    recovery,
    state::{Position, State},
    types::Membership,
};

const LOG: &str = "log";
const NEW_LOG: &str = "log.new";
const DAMAGED_LOG: &str = "log.damaged";

/// Replaces the log, whose opening has failed with `damage`. Fails without a change if writes are
/// lost and the node may not start without them.
pub(crate) fn repair_log(folder: &NodeFolder, state: &State, damage: &LogError) -> Result<()> {
    let failed = |error: io::Error| folder.failed("repair", LOG, &error);
    let path = folder.path();
    let position = state.position();
    let disk = Folder::open(&path.join(LOG)).map_err(failed)?;
    let salvaged = Salvaged::read(&disk, position.applied).map_err(corrupt)?;

    let outcome = if salvaged.is_complete() {
        "no write is lost"
    } else {
        let members = last_members(&salvaged, position);
        let outcome = check_loss_is_acceptable(folder, &members, damage)?;
        // The loss is stored first, because the new log shows no sign of it.
        LostEntries::store_unknown(folder)?;
        outcome
    };

    replace(path, salvaged).map_err(failed)?;
    tracing::warn!(
        damage = damage.finding(),
        "the Raft log was damaged and is repaired: {outcome}; check the disk, and then delete {}",
        path.join(DAMAGED_LOG).display()
    );
    Ok(())
}

/// Returns the newest members in the salvaged entries, or else those of the checkpoint.
fn last_members(salvaged: &Salvaged, checkpoint: Position) -> Membership {
    let in_log = salvaged.entries.iter().rev().find_map(|entry| entry.membership.clone());
    in_log.or(checkpoint.membership).map(Membership::from).unwrap_or_default()
}

/// Fails unless the node may start with lost writes. Returns the consequence for the warning.
fn check_loss_is_acceptable(
    folder: &NodeFolder,
    members: &Membership,
    damage: &LogError,
) -> Result<&'static str> {
    if folder.path().join(recovery::FILE).exists() {
        Ok("the writes after the damage are lost, unless another voter in peers.json has them")
    } else if others_are_majority(members, &folder.stored_node_id()?) {
        Ok("the node does not vote until the leader has sent the lost writes again")
    } else {
        Err(refusal(damage))
    }
}

/// Returns the error of a node that has lost writes, and cannot get them from other nodes.
pub(crate) fn refusal(problem: impl std::fmt::Display) -> Error {
    corrupt(format!(
        "{problem}; to continue without the writes after the damage, recover the cluster with \
         peers.json"
    ))
}

/// Reports whether the cluster can have a leader without the member with this name.
fn others_are_majority(members: &Membership, own: &str) -> bool {
    let is_other = |id: &_| members.get_node(id).is_some_and(|info| info.name != own);
    let is_member = members.nodes().any(|(_, info)| info.name == own);
    is_member && members.voter_ids().filter(is_other).count() > members.voter_ids().count() / 2
}

/// Writes the new log beside the damaged one, and then exchanges them. Deletes the folders of an
/// earlier repair first.
fn replace(path: &Path, salvaged: Salvaged) -> io::Result<()> {
    for name in [NEW_LOG, DAMAGED_LOG] {
        if path.join(name).exists() {
            fs::remove_dir_all(path.join(name))?;
        }
    }

    // The new log must be durable first: after the rename, `finish_replacement` trusts it.
    salvaged.write(&path.join(NEW_LOG))?;
    fs::rename(path.join(LOG), path.join(DAMAGED_LOG))?;
    finish_replacement(path)
}

/// Renames `log.new` to `log`, if the damaged log was already moved away. Each start calls this
/// too, because a crash may have interrupted a repair before this step.
pub(crate) fn finish_replacement(path: &Path) -> io::Result<()> {
    let exists = |name| path.join(name).exists();
    if !exists(LOG) && exists(NEW_LOG) && exists(DAMAGED_LOG) {
        atomic_file::rename(&path.join(NEW_LOG), &path.join(LOG))?;
    }
    Ok(())
}
