//! Finds the KV version 2 mount of a path, and warns when a `deny` rule covers only some of the
//! paths of a secret there.

use logical::{Operation, PeekView};
use policy::{Acl, Capability, Rule, kv_path};
use sdk::{Context, Result};

use super::{example, overlap};
use crate::{
    Services,
    help::type_name,
    namespaces::{self, ResolvedPath},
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

/// The grants that a denial is meant to narrow.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Purpose {
    /// The denial overlaps a grant of its own policy.
    OwnGrants,
    /// It overlaps none, so it is meant for other policies, whose grants can be anything.
    OtherPolicies,
}

/// A path or pattern in a mount that has KV version 2, as the caller is allowed to know.
pub(crate) struct VersionedPath {
    /// Path of the mount from the namespace of the request.
    pub(crate) mount: String,
    /// The part below the mount.
    pub(crate) rest: String,
}

impl VersionedPath {
    /// Splits the path of a probe. `namespace` leads from the request's namespace to the probe's.
    ///
    /// Returns `None` for other mounts, and for those whose type the caller cannot read from
    /// `sys/internal/ui/mounts` or `sys/mounts`. So no advice reveals a mount.
    pub(crate) fn of_probe(
        permissions: &Permissions,
        namespace: &str,
        probe: &Probe,
    ) -> Option<Self> {
        let mount = probe.mount.as_deref().filter(|mount| type_name(mount) == "kv-v2")?;
        let mount = format!("{namespace}{}", mount.path());

        let is_visible = permissions.acl.grants_below(&mount)
            || (namespace.is_empty() && permissions.may_read("sys/mounts"));
        is_visible.then(|| Self { mount, rest: probe.rest().to_owned() })
    }

    /// Works like [`of_probe`](Self::of_probe), for the pattern of a rule.
    pub(super) async fn of_pattern(
        sys: &Services,
        cx: &Context<'_>,
        permissions: &Permissions,
        pattern: &str,
    ) -> Result<Option<Self>> {
        let view = PeekView(cx.view);
        let ResolvedPath { mounts, rest, .. } = namespaces::resolve(sys, &view, pattern).await?;
        let namespace = pattern.strip_suffix(rest).unwrap_or_default();
        let probe = Probe::new(&mounts, Operation::Read, rest);
        Ok(Self::of_probe(permissions, namespace, &probe))
    }

    /// Returns the path with an endpoint, such as `data`, inserted after the mount.
    pub(crate) fn at(&self, endpoint: &str) -> String {
        format!("{}{endpoint}/{}", self.mount, self.rest)
    }
}

/// Returns a pattern outside `data/` through which `acl` allows changes to the given secrets.
pub(crate) fn writable(acl: &Acl, mount: &str, secrets: &str) -> Option<String> {
    for (prefix, capabilities) in WRITES {
        let pattern = format!("{mount}{prefix}{secrets}");
        let granted = acl.capabilities(&example(&pattern));
        if capabilities.iter().any(|it| granted.contains(it)) {
            return Some(pattern);
        }
    }
    None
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
    let pattern = denial.path.as_str();
    let permissions = Permissions::of_caller(sys, cx).await?;
    let Some(path) = VersionedPath::of_pattern(sys, cx, &permissions, pattern).await? else {
        return Ok(None);
    };

    let narrows_own_grant = grants.iter().any(|it| overlap(&it.path, pattern).is_some());
    let purpose = if narrows_own_grant { Purpose::OwnGrants } else { Purpose::OtherPolicies };
    let Some(gap) = gap(acl, &path.mount, &path.rest, purpose) else { return Ok(None) };

    let line = denial.line;
    Ok(Some(format!(
        "Line {line} denies {pattern:?}, but {gap}. To protect secrets in KV version 2, deny them \
         under each of {PREFIXES}."
    )))
}

/// Describes what a denial of `rest` in a mount leaves open.
fn gap(acl: &Acl, mount: &str, rest: &str, purpose: Purpose) -> Option<String> {
    let secrets = match rest.strip_prefix("data/") {
        Some(secrets) => secrets,
        None if rest == "data*" => "*",
        None if misses_all_secrets(acl, mount, rest) => {
            return Some("that path matches no secret".to_owned());
        }
        None => return None,
    };

    if let Some(open) = writable(acl, mount, secrets) {
        return Some(format!("the policy still allows changes through {open:?}"));
    }
    if purpose == Purpose::OwnGrants {
        return None;
    }

    // The capabilities are also "deny" where no rule matches, which leaves the path to other policies.
    let mut patterns = WRITES.iter().map(|(prefix, _)| format!("{mount}{prefix}{secrets}"));
    let open =
        patterns.find(|it| !denies(acl, it) && acl.capabilities(&example(it)) == ["deny"])?;
    Some(format!("another policy can still allow changes through {open:?}"))
}

/// Reports whether a denial of `rest` matches no endpoint, and no rule denies `rest` below `data/`.
fn misses_all_secrets(acl: &Acl, mount: &str, rest: &str) -> bool {
    kv_path::pattern_lacks_endpoint(rest) && !denies(acl, &format!("{mount}data/{rest}"))
}

fn denies(acl: &Acl, pattern: &str) -> bool {
    acl.denies(&example(pattern), Capability::Read)
}
