//! The stored form of secret IDs, and their indexes by accessor and by expiry time.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use logical::PrefixView;
use sdk::{Parse, Result, Seconds, View};
use serde::{Deserialize, Serialize};

use crate::{network::Network, role::PreparedRole};

/// Folder of the secret IDs of all roles.
pub(crate) const SECRETS: &str = "secret_id/";
const ACCESSORS: &str = "accessor/";
/// Folder of the index by expiry time.
pub(crate) const EXPIRIES: &str = "expiry/";

/// Number of storage keys of one secret ID.
pub(crate) const KEYS_PER_SECRET: usize = 3;

/// The record of a secret ID. It does not contain the secret ID itself.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Secret {
    pub(crate) accessor: String,
    /// Remaining logins; 0 for no limit.
    pub(crate) num_uses: u32,
    /// Requested lifetime. The maximum of the mount may have shortened it.
    pub(crate) ttl: Seconds,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
    pub(crate) expires: Option<Timestamp>,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) cidr_list: Vec<Network>,
    pub(crate) token_bound_cidrs: Vec<Network>,
}

impl Parse for Secret {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        sdk::decode(key, &value)
    }
}

impl Secret {
    pub(crate) fn is_live(&self, now: Timestamp) -> bool {
        self.expires.is_none_or(|end| end > now)
    }
}

/// The parts of a key in the index by expiry time: `<second>.<folder>.<hash>`.
pub(crate) struct Expiry<'a> {
    /// Unix time from which the secret ID is expired.
    pub(crate) second: i64,
    pub(crate) folder: &'a str,
    pub(crate) hash: &'a str,
}

impl<'a> Expiry<'a> {
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        let (second, rest) = name.split_once('.')?;
        let (folder, hash) = rest.split_once('.')?;
        Some(Self { second: second.parse().ok()?, folder, hash })
    }
}

/// The secret IDs of one role. `hash` is always the HMAC of a secret ID.
pub(crate) struct Secrets<'a> {
    view: PrefixView<'a>,
    folder: &'a str,
}

/// Reports whether a text has the form of a generated secret ID or accessor.
pub(crate) fn is_uuid(text: &str) -> bool {
    text.len() == 36 && text.chars().all(|it| it.is_ascii_hexdigit() || it == '-')
}

/// The part of a mount's data that holds a secret ID.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Scope {
    /// Data that replication sends to all clusters.
    Shared,
    /// Data that stays in this cluster.
    Local,
}

impl Scope {
    pub(crate) const fn local_if(is_local: bool) -> Self {
        if is_local { Self::Local } else { Self::Shared }
    }

    /// Returns this part of the data of a mount.
    pub(crate) fn data(self, view: &dyn View) -> PrefixView<'_> {
        match self {
            Self::Shared => PrefixView::new(view, ""),
            Self::Local => view.local(),
        }
    }
}

/// The record of a secret ID, with the HMAC under which it is stored.
pub(crate) struct StoredSecret {
    pub(crate) hash: String,
    pub(crate) secret: Secret,
}

impl<'a> Secrets<'a> {
    pub(crate) fn of(view: &'a dyn View, prepared: &'a PreparedRole) -> Self {
        Self::in_folder(
            view,
            &prepared.folder,
            Scope::local_if(prepared.role.settings.local_secret_ids),
        )
    }

    pub(crate) fn in_folder(view: &'a dyn View, folder: &'a str, scope: Scope) -> Self {
        Self { view: scope.data(view), folder }
    }

    /// Reads the record of a secret ID, which may have expired.
    pub(crate) async fn get(&self, hash: &str) -> Result<Option<Secret>> {
        let key = self.key(hash);
        self.view.get(&key).await?.map(|value| sdk::decode(&key, &value)).transpose()
    }

    /// Works like [`get`](Self::get), but decodes an unchanged record only once.
    pub(crate) async fn get_cached(&self, hash: &str) -> Result<Option<Secret>> {
        let view: &dyn View = &self.view;
        Ok(view.get_parsed(&self.key(hash)).await?.map(Arc::unwrap_or_clone))
    }

    /// Reads the secret ID with this accessor, which may have expired.
    pub(crate) async fn by_accessor(&self, accessor: &str) -> Result<Option<StoredSecret>> {
        // Only the form of a UUID may become a storage key.
        if !is_uuid(accessor) {
            return Ok(None);
        }

        let key = self.accessor_key(accessor);
        let Some(value) = self.view.get(&key).await? else { return Ok(None) };
        let hash: String = sdk::decode(&key, &value)?;
        Ok(self.get(&hash).await?.map(|secret| StoredSecret { hash, secret }))
    }

    /// Lists at most `limit` accessors after `after`, or all if `limit` is 0.
    pub(crate) async fn accessors(&self, after: &str, limit: usize) -> Result<Vec<String>> {
        Ok(self.view.list(&self.accessor_key(""), after, limit).await?.keys)
    }

    /// Lists the HMACs of at most `limit` secret IDs.
    pub(crate) async fn hashes(&self, limit: usize) -> Result<Vec<String>> {
        Ok(self.view.list(&self.key(""), "", limit).await?.keys)
    }

    /// Stores a new secret ID with its indexes.
    pub(crate) fn insert(&self, hash: &str, secret: &Secret) -> Result<()> {
        let key = self.accessor_key(&secret.accessor);
        self.view.put(&key, sdk::encode(&key, &hash)?)?;

        if let Some(key) = self.expiry_key(hash, secret) {
            self.view.put(&key, "".into())?;
        }
        self.put(hash, secret)
    }

    /// Deletes a secret ID with its indexes.
    pub(crate) fn remove(&self, hash: &str, secret: &Secret) -> Result<()> {
        self.view.delete(&self.accessor_key(&secret.accessor))?;
        if let Some(key) = self.expiry_key(hash, secret) {
            self.view.delete(&key)?;
        }
        self.view.delete(&self.key(hash))
    }

    /// Counts a login. The commit fails if another login has used the secret ID since it was read.
    pub(crate) fn count_use(&self, hash: &str, secret: &mut Secret, now: Timestamp) -> Result<()> {
        match secret.num_uses {
            // 0 means that the uses are unlimited.
            0 => Ok(()),
            1 => self.remove(hash, secret),
            left => {
                secret.num_uses = left - 1;
                secret.updated = now;
                self.put(hash, secret)
            }
        }
    }

    fn put(&self, hash: &str, secret: &Secret) -> Result<()> {
        let view: &dyn View = &self.view;
        view.put_record(&self.key(hash), secret)
    }

    fn key(&self, hash: &str) -> String {
        format!("{SECRETS}{}/{hash}", self.folder)
    }

    fn accessor_key(&self, accessor: &str) -> String {
        format!("{ACCESSORS}{}/{accessor}", self.folder)
    }

    fn expiry_key(&self, hash: &str, secret: &Secret) -> Option<String> {
        // The next whole second, so that the index never reports a live secret ID as expired.
        let second = secret.expires?.as_second().saturating_add(1);
        Some(format!("{EXPIRIES}{second:012}.{}.{hash}", self.folder))
    }
}
