//! The role of a cluster after the restore of its own snapshot.
//!
//! The cluster keeps its present mode, so that a restore creates no second primary and revives no
//! link. The positions in a role describe the data, so they come from the snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use logical::{Error, Result};

use crate::{
    Kind, Mode, Role, Unfinished, role,
    state::{self, State},
};

/// Decrypted storage entries by their keys. The value of an unreadable entry is `None`.
pub type PlainEntries = BTreeMap<String, Option<Bytes>>;

impl Role {
    /// Returns the storage key of a role.
    pub const fn key(kind: Kind) -> &'static str {
        role::key(kind)
    }

    /// Returns the storage folder with the position and the stage of a secondary.
    pub fn receiver_folder(kind: Kind) -> &'static str {
        state::folder(kind)
    }

    /// Returns the role that is stored among these entries. If its record is unreadable, a cluster
    /// with a receiver's state counts as a secondary, and any other as a primary.
    pub fn among(entries: &PlainEntries, kind: Kind) -> Self {
        let Some(value) = entries.get(Self::key(kind)) else { return Self::default() };
        if let Some(role) = value.as_ref().and_then(|value| serde_json::from_slice(value).ok()) {
            return role;
        }

        let has_position = entries.contains_key(&state::state_key(kind));
        Self::new(if has_position { Mode::Secondary } else { Mode::Primary }, None)
    }

    /// Returns the role with which a cluster continues in `mode` on the data of a snapshot. Fails
    /// if a primary would serve incomplete data.
    ///
    /// If the snapshot has another mode, the role may name unfinished work for the next activation.
    /// A secondary continues as a demoted primary. A cluster without replication must still delete
    /// the link and the position that the snapshot of a secondary contains.
    pub fn restored(snapshot: &PlainEntries, kind: Kind, mode: Mode) -> Result<Self> {
        let saved = Self::among(snapshot, kind);
        if saved.mode == mode {
            return Ok(Self { relays: false, ..saved });
        }

        Ok(match (saved.mode, mode) {
            (_, Mode::Secondary) => Self::new(mode, Some(Unfinished::Demotion)),
            (Mode::Secondary, _) if !is_complete(snapshot, kind) => {
                return Err(Error::invalid(format!(
                    "this cluster saved the snapshot as a {kind} secondary in the middle of a copy, \
                     and is no secondary now; choose another snapshot, or restore this one onto a \
                     new cluster"
                )));
            }
            (Mode::Secondary, Mode::Disabled) => Self::new(mode, Some(Unfinished::Departure)),
            _ => Self::new(mode, None),
        })
    }
}

/// Reports whether the snapshot of a secondary holds consistent data: its first copy has ended, and
/// no stage is partly applied. Without a record of the position, the first copy has not ended. An
/// unreadable record counts as complete, so it prevents no restore.
fn is_complete(snapshot: &PlainEntries, kind: Kind) -> bool {
    let key = state::state_key(kind);
    let Some(record) = snapshot.get(&key) else { return false };

    let content = record.as_ref().and_then(|record| state::content(&key, record).ok());
    let found = content.and_then(|content| serde_json::from_slice::<State>(&content).ok());
    found.is_none_or(|state| state.position.is_some() && state.mark.is_none())
}
