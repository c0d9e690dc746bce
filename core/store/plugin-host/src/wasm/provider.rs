//! Implements the `Provider` trait for a WASM component. Opening it starts the first instance.

use std::{sync::Arc, thread};

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{
    Account, Capabilities, Error, ErrorKind, Existing, Op, Opened, Provider, Result, Settings,
};

use crate::{
    ProviderKind, check,
    wasm::{
        bindings::provider,
        component::CompiledComponent,
        convert,
        exports::OpenFunction,
        grants::FolderAccess,
        ha_lock::WasmLock,
        instance::{GuestCall, Instance, guest_call},
        pool::{Effect, OpenedPool, Opening, Pool},
        storage::WasmStorage,
    },
};

/// A loaded WASM component as a provider.
pub(crate) struct WasmProvider {
    pub(crate) component: Arc<CompiledComponent>,
}

impl WasmProvider {
    /// Opens a pool of instances, and returns the contracts that they implement.
    async fn open_with(&self, function: OpenFunction, settings: Settings) -> Result<Existing> {
        let opening = Opening { function, settings: convert::settings(settings) };
        let (pool, opened) = match Pool::open(self.component.clone(), opening).await? {
            OpenedPool::Open(pool, opened) => (Arc::new(pool), opened),
            OpenedPool::NoTables(claimed) => {
                return convert::capabilities(claimed).map(Existing::NoTables);
            }
        };
        self.check(&opened)?;

        let mut answer = Opened::default();
        if let Some(claimed) = opened.storage
            && self.component.indices.has_storage()
        {
            let capabilities = convert::capabilities(claimed)?;
            answer.storage = Some(Arc::new(WasmStorage { pool: pool.clone(), capabilities }));
        }
        if opened.ha_lock {
            let renews_in_any_order = self.renews_in_any_order(&pool).await?;
            answer.ha_lock = Some(Arc::new(WasmLock { pool: pool.clone(), renews_in_any_order }));
        }
        if self.component.kind == ProviderKind::Seal {
            answer.seal = Some(pool);
        }
        Ok(Existing::Open(answer))
    }

    /// Asks the guest whether renewals of its HA lock may overlap. Returns `false` if it does not
    /// export that function.
    async fn renews_in_any_order(&self, pool: &Pool) -> Result<bool> {
        if !self.component.indices.has_extras() {
            return Ok(false);
        }

        let call = guest_call(|Instance { store, exports, .. }, _op| {
            Box::pin(async move { exports.extras()?.call_renews_in_any_order(store).await.map(Ok) })
        });
        pool.call(Op { deadline: self.component.call_limit() }, Effect::Read, call).await
    }

    /// Makes one call on a new instance that is not open and cannot write to its folders. Blocks
    /// for up to `call_time`.
    ///
    /// The caller may be a task, whose thread cannot run a second runtime. So the call gets a thread
    /// of its own.
    fn call_unopened<T: Send>(&self, call: GuestCall<T>) -> Result<T> {
        let failed = |why: &str| {
            self.component.error(ErrorKind::Internal, &format!("cannot be started: {why}"))
        };
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|why| failed(&why.to_string()))?;

            let asking = Instance::start_with(&self.component, FolderAccess::ReadOnly, call);
            let answer = runtime.block_on(async { Ok(asking.await?.answer) });
            // A file operation that has outlasted `call_time` must not delay the caller.
            runtime.shutdown_background();
            answer
        };

        thread::scope(|scope| {
            let thread = thread::Builder::new().spawn_scoped(scope, run);
            let thread = thread.map_err(|why| failed(&why.to_string()))?;
            thread.join().map_err(|_panic| failed("its thread panicked"))?
        })
    }

    /// Checks that the opened provider has the kind of its stanza and exports what it claims.
    fn check(&self, opened: &provider::Opened) -> Result<()> {
        let has_kind = match self.component.kind {
            ProviderKind::Storage => opened.storage.is_some(),
            ProviderKind::HaLock => opened.ha_lock,
            ProviderKind::Seal => opened.seal,
        };
        check::ensure(
            has_kind,
            "open did not return the kind of provider that the plugin stanza declares",
        )?;

        let exports = &self.component.indices;
        check::ensure(
            !opened.ha_lock || exports.has_ha_lock(),
            "open returned an HA lock, but the component does not export ha-lock",
        )
    }
}

#[async_trait]
#[outlined]
impl Provider for WasmProvider {
    fn name(&self) -> &str {
        &self.component.name
    }

    /// Returns the account of the granted key if there is one, because the guest never sees its
    /// credentials. Otherwise asks the guest.
    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        if let Some(account) = self.component.http.as_ref().and_then(|http| http.key_account()) {
            return account;
        }
        if !self.component.indices.has_extras() {
            return Err(Error::unsupported("reporting the account"));
        }

        let settings = convert::settings(settings);
        let call = guest_call(move |Instance { store, exports, .. }, _op| {
            Box::pin(async move { exports.extras()?.call_account(store, &settings).await })
        });
        Ok(self.call_unopened(call)?.map(convert::account))
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        if !self.component.indices.has_extras() {
            return Ok(None);
        }

        let settings = convert::settings(settings);
        let call = guest_call(move |Instance { store, exports, .. }, _op| {
            Box::pin(async move { exports.extras()?.call_inspect(store, &settings).await })
        });
        self.call_unopened(call)?.map(convert::capabilities).transpose()
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        match self.open_with(OpenFunction::Open, settings).await? {
            Existing::Open(opened) => Ok(opened),
            Existing::NoTables(_) => Err(check::violation("open reported missing tables")),
        }
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        self.open_with(OpenFunction::OpenExisting, settings).await
    }
}
