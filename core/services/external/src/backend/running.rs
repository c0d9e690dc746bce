//! Starts the plugin instance of a mount on demand, and replaces it after a crash or a change of
//! its program. After repeated failures, the pauses between the starts grow.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
};

use arc_swap::ArcSwapOption;
use logical::{Code, Error, PluginHost, PluginMount, PluginState, Result};
use tokio::sync::Mutex;

use crate::{
    history::History, instance::Instance, launch_spec::LaunchSpec, link::not_running,
    messages::Paths, restarts::Restarts, shared_state::SharedState, start_error::StartError,
};

/// The owner of one mount's plugin instance.
pub(super) struct InstanceManager {
    pub(super) host: Arc<dyn PluginHost>,
    /// The paths that need no token or need `sudo`, as the latest instance has reported them.
    pub(super) paths: ArcSwapOption<Paths>,
    shared: Arc<SharedState>,
    mount: PluginMount,
    instance: ArcSwapOption<Instance>,
    /// The value of `SharedState::generation` at the last lookup of the program. That counter grows
    /// with each change of the plugin catalog.
    generation: AtomicU64,
    /// Held while the instance is replaced.
    restarts: Mutex<Restarts>,
    history: Arc<History>,
    is_closed: AtomicBool,
}

impl InstanceManager {
    pub(super) fn new(
        shared: Arc<SharedState>,
        mount: PluginMount,
        host: Arc<dyn PluginHost>,
    ) -> Self {
        let history = Arc::new(History::default());
        let restarts = Mutex::new(Restarts::new(Arc::clone(&history)));
        Self {
            host,
            paths: ArcSwapOption::empty(),
            shared,
            mount,
            instance: ArcSwapOption::empty(),
            generation: AtomicU64::new(0),
            restarts,
            history,
            is_closed: AtomicBool::new(false),
        }
    }

    pub(super) fn state(&self) -> PluginState {
        self.history.state(self.mount.plugin.clone())
    }

    /// Returns the running instance, after starting it if necessary.
    pub(super) async fn instance(&self) -> Result<Arc<Instance>> {
        self.host.check_may_run()?;
        if let Some(instance) = self.instance.load_full() {
            instance.link.process.check_grants().await;
        }
        match self.usable_instance() {
            Some(instance) => Ok(instance),
            None => Box::pin(self.replace()).await,
        }
    }

    /// Looks up the mount's program.
    async fn look_up_program(&self) -> Result<LaunchSpec> {
        self.shared.resolve(self.host.program().await?)
    }

    /// Ends the instance when its calls have finished. The next instance starts in a new process,
    /// without a pause.
    pub(super) async fn retire(&self) {
        let mut restarts = self.restarts.lock().await;
        restarts.clear();
        if let Some(instance) = self.instance.swap(None) {
            instance.link.process.is_retired.store(true, SeqCst);
        }
    }

    /// Makes the next call look the program up again.
    pub(super) fn outdate(&self) {
        // The catalog never reaches this generation.
        self.generation.store(u64::MAX, SeqCst);
    }

    /// Ends the instance when its calls have finished, and prevents further starts.
    pub(super) fn close(&self) {
        self.is_closed.store(true, SeqCst);
        self.instance.store(None);
    }

    /// Returns the instance if its process takes calls, and the catalog is unchanged since the
    /// lookup.
    fn usable_instance(&self) -> Option<Arc<Instance>> {
        let is_current = self.generation.load(SeqCst) == self.shared.generation();
        self.instance.load_full().filter(|it| is_current && it.link.process.takes_calls())
    }

    /// Ends the instance and records the problem if the catalog lacks or forbids the program.
    /// Returns the error for the client. Other errors, such as those of the storage, change
    /// nothing.
    fn note_failed_lookup(&self, error: Error) -> Error {
        if error.code != Code::InvalidRequest {
            return error;
        }

        self.instance.store(None);
        self.history.set_missing(Some(error.to_string()));
        Error { code: Code::Unavailable, ..error }
    }

    /// Looks the program up again. Starts a new instance, unless the present one still fits.
    async fn replace(&self) -> Result<Arc<Instance>> {
        let mut restarts = self.restarts.lock().await;
        // Another call may have replaced the instance while this one waited for the lock.
        if let Some(instance) = self.usable_instance() {
            return Ok(instance);
        }

        // The generation is read first, so a change during the lookup causes another lookup.
        let generation = self.shared.generation();
        let launch =
            self.look_up_program().await.map_err(|error| self.note_failed_lookup(error))?;
        self.history.set_missing(None);

        if let Some(old) = self.instance.load_full()
            && old.link.launch == launch
            && old.link.process.takes_calls()
        {
            self.generation.store(generation, SeqCst);
            return Ok(old);
        }

        self.instance.store(None);
        let refuse = |cause: String| not_running(&launch.program.name, &cause);
        restarts.check(&launch).await.map_err(refuse)?;
        let started = self.start(launch.clone()).await;
        let instance = started.inspect_err(|it| restarts.failed(&launch, it)).map_err(refuse)?;

        restarts.started(&instance.link);
        self.generation.store(generation, SeqCst);
        Ok(instance)
    }

    async fn start(&self, launch: LaunchSpec) -> Result<Arc<Instance>, String> {
        let closed = || "the mount was closed; retry the request".to_owned();
        if self.is_closed.load(SeqCst) {
            return Err(closed());
        }

        let instance = Arc::new(
            Instance::set_up(&self.shared, launch, &self.mount, &self.host)
                .await
                .map_err(StartError::into_cause)?,
        );
        instance.initialize().await?;

        let program = &instance.link.launch.program;
        let mount = self.host.facts().map(|facts| facts.mount.path).unwrap_or_default();
        tracing::info!(
            plugin = program.name,
            version = program.version,
            sha256 = program.sha256,
            mount,
            "plugin started"
        );

        self.paths.store(Some(Arc::clone(&instance.paths)));
        self.instance.store(Some(Arc::clone(&instance)));
        // `close` does not wait for a start, so it may have missed this instance.
        if self.is_closed.load(SeqCst) {
            self.instance.store(None);
            return Err(closed());
        }
        Ok(instance)
    }
}
