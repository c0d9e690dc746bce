//! Keeps the present records of nodes and replication when a cluster restores its own snapshot. The
//! restore would otherwise undo, for example, the revocation of a node or a secondary.
//!
//! `mount::keys` declares which entries these are. They are merged with those of the archive, so
//! they arrive with the data, also after a crash.

use std::{fs::File, sync::Arc};

use activation::{Active, cluster_record};
use barrier::{Barrier, Class};
use bytes::Bytes;
use logical::{Error, Result, View, keys_below, read_each};
use mount::{
    TransactionView,
    keys::{OnRestore, UNSEAL_TICKETS, kept_prefixes, known_rule, on_restore},
    translate,
};
use replication::{Kind, Mode, PlainEntries, Role};
use seal::{Protection, RESTORED_SHAMIR, StoredKeys};
use serde::de::IgnoredAny;

use super::{
    blocking,
    copy::{COPY_ID, Edits, REPLICATION},
};

/// Maximum number of kept entries below one prefix.
const KEYS_MAX: usize = 100_000;
/// The first storage key after the folder `core/`, which has all kept entries. `0` follows `/` in
/// ASCII.
const END: &str = "core0";
/// An entry that is always encrypted with the newest key of the keyring.
const ROOT_KEY: &str = "core/root-key";
/// Prefixes of the history and the log of commits.
const HISTORY: [&str; 2] = ["core/history", "core/log/"];

/// What a restore changes in a snapshot. The default changes nothing.
#[derive(Default, PartialEq)]
pub struct Kept {
    /// The changes, with unencrypted values.
    edits: Edits,
    /// An encrypted entry of the snapshot, whose key the cluster has too. The kept entries are
    /// encrypted with the same key, so that the restored keyring can decrypt them.
    sample: Bytes,
    /// Sentences about roles that have changed since the snapshot, and about corrupt entries.
    pub(super) warnings: Vec<String>,
}

/// The entries of a snapshot that are compared with the present ones.
#[derive(Default)]
struct Saved {
    entries: PlainEntries,
    cluster_record: Bytes,
    root_key: Option<Bytes>,
    keys: StoredKeys,
    needs_offline_restore: bool,
}

impl Kept {
    /// Returns the changes that a snapshot needs. The snapshot of another cluster needs none.
    pub async fn find(
        active: &Active,
        protection: &Protection,
        archive: &Arc<File>,
    ) -> Result<Self> {
        let file = Arc::clone(archive);
        let barrier = active.barrier.clone();
        let saved = blocking(move || read_saved(&file, &barrier)).await?;
        if saved.needs_offline_restore {
            return Err(Error::invalid(
                "the snapshot has a commit that a crash of its cluster has interrupted; stop all \
                 servers, and restore it with -config",
            ));
        }

        if !cluster_record::is_of(&active.barrier, &saved.cluster_record, &active.cluster) {
            return Ok(Self::default());
        }

        let mut present = read_present(&active.barrier).await?;
        if protection.has_left_shamir_since(&saved.keys).await {
            present.insert(RESTORED_SHAMIR.to_owned(), Some(Bytes::from_static(b"true")));
        }

        let sample = saved.root_key.unwrap_or(saved.cluster_record);
        let saved = saved.entries;
        let mut kept = Self { sample, ..Self::default() };

        kept.keep_roles(active, &saved, &mut present).await?;
        // So far, all warnings are about roles.
        let has_new_role = !kept.warnings.is_empty();
        // The present entries below `core/replication/` stay, with one exception: a copy that
        // restores a snapshot of its original takes them from the snapshot, unless a role has
        // changed.
        let keeps_links = has_new_role || !is_of_original(active, &saved, &present);

        mark_corrupt(active, &saved, &mut present);
        kept.warnings.extend(describe_corrupt(&saved, &present));

        for key in saved.keys().chain(present.keys()) {
            if keeps_links || !key.starts_with(REPLICATION) {
                kept.keep_entry(key, &saved, &present);
            }
        }

        // These changes are in no commit log. Without the history, no secondary can continue from
        // its position and miss them.
        if has_new_role || kept.edits.entries.keys().any(|key| is_replicated(key)) {
            kept.edits.removed_prefixes.extend(HISTORY);
        }
        Ok(kept)
    }

    /// Adds the edit that gives an entry of the snapshot its present state, if it needs one. In
    /// both maps, the value `None` stands for an entry that exists but is unreadable. In an edit,
    /// `None` removes the entry from the snapshot.
    fn keep_entry(&mut self, key: &str, saved: &PlainEntries, present: &PlainEntries) {
        let edit = match present.get(key) {
            // The snapshot repairs an unreadable entry.
            Some(None) => return,
            Some(value) if saved.get(key) == Some(value) => return,
            Some(value) => value.clone(),
            None if on_restore(key) == OnRestore::Kept => None,
            None => return,
        };
        self.edits.entries.insert(key.to_owned(), edit);
    }

    /// Returns the changes of the archive, with encrypted values.
    pub fn encrypt(&self, barrier: &Barrier) -> Result<Edits> {
        if self.edits.entries.is_empty() {
            return Ok(Edits::default());
        }

        let mut edits = self.edits.clone();
        for (key, value) in &mut edits.entries {
            let Some(value) = value else { continue };
            *value = barrier.encrypt_entry_like(key, value, &self.sample).map_err(translate)?;
        }
        Ok(edits)
    }

    /// Returns the archive with the kept entries.
    pub(crate) async fn apply(&self, barrier: &Barrier, archive: &Arc<File>) -> Result<Arc<File>> {
        let edits = self.encrypt(barrier)?;
        let archive = Arc::clone(archive);
        if edits.entries.is_empty() {
            return Ok(archive);
        }
        blocking(move || edits.apply(&archive)).await.map(Arc::new)
    }

    /// Replaces the roles in `present` by those that fit the data of the snapshot.
    async fn keep_roles(
        &mut self,
        active: &Active,
        saved: &PlainEntries,
        present: &mut PlainEntries,
    ) -> Result<()> {
        // This transaction only encodes the roles, and is never committed.
        let scratch = active.barrier.begin();
        let mut has_left = false;
        for kind in [Kind::Dr, Kind::Performance] {
            // `Roles::of` would hide the performance role of a DR secondary.
            let present_mode = match kind {
                Kind::Dr => active.roles.dr,
                Kind::Performance => active.roles.performance,
            };
            let saved_mode = Role::among(saved, kind).mode;

            // `has_left` means that the restore ends the replication: the cluster has joined a
            // primary since the snapshot, and is no demoted primary. The join has deleted the own
            // data of the cluster, so the restore of that data undoes the join. The flag stays set
            // for the performance role, because a DR secondary has received that role from its
            // primary.
            has_left |= saved_mode == Mode::Disabled
                && present_mode == Mode::Secondary
                && Role::among(present, kind).demoted_at.is_none()
                && active.roles.is_secondary(kind);
            let restored_mode = if has_left { Mode::Disabled } else { present_mode };
            if has_left {
                present.retain(|key, _| !is_of_replication(key, kind));
            }

            Role::restored(saved, kind, restored_mode)?.write(&scratch, kind)?;
            let key = Role::key(kind);
            present.remove(key);
            if let Some(role) = scratch.peek(key).await.map_err(translate)? {
                present.insert(key.to_owned(), Some(role));
            }

            if saved_mode != restored_mode {
                self.edits.removed_prefixes.push(Role::receiver_folder(kind));
            }
            if saved_mode != present_mode {
                self.warnings.push(describe_role_change(
                    kind,
                    saved_mode,
                    present_mode,
                    restored_mode,
                ));
            }
        }
        Ok(())
    }
}

/// Reports whether any secondary receives the entry with this key.
fn is_replicated(key: &str) -> bool {
    known_rule(key).is_some_and(|rule| rule.class != Class::Private)
}

/// Reports whether a key belongs to one kind of replication. Below `core/replication/`, the keys of
/// DR replication have a segment `dr`, as in `core/replication/private/dr/link`. All other keys
/// there count as those of performance replication.
fn is_of_replication(key: &str, kind: Kind) -> bool {
    let kind_of_key = if key.contains("/dr/") { Kind::Dr } else { Kind::Performance };
    key.starts_with(REPLICATION) && kind_of_key == kind
}

/// Reports whether this cluster is a restored copy, and its original has saved the snapshot. The
/// links in such a snapshot may be newer than the present ones.
///
/// This is assumed while the hold of a copy keeps the links closed. Afterwards, the copy has a
/// [`COPY_ID`] that differs from that in the snapshots of its original.
fn is_of_original(active: &Active, saved: &PlainEntries, present: &PlainEntries) -> bool {
    let saved_id = saved.get(COPY_ID);
    let present_id = present.get(COPY_ID);
    let is_unreadable = matches!(saved_id, Some(None)) || matches!(present_id, Some(None));
    active.hold().closes_links() || (saved_id != present_id && !is_unreadable)
}

/// Marks corrupt present entries as unreadable, so that the snapshot replaces them. An entry is
/// corrupt if it was JSON in the snapshot and no longer is. The missing link record of a primary
/// counts too.
fn mark_corrupt(active: &Active, saved: &PlainEntries, present: &mut PlainEntries) {
    for (key, old) in saved {
        let is_corrupt = match present.get(key) {
            Some(new) => old.as_ref().is_some_and(is_json) && !new.as_ref().is_some_and(is_json),
            None => Kind::ALL.into_iter().any(|kind| is_link_of_primary(active, saved, key, kind)),
        };
        if is_corrupt {
            present.insert(key.clone(), None);
        }
    }
}

fn is_json(value: &Bytes) -> bool {
    serde_json::from_slice::<IgnoredAny>(value).is_ok()
}

/// Reports whether a key is that of a link, and this cluster is its primary now and in the snapshot.
fn is_link_of_primary(active: &Active, saved: &PlainEntries, key: &str, kind: Kind) -> bool {
    key.ends_with(&format!("/{kind}/link"))
        && active.roles.is_primary(kind)
        && Role::among(saved, kind).mode == Mode::Primary
}

/// Returns a warning if the snapshot replaces unreadable entries, which may undo revocations.
fn describe_corrupt(saved: &PlainEntries, present: &PlainEntries) -> Option<String> {
    let key = saved.keys().find(|key| matches!(present.get(*key), Some(None)))?;
    Some(format!(
        "The snapshot replaces corrupt records of nodes or replication, such as {key:?}. Repeat \
         later revocations of nodes and secondaries, and later changes of path filters."
    ))
}

/// Reads an archive up to the key [`END`].
fn read_saved(archive: &File, barrier: &Barrier) -> snapshot::Result<Saved> {
    let mut saved = Saved::default();
    let mut is_done = false;
    // A restore never keeps these entries, the positions of a secondary. They are read because
    // `Role::among` needs them if the record of the role is unreadable.
    let positions = Kind::ALL.map(|kind| format!("{}state", Role::receiver_folder(kind)));
    let read = snapshot::read(archive, |key, value| {
        is_done = key.as_str() >= END;
        if is_done {
            return Err(snapshot::Error::Invalid("the rest is not needed".to_owned()));
        }

        saved.needs_offline_restore |= barrier.needs_offline_restore(&key);
        saved.keys.add(&key, &value);
        if key == cluster_record::CLUSTER {
            saved.cluster_record = value;
        } else if key == ROOT_KEY {
            saved.root_key = barrier.decrypt_entry(&key, &value).is_ok().then_some(value);
        } else if key.starts_with(UNSEAL_TICKETS) {
            // The restore drops these entries, so it must add each present one, even an equal one.
        } else if on_restore(&key) != OnRestore::Replaced || positions.contains(&key) {
            let plain = barrier.decrypt_entry(&key, &value).ok();
            saved.entries.insert(key, plain);
        }
        Ok(())
    });

    // The error above has only stopped the reading.
    if !is_done {
        read?;
    }
    Ok(saved)
}

/// Reads the entries that a restore may keep. An unreadable entry has the value `None`.
async fn read_present(barrier: &Barrier) -> Result<PlainEntries> {
    let transaction = barrier.begin().without_read_checks();
    let view: &dyn View = &TransactionView(&transaction);

    let mut entries = PlainEntries::new();
    for prefix in kept_prefixes() {
        let names = if prefix.ends_with('/') {
            keys_below(view, prefix, KEYS_MAX).await?
        } else {
            vec![String::new()]
        };
        entries.extend(read_each(names, |name| read_entry(view, format!("{prefix}{name}"))).await?);
    }
    Ok(entries)
}

/// Reads one entry for [`read_present`]. Returns `None` if it is absent, or if a restore replaces it.
async fn read_entry(view: &dyn View, key: String) -> Result<Option<(String, Option<Bytes>)>> {
    if on_restore(&key) == OnRestore::Replaced {
        return Ok(None);
    }

    let Some(intact) = Error::unless_damaged(view.peek(&key).await)? else {
        return Ok(Some((key, None)));
    };
    Ok(intact.map(|value| (key, Some(value))))
}

/// Returns the warning about a role that has changed since the snapshot.
fn describe_role_change(
    kind: Kind,
    saved_mode: Mode,
    present_mode: Mode,
    restored_mode: Mode,
) -> String {
    let result = match restored_mode {
        _ if restored_mode != present_mode => {
            "The restore disables it. Remove this secondary on its primary."
        }
        Mode::Secondary => {
            "The cluster stays a secondary, and stops following. Promote it to serve the restored \
             data, or run update-primary to discard that data."
        }
        Mode::Primary | Mode::Disabled => "The restore keeps the present mode.",
    };
    let saved_mode = saved_mode.as_str();
    let present_mode = present_mode.as_str();
    format!(
        "Since the snapshot, {kind} replication has changed from {saved_mode} to \
         {present_mode}. {result}"
    )
}
