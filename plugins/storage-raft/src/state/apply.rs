//! Applies Raft log entries to the state machine, with the same effect on all nodes.

use std::mem;

use plugin_api::{Check, Version, Write};
use redb::{ReadableTableMetadata, WriteTransaction};

use super::{
    ENTRIES, Position, STAGED, State, StateError, blocking,
    changes::{Changes, VersionedValue},
    clear, record, replace,
};
use crate::{
    codec::LogId,
    command::{Change, Command},
    disk::{FREE_BYTES_MIN, free_space},
    types::{self, Outcome, Payload},
};

impl State {
    /// Applies Raft log entries in order. They are durable after the next checkpoint.
    pub(crate) async fn apply(
        &self,
        entries: Vec<types::Entry>,
    ) -> Result<Vec<Outcome>, StateError> {
        let mut outcomes = Vec::with_capacity(entries.len());
        let mut changes = Changes::new();
        let mut position = self.position();

        for types::Entry { log_id, payload } in entries {
            let index = log_id.index;
            debug_assert!(
                position.applied.is_none_or(|applied| applied.index < index),
                "entries are applied once, in their order"
            );
            let outcome = match payload {
                Payload::Blank => Outcome::Applied,
                Payload::Membership(membership) => {
                    position.membership = Some(membership.into());
                    position.membership_log_id = Some(log_id.into());
                    position.applied = Some(log_id.into());
                    self.publish(mem::take(&mut changes), position.clone());
                    self.save_members().await?;
                    Outcome::Applied
                }
                Payload::Normal(command) => match decode_command(&command, index)? {
                    Change::Apply { checks, writes } => {
                        self.write_entries(&mut changes, index, &checks, writes)?
                    }
                    change => {
                        // `change_tables` begins with a checkpoint, which needs all earlier changes.
                        self.publish(mem::take(&mut changes), position);
                        let state = self.clone();
                        let outcome =
                            blocking(move || state.change_tables(log_id.into(), change)).await?;
                        position = self.position();
                        outcome
                    }
                },
            };
            outcomes.push(outcome);
            position.applied = Some(log_id.into());
        }

        self.publish(changes, position);
        Ok(outcomes)
    }

    /// Makes changes visible to reads and checkpoints, together with the log position after them.
    fn publish(&self, changes: Changes, position: Position) {
        self.0.unsaved.write().add(changes, position);
    }

    /// Reports whether the disk may be too full for a checkpoint, whose failure would stop the node.
    pub(crate) fn lacks_space(&self) -> bool {
        let free = self.0.folder.get().and_then(|folder| free_space(folder).ok());
        free.is_some_and(|free| free < FREE_BYTES_MIN)
    }

    /// Makes a checkpoint at full speed after a change of the members, unless the disk is almost
    /// full. The repair of a damaged log reads the members from the checkpoint.
    async fn save_members(&self) -> Result<(), StateError> {
        if self.lacks_space() {
            return Ok(());
        }

        self.set_urgent(true);
        let saved = self.checkpoint_async().await;
        self.set_urgent(false);
        saved.map(drop)
    }

    /// Adds a batch's writes to the pending `changes` if all its preconditions hold. The
    /// preconditions see the pending changes. The log `index` becomes the version of the written
    /// values.
    pub(super) fn write_entries(
        &self,
        changes: &mut Changes,
        index: u64,
        checks: &[Check],
        writes: Vec<Write>,
    ) -> Result<Outcome, StateError> {
        for (number, check) in checks.iter().enumerate() {
            let version = self.current_version(changes, check.key())?;
            if !check.holds(version.as_ref()) {
                return Ok(Outcome::CheckFailed(number));
            }
        }

        for write in writes {
            match write {
                Write::Put(key, value) => {
                    changes.insert(key, Some(VersionedValue { version: index, value }))
                }
                Write::Delete(key) => changes.insert(key, None),
            };
        }
        Ok(Outcome::Applied)
    }

    /// Returns the version of a key after the pending `changes`, or `None` if it does not exist.
    fn current_version(&self, changes: &Changes, key: &str) -> Result<Option<Version>, StateError> {
        Ok(match changes.get(key) {
            Some(change) => change.as_ref().map(|written| Version::from(written.version)),
            None => self.get(key)?.map(|entry| entry.version),
        })
    }

    /// Applies a Raft command that changes whole tables. It writes directly to the state database,
    /// after a checkpoint has saved all earlier changes there.
    fn change_tables(&self, log_id: LogId, change: Change) -> Result<Outcome, StateError> {
        let _saving = self.0.saving.lock();
        self.save()?;
        debug_assert!(self.0.unsaved.read().recent.is_empty(), "no unsaved change hides a table");

        let mut position = Position { applied: Some(log_id), ..self.position() };
        let outcome = self.write(|write| {
            let outcome = change_staged(write, &mut position, log_id.index, change)?;
            position.store(write)?;
            Ok(outcome)
        })?;

        self.0.unsaved.write().position = position;
        Ok(outcome)
    }
}

/// Decodes the command of the log entry with this index.
pub(super) fn decode_command(command: &Command, index: u64) -> Result<Change, StateError> {
    command.decode().map_err(|error| StateError::Command { index, error })
}

/// Applies a step of a snapshot import: stages entries, makes them current, or discards them.
fn change_staged(
    write: &WriteTransaction,
    position: &mut Position,
    index: u64,
    change: Change,
) -> Result<Outcome, StateError> {
    match change {
        Change::Stage { import, entries } => {
            // The first command of a new import discards the entries of an earlier one.
            if position.import != import {
                position.import = import;
                clear(write, STAGED)?;
            }

            let mut table = write.open_table(STAGED)?;
            for (key, value) in &entries {
                table.insert(key.as_str(), record::encode(key, index, value).as_slice())?;
            }
        }
        Change::Import { import, entries } => {
            let staged = write.open_table(STAGED)?.len()?;
            // Another import has replaced the staged entries, or some of them.
            if position.import != import || staged != entries {
                return Ok(Outcome::CheckFailed(0));
            }

            position.import = 0;
            replace(write, ENTRIES, STAGED)?;
        }
        Change::Discard => {
            position.import = 0;
            clear(write, STAGED)?;
        }
        // `apply` handles this command in memory.
        Change::Apply { .. } => {}
    }
    Ok(Outcome::Applied)
}
