//! Warns when a rule grants access to a secret of KV version 2 by a path that no request has.

use std::time::Instant;

use logical::budget;
use policy::{Capability, Rule, kv_path};
use sdk::{Context, Result};

use super::{PATTERN_BYTES_MAX, TIME_MAX, kv::VersionedPath};
use crate::{Services, permissions::Permissions};

/// Maximum number of rules about which one response warns. The warnings must fit into a header.
const WARNINGS_MAX: usize = 3;
/// Maximum number of rules that are checked. Each may need the lookup of a namespace.
const RULES_MAX: usize = 1000;

/// Returns the warnings for the rules of a policy that the request has just written.
pub(crate) async fn warnings(sys: &Services, cx: &Context<'_>, rules: &[Rule]) -> Vec<String> {
    // Such a rule opens nothing, so a failed check needs no warning of its own.
    check(sys, cx, rules).await.unwrap_or_default()
}

async fn check(sys: &Services, cx: &Context<'_>, rules: &[Rule]) -> Result<Vec<String>> {
    let start = Instant::now();
    let permissions = Permissions::of_caller(sys, cx).await?;
    let grants = rules.iter().filter(|rule| is_checked(rule));

    let mut warnings = Vec::new();
    for grant in grants.take(RULES_MAX) {
        if warnings.len() == WARNINGS_MAX || start.elapsed() > TIME_MAX {
            break;
        }
        budget::spend(1).await;

        if let Some(path) = VersionedPath::of_pattern(sys, cx, &permissions, &grant.path).await?
            && kv_path::pattern_lacks_endpoint(&path.rest)
        {
            warnings.push(describe(grant, &path));
        }
    }
    Ok(warnings)
}

fn is_checked(rule: &Rule) -> bool {
    rule.capabilities.allows_any() && rule.path.len() <= PATTERN_BYTES_MAX
}

fn describe(grant: &Rule, path: &VersionedPath) -> String {
    let is_listing = |capability| matches!(capability, Capability::List | Capability::Scan);
    let data = path.at("data");
    let metadata = path.at("metadata");

    let remedy = if grant.capabilities.iter().all(is_listing) {
        format!("{metadata:?}")
    } else if grant.capabilities.iter().any(is_listing) {
        format!("{data:?}, and {metadata:?} for listing")
    } else {
        format!("{data:?}")
    };

    let line = grant.line;
    let pattern = &grant.path;
    format!(
        "Line {line} grants {pattern:?}, but that path matches no secret. In KV version 2, write \
         {remedy}."
    )
}
