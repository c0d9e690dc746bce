//! The namespaces of an active node, each with its own mounts, policies, tokens and leases.

use std::{iter, sync::Arc};

use access::Access;
use audit::Broker;
use barrier::{Barrier, Transaction};
use jiff::Timestamp;
use logical::{Code, Error, Namespace, Result};
use mount::{MountTable, TransactionView};
use sys::{Control, Services};

use crate::{active::mounts::NodeMounts, catalog::catalog, settings::NodeSettings};

/// All namespaces of one activation. Only the root namespace exists.
pub(crate) struct Namespaces {
    root: Arc<NamespaceState>,
}

/// The mounts, policies, tokens and leases of one namespace.
pub(crate) struct NamespaceState {
    pub(crate) namespace: Namespace,
    pub(crate) mounts: Arc<MountTable>,
    pub(crate) access: Access,
}

/// The parts of a node that all namespaces share.
pub(crate) struct SharedServices<'a> {
    pub(crate) barrier: &'a Barrier,
    pub(crate) audit: &'a Arc<Broker>,
    pub(crate) control: Arc<dyn Control>,
    pub(crate) settings: &'a NodeSettings,
}

// === impl Namespaces ===

impl Namespaces {
    /// Loads the namespaces. The caller must commit the transaction.
    pub(crate) async fn open(
        transaction: &Transaction,
        shared: &SharedServices<'_>,
        now: Timestamp,
    ) -> Result<Self> {
        let root = NamespaceState::open(Namespace::root(), transaction, shared, now).await?;
        Ok(Self { root: Arc::new(root) })
    }

    pub(crate) fn root(&self) -> &Arc<NamespaceState> {
        &self.root
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<NamespaceState>> {
        iter::once(&self.root)
    }

    /// Returns the number of leases in all namespaces.
    pub(crate) fn lease_count(&self) -> usize {
        self.all().map(|namespace| namespace.access.leases.count()).sum()
    }

    /// Returns the state of a request's namespace. Fails if the namespace does not exist.
    pub(crate) fn resolve(&self, namespace: &Namespace) -> Result<&Arc<NamespaceState>> {
        match *namespace == self.root.namespace {
            true => Ok(&self.root),
            false => Err(Error::new(Code::NotFound, "namespace not found")),
        }
    }

    /// Returns the namespace to which a key of the barrier belongs. All keys belong to the root.
    pub(crate) fn owner_of(&self, _key: &str) -> &Arc<NamespaceState> {
        &self.root
    }
}

// === impl NamespaceState ===

impl NamespaceState {
    /// Loads a namespace, except for its leases. An empty namespace gets the default mounts and
    /// policies.
    async fn open(
        namespace: Namespace,
        transaction: &Transaction,
        shared: &SharedServices<'_>,
        now: Timestamp,
    ) -> Result<Self> {
        let view = view_of(&namespace, transaction);
        let mounts = Arc::new(MountTable::new(shared.settings.ttls));
        let lookup = Arc::new(NodeMounts { mounts: Arc::downgrade(&mounts) });
        let access = Access::open(&view, lookup, Arc::new(shared.barrier.clone()), now).await?;
        let (audit, control) = (Arc::clone(shared.audit), Arc::clone(&shared.control));
        let services = Services::new(&mounts, &access, audit, shared.barrier.clone(), control);
        let sys = sys::backend(services, shared.settings.sys);
        mounts.load(&view, catalog(sys, access.token_backend())).await?;
        Ok(Self { namespace, mounts, access })
    }

    /// Returns the view of this namespace's part of the barrier.
    pub(crate) fn view<'t>(&self, transaction: &'t Transaction) -> TransactionView<'t> {
        view_of(&self.namespace, transaction)
    }
}

/// Returns the view of a namespace's part of the barrier. The root namespace has the whole barrier.
fn view_of<'t>(_namespace: &Namespace, transaction: &'t Transaction) -> TransactionView<'t> {
    TransactionView(transaction)
}
