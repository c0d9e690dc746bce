//! The import of a snapshot, which replaces all entries at once.
//!
//! A snapshot can be too large for one Raft command. So several commands stage its entries, and a last
//! command makes them visible.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use plugin_api::{EntryStream, Error, ErrorKind, Op, Result};

use crate::{command::Change, node::Node, types::Outcome};

/// Timeout of each Raft write during a snapshot import.
const IMPORT_STEP_MAX: Duration = Duration::from_secs(60);

impl Node {
    /// Replaces all entries of the storage with those of the stream.
    pub(super) async fn import_entries(&self, stream: &mut dyn EntryStream) -> Result<()> {
        // The ID of this import is the next log index, which distinguishes it from earlier imports.
        let import = self.metrics.borrow_watched().last_log_index.unwrap_or_default() + 1;

        let count = match self.stage_entries(import, stream).await {
            Ok(count) => count,
            Err(error) => {
                self.write_import_step(Change::Discard).await.ok();
                // Readers never see staged entries, so the import certainly had no effect.
                return Err(Error { maybe_applied: false, ..error });
            }
        };

        match self.write_import_step(Change::Import { import, entries: count }).await? {
            Outcome::Applied => Ok(()),
            Outcome::CheckFailed(_) => {
                let problem = "another snapshot was being restored at the same time";
                Err(Error::new(ErrorKind::Conflict, problem))
            }
        }
    }

    /// Stages the entries of the stream under the ID `import`. Returns their number.
    async fn stage_entries(&self, import: u64, stream: &mut dyn EntryStream) -> Result<u64> {
        let mut count = 0;
        loop {
            let entries = stream.next().await?;
            let is_end = entries.is_empty();
            count += entries.len() as u64;

            // An import without entries needs one `Stage` command too, which sets its ID.
            if !is_end || count == 0 {
                // An import can fill the disk between two regular checks.
                self.update_free_space();
                self.write_import_step(Change::Stage { import, entries }).await?;
            }

            if is_end {
                return Ok(count);
            }
        }
    }

    /// Commits one command of the import through the Raft log.
    async fn write_import_step(&self, change: Change) -> Result<Outcome> {
        let written = self.write(Op::within(IMPORT_STEP_MAX), change).await?;
        Ok(written.outcome)
    }
}
