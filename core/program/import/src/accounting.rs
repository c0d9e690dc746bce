//! The two passes over all keys of the source, which ensure that no entry is dropped silently.
//!
//! The first pass finds damaged entries before any converter reads them. The second pass finds the
//! entries for which no converter has accounted. `-skip` names both kinds by their storage keys.
//!
//! An entry is *accounted for*, or *covered*, once a converter has declared that it handles the
//! entry's key or folder (`part.rs`).

use std::{collections::HashMap, rc::Rc};

use logical::{NAMESPACES, Namespace};
use mount::MountClass;

use crate::{
    Error, Result,
    old::Unreadable,
    report::ItemKind,
    run::{Run, folders_of},
    shown,
    tables::Tenant,
};

/// The API paths of all namespaces and mounts, by their folders in the source.
struct Owners<'t>(HashMap<&'t str, &'t str>);

/// The innermost namespace or mount in whose folder a key lies.
struct Owner<'k, 't> {
    folder: &'k str,
    /// The API path, or `None` if no such mount or namespace exists in the result.
    path: Option<&'t str>,
}

impl<'t> Owners<'t> {
    fn new(tenants: &'t [Rc<Tenant<'_>>]) -> Self {
        let mut paths = HashMap::new();
        for tenant in tenants {
            for part in tenant.mounts.iter().map(|mount| &mount.part).chain([&tenant.system]) {
                paths.insert(part.from.as_str(), part.path.as_str());
            }
        }
        Self(paths)
    }

    /// Returns the owner of a storage key. In a namespace that does not move, the namespace owns
    /// all keys, also those of its mounts.
    fn find<'k>(&self, key: &'k str) -> Owner<'k, 't> {
        let (_, in_namespace) = Namespace::split_key(key);
        let namespace_folder = key.strip_suffix(in_namespace).unwrap_or_default();

        let folder = match key_in_mount(in_namespace) {
            Some(in_mount) if self.0.contains_key(namespace_folder) => {
                key.strip_suffix(in_mount).unwrap_or_default()
            }
            Some(_) | None => namespace_folder,
        };
        Owner { folder, path: self.0.get(folder).copied() }
    }
}

/// Returns what follows the folder of a mount in a key of a namespace, if the key has such a folder.
fn key_in_mount(key: &str) -> Option<&str> {
    let (_uuid, rest) = [MountClass::Secret, MountClass::Auth]
        .into_iter()
        .find_map(|class| key.strip_prefix(class.data())?.split_once('/'))?;
    Some(rest)
}

/// Decrypts each entry that is not accounted for yet. Reports and hides the damaged ones, and
/// accounts for the data that belongs to no mount.
pub(crate) fn find_damaged(run: &Run<'_>, tenants: &[Rc<Tenant<'_>>]) -> Result {
    let owners = Owners::new(tenants);
    for (count, key) in run.old.keys(String::new()).enumerate() {
        let key = key?;
        run.show_progress(|| format!("checked {count} entries"));
        if run.is_covered(&key) {
            continue;
        }

        let owner = owners.find(&key);
        let Some(part) = owner.path else {
            leave_orphan(run, owner.folder);
            continue;
        };

        match run.old.get(&key) {
            Ok(_) => {}
            Err(Error::Item(reason)) => hide_unreadable(run, part, key, reason)?,
            Err(fatal) => return Err(fatal),
        }
    }
    Ok(())
}

/// Hides an entry that cannot be decrypted, and names it in the report.
fn hide_unreadable(run: &Run<'_>, part: &str, key: String, reason: String) -> Result {
    if run.old.is_unfinished_write(&key)? {
        run.old.hide(key.clone(), Unreadable::UnfinishedWrite, &reason)?;
        let note = format!("{} stays behind: a crash has ended its write.", shown(&key));
        run.report().add_note(part, &note);
        run.cover(key);
        return Ok(());
    }

    run.old.hide(key.clone(), Unreadable::Damaged, &reason)?;
    if run.skips(&key) {
        run.report().add_skipped(part, ItemKind::DamagedEntry, &key);
    } else {
        run.report().add_problem(part, ItemKind::DamagedEntry, key, reason);
    }
    Ok(())
}

/// Accounts for the folder of a mount or a namespace that the result lacks.
fn leave_orphan(run: &Run<'_>, folder: &str) {
    let is_namespace = folder.starts_with(NAMESPACES) && Namespace::split_key(folder).1.is_empty();
    let note = match is_namespace {
        true => "The data of namespaces that are deleted or that do not move stays behind.",
        false => "The remaining data of disabled mounts stays behind; no client could reach it.",
    };
    run.report().add_note("", note);
    run.cover(folder.to_owned());
}

/// Reports each entry that is not accounted for. The entries of one folder are one problem.
pub(crate) fn find_unknown(run: &Run<'_>, tenants: &[Rc<Tenant<'_>>]) -> Result {
    let owners = Owners::new(tenants);
    let mut reported = String::new();
    for key in run.old.keys(String::new()) {
        let key = key?;
        if run.is_covered(&key) {
            continue;
        }

        let owner = owners.find(&key);
        let part = owner.path.unwrap_or_default();
        if run.skips(&key) {
            run.report().add_skipped(part, ItemKind::UnknownEntry, &key);
            continue;
        }

        let path = unknown_path(run, &key, owner.folder);
        if path != reported {
            path.clone_into(&mut reported);
            let reason = "Strongroom does not know this stored data; it may belong to a feature \
                          that Strongroom lacks, or to a newer version";
            run.report().add_problem(
                part,
                ItemKind::UnknownEntry,
                path.to_owned(),
                reason.to_owned(),
            );
        }
    }
    Ok(())
}

/// Returns the path that the report suggests for `-skip`: the highest folder of `key` below the
/// folder `owner` that has only unknown entries, or else the key itself. A higher folder would also
/// skip items that can move.
fn unknown_path<'k>(run: &Run<'_>, key: &'k str, owner: &str) -> &'k str {
    folders_of(key)
        .find(|folder| folder.len() > owner.len() && !run.covers_part_of(folder))
        .unwrap_or(key)
}
