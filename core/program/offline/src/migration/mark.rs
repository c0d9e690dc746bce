//! Marks the source of a finished migration, so that no server uses its outdated data.
//!
//! The marker has the same key as that of an incomplete copy, so older releases reject the source too.

use std::sync::Arc;

use barrier::{MIGRATED, MIGRATION_MARKER};
use bytes::Bytes;
use plugin_api::{Storage, Write};
use server::{error::Result, lifecycle::block_on};

use super::{
    Migration, Reporter, ShowProgress, destination, failed, open,
    source::{self, Source},
};

impl Migration {
    /// Adds or removes the marker of the source, and copies nothing. Blocks like [`run`](Self::run).
    pub fn mark_source(self, is_migrated: bool, show: ShowProgress<'_>) -> Result {
        block_on(async {
            // A mistake in the stanza must not create a storage, so the first access only reads.
            let storage = open::source(&self.catalog, &self.config).await?;
            let needed = self.needed_write(&storage, is_migrated, &Reporter::new(show)).await;
            open::close(storage.as_ref(), "storage_source").await;
            drop(storage);

            let Some(write) = needed? else { return Ok(()) };
            let storage = open::writable_source(&self.catalog, &self.config).await?;
            let written = destination::apply(storage.clone(), Vec::new(), vec![write]).await;
            open::close(storage.as_ref(), "storage_source").await;
            written.map(drop).map_err(|error| failed("write to the source", error))
        })
    }

    /// Returns the write that adds (`is_migrated`) or removes the marker, or `None` if the source
    /// is in that state already.
    ///
    /// Fails if an unmarked source is in use, incomplete or empty. Adding the marker also needs a
    /// verified copy.
    async fn needed_write(
        &self,
        storage: &Arc<dyn Storage>,
        is_migrated: bool,
        reporter: &Reporter<'_>,
    ) -> Result<Option<Write>> {
        let key = MIGRATION_MARKER.to_owned();
        if source::read(storage.as_ref(), &key).await?.is_some_and(|value| value == MIGRATED) {
            return Ok((!is_migrated).then_some(Write::Delete(key)));
        }

        // `Source::new` checks that the source is complete, and that no server uses it.
        let source = Source::new(Arc::clone(storage), 1, reporter).await?;
        if !is_migrated {
            return Ok(None);
        }

        self.check_receipt(&source).await?;
        Ok(Some(Write::Put(key, Bytes::from_static(MIGRATED))))
    }
}
