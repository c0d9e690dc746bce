//! Revocation of tokens with their leases, cubbyholes and children.
//!
//! The token and all its descendants are invalid from the commit on, see
//! [`ancestry`](crate::token::ancestry). A background worker deletes the records of children and
//! leases later. It continues from an intent in the store.
//!
//! Constant changes of a token cannot delay its revocation. The commit does not check entries that
//! renewals, uses, new children or new leases change.
//!
//! Commits do not check listings. Each new child or lease of a token therefore also writes a marker
//! entry, which the revocation of the token reads. So a revocation cannot miss a child or a lease
//! that is created at the same time.

use jiff::Timestamp;
use logical::{PeekView, Result, View, Walk};

use crate::{
    TokenEntry, Tokens,
    intent::{Budget, Children, Intent, TokenCleanup},
    lease::records::lease_marker,
    token::{child_key, children_marker, id_key},
};

/// Number of storage writes needed to revoke one token.
const TOKEN_WRITES: usize = 5;

impl Tokens {
    /// Revokes a token and its descendants. Reports whether the token existed.
    pub async fn revoke(&self, view: &dyn View, id: &str, now: Timestamp) -> Result<bool> {
        self.revoke_within(view, id, now, &mut Budget::full()).await
    }

    /// Revokes a token. Its children become orphan tokens. Reports whether the token existed.
    pub async fn revoke_orphan(&self, view: &dyn View, id: &str, now: Timestamp) -> Result<bool> {
        self.start(view, (id, Children::Orphan), now, &mut Budget::full()).await
    }

    /// Revokes a token and its descendants, within the budget of the transaction.
    pub(crate) async fn revoke_within(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<bool> {
        self.start(view, (id, Children::Revoke), now, budget).await
    }

    /// Deletes the remaining records of a revoked token. If the write budget runs out, stores an
    /// intent to continue later.
    pub(crate) async fn finish(
        &self,
        view: &dyn View,
        first: TokenCleanup,
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<()> {
        let mut work = vec![first];
        while let Some(cleanup) = work.pop() {
            let leases = self.leases().release(view, &cleanup.id, now, budget).await?;
            let children = match cleanup.children {
                Children::Revoke => self.end_children(view, &cleanup.id, budget, &mut work).await?,
                Children::Orphan => self.free_children(view, &cleanup.id, budget).await?,
            };
            let cubbyhole = self.empty_cubbyhole(view, &cleanup.cubbyhole_id, budget).await?;
            if !(leases && children && cubbyhole) {
                Intent::TokenCleanup(cleanup).put(view)?;
            }
        }
        Ok(())
    }

    async fn start(
        &self,
        view: &dyn View,
        (id, children): (&str, Children),
        now: Timestamp,
        budget: &mut Budget,
    ) -> Result<bool> {
        let entry = match children {
            Children::Revoke => self.stored(&PeekView(view), id).await?,
            // The commit checks this read: after a concurrent revocation the children must not stay
            // valid.
            Children::Orphan => self.stored(view, id).await?,
        };
        let Some(entry) = entry else { return Ok(false) };
        budget.spend(TOKEN_WRITES);
        let cleanup = self.remove(view, id, &entry, children)?;
        let has_children = is_marked(view, &children_marker(id)).await?;
        if has_children && children == Children::Revoke {
            self.forget_descendants(view);
        }
        match has_children || is_marked(view, &lease_marker(id)).await? {
            true => Intent::TokenCleanup(cleanup).put(view)?,
            false => self.finish(view, cleanup, now, budget).await?,
        }
        Ok(true)
    }

    /// Deletes the records of one token, and returns what the caller must still delete.
    fn remove(
        &self,
        view: &dyn View,
        id: &str,
        entry: &TokenEntry,
        children: Children,
    ) -> Result<TokenCleanup> {
        view.delete(&id_key(id))?;
        view.delete(&self.accessor_key(&entry.accessor))?;
        if !entry.parent.is_empty() {
            view.delete(&child_key(&entry.parent, id))?;
        }
        if let Some((lease_id, lease)) = entry.lease(id) {
            self.leases().remove(view, &lease_id, &lease)?;
        }
        self.forget(view, id);
        Ok(TokenCleanup { id: id.to_owned(), cubbyhole_id: entry.cubbyhole_id.clone(), children })
    }

    /// Deletes the children of a token, and adds their remaining records to `work`. Reports whether
    /// all children are deleted.
    async fn end_children(
        &self,
        view: &dyn View,
        parent: &str,
        budget: &mut Budget,
        work: &mut Vec<TokenCleanup>,
    ) -> Result<bool> {
        let Some((names, more)) = self.children(view, parent, budget).await? else {
            return Ok(true);
        };
        for child in &names {
            view.delete(&child_key(parent, child))?;
            if let Some(entry) = self.stored(view, child).await? {
                work.push(self.remove(view, child, &entry, Children::Revoke)?);
            }
        }
        self.settle(view, parent, more)
    }

    /// Turns the children of a token into orphan tokens. Reports whether this is complete.
    async fn free_children(
        &self,
        view: &dyn View,
        parent: &str,
        budget: &mut Budget,
    ) -> Result<bool> {
        let Some((names, more)) = self.children(view, parent, budget).await? else {
            return Ok(true);
        };
        for child in &names {
            view.delete(&child_key(parent, child))?;
            if let Some(entry) = self.stored(view, child).await? {
                self.replace(view, child, &TokenEntry { parent: String::new(), ..entry })?;
            }
        }
        self.settle(view, parent, more)
    }

    /// Returns the IDs of as many child tokens as the write budget allows, and whether there are
    /// more. Returns `None` if the parent never had children.
    async fn children(
        &self,
        view: &dyn View,
        parent: &str,
        budget: &mut Budget,
    ) -> Result<Option<(Vec<String>, bool)>> {
        let marker = children_marker(parent);
        if view.get(&marker).await?.is_none() {
            return Ok(None);
        }
        let limit = budget.operations_left(TOKEN_WRITES);
        if limit == 0 {
            return Ok(Some((Vec::new(), true)));
        }
        let page = view.list(&format!("{marker}/"), "", limit).await?;
        budget.spend(page.keys.len() * TOKEN_WRITES);
        Ok(Some((page.keys, page.more)))
    }

    fn settle(&self, view: &dyn View, parent: &str, more: bool) -> Result<bool> {
        if !more {
            view.delete(&children_marker(parent))?;
        }
        Ok(!more)
    }

    /// Deletes the data of a cubbyhole. Reports whether it is empty.
    async fn empty_cubbyhole(
        &self,
        view: &dyn View,
        cubbyhole_id: &str,
        budget: &mut Budget,
    ) -> Result<bool> {
        if cubbyhole_id.is_empty() {
            return Ok(true);
        }
        let prefix = format!("{}{cubbyhole_id}/", self.mounts.cubbyhole());
        let limit = budget.operations_left(1);
        let mut walk = Walk::new(view, prefix.as_str());
        let mut keys = walk.take(limit + 1).await?;
        let more = keys.len() > limit;
        keys.truncate(limit);
        budget.spend(keys.len());
        keys.iter().try_for_each(|key| view.delete(&format!("{prefix}{key}")))?;
        Ok(!more)
    }
}

/// Reports whether a token has had children or leases, as shown by its marker entry. The commit
/// checks only that a missing marker is still missing.
async fn is_marked(view: &dyn View, marker: &str) -> Result<bool> {
    Ok(view.peek(marker).await?.is_some() || view.get(marker).await?.is_some())
}
