//! Checks that this server can use stored audit devices, before it has to serve with them.

use std::sync::Arc;

use logical::{Error, Result, View};

use crate::{
    Broker, DeclaredDevice, Device, DeviceRecord, DeviceRestrictions, delivery::write_test,
    entry::EntryFormat, store::stored_records,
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

    fn probe_file(&self) -> Result<()> {
        let (location, mode) = self.record.destination(self.limits.as_ref())?;
        location
            .probe(mode)
            .map_err(|it| Error::invalid(format!("{it}; check the path and its permissions")))
    }

    /// Returns `None` for a pipe, because closing it would end the program that reads it.
    fn open(&self) -> Result<Option<Arc<dyn Device>>> {
        let (record, limits) = (&self.record, self.limits.as_ref());
        if record.kind == "file" && record.destination(limits).is_ok_and(|it| it.0.is_pipe()) {
            return Ok(None);
        }
        record.open(limits).map(Some)
    }

    fn failure(&self, cause: impl std::fmt::Display) -> Error {
        Error::invalid(format!("the audit device {} fails: {cause}", self.record.path))
    }
}

impl Broker {
    /// Opens and closes each device that [`load`](Self::load) would use with this view. With
    /// `writes_entry`, each must also accept a test entry. The devices in use do not change.
    pub async fn try_devices(
        &self,
        view: &dyn View,
        declared: &[DeclaredDevice],
        writes_entry: bool,
    ) -> Result<()> {
        self.try_each(view, declared, writes_entry).await?.into_iter().collect()
    }

    /// Reports whether requests could be logged with this view: one device accepts a test entry, or
    /// there is none.
    pub async fn would_log(&self, view: &dyn View, declared: &[DeclaredDevice]) -> Result<bool> {
        let results = self.try_each(view, declared, true).await?;
        Ok(results.is_empty() || results.iter().any(Result::is_ok))
    }

    async fn try_each(
        &self,
        view: &dyn View,
        declared: &[DeclaredDevice],
        writes_entry: bool,
    ) -> Result<Vec<Result<()>>> {
        let mut results = Vec::new();
        for trial in DeviceTrial::all(view, declared, &self.restrictions).await? {
            results.push(self.try_one(&trial, writes_entry).await);
        }
        Ok(results)
    }

    async fn try_one(&self, trial: &DeviceTrial, writes_entry: bool) -> Result<()> {
        let opened = trial.open().map_err(|error| trial.failure(error))?;
        let Some(device) = opened.filter(|_| writes_entry) else { return Ok(()) };
        let entry = EntryFormat::test_entry(self.clock.now());
        write_test(&*device, &entry).await.map_err(|error| trial.failure(error))
    }
}
