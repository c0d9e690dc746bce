//! Validity of tokens: a token is valid only while all its ancestors are.
//!
//! A revocation deletes the record of the token in its commit, and the records of the descendants
//! later. The descendants are invalid from that commit on, because the record of an ancestor is
//! missing. This also holds for children that are created in the meantime, and after a restart or a
//! failover.

use std::{collections::HashSet, mem};

use jiff::Timestamp;
use logical::{Data, PeekView, Result, View, read_each};
use parking_lot::Mutex;
use serde::Deserialize;

use crate::{
    TokenEntry, Tokens, json,
    time::earlier,
    token::{IDS, accessor_hash, foreign::is_foreign, id_key},
};

/// Maximum number of ancestors of a token. A request with a token that is not cached reads all of
/// them.
pub(crate) const ANCESTORS_MAX: usize = 100;

/// A valid token.
pub(crate) struct ValidToken {
    pub entry: TokenEntry,
    /// Earliest expiry time of the token and its ancestors; `None` for never.
    pub until: Option<Timestamp>,
    pub ancestors: usize,
    /// Whether an ancestor belongs to another namespace.
    pub has_foreign_ancestor: bool,
}

/// Part of a token record that decides whether descendants are valid.
#[derive(Deserialize)]
struct AncestryFields {
    #[serde(default)]
    parent: String,
    path: String,
    created: Timestamp,
    #[serde(default)]
    expires: Option<Timestamp>,
    #[serde(default)]
    login: Option<Data>,
}

/// Part of a token record that a list of accessors needs. Flattening [`AncestryFields`] would make
/// the parser copy all other fields.
#[derive(Deserialize)]
struct ListedToken {
    #[serde(default)]
    accessor: String,
    #[serde(default)]
    parent: String,
    path: String,
    created: Timestamp,
    #[serde(default)]
    expires: Option<Timestamp>,
    #[serde(default)]
    login: Option<Data>,
}

impl Tokens {
    /// Returns the accessors of all valid tokens, in the order of their index.
    pub async fn accessors(&self, view: &dyn View, now: Timestamp) -> Result<Vec<String>> {
        let ids = view.list(IDS, "", 0).await?.keys;

        // The empty ID is the parent of each orphan token, and counts as valid.
        let valid_parents = &Mutex::new(HashSet::from([String::new()]));
        let mut accessors =
            read_each(ids, |id| self.accessor_if_valid(view, id, valid_parents, now)).await?;

        accessors.sort_by_cached_key(|accessor| accessor_hash(&self.salt, accessor));
        Ok(accessors)
    }

    /// Returns the accessor of a token if the token is valid. `valid_parents` collects the IDs of
    /// valid parents, so that the ancestors are read only for the first children of a parent.
    async fn accessor_if_valid(
        &self,
        view: &dyn View,
        id: String,
        valid_parents: &Mutex<HashSet<String>>,
        now: Timestamp,
    ) -> Result<Option<String>> {
        let token = json::get::<ListedToken>(&PeekView(view), &id_key(&id)).await?;
        let Some(ListedToken { accessor, parent, path, created, expires, login }) = token else {
            return Ok(None);
        };
        if self.is_removed(&PeekView(view), &path, login.as_ref()).await? {
            return Ok(None);
        }
        let link = AncestryFields { parent, path, created, expires, login };

        if valid_parents.lock().contains(&link.parent) {
            return Ok((!self.has_ended(&link, now)).then_some(accessor));
        }

        if !is_foreign(&link.parent)
            && Box::pin(self.entry(view, &link.parent, now)).await?.is_some()
        {
            valid_parents.lock().insert(link.parent.clone());
            return Ok((!self.has_ended(&link, now)).then_some(accessor));
        }

        // The parent is in another namespace or has ended. The full check decides, because a token
        // whose parent was revoked with `revoke-orphan` is still valid.
        Ok(Box::pin(self.entry(view, &id, now)).await?.map(|_| accessor))
    }

    /// Returns a service token, unless the token or one of its ancestors has ended.
    ///
    /// The commit does not check these reads, so changes of an ancestor cause no conflicts in
    /// requests of its descendants.
    pub(crate) async fn find_valid(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
    ) -> Result<Option<ValidToken>> {
        if is_foreign(id) {
            return self.find_foreign(view, id, now).await;
        }

        let view = &PeekView(view);
        let Some(mut entry) = self.stored(view, id).await? else { return Ok(None) };

        // The loop walks from the token up to its oldest ancestor. `id` is the ID of the token that
        // it has reached, and `link` has the fields of that token.
        let mut id = id.to_owned();
        let mut link = AncestryFields::of(&entry);
        let mut until = None;
        let mut ancestors = 0;
        loop {
            if self.has_ended(&link, now) {
                return Ok(None);
            }
            until = earlier(until, link.expires);
            if link.parent.is_empty() {
                // The token of a login never has a parent.
                let login = if ancestors == 0 { &entry.login } else { &link.login };
                if self.is_removed(view, &link.path, login.as_ref()).await? {
                    return Ok(None);
                }
                break;
            }

            if is_foreign(&link.parent) {
                let parent = self.find_foreign(view, &link.parent, now).await?;
                // A revoked token with a custom ID can be created again. A token that is younger
                // than the child is such a replacement, and not the parent.
                if let Some(parent) = parent.filter(|parent| parent.entry.created <= link.created) {
                    return Ok(Some(ValidToken {
                        entry,
                        until: earlier(until, parent.until),
                        ancestors: ancestors + 1 + parent.ancestors,
                        has_foreign_ancestor: true,
                    }));
                }
            } else if let Some(parent) = read_ancestry(view, &link.parent).await? {
                id = mem::replace(&mut link, parent).parent;
                ancestors += 1;
                continue;
            }

            // The parent is gone, so only an orphan is still valid.
            if self.orphans_children_of(view, &link.parent).await? {
                // The record of an orphan may still name its parent.
                if ancestors == 0 {
                    entry.parent.clear();
                }
                break;
            }

            // The token may have become an orphan after its record was read.
            match read_ancestry(view, &id).await? {
                Some(fresh) if fresh.parent != link.parent => link = fresh,
                Some(_) | None => return Ok(None),
            }
        }

        Ok(Some(ValidToken { entry, until, ancestors, has_foreign_ancestor: false }))
    }

    /// Reports whether one token has expired, or lies below a revoked lease prefix. A token that
    /// never expires has no lease, so the revocation of a prefix does not end it.
    fn has_ended(&self, link: &AncestryFields, now: Timestamp) -> bool {
        link.expires.is_some_and(|end| {
            end <= now || self.leases.revoked.covers(&link.path, link.created, now)
        })
    }
}

impl AncestryFields {
    /// Copies the fields of a token, except the data of its login, which may be large.
    fn of(entry: &TokenEntry) -> Self {
        Self {
            parent: entry.parent.clone(),
            path: entry.path.clone(),
            created: entry.created,
            expires: entry.expires,
            login: None,
        }
    }
}

async fn read_ancestry(view: &dyn View, id: &str) -> Result<Option<AncestryFields>> {
    json::get(view, &id_key(id)).await
}
