//! Shows the state of the node in the services that `service_registration` names.
//!
//! One task for each service watches the node and sends one request at a time. The node never waits
//! for these tasks.

use std::{sync::Arc, time::Duration};

use backoff::Backoff;
use config::{Config, LoadedConfig};
use node::{Health, HealthState, Node};
use plugin_api::Result;
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};

use crate::{pod_labels::PodLabels, registry::Registry};

/// Time between two looks at the state of the node, which is in memory.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Pause after the first failure. It doubles with each further one.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Time limit for the last requests when the server stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails if the stanza for Consul has a mistake, and adds the warnings about its settings.
#[cfg(feature = "consul")]
pub(crate) fn check(mut loaded: LoadedConfig) -> crate::Result<LoadedConfig> {
    if let Some(service) = crate::consul_service::ConsulService::of(&loaded.config)? {
        loaded.warnings.extend(service.warnings());
    }
    Ok(loaded)
}

/// Adds a warning if the configuration has a stanza for Consul, which this build lacks.
#[cfg(not(feature = "consul"))]
pub(crate) fn check(mut loaded: LoadedConfig) -> crate::Result<LoadedConfig> {
    if loaded.config.consul_registration.is_some() {
        let text = "service_registration \"consul\" has no effect: build the server with the \
                    feature \"consul\"";
        loaded.warnings.push(text.to_owned());
    }
    Ok(loaded)
}

/// The running tasks, one for each service.
pub(crate) struct Registrations(Vec<Follower>);

/// A task that sends the state of the node to one service.
struct Follower {
    /// Dropping this sender stops the task.
    _stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// The [`Registry::STOP_TIMEOUT_MESSAGE`] of the service.
    timeout_message: &'static str,
}

impl Registrations {
    /// Starts to follow the state of the node.
    pub(crate) fn start(config: &Config, node: &Arc<Node>) -> Self {
        let mut all = Self(Vec::new());
        all.add(node, config.pod_registration.clone().map(PodLabels::new));
        // `check` has accepted the stanza when the configuration was loaded.
        #[cfg(feature = "consul")]
        all.add(node, crate::consul_service::ConsulService::of(config).ok().flatten());
        all
    }

    fn add<R: Registry>(&mut self, node: &Arc<Node>, registry: Option<R>) {
        let Some(registry) = registry else { return };
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(follow(Arc::clone(node), registry, stopped));
        self.0.push(Follower { _stop: stop, task, timeout_message: R::STOP_TIMEOUT_MESSAGE });
    }

    /// Tells all services that the node stops. Returns after [`STOP_TIMEOUT`] at the latest.
    pub(crate) async fn stop(self) {
        let deadline = Instant::now() + STOP_TIMEOUT;
        // Dropping all senders first lets the tasks stop at the same time.
        let tasks: Vec<_> = self.0.into_iter().map(|it| (it.task, it.timeout_message)).collect();
        for (task, timeout_message) in tasks {
            if timeout_at(deadline, task).await.is_err() {
                tracing::warn!("{timeout_message}");
            }
        }
    }
}

/// Sends the state of the node until the sender of `stopped` is dropped.
async fn follow(node: Arc<Node>, mut registry: impl Registry, mut stopped: oneshot::Receiver<()>) {
    let mut sent = None;
    let mut due = Instant::now();
    let mut last_error = None;
    let mut backoff = Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);

    loop {
        let Health { state, roles, .. } = node.health();
        let is_dr_secondary = roles.is_some_and(|it| it.is_dr_secondary() && !it.relays);
        if sent != Some((state, is_dr_secondary)) || due <= Instant::now() {
            sent = Some((state, is_dr_secondary));
            // A stop waits for this request. A cancelled request could still arrive after that of
            // `leave`, and overwrite the final state.
            let result = registry.update(state, is_dr_secondary).await;
            let pause = if result.is_ok() {
                backoff.reset();
                registry.refresh_interval()
            } else {
                backoff.next_pause()
            };
            due = Instant::now() + pause;
            log_change(&registry, &mut last_error, result);
        }

        // The wait ends early only if the server stops.
        if timeout(POLL_INTERVAL, &mut stopped).await.is_ok() {
            break;
        }
    }

    let last = if node.is_initialized() { HealthState::Sealed } else { HealthState::Uninitialized };
    let result = registry.leave(last).await;
    log_change(&registry, &mut last_error, result);
}

/// Logs a result if it differs from the previous one.
fn log_change(registry: &impl Registry, last_error: &mut Option<String>, result: Result<()>) {
    let error = result.err().map(|error| error.message);
    if error != *last_error {
        registry.log(error.as_deref());
        *last_error = error;
    }
}
