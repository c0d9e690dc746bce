//! Access to the seal under test.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Blob, Result, Seal};

use super::Sample;
use crate::{Environment, Network};

/// Factory that opens the seal for the conformance suite. Only [`open`](Self::open) is mandatory.
#[async_trait]
pub trait Factory: Send + Sync {
    /// Opens the seal under test. It must use the same key each time.
    async fn open(&self) -> Result<Arc<dyn Seal>>;

    /// Opens another instance of the seal, as another node does. Implement this if
    /// [`open`](Self::open) always returns the same instance.
    async fn second(&self) -> Result<Arc<dyn Seal>> {
        self.open().await
    }

    /// Starts a new process that opens the seal and calls [`Sample::of`]. Returns `None` if this is
    /// not possible. The suite makes two such calls at the same time.
    async fn sample_of_new_process(&self) -> Result<Option<Sample>> {
        Ok(None)
    }

    /// Opens the seal with an additional setting. Returns `None` if the seal has no settings.
    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        let _ = (name, value);
        None
    }

    /// Opens the seal with settings that refer to a file or variable without a grant. Returns
    /// `None` if the seal needs no grants.
    async fn open_ungranted(&self) -> Option<Result<Arc<dyn Seal>>> {
        None
    }

    /// Returns whether the seal authenticates `aad`. This must not change between releases.
    fn binds_aad(&self) -> Option<bool> {
        None
    }

    /// Reports whether the seal can know why a call has failed. The protocol of OpenBao's KMS
    /// plugins does not tell.
    fn classifies_errors(&self) -> bool {
        true
    }

    /// Returns blobs that earlier releases have encrypted with the key of [`open`](Self::open).
    fn golden(&self) -> Vec<Golden> {
        Vec::new()
    }

    /// Rotates the tested seal's key and opens the seal again. Returns `None` if this is not
    /// possible.
    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        Ok(None)
    }

    /// Disables or enables the tested seal's key in its service, such as a KMS or an HSM. Returns
    /// `false` if this is not possible.
    async fn disable(&self, disabled: bool) -> Result<bool> {
        let _ = disabled;
        Ok(false)
    }

    /// Returns network access to the tested seal's service, such as a KMS, if the seal connects to
    /// it over TCP.
    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        None
    }

    /// Returns access to the tested provider's log, backend service and clock.
    fn environment(&self) -> &dyn Environment {
        &()
    }
}

/// A secret that an earlier release of the seal encrypted, and that the current release must
/// decrypt.
#[derive(Clone, Debug)]
pub struct Golden {
    /// Version of the seal release that encrypted the blob, for example `0.1.0`.
    pub release: String,
    /// Secret as an earlier release of the seal has encrypted it.
    pub blob: Blob,
    /// Additional authenticated data with which the seal's earlier release encrypted the secret.
    pub aad: Vec<u8>,
    /// Plaintext to which the earlier release's blob must decrypt. Do not use a real secret.
    pub plaintext: Vec<u8>,
}
