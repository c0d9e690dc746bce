//! The API paths that a move or an upgrade renames.

use std::sync::Arc;

use logical::{Data, Operation, Spellings};
use mount::{Mount, MountClass, MountTable};
use policy::{
    AccessRequest, Capability, PathAuth, Verbatim,
    kv_path::{self, ApiPath},
};

use crate::{help::type_name, permissions::Probe, policy_gaps::mount_change::Change};

/// The endpoints that take the path of a mount, followed by any path within it.
const WITH_PATH_IN_MOUNT: [&str; 10] = [
    "sys/internal/ui/mounts/",
    "sys/leases/lookup/",
    "sys/leases/renew/",
    "sys/leases/revoke/",
    "sys/leases/revoke-force/",
    "sys/leases/revoke-prefix/",
    "sys/renew/",
    "sys/revoke/",
    "sys/revoke-force/",
    "sys/revoke-prefix/",
];

/// A path that a change renames. If it ends in a slash, the area includes all paths below it.
pub(super) struct Area {
    /// The path before and after the change, as the policies name it.
    pub(super) old: String,
    pub(super) new: String,
    /// The path from the namespace of the policies to the namespace of the mount.
    pub(super) prefix: String,
    /// The pairs of endpoints, such as `data/`, that can follow the old and the new path.
    pub(super) endpoints: Vec<(String, String)>,
    kind: AreaKind,
}

enum AreaKind {
    /// A path that is routed like any request, such as `sys/mounts/secret`.
    Routed(Arc<MountTable>),
    /// The paths in a mount that moves.
    Moved { mount: Arc<Mount>, is_versioned: bool },
    /// The paths in a KV mount that gets version 2.
    Upgraded,
}

/// A request before a change, and the request that does the same afterwards.
pub(super) struct Renamed {
    pub(super) capability: Capability,
    pub(super) old: Target,
    pub(super) new: Target,
}

/// The path of a request in the namespace of the mount.
pub(super) struct Target {
    path: String,
    pub(super) spellings: Spellings,
}

impl Area {
    /// Returns the areas of a change. `prefix` leads from the policies' namespace to the mount's.
    pub(super) fn all(
        change: Change<'_>,
        mount: &Arc<Mount>,
        mounts: &Arc<MountTable>,
        prefix: &str,
    ) -> Vec<Self> {
        let area = |old: &str, new: &str, kind: AreaKind| Self {
            old: format!("{prefix}{old}"),
            new: format!("{prefix}{new}"),
            prefix: prefix.to_owned(),
            endpoints: kind.endpoints(),
            kind,
        };
        let from = change.from;
        let Some(to) = change.to else { return vec![area(from, from, AreaKind::Upgraded)] };

        let is_versioned = type_name(mount) == "kv-v2";
        let mut areas =
            vec![area(from, to, AreaKind::Moved { mount: Arc::clone(mount), is_versioned })];

        // Each pair is the text before and after the mount's path, which has no final slash here.
        let mut around = vec![("sys/mounts/", ""), ("sys/mounts/", "/tune")];
        if !is_versioned {
            // A rule for `kv` also decides on listing `kv/`.
            around.push(("", ""));
        }
        if mount.class == MountClass::Auth {
            around.extend([("sys/", ""), ("sys/", "/tune")]);
        }
        around.extend(WITH_PATH_IN_MOUNT.iter().flat_map(|start| [(*start, ""), (*start, "/")]));

        for (start, end) in around {
            let [old, new] =
                [from, to].map(|it| format!("{start}{}{end}", it.trim_end_matches('/')));
            areas.push(area(&old, &new, AreaKind::Routed(Arc::clone(mounts))));
        }
        areas
    }

    pub(super) fn is_folder(&self) -> bool {
        self.old.ends_with('/')
    }

    /// Reports whether a pattern may match an old or a new path. Only `false` is certain.
    pub(super) fn may_match(&self, pattern: &str) -> bool {
        let literal = pattern.split(['*', '+', '{']).next().unwrap_or_default();
        [&self.old, &self.new].iter().any(|it| it.starts_with(literal) || literal.starts_with(*it))
    }

    /// Returns the requests to a name that follows the [`endpoints`](Self::endpoints).
    /// `operations` are those that the name can have.
    pub(super) fn requests(&self, name: &str, operations: &[Operation]) -> Vec<Renamed> {
        let mut requests = Vec::new();

        for (old_endpoint, new_endpoint) in &self.endpoints {
            for &operation in operations {
                let [old, new] = [(&self.old, old_endpoint), (&self.new, new_endpoint)].map(
                    |(start, endpoint)| {
                        let start = start.strip_prefix(&self.prefix).unwrap_or_default();
                        let path = format!("{start}{endpoint}{name}");
                        let slash = if operation.lists() { "/" } else { "" };
                        format!("{}{slash}", path.trim_end_matches('/'))
                    },
                );
                requests.extend(self.request(old, new, operation));
            }
        }
        requests
    }

    /// Returns `None` if the mount has no such request.
    fn request(&self, old: String, new: String, operation: Operation) -> Option<Renamed> {
        let no_parameters = Data::new();
        let mount_path = self.new.strip_prefix(&self.prefix)?;

        let (old_spellings, new_spellings) = match &self.kind {
            AreaKind::Routed(mounts) => {
                let of = |path: &str| Probe::new(mounts, operation, path).spellings(&no_parameters);
                (of(&old), of(&new))
            }
            AreaKind::Moved { mount, is_versioned } => {
                let rest = new.strip_prefix(mount_path)?;
                if *is_versioned && !is_kv_request(rest, operation) {
                    return None;
                }
                let endpoint = mount.backend.endpoint(rest, operation);
                let at =
                    |path: &str| mount.spellings_at(path, rest, &endpoint, Some(&no_parameters));
                (at(mount.path()), at(mount_path))
            }
            AreaKind::Upgraded => {
                let rest = new.strip_prefix(mount_path)?;
                if old == new || !is_kv_request(rest, operation) {
                    return None;
                }
                let of_version_1 = Spellings { keeps_final_slash: true, ..Spellings::default() };
                (of_version_1, kv_path::spellings(mount_path))
            }
        };

        Some(Renamed {
            capability: Capability::parse(operation.name())?,
            old: Target { path: old, spellings: old_spellings },
            new: Target { path: new, spellings: new_spellings },
        })
    }

    /// Returns a pattern with the new path of a move in place of the old one, or the reverse.
    pub(super) fn copy(&self, pattern: &str) -> Option<String> {
        if !self.is_folder() || matches!(self.kind, AreaKind::Upgraded) {
            return None;
        }
        let swap = |from: &str, to: &str| Some(format!("{to}{}", pattern.strip_prefix(from)?));
        swap(&self.old, &self.new).or_else(|| swap(&self.new, &self.old))
    }

    /// Returns the pattern that has the same meaning after the change, if it is evident.
    pub(super) fn new_pattern(&self, pattern: &str) -> Option<String> {
        let rest = pattern.strip_prefix(&self.old)?;
        let endpoint = if matches!(self.kind, AreaKind::Upgraded) { "+/" } else { "" };
        Some(format!("{}{endpoint}{rest}", self.new))
    }
}

impl AreaKind {
    fn endpoints(&self) -> Vec<(String, String)> {
        let of_kv = kv_path::ENDPOINTS.map(|endpoint| format!("{endpoint}/"));

        let mut pairs = vec![(String::new(), String::new())];
        match self {
            Self::Moved { is_versioned: true, .. } => {
                pairs.extend(of_kv.map(|it| (it.clone(), it)))
            }
            Self::Upgraded => pairs.extend(of_kv.map(|it| (String::new(), it))),
            Self::Moved { .. } | Self::Routed(_) => {}
        }
        pairs
    }
}

impl Target {
    /// Returns a request that needs no grant, so that only a `deny` can refuse it.
    pub(super) fn request<'a>(
        &'a self,
        capability: Capability,
        no_parameters: &'a Data,
    ) -> AccessRequest<'a> {
        AccessRequest {
            path: &self.path,
            capability,
            auth: PathAuth::AnyToken,
            parameters: no_parameters,
            endpoint: &Verbatim,
            wrap_ttl: None,
        }
    }
}

/// Reports whether a path in a mount of KV version 2 has an endpoint for the operation.
fn is_kv_request(rest: &str, operation: Operation) -> bool {
    match ApiPath::parse(rest) {
        Some(path) => match path.endpoint {
            "metadata" => true,
            "detailed-metadata" => operation.lists(),
            _ => !operation.lists(),
        },
        None => rest == "config" && !operation.lists(),
    }
}
