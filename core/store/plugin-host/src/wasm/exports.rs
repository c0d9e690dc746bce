//! The exported interfaces of a component. Calls go to the current version of the interfaces, or to
//! the adapter for an earlier one.
//!
//! [`Indices`] locates the exports once for a compiled component. [`Exports`] has the callable
//! functions of one instance.

use std::convert::identity;

use wasmtime::component::{Instance, InstancePre};

use crate::{
    EarlierContract, ProviderKind,
    compat::wit_0_1::{
        self,
        convert::{self, answer},
    },
    wasm::{
        bindings::{
            ha_lock, provider,
            provider_extras::{self, Existing},
            seal, storage, storage_changes,
            types::Op,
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
pub(crate) enum Indices {
    Current(Box<CurrentIndices>),
    Wit01(Box<wit_0_1::Indices>),
}

/// The positions of the plugin interfaces of the current version.
pub(crate) struct CurrentIndices {
    provider: provider::GuestIndices,
    extras: Option<provider_extras::GuestIndices>,
    storage: Option<storage::GuestIndices>,
    storage_changes: Option<storage_changes::GuestIndices>,
    ha_lock: Option<ha_lock::GuestIndices>,
    seal: Option<seal::GuestIndices>,
}

/// The exported interfaces of a WASM instance.
pub(crate) enum Exports {
    Current(Box<CurrentExports>),
    Wit01(Box<wit_0_1::Exports>),
}

/// The exported interfaces of an instance of the current version.
pub(crate) struct CurrentExports {
    provider: provider::Guest,
    extras: Option<provider_extras::Guest>,
    storage: Option<storage::Guest>,
    storage_changes: Option<storage_changes::Guest>,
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
        earlier: Option<EarlierContract>,
    ) -> wasmtime::Result<Self> {
        if earlier.is_some() {
            return Ok(Self::Wit01(Box::new(wit_0_1::Indices::find(linked, kind)?)));
        }
        Ok(Self::Current(Box::new(CurrentIndices::find(linked, kind)?)))
    }

    /// Returns the exported interfaces of a new instance.
    pub(crate) fn load(&self, store: &mut Store, instance: &Instance) -> wasmtime::Result<Exports> {
        match self {
            Self::Current(it) => Ok(Exports::Current(Box::new(it.load(store, instance)?))),
            Self::Wit01(it) => Ok(Exports::Wit01(Box::new(it.load(store, instance)?))),
        }
    }

    /// Reports whether the component exports `provider-extras`, the optional interface with
    /// `account`, `inspect` and `open-existing`.
    pub(crate) fn has_extras(&self) -> bool {
        matches!(self, Self::Current(it) if it.extras.is_some())
    }

    pub(crate) fn has_storage(&self) -> bool {
        match self {
            Self::Current(it) => it.storage.is_some(),
            Self::Wit01(it) => it.storage.is_some(),
        }
    }

    pub(crate) fn has_storage_changes(&self) -> bool {
        matches!(self, Self::Current(it) if it.storage_changes.is_some())
    }

    pub(crate) fn has_ha_lock(&self) -> bool {
        matches!(self, Self::Current(it) if it.ha_lock.is_some())
    }
}

// === impl CurrentIndices ===

impl CurrentIndices {
    fn find(linked: &InstancePre<HostState>, kind: ProviderKind) -> wasmtime::Result<Self> {
        Ok(Self {
            provider: provider::GuestIndices::new(linked)?,
            extras: provider_extras::GuestIndices::new(linked).ok(),
            storage: require_if(kind == ProviderKind::Storage, storage::GuestIndices::new(linked))?,
            storage_changes: storage_changes::GuestIndices::new(linked).ok(),
            ha_lock: require_if(kind == ProviderKind::HaLock, ha_lock::GuestIndices::new(linked))?,
            seal: require_if(kind == ProviderKind::Seal, seal::GuestIndices::new(linked))?,
        })
    }

    fn load(&self, store: &mut Store, instance: &Instance) -> wasmtime::Result<CurrentExports> {
        let provider = self.provider.load(&mut *store, instance)?;
        let extras = self.extras.as_ref().map(|it| it.load(&mut *store, instance));
        let storage = self.storage.as_ref().map(|it| it.load(&mut *store, instance));
        let changes = self.storage_changes.as_ref().map(|it| it.load(&mut *store, instance));
        let ha_lock = self.ha_lock.as_ref().map(|it| it.load(&mut *store, instance));
        let seal = self.seal.as_ref().map(|it| it.load(&mut *store, instance));

        Ok(CurrentExports {
            provider,
            extras: extras.transpose()?,
            storage: storage.transpose()?,
            storage_changes: changes.transpose()?,
            ha_lock: ha_lock.transpose()?,
            seal: seal.transpose()?,
        })
    }
}

/// Returns the interface if it was found. Its absence is an error only if it is required.
fn require_if<T>(is_required: bool, found: wasmtime::Result<T>) -> wasmtime::Result<Option<T>> {
    if is_required { found.map(Some) } else { Ok(found.ok()) }
}

// === impl Exports ===

impl Exports {
    pub(crate) fn extras(&self) -> wasmtime::Result<&provider_extras::Guest> {
        self.current().and_then(|it| it.extras.as_ref()).ok_or_else(|| absent("provider-extras"))
    }

    pub(crate) fn storage_changes(&self) -> wasmtime::Result<&storage_changes::Guest> {
        let found = self.current().and_then(|it| it.storage_changes.as_ref());
        found.ok_or_else(|| absent("storage-changes"))
    }

    pub(crate) fn ha_lock(&self) -> wasmtime::Result<&ha_lock::Guest> {
        self.current().and_then(|it| it.ha_lock.as_ref()).ok_or_else(|| absent("ha-lock"))
    }

    fn current(&self) -> Option<&CurrentExports> {
        match self {
            Self::Current(it) => Some(it),
            Self::Wit01(_) => None,
        }
    }

    pub(crate) async fn call_open(
        &self,
        store: &mut Store,
        function: OpenFunction,
        settings: &[(String, String)],
    ) -> GuestResult<Existing> {
        if function == OpenFunction::OpenExisting
            && let Ok(extras) = self.extras()
        {
            return extras.call_open_existing(store, settings).await;
        }

        let opened = match self {
            Self::Current(it) => it.provider.call_open(store, settings).await?,
            Self::Wit01(it) => {
                answer(it.provider.call_open(store, settings).await?, convert::opened)?
            }
        };
        Ok(opened.map(Existing::Open))
    }

    pub(crate) async fn call_close(&self, store: &mut Store) -> GuestResult<()> {
        match self {
            Self::Current(it) => it.provider.call_close(store).await,
            Self::Wit01(it) => answer(it.provider.call_close(store).await?, identity),
        }
    }

    pub(crate) async fn call_get(
        &self,
        store: &mut Store,
        op: Op,
        key: &str,
    ) -> GuestResult<Option<storage::Entry>> {
        match self {
            Self::Current(it) => it.storage()?.call_get(store, op, key).await,
            Self::Wit01(it) => {
                answer(it.storage()?.call_get(store, op.into(), key).await?, convert::entry)
            }
        }
    }

    pub(crate) async fn call_list(
        &self,
        store: &mut Store,
        op: Op,
        prefix: &str,
        after: &str,
        limit: u32,
    ) -> GuestResult<storage::Page> {
        match self {
            Self::Current(it) => it.storage()?.call_list(store, op, prefix, after, limit).await,
            Self::Wit01(it) => answer(
                it.storage()?.call_list(store, op.into(), prefix, after, limit).await?,
                convert::page,
            ),
        }
    }

    pub(crate) async fn call_apply(
        &self,
        store: &mut Store,
        op: Op,
        checks: Vec<storage::Check>,
        writes: Vec<storage::Write>,
    ) -> GuestResult<Vec<Vec<u8>>> {
        match self {
            Self::Current(it) => it.storage()?.call_apply(store, op, &checks, &writes).await,
            Self::Wit01(it) => it.call_apply(store, op, checks, writes).await,
        }
    }

    pub(crate) async fn call_health(&self, store: &mut Store, op: Op) -> GuestResult<()> {
        match self {
            Self::Current(it) => it.storage()?.call_health(store, op).await,
            Self::Wit01(it) => answer(it.storage()?.call_health(store, op.into()).await?, identity),
        }
    }

    pub(crate) async fn call_status(
        &self,
        store: &mut Store,
        op: Op,
    ) -> GuestResult<seal::SealStatus> {
        match self {
            Self::Current(it) => it.seal()?.call_status(store, op).await,
            Self::Wit01(it) => {
                answer(it.seal()?.call_status(store, op.into()).await?, convert::seal_status)
            }
        }
    }

    pub(crate) async fn call_wrap(
        &self,
        store: &mut Store,
        op: Op,
        plaintext: &[u8],
        aad: &[u8],
    ) -> GuestResult<seal::Blob> {
        match self {
            Self::Current(it) => it.seal()?.call_wrap(store, op, plaintext, aad).await,
            Self::Wit01(it) => answer(
                it.seal()?.call_wrap(store, op.into(), plaintext, aad).await?,
                convert::wrapped,
            ),
        }
    }

    pub(crate) async fn call_unwrap(
        &self,
        store: &mut Store,
        op: Op,
        blob: seal::Blob,
        aad: &[u8],
    ) -> GuestResult<Vec<u8>> {
        match self {
            Self::Current(it) => it.seal()?.call_unwrap(store, op, &blob, aad).await,
            Self::Wit01(it) => answer(
                it.seal()?.call_unwrap(store, op.into(), &convert::blob(blob), aad).await?,
                identity,
            ),
        }
    }

    pub(crate) async fn call_random(
        &self,
        store: &mut Store,
        op: Op,
        length: u32,
    ) -> GuestResult<Vec<u8>> {
        match self {
            Self::Current(it) => it.seal()?.call_random(store, op, length).await,
            Self::Wit01(it) => {
                answer(it.seal()?.call_random(store, op.into(), length).await?, identity)
            }
        }
    }
}

// === impl CurrentExports ===

impl CurrentExports {
    fn storage(&self) -> wasmtime::Result<&storage::Guest> {
        self.storage.as_ref().ok_or_else(|| absent("storage"))
    }

    fn seal(&self) -> wasmtime::Result<&seal::Guest> {
        self.seal.as_ref().ok_or_else(|| absent("seal"))
    }
}
