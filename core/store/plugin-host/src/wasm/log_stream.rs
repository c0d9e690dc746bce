//! The standard output of a WASM instance, written to the server's log.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncWrite, sink};
use tracing::Level;
use wasmtime_wasi::{
    cli::{IsTerminal, StdoutStream},
    p2::{OutputStream, Pollable, StreamError, StreamResult},
};

use crate::telemetry::{PluginTelemetry, SEARCHED_BYTES_MAX};

/// Maximum number of bytes that a WASM plugin can write to its log stream at once.
const WRITE_BYTES_MAX: usize = 64 << 10;

/// A WASM plugin's output stream whose lines are written to the server's log.
#[derive(Clone)]
pub(crate) struct LogStream {
    telemetry: Arc<PluginTelemetry>,
    level: Level,
    /// The WASM plugin's output since the last line break.
    line: Arc<Mutex<Vec<u8>>>,
}

impl LogStream {
    pub(crate) fn new(telemetry: Arc<PluginTelemetry>, level: Level) -> Self {
        Self { telemetry, level, line: Arc::default() }
    }

    /// Appends output, and logs each completed line. Discards the end of an overlong line.
    fn push(&self, bytes: &[u8]) {
        let mut line = self.line.lock();
        for byte in bytes {
            if *byte == b'\n' {
                self.telemetry.log(self.level, &String::from_utf8_lossy(&line), &[]);
                line.clear();
            } else if line.len() < SEARCHED_BYTES_MAX {
                line.push(*byte);
            }
        }
    }
}

impl StdoutStream for LogStream {
    /// Discards the output. Components of WASI 0.2 use `p2_stream` instead.
    fn async_stream(&self) -> Box<dyn AsyncWrite + Send + Sync> {
        Box::new(sink())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

impl IsTerminal for LogStream {
    fn is_terminal(&self) -> bool {
        false
    }
}

#[async_trait::async_trait]
impl Pollable for LogStream {
    async fn ready(&mut self) {}
}

#[async_trait::async_trait]
impl OutputStream for LogStream {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        // The write runs in the host, where the time limit does not interrupt it.
        if bytes.len() > WRITE_BYTES_MAX {
            return Err(StreamError::trap(
                "the plugin wrote more bytes to its log at once \
                than check-write allowed",
            ));
        }
        self.push(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(WRITE_BYTES_MAX)
    }
}
