//! The provider of a native plugin. Methods that the plugin's function tables lack go through its
//! *channel*, an optional connection for messages (`plugin_api::channel`).

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{
    Account, Capabilities, Error, ErrorKind, Existing, Op, Opened, Provider, Result, Settings,
    Storage, Transport, abi,
    channel::{Instances, RemoteBackend, RemoteProvider},
};

use crate::{
    ProviderKind,
    check::ensure,
    native::{
        call::{NativeCall, OpenResult, Output},
        ha_lock::NativeLock,
        library::Library,
        storage::{NativeStorage, unexpected},
    },
};

/// Time limit for reading the files of a clustered backend, which may include a long log.
const LOCAL_OPEN_MAX: Duration = Duration::from_secs(24 * 3600);

/// The provider of a loaded library. It is dropped when a reload has replaced the library.
pub(super) struct NativeProvider {
    library: &'static Library,
    /// The methods that go through the channel, if the plugin has one.
    remote: Option<RemoteProvider>,
}

impl NativeProvider {
    /// Creates the provider of a library. Call this once for a library.
    pub(super) fn new(library: &'static Library) -> Self {
        let channel = library.channel.get();
        let remote = channel.map(|channel| RemoteProvider::new(channel, Arc::new(library)));
        Self { library, remote }
    }
}

impl Drop for NativeProvider {
    /// Lets the library's last idle thread end. The library itself is never unloaded.
    fn drop(&mut self) {
        self.library.threads.retire();
    }
}

#[async_trait]
impl Provider for NativeProvider {
    fn name(&self) -> &str {
        &self.library.name
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let settings = settings.into_values().into_iter().collect();
        let opened = self.library.open_instance(NativeCall::Open { settings }).await?;
        self.library.check_kind(&opened)?;
        Ok(opened)
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        let Some(remote) = &self.remote else { return self.open(settings).await };
        let opened = remote.open_clustered(settings, transport).await?;

        let has_cluster = opened.storage.as_deref().and_then(Storage::clustered).is_some();
        ensure(has_cluster, "it opened a clustered storage without a node")?;
        Ok(opened)
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        match &self.remote {
            Some(remote) => remote.account(settings),
            None => Err(Error::unsupported("reporting the account")),
        }
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        let Some(remote) = &self.remote else { return Ok(None) };
        match remote.inspect(settings) {
            Err(error) if error.kind == ErrorKind::Unsupported => Ok(None),
            inspected => inspected,
        }
    }

    /// Opens the backend through the channel. Falls back to `open` if the plugin cannot do that,
    /// unless the backend is clustered.
    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        let library = self.library;

        if let Some(remote) = &self.remote {
            let time = if library.is_clustered { LOCAL_OPEN_MAX } else { library.call_time };
            let op = Op::within(time);
            // The argument `false` marks an ordinary call. Only calls for the HA lock overtake
            // others.
            let _admitted = library.concurrency.permit(false, op.deadline).await?;

            match remote.open_existing(op, settings.clone()).await {
                Err(error) if error.kind == ErrorKind::Unsupported && !library.is_clustered => {}
                Ok(Existing::Open(opened)) => {
                    library.check_kind(&opened)?;
                    return Ok(Existing::Open(opened));
                }
                existing => return existing,
            }
        }

        // The plugin has no channel, or does not support `open_existing`.
        self.open(settings).await.map(Existing::Open)
    }
}

#[async_trait]
impl Instances for &'static Library {
    async fn open_object(&self, object: RemoteBackend) -> Result<Opened> {
        self.open_instance(NativeCall::OpenObject { object }).await
    }
}

impl Library {
    /// Calls a function that opens an instance, and returns the contracts of that instance.
    async fn open_instance(&'static self, call: NativeCall) -> Result<Opened> {
        let output = self.call(Op::within(self.call_time), None, call).await?;
        let Output::Opened(result) = output else { return Err(unexpected()) };
        let OpenResult { instance, interfaces, capabilities, renews_in_any_order } = result;

        let mut opened = Opened::default();
        if interfaces & abi::STORAGE != 0 {
            let storage = NativeStorage {
                instance: instance.clone(),
                capabilities,
                is_clustered: self.is_clustered,
            };
            opened.storage = Some(Arc::new(storage));
        }
        if interfaces & abi::HA_LOCK != 0 {
            let lock = NativeLock { instance: instance.clone(), renews_in_any_order };
            opened.ha_lock = Some(Arc::new(lock));
        }
        if interfaces & abi::SEAL != 0 {
            opened.seal = Some(Arc::new(instance));
        }
        Ok(opened)
    }

    /// Fails unless an instance has the contract that the plugin's stanza names.
    fn check_kind(&self, opened: &Opened) -> Result<()> {
        let (has_contract, kind) = match self.kind {
            ProviderKind::Storage => (opened.storage.is_some(), "storage"),
            ProviderKind::HaLock => (opened.ha_lock.is_some(), "HA lock"),
            ProviderKind::Seal => (opened.seal.is_some(), "seal"),
        };
        ensure(has_contract, &format!("it opened an instance that provides no {kind}"))
    }
}
