//! `-mark-source` and `-unmark-source`, which close or open the source and copy nothing.

use std::sync::Arc;

use plugin_api::Storage;
use server::{error::Result, lifecycle::block_on};

use super::{
    Migration, Reporter, ShowProgress, closing, open,
    source::{CheckedSource, Source},
};

impl Migration {
    /// Closes the source of a verified copy, or opens it again. Blocks like [`run`](Self::run).
    pub fn mark_source(self, is_migrated: bool, show: ShowProgress<'_>) -> Result {
        block_on(async {
            let reporter = Reporter::new(show);

            // A mistake in the stanza must not create a storage, so the first access only reads.
            let storage = open::source(&self.catalog, &self.config).await?;
            let checked = self.check_source(&storage, is_migrated, &reporter).await;
            open::close(storage.as_ref(), "storage_source").await;
            drop(storage);

            // A closed source is closed again, because an interrupted run or an older release may
            // have left only the marker.
            let Some(checked) = checked? else { return Ok(()) };
            let storage = open::writable_source(&self.catalog, &self.config).await?;
            let source = checked.attach(Arc::clone(&storage));
            let properties = self.source_properties();

            let written = if !is_migrated {
                closing::reopen(&storage, properties).await
            } else if let Err(error) = closing::close(&source, properties, &reporter).await {
                Err(closing::undo(&source, properties, error).await)
            } else {
                Ok(())
            };
            open::close(storage.as_ref(), "storage_source").await;
            written
        })
    }

    /// Checks that the source may be closed (`is_migrated`) or opened. Returns `None` if it is to be
    /// opened, and is open already.
    ///
    /// Fails if an open source is in use, incomplete or empty. Closing it also needs a verified copy.
    async fn check_source(
        &self,
        storage: &Arc<dyn Storage>,
        is_migrated: bool,
        reporter: &Reporter<'_>,
    ) -> Result<Option<CheckedSource>> {
        let source = Source::new(Arc::clone(storage), 1, reporter).await?;
        if !source.was_closed {
            if !is_migrated {
                return Ok(None);
            }
            self.check_receipt(&source).await?;
        }
        Ok(Some(source.detach()))
    }
}
