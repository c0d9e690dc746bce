//! The server on this machine, as the wizard sees it through the HTTP API.

use std::{
    thread,
    time::{Duration, Instant},
};

use client::{ApiRequest, Client, ClientSettings, NodeSealStatus, ProxyChoice, Reply};
use serde_json::Value;
use terminal::{Failure, Outcome};
use tokio::time::timeout;

use super::{Wizard, files, layout::SERVICE, plan::Plan, service::Service};

/// Time limit of a request that changes something, and of each state for which the wizard waits.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(180);
/// Time limit of a request for the state.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a wait is unusual. Autopilot needs 10 s for a vote.
const ADVICE_DELAY: Duration = Duration::from_secs(15);
/// Time for which a node may be unsealed by its peers. A node that an operator has sealed reports no
/// reason, and stays sealed.
const PEER_UNSEAL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);

/// The local server and a client for it.
pub(super) struct LocalNode<'w> {
    wizard: &'w Wizard,
    url: String,
    /// A client without a token. It ignores the user's variables, which may name another server.
    pub(super) client: Client,
    pub(super) service: Service<'w>,
}

/// The first response of the server.
struct Responding {
    status: NodeSealStatus,
    /// Whether this run has started the server.
    has_started: bool,
}

/// Returns the name that the wizard verifies in the node's certificate.
pub(super) fn certificate_name(plan: &Plan) -> String {
    if plan.tls.is_own() {
        return "localhost".to_owned();
    }
    // A wildcard in a name is replaced by an arbitrary label.
    plan.tls.names.first().unwrap_or(&plan.node.api.host).replace('*', SERVICE)
}

/// Reports whether a response of `sys/health` lists the condition with this code.
fn has_problem(health: &Reply, code: &str) -> bool {
    let problems = health.member("problems").and_then(Value::as_array);
    problems.is_some_and(|all| all.contains(&code.into()))
}

impl<'w> LocalNode<'w> {
    pub(super) fn new(wizard: &'w Wizard, plan: &Plan) -> Outcome<Self> {
        let ca_cert_pem = match plan.tls.is_own() {
            true => files::read(&wizard.layout.peer_folder().ca_file())?,
            false => Some(plan.tls.ca_pem.clone()).filter(|pem| !pem.is_empty()),
        };
        let settings = ClientSettings {
            ca_cert_pem,
            tls_server_name: certificate_name(plan),
            proxy: ProxyChoice::Direct,
            timeout: STEP_TIMEOUT,
            max_retries: 0,
            ..ClientSettings::at(plan.url())
        };
        let client =
            Client::from_settings(settings).map_err(|error| Failure::request("", &error))?;
        Ok(Self { wizard, url: plan.url(), client, service: Service::new(&wizard.layout) })
    }

    /// Starts the server unless it runs, and returns when it responds.
    pub(super) fn start(&self) -> Outcome<NodeSealStatus> {
        let dialog = self.wizard.dialog;
        let Responding { status, has_started } =
            dialog.during("Starting the server", |_| self.start_and_wait())?;

        let verb = if has_started { "has started" } else { "runs" };
        dialog.step(&format!("The server {verb} at {}.", self.url));
        Ok(status)
    }

    /// Starts the server at most once, and polls until it responds.
    fn start_and_wait(&self) -> Outcome<Responding> {
        let begin = Instant::now();
        let mut has_started = false;

        loop {
            // Somebody may have started the server without the wizard, so it is asked first.
            let error = match self.poll_status() {
                Ok(status) => return Ok(Responding { status, has_started }),
                Err(error) => error,
            };

            if !self.service.is_running() {
                if has_started {
                    return Err(self.service.ended());
                }
                self.service.start()?;
                has_started = true;
            } else if begin.elapsed() > STEP_TIMEOUT {
                let goal = format!("respond ({error})");
                return Err(self.timed_out(&goal, "read its log", STEP_TIMEOUT));
            }
            thread::sleep(POLL_PERIOD);
        }
    }

    fn poll_status(&self) -> Result<NodeSealStatus, String> {
        let request = async { timeout(POLL_TIMEOUT, self.client.seal_status()).await };
        let result = self.wizard.runtime.block_on(request).map_err(|_| "no response".to_owned())?;
        result.map_err(|error| error.summary())
    }

    /// Returns the seal status, or `None` if the server does not respond.
    pub(super) fn status(&self) -> Option<NodeSealStatus> {
        self.poll_status().ok()
    }

    /// Returns the response of `sys/health`. Its status is 200 for a witness that has the data.
    pub(super) fn health(&self) -> Option<Reply> {
        let request = ApiRequest::get("sys/health").query("witnesscode", "200");
        // This parameter asks for the field `voter`.
        let request = request.query("voter", "true");
        let request = async { timeout(POLL_TIMEOUT, self.client.send(&request)).await };
        self.wizard.runtime.block_on(request).ok()?.ok()
    }

    /// Returns a boolean field of `sys/health`.
    pub(super) fn health_field(&self, name: &str) -> Option<bool> {
        self.health()?.member(name).and_then(Value::as_bool)
    }

    pub(super) fn is_unsealed(&self) -> bool {
        self.status().is_some_and(|status| !status.sealed)
    }

    /// Reports whether the node votes in the cluster of its storage or HA lock.
    pub(super) fn is_voter(&self) -> bool {
        self.health_field("voter") == Some(true)
    }

    /// Reports whether a standby still waits for its vote in the cluster of its HA lock. A demoted
    /// node gets none, and neither does a node whose active node has another kind of lock.
    pub(super) fn awaits_lock(&self) -> bool {
        let Some(health) = self.health() else { return true };
        has_problem(&health, "cannot-take-over") && !has_problem(&health, "other-lock")
    }

    /// Waits until the active node has unsealed this node, or until this node reports that it needs
    /// the unseal keys.
    pub(super) fn wait_for_peers(&self) {
        let is_settled = |health: Reply| {
            health.member("sealed") == Some(&Value::Bool(false))
                || has_problem(&health, "unseal-from-peers")
        };

        // The caller goes on with the unseal keys if the node is still sealed.
        let is_reached = |node: &Self| node.health().is_some_and(is_settled);
        drop(self.wait_with_advice("unseal", "read its log", PEER_UNSEAL_TIMEOUT, is_reached));
    }

    /// Reports whether the storage of the node knows that it was removed from its cluster.
    pub(super) fn is_removed(&self) -> bool {
        self.health_field("removed_from_cluster") == Some(true)
    }

    /// Waits until a condition holds. `goal` completes the words "Waiting for the node to".
    pub(super) fn wait_to(&self, goal: &str, is_reached: impl Fn(&Self) -> bool) -> Outcome {
        self.wait_with_advice(goal, "read its log", STEP_TIMEOUT, is_reached)
    }

    /// Waits until the node is active. The status code does not show that: a DR secondary never has 200.
    pub(super) fn wait_until_active(&self) -> Outcome {
        let is_active = |health: Reply| {
            ["sealed", "standby"].iter().all(|it| health.member(it) == Some(&Value::Bool(false)))
        };
        self.wait_to("become active", |node| node.health().is_some_and(is_active))
    }

    /// Waits like `wait_to`, and gives the advice if that takes long.
    pub(super) fn wait_with_advice(
        &self,
        goal: &str,
        advice: &str,
        limit: Duration,
        is_reached: impl Fn(&Self) -> bool,
    ) -> Outcome {
        self.wizard.dialog.during(&format!("Waiting for the node to {goal}"), |say| {
            let begin = Instant::now();
            let mut has_advised = false;

            while !is_reached(self) {
                if !self.service.is_running() && self.status().is_none() {
                    return Err(self.service.ended());
                }
                if begin.elapsed() > limit {
                    return Err(self.timed_out(goal, advice, limit));
                }
                if begin.elapsed() > ADVICE_DELAY && !has_advised {
                    say(&format!("this takes long; {advice}"));
                    has_advised = true;
                }
                thread::sleep(POLL_PERIOD);
            }
            Ok(())
        })
    }

    fn timed_out(&self, goal: &str, advice: &str, limit: Duration) -> Failure {
        let warning = self.service.last_warning().map(|it| format!(" Its last warning is: {it}"));
        Failure::Remote(format!(
            "The node did not {goal} within {} s; {advice}, and run the same command again.{}",
            limit.as_secs(),
            warning.unwrap_or_default()
        ))
    }
}
