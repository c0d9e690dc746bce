//! Checks that this server can use stored audit devices, before it has to serve with them.

use logical::{Error, Result, View};

use crate::{Broker, DeclaredDevice, entry::EntryFormat, store::stored_records};

impl Broker {
    /// Opens and closes each device that [`load`](Self::load) would use with this view. With
    /// `writes_entry`, each must also accept a test entry. The devices in use do not change.
    pub async fn try_devices(
        &self,
        view: &dyn View,
        declared: &[DeclaredDevice],
        writes_entry: bool,
    ) -> Result<()> {
        let mut devices: Vec<_> = declared.iter().map(|it| (it.record(), None)).collect();
        for record in stored_records(view).await? {
            if !devices.iter().any(|(known, _)| known.path == record.path) {
                devices.push((record, Some(&self.restrictions)));
            }
        }
        for (record, limits) in devices {
            let path = &record.path;
            let named = |why| Error::invalid(format!("the audit device {path} fails: {why}"));
            // Closing a pipe would end the program that reads it.
            if record.kind == "file" && record.destination(limits).is_ok_and(|it| it.0.is_pipe()) {
                continue;
            }
            let device = record.open(limits).map_err(|error| named(error.to_string()))?;
            if writes_entry {
                let entry = EntryFormat::test_entry(self.clock.now());
                device.write(&entry).await.map_err(|error| named(error.to_string()))?;
            }
        }
        Ok(())
    }
}
