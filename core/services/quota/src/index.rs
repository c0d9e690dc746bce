//! Finds the most specific quota for a request.

use std::{collections::HashMap, sync::Arc};

use crate::{Record, Scope, leases::Counter, record::matches};

/// A quota in memory.
pub struct Quota {
    /// Name of the quota.
    pub name: String,
    /// Stored form of the quota.
    pub record: Record,
    /// Number that changes with each write of the quota. The request counts are kept under this
    /// number, so a write resets them.
    pub(crate) serial: u64,
    /// The leases of a lease-count quota.
    pub(crate) counter: Arc<Counter>,
}

/// The target of a request, or the origin of a lease.
#[derive(Clone, Copy, Debug, Default)]
pub struct Place<'a> {
    /// IDs of the namespace and of its ancestors, the root last.
    pub namespaces: &'a [Arc<str>],
    /// Accessor of the mount; empty if no mount handles the path.
    pub mount: &'a str,
    /// Path below the mount.
    pub path: &'a str,
    /// Whether the endpoint ignores case, so that another spelling must not evade a quota.
    pub ignores_case: bool,
    /// Other paths within the mount that reach the same object. Their quotas apply too.
    pub twins: &'a [logical::Twin],
    /// Role of a login, or empty.
    pub role: &'a str,
}

/// The quotas of one kind, by the ID of their namespace and the accessor of their mount.
#[derive(Default)]
pub(crate) struct Index(HashMap<String, HashMap<String, Vec<Arc<Quota>>>>);

impl Index {
    pub(crate) fn new<'q>(quotas: impl Iterator<Item = &'q Arc<Quota>>) -> Self {
        let mut index = Self::default();
        for quota in quotas {
            let Scope { namespace_id, mount, .. } = &quota.record.scope;
            let mounts = index.0.entry(namespace_id.clone()).or_default();
            mounts.entry(mount.clone()).or_default().push(Arc::clone(quota));
        }

        // A role comes first, then an exact path, the longest prefix, and last the whole mount.
        for quotas in index.0.values_mut().flat_map(HashMap::values_mut) {
            quotas.sort_by_key(|quota| {
                let Scope { role, suffix, .. } = &quota.record.scope;
                let is_exact = !suffix.is_empty() && !suffix.ends_with('*');
                (role.is_empty(), !is_exact, usize::MAX - suffix.len())
            });
        }
        index
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the most specific quota for a place: one of its mount, or else that of its
    /// namespace, or else an inheritable one of the nearest ancestor.
    pub(crate) fn find(&self, place: &Place<'_>) -> Option<&Arc<Quota>> {
        let (own, ancestors) = place.namespaces.split_first()?;
        let mut inherited = ancestors.iter().flat_map(|id| self.quotas_at(id, ""));
        most_specific(self.quotas_at(own, place.mount), place)
            .or_else(|| self.quotas_at(own, "").first())
            .or_else(|| inherited.find(|quota| quota.record.inheritable))
    }

    /// Reports whether the mount of a place has a quota for a role. Such quotas are sorted first.
    pub(crate) fn has_roles(&self, place: &Place<'_>) -> bool {
        let first = place.namespaces.first().and_then(|id| self.quotas_at(id, place.mount).first());
        first.is_some_and(|quota| !quota.record.scope.role.is_empty())
    }

    /// Returns all quotas of these namespaces.
    pub(crate) fn within(&self, namespaces: &[Arc<str>]) -> impl Iterator<Item = &Arc<Quota>> {
        namespaces.iter().filter_map(|id| self.0.get(&**id)).flat_map(HashMap::values).flatten()
    }

    /// Returns the sorted quotas of a mount. The empty `mount` stands for the whole namespace.
    fn quotas_at(&self, namespace_id: &str, mount: &str) -> &[Arc<Quota>] {
        self.0.get(namespace_id).and_then(|mounts| mounts.get(mount)).map_or(&[], Vec::as_slice)
    }
}

/// Returns the first of a mount's sorted quotas that covers the requested path or one of its twins.
///
/// Some twins permit exceptions (`explicit_segment`). Then the first quota of the requested path
/// wins, if it covers none of the twins. So `creds/*` and `sts/*` can have different limits.
fn most_specific<'q>(quotas: &'q [Arc<Quota>], place: &Place<'_>) -> Option<&'q Arc<Quota>> {
    let first = quotas.iter().find(|quota| applies(&quota.record.scope, place))?;
    if place.twins.iter().all(|twin| twin.explicit_segment.is_none()) {
        return Some(first);
    }

    let covers = |scope: &Scope, path: &str| applies(scope, &Place { path, twins: &[], ..*place });
    match quotas.iter().find(|quota| covers(&quota.record.scope, place.path)) {
        Some(own) if !place.twins.iter().any(|it| covers(&own.record.scope, &it.path)) => Some(own),
        Some(_) | None => Some(first),
    }
}

/// Reports whether a scope of the place's mount covers the place.
fn applies(scope: &Scope, place: &Place<'_>) -> bool {
    let mut paths = [place.path].into_iter().chain(place.twins.iter().map(|it| it.path.as_str()));
    match (scope.role.as_str(), scope.suffix.as_str()) {
        ("", "") => true,
        ("", suffix) if place.ignores_case => {
            paths.any(|path| matches(&suffix.to_lowercase(), &path.to_lowercase()))
        }
        ("", suffix) => paths.any(|path| matches(suffix, path)),
        (role, _) => role.eq_ignore_ascii_case(place.role),
    }
}
