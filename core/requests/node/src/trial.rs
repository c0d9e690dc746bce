//! Loads stored data as an activation does, but without a node.
//!
//! No background worker starts and no audit device opens, so nothing reaches another system.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use activation::{
    active::{
        cluster_record,
        namespaces::{NamespaceState, SharedServices},
    },
    data_format::{EngineFeature, search},
    settings::NodeSettings,
};
use audit::Broker;
use barrier::Barrier;
use jiff::Timestamp;
use logical::{Clock, Error, Namespace, Result, View};
use mount::{NamespaceView, TransactionView, view::translate};
use sys::{NAMESPACE_RECORDS, NamespaceRecord};

use crate::{endpoints::ENDPOINTS, node::control::NodeControl};

/// Fails unless a node can load each namespace with its mounts, policies and leases. Stores the
/// data format and the missing default records, as the first activation would.
pub async fn load_on_trial(barrier: &Barrier, settings: &NodeSettings) -> Result<()> {
    let transaction = barrier.begin().without_read_checks();
    let root = TransactionView(&transaction);
    let cluster = cluster_record::open(&root, settings, false).await?;
    let shared = SharedServices {
        barrier: barrier.clone(),
        audit: Arc::new(Broker::new(Clock::System, settings.audit_restrictions.clone())),
        quotas: Arc::new(quota::Quotas::load(&root).await?),
        batch_keys: Arc::new(access::BatchKeys::new(&cluster.id)),
        control: Arc::new(NodeControl::new(Weak::new())),
        endpoints: &ENDPOINTS,
        hold: Arc::default(),
        usage: Arc::default(),
        active: Arc::default(),
        settings: settings.clone(),
    };
    shared.batch_keys.load(&root).await?;
    let mut records = Vec::new();
    for uuid in root.list(NAMESPACE_RECORDS, "", 0).await?.keys {
        records.extend(NamespaceRecord::by_uuid(&root, &uuid).await?);
    }
    transaction.commit().await.map_err(translate)?;
    // The path of a parent is shorter than that of its child.
    records.sort_by_key(|record| record.path.len());
    let mut loaded =
        HashMap::from([(String::new(), load(Namespace::root(), None, &shared).await?)]);
    for record in records {
        let in_namespace = |why| Error::invalid(format!("namespace {}: {why}", record.path));
        let parent = loaded.get(&record.parent).cloned();
        let parent = parent.ok_or_else(|| in_namespace("its parent is missing".to_owned()))?;
        let state = load(record.namespace(), Some(parent), &shared).await;
        loaded.insert(record.uuid.clone(), state.map_err(|it| in_namespace(it.with_cause()))?);
    }
    search::record_imported(&EngineFeature::all(settings), barrier).await
}

async fn load(
    namespace: Namespace,
    parent: Option<Arc<NamespaceState>>,
    shared: &SharedServices,
) -> Result<Arc<NamespaceState>> {
    let now = Timestamp::now();
    let transaction = shared.barrier.begin().without_read_checks();
    let view = NamespaceView::new(&transaction, namespace.storage_prefix());
    let state = NamespaceState::open(namespace, parent, &view, shared, now).await?;
    drop(view);
    transaction.commit().await.map_err(translate)?;
    state.mounts.check_backends()?;

    let (policies, leases) = (&state.access.policies, &state.access.leases);
    let transaction = shared.barrier.begin().without_read_checks();
    let view = state.view(&transaction);
    for name in policies.list(&view).await? {
        policies.acl_of(&view, &[name], "", now).await?;
    }
    // With the roles, this parses the record of each lease. Each expiring token has one.
    leases.for_each(&view, "", true, &|_, _| ()).await?;
    drop(view);
    Ok(Arc::new(state))
}
