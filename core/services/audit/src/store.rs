//! Management of audit devices: loading, enabling, disabling.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use logical::{Error, Result, View, read_each};

use crate::{
    Broker, DeclaredDevice, Device, DeviceOptions, DeviceRecord, DeviceRestrictions,
    declared::warn_of_missing,
    delivery::write_test,
    device::FailedDevice,
    entry::EntryFormat,
    headers,
    open_device::{OpenDevice, Results},
    trail::State,
};

#[cfg(test)]
mod tests;

/// Maximum number of audit devices.
pub const DEVICES_MAX: usize = 64;

/// Maximum length of an audit device name, in bytes.
pub const DEVICE_PATH_MAX: usize = 512;

pub(crate) const RECORDS: &str = "core/audit/";

/// Prefix of the storage keys that map audit device names to UUIDs. Two requests that enable the
/// same name conflict on this key.
const NAMES: &str = "core/audit-names/";

impl Broker {
    /// Loads the audit devices from the store and the configuration when the node becomes active.
    /// The devices are used after the commit of the transaction.
    ///
    /// A device that cannot be opened stays in the list. If no other device works, requests are
    /// refused.
    pub async fn load(&self, view: &dyn View, declared: &[DeclaredDevice]) -> Result<()> {
        let mut devices = Vec::new();
        for device in declared {
            devices.push(open(view, device.record(), None).await?);
        }

        // A declared device hides a stored one of the same name.
        for record in stored_records(view).await? {
            if !devices.iter().any(|opened: &Arc<OpenDevice>| opened.record.path == record.path) {
                devices.push(open(view, record, Some(&self.restrictions)).await?);
            }
        }
        warn_of_missing(view, &devices).await?;

        let headers = Arc::new(headers::read(view).await?);
        self.change_on_commit(view, move |_| State::new(devices.clone(), headers.clone()));
        Ok(())
    }

    /// Enables an audit device at a client's request, after writing a test entry to the device.
    pub async fn enable(
        &self,
        view: &dyn View,
        path: &str,
        requested: DeviceOptions,
    ) -> Result<()> {
        if !self.restrictions.allowed {
            return Err(Error::invalid(
                "cannot enable audit device via API; use declarative, config-based audit device \
                 management instead: add an audit stanza to the configuration and send SIGHUP, or \
                 set unsafe_allow_api_audit_creation = true and restart the server",
            ));
        }

        let record = DeviceRecord::new(crypto::random::uuid(), path, requested);
        refuse_raw_filters(&record)?;
        self.check_new_name(view, &record.path).await?;

        let device = record.open(Some(&self.restrictions))?;
        let salt = salt(view, &record.uuid).await?;
        let format = record.format(&salt);
        if let Err(error) = write_test(&*device, &EntryFormat::test_entry(self.clock.now())).await {
            return Err(Error::invalid(format!("audit backend failed test message: {error}")));
        }

        put_record(view, &record)?;
        let path = record.path.clone();
        view.on_commit(Box::new(move || {
            tracing::info!(device = path, "a client has enabled an audit device");
        }));

        let results = Results::default();
        let opened = Arc::new(OpenDevice { record, declared: false, format, device, results });
        self.change_on_commit(view, move |old| {
            let devices = old.devices.iter().chain([&opened]).cloned().collect();
            State::new(devices, old.headers.clone())
        });
        Ok(())
    }

    /// Checks that the name of a new device is valid and free, and that the server can have one more.
    async fn check_new_name(&self, view: &dyn View, path: &str) -> Result<()> {
        if path.len() > DEVICE_PATH_MAX || path == "/" {
            return Err(Error::invalid(format!(
                "an audit device needs a name of at most {DEVICE_PATH_MAX} bytes"
            )));
        }

        let state = self.state.load_full();
        if view.get(&name_key(path)).await?.is_some()
            || state.devices.iter().any(|opened| are_nested(&opened.record.path, path))
        {
            return Err(Error::invalid("path already in use"));
        }

        if state.devices.len() >= DEVICES_MAX {
            return Err(Error::invalid(format!(
                "the server has the maximum of {DEVICES_MAX} audit devices; disable one first"
            )));
        }
        Ok(())
    }

    /// Disables an audit device. Returns whether the device existed.
    pub async fn disable(&self, view: &dyn View, path: &str) -> Result<bool> {
        let state = self.state.load_full();
        let Some(opened) = find(&state, path) else { return Ok(false) };
        if opened.declared {
            return Err(Error::invalid("cannot disable configuration-managed audit device"));
        }

        delete_record(view, &opened.record).await?;

        let device = opened.record.path.clone();
        let remaining = state.devices.len() - 1;
        view.on_commit(Box::new(move || {
            tracing::warn!(device, remaining, "a client has disabled an audit device");
        }));

        let uuid = opened.record.uuid.clone();
        self.change_on_commit(view, move |old| {
            let kept = old.devices.iter().filter(|opened| opened.record.uuid != uuid);
            State::new(kept.cloned().collect(), old.headers.clone())
        });
        Ok(true)
    }

    /// Returns all audit devices, sorted by name. The option `headers` is replaced, because it
    /// usually contains credentials.
    pub fn list(&self) -> Vec<DeviceRecord> {
        let state = self.state.load();
        let mut all: Vec<_> = state.devices.iter().map(|opened| opened.record.clone()).collect();

        for headers in all.iter_mut().filter_map(|record| record.options.get_mut("headers")) {
            "redacted".clone_into(headers);
        }

        all.sort_by(|a, b| a.path.cmp(&b.path));
        all
    }

    /// Returns the HMAC of a text as it appears in the entries of an audit device.
    pub fn hash(&self, path: &str, input: &str) -> Result<String> {
        let state = self.state.load();
        match find(&state, path) {
            Some(opened) => Ok(opened.format.hash(input)),
            None => {
                let path = path.trim_matches('/');
                Err(Error::invalid(format!("unknown audit backend \"{path}/\"")))
            }
        }
    }

    /// Changes the active audit devices and audited headers when the transaction has committed.
    pub(crate) fn change_on_commit(
        &self,
        view: &dyn View,
        change: impl Fn(&State) -> State + Send + 'static,
    ) {
        let state = Arc::clone(&self.state);
        view.on_commit(Box::new(move || {
            state.rcu(|old| change(old));
        }));
    }
}

/// Returns the device with this name. On a performance secondary, a local device and a device of
/// the primary can have the same name. The local one is returned then.
fn find<'s>(state: &'s State, path: &str) -> Option<&'s Arc<OpenDevice>> {
    let path = path.trim_matches('/');
    let named = state.devices.iter().filter(|it| it.record.path.trim_end_matches('/') == path);
    named.min_by_key(|it| !it.record.local)
}

/// Reports whether one of two device names begins with the other. Both end in `/`.
fn are_nested(one: &str, other: &str) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Stores the record of a device, and its entry in the index of names.
pub(crate) fn put_record(view: &dyn View, record: &DeviceRecord) -> Result<()> {
    let value = serde_json::to_vec(record).map_err(Error::internal)?;
    view.put(&format!("{RECORDS}{}", record.uuid), value.into())?;
    view.put(&name_key(&record.path), Bytes::from(record.uuid.clone()))
}

/// Deletes the record of a device, its entry in the index of names, and its salt.
async fn delete_record(view: &dyn View, record: &DeviceRecord) -> Result<()> {
    let uuid = &record.uuid;
    view.delete(&format!("{RECORDS}{uuid}"))?;

    // On a performance secondary, a device of the primary may have taken the name.
    let name = name_key(&record.path);
    if !record.local || view.get(&name).await?.is_some_and(|owner| owner == uuid.as_bytes()) {
        view.delete(&name)?;
    }

    view.delete(&salt_key(uuid))
}

fn name_key(path: &str) -> String {
    format!("{NAMES}{}", path.trim_end_matches('/'))
}

/// Reads the audit devices that clients have enabled.
pub(crate) async fn stored_records(view: &dyn View) -> Result<Vec<DeviceRecord>> {
    let uuids = view.list(RECORDS, "", DEVICES_MAX).await?.keys;
    read_each(uuids, |uuid| async move { stored_record(view, &uuid).await }).await
}

pub(crate) async fn stored_record(view: &dyn View, uuid: &str) -> Result<Option<DeviceRecord>> {
    let key = format!("{RECORDS}{uuid}");
    let Some(value) = view.get(&key).await? else { return Ok(None) };
    serde_json::from_slice(&value).map(Some).map_err(|cause| {
        Error::internal(format!("the stored audit device configuration {key} is corrupt: {cause}"))
    })
}

/// Opens an audit device. `limits` is `None` for a device of the configuration. If the device
/// cannot be opened, the result is a placeholder that fails each write.
pub(crate) async fn open(
    view: &dyn View,
    record: DeviceRecord,
    limits: Option<&DeviceRestrictions>,
) -> Result<Arc<OpenDevice>> {
    let mut results = Results::default();
    let device = match record.open(limits) {
        Ok(device) => device,
        Err(error) => {
            let why = error.to_string();
            results = Results::failing(why.clone());
            failed_device(&record, limits, why)
        }
    };

    let format = record.format(&salt(view, &record.uuid).await?);
    Ok(Arc::new(OpenDevice { record, declared: limits.is_none(), format, device, results }))
}

/// Logs why a device cannot be opened, and returns a placeholder that fails each write.
fn failed_device(
    record: &DeviceRecord,
    limits: Option<&DeviceRestrictions>,
    why: String,
) -> Arc<dyn Device> {
    let remedy = match limits {
        Some(_) => "declare this device in an audit stanza of the configuration, and send SIGHUP",
        None => "correct its audit stanza in the configuration, and send SIGHUP",
    };
    tracing::error!(
        device = record.path.as_str(),
        error = why,
        remedy,
        "cannot open an audit device; requests are refused unless another audit device \
         records them"
    );

    Arc::new(FailedDevice {
        why,
        record: record.clone(),
        limits: limits.cloned(),
        opened: OnceLock::new(),
    })
}

/// Returns the salt of an audit device, and creates a random one if there is none.
async fn salt(view: &dyn View, uuid: &str) -> Result<String> {
    let key = salt_key(uuid);
    if let Some(salt) = view.get(&key).await? {
        return String::from_utf8(salt.into())
            .map_err(|_| Error::internal(format!("corrupt audit device salt {key}")));
    }

    let salt = crypto::random::uuid();
    view.put(&key, Bytes::from(salt.clone()))?;
    Ok(salt)
}

pub(crate) fn salt_key(uuid: &str) -> String {
    format!("audit/{uuid}/salt")
}

/// Fails if a new device has `log_raw` together with `filter` or `exclude`. These two options are
/// not supported, so the device would log the secrets that they exclude. Only `enable` checks this,
/// so a device that is already stored still opens.
fn refuse_raw_filters(record: &DeviceRecord) -> Result<()> {
    if logical::boolean(record.option("log_raw")) != Some(true) {
        return Ok(());
    }

    match ["filter", "exclude"].into_iter().find(|name| !record.option(name).is_empty()) {
        Some(name) => Err(Error::invalid(format!(
            "{name} is not supported, so log_raw would log all secrets; remove one of the two"
        ))),
        None => Ok(()),
    }
}
