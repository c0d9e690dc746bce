//! The state of one loaded namespace.

use std::{iter, sync::Arc};

use access::{Access, BatchKeys, NamespaceCipher, Policies};
use audit::Broker;
use barrier::{Barrier, Transaction};
use jiff::Timestamp;
use logical::{Backend, Namespace, Result, View};
use mount::{MountTable, NamespaceView, TransactionView};
use parking_lot::Mutex;
use sys::{Control, Endpoints, NamespaceRecord, Services};

use crate::{
    active::{lease_counts::NamespaceQuotas, mounts::NodeMounts, plugin_host, usage::Usage},
    builtin::catalog,
    settings::NodeSettings,
};

/// The mounts, policies, tokens and leases of one namespace.
pub struct NamespaceState {
    /// The path and the IDs of the namespace.
    pub namespace: Namespace,
    /// The secrets engines and auth methods.
    pub mounts: Arc<MountTable>,
    /// The tokens, leases, policies and identities.
    pub access: Access,
    /// The quotas that apply to the namespace.
    pub quotas: NamespaceQuotas,
    /// What the deletion of this namespace has long been waiting for, such as "a secondary".
    pub deletion_obstacle: Mutex<Option<&'static str>>,
    /// `None` for the root, and for a deleted namespace whose parent is gone.
    parent: Option<Arc<Self>>,
    storage_prefix: String,
}

/// The parts of a node that all namespaces share.
#[derive(Clone)]
pub struct SharedServices {
    /// The open barrier, which encrypts all stored data.
    pub barrier: Barrier,
    /// The audit devices.
    pub audit: Arc<Broker>,
    /// The quotas of all namespaces.
    pub quotas: Arc<quota::Quotas>,
    /// The keys that encrypt batch tokens.
    pub batch_keys: Arc<BatchKeys>,
    /// The operations of the node that `sys/` endpoints call.
    pub control: Arc<dyn Control>,
    /// The endpoints of `control`. Requests read their flags without a dynamic call.
    pub endpoints: &'static Endpoints,
    /// The hold on work and links.
    pub hold: Arc<crate::active::hold::Hold>,
    /// The counts of tokens and secrets for the metrics.
    pub usage: Arc<Usage>,
    /// The activation, through which external plugins reach the storage.
    pub active: plugin_host::ActiveSlot,
    /// The settings of the node.
    pub settings: NodeSettings,
}

/// Reports whether the mounts of a namespace must not use the server's identity.
fn denies_server_identity(namespace: &Namespace, settings: &NodeSettings) -> bool {
    !namespace.is_root() && settings.disable_server_identity_in_namespaces
}

/// Returns the function with which a child reads the MFA rules of a namespace and its ancestors.
fn mfa_rules_of(namespace: &Arc<NamespaceState>, barrier: &Barrier) -> identity::mfa::ReadRules {
    let namespace = Arc::clone(namespace);
    let barrier = barrier.clone();

    Box::new(move || {
        let namespace = Arc::clone(&namespace);
        let transaction = barrier.begin();
        Box::pin(async move {
            namespace.access.identities.mfa_rules(&namespace.view(&transaction)).await
        })
    })
}

/// Returns the function with which the identity store reads the restrictions in a namespace's policies.
fn restrictions_of(namespace: &Namespace, barrier: &Barrier) -> identity::ReadRestrictions {
    let prefix = namespace.storage_prefix();
    let barrier = barrier.clone();

    Box::new(move || {
        let prefix = prefix.clone();
        let transaction = barrier.begin();
        Box::pin(
            async move { Policies::restrictions(&NamespaceView::new(&transaction, prefix)).await },
        )
    })
}

/// Loads the tokens, policies and identities of a namespace, and connects them to its mounts.
async fn open_access(
    namespace: &Namespace,
    parent: Option<&Arc<NamespaceState>>,
    mounts: &Arc<MountTable>,
    view: &dyn View,
    shared: &SharedServices,
    now: Timestamp,
) -> Result<Access> {
    let lookup = Arc::new(NodeMounts {
        mounts: Arc::downgrade(mounts),
        hold: Arc::clone(&shared.hold),
        namespace: namespace.clone(),
        usage: Arc::clone(&shared.usage),
        waits: shared.settings.waits,
    });
    let keys = Arc::clone(&shared.batch_keys);
    let cipher = Arc::new(NamespaceCipher::new(shared.barrier.clone(), keys, namespace));

    let above = parent.map(|parent| &parent.access);
    let access = Access::open(namespace, above, view, lookup, cipher, now).await?;
    access.identities.read_restrictions_with(restrictions_of(namespace, &shared.barrier));
    if let Some(parent) = parent {
        access.identities.inherit_mfa(mfa_rules_of(parent, &shared.barrier));
    }
    Ok(access)
}

/// Returns the backend of `sys/` in a namespace.
fn sys_backend(
    mounts: &Arc<MountTable>,
    access: &Access,
    shared: &SharedServices,
) -> Arc<dyn Backend> {
    let services = Services::new(
        mounts,
        access,
        Arc::clone(&shared.audit),
        Arc::clone(&shared.quotas),
        shared.barrier.clone(),
        Arc::clone(&shared.control),
    );
    sys::backend(services, shared.settings.sys)
}

/// Returns the backend of `identity/` in a namespace.
fn identity_backend(access: &Access, shared: &SharedServices) -> Arc<dyn Backend> {
    let control = Arc::clone(&shared.control);
    let addresses = move || control.nodes().into_iter().map(|node| node.api_address).collect();

    let identities = Arc::clone(&access.identities);
    let backend = identity::IdentityBackend::new(identities, &shared.settings.identity.api_addr);
    sdk::backend(backend.with_node_addresses(addresses))
}

/// The source of a transaction's writes.
#[derive(Clone, Copy, PartialEq)]
pub enum WriteOrigin {
    /// A client request.
    Request,
    /// Work that continues during the deletion of a namespace, such as a revocation.
    Background,
}

impl NamespaceState {
    /// Loads a namespace from its view, except for its leases. An empty namespace gets the default
    /// mounts and policies. The caller must commit the transaction.
    pub async fn open(
        namespace: Namespace,
        parent: Option<Arc<Self>>,
        view: &dyn View,
        shared: &SharedServices,
        now: Timestamp,
    ) -> Result<Self> {
        let is_denied = denies_server_identity(&namespace, &shared.settings);
        let mounts = MountTable::new(shared.settings.ttls).denying_server_identity(is_denied);
        let ignored = Arc::clone(&shared.settings.ignored_request_parameters);
        let mounts = mounts.ignoring_parameters(ignored);
        let mounts = Arc::new(mounts.with_lockout(Arc::clone(&shared.settings.lockout)));
        let access = open_access(&namespace, parent.as_ref(), &mounts, view, shared, now).await?;

        let ancestors = parent.iter().flat_map(|parent| parent.quotas.lineage.iter());
        let quotas = NamespaceQuotas {
            all: Arc::clone(&shared.quotas),
            lineage: iter::once(&namespace.id).chain(ancestors).cloned().collect(),
            mounts: Arc::downgrade(&mounts),
        };
        access.leases.observe(Arc::new(quotas.clone()));

        let sys = sys_backend(&mounts, &access, shared);
        let identity = identity_backend(&access, shared);
        let mut others = (shared.settings.backend_types)();
        let external = plugin_host::backend_types(&namespace, shared, is_denied, &mut others);
        mounts.load(view, catalog(sys, access.token_backend(), identity, others, external)).await?;

        Ok(Self {
            storage_prefix: namespace.storage_prefix(),
            namespace,
            mounts,
            access,
            quotas,
            deletion_obstacle: Mutex::default(),
            parent,
        })
    }

    /// Returns the view of this namespace's part of the barrier. The root has the whole barrier.
    pub fn view<'t>(&self, transaction: &'t Transaction) -> NamespaceView<'t> {
        NamespaceView::new(transaction, self.storage_prefix.clone())
    }

    /// Returns this namespace and its ancestors, the root last.
    pub fn lineage(&self) -> impl Iterator<Item = &Self> {
        iter::successors(Some(self), |level| level.parent.as_deref())
    }

    /// Returns this namespace or the ancestor with this ID. Only their tokens are valid here.
    pub fn home(&self, id: &str) -> Option<&Self> {
        self.lineage().find(|level| &*level.namespace.id == id)
    }

    /// Checks that the namespace still takes the writes of a transaction. The commit checks this
    /// again, so nothing is written behind a deletion. A deleted namespace takes only the writes of
    /// background work, until its leases are revoked.
    pub async fn admit(&self, transaction: &Transaction, origin: WriteOrigin) -> Result<()> {
        if self.namespace.is_root() || !transaction.has_writes() {
            return Ok(());
        }

        let root = TransactionView(transaction);
        match Box::pin(NamespaceRecord::by_uuid(&root, &self.namespace.uuid)).await? {
            Some(record) if record.deleted.is_none() || origin == WriteOrigin::Background => Ok(()),
            Some(_) | None => Err(sys::namespace_not_found()),
        }
    }
}
