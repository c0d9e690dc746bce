//! Finds the audit devices that fail or hang.
//!
//! A client can make a single entry fail, for example by its size. So a failed entry only causes a
//! test, and a device counts as failing when it refuses two test entries too.

use crate::{
    Broker, delivery::unless_stalled, device::STALL_TIME, entry::EntryFormat,
    open_device::EntryPurpose,
};

/// The audit devices that do not work.
#[derive(Debug, Default)]
pub struct AuditHealth {
    /// The name of each such device, and its error.
    pub failures: Vec<(String, String)>,
    /// Whether no request can be logged: each device fails or hangs.
    pub refuses_requests: bool,
}

impl Broker {
    /// Counts the last entry of each device as failed, so that all of them are tested.
    pub fn suspect_devices(&self) {
        for opened in &self.state.load().devices {
            opened.results.mark_failed();
        }
    }

    /// Writes a test entry to each device whose last entry has failed. So a repair is noticed even
    /// if a load balancer sends no more requests.
    pub async fn test_failed_devices(&self) {
        for opened in &self.state.load_full().devices {
            if opened.results.has_failed() && opened.device.busy_time() < STALL_TIME {
                let entry = EntryFormat::test_entry(self.clock.now());
                let test = opened.write_recorded(&entry, EntryPurpose::Test);
                // The result is recorded.
                drop(unless_stalled(&*opened.device, STALL_TIME, test).await);
            }
        }
    }

    /// Opens each device again whose last entry has failed, and then tests it.
    pub async fn retry_failed_devices(&self) {
        for opened in &self.state.load_full().devices {
            if opened.results.has_failed() && opened.device.busy_time() < STALL_TIME {
                // The test shows whether the device works.
                drop(unless_stalled(&*opened.device, STALL_TIME, opened.device.reopen()).await);
            }
        }
        self.test_failed_devices().await;
    }

    /// Reports whether the next entry will probably be logged without delay. That needs a device
    /// that has not stalled and has accepted its last entry, unless there are no devices.
    pub fn accepts_entries(&self) -> bool {
        let devices = &self.state.load().devices;
        devices.is_empty()
            || devices
                .iter()
                .any(|it| !it.results.has_failed() && it.device.busy_time() < STALL_TIME)
    }

    /// Returns the devices that do not work.
    pub fn health(&self) -> AuditHealth {
        let state = self.state.load();

        let mut failures = Vec::new();
        for opened in &state.devices {
            if let Some(error) = opened.failure() {
                failures.push((opened.record.path.clone(), error));
            }
        }

        // A server without audit devices accepts every request.
        let refuses_requests = !failures.is_empty() && failures.len() == state.devices.len();
        AuditHealth { failures, refuses_requests }
    }
}
