//! Completes the records of a lock cluster whose last active node had release 0.5.0.

use activation::{
    Active,
    storage_calls::{op, storage_error},
};
use logical::Result;

use super::read_marker;
use crate::{
    endpoints::forbid_rejoin_except,
    facts::{Facts, state::Unsealed},
};

/// Records the removals of members, which release 0.5.0 did not store. A node that is becoming
/// active calls this before it replaces the record of the last active node, so a crash skips none.
pub async fn record_removals(facts: &Facts, active: &Active, unsealed: &Unsealed) -> Result<()> {
    let Some(lock_storage) = facts.lock_storage() else { return Ok(()) };
    if !unsealed.sharing.follows_old_release() {
        return Ok(());
    }

    // A lock cluster that replaces a lost one lacks all former members, although none was removed.
    let ids = read_marker(lock_storage).await?.zip(read_marker(facts.storage.as_ref()).await?);
    if ids.is_none_or(|(id, stored)| id.value != stored.value) {
        return Ok(());
    }

    let members = facts.clustered()?.members(op()).await.map_err(storage_error)?;
    forbid_rejoin_except(active, &members).await
}
