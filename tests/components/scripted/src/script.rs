//! The state of a scripted object: a digest of all arguments that it has received.
//!
//! The digest is the seed of each answer. So two objects give the same answers as long as they get
//! the same arguments. An argument that the boundary may round is reported instead.

use std::{sync::Mutex, time::Duration};

use plugin_api::{Op, Result, Settings};

use crate::values::Values;

/// The setting with the number of the error that each call returns.
pub(crate) const ERROR: &str = "error";
/// The key whose value is the storage's [`Report`].
pub(crate) const REPORT: &str = "report";

/// What a scripted object has received.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Report {
    /// Digest of all arguments that must arrive unchanged.
    pub(crate) digest: u64,
    /// Time until the last deadline, in nanoseconds.
    pub(crate) remaining: u128,
    /// The last argument that may be rounded: a limit, or a duration in nanoseconds.
    pub(crate) rounded: u128,
}

/// The source of an object's answers.
pub(crate) struct Script {
    error: Option<usize>,
    report: Mutex<Report>,
}

impl Report {
    pub(crate) fn encode(self) -> String {
        format!("{} {} {}", self.digest, self.remaining, self.rounded)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let mut numbers = str::from_utf8(bytes).unwrap().split(' ');
        let mut next = || numbers.next().unwrap().parse::<u128>().unwrap();
        Self { digest: next() as u64, remaining: next(), rounded: next() }
    }
}

impl Script {
    pub(crate) fn new(method: &str, settings: &Settings) -> Self {
        let error = settings.clone().take_number(ERROR).unwrap();
        let script = Self { error, report: Mutex::default() };

        for (name, value) in settings.clone().into_values() {
            script.record(method, &[name.as_bytes(), value.as_bytes()]);
        }
        script
    }

    pub(crate) fn report(&self) -> Report {
        *self.report.lock().unwrap()
    }

    /// Adds a call to the digest, which is FNV-1a.
    pub(crate) fn record(&self, method: &str, arguments: &[&[u8]]) {
        let mut report = self.report.lock().unwrap();

        for part in [method.as_bytes()].iter().chain(arguments) {
            for byte in (part.len() as u64).to_le_bytes().iter().chain(*part) {
                report.digest = (report.digest ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
            }
        }
    }

    pub(crate) fn record_deadline(&self, op: Op) {
        self.report.lock().unwrap().remaining = op.remaining().as_nanos();
    }

    pub(crate) fn record_limit(&self, limit: usize) {
        self.report.lock().unwrap().rounded = limit as u128;
    }

    pub(crate) fn record_duration(&self, duration: Duration) {
        self.report.lock().unwrap().rounded = duration.as_nanos();
    }

    /// Returns the values for a method that cannot fail. The digest does not change.
    pub(crate) fn values(&self) -> Values {
        Values::new(self.report().digest)
    }

    /// Records a call. Returns the values for its answer, or the error of the setting [`ERROR`].
    pub(crate) fn answer(&self, method: &str, arguments: &[&[u8]]) -> Result<Values> {
        self.record(method, arguments);

        let mut values = self.values();
        match self.error {
            Some(number) => Err(values.error(number)),
            None => Ok(values),
        }
    }

    /// Works like [`answer`](Self::answer), for a method with a deadline.
    pub(crate) fn call(&self, op: Op, method: &str, arguments: &[&[u8]]) -> Result<Values> {
        self.record_deadline(op);
        self.answer(method, arguments)
    }
}
