//! Changes of the audit devices that the configuration declares: by a reload, or because a node with
//! another configuration becomes active.
//!
//! Each node has its own configuration. So the active node stores the names of its declared devices,
//! and the next active node warns if it lacks one of them.

use std::{collections::BTreeSet, sync::Arc};

use logical::{Error, Result, View};

use crate::{
    Broker, DeclaredDevice,
    open_device::OpenDevice,
    store::{open, stored_records},
    trail::State,
};

#[cfg(test)]
mod tests;

/// Storage key of the names of the declared audit devices, a JSON list.
pub(crate) const KEY: &str = "core/audit-declared";

impl Broker {
    /// Stores the names of this node's declared audit devices for the next active node. Writes
    /// nothing if the names are stored already.
    pub async fn store_declared(&self, view: &dyn View, declared: &[DeclaredDevice]) -> Result<()> {
        let names: BTreeSet<String> = declared.iter().map(|device| device.record().path).collect();

        let is_intact = Error::unless_damaged(view.get(KEY).await)?.is_some();
        if is_intact && names == stored_names(view).await? {
            return Ok(());
        }

        view.put(KEY, serde_json::to_vec(&names).map_err(Error::internal)?.into())
    }

    /// Replaces the declared audit devices when the transaction has committed. Unchanged devices
    /// stay open. Two calls must not run at the same time.
    pub async fn replace_declared(
        &self,
        view: &dyn View,
        declared: &[DeclaredDevice],
    ) -> Result<()> {
        let before = self.state.load_full().devices.clone();
        let mut next = Vec::new();

        for record in declared.iter().map(DeclaredDevice::record) {
            let unchanged = before.iter().find(|it| it.declared && it.record == record).cloned();
            next.push(match unchanged {
                Some(opened) => opened,
                None => open(view, record, None).await?,
            });
        }

        // A declared device hides a stored one of the same name, which returns when the stanza goes.
        for record in stored_records(view).await? {
            let was_hidden = before.iter().any(|it| it.declared && it.record.path == record.path);
            if was_hidden && !has_name(&next, &record.path) {
                next.push(open(view, record, Some(&self.restrictions)).await?);
            }
        }

        self.store_declared(view, declared).await?;

        // Clients may enable and disable their devices in the meantime.
        self.change_on_commit(view, move |old| {
            let enabled = old.devices.iter().filter(|it| !it.declared);
            let enabled = enabled.filter(|it| !has_name(&next, &it.record.path));
            let devices = next.iter().chain(enabled).cloned().collect();
            State::new(devices, old.headers.clone())
        });

        let state = Arc::clone(&self.state);
        view.on_commit(Box::new(move || log_changes(&before, &state.load().devices)));
        Ok(())
    }
}

/// Warns of each declared audit device of the previous active node that is not among `devices`.
pub(crate) async fn warn_of_missing(view: &dyn View, devices: &[Arc<OpenDevice>]) -> Result<()> {
    for device in stored_names(view).await?.iter().filter(|name| !has_name(devices, name)) {
        tracing::warn!(
            device,
            "the previous active node had an audit device that the configuration of this node \
             lacks, so {}; add the audit stanza and send SIGHUP",
            consequence(devices)
        );
    }
    Ok(())
}

fn log_changes(before: &[Arc<OpenDevice>], after: &[Arc<OpenDevice>]) {
    for opened in after {
        if !before.iter().any(|known| Arc::ptr_eq(known, opened)) {
            tracing::info!(device = opened.record.path, "reload has opened an audit device");
        }
    }

    for closed in before.iter().filter(|it| !has_name(after, &it.record.path)) {
        tracing::warn!(
            device = closed.record.path,
            "reload has closed an audit device whose stanza was removed, so {}",
            consequence(after)
        );
    }
}

/// Describes the effect of a missing audit device, given the devices that remain.
fn consequence(remaining: &[Arc<OpenDevice>]) -> &'static str {
    match remaining.is_empty() {
        true => "requests are no longer audited",
        false => "only the other devices record requests",
    }
}

fn has_name(devices: &[Arc<OpenDevice>], name: &str) -> bool {
    devices.iter().any(|opened| opened.record.path == name)
}

/// Reads the names of the declared audit devices. A damaged entry counts as empty, and the next
/// activation replaces it.
pub(crate) async fn stored_names(view: &dyn View) -> Result<BTreeSet<String>> {
    // The names only serve a warning.
    let stored = Error::unless_damaged(view.get(KEY).await)?.flatten();
    Ok(stored.and_then(|value| serde_json::from_slice(&value).ok()).unwrap_or_default())
}
