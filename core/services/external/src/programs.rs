//! The entry point of the crate: the server's view of its external plugins.

use std::{
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

use async_trait::async_trait;
use config::Config;
use logical::{
    Backend, DatabaseHost, DatabasePlugins, Error, MountInfo, PluginHost, PluginMount, Program,
    ProgramKind, Programs, Result,
};

use crate::{
    backend::ExternalBackend, database::Databases, launch_spec::LaunchSpec,
    shared_state::SharedState, stanzas::Stanzas, start_error::StartError,
};

/// The external plugins of a server. Clones share their state.
#[derive(Clone, Default)]
pub struct ExternalPlugins(pub(crate) Arc<SharedState>);

impl ExternalPlugins {
    /// Reads the stanzas. A wrong file affects only the mounts that use it.
    pub fn new(config: &Config) -> Result<Self, String> {
        Ok(Self(Arc::new(SharedState::new(Stanzas::read(config)?))))
    }

    /// Replaces the stanzas. Fails and keeps the old ones if a new or changed stanza does not pass
    /// the check of its file. Blocks.
    ///
    /// A mount whose program has changed restarts the program before its next call.
    pub fn reload(&self, config: &Config) -> Result<(), String> {
        let stanzas = Stanzas::read(config)?;
        let old = self.0.stanzas.load_full();
        let mut changed = stanzas.declared.iter().filter(|it| !old.declared.contains(it));
        changed.try_for_each(LaunchSpec::check_file)?;

        self.0.stanzas.store(Arc::new(stanzas));
        self.outdate();
        Ok(())
    }

    /// Returns the KMS plugins.
    pub(crate) fn kms_plugins(&self) -> Vec<LaunchSpec> {
        let stanzas = self.0.stanzas.load();
        stanzas.declared.iter().filter(|it| it.program.kind == ProgramKind::Kms).cloned().collect()
    }

    /// Returns the path and the SHA-256 digest of the KMS plugin with this name.
    pub fn file_of_seal(&self, name: &str) -> Option<(PathBuf, String)> {
        let launch = self.kms_plugins().into_iter().find(|it| it.program.name == name)?;
        Some((launch.path, launch.program.sha256))
    }

    /// Returns the launch specifications of all declared programs.
    pub(crate) fn launches(&self) -> Vec<LaunchSpec> {
        self.0.stanzas.load().declared.clone()
    }
}

#[async_trait]
impl Programs for ExternalPlugins {
    fn declared(&self) -> Vec<Program> {
        let stanzas = self.0.stanzas.load();
        let programs = stanzas.declared.iter().map(|it| &it.program);
        programs.filter(|it| it.kind != ProgramKind::Kms).cloned().collect()
    }

    fn registrable(&self) -> Vec<(ProgramKind, String)> {
        self.0.stanzas.load().registrable.iter().map(|it| (it.kind, it.name.clone())).collect()
    }

    fn outdate(&self) {
        self.0.generation.fetch_add(1, Ordering::SeqCst);
    }

    fn restart(&self, name: &str) -> bool {
        let is_known = self.declared().iter().any(|it| it.name == name)
            || self.registrable().iter().any(|it| it.1 == name);
        if is_known {
            // The count is part of each `LaunchSpec`, so no running process matches the next
            // lookup.
            *self.0.restarts.lock().entry(name.to_owned()).or_default() += 1;
            self.outdate();
        }
        is_known
    }

    async fn try_out(&self, program: &Program, mount: MountInfo) -> Result<String> {
        let launch = self.0.resolve(program.clone())?;
        launch.check_symlink().await?;
        let tried = self.0.try_out(launch, mount).await.map_err(StartError::into_cause);
        let name = &program.name;
        tried.map_err(|cause| Error::invalid(format!("the plugin {name} does not start: {cause}")))
    }

    async fn check_file(&self, program: &Program) -> Result<()> {
        let launch = self.0.resolve(program.clone())?;
        let checked = tokio::task::spawn_blocking(move || launch.check_file()).await;
        checked.map_err(Error::internal)?.map_err(Error::invalid)
    }

    async fn fingerprint(&self, program: &Program) -> Result<u64> {
        let launch = self.0.resolve(program.clone())?;
        tokio::task::spawn_blocking(move || launch.fingerprint()).await.map_err(Error::internal)
    }

    fn databases(&self, host: Arc<dyn DatabaseHost>) -> Arc<dyn DatabasePlugins> {
        Arc::new(Databases::new(Arc::clone(&self.0), host))
    }

    fn open(&self, mount: PluginMount, host: Arc<dyn PluginHost>) -> Arc<dyn Backend> {
        Arc::new(ExternalBackend::new(Arc::clone(&self.0), mount, host))
    }
}
