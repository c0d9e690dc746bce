//! Writes secrets from a snapshot into a mount, in steps of one commit each.
//!
//! The secrets wait in a staging area under their original keys, and the entries `plan/<number>`
//! list them.
//!
//! The first step for a secret writes its record with as many versions as fit. Further steps add
//! the other versions. The record comes first, because a pending task deletes the versions that no
//! record refers to. A last step removes the record's mark `incomplete_below`. Until then, that
//! mark keeps clients from reading versions of the replaced secret.

use bytes::Bytes;
use jiff::Timestamp;
use sdk::{Error, Result, View};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::kv::{
    Secret, Secrets, v1,
    v2::{
        compression,
        record::Record,
        store::{Store, version_key},
    },
};

/// Maximum size of the entries in one step, in bytes. A larger entry gets a step of its own.
const STEP_BYTES_MAX: usize = 128 << 10;
/// Number of writes of a step for the record, the removal of a replaced secret, and the progress.
const RESERVED_WRITES: usize = 4;
/// The position of a recovery after the last version of an incomplete secret.
const ALL_COPIED: u64 = u64::MAX;

/// The meaning of a storage key of a KV mount.
pub struct SecretEntry<'k> {
    /// Path of the secret to which the entry belongs.
    pub path: &'k str,
    /// If the entry has the data of one version, the key of the secret's record.
    pub version_of: Option<String>,
}

/// The position of a recovery in its plan.
#[derive(Default, Deserialize, Serialize)]
pub struct RecoveryProgress {
    /// Number of the next item of the plan.
    item: u64,
    /// The next version of that secret, after its record was written.
    version: Option<u64>,
    /// Number of secrets that were left out, because clients have changed them meanwhile.
    pub changed: u64,
}

/// A secret that a recovery writes.
#[derive(Deserialize, Serialize)]
pub struct PlannedSecret {
    /// Key of the record in the staging area.
    pub key: String,
    /// The [stamp](Self::stamp) of the secret that may be replaced.
    pub replaces: Option<String>,
}

impl<'k> SecretEntry<'k> {
    /// Returns `None` if the key belongs to no secret. Records sort before their versions.
    pub fn parse(key: &'k str) -> Option<Self> {
        if let Some(path) = key.strip_prefix("keys/").or_else(|| key.strip_prefix(v1::PREFIX)) {
            return Some(Self { path, version_of: None });
        }
        let (path, _number) = key.strip_prefix("versions/")?.rsplit_once('/')?;
        Some(Self { path, version_of: Some(format!("keys/{path}")) })
    }
}

impl PlannedSecret {
    /// Returns the key of an item of the plan. The numbers begin at 0 and have no gaps.
    pub fn key_of(number: u64) -> String {
        format!("plan/{number}")
    }

    /// Returns a text that changes with each write to a secret, or `None` if the path is free.
    pub async fn stamp(view: &dyn View, path: &str) -> Result<Option<String>> {
        let Some(found) = Error::unless_damaged(load(view, path).await)? else {
            return Ok(Some("damaged".to_owned()));
        };
        let Some(record) = found else { return Ok(None) };
        Ok(Some(crypto::sha256_hex(&sdk::encode(path, &record)?)))
    }

    /// Reads the secret from the staging area, and returns it with its path.
    pub async fn read(&self, staged: &dyn View) -> Result<(&str, Secret)> {
        let version = if self.key.starts_with(v1::PREFIX) { "1" } else { "2" };
        let path = SecretEntry::parse(&self.key).ok_or_else(missing)?.path;
        Ok((path, Secrets::of_version(staged, version).get(path).await?.ok_or_else(missing)?))
    }
}

impl RecoveryProgress {
    /// Does the next step in the `view` of a mount with this KV version. Returns false, and writes
    /// nothing, at the end of the plan.
    pub async fn advance(
        &mut self,
        view: &dyn View,
        version: &str,
        staged: &dyn View,
    ) -> Result<bool> {
        let key = PlannedSecret::key_of(self.item);
        let Some(planned) = staged.peek(&key).await? else { return Ok(false) };
        let planned: PlannedSecret = sdk::decode(&key, &planned)?;
        let (path, secret) = planned.read(staged).await?;

        match self.version {
            None if PlannedSecret::stamp(view, path).await? == planned.replaces => {
                let secrets = Secrets::of_version(view, version);
                self.version = replace(view, &secrets, staged, path, secret).await?;
            }
            // A client has changed the secret since the plan was made, so it stays as it is.
            None => self.changed += 1,
            Some(ALL_COPIED) => {
                mark_complete(view, path, &secret).await?;
                self.version = None;
            }
            Some(next) => self.copy_more_versions(view, staged, path, &secret, next).await?,
        }

        if self.version.is_none() {
            self.item += 1;
        }
        Ok(true)
    }

    /// Copies versions of a secret whose record is written, beginning with the number `next`.
    async fn copy_more_versions(
        &mut self,
        view: &dyn View,
        staged: &dyn View,
        path: &str,
        secret: &Secret,
        next: u64,
    ) -> Result<()> {
        // A client may have destroyed versions, or replaced the secret. So copy only the versions
        // that the live record still has, with the same creation time.
        let live = load(view, path).await?;
        let saved = load(staged, path).await?;
        if live.is_none() {
            self.changed += 1;
        }

        let mut versions = secret.older_versions();
        versions.retain(|&number| {
            number >= next
                && entry_time(live.as_ref(), number) == entry_time(saved.as_ref(), number)
        });

        let first_left = copy_versions(view, staged, path, &versions, 0).await?;
        self.version = Some(first_left.unwrap_or(ALL_COPIED));
        Ok(())
    }
}

/// Replaces a secret by the record and as many versions as fit. Returns the first version that is
/// left.
async fn replace(
    view: &dyn View,
    secrets: &Secrets<'_>,
    staged: &dyn View,
    path: &str,
    mut secret: Secret,
) -> Result<Option<u64>> {
    secrets.remove(path).await?;

    let versions = secret.older_versions();
    let record_bytes = path.len() + sdk::encode(path, &secret.record)?.len();
    let first_left = copy_versions(view, staged, path, &versions, record_bytes).await?;
    if first_left.is_some() {
        secret.record.incomplete_below = Some(secret.record.current);
    }

    secret.record = secret.record.for_own_commit();
    secrets.put(path, &secret)?;
    Ok(first_left)
}

/// Removes the mark of an incomplete secret, unless a client has replaced that secret.
async fn mark_complete(view: &dyn View, path: &str, secret: &Secret) -> Result<()> {
    let Some(mut live) = load(view, path).await? else { return Ok(()) };
    if live.incomplete_below.is_none() || live.created != secret.record.created {
        return Ok(());
    }

    live.incomplete_below = secret.record.incomplete_below;
    Store::default().save(view, path, &live)
}

/// Returns the creation time of a version, if its data has an entry of its own.
fn entry_time(record: Option<&Record<Box<RawValue>>>, number: u64) -> Option<Timestamp> {
    let record = record.filter(|record| record.has_entry(number))?;
    Some(record.versions.get(&number)?.created)
}

/// Reads the record of a secret in a mount of either KV version, without listing any keys.
async fn load(view: &dyn View, path: &str) -> Result<Option<Record<Box<RawValue>>>> {
    let old = v1::key(path);
    let new = format!("keys/{path}");
    match (view.get(&old).await?, view.get(&new).await?) {
        (_, Some(value)) => compression::decode(&new, &value).map(Some),
        (Some(value), None) => Record::from_version_1(&old, &value).map(Some),
        (None, None) => Ok(None),
    }
}

fn missing() -> Error {
    Error::internal("a staged secret of a recovery is missing")
}

/// Copies as many versions as fit into this step, which has written `used` bytes already. Returns
/// the first version that is left. An empty step copies at least one version.
async fn copy_versions(
    view: &dyn View,
    staged: &dyn View,
    path: &str,
    versions: &[u64],
    mut used: usize,
) -> Result<Option<u64>> {
    let room = view.value_room().min(STEP_BYTES_MAX);
    for (count, &number) in versions.iter().enumerate() {
        let key = version_key(path, number);
        let data = staged.peek(&key).await?;

        let bytes = key.len() + data.as_ref().map_or(0, Bytes::len);
        let fits = count + RESERVED_WRITES < view.writes_max() && used + bytes <= room;
        if used > 0 && !fits {
            return Ok(Some(number));
        }
        used += bytes;

        match data {
            Some(data) => view.put(&key, data)?,
            // The data of a replaced secret must not take the place of a lost version.
            None => view.delete(&key)?,
        }
    }
    Ok(None)
}
