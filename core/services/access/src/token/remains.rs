//! Cleanup after a token that was revoked on a full storage.
//!
//! A revocation normally stores an intent, from which a background worker deletes the children and
//! leases of the token. A full storage may be unable to store that intent. The token's record is
//! then gone, but its [`marker`] remains. So the worker treats a marker without a token as an
//! intent.
//!
//! A marker does not name the token's cubbyhole, so the node keeps that name in memory.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use logical::{Error, Result, View, budget};
use parking_lot::Mutex;

use crate::{
    REVOKE_INTENTS, Tokens,
    intent::{Budget, Children, Intent, TokenCleanup},
    lease::records::lease_marker,
    marker,
    token::{
        children_marker,
        foreign::{NAMESPACE_MARK, is_foreign},
        id_key,
    },
};

/// Number of names in each listing. The file storage reads a whole folder for each page.
const PAGE_SIZE: usize = 100_000;

/// The cubbyhole IDs of the intents that are not stored, by the ID of their token.
pub(super) type UnstoredIntents = Arc<Mutex<HashMap<String, String>>>;

/// The cubbyholes of a revoked token.
#[derive(Debug)]
pub struct Cubbyholes {
    id: String,
    /// UUIDs of the namespaces in which the token may have a cubbyhole.
    pub namespaces: Vec<String>,
}

/// Reports whether a token has had children or leases that no cleanup has released yet.
pub async fn has_dependents(view: &dyn View, id: &str) -> Result<bool> {
    Ok(marker::exists(view, &children_marker(id)).await?
        || marker::exists(view, &lease_marker(id)).await?)
}

/// Visits each name in a folder.
async fn for_each_name(view: &dyn View, folder: &str, mut each: impl FnMut(String)) -> Result<()> {
    let mut cursor = Some(String::new());
    while let Some(after) = cursor {
        let page = view.list(folder, &after, PAGE_SIZE).await?;
        cursor = page.keys.last().filter(|_| page.more).cloned();
        for name in page.keys {
            budget::spend(1).await;
            each(name);
        }
    }
    Ok(())
}

impl Tokens {
    /// Keeps an intent in memory instead of the storage. `value` is the encoded intent. Returns the
    /// cubbyholes of its token, which the caller must delete after the commit.
    ///
    /// Returns `None` if the intent must be stored. A marker can replace only the intent that
    /// revokes a token of this namespace together with its children.
    pub async fn keep_intent(&self, view: &dyn View, value: &[u8]) -> Result<Option<Cubbyholes>> {
        let Ok(Intent::TokenCleanup(cleanup)) = serde_json::from_slice(value) else {
            return Ok(None);
        };
        if cleanup.children != Children::Revoke || is_foreign(&cleanup.id) {
            return Ok(None);
        }

        let mut namespaces = vec![self.namespace.uuid.to_string()];
        let add =
            |name: String| namespaces.extend(name.strip_prefix(NAMESPACE_MARK).map(str::to_owned));
        for_each_name(view, &format!("{}/", children_marker(&cleanup.id)), add).await?;

        self.unstored.lock().insert(cleanup.id, cleanup.cubbyhole_id.clone());
        Ok(Some(Cubbyholes { id: cleanup.cubbyhole_id, namespaces }))
    }

    /// Deletes as much of a token's cubbyhole in this namespace as fits into one commit. Reports
    /// whether the cubbyhole is empty.
    pub async fn shrink_cubbyhole(&self, view: &dyn View, of: &Cubbyholes) -> Result<bool> {
        self.empty_cubbyhole(view, &of.id, &mut Budget::full(view)).await
    }

    /// Returns the keys of the intents for revoked tokens that still have children or leases.
    /// [`Leases::resume`](crate::Leases::resume) takes these keys even if no intent is stored.
    pub async fn unfinished_cleanups(&self, view: &dyn View) -> Result<Vec<String>> {
        let mut ids = BTreeSet::new();
        for folder in [children_marker(""), lease_marker("")] {
            let add = |name: String| {
                // `<token ID>` is a marker, and `<token ID>/` is the folder of that token's index.
                if !name.ends_with('/') && !is_foreign(&name) {
                    ids.insert(name);
                }
            };
            for_each_name(view, &folder, add).await?;
        }

        // A token that still has its record needs no cleanup.
        if !ids.is_empty() {
            for_each_name(view, &id_key(""), |id| drop(ids.take(&id))).await?;
        }

        Ok(ids.iter().map(|id| format!("{REVOKE_INTENTS}{id}")).collect())
    }

    /// Returns the cleanup that replaces a missing intent. Returns `None` for a foreign token, and
    /// for a token whose record exists or is damaged.
    pub(crate) async fn implied_cleanup(
        &self,
        view: &dyn View,
        id: &str,
    ) -> Result<Option<TokenCleanup>> {
        if is_foreign(id) || Error::unless_damaged(self.exists(view, id).await)? != Some(false) {
            return Ok(None);
        }

        // After a restart, the ID of the cubbyhole is unknown. With an empty ID, the cleanup skips
        // it.
        let cubbyhole_id = self.unstored.lock().get(id).cloned().unwrap_or_default();

        let unstored = Arc::clone(&self.unstored);
        let done = id.to_owned();
        view.on_commit(Box::new(move || drop(unstored.lock().remove(&done))));

        Ok(Some(TokenCleanup { id: id.to_owned(), cubbyhole_id, children: Children::Revoke }))
    }
}
