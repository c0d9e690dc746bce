//! The transfer of one secret: the checks of policies, of the destination and of limits, and the writes.
//!
//! The caller needs the permissions for the requests that would do the same by hand. Each permission is
//! checked before an error can reveal what it protects.

use audit::ImpliedOperation;
use engine_kv::kv::{Secret, Secrets};
use jiff::Timestamp;
use logical::{
    Call, Data,
    Operation::{Create, Delete, Read, Update},
    View,
};
use sdk::{Error, JsonSchema, Result};
use serde::Serialize;

use crate::{
    kv::{Input, location::Location},
    permissions::{Permissions, parameter},
};

/// Number of writes in a commit that are reserved to remove the source and a replaced secret.
const RESERVED_WRITES: usize = 4;

/// Whether a transfer keeps or removes the source.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Mode {
    Copy,
    Move,
}

/// Whether a transfer replaces an existing secret at the destination.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Arrival {
    /// The destination has no secret.
    New,
    /// The destination has a secret, which is replaced.
    Replacing,
    /// The destination has a secret, which must stay. The transfer fails, unless
    /// `require_earlier_copy` accepts that secret as a finished copy.
    Occupied,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Carried {
    /// Previous path of the secret.
    source: String,
    /// New path of the secret.
    destination: String,
    /// Whether another secret was replaced.
    replaced: bool,
    /// Whether the destination already was a complete copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unchanged: bool,
}

/// The checked reads, the writes and the bytes that secrets add to a commit.
#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    pub(super) reads: usize,
    pub(super) writes: usize,
    pub(super) bytes: usize,
}

impl Cost {
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            reads: self.reads + other.reads,
            writes: self.writes + other.writes,
            bytes: self.bytes + other.bytes,
        }
    }

    pub(super) fn is_within(self, limit: Self) -> bool {
        self.reads <= limit.reads && self.writes <= limit.writes && self.bytes <= limit.bytes
    }
}

/// A copy or move.
pub(super) struct Transfer<'a> {
    pub(super) permissions: &'a Permissions,
    pub(super) source: &'a Location,
    pub(super) destination: &'a Location,
    pub(super) input: &'a Input,
    pub(super) mode: Mode,
    /// Maximum cost of one commit.
    pub(super) limit: Cost,
    pub(super) now: Timestamp,
}

/// A secret that has passed all checks.
pub(super) struct Item<'n> {
    name: &'n str,
    secret: Secret,
    pub(super) carried: Carried,
    pub(super) cost: Cost,
}

impl Transfer<'_> {
    /// Reads a secret and checks that it can be carried. `name` is relative to the source.
    pub(super) async fn prepare<'n>(&self, view: &dyn View, name: &'n str) -> Result<Item<'n>> {
        let source = self.source.shown(name);
        let destination = self.destination.shown(name);
        self.check_paths(&source, &destination)?;
        self.require_source(name)?;

        let source_view = self.source.mount.view(view);
        let destination_view = self.destination.mount.view(view);
        let from = self.source.secrets(&source_view)?;
        let to = self.destination.secrets(&destination_view)?;

        let Some(mut secret) = from.get(&self.source.secret(name)).await? else {
            let text = format!("source {source:?} is no secret; a folder needs a slash at its end");
            return Err(Error::invalid(text));
        };
        // A move removes all versions of the source, so they are counted before `keep_newest`.
        let source_removal = if self.moves() { secret.writes_to_remove() } else { 0 };
        if self.input.newest > 0 {
            secret.keep_newest(self.input.newest.into());
        }

        self.require_history(name, &secret)?;
        let versions = secret.older_versions().len() + 1;
        self.check_version_count(&source, versions)?;
        from.read_history(&self.source.secret(name), &mut secret).await?;

        let existing = to.get(&self.destination.secret(name)).await?;
        let arrival = match existing {
            None => Arrival::New,
            Some(_) if self.input.overwrite => Arrival::Replacing,
            Some(_) => Arrival::Occupied,
        };
        if self.destination.is_versioned {
            self.require_versioned(name, &secret, arrival)?;
        } else {
            self.require_unversioned(name, &secret, arrival)?;
        }
        if arrival == Arrival::Occupied {
            self.require_earlier_copy(&to, name, &secret).await?;
        }

        let destination_removal = existing.as_ref().map_or(0, Secret::writes_to_remove);
        let cost = Cost {
            reads: from.reads_per_secret().await? + to.reads_per_secret().await?,
            writes: versions + source_removal + destination_removal,
            bytes: secret.bytes() + versions * (source.len() + destination.len()),
        };
        let carried = Carried {
            source,
            destination,
            replaced: arrival == Arrival::Replacing,
            unchanged: arrival == Arrival::Occupied,
        };
        Ok(Item { name, secret, carried, cost })
    }

    fn moves(&self) -> bool {
        self.mode == Mode::Move
    }

    /// Refuses a secret whose versions do not fit into one commit.
    fn check_version_count(&self, source: &str, versions: usize) -> Result<()> {
        let versions_max = self.limit.writes.saturating_sub(RESERVED_WRITES);
        if versions > versions_max {
            return Err(Error::invalid(format!(
                "source {source:?} has {versions} versions, and one commit takes {versions_max}; set \
                 newest (the flag -newest) to carry fewer"
            )));
        }
        Ok(())
    }

    /// Rejects an existing destination, unless this is a copy in steps and an earlier run has
    /// copied the secret completely. A move always fails here, because an interrupted move leaves
    /// no secret in both places.
    async fn require_earlier_copy(
        &self,
        to: &Secrets<'_>,
        name: &str,
        secret: &Secret,
    ) -> Result<()> {
        // The comparison reveals facts about the data and the metadata of the destination. So the
        // caller must be allowed to read both.
        let may_read = |part| self.permissions.may_read(&self.destination.api(part, name));
        let finding = if !may_read("data") || !may_read("metadata") {
            "your policies do not allow reading its data and metadata for a comparison"
        } else if !to.has_copy(&self.destination.secret(name), secret, self.now).await? {
            "its data or history differs from the source"
        } else if self.moves() || !self.input.in_steps {
            "it is already a complete copy of the source"
        } else {
            return Ok(());
        };

        let skip = if self.input.in_steps && self.source.is_folder() {
            format!(
                "; setting after (the flag -after) to {name:?} skips it and all earlier names, even \
                 those that are not transferred yet"
            )
        } else {
            String::new()
        };
        Err(Error::invalid(format!(
            "destination {:?} exists; {finding}; choose another path, or set overwrite (the flag \
             -overwrite) to replace it with all its versions{skip}",
            self.destination.shown(name)
        )))
    }

    /// Writes a secret to the destination, and removes the source of a move. Reports whether the
    /// destination mount has shortened the lifetime of versions.
    pub(super) async fn apply(&self, view: &dyn View, item: &mut Item<'_>) -> Result<bool> {
        if item.carried.unchanged {
            return Ok(false);
        }

        let source_view = self.source.mount.view(view);
        let destination_view = self.destination.mount.view(view);
        let from = self.source.secrets(&source_view)?;
        let to = self.destination.secrets(&destination_view)?;

        let path = self.destination.secret(item.name);
        let changes_mount = self.source.mount.path() != self.destination.mount.path();
        let expires = changes_mount && to.limit_lifetime(&mut item.secret, self.now).await?;
        if item.carried.replaced {
            to.remove(&path).await?;
        }
        to.put(&path, &item.secret)?;

        if self.moves() {
            // Reads the uncommitted copy back and compares it, before the source is removed in the
            // same commit.
            if !to.has_copy(&path, &item.secret, self.now).await? {
                let source = &item.carried.source;
                return Err(Error::internal(format!(
                    "{source:?} is not moved, because its copy differs"
                )));
            }
            from.remove(&self.source.secret(item.name)).await?;
        }
        Ok(expires)
    }

    /// Records the transfer of a secret for the audit log.
    pub(super) fn audit(&self, call: &Call<'_>, item: &Item<'_>) {
        let name = item.name;
        let on_destination = if item.carried.unchanged { Read } else { Create };

        ImpliedOperation::record(call, Read, self.source.api("data", name));
        ImpliedOperation::record(call, on_destination, self.destination.api("data", name));
        if self.moves() {
            ImpliedOperation::record(call, Delete, self.source.api("metadata", name));
        }
    }

    /// Refuses a destination that is part of the source. One secret could replace another one that
    /// is still to be carried.
    fn check_paths(&self, source: &str, destination: &str) -> Result<()> {
        let is_inside = self.source.is_folder() && destination.starts_with(&self.source.shown(""));
        if source == destination || is_inside {
            return Err(Error::invalid(format!(
                "destination {destination:?} is the source or lies inside it; choose another path"
            )));
        }
        Ok(())
    }

    /// Checks that the caller may read the source, and for a move also delete it.
    fn require_source(&self, name: &str) -> Result<()> {
        let metadata = self.source.api("metadata", name);
        let none = Data::new();

        self.permissions.require(Read, &self.source.api("data", name), &none)?;
        self.permissions.require(Read, &metadata, &none)?;
        if self.moves() {
            self.permissions.require(Delete, &metadata, &none)?;
        }
        Ok(())
    }

    /// Checks that the caller may read the older versions, and restore the deleted ones.
    fn require_history(&self, name: &str, secret: &Secret) -> Result<()> {
        let data = self.source.api("data", name);
        for number in secret.older_versions() {
            self.permissions.require(Read, &data, &parameter("version", number))?;
        }

        // A deleted version could be restored and read at the destination.
        let deleted = secret.deleted_versions(self.now);
        if !deleted.is_empty() {
            let undelete = self.source.api("undelete", name);
            self.permissions.require(Update, &undelete, &parameter("versions", deleted))?;
        }
        Ok(())
    }

    /// Checks that the caller may write each version and the settings to a mount of KV version 2.
    fn require_versioned(&self, name: &str, secret: &Secret, arrival: Arrival) -> Result<()> {
        let data = self.destination.api("data", name);
        for content in secret.contents() {
            self.permissions.require(Create, &data, &parameter("data", content?))?;
        }

        let metadata = self.destination.api("metadata", name);
        let settings = secret.settings();
        if !settings.is_empty() {
            self.permissions.require(Create, &metadata, &settings)?;
        }
        if arrival == Arrival::Replacing {
            self.permissions.require(Delete, &metadata, &Data::new())?;
        }
        Ok(())
    }

    /// Checks that a mount of KV version 1 can store the secret, and that the caller may write it.
    fn require_unversioned(&self, name: &str, secret: &Secret, arrival: Arrival) -> Result<()> {
        let source = self.source.shown(name);
        let Some(data) = secret.current_data(self.now)? else {
            return Err(Error::invalid(format!(
                "the current version of source {source:?} is deleted or empty, which a mount of KV \
                 version 1 cannot store; restore the version or delete its metadata"
            )));
        };

        let has_more = !secret.older_versions().is_empty() || !secret.settings().is_empty();
        if has_more && self.input.newest != 1 {
            return Err(Error::invalid(format!(
                "source {source:?} has older versions or metadata, which a mount of KV version 1 \
                 cannot store; set newest to 1 (-newest=1) to carry only the current data"
            )));
        }

        let destination = self.destination.shown(name);
        if arrival != Arrival::Replacing {
            return self.permissions.require(Create, &destination, &data);
        }

        let update = self.permissions.require(Update, &destination, &data);
        if update.is_err() {
            // A caller without either capability must not learn that the destination exists.
            self.permissions.require(Create, &destination, &data)?;
        }
        update
    }
}
