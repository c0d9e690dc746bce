//! Finds features in data that an older release or an import has written without raising the format.

use std::sync::Arc;

use barrier::Barrier;
use logical::{Error, Namespace, Result, View, read_each};
use mount::{MountClass, MountRecord, NamespaceView, TransactionView, translate};
use sys::NAMESPACE_RECORDS;

use super::features::{self, EngineFeature, Feature, RESTORED_COPY};
use crate::{
    active::{Active, cluster_record},
    background::workers::StepResult,
};

/// The newest format that the search adopts. Some builds recover mounts without recording format 3.
/// That format would lock them out in the middle of their rolling upgrade.
pub(super) const UNRECORDED_MAX: u32 = 2;

/// The namespaces that a search of the storage covers.
#[derive(Clone, Copy, PartialEq)]
enum Searched {
    All,
    BelowRoot,
}

/// Searches the root namespace, whose mounts are in memory, before the node serves requests.
pub(super) async fn in_root(active: &Active) -> Result<Option<Feature>> {
    // The hold of a restored copy is a feature too, although no mount shows it.
    if active.hold().reasons().restored.is_some() {
        return Ok(Some(RESTORED_COPY));
    }

    let routes = active.namespaces.root().mounts.routes();
    let transaction = active.begin();
    let view: &dyn View = &TransactionView(&transaction);
    let found =
        read_each(routes.all(), |mount| in_mount(&active.format.engines, view, &mount.record))
            .await?;
    Ok(found.first().copied())
}

/// Searches the other namespaces in the background. A DR secondary has not loaded its root either.
pub async fn search_namespaces(active: Arc<Active>) -> Result<StepResult> {
    if active.format.get() >= UNRECORDED_MAX || active.claim.is_none() {
        return Ok(StepResult::Done);
    }

    let searched = if active.roles.is_dr_secondary() { Searched::All } else { Searched::BelowRoot };
    if let Some(feature) = in_storage(&active.format.engines, &active.barrier, searched).await? {
        active.adopt_format(feature).await?;
    }
    Ok(StepResult::Done)
}

/// Records the format of imported data, before any server opens it.
pub async fn record_imported(engines: &[EngineFeature], barrier: &Barrier) -> Result<()> {
    let transaction = barrier.begin();
    cluster_record::mark_created(&TransactionView(&transaction)).await?;
    if let Some(feature) = in_storage(engines, barrier, Searched::All).await? {
        cluster_record::raise_format(&transaction, feature.format).await?;
    }
    transaction.commit().await.map_err(translate)
}

async fn in_storage(
    engines: &[EngineFeature],
    barrier: &Barrier,
    searched: Searched,
) -> Result<Option<Feature>> {
    let transaction = barrier.begin();
    let mut namespaces = TransactionView(&transaction).list(NAMESPACE_RECORDS, "", 0).await?.keys;
    if searched == Searched::All {
        namespaces.insert(0, String::new());
    }

    for namespace in namespaces {
        let view = NamespaceView::new(&transaction, Namespace::storage_prefix_of(&namespace));
        if let Some(feature) = in_namespace(engines, &view).await? {
            return Ok(Some(feature));
        }
    }
    Ok(None)
}

/// Searches the mounts of a namespace, except those with a damaged record.
async fn in_namespace(engines: &[EngineFeature], view: &dyn View) -> Result<Option<Feature>> {
    for class in [MountClass::Secret, MountClass::Auth] {
        for key in keys_at(view, class.records()).await? {
            let Some(value) = Error::unless_damaged(view.peek(&key).await)?.flatten() else {
                continue;
            };
            let Ok(record) = serde_json::from_slice::<MountRecord>(&value) else { continue };

            if let Some(feature) = in_mount(engines, view, &record).await? {
                return Ok(Some(feature));
            }
        }
    }
    Ok(None)
}

async fn in_mount(
    engines: &[EngineFeature],
    view: &dyn View,
    record: &MountRecord,
) -> Result<Option<Feature>> {
    if let Some(feature) = features::of_mount(record, UNRECORDED_MAX) {
        return Ok(Some(feature));
    }

    for known in engines {
        if known.stored.format <= UNRECORDED_MAX
            && known.applies_to(record)
            && is_in_data(known, view, record).await?
        {
            return Ok(Some(known.feature()));
        }
    }
    Ok(None)
}

/// Reports whether an entry in the data of a mount uses a feature.
async fn is_in_data(known: &EngineFeature, view: &dyn View, record: &MountRecord) -> Result<bool> {
    let folder = &format!("{}{}/", MountClass::Secret.data(), record.uuid);
    let keys = keys_at(view, &format!("{folder}{}", known.stored.prefix)).await?;

    let uses = read_each(keys, |key| async move {
        let value = Error::unless_damaged(view.peek(&key).await)?.flatten();
        let path = key.strip_prefix(folder.as_str()).unwrap_or_default();
        Ok(value.is_some_and(|value| (known.stored.is_used)(path, &value)).then_some(()))
    });
    Ok(!uses.await?.is_empty())
}

/// Returns the keys in a folder, or the key itself if it is no folder.
async fn keys_at(view: &dyn View, prefix: &str) -> Result<Vec<String>> {
    if !prefix.ends_with('/') {
        return Ok(vec![prefix.to_owned()]);
    }
    let names = view.list(prefix, "", 0).await?.keys;
    Ok(names.iter().filter(|it| !it.ends_with('/')).map(|it| format!("{prefix}{it}")).collect())
}
