//! A seal wrapper that records all calls for the conformance suite.

use async_trait::async_trait;
use plugin_api::{Blob, Op, Result, Seal, SealStatus, Secret};

use super::RecordedProvider;

#[async_trait]
impl Seal for RecordedProvider<dyn Seal> {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        self.recorder.record("status", || self.inner.status(op)).await
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        self.recorder.record("wrap", || self.inner.wrap(op, plaintext, aad)).await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        self.recorder.record("unwrap", || self.inner.unwrap(op, blob, aad)).await
    }
}
