//! Decides whether a request may commit now, or must run again.

use barrier::Transaction;
use logical::{Memo, Result};

use crate::{
    active::{Active, contention::Turn},
    request::stages::Decided,
};

/// Returns a conflict if a request must wait for its turn, or writes to what a recovery replaces.
pub(super) async fn admit_writes(
    active: &Active,
    decided: &Decided<'_>,
    transaction: &Transaction,
    memo: &Memo,
    turn: &Turn,
) -> Result<()> {
    turn.admit(&active.contention, transaction)?;
    if !transaction.has_writes() {
        return Ok(());
    }
    active.admit_writes(transaction, Some(memo)).await?;

    // A slow handler can outlast a whole recovery.
    let Decided::Allowed(request) = decided else { return Ok(()) };
    let routed = &request.target.mount;
    match request.identified.namespace().mounts.at(routed.path()) {
        Some(current) if current.record.uuid != routed.record.uuid => Err(mount::conflict()),
        Some(_) | None => Ok(()),
    }
}
