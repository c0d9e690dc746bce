//! Interface of audit devices.

use std::io;

use async_trait::async_trait;

/// A destination of audit entries.
#[async_trait]
pub trait Device: Send + Sync {
    /// Writes an audit entry, which ends with a newline. After `Ok`, the operating system has the
    /// entry.
    async fn write(&self, entry: &[u8]) -> io::Result<()>;

    /// Opens a new audit file after the old one was renamed, for log rotation.
    async fn reopen(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Audit device that could not be opened. It fails each write, so that requests are refused instead
/// of not being logged.
pub(crate) struct FailedDevice {
    pub why: String,
}

#[async_trait]
impl Device for FailedDevice {
    async fn write(&self, _entry: &[u8]) -> io::Result<()> {
        Err(io::Error::other(self.why.clone()))
    }
}
