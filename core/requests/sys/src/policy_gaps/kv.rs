//! Warns when a `deny` rule covers only some of the paths of a secret in KV version 2.

use logical::{Operation, PeekView};
use policy::{Acl, Capability, Rule};
use sdk::{Context, Result};

use super::{example, overlap};
use crate::{
    Services,
    explain::hints::KV_ENDPOINTS,
    help::type_name,
    namespaces,
    permissions::{Permissions, Probe},
};

/// The prefixes that a complete denial covers, for messages.
pub(crate) const PREFIXES: &str =
    "data/, metadata/, delete/, undelete/, destroy/, subkeys/ and detailed-metadata/";

/// The prefixes besides `data/` that change a secret, each with the capabilities that do so.
const WRITES: [(&str, &[&str]); 4] = [
    ("metadata/", &["delete", "patch", "update"]),
    ("destroy/", &["update"]),
    ("delete/", &["update"]),
    ("undelete/", &["update"]),
];

/// Returns a pattern outside `data/` through which `acl` allows changes to the given secrets.
pub(crate) fn writable(acl: &Acl, mount: &str, secrets: &str) -> Option<String> {
    WRITES.iter().find_map(|(prefix, needed)| {
        let pattern = format!("{mount}{prefix}{secrets}");
        let granted = acl.capabilities(&example(&pattern));
        needed.iter().any(|it| granted.contains(it)).then_some(pattern)
    })
}

/// Returns the warning for an incomplete denial, if the caller may know the type of its mount.
/// `acl` and `grants` belong to the policy that contains the denial.
pub(super) async fn warning(
    sys: &Services,
    cx: &Context<'_>,
    acl: &Acl,
    grants: &[&Rule],
    denial: &Rule,
) -> Result<Option<String>> {
    let (line, pattern, view) = (denial.line, denial.path.as_str(), PeekView(cx.view));
    let (_, mounts, path) = namespaces::resolve(sys, &view, pattern).await?;
    let probe = Probe::new(&mounts, Operation::Read, path);
    if probe.mount.as_deref().is_none_or(|mount| type_name(mount) != "kv-v2") {
        return Ok(None);
    }
    let mount = pattern.strip_suffix(probe.rest()).unwrap_or_default();
    let is_for_others = grants.iter().all(|it| overlap(&it.path, pattern).is_none());
    let Some(gap) = gap(acl, mount, probe.rest(), is_for_others) else { return Ok(None) };
    let namespace = pattern.strip_suffix(path).unwrap_or_default();
    let permissions = Permissions::of_caller(sys, cx).await?;
    let is_visible = permissions.acl.grants_below(mount)
        || (namespace.is_empty() && permissions.may_read("sys/mounts"));
    Ok(is_visible.then(|| {
        format!(
            "Line {line} denies {pattern:?}, but {gap}. To protect secrets in KV version 2, deny \
             them under each of {PREFIXES}."
        )
    }))
}

/// Describes what a denial of `rest` in a mount leaves open. A denial that narrows no grant of its
/// own policy `is_for_others`, whose grants can be anything.
fn gap(acl: &Acl, mount: &str, rest: &str, is_for_others: bool) -> Option<String> {
    let denies = |pattern: &str| acl.denies(&example(pattern), Capability::Read);
    let Some(secrets) = rest.strip_prefix("data/").or((rest == "data*").then_some("*")) else {
        let first = rest.split('/').next().filter(|first| !first.is_empty())?;
        let is_effective = KV_ENDPOINTS.iter().any(|it| overlap(first, it).is_some())
            || denies(&format!("{mount}data/{rest}"));
        return (!is_effective).then(|| "that path matches no secret".to_owned());
    };
    if let Some(open) = writable(acl, mount, secrets) {
        return Some(format!("the policy still allows changes through {open:?}"));
    }
    let mut patterns = WRITES.iter().map(|(prefix, _)| format!("{mount}{prefix}{secrets}"));
    let open = patterns
        .find(|it| is_for_others && !denies(it) && acl.capabilities(&example(it)) == ["deny"])?;
    Some(format!("another policy can still allow changes through {open:?}"))
}
