//! Implements the storage contract by calling a WASM component. Every answer of the guest is
//! checked.

use std::sync::Arc;

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{Capabilities, Check, Entry, Op, Page, Result, Storage, Version, Write};
use storage::is_lock_entry;

use crate::wasm::{
    convert,
    instance::{Instance, guest_call},
    pool::{Effect, Pool},
};

/// A storage whose provider is a WASM component.
pub(crate) struct WasmStorage {
    pub(crate) pool: Arc<Pool>,
    pub(crate) capabilities: Capabilities,
}

#[async_trait]
#[outlined]
impl Storage for WasmStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        // Calls for the entries of the server's HA lock and write gate overtake the waiting calls.
        let effect = if is_lock_entry(key) { Effect::Lock } else { Effect::Read };
        let key = key.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.storage()?.call_get(store, op, &key).await })
        });

        let entry = self.pool.call(op, effect, call).await?;
        convert::entry(entry, self.capabilities.max_value_bytes)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let guest_prefix = prefix.to_owned();
        let guest_after = after.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move {
                let limit = convert::number(limit);
                exports.storage()?.call_list(store, op, &guest_prefix, &guest_after, limit).await
            })
        });

        let page = self.pool.call(op, Effect::Read, call).await?;
        convert::page(page, prefix, after, limit)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let guest_checks: Vec<_> = checks.iter().map(convert::check).collect();
        let guest_writes: Vec<_> = writes.iter().map(convert::write).collect();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move {
                exports.storage()?.call_apply(store, op, &guest_checks, &guest_writes).await
            })
        });

        let is_for_lock = writes.iter().all(|write| is_lock_entry(write.key()));
        let effect = if is_for_lock { Effect::Lock } else { Effect::Write };
        match self.pool.call(op, effect, call).await {
            Ok(versions) => convert::versions(&versions, writes),
            Err(error) => Err(crate::check::batch_error(error, checks.len())),
        }
    }

    async fn health(&self, op: Op) -> Result<()> {
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.storage()?.call_health(store, op).await })
        });
        self.pool.call(op, Effect::Read, call).await
    }

    async fn close(&self) -> Result<()> {
        self.pool.close().await
    }
}
