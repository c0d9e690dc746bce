//! Support for nodes of release 0.1.0, which know only the lock key `vault//core/lock`.
//!
//! `consul kv` cannot write that key, so later releases prefer another one. All nodes must use the
//! same key. They use the new one only while the [`SWITCH`] exists.

use plugin_api::{Error, Op, Result, Storage};

use crate::{
    agent::Agent,
    storage::ConsulStorage,
    transaction::{self, Operation},
};

/// Key of the switch, below `path`. Listings hide it. Release 0.1.0 takes it for a damaged record
/// of its journal and stays sealed, so it never takes the lock at its own key.
pub(crate) const SWITCH: &str = "core/journal/needs-newer-release";

/// Creates the switch below `path`, before the first write of a caller.
pub(crate) async fn create_switch(agent: &Agent, op: Op, path: &str) -> Result<()> {
    let switch = [Operation::set(format!("{path}{SWITCH}"), b"")];
    let created = transaction::commit(agent, op, &switch).await;

    // The write of the caller has not begun.
    created.map(drop).map_err(|error| Error { maybe_applied: false, ..error })
}

/// Returns the child of a folder that a listing must hide: the switch, or a folder with nothing else.
pub(crate) async fn hidden_child(
    storage: &ConsulStorage,
    op: Op,
    prefix: &str,
) -> Result<Option<&'static str>> {
    let child = SWITCH.strip_prefix(prefix).and_then(|rest| rest.split_inclusive('/').next());
    let Some(name) = child else { return Ok(None) };

    let key = format!("{prefix}{name}");
    let is_hidden = key == SWITCH || storage.list(op, &key, "", 1).await?.keys.is_empty();
    Ok(is_hidden.then_some(name))
}
