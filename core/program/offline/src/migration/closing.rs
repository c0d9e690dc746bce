//! Closes the source of a migration, so that no server uses its outdated data, and opens it again.
//!
//! The *marker* keeps servers from starting, unsealing or becoming active. It has the same key as
//! that of an incomplete copy, so older releases reject the source too.
//!
//! A paused server is active already. The command has no keys, so it *fences* such a server by
//! taking away what its commits depend on:
//!
//! | Source | Fence |
//! |---|---|
//! | local or clustered | None: a paused server still locks its files, so the command cannot open them. |
//! | a cluster behind a write gate | The command takes the gate. The claim stays, because it tells valid journal records from late ones. |
//! | any other | The command moves the claim, which each commit checks, to [`SAVED_CLAIM`]. |
//!
//! On a bucket, the first write also takes the lease of the server.

use std::sync::Arc;

use barrier::{CLAIM_KEY, MIGRATED, MIGRATION_MARKER};
use bytes::Bytes;
use plugin_api::{Check, Placement, Properties, Storage, Write, key::WRITER_KEY};
use server::error::{Error, Result};
use storage::{HEARTBEAT_KEY, TAKEOVER_WAIT, WriteGate, needs_write_gate};
use tokio::time::sleep;

use super::{
    Reporter,
    destination::{self, Destination},
    failed, op,
    source::{SAVED_CLAIM, Source, read},
    transfer,
};

#[cfg(test)]
mod tests;

/// Closes a source whose copy is verified, but still closed to servers. If a server may have written
/// before its fence, compares both storages again, and returns the number of entries.
///
/// After a failure, the source is open again, unless it was closed before or the error says otherwise.
pub(super) async fn close_after_copy(
    source: &Source,
    properties: Properties,
    destination: &mut Destination,
    reporter: &Reporter<'_>,
) -> Result<Option<u64>> {
    let closed: Result<Option<u64>> = async {
        let had_server = close(source, properties, reporter).await?;
        if !had_server && !source.was_closed {
            return Ok(None);
        }
        transfer::verify(source, destination, reporter).await.map(Some)
    }
    .await;

    match closed {
        // If another run has taken over the destination, servers may be using that copy.
        Err(error) if source.was_closed || !destination.has_own_marker().await => {
            Err(may_stay_closed(&error))
        }
        Err(error) => Err(undo(source, properties, error).await),
        done => done,
    }
}

/// Stores the marker, and fences a paused server. Repeating this does no harm.
///
/// Returns whether the source has the heartbeat of a server that was not stopped. Fails if a server
/// has been active since the command has checked the source.
pub(super) async fn close(
    source: &Source,
    properties: Properties,
    reporter: &Reporter<'_>,
) -> Result<bool> {
    let storage = source.storage();
    reporter.step("closing the source");

    let marker = Write::Put(MIGRATION_MARKER.to_owned(), Bytes::from_static(MIGRATED));
    write(storage, None, marker).await.map_err(|error| {
        Error::new(format!(
            "cannot close the source: {error}; this needs write access; run the command again, or \
             copy with -keep-source to leave the source open"
        ))
    })?;

    // A server that has become active before the marker arrived must not be fenced.
    source.check_unchanged().await?;
    if properties.placement != Placement::Shared {
        return Ok(false);
    }

    let had_server = source.get(HEARTBEAT_KEY).await?.is_some();
    match WriteGate::new(storage, properties) {
        Some(gate) if source.get(WRITER_KEY).await?.is_some() => {
            let taken = gate.open(crypto::random::uuid()).await;
            taken.map_err(|error| failed("take the write gate of the source", error))?;
        }
        _ => move_claim(source).await?,
    }

    // Without checks, a write can still arrive after the server has read its claim.
    if had_server && needs_write_gate(storage.capabilities()) {
        reporter.step("waiting until no write of the last server can arrive any more");
        sleep(TAKEOVER_WAIT).await;
    }

    source.check_unchanged().await?;
    Ok(had_server)
}

/// Opens the source again after an error of [`close`], unless it was closed before. Returns the error
/// to report.
pub(super) async fn undo(source: &Source, properties: Properties, error: Error) -> Error {
    let marker = source.get(MIGRATION_MARKER).await;
    if source.was_closed || marker.is_ok_and(|marker| marker.is_none()) {
        return error;
    }

    match reopen(source.storage(), properties).await {
        Ok(()) => error,
        Err(cause) => {
            tracing::error!(%cause, "cannot open the source to servers again");
            may_stay_closed(&error)
        }
    }
}

/// Restores the claim, and then removes the marker. Repeating this does no harm.
pub(super) async fn reopen(storage: &Arc<dyn Storage>, properties: Properties) -> Result {
    let written =
        |result: plugin_api::Result<()>| result.map_err(|it| failed("write to the source", it));

    if properties.placement == Placement::Shared
        && let Some(claim) = read(storage.as_ref(), SAVED_CLAIM).await?
    {
        if read(storage.as_ref(), CLAIM_KEY).await?.is_none() {
            written(write(storage, None, Write::Put(CLAIM_KEY.to_owned(), claim)).await)?;
        }
        written(write(storage, None, Write::Delete(SAVED_CLAIM.to_owned())).await)?;
    }

    written(write(storage, None, Write::Delete(MIGRATION_MARKER.to_owned())).await)
}

/// Moves the claim to [`SAVED_CLAIM`], so that all commits of the last active server fail.
async fn move_claim(source: &Source) -> Result {
    let storage = source.storage();
    let claim = storage.get(op(), CLAIM_KEY).await.map_err(|it| failed("read the source", it))?;
    let Some(claim) = claim else { return Ok(()) };

    let saved = write(storage, None, Write::Put(SAVED_CLAIM.to_owned(), claim.value)).await;
    saved.map_err(|error| failed("write to the source", error))?;

    let unchanged = Check::VersionIs(CLAIM_KEY.to_owned(), claim.version);
    let deleted = write(storage, Some(unchanged), Write::Delete(CLAIM_KEY.to_owned())).await;
    // An attempt without an answer may have deleted the claim, so that the next one failed.
    if let Err(error) = deleted
        && source.get(CLAIM_KEY).await?.is_some()
    {
        source.check_unchanged().await?;
        return Err(failed("write to the source", error));
    }
    Ok(())
}

/// Applies one write. The check applies only if the storage supports checks.
async fn write(
    storage: &Arc<dyn Storage>,
    check: Option<Check>,
    write: Write,
) -> plugin_api::Result<()> {
    let checks = Vec::from_iter(check.filter(|_| storage.capabilities().checks));
    destination::apply(Arc::clone(storage), checks, vec![write]).await.map(drop)
}

fn may_stay_closed(error: &Error) -> Error {
    Error::new(format!(
        "{error}. The source may be marked as migrated; if no server uses a copy, -unmark-source \
         opens it again"
    ))
}
