//! The warning about what ends with a root token.

use std::time::Instant;

use logical::{Call, PeekView, Result};

use crate::{
    TokenEntry,
    intent::Children,
    token::{IDS, children_marker, paths::TokenBackend, sample::is_exhausted},
};

const UNCHECKED: &str = "The server could not check which tokens remain without this root token.";

impl TokenBackend {
    /// Returns the warning for the revocation of a root token. It describes other tokens, so the
    /// caller must be allowed to list them. A failed search must not prevent the revocation.
    pub(super) async fn root_warning(
        &self,
        call: &Call<'_>,
        id: &str,
        entry: &TokenEntry,
        children: Children,
    ) -> Option<String> {
        if !is_root(entry) {
            return None;
        }
        if !(call.grant.is_root() || Box::pin(self.may_list_tokens(call)).await) {
            return None;
        }

        let mut sentences = Vec::new();
        // A root token with a parent is never the last one, because its parent is a root token too.
        if entry.parent.is_empty() {
            let warning = self.last_root_warning(call, id, children).await;
            sentences.extend(warning.unwrap_or_else(|_| Some(UNCHECKED.to_owned())));
        }
        if children == Children::Revoke {
            sentences.extend(self.children_warning(call, id).await);
        }

        sentences.dedup();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// Returns a warning unless the token certainly has no valid children.
    async fn children_warning(&self, call: &Call<'_>, id: &str) -> Option<String> {
        let folder = format!("{}/", children_marker(id));

        match self.tokens.sample(call.view, &folder, call.now).await {
            Ok(found) if !found.tokens.is_empty() => {
                let periodic =
                    found.tokens.iter().filter(|(_, child)| !child.period.is_zero()).count();
                Some(format!(
                    "Child tokens that end with this root token: {} ({periodic} periodic). Only \
                     \"strongroom token revoke -mode=orphan TOKEN\" keeps them.",
                    found.count()
                ))
            }
            Ok(found) if found.is_complete => None,
            _ => Some(UNCHECKED.to_owned()),
        }
    }

    async fn may_list_tokens(&self, call: &Call<'_>) -> bool {
        let Some(caller) = call.caller else { return false };
        self.policies.acl_of_caller(call.view, caller, call.now).await.is_ok_and(|acl| {
            let granted = acl.capabilities("auth/token/accessors/");
            granted.contains(&"list") && granted.contains(&"sudo")
        })
    }

    /// Returns a warning unless a root token without a TTL remains, or a policy can generate one.
    async fn last_root_warning(
        &self,
        call: &Call<'_>,
        id: &str,
        children: Children,
    ) -> Result<Option<String>> {
        let keeps_children = children == Children::Orphan;
        let found = self.tokens.sample(call.view, IDS, call.now).await?;
        let has_other = found.tokens.iter().any(|(other, entry)| {
            // A token with a parent may descend from the revoked one, so it counts only if children
            // stay.
            let remains = other != id && (keeps_children || entry.parent.is_empty());
            remains && is_root(entry) && entry.expires.is_none()
        });
        if has_other {
            return Ok(None);
        }

        let view = PeekView(call.view);
        let start = Instant::now();
        let mut is_certain = found.is_complete;

        let mut names = self.policies.list(&view).await?;
        names.retain(|name| name != "root");
        for (records, name) in names.into_iter().enumerate() {
            if is_exhausted(records, start) {
                is_certain = false;
                break;
            }
            let acl = self.policies.acl_of(&view, &[name], "", call.now).await?;
            if acl.capabilities("sys/generate-root-token/attempt").contains(&"update") {
                return Ok(None);
            }
        }

        Ok(Some(format!(
            "{} no other root token without a TTL, and no policy that allows \
             sys/generate-root-token/*. Without this root token, \"strongroom operator \
             generate-root\" needs a listener with disable_unauthed_generate_root_endpoints = \
             false, and changing that needs a restart.",
            if is_certain { "There is" } else { "A partial search has found" }
        )))
    }
}

fn is_root(entry: &TokenEntry) -> bool {
    entry.policies.iter().any(|name| name == "root")
}
