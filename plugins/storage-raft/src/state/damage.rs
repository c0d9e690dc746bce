//! Detection of damage in the Raft state database during reads.

use std::{
    fmt,
    ops::Bound,
    sync::{Arc, OnceLock},
};

use redb::ReadableTable;

use super::{StateError, blocking::catch_panic, record};

/// Error message of the first database read that failed because of the file or the disk. Clones
/// share it.
#[derive(Clone, Default)]
pub(super) struct ReadFailure(Arc<OnceLock<String>>);

impl ReadFailure {
    /// Runs a read of the Raft state database, and records the first damage or I/O error. `what`
    /// names the data in the message.
    pub(super) fn watch<T>(
        &self,
        what: fmt::Arguments<'_>,
        read: impl FnOnce() -> Result<T, StateError>,
    ) -> Result<T, StateError> {
        catch_panic(read).inspect_err(|error| {
            if matches!(error, StateError::Damaged(_) | StateError::Io(_)) {
                self.0.get_or_init(|| format!("cannot read {what}: {error}"));
            }
        })
    }

    pub(super) fn message(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }
}

/// Checks that a key which the database has not found really does not exist.
///
/// A damaged key can mislead a search, which then ends next to that key or between the wrong
/// entries. So the checksums and the order of the two neighbours show the damage.
pub(super) fn confirm_absence(
    table: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &str,
) -> Result<(), StateError> {
    let mut gap = table.lower_bound(Bound::Included(key))?;
    let before = gap.peek_prev()?;
    let after = gap.peek_next()?;

    for (neighbour, stored) in before.iter().chain(&after) {
        record::decode(neighbour.value(), stored.value())?;
    }

    if before.is_some_and(|(neighbour, _)| neighbour.value() >= key)
        || after.is_some_and(|(neighbour, _)| neighbour.value() <= key)
    {
        return Err(StateError::Damaged("the keys are in the wrong order".to_owned()));
    }
    Ok(())
}
