//! Converts the identity mount of a namespace: entities, groups, login MFA, and OpenID Connect.

use std::collections::BTreeSet;

use crate::{Result, part::Part};

mod buckets;
mod entities;
mod groups;
mod messages;
pub(crate) mod mfa;
mod oidc;
mod signing_key;

/// Converts all entries of the mount. `accessors` are those of the auth methods that move.
pub(crate) async fn convert(part: &Part<'_>, accessors: &BTreeSet<String>) -> Result {
    // This entry records that some names differ only in case. The report lists each such name.
    part.covered(&["casesensitivity"]);

    entities::convert(part, accessors).await?;
    groups::convert(part, accessors).await?;
    oidc::convert(part).await
}
