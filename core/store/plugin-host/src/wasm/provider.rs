//! Implements the `Provider` trait for a WASM component. Opening it starts the first instance.

use std::sync::Arc;

use async_trait::async_trait;
use outlined::outlined;
use plugin_api::{Account, Error, Opened, Provider, Result, Settings};

use crate::{
    ProviderKind, check,
    wasm::{
        bindings::provider,
        component::CompiledComponent,
        convert,
        pool::{OpenedPool, Pool},
        storage::WasmStorage,
    },
};

/// A loaded WASM component as a provider.
pub(crate) struct WasmProvider {
    pub(crate) component: Arc<CompiledComponent>,
}

impl WasmProvider {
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
        )?;

        let claims_changes = opened.storage.is_some_and(|claimed| claimed.changes);
        check::ensure(
            !claims_changes || exports.has_storage_changes(),
            "open reported support for changes, but storage-changes is not exported",
        )
    }
}

#[async_trait]
#[outlined]
impl Provider for WasmProvider {
    fn name(&self) -> &str {
        &self.component.name
    }

    /// Only a granted key has credentials that the server knows.
    fn account(&self, _: Settings) -> Result<Option<Account>> {
        let account = self.component.http.as_ref().and_then(|http| http.key_account());
        account.unwrap_or_else(|| Err(Error::unsupported("reporting the account")))
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let settings = settings.into_values().into_iter().collect();
        let OpenedPool { pool, opened } = Pool::open(self.component.clone(), settings).await?;
        self.check(&opened)?;

        let pool = Arc::new(pool);
        let mut answer = Opened::default();
        if let Some(claimed) = opened.storage
            && self.component.indices.has_storage()
        {
            let capabilities = convert::capabilities(claimed)?;
            answer.storage = Some(Arc::new(WasmStorage { pool: pool.clone(), capabilities }));
        }
        if opened.ha_lock {
            answer.ha_lock = Some(pool.clone());
        }
        if self.component.kind == ProviderKind::Seal {
            answer.seal = Some(pool);
        }
        Ok(answer)
    }
}
