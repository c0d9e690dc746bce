//! The functions that the server offers to its plugins.

use crate::abi::{self, SrAnswer, SrBytes, SrHost, SrSetting};

/// Handle through which a native plugin calls the server that loaded it.
pub struct Host(SrHost);

// SAFETY: R2 of the header, the server's functions may be called from any thread.
unsafe impl Send for Host {}
// SAFETY: as above.
unsafe impl Sync for Host {}

impl Host {
    pub(super) const fn new(table: SrHost) -> Self {
        Self(table)
    }

    /// Reports whether the server keeps log lines of this level.
    pub fn log_enabled(&self, level: u32) -> bool {
        // SAFETY: the server's function with its `ctx`.
        self.0.log_enabled.is_some_and(|enabled| unsafe { enabled(self.0.ctx, level) } != 0)
    }

    /// Writes a line to the server's log. It must not contain values of entries or key material.
    pub fn log(&self, level: u32, target: &str, message: &str) {
        if let Some(log) = self.0.log {
            let target = target.as_bytes();
            let message = message.as_bytes();
            // SAFETY: as above. The texts are valid until the function returns.
            unsafe { log(self.0.ctx, level, SrBytes::of(target), SrBytes::of(message)) };
        }
    }

    /// Adds to the counter `plugin.<plugin>.<name>` of the server's metrics.
    pub fn add(&self, name: &str, labels: &[(&str, &str)], delta: u64) {
        self.metric(abi::COUNTER, name, labels, delta as f64);
    }

    /// Sets a gauge in the server's metrics.
    pub fn set(&self, name: &str, labels: &[(&str, &str)], value: f64) {
        self.metric(abi::GAUGE, name, labels, value);
    }

    /// Adds a value to a histogram in the server's metrics.
    pub fn observe(&self, name: &str, labels: &[(&str, &str)], value: f64) {
        self.metric(abi::HISTOGRAM, name, labels, value);
    }

    /// Fills a buffer with random bytes that are suitable for keys. Returns `false` if the server
    /// does not offer this.
    #[must_use]
    pub fn random(&self, out: &mut [u8]) -> bool {
        let Some(random) = self.0.random else { return false };
        // SAFETY: the server's function with its `ctx`, and a buffer of this length.
        unsafe { random(self.0.ctx, out.as_mut_ptr(), out.len()) };
        true
    }

    fn metric(&self, kind: u32, name: &str, labels: &[(&str, &str)], value: f64) {
        let Some(metric) = self.0.metric else { return };
        let pair = |(name, value): &(&str, &str)| SrSetting {
            name: SrBytes::of(name.as_bytes()),
            value: SrBytes::of(value.as_bytes()),
        };
        let labels: Vec<SrSetting> = labels.iter().map(pair).collect();
        let name = SrBytes::of(name.as_bytes());
        // SAFETY: the server's function with its `ctx`. The texts are valid until it returns.
        unsafe { metric(self.0.ctx, kind, name, labels.as_ptr(), labels.len(), value) };
    }

    /// Passes the plugin's answer to the server, which completes the call `op_id`.
    pub(super) fn done(&self, op_id: u64, answer: &SrAnswer) {
        if let Some(done) = self.0.done {
            // SAFETY: the server's function with its `ctx`, and an answer that is valid until it
            // returns.
            unsafe { done(self.0.ctx, op_id, answer) };
        }
    }

    /// Returns the time of the server's clock, to which the deadlines of calls refer.
    pub(super) fn now_ns(&self) -> u64 {
        // SAFETY: the server's function with its `ctx`.
        self.0.now_ns.map_or(0, |now| unsafe { now(self.0.ctx) })
    }

    /// Returns the number of runtime threads that the server suggests, or 0 for an older server.
    pub(super) const fn worker_threads(&self) -> u32 {
        self.0.worker_threads
    }
}
