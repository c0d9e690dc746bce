//! Finds the tenant of a storage call from its keys, so that the queues of the storage are fair. A
//! *tenant* is a part of a namespace, such as a mount, whose calls take turns with those of others.
//!
//! A key has the layout `[namespaces/<uuid>/][local/]<folder>/<folder>/…`. The two folders name a
//! mount (`logical/<uuid>/`), the tokens (`sys/token/`) or the leases (`sys/expire/`).

use fair::Tenant;
use plugin_api::{Capabilities, Write};

use crate::{GroupMember, ownership::split_namespace};

/// The kind of a call. Each kind has its own queue, so a revocation does not wait behind all token
/// lookups or logins.
#[derive(Hash)]
pub(crate) enum Access {
    Get,
    List,
    Put,
    Delete,
}

/// Returns the tenant of a call with this key or prefix.
pub(crate) fn of_key(key: &str, access: Access) -> Tenant {
    let (namespace, key) = split_namespace(key);

    let mut folders = key.split_inclusive('/').filter(|name| name.ends_with('/'));
    // The local data of a mount is stored below `local/`, and has the same tenant as its other
    // data.
    let first_folder = folders.find(|name| *name != "local/");
    let second_folder = folders.next();

    let part = (first_folder, second_folder, access);
    if namespace.is_empty() && first_folder == Some("core/") {
        Tenant::server(part)
    } else {
        Tenant::new(namespace, part)
    }
}

/// Returns the tenant of a batch.
pub(crate) fn of_batch(writes: &[Write]) -> Tenant {
    // Tasks and log records below `core/` accompany the writes of all mounts.
    let key = writes.iter().map(Write::key).find(|key| !key.starts_with("core/"));
    let deletes = writes.iter().any(|write| matches!(write, Write::Delete(_)));
    of_key(key.unwrap_or("core/"), if deletes { Access::Delete } else { Access::Put })
}

/// Sorts waiting batches so that their tenants take turns, unless all fit into one storage call.
/// The first batch stays first.
pub fn order_fairly(waiting: &mut Vec<impl GroupMember>, limits: &Capabilities) {
    let mut checks = 0_usize;
    let mut writes = 0;
    let mut bytes = 0;
    for batch in &*waiting {
        checks += batch.checks().len();
        writes += batch.writes().len();
        bytes += batch.writes().iter().map(Write::bytes).sum::<usize>();
    }

    if checks.max(writes) > limits.max_batch_ops || bytes > limits.max_batch_bytes {
        fair::interleave(waiting, |batch| of_batch(batch.writes()));
    }
}
