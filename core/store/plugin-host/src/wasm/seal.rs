//! The seal contract for a component. Every answer of the guest is checked.

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{Blob, Op, Result, Seal, SealStatus, Secret};

use crate::{
    check,
    wasm::{
        convert,
        instance::{Instance, guest_call},
        pool::{Effect, Pool},
    },
};

#[async_trait]
#[outlined]
impl Seal for Pool {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.seal()?.call_status(store, op).await })
        });
        convert::seal_status(self.call(op, Effect::Read, call).await?)
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let plaintext = plaintext.clone();
        let aad = aad.to_vec();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move {
                let plaintext = plaintext.expose();
                exports.seal()?.call_wrap(store, op, plaintext, &aad).await
            })
        });
        convert::wrapped(self.call(op, Effect::Read, call).await?)
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let blob = convert::blob(blob);
        let aad = aad.to_vec();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.seal()?.call_unwrap(store, op, &blob, &aad).await })
        });
        check::secret(self.call(op, Effect::Read, call).await?)
    }
}
