//! Applies lease-count quotas to the leases of namespaces.

use std::{
    fmt,
    sync::{Arc, Weak},
};

use access::{Lease, LeaseObserver};
use logical::{Data, EndpointInfo, Operation, PeekView, Result, View, read_each};
use mount::{MountTable, TransactionView};
use quota::{Kind, Place, Quota, Quotas};
use sys::NamespaceRecord;

use crate::active::{Active, namespaces::NamespaceState};

/// The quotas as one namespace sees them.
#[derive(Clone)]
pub struct NamespaceQuotas {
    /// The quotas of all namespaces.
    pub all: Arc<Quotas>,
    /// IDs of the namespace and of its ancestors, the root last.
    pub(crate) lineage: Arc<[Arc<str>]>,
    /// The reference is weak because the mount table owns the leases, which own this value.
    pub(crate) mounts: Weak<MountTable>,
}

impl NamespaceQuotas {
    /// Calls `inspect` with what quotas match for a path in this namespace: the namespaces, the
    /// mount, the path within the mount, and the login role.
    ///
    /// The `Place` also has the *twins* of the path: the paths of other endpoints that reach the
    /// same object.
    pub fn at<T>(&self, path: &str, role: &str, inspect: impl FnOnce(&Place<'_>) -> T) -> T {
        let place = Place { namespaces: &self.lineage, role, ..Place::default() };
        let resolved = self.mounts.upgrade().and_then(|mounts| mounts.resolve(path));
        let Some((mount, path)) = resolved else { return inspect(&place) };

        let EndpointInfo { ignores_case, has_twins, .. } =
            mount.backend.endpoint(path, Operation::Update);
        let twins = &if has_twins { mount.backend.twins(path, &Data::new()) } else { Vec::new() };
        inspect(&Place { mount: &mount.info.accessor, path, twins, ignores_case, ..place })
    }

    /// Returns the quota that counts a lease.
    fn of_lease(&self, id: &str, role: &str) -> Option<Arc<Quota>> {
        if !self.all.has_any(Kind::LeaseCount) {
            return None;
        }
        // A lease ID is `<path that created the lease>/<random part>`.
        let path = id.rsplit_once('/').map_or(id, |(path, _)| path);
        self.at(path, role, |place| self.all.find(Kind::LeaseCount, place))
    }
}

impl fmt::Debug for NamespaceQuotas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NamespaceQuotas").field(&self.lineage).finish()
    }
}

impl LeaseObserver for NamespaceQuotas {
    fn admit(&self, view: &dyn View, id: &str, lease: &Lease) -> Result<()> {
        self.all.check_undamaged(Kind::LeaseCount)?;
        let quota = self.of_lease(id, &lease.login_role);
        let admission = quota.map(|quota| quota.admit(id, &lease.path)).transpose()?;

        let quotas = self.clone();
        let id = id.to_owned();
        let role = lease.login_role.clone();
        view.on_commit(Box::new(move || {
            if let Some(admission) = admission {
                admission.keep();
            }
            // The quotas may have changed since the admission.
            if let Some(quota) = quotas.of_lease(&id, &role) {
                quota.add(&id);
            }
        }));
        Ok(())
    }

    fn removed(&self, view: &dyn View, id: &str) {
        let quotas = self.clone();
        let id = id.to_owned();
        view.on_commit(Box::new(move || quotas.all.remove_lease(&quotas.lineage, &id)));
    }
}

impl Active {
    /// Returns the number of a quota's leases. The first call of an activation lists them.
    pub async fn count_leases(&self, quota: &Arc<Quota>) -> Result<usize> {
        let list = async {
            let added = read_each(self.namespaces_of(quota).await?, |namespace| async move {
                self.add_leases(&namespace, quota).await.map(Some)
            });
            added.await.map(drop)
        };
        quota.fill(list).await
    }

    /// Returns the namespaces to which a quota may apply.
    async fn namespaces_of(&self, quota: &Quota) -> Result<Vec<Arc<NamespaceState>>> {
        let scope = &quota.record.scope;
        let transaction = self.begin();
        let root = TransactionView(&transaction);
        let root = PeekView(&root);

        let mut found = Vec::new();
        if scope.namespace_path.is_empty() {
            found.push(Arc::clone(self.namespaces.root()));
        } else if let Some(record) = NamespaceRecord::by_id(&root, &scope.namespace_id).await? {
            found.extend(self.namespace(&record.uuid).await?);
        }

        if quota.record.inheritable {
            let mut records = NamespaceRecord::all(&root).await?;
            records.retain(|record| {
                record.path.strip_prefix(&scope.namespace_path).is_some_and(|it| !it.is_empty())
            });
            let below = read_each(records, |it| async move { self.namespace(&it.uuid).await });
            found.extend(below.await?);
        }
        Ok(found)
    }

    /// Adds the stored leases of a namespace to a quota, unless another quota counts them.
    async fn add_leases(&self, namespace: &NamespaceState, quota: &Arc<Quota>) -> Result<()> {
        let quotas = &namespace.quotas;
        let found: &(dyn Fn(&str, &str) + Send + Sync) = &|id: &str, role: &str| {
            if quotas.of_lease(id, role).is_some_and(|owner| owner.name == quota.name) {
                quota.add(id);
            }
        };

        let transaction = self.begin();
        let view = namespace.view(&transaction);
        let view: &dyn View = &view;

        let accessor = &quota.record.scope.mount;
        let routes = namespace.mounts.routes();
        let mut mounts = routes.all().to_vec();
        mounts.retain(|mount| accessor.is_empty() || *accessor == mount.info.accessor);

        let added = read_each(mounts, |mount| async move {
            let with_roles = quotas.at(mount.path(), "", |place: &Place<'_>| {
                quotas.all.has_roles(Kind::LeaseCount, place)
            });
            namespace.access.leases.for_each(view, mount.path(), with_roles, found).await.map(Some)
        });
        added.await.map(drop)
    }
}
