//! The seal of a native plugin.

use async_trait::async_trait;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};

use crate::native::{
    call::{NativeCall, Output},
    instance::Instance,
    storage::unexpected,
};

/// The largest secret that a seal wraps, in bytes. The server builds envelopes for larger data.
const PLAINTEXT_BYTES_MAX: usize = 64 << 10;

#[async_trait]
impl Seal for Instance {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        match self.call(op, NativeCall::Status).await? {
            Output::Status(status) => Ok(status),
            _ => Err(unexpected()),
        }
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let bytes = plaintext.expose().len();
        if bytes > PLAINTEXT_BYTES_MAX {
            let message =
                format!("the secret has {bytes} bytes, the limit is {PLAINTEXT_BYTES_MAX}");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }

        let call = NativeCall::Wrap { plaintext: plaintext.clone(), aad: aad.to_vec() };
        match self.call(op, call).await? {
            Output::Wrapped(blob) => Ok(blob),
            _ => Err(unexpected()),
        }
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let call = NativeCall::Unwrap { blob: blob.clone(), aad: aad.to_vec() };
        match self.call(op, call).await? {
            Output::Secret(secret) => Ok(secret),
            _ => Err(unexpected()),
        }
    }
}
