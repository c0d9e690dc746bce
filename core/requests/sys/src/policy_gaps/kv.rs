//! Finds the KV version 2 mount of a path, for advice on the spelling of that path.

use logical::{Operation, PeekView};
use sdk::{Context, Result};

use crate::{
    Services,
    help::type_name,
    namespaces::{self, ResolvedPath},
    permissions::{Permissions, Probe},
};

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
