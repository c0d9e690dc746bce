//! Trial runs, which test that a program starts before a mount uses it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use crypto::Secret;
use logical::{
    Data, EntityFacts, Error, HostFacts, MountInfo, Page, PluginHost, PluginId, PluginMount,
    ProcessHost, Program, ProgramKind, Result, Wrap, WrapInfo,
};
use parking_lot::Mutex;

use crate::{
    database, instance::Instance, launch_spec::LaunchSpec, launcher::check_folders, link::Link,
    shared_state::SharedState, start_error::StartError,
};

/// Maximum number of the entries that a program can store while it is tried out.
const ENTRIES_MAX: usize = 64;

impl SharedState {
    /// Starts a program on an empty storage in memory, and returns the version that it reports.
    ///
    /// Unlike other starts, a trial fails if a granted path does not exist, because the path may be
    /// misspelled.
    pub(crate) async fn try_out(
        &self,
        launch: LaunchSpec,
        mount: MountInfo,
    ) -> Result<String, StartError> {
        let _running = self.trials.acquire().await;
        if !launch.rights.is_trusted {
            let folders = launch.rights.folders.clone();
            let checked = tokio::task::spawn_blocking(move || check_folders(&folders)).await;
            checked.map_err(|error| error.to_string())??;
        }

        let Program { kind, name, version, .. } = launch.program.clone();
        let plugin = PluginId { kind, name, version };
        let settings =
            PluginMount { plugin, uuid: crypto::random::uuid(), options: mount.options.clone() };
        let host: Arc<dyn PluginHost> = Arc::new(TrialHost::new(mount));

        match kind {
            ProgramKind::Database => database::try_out(self, launch, host).await,
            ProgramKind::Kms => Link::open(self, launch, host).await.map(|_| String::new()),
            ProgramKind::Auth | ProgramKind::Secret => {
                let instance = Instance::set_up(self, launch, &settings, &host).await?;
                Ok(instance.link.version().await)
            }
        }
    }
}

/// The host of a program without a mount: a trial run, or a KMS plugin. It has a small storage in
/// memory, and never ends the process.
pub(crate) struct TrialHost {
    /// A random group, so that no mount shares the process.
    group: String,
    mount: MountInfo,
    entries: Mutex<BTreeMap<String, Bytes>>,
}

impl TrialHost {
    pub(crate) fn new(mount: MountInfo) -> Self {
        Self { group: crypto::random::uuid(), mount, entries: Mutex::default() }
    }
}

fn not_mounted<T>() -> Result<T> {
    Err(Error::invalid("the plugin is not mounted yet"))
}

#[async_trait]
impl ProcessHost for TrialHost {
    fn group(&self) -> &str {
        &self.group
    }

    fn check_may_run(&self) -> Result<()> {
        Ok(())
    }

    async fn must_end(&self) {
        std::future::pending::<()>().await;
    }

    fn time_left(&self) -> Option<Duration> {
        None
    }
}

#[async_trait]
impl PluginHost for TrialHost {
    async fn program(&self) -> Result<Program> {
        not_mounted()
    }

    fn facts(&self) -> Result<HostFacts> {
        Ok(HostFacts { mount: self.mount.clone(), ..HostFacts::default() })
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        Ok(self.entries.lock().get(key).cloned())
    }

    async fn list(&self, prefix: &str, after: &str, _: usize) -> Result<Page> {
        let entries = self.entries.lock();
        let names =
            entries.keys().filter_map(|key| key.strip_prefix(prefix)?.split_inclusive('/').next());
        let mut keys: Vec<String> = names.filter(|name| *name > after).map(str::to_owned).collect();
        keys.dedup();
        Ok(Page { keys, more: false })
    }

    async fn write(&self, key: &str, value: Option<Bytes>) -> Result<()> {
        let mut entries = self.entries.lock();
        match value {
            Some(_) if entries.len() >= ENTRIES_MAX => return not_mounted(),
            Some(value) => entries.insert(key.to_owned(), value),
            None => entries.remove(key),
        };
        Ok(())
    }

    async fn entity(&self, _: &str) -> Result<Option<EntityFacts>> {
        Ok(None)
    }

    async fn password(&self, _: &str) -> Result<Secret<String>> {
        not_mounted()
    }

    async fn wrap(&self, _: Data, _: Wrap) -> Result<WrapInfo> {
        not_mounted()
    }
}
