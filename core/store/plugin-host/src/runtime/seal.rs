//! Measures the calls of a seal that is in service.
//!
//! A call from the node passes `seal::AutoSeal`, [`MeasuredSeal`] and [`RetryingSeal`], which opens
//! the provider on demand. A reload builds a new chain instead of changing the old one.

pub(super) mod logins;
pub(super) mod retrying;

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Blob, Op, Result, Seal, SealStatus, Secret};

use self::retrying::RetryingSeal;
use crate::runtime::{
    failures::Access,
    metrics::{OperationMetrics, ProviderMetrics},
};

/// A seal with statistics about its calls.
pub(super) struct MeasuredSeal {
    pub(super) seal: RetryingSeal,
    status: Arc<OperationMetrics>,
    wrap: Arc<OperationMetrics>,
    unwrap: Arc<OperationMetrics>,
}

impl MeasuredSeal {
    pub(super) fn new(seal: RetryingSeal, metrics: &Arc<ProviderMetrics>) -> Self {
        Self {
            seal,
            status: metrics.operation("status", Access::Reads),
            wrap: metrics.operation("wrap", Access::Reads),
            unwrap: metrics.operation("unwrap", Access::Unwraps),
        }
    }
}

#[async_trait]
impl Seal for MeasuredSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let timer = self.status.start(op);
        timer.end(self.seal.status(op).await)
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let timer = self.wrap.start(op);
        timer.end(self.seal.wrap(op, plaintext, aad).await)
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let timer = self.unwrap.start(op);
        timer.end(self.seal.unwrap(op, blob, aad).await)
    }
}
