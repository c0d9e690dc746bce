//! Support for the copies of `operator migrate` in releases up to 0.3.0, which write no receipt.

use plugin_api::Storage;
use server::error::Result;

use crate::migration::{
    KEYRING, failed, op,
    source::{CLAIM, Source},
};

/// Reports whether the destination has the same claim and keyring as the source. This identifies a
/// copy without a receipt, until a server becomes active on it and replaces the claim.
pub(crate) async fn is_unused_copy(source: &Source, destination: &dyn Storage) -> Result<bool> {
    for key in [CLAIM, KEYRING] {
        let entry = destination.get(op(), key).await;
        let entry = entry.map_err(|error| failed("read the destination", error))?;

        if entry.map(|it| it.value) != source.get(key).await? {
            return Ok(false);
        }
    }
    Ok(true)
}
