//! The exported interfaces of a component.
//!
//! [`Indices`] locates the exports once for a compiled component. [`Exports`] has the callable
//! functions of one instance.

use wasmtime::component::{Instance, InstancePre};

use crate::{
    ProviderKind,
    wasm::{
        bindings::{
            ha_lock, provider,
            provider_extras::{self, Existing},
            seal, storage,
        },
        host_state::HostState,
        instance::{GuestResult, absent},
    },
};

type Store = wasmtime::Store<HostState>;

/// The function that opens the instances of a provider.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum OpenFunction {
    Open,
    /// `open-existing`, or `open` if the component does not export it.
    OpenExisting,
}

/// The positions of the plugin interfaces among the exports of a component.
pub(crate) struct Indices {
    provider: provider::GuestIndices,
    extras: Option<provider_extras::GuestIndices>,
    storage: Option<storage::GuestIndices>,
    ha_lock: Option<ha_lock::GuestIndices>,
    seal: Option<seal::GuestIndices>,
}

/// The exported interfaces of a WASM instance.
pub(crate) struct Exports {
    pub(crate) provider: provider::Guest,
    extras: Option<provider_extras::Guest>,
    storage: Option<storage::Guest>,
    ha_lock: Option<ha_lock::Guest>,
    seal: Option<seal::Guest>,
}

// === impl Indices ===

impl Indices {
    /// Finds the plugin interfaces among the exports of a component. The interface of the stanza's
    /// kind is required, and the others are optional.
    pub(crate) fn find(
        linked: &InstancePre<HostState>,
        kind: ProviderKind,
    ) -> wasmtime::Result<Self> {
        Ok(Self {
            provider: provider::GuestIndices::new(linked)?,
            extras: provider_extras::GuestIndices::new(linked).ok(),
            storage: require_if(kind == ProviderKind::Storage, storage::GuestIndices::new(linked))?,
            ha_lock: require_if(kind == ProviderKind::HaLock, ha_lock::GuestIndices::new(linked))?,
            seal: require_if(kind == ProviderKind::Seal, seal::GuestIndices::new(linked))?,
        })
    }

    /// Returns the exported interfaces of a new instance.
    pub(crate) fn load(&self, store: &mut Store, instance: &Instance) -> wasmtime::Result<Exports> {
        let provider = self.provider.load(&mut *store, instance)?;
        let extras = self.extras.as_ref().map(|found| found.load(&mut *store, instance));
        let storage = self.storage.as_ref().map(|found| found.load(&mut *store, instance));
        let ha_lock = self.ha_lock.as_ref().map(|found| found.load(&mut *store, instance));
        let seal = self.seal.as_ref().map(|found| found.load(&mut *store, instance));

        Ok(Exports {
            provider,
            extras: extras.transpose()?,
            storage: storage.transpose()?,
            ha_lock: ha_lock.transpose()?,
            seal: seal.transpose()?,
        })
    }

    /// Reports whether the component exports `provider-extras`, the optional interface with
    /// `account`, `inspect` and `open-existing`.
    pub(crate) fn has_extras(&self) -> bool {
        self.extras.is_some()
    }

    pub(crate) fn has_storage(&self) -> bool {
        self.storage.is_some()
    }

    pub(crate) fn has_ha_lock(&self) -> bool {
        self.ha_lock.is_some()
    }
}

/// Returns the interface if it was found. Its absence is an error only if it is required.
fn require_if<T>(is_required: bool, found: wasmtime::Result<T>) -> wasmtime::Result<Option<T>> {
    if is_required { found.map(Some) } else { Ok(found.ok()) }
}

// === impl Exports ===

impl Exports {
    pub(crate) fn extras(&self) -> wasmtime::Result<&provider_extras::Guest> {
        self.extras.as_ref().ok_or_else(|| absent("provider-extras"))
    }

    pub(crate) fn storage(&self) -> wasmtime::Result<&storage::Guest> {
        self.storage.as_ref().ok_or_else(|| absent("storage"))
    }

    pub(crate) fn ha_lock(&self) -> wasmtime::Result<&ha_lock::Guest> {
        self.ha_lock.as_ref().ok_or_else(|| absent("ha-lock"))
    }

    pub(crate) fn seal(&self) -> wasmtime::Result<&seal::Guest> {
        self.seal.as_ref().ok_or_else(|| absent("seal"))
    }

    pub(crate) async fn call_open(
        &self,
        store: &mut Store,
        function: OpenFunction,
        settings: &[(String, String)],
    ) -> GuestResult<Existing> {
        if function == OpenFunction::OpenExisting
            && let Some(extras) = &self.extras
        {
            return extras.call_open_existing(store, settings).await;
        }

        let opened = self.provider.call_open(store, settings).await?;
        Ok(opened.map(Existing::Open))
    }
}
