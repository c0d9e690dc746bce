//! The HA lock contract for a component. Every answer of the guest is checked.

use std::time::Duration;

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{HaLock, Op, Result};

use crate::wasm::{
    convert,
    instance::{Instance, guest_call},
    pool::{Effect, Pool},
};

#[async_trait]
#[outlined]
impl HaLock for Pool {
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

        convert::granted(self.call(op, Effect::Lock, call).await?, ttl)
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

        convert::granted(self.call(op, Effect::Lock, call).await?, ttl)
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let call = guest_call(move |Instance { store, exports, .. }, op| {
            Box::pin(async move { exports.ha_lock()?.call_release(store, op, &key, &owner).await })
        });
        self.call(op, Effect::Lock, call).await
    }
}
