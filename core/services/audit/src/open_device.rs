//! An open audit device, with the results of its latest writes. `health` reads these results.

use std::{io, sync::Arc, time::Duration};

use parking_lot::Mutex;

use crate::{Device, DeviceRecord, entry::EntryFormat};

/// Duration of one write from which a device counts as hanging.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Number of failed tests in a row that count as a failure. A remote device pauses after an error, so
/// the first test may not be sent.
const FAILED_TESTS_MIN: u32 = 2;

/// An open audit device and its entry format.
pub(crate) struct OpenDevice {
    pub record: DeviceRecord,
    /// Whether the configuration declares the audit device.
    pub declared: bool,
    pub format: EntryFormat,
    pub device: Arc<dyn Device>,
    pub results: Results,
}

/// Why an entry is written.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum EntryPurpose {
    /// The entry records a request or a response.
    Audit,
    /// The entry only tests the device.
    Test,
}

/// The latest results of one device.
#[derive(Default)]
pub(crate) struct Results(Mutex<State>);

#[derive(Default)]
struct State {
    has_failed: bool,
    /// Number of failed tests since the last accepted entry.
    failed_tests: u32,
    /// Error of the tests, or of the opening.
    failure: Option<String>,
}

impl Results {
    /// Returns the results of a device that could not be opened.
    pub(crate) fn failing(why: String) -> Self {
        Self(Mutex::new(State { has_failed: true, failure: Some(why), ..State::default() }))
    }

    /// Reports whether the last entry has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.0.lock().has_failed
    }

    /// Counts the last entry as failed.
    pub(crate) fn mark_failed(&self) {
        self.0.lock().has_failed = true;
    }
}

impl OpenDevice {
    /// Writes an audit entry. Returns whether the device accepted it.
    pub(crate) async fn write(&self, entry: &[u8], request: &str) -> bool {
        match self.write_recorded(entry, EntryPurpose::Audit).await {
            Ok(()) => true,
            Err(error) => {
                let device = self.record.path.as_str();
                tracing::error!(
                    device,
                    request,
                    %error,
                    "an audit device did not accept an entry; the request fails unless another \
                     device accepts the entry"
                );
                false
            }
        }
    }

    /// Writes an entry, and records the result.
    pub(crate) async fn write_recorded(
        &self,
        entry: &[u8],
        purpose: EntryPurpose,
    ) -> io::Result<()> {
        let result = self.device.write(entry).await;

        let mut state = self.results.0.lock();
        state.has_failed = result.is_err();
        match &result {
            Ok(()) => {
                state.failed_tests = 0;
                state.failure = None;
            }
            Err(error) if purpose == EntryPurpose::Test => {
                state.failed_tests = state.failed_tests.saturating_add(1);
                if state.failed_tests >= FAILED_TESTS_MIN {
                    state.failure = Some(error.to_string());
                }
            }
            Err(_) => {}
        }

        result
    }

    /// Returns why the device does not work, or `None` if it works.
    pub(crate) fn failure(&self) -> Option<String> {
        let state = self.results.0.lock();

        if self.device.busy_time() >= SILENCE_MAX {
            return Some(format!("it has not answered for {} s", SILENCE_MAX.as_secs()));
        }
        state.failure.clone()
    }
}
