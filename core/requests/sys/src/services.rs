//! The services of an active node that the `sys/` endpoints administer.

use std::{
    any::{Any, TypeId, type_name},
    sync::{Arc, Weak},
};

use access::{Access, Leases, Policies, Tokens, Wrapping};
use audit::Broker;
use barrier::Barrier;
use identity::Identities;
use logical::{Error, Namespace, Result};
use mount::MountTable;

use crate::{Control, SysSettings, attempts::Attempts};

/// The services that the `sys/` endpoints administer.
pub struct Services {
    /// Namespace of the mounts, tokens, leases and policies.
    pub namespace: Namespace,
    /// Mount table. The reference is weak because the table owns the `sys/` backend.
    pub mounts: Weak<MountTable>,
    /// Token store that the `sys/` endpoints use.
    pub tokens: Arc<Tokens>,
    /// Service for the leases that the `sys/` endpoints manage.
    pub leases: Arc<Leases>,
    /// Store of the ACL policies that the `sys/` endpoints manage.
    pub policies: Arc<Policies>,
    /// Entities and groups of the namespace.
    pub identities: Arc<Identities>,
    /// Response wrapping service behind `sys/wrapping`.
    pub wrapping: Arc<Wrapping>,
    /// Broker of the audit devices that `sys/audit` manages.
    pub audit: Arc<Broker>,
    /// Quotas of all namespaces, which only the root namespace manages.
    pub(crate) quotas: Arc<quota::Quotas>,
    /// Barrier, whose encryption key can be rotated.
    pub barrier: Barrier,
    /// Operations of the node that the `sys/` endpoints call.
    pub control: Arc<dyn Control>,
    /// Rekeys and root token generations that are in progress.
    pub(crate) attempts: Attempts,
    pub(crate) settings: SysSettings,
}

impl Services {
    /// Bundles the services of an active node that the `sys/` endpoints use.
    pub fn new(
        mounts: &Arc<MountTable>,
        access: &Access,
        audit: Arc<Broker>,
        quotas: Arc<quota::Quotas>,
        barrier: Barrier,
        control: Arc<dyn Control>,
    ) -> Self {
        Self {
            namespace: access.tokens.namespace().clone(),
            mounts: Arc::downgrade(mounts),
            tokens: Arc::clone(&access.tokens),
            leases: Arc::clone(&access.leases),
            policies: Arc::clone(&access.policies),
            identities: Arc::clone(&access.identities),
            wrapping: Arc::clone(&access.wrapping),
            audit,
            quotas,
            barrier,
            control,
            attempts: Attempts::default(),
            settings: SysSettings::default(),
        }
    }

    /// Returns a part of the node, for a handler in a crate above this one. `NodeControl` in the crate
    /// `node` lists the parts. Fails if the node is stopping. For `Active`, also fails unless it is active.
    pub fn part<T: Any + Send + Sync>(&self) -> Result<Arc<T>> {
        let part = self.control.part(TypeId::of::<T>())?.and_then(|part| part.downcast().ok());
        part.ok_or_else(|| Error::internal(format!("the node has no part {}", type_name::<T>())))
    }

    /// Returns the mount table, or an error if the node is being sealed.
    pub(crate) fn mounts(&self) -> Result<Arc<MountTable>> {
        self.mounts.upgrade().ok_or_else(Error::sealed)
    }
}
