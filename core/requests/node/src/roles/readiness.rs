//! Whether a secondary can replace its primary: the trial of its data, and the duties that it lacks.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use access::BatchKeys;
use logical::{Error, Namespace, Result, View};
use mount::{NamespaceView, TransactionView, translate};
use replication::link::Duties;
use sys::{NAMESPACE_RECORDS, NamespaceRecord, PathFilters, ReplicationProblem};

use crate::{
    Node,
    active::{
        Active,
        namespaces::{NamespaceState, SharedServices},
    },
};

/// Returns the duties of this cluster that replication does not copy.
pub(crate) fn duties(node: &Node, active: &Active) -> Duties {
    let audit_devices = node.declared_audit.load().iter().map(|it| it.name.clone()).collect();
    Duties { schedules: active.schedules.names(), audit_devices }
}

/// Returns a warning for each kind of duty that a primary has, and that this cluster or the
/// secondary `id` lacks. The names do not count, because each cluster has its own destinations.
pub(super) fn lacking(
    primary: &Duties,
    own: &Duties,
    id: Option<&String>,
) -> Vec<ReplicationProblem> {
    let who = id.map_or("this cluster".to_owned(), |id| format!("the secondary {id}"));
    let schedule = "snapshot schedule, so it makes no backups; create one at \
                    sys/storage/raft/snapshot-auto/config/";
    let audit = "audit device in its configuration; add an audit stanza, and send SIGHUP";
    let kinds = [
        ("no-snapshots", &primary.schedules, &own.schedules, schedule),
        ("no-audit", &primary.audit_devices, &own.audit_devices, audit),
    ];
    let mut warnings = Vec::new();
    for (code, expected, present, text) in kinds {
        if !expected.is_empty() && present.is_empty() {
            let names = expected.join(", ");
            let message = format!(
                "{who} has no {text}. Replication does not copy those of the primary ({names})"
            );
            let (secondary_id, message) = (id.cloned(), Some(message));
            warnings.push(ReplicationProblem { code, secondary_id, message });
        }
    }
    warnings
}

/// Fails if this secondary cannot open the audit devices that it would have as the primary. The
/// thorough check also writes to them, proves a seal, and loads all namespaces and mounts. It stores
/// nothing.
pub(crate) async fn check(node: &Node, active: &Active, is_thorough: bool) -> Result<()> {
    let transaction = active.barrier.begin();
    let root: &dyn View = &TransactionView(&transaction);
    active.audit.try_devices(root, &node.declared_audit.load_full(), is_thorough).await?;
    if !is_thorough {
        return Ok(());
    }
    node.check_restart(&active.barrier).await?;
    let shared = SharedServices {
        batch_keys: Arc::new(BatchKeys::new(&active.cluster.id)),
        quotas: Arc::new(quota::Quotas::load(root).await?),
        ..active.namespaces.shared.clone()
    };
    shared.batch_keys.load(root).await?;
    PathFilters::check(root).await?;
    let mut records = Vec::new();
    for uuid in root.list(NAMESPACE_RECORDS, "", 0).await?.keys {
        records
            .extend(NamespaceRecord::by_uuid(root, &uuid).await?.filter(|it| it.deleted.is_none()));
    }
    // The path of a parent is shorter than that of its child.
    records.sort_by_key(|record| record.path.len());
    let top = load(active, Namespace::root(), None, &shared).await?;
    let mut loaded = HashMap::from([(String::new(), top)]);
    for record in records {
        let parent = loaded.get(&record.parent).cloned();
        let named = |why| Error::invalid(format!("namespace {}: {why}", record.path));
        let state = load(active, record.namespace(), parent, &shared).await;
        loaded.insert(record.uuid.clone(), state.map_err(|it| named(it.with_cause()))?);
    }
    Ok(())
}

async fn load(
    active: &Active,
    namespace: Namespace,
    parent: Option<Arc<NamespaceState>>,
    shared: &SharedServices,
) -> Result<Arc<NamespaceState>> {
    let transaction = active.barrier.begin();
    let view = NamespaceView::new(&transaction, namespace.storage_prefix());
    let state = NamespaceState::open(namespace, parent, &view, shared, active.clock.now()).await?;
    drop(view);
    // A new namespace lacks default records, which a secondary must not store.
    if transaction.has_writes() {
        return Ok(Arc::new(state));
    }
    // The mount table takes effect with the commit.
    transaction.commit().await.map_err(translate)?;
    let checked = state.mounts.check_backends();
    state.mounts.close();
    checked?;
    check_programs(active, &state).await.map(|()| Arc::new(state))
}

/// Checks that this node has the programs of all external plugins in a namespace.
async fn check_programs(active: &Active, state: &NamespaceState) -> Result<()> {
    let (routes, transaction) = (state.mounts.routes(), active.barrier.begin());
    let (view, mut checked) = (state.view(&transaction), HashSet::new());
    for mount in routes.all() {
        let record = &mount.record;
        if !record.is_external
            || checked.insert((mount.class.name(), &record.kind, &record.config.plugin_version))
        {
            let why = |error| format!("the mount {} cannot be used: {error}", mount.path());
            let found = mount.backend.check_programs(&mount.view(&view)).await;
            found.map_err(|error| Error::invalid(why(error)))?;
        }
    }
    Ok(())
}
