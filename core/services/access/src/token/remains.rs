//! Cleanup after a token that was revoked on a full storage, which could not store the intent.
//!
//! The [`marker`] of a token without a record then stands for the intent.

use logical::{Error, PeekView, Result, View};

use crate::{
    REVOKE_INTENTS, Tokens,
    intent::{Children, Intent, TokenCleanup},
    lease::records::lease_marker,
    marker,
    token::{children_marker, foreign::is_foreign},
};

/// Number of names in each listing. The file storage reads a whole folder for each page.
const PAGE_SIZE: usize = 100_000;

/// Reports whether a revocation is safe without the intent that has this value.
pub fn is_optional_intent(value: &[u8]) -> bool {
    matches!(
        serde_json::from_slice(value),
        Ok(Intent::TokenCleanup(it)) if it.children == Children::Revoke && !is_foreign(&it.id)
    )
}

/// Reports whether a token has had children or leases that no cleanup has released yet.
pub(super) async fn has_dependents(view: &dyn View, id: &str) -> Result<bool> {
    Ok(marker::exists(view, &children_marker(id)).await?
        || marker::exists(view, &lease_marker(id)).await?)
}

impl Tokens {
    /// Returns the keys of the intents for revoked tokens that still have children or leases.
    /// [`Leases::resume`](crate::Leases::resume) takes these keys even if no intent is stored.
    pub async fn unfinished_cleanups(&self, view: &dyn View) -> Result<Vec<String>> {
        let (view, mut keys) = (&PeekView(view), Vec::new());
        for folder in [children_marker(""), lease_marker("")] {
            let mut cursor = Some(String::new());
            while let Some(after) = cursor {
                let mut page = view.list(&folder, &after, PAGE_SIZE).await?;
                for id in page.keys.iter().filter(|name| !name.ends_with('/')) {
                    if self.implied_cleanup(view, id).await?.is_some() {
                        keys.push(format!("{REVOKE_INTENTS}{id}"));
                    }
                }
                cursor = page.keys.pop().filter(|_| page.more);
            }
        }
        Ok(keys)
    }

    /// Returns the cleanup for a token of this namespace that has no record.
    pub(crate) async fn implied_cleanup(
        &self,
        view: &dyn View,
        id: &str,
    ) -> Result<Option<TokenCleanup>> {
        if is_foreign(id) || Error::unless_damaged(self.exists(view, id).await)? != Some(false) {
            return Ok(None);
        }
        let (id, cubbyhole_id) = (id.to_owned(), String::new());
        Ok(Some(TokenCleanup { id, cubbyhole_id, children: Children::Revoke }))
    }
}
