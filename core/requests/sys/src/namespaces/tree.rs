//! Finds and lists the namespaces below that of a request.

use std::{collections::BTreeMap, iter, mem, sync::Arc};

use logical::{Namespace, Operation, PeekView, Result, View};
use mount::MountTable;

use crate::{NamespaceRecord, Services};

/// A path that is split into a namespace and the path within it.
pub(crate) struct ResolvedPath<'p> {
    pub(crate) namespace: Namespace,
    /// Mount table of that namespace.
    pub(crate) mounts: Arc<MountTable>,
    /// The path without the names of the namespaces at its start.
    pub(crate) rest: &'p str,
}

/// A namespace whose children are not listed yet.
pub(crate) struct Parent {
    /// Path from the namespace of the request.
    pub(crate) path: String,
    pub(crate) uuid: String,
}

/// A namespace that is listed, but whose record is not read yet.
struct Child {
    parent_uuid: String,
    name: String,
}

impl Parent {
    /// Returns the namespace of the request, at which each search begins.
    pub(crate) fn top(sys: &Services) -> Self {
        Self { path: String::new(), uuid: sys.namespace.uuid.to_string() }
    }
}

/// Finds the namespace with which a path begins. This is the namespace of the request if the path
/// names no other.
pub(crate) async fn resolve<'p>(
    sys: &Services,
    view: &dyn View,
    path: &'p str,
) -> Result<ResolvedPath<'p>> {
    let mut namespace = sys.namespace.clone();
    let mut rest = path;

    if sys.mounts()?.resolve(path).is_none() {
        let root = view.in_namespace("")?;
        loop {
            let (name, below) = rest.split_once('/').unwrap_or((rest, ""));
            let child = NamespaceRecord::child(&*root, &namespace.uuid, name).await?;
            let Some(child) = child else { break };
            namespace = child.namespace();
            rest = below;
        }
    }

    let mounts = if namespace == sys.namespace {
        sys.mounts()?
    } else {
        sys.control.mounts_of(&namespace).await?
    };
    Ok(ResolvedPath { namespace, mounts, rest })
}

/// Returns the records of all descendants of the request's namespace, by their relative paths.
pub(crate) async fn below(
    sys: &Services,
    view: &dyn View,
) -> Result<BTreeMap<String, Arc<NamespaceRecord>>> {
    page(sys, view, Operation::Scan, "", usize::MAX).await
}

/// Returns up to `limit` children whose relative paths sort after `after`. A scan returns all
/// levels of descendants. The number of records that are read depends on `limit` and the depth.
pub(super) async fn page(
    sys: &Services,
    view: &dyn View,
    operation: Operation,
    after: &str,
    limit: usize,
) -> Result<BTreeMap<String, Arc<NamespaceRecord>>> {
    let root = view.in_namespace("")?;
    let root: &dyn View = &PeekView(&*root);
    let is_scan = operation == Operation::Scan;

    let mut found = BTreeMap::<String, _>::new();
    // Each round lists the children of `parents`, drops those that cannot be on the page, and reads
    // the records of the first `limit` others. In a scan, these become the next `parents`.
    let mut parents = vec![Parent::top(sys)];
    // Namespaces that are listed, but whose records are not read yet. They are sorted by path and
    // not by name, because the slash changes the order: `a-b/` precedes `a/`.
    let mut unread = BTreeMap::new();

    loop {
        list_children(root, mem::take(&mut parents), &mut unread).await?;

        // The ancestors of `after` may have further descendants on this page.
        unread.retain(|path, _| path.as_str() > after || (is_scan && after.starts_with(path)));
        // Once `found` fills the page, only a path before its last entry can still belong to it.
        if let Some(last_on_page) = found.keys().nth(limit.saturating_sub(1)) {
            unread.retain(|path, _| path < last_on_page);
        }
        if unread.is_empty() {
            return Ok(found.into_iter().take(limit).collect());
        }

        let next: Vec<_> = iter::from_fn(|| unread.pop_first()).take(limit).collect();
        let records = logical::read_each(next, |(path, child)| async move {
            let record = NamespaceRecord::child(root, &child.parent_uuid, &child.name).await?;
            Ok(record.map(|record| (path, record)))
        });
        for (path, record) in records.await? {
            if is_scan {
                parents.push(Parent { path: path.clone(), uuid: record.uuid.clone() });
            }
            if path.as_str() > after {
                found.insert(path, record);
            }
        }
    }
}

/// Adds the children of these namespaces to `children`, by their relative paths.
async fn list_children(
    root: &dyn View,
    parents: Vec<Parent>,
    children: &mut BTreeMap<String, Child>,
) -> Result<()> {
    let listings = logical::read_each(parents, |parent| async move {
        let names = NamespaceRecord::child_names(root, &parent.uuid, 0).await?;
        Ok(Some((parent, names)))
    });

    for (parent, names) in listings.await? {
        for name in names {
            let path = format!("{}{name}/", parent.path);
            children.insert(path, Child { parent_uuid: parent.uuid.clone(), name });
        }
    }
    Ok(())
}
