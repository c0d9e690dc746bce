//! Ends the leases and tokens of a secondary whose mount or namespace the primary has removed or
//! moved.
//!
//! Before the record changes, the secondary stores a [`Departure`] with the former record. It settles
//! the departure before the next request runs, after a crash in the next activation. The usual
//! background work then revokes the leases and deletes the data.
//!
//! To *settle* a departure is to start that work, and to delete the stored departure in the same
//! commit.
//!
//! A *mark* says that a path filter has taken an object from this secondary (see `filtered`). The
//! primary may still have such an object.

use std::collections::HashSet;

use access::{LEASES, RevokeMode};
use barrier::Transaction;
use bytes::Bytes;
use logical::{Error, Namespace, Parse, Result, View};
use mount::{
    MountClass, MountRecord, NamespaceView, PURGE_INTENTS, TransactionView, keys, translate,
};
use replication::{Change, Kind, Role, Target};
use serde::{Deserialize, Serialize};
use sys::{NAMESPACE_DELETIONS, NAMESPACE_RECORDS, NamespaceRecord};

use super::filtered::{self, FILTERED};
use crate::active::Active;

/// Folder of the departures, by the SHA-256 hash of the record's key.
const FOLDER: &str = "core/replication/performance/departures/";

/// Version of a stored departure. It is the first byte.
const VERSION: u8 = 1;

/// A record of a mount or namespace that the primary has deleted or changed.
#[derive(Deserialize, Serialize)]
struct Departure {
    key: String,
    /// The record before the change, if the secondary has served it.
    former: Option<String>,
}

/// Whether a secondary has finished its first copy. Before that, it has no leases.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum FirstCopy {
    Running,
    Finished,
}

/// The UUIDs of the mounts and namespaces that a change set removes. A full copy also deletes their
/// data, but the secondary needs it until its leases are revoked.
#[derive(Default)]
pub(super) struct Removed(HashSet<String>);

impl Removed {
    /// Finds the removals that are applied, but not settled.
    pub(super) async fn load(root: &dyn View) -> Result<Self> {
        let mut removed = Self::default();
        for name in root.list(FOLDER, "", 0).await?.keys {
            if let Some(departure) =
                root.get_parsed::<Departure>(&format!("{FOLDER}{name}")).await?
            {
                removed.note(&departure.key, root.peek(&departure.key).await?.as_ref())?;
            }
        }
        Ok(removed)
    }

    /// Notes the new value of a record.
    pub(super) fn note(&mut self, key: &str, value: Option<&Bytes>) -> Result<()> {
        let uuid = key.rsplit('/').next().unwrap_or_default();
        if is_removal(key, value)? {
            self.0.insert(uuid.to_owned());
        } else {
            self.0.remove(uuid);
        }
        Ok(())
    }

    /// Reports whether a key lies in a removed namespace, or is data of a removed mount.
    pub(super) fn has_data_at(&self, key: &str) -> bool {
        if self.0.is_empty() {
            return false;
        }

        let (namespace, _) = Namespace::split_key(key);
        if self.0.contains(namespace) {
            return true;
        }
        let mount = keys::owner(key, None).mount;
        mount.is_some_and(|uuid| !is_record(key) && self.0.contains(uuid))
    }
}

/// Reports whether a key is that of the record of a mount or a namespace.
pub(super) fn is_record(key: &str) -> bool {
    key.starts_with(NAMESPACE_RECORDS) || keys::mount_record(key).is_some()
}

/// Reports whether this value of a record means that its mount or namespace is removed.
fn is_removal(key: &str, value: Option<&Bytes>) -> Result<bool> {
    match value {
        Some(value) if key.starts_with(NAMESPACE_RECORDS) => {
            Ok(NamespaceRecord::parse(key, value.clone())?.deleted.is_some())
        }
        value => Ok(value.is_none()),
    }
}

/// Reports whether a change removes a mount or a namespace, or moves a mount. `former` is the record
/// before the change.
fn is_departure(change: &Change, former: Option<&Bytes>) -> Result<bool> {
    let key = change.key.as_str();
    if let Some(new) = &change.value
        && let Some(old) = former
        && !key.starts_with(NAMESPACE_RECORDS)
    {
        let new = MountRecord::parse(key, new.clone())?;
        let old = MountRecord::parse(key, old.clone())?;
        return Ok(new.path != old.path);
    }
    is_removal(key, change.value.as_ref())
}

/// Returns the storage key of the departure of a record.
fn departure_key(record: &str) -> String {
    format!("{FOLDER}{}", crypto::sha256_hex(record.as_bytes()))
}

/// Stores a departure if the change of a record needs one.
pub(super) async fn note(root: &dyn View, change: &Change, first_copy: FirstCopy) -> Result<()> {
    let key = change.key.as_str();
    let former = match first_copy {
        // A full copy may replace a damaged record.
        FirstCopy::Finished => Error::unless_damaged(root.peek(key).await)?.flatten(),
        FirstCopy::Running => None,
    };
    let departs = is_departure(change, former.as_ref())?;

    let stored = departure_key(key);
    let is_stored = root.peek(&stored).await?.is_some();
    // This secondary has a mark instead of the record. So the change brings the filtered object
    // back, or the primary has deleted it: a full copy deletes no absent record. Both end the mark.
    if former.is_none() && !is_stored && root.peek(&filtered::mark_key(key)).await?.is_some() {
        root.delete(&filtered::mark_key(key))?;
    }

    // An earlier departure stays, because it has the record under which the leases were issued.
    if !departs || is_stored {
        return Ok(());
    }
    let former = former.map(|record| String::from_utf8_lossy(&record).into_owned());
    root.put(&stored, Departure { key: key.to_owned(), former }.encode()?)
}

/// Settles all stored departures, each in a commit of its own.
pub(super) async fn settle(active: &Active) -> Result<()> {
    delete_filter_marks(active).await?;
    for name in TransactionView(&active.begin()).list(FOLDER, "", 0).await?.keys {
        let key = format!("{FOLDER}{name}");
        mount::retry_conflicts(|_| settle_one(active, &key)).await?;
    }
    Ok(())
}

/// Deletes all marks if this secondary has no path filter any more. A marked object that has not
/// returned by then was deleted on the primary. It gets a departure, which deletes its local data.
async fn delete_filter_marks(active: &Active) -> Result<()> {
    let marks = TransactionView(&active.begin()).list(FILTERED, "", 0).await?.keys;
    if marks.is_empty() || !active.roles.is_performance_secondary() {
        return Ok(());
    }
    if may_have_filter(active).await? {
        return Ok(());
    }

    for mark in marks.iter().map(|uuid| format!("{FILTERED}{uuid}")) {
        let transaction = active.begin().without_read_checks();
        let root: &dyn View = &TransactionView(&transaction);
        let Some(record) = root.get(&mark).await? else { continue };

        let key = String::from_utf8_lossy(&record).into_owned();
        if root.get(&key).await?.is_none() {
            note(root, &Change { key, value: None }, FirstCopy::Finished).await?;
        }
        root.delete(&mark)?;
        active.commit(transaction).await?;
    }
    Ok(())
}

/// Reports whether this secondary has a path filter, or does not know yet.
async fn may_have_filter(active: &Active) -> Result<bool> {
    let filter = replication::stored_filter(&active.barrier, Kind::Performance).await;
    // A demoted cluster does not know its next filter yet.
    let role = Role::read(&active.begin(), Kind::Performance).await?;
    let is_demoted = role.is_demoted(&active.barrier, Kind::Performance).await;

    // The value is the generation of the filter, which is 0 if there is none.
    Ok(filter.map_err(Error::internal)? != 0 || is_demoted.map_err(Error::internal)?)
}

/// Settles the departure at a storage key, and deletes it in the same commit.
async fn settle_one(active: &Active, key: &str) -> Result<()> {
    let transaction = active.begin().replicated();
    let root: &dyn View = &TransactionView(&transaction);
    let Some(departure) = root.get_parsed::<Departure>(key).await? else { return Ok(()) };

    match keys::mount_record(&departure.key) {
        Some((namespace, class, uuid)) => {
            departure.settle_mount(active, &transaction, namespace, class, uuid).await?;
        }
        None => departure.settle_namespace(active, root).await?,
    }

    root.delete(key)?;
    active.commit(transaction).await
}

impl Parse for Departure {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        match value.split_first() {
            Some((&VERSION, json)) => serde_json::from_slice(json)
                .map_err(|why| Error::internal(format!("storage entry {key} is corrupt: {why}"))),
            _ => Err(Error::internal(format!(
                "storage entry {key} has the format of a newer release; upgrade this node"
            ))),
        }
    }
}

impl Departure {
    fn encode(&self) -> Result<Bytes> {
        let mut value = vec![VERSION];
        serde_json::to_writer(&mut value, self).map_err(Error::internal)?;
        Ok(value.into())
    }

    fn former<R: Parse>(&self) -> Result<Option<R>> {
        self.former.clone().map(|record| R::parse(&self.key, record.into())).transpose()
    }

    /// Starts to delete the data of a removed mount, and revokes the leases at the path that a removed
    /// or moved mount has left.
    async fn settle_mount(
        &self,
        active: &Active,
        transaction: &Transaction,
        namespace: &str,
        class: MountClass,
        uuid: &str,
    ) -> Result<()> {
        let root: &dyn View = &TransactionView(transaction);
        let present = root.get_parsed::<MountRecord>(&self.key).await?;
        // The deletion of a namespace includes its mounts.
        let Some(namespace) = active.namespace(namespace).await? else { return Ok(()) };
        let view = namespace.view(transaction);

        let former = self.former::<MountRecord>()?;
        if present.is_none() {
            mount::start_purge(&view, class, uuid, former.as_ref())?;
        }

        let Some(former) = former else { return Ok(()) };
        if present.is_some_and(|present| present.path == former.path) {
            return Ok(());
        }

        let path = format!("{}{}", class.prefix(), former.path);
        // The leases at the path of a hidden mount belong to the local mount that hides it.
        if namespace.mounts.routes().conflict(&path).is_some_and(|mount| mount.record.local) {
            return Ok(());
        }
        let now = active.clock.now();
        namespace.access.leases.revoke_prefix(&view, &path, RevokeMode::Queued, now).await
    }

    /// Starts the deletion of a namespace, unless it exists again.
    async fn settle_namespace(&self, active: &Active, root: &dyn View) -> Result<()> {
        let uuid = self.key.strip_prefix(NAMESPACE_RECORDS).unwrap_or_default();
        let present = NamespaceRecord::by_uuid(root, uuid).await?;
        let former = self.former::<NamespaceRecord>()?;
        // If the primary has deleted the record already, the former record is stored again as a
        // deleted one. The deletion needs that record to revoke the leases.
        match (present, former) {
            (Some(present), _) if present.deleted.is_none() => return Ok(()),
            (None, Some(former)) => former.keep_deleted(root, active.clock.now())?,
            (Some(_), _) | (None, None) => {}
        }

        let intent = format!("{NAMESPACE_DELETIONS}{uuid}");
        match root.get(&intent).await? {
            Some(_) => Ok(()),
            None => root.put(&intent, Bytes::new()),
        }
    }
}

/// Deletes what is left of a mount or namespace that a changed filter brings back while this cluster
/// still removes it. Reports whether there was such a removal.
///
/// The full copy has all shared data of the object. But it does not delete leftovers, and the
/// removal would delete the new data.
pub(super) async fn clear_returning(target: &dyn Target, change: &Change) -> Result<bool> {
    if is_removal(&change.key, change.value.as_ref())? {
        return Ok(false);
    }

    let mount = keys::mount_record(&change.key);
    let namespace = change.key.strip_prefix(NAMESPACE_RECORDS).unwrap_or_default();
    // The intent of a mount lies in its namespace, and that of a namespace in the root.
    let namespace_of_intent = mount.map_or("", |(namespace, ..)| namespace);
    let intent = match mount {
        Some((.., uuid)) => format!("{PURGE_INTENTS}{uuid}"),
        None => format!("{NAMESPACE_DELETIONS}{namespace}"),
    };

    let mut was_removed = false;
    loop {
        let transaction = target.log().begin();
        let view =
            NamespaceView::new(&transaction, Namespace::storage_prefix_of(namespace_of_intent));
        if view.get(&intent).await?.is_none() {
            return Ok(was_removed);
        }
        was_removed = true;

        match mount {
            Some(_) => filtered::purge(&view, &intent).await?,
            None => erase_namespace(&view, namespace, &intent).await?,
        }
        match target.commit(transaction).await {
            Ok(()) | Err(barrier::Error::Conflict) => {}
            Err(error) => return Err(translate(error)),
        }
    }
}

/// Deletes some keys of a namespace, and at last the intent to delete it. Its leases stay, because
/// the mounts that return can revoke them.
async fn erase_namespace(root: &dyn View, uuid: &str, intent: &str) -> Result<()> {
    let local_intents = format!("{}{}", logical::INTENTS, logical::LOCAL);
    let has_erased = filtered::erase_namespace(root, uuid, &[LEASES, &local_intents]).await?;
    if has_erased { Ok(()) } else { root.delete(intent) }
}
