//! Runs the `restart` health check, which tells whether this server could start again.
//!
//! The check rehearses a start in the background (`rehearsal.rs`): regularly, after a reload, and
//! when a file has changed.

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

/// Everything whose change makes a new rehearsal necessary.
struct Inputs {
    /// The configuration that was last readable.
    config: Config,
    /// The finding to report while the configuration cannot be loaded.
    unreadable: Option<Finding>,
    /// The state of the configuration files.
    config_files: Stamps,
    /// The state of the files that the seal stanzas name.
    seal_files: Stamps,
    /// The state of all other files that the configuration names.
    other_files: Stamps,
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
        // The thread outlives this future. Dropping `_alive` with the future tells the thread to
        // end.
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

/// Repeats three steps: reports the last findings, waits until a rehearsal is due, and rehearses.
async fn watch(rehearsal: Arc<Rehearsal>, after: After, applied: Config) -> Infallible {
    let mut inputs = Inputs::read(&rehearsal, &applied);
    let mut changes = 0;
    let mut period_end = Instant::now() + PERIOD;

    let mut found = Vec::new();
    // A start has just shown that it works, so only a reload needs a rehearsal at once.
    if after == After::Reload {
        request_seal_proofs(&rehearsal, &applied);
        found = quietly(rehearsal.run(&inputs.config, &applied)).await;
    }

    repeat(Duration::ZERO, async move || {
        rehearsal.node.report("restart", inputs.unreadable.iter().chain(&found).cloned().collect());

        // The check pauses by itself, because a changed input ends the pause.
        let due = if found.is_empty() { period_end } else { Instant::now() + RETRY };
        while Instant::now() < due && !inputs.has_changed_config(&rehearsal) {
            sleep(POLL_PERIOD).await;
            if inputs.is_migrating != rehearsal.node.seal_status().migration {
                break;
            }
            if changes < CHANGES_MAX && inputs.has_changed_files() {
                changes += 1;
                break;
            }
        }
        if Instant::now() >= period_end {
            period_end = Instant::now() + PERIOD;
            changes = 0;
        }

        if inputs.seal_files != seal_stamps(&inputs.config) {
            request_seal_proofs(&rehearsal, &applied);
        }
        inputs = Inputs::read(&rehearsal, &inputs.config);
        found = quietly(rehearsal.run(&inputs.config, &applied)).await;
        Next::After(Duration::ZERO)
    })
    .await
}

/// Makes the node test again whether the seals in use can unwrap the stored keys, unless no seal
/// allows checks.
fn request_seal_proofs(rehearsal: &Rehearsal, applied: &Config) {
    if applied.seals.iter().any(|seal| seals::has_checks(&rehearsal.plugins, seal)) {
        rehearsal.node.request_seal_proofs();
    }
}

impl Inputs {
    /// Reads the configuration and the state of its files. Keeps `previous` if the configuration
    /// cannot be loaded.
    fn read(rehearsal: &Rehearsal, previous: &Config) -> Self {
        let config_files = files::stamps(files::of_sources(&rehearsal.paths));
        let (config, unreadable) = match load(rehearsal, previous) {
            Ok(config) => (config, None),
            Err(finding) => (previous.clone(), Some(finding)),
        };

        let seal_files = seal_stamps(&config);
        let other_files = files::stamps(files::of_config(&config));
        let is_migrating = rehearsal.node.seal_status().migration;
        Self { config, unreadable, config_files, seal_files, other_files, is_migrating }
    }

    fn has_changed_config(&self, rehearsal: &Rehearsal) -> bool {
        self.config_files != files::stamps(files::of_sources(&rehearsal.paths))
    }

    fn has_changed_files(&self) -> bool {
        self.seal_files != seal_stamps(&self.config)
            || self.other_files != files::stamps(files::of_config(&self.config))
    }
}

fn seal_stamps(config: &Config) -> Stamps {
    files::stamps(config.seals.iter().flat_map(|seal| files::of_stanza(&seal.stanza)).collect())
}

/// Loads the configuration as a start would. Returns `previous` if the configuration came from a
/// pipe, which cannot be read twice.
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
