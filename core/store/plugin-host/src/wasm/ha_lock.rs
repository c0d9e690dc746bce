//! The HA lock contract for a component. Every answer of the guest is checked.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{HaLock, Op, Result};

use crate::wasm::{
    convert,
    instance::{Instance, guest_call},
    pool::{Effect, Pool},
};

/// An HA lock whose provider is a WASM component.
pub(crate) struct WasmLock {
    pub(crate) pool: Arc<Pool>,
    pub(crate) renews_in_any_order: bool,
}

#[async_trait]
#[outlined]
impl HaLock for WasmLock {
    /// Tries to acquire the HA lock. Returns `None` at once if another owner holds it, because a
    /// WASM component must not wait.
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move {
                let ttl = convert::milliseconds(ttl);
                exports.ha_lock()?.call_acquire(store, op, &key, &owner, ttl).await
            })
        });

        convert::granted(self.pool.call(op, Effect::Lock, call).await?, ttl)
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move {
                let ttl = convert::milliseconds(ttl);
                exports.ha_lock()?.call_renew(store, op, &key, &owner, ttl).await
            })
        });

        convert::granted(self.pool.call(op, Effect::Lock, call).await?, ttl)
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.ha_lock()?.call_release(store, op, &key, &owner).await })
        });
        self.pool.call(op, Effect::Lock, call).await
    }

    fn renews_in_any_order(&self) -> bool {
        self.renews_in_any_order
    }
}
