//! Copies the result of an import to its destination.
//!
//! Each conversion encrypts with new nonces. So unlike a migration, a second run cannot continue the
//! copy of the first one, and replaces it.

use std::sync::Arc;

use config::Config;
use plugin_api::Storage;
use plugin_host::Catalog;
use server::error::{Error, Result};

use super::{
    PARALLEL, Reporter,
    destination::{Destination, Marker},
    open, quote_key,
    source::Source,
    transfer,
};

/// Fails unless a storage is empty or has the incomplete copy of an import. Writes nothing.
pub(crate) async fn check_empty(storage: Arc<dyn Storage>) -> Result {
    has_incomplete_import(&mut Destination::new(storage, 1)).await.map(drop)
}

/// Copies `result` to the storage of `config`, compares both, and returns the number of entries. A
/// server can open the copy only after `last_check` has succeeded.
pub(crate) async fn copy(
    result: Arc<dyn Storage>,
    catalog: &Catalog,
    config: &Config,
    last_check: impl AsyncFnOnce() -> Result,
    reporter: &Reporter<'_>,
) -> Result<u64> {
    let source = Source::new(result, PARALLEL, reporter).await?;
    let storage = open::destination(catalog, &config.storage, config).await?;

    let copied = async {
        open::create_cluster(storage.as_ref()).await?;
        let mut destination =
            Destination::new(storage.clone(), PARALLEL).of_backend(&config.storage.label);
        let has_copy = has_incomplete_import(&mut destination).await?;

        // The marker is saved first. It stops an earlier run, and keeps servers off the storage.
        destination.marker = Marker::default();
        destination.marker.import = true;
        destination.save_marker().await?;
        if has_copy {
            reporter.step("deleting the incomplete copy of an earlier import");
            destination.delete_entries(reporter).await?;
        }

        transfer::copy(&source, &mut destination, None, reporter).await?;
        let entries = transfer::verify(&source, &mut destination, reporter).await?;
        last_check().await?;
        destination.finish().await.map(|()| entries)
    };
    let copied = copied.await;
    open::close(storage.as_ref(), "the destination").await;
    copied
}

/// Returns `true` for the incomplete copy of an import, and `false` for an empty storage. Fails if
/// the storage has any other data.
async fn has_incomplete_import(destination: &mut Destination) -> Result<bool> {
    if destination.load_marker().await? {
        if destination.marker.import {
            return Ok(true);
        }
        return Err(Error::new(
            "the destination has the incomplete copy of a migration; delete it with \
             \"strongroom operator migrate -reset\", or name an empty storage in -config",
        ));
    }

    let Some(key) = destination.first_key().await? else { return Ok(false) };
    Err(Error::new(format!(
        "the destination has data (found {}), which an import never replaces; if an earlier import \
         has finished, start the server; otherwise name an empty storage in -config, and do not \
         initialize it",
        quote_key(&key)
    )))
}
