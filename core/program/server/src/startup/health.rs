//! Rehearses a start in the background: regularly, after a reload, and when a file has changed.

use std::{convert::Infallible, future::pending, path::PathBuf, sync::Arc, time::Duration};

use config::Config;
use health_checks::{Next, repeat};
use node::{Finding, Node};
use plugin_api::Storage;
use plugin_host::{Runtime, on_own_thread, quietly};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use super::{
    files::{self, Stamps},
    rehearsal::{Rehearsal, untested},
    storage::Directories,
    verdict::Verdict,
};
use crate::{ServerOptions, reload, seals};

/// Time between two comparisons of the files' metadata.
const POLL_PERIOD: Duration = Duration::from_secs(2);
/// Time between two rehearsals while nothing changes.
const PERIOD: Duration = Duration::from_secs(600);
/// Time until the next rehearsal after one that has failed.
const RETRY: Duration = Duration::from_secs(60);
/// Maximum number of rehearsals per period for changes of the files that the configuration names.
/// A plugin may write to such a file with each call.
const CHANGES_MAX: u32 = 30;

/// The check whether a running server could start again.
pub(crate) struct StartCheck(Option<Arc<Rehearsal>>);

/// The configuration, and the state of its files and of a seal migration.
struct Inputs {
    /// The configuration that was last readable.
    config: Config,
    unreadable: Option<Finding>,
    sources: Stamps,
    of_seals: Stamps,
    others: Stamps,
    is_migrating: bool,
}

/// The event after which a watch begins.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum After {
    Start,
    Reload,
}

impl StartCheck {
    /// Creates the check. It does nothing on a development server and in recovery mode.
    pub(crate) fn new(
        options: &ServerOptions,
        config: &Config,
        node: &Arc<Node>,
        plugins: &Arc<Runtime>,
        storage: &Arc<dyn Storage>,
    ) -> Self {
        if options.dev.is_some() || options.dev_node.is_some() || options.is_recovery {
            return Self(None);
        }

        let mut paths = options.config.clone();
        if paths.is_empty() {
            paths.extend(client::settings::variable("CONFIG_PATH").map(PathBuf::from));
        }
        Self(Some(Arc::new(Rehearsal {
            paths,
            providers: options.providers.clone(),
            started: config.clone(),
            directories: Directories::of(config, plugins),
            node: Arc::clone(node),
            plugins: Arc::clone(plugins),
            storage: Arc::clone(storage),
            storage_verdict: Verdict::default(),
            seals_verdict: Verdict::default(),
        })))
    }

    /// Runs the check until the future is dropped. `applied` has the seals in use.
    pub(crate) async fn watch(&self, after: After, applied: Config) -> Infallible {
        let Some(rehearsal) = self.0.clone() else { return pending().await };
        let (_alive, dropped) = oneshot::channel::<()>();
        let watching = async move {
            tokio::select! {
                biased;
                _ = dropped => {}
                never = watch(rehearsal, after, applied) => match never {},
            }
        };

        // A disk that hangs blocks only this thread.
        on_own_thread(watching).await;
        pending().await
    }
}

async fn watch(rehearsal: Arc<Rehearsal>, after: After, applied: Config) -> Infallible {
    let mut inputs = Inputs::read(&rehearsal, &applied);
    let mut changes = 0;
    let mut period_end = Instant::now() + PERIOD;

    let mut found = Vec::new();
    if after == After::Reload {
        request_seal_proofs(&rehearsal, &applied);
        found = quietly(rehearsal.run(&inputs.config, &applied)).await;
    }

    repeat(Duration::ZERO, async move || {
        rehearsal.node.report("restart", inputs.unreadable.iter().chain(&found).cloned().collect());

        // The check pauses by itself, because a changed input ends the pause.
        let due = if found.is_empty() { period_end } else { Instant::now() + RETRY };
        while Instant::now() < due && !inputs.has_new_sources(&rehearsal) {
            sleep(POLL_PERIOD).await;
            if inputs.is_migrating != rehearsal.node.seal_status().migration {
                break;
            }
            if changes < CHANGES_MAX && inputs.has_new_files() {
                changes += 1;
                break;
            }
        }
        if Instant::now() >= period_end {
            period_end = Instant::now() + PERIOD;
            changes = 0;
        }

        if inputs.of_seals != seal_stamps(&inputs.config) {
            request_seal_proofs(&rehearsal, &applied);
        }
        inputs = Inputs::read(&rehearsal, &inputs.config);
        found = quietly(rehearsal.run(&inputs.config, &applied)).await;
        Next::After(Duration::ZERO)
    })
    .await
}

fn request_seal_proofs(rehearsal: &Rehearsal, applied: &Config) {
    if applied.seals.iter().any(|seal| seals::has_checks(&rehearsal.plugins, seal)) {
        rehearsal.node.request_seal_proofs();
    }
}

impl Inputs {
    fn read(rehearsal: &Rehearsal, previous: &Config) -> Self {
        let sources = files::stamps(files::of_sources(&rehearsal.paths));
        let (config, unreadable) = match load(rehearsal, previous) {
            Ok(config) => (config, None),
            Err(finding) => (previous.clone(), Some(finding)),
        };

        let of_seals = seal_stamps(&config);
        let others = files::stamps(files::of_config(&config));
        let is_migrating = rehearsal.node.seal_status().migration;
        Self { config, unreadable, sources, of_seals, others, is_migrating }
    }

    fn has_new_sources(&self, rehearsal: &Rehearsal) -> bool {
        self.sources != files::stamps(files::of_sources(&rehearsal.paths))
    }

    fn has_new_files(&self) -> bool {
        self.of_seals != seal_stamps(&self.config)
            || self.others != files::stamps(files::of_config(&self.config))
    }
}

fn seal_stamps(config: &Config) -> Stamps {
    files::stamps(config.seals.iter().flat_map(|seal| files::of_stanza(&seal.stanza)).collect())
}

fn load(
    Rehearsal { paths, providers, .. }: &Rehearsal,
    previous: &Config,
) -> Result<Config, Finding> {
    if paths.iter().any(|path| files::is_pipe(path)) {
        return Ok(previous.clone());
    }
    // Some entry points delete the configuration, because it has secrets, and write it for each start.
    if let Some(path) = paths.iter().find(|path| matches!(path.try_exists(), Ok(false))) {
        let path = path.display();
        return Err(untested(format!("{path} no longer exists; put it back before a start")));
    }
    Ok(reload::load_files(providers, paths, &plugin_api::variables::get)?.config)
}
