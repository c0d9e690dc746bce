//! The exports of a component of WIT 0.1.

use wasmtime::{
    Store,
    component::{Instance, InstancePre},
};

use super::{bindings as earlier, convert};
use crate::{
    ProviderKind,
    wasm::{
        bindings::{storage, types::Op},
        host_state::HostState,
        instance::{GuestResult, absent},
    },
};

/// The positions of the plugin's interfaces among the component's exports. They are looked up once,
/// and apply to all instances.
pub(crate) struct Indices {
    provider: earlier::provider::GuestIndices,
    pub(crate) storage: Option<earlier::storage::GuestIndices>,
    seal: Option<earlier::seal::GuestIndices>,
}

/// The exported interfaces of an instance.
pub(crate) struct Exports {
    pub(crate) provider: earlier::provider::Guest,
    storage: Option<earlier::storage::Guest>,
    seal: Option<earlier::seal::Guest>,
}

impl Indices {
    /// Finds the interfaces of a plugin of this kind among the exports of a component.
    pub(crate) fn find(
        linked: &InstancePre<HostState>,
        kind: ProviderKind,
    ) -> wasmtime::Result<Self> {
        let storage =
            (kind == ProviderKind::Storage).then(|| earlier::storage::GuestIndices::new(linked));
        let seal = (kind == ProviderKind::Seal).then(|| earlier::seal::GuestIndices::new(linked));
        let provider = earlier::provider::GuestIndices::new(linked)?;
        Ok(Self { provider, storage: storage.transpose()?, seal: seal.transpose()? })
    }

    /// Returns the exported interfaces of a new instance.
    pub(crate) fn load(
        &self,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> wasmtime::Result<Exports> {
        Ok(Exports {
            provider: self.provider.load(&mut *store, instance)?,
            storage: self.storage.as_ref().map(|it| it.load(&mut *store, instance)).transpose()?,
            seal: self.seal.as_ref().map(|it| it.load(&mut *store, instance)).transpose()?,
        })
    }
}

impl Exports {
    pub(crate) fn storage(&self) -> wasmtime::Result<&earlier::storage::Guest> {
        self.storage.as_ref().ok_or_else(|| absent("storage"))
    }

    pub(crate) fn seal(&self) -> wasmtime::Result<&earlier::seal::Guest> {
        self.seal.as_ref().ok_or_else(|| absent("seal"))
    }

    /// Applies a batch. A single write uses `put` or `delete`, because `apply` is optional.
    pub(crate) async fn call_apply(
        &self,
        store: &mut Store<HostState>,
        op: Op,
        checks: Vec<storage::Check>,
        writes: Vec<storage::Write>,
    ) -> GuestResult<Vec<Vec<u8>>> {
        // WIT 0.1 returns no versions, so they are computed from the written values.
        let versions = writes.iter().map(convert::version).collect();
        let storage = self.storage()?;
        let op = op.into();

        // The last argument of each function is a fencing token, which the adapter never sends.
        let answer = match (checks.as_slice(), writes.as_slice()) {
            ([], [storage::Write::Put((key, value))]) => {
                storage.call_put(store, op, key, value, None).await?
            }
            ([], [storage::Write::Delete(key)]) => {
                storage.call_delete(store, op, key, None).await?
            }
            _ => {
                let checks: Vec<_> = checks.into_iter().map(convert::check).collect();
                let writes: Vec<_> = writes.into_iter().map(convert::write).collect();
                storage.call_apply(store, op, &checks, &writes, None).await?
            }
        };
        convert::answer(answer, |()| versions)
    }
}
