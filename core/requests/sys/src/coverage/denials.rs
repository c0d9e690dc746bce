//! Warns when a new policy allows a path that one of its `deny` rules seems to cover.

use std::time::Instant;

use logical::{PeekView, budget};
use policy::{Acl, Rule};
use sdk::{Context, Result};

use super::{TIME_MAX, compile, example, overlap};
use crate::{
    NamespaceRecord, Services, namespaces::root_only::check_path_in_namespace,
    permissions::Permissions,
};

/// Maximum number of rules about which one response warns. The warnings must fit into a header.
const WARNINGS_MAX: usize = 3;
/// Maximum number of descendant namespaces that are checked.
const NAMESPACES_MAX: usize = 32;
/// Length of the longest pattern that is checked. Each pair of rules copies its patterns.
const PATTERN_BYTES_MAX: usize = 512;
/// Maximum number of example paths for one denial. Each is compared with all exceptions.
const EXAMPLES_MAX: usize = 128;
/// The paths that each namespace has.
const BUILT_IN: [&str; 3] = ["sys/", "auth/", "identity/"];

/// Returns the warnings for a policy that the request has just written.
pub(crate) async fn warnings(sys: &Services, cx: &Context<'_>, name: &str) -> Result<Vec<String>> {
    let (start, mut warnings) = (Instant::now(), Vec::new());
    let record = sys.policies.get(cx.view, name, cx.now).await?;
    let compiled = record.filter(|it| it.text.contains("deny")).and_then(|it| compile(&it, cx.now));
    let Some((policy, acl)) = compiled else { return Ok(warnings) };
    let rules = || policy.rules.iter().filter(|it| it.path.len() <= PATTERN_BYTES_MAX);
    let grants: Vec<_> = rules().filter(|it| it.capabilities.allows_any()).collect();
    let denials: Vec<_> = rules().filter(|it| it.capabilities.denies()).collect();
    let reaches_down =
        grants.iter().any(|it| is_unanchored(it)) && denials.iter().any(|it| is_built_in(it));
    let namespaces = if reaches_down { descendants(sys, cx).await? } else { Vec::new() };
    for denial in denials {
        if warnings.len() == WARNINGS_MAX || start.elapsed() > TIME_MAX {
            break;
        }
        budget::spend(grants.len()).await;
        warnings.extend(outranked(&acl, denial, &grants).or_else(|| {
            namespaces.iter().find_map(|namespace| missed(&acl, denial, &grants, namespace))
        }));
    }
    Ok(warnings)
}

fn is_unanchored(rule: &Rule) -> bool {
    rule.path.starts_with(['*', '+'])
}

fn is_built_in(rule: &Rule) -> bool {
    BUILT_IN.iter().any(|start| rule.path.starts_with(start))
}

fn allows(acl: &Acl, path: &str) -> bool {
    acl.capabilities(path) != ["deny"]
}

/// Returns a warning if a grant wins against a denial. A grant that lies wholly within the denied
/// pattern is an intended exception.
fn outranked(acl: &Acl, denial: &Rule, grants: &[&Rule]) -> Option<String> {
    let (exceptions, others): (Vec<_>, Vec<_>) = grants
        .iter()
        .filter_map(|grant| Some((&grant.path, overlap(&denial.path, &grant.path)?)))
        .partition(|(granted, common)| granted.as_str() == common.as_str());
    let path =
        others.iter().take(EXAMPLES_MAX).map(|(_, common)| example(common)).find(|path| {
            allows(acl, path)
                && exceptions.iter().all(|(granted, _)| overlap(granted, path).is_none())
        })?;
    Some(format!(
        "Line {} denies {:?}, but the policy allows {path:?}, because another pattern has \
         priority. Deny that path without \"+\", or narrow the grant. \"strongroom policy explain \
         -who {path}\" shows the rule.",
        denial.line, denial.path
    ))
}

/// Returns a warning if a denied path is allowed in a namespace by rules that do not name it.
fn missed(acl: &Acl, denial: &Rule, grants: &[&Rule], namespace: &str) -> Option<String> {
    let own = example(&denial.path);
    let path = format!("{namespace}{own}");
    let escapes = is_built_in(denial)
        && check_path_in_namespace(&own).is_ok()
        && allows(acl, &path)
        && grants.iter().all(|it| is_unanchored(it) || overlap(&it.path, &path).is_none());
    let (line, pattern) = (denial.line, &denial.path);
    escapes.then(|| {
        format!(
            "Line {line} denies {pattern:?}, but the policy allows {path:?} in a lower namespace. \
             Add a deny for each namespace, such as \"{namespace}{pattern}\"."
        )
    })
}

/// Returns the relative paths of the first descendant namespaces that the caller may list.
async fn descendants(sys: &Services, cx: &Context<'_>) -> Result<Vec<String>> {
    let permissions = Permissions::of_caller(sys, cx).await?;
    let root = cx.view.in_namespace("")?;
    let root = PeekView(&*root);
    let mut parents = vec![(String::new(), sys.namespace.uuid.to_string())];
    let mut found = Vec::new();
    while found.len() < NAMESPACES_MAX
        && let Some((path, uuid)) = parents.pop()
    {
        let Ok(shows) = permissions.require_list(&format!("{path}sys/namespaces/")) else {
            continue;
        };
        for name in NamespaceRecord::child_names(&root, &uuid, NAMESPACES_MAX - found.len()).await?
        {
            let child = NamespaceRecord::child(&root, &uuid, &name).await?;
            if let Some(child) = child.filter(|_| shows(&format!("{name}/"))) {
                let path = format!("{path}{name}/");
                parents.push((path.clone(), child.uuid.clone()));
                found.push(path);
            }
        }
    }
    Ok(found)
}
