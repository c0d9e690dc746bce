//! Support for nodes of release 0.1.0, which know only the lock key `vault//core/lock`.
//!
//! The command `consul kv` cannot write that key, so later releases prefer
//! `vault/.locks/core/lock`. All nodes must use the same key. So they use the new key only while a
//! marker key exists, the [`SWITCH`].

use plugin_api::{Error, Op, Result, Storage};

use crate::{
    agent::Agent,
    storage::ConsulStorage,
    transaction::{self, Operation},
};

/// The marker key that selects the new lock key, below `path`. Listings hide it.
///
/// Release 0.1.0 mistakes this key for a damaged record of its journal, and stays sealed. So that
/// release never takes the lock at the old key while the marker exists.
pub(crate) const SWITCH: &str = "core/journal/needs-newer-release";

/// Creates the switch below `path`, before the first write of a caller.
pub(crate) async fn create_switch(agent: &Agent, op: Op, path: &str) -> Result<()> {
    let switch = [Operation::set(format!("{path}{SWITCH}"), b"")];
    let created = transaction::commit(agent, op, &switch).await;

    // Even if the switch may have been created, the caller's own write has not begun.
    created.map(drop).map_err(|error| Error { maybe_applied: false, ..error })
}

/// Returns the child of the folder `prefix` that a listing must hide. That is the switch itself, or
/// a subfolder that contains nothing but the switch.
pub(crate) async fn hidden_child(
    storage: &ConsulStorage,
    op: Op,
    prefix: &str,
) -> Result<Option<&'static str>> {
    let child = SWITCH.strip_prefix(prefix).and_then(|rest| rest.split_inclusive('/').next());
    let Some(name) = child else { return Ok(None) };

    let key = format!("{prefix}{name}");
    // This listing hides the switch too, so it is empty if the subfolder has nothing else.
    let is_hidden = key == SWITCH || storage.list(op, &key, "", 1).await?.keys.is_empty();
    Ok(is_hidden.then_some(name))
}
