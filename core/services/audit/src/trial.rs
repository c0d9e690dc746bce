//! Checks that this server can use stored audit devices, before it has to serve with them.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Error, Result, View};

use crate::{
    DeclaredDevice, Device, DeviceRecord, DeviceRestrictions, delivery::write_test,
    entry::EntryFormat, file::Destination, store::stored_records,
};

/// An audit device that this node would use as the active node.
pub struct DeviceTrial {
    /// The settings of the device.
    pub record: DeviceRecord,
    /// `None` for a device that the configuration declares.
    pub limits: Option<DeviceRestrictions>,
}

impl DeviceTrial {
    /// Returns the declared devices, and the stored ones that they do not hide.
    pub async fn all(
        view: &dyn View,
        declared: &[DeclaredDevice],
        limits: &DeviceRestrictions,
    ) -> Result<Vec<Self>> {
        let mut devices: Vec<Self> =
            declared.iter().map(|it| Self { record: it.record(), limits: None }).collect();

        for record in stored_records(view).await? {
            if !devices.iter().any(|known| known.record.path == record.path) {
                devices.push(Self { record, limits: Some(limits.clone()) });
            }
        }
        Ok(devices)
    }

    /// Opens the file of the device, or connects to its receiver. Writes no entry.
    pub async fn reach(self) -> Result<()> {
        if self.record.kind == "file" {
            let probed = tokio::task::spawn_blocking(move || self.probe_file()).await;
            return probed.map_err(Error::internal)?;
        }

        let opened = tokio::task::spawn_blocking(move || self.open()).await;
        let Some(device) = opened.map_err(Error::internal)?? else { return Ok(()) };
        device.reach().await.map_err(|error| Error::invalid(format!("{error}; check the receiver")))
    }

    /// Opens the device, writes a test entry, and closes the device. A named pipe passes without a
    /// test.
    pub async fn write_entry(&self, now: Timestamp) -> Result<()> {
        let Some(device) = self.open().map_err(|error| self.failure(error))? else { return Ok(()) };
        let entry = EntryFormat::test_entry(now);
        write_test(&*device, &entry).await.map_err(|error| self.failure(error))
    }

    fn probe_file(&self) -> Result<()> {
        let Destination { location, mode } = self.record.destination(self.limits.as_ref())?;
        location
            .probe(mode)
            .map_err(|it| Error::invalid(format!("{it}; check the path and its permissions")))
    }

    /// Returns `None` for a pipe, because closing it would end the program that reads it.
    fn open(&self) -> Result<Option<Arc<dyn Device>>> {
        let record = &self.record;
        let limits = self.limits.as_ref();

        if record.kind == "file" && record.destination(limits).is_ok_and(|it| it.location.is_pipe())
        {
            return Ok(None);
        }
        record.open(limits).map(Some)
    }

    fn failure(&self, cause: impl std::fmt::Display) -> Error {
        Error::invalid(format!("the audit device {} fails: {cause}", self.record.path))
    }
}
