//! The barrier encrypts everything that the server stores.
//!
//! A [`Store`] wraps a storage plugin and makes commits atomic on it. A [`Barrier`] is a store with
//! its decrypted keyring; it exists only while the node is unsealed. Request handlers read and
//! write through a [`Transaction`], which is committed once. Entries and the keyring have Vault's
//! formats, but the records in the entries do not. [`Origin`] recognizes the data of Vault.
//!
//! Start with `barrier.rs`, then read `transaction.rs`. The keys are in `keyring.rs`, the atomic
//! commits in `commit.rs` and `journal.rs`, and the cache of parsed values in `parsed.rs`.
//! `stream.rs` lets standbys and secondary clusters follow the commits, and `rollback.rs` notices a
//! storage that loses them.

// Each group of modules uses only the groups above it.

// Keys, formats and errors.
mod class;
mod detached;
mod entry;
mod error;
mod keyring;
mod listing;
mod parsed;
mod reads;
mod record;
mod rotation;
mod term;
mod vault;

// Atomic commits on any storage.
mod commit;
mod journal;
mod old_values;
mod origin;
mod store;

// The open barrier and its transactions.
mod barrier;
mod change;
mod claim;
mod exported;
mod found;
mod open;
mod point_in_time;
mod reserve;
mod rollback;
mod root_key;
mod rotate;
mod stream;
mod take_over;
mod transaction;
mod turns;

#[cfg(fuzzing)]
pub mod fuzz;

pub(crate) use crate::rotation::SavedCount;
pub use crate::{
    barrier::Barrier,
    claim::{Claim, FoundClaim},
    class::{Class, Classifier, Rule},
    error::{Corruption, Error, Result},
    exported::ExportedKeys,
    found::Found,
    journal::{FOLDER as JOURNAL_FOLDER, names::is_outdated as is_outdated_record},
    origin::{MIGRATED, MIGRATION_MARKER, Origin},
    parsed::Parsed,
    point_in_time::PointInTime,
    reads::ReadSet,
    rollback::RollbackOptions,
    rotation::{KeyInfo, RotationChange, RotationConfig, RotationReason},
    store::{CLAIM_KEY, Store},
    stream::{
        ActivationId, Change, ChangedKeys, Commit, CommitLimits, CommitLog, Cursor, Ending,
        EntryLimits, KeyList, LogOptions, LoggedKeys, Position, Scan, Stream, StreamOptions,
    },
    term::Term,
    transaction::{Callback, Transaction},
};
