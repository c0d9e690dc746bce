//! Reads on a standby.
//!
//! `session` loads a [`ReadState`] and keeps it current, with the calls in `validation`. `problem` has
//! the reasons why a session ends. The requests take the path in `pipeline::standby`.

use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use activation::{metrics, read_state::ReadState};
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use logical::{Request, Response, Result};
use pipeline::standby::{Forward, serve};
use supervision::facts::state::State;
use tokio::time::sleep;

use crate::{
    Node,
    lifecycle::independent_seal::find_probe,
    standby::{problem::Problem, session::Session},
};

mod problem;
mod session;
mod validation;

/// Time between two checks whether a node has become a standby.
const STANDBY_CHECK_PERIOD: Duration = Duration::from_millis(100);
/// Duration of a session after which an earlier problem counts as new if it returns.
const RECOVERED: Duration = Duration::from_secs(60);
/// Number of sessions in a row that must end with a problem before it is reported. A failover or a
/// restore can cause most problems once.
const REPEATS_MIN: u32 = 2;

/// The connection of a standby to the active node.
#[async_trait]
pub trait ActiveLink: Send + Sync {
    /// Passes a message to [`Node::changes_for_standby`] of the active node, and returns the result.
    /// Must end within a few seconds. The code `UnsupportedPath` means that the nodes do not match.
    async fn call(&self, message: Bytes) -> Result<Bytes>;
}

impl Node {
    /// Returns the task that lets this node answer reads whenever it is a standby. The task ends when
    /// the node is dropped. A request with a conflict is retried for at most `catch_up_max`.
    pub fn read_on_standby(
        &self,
        link: Arc<dyn ActiveLink>,
        catch_up_max: Duration,
    ) -> BoxFuture<'static, ()> {
        Box::pin(run(self.weak_self.clone(), link, catch_up_max))
    }

    /// Reports whether this node is a standby that answers reads.
    pub fn reads_on_standby(&self) -> bool {
        self.read_state().is_some_and(|state| state.active.audit.accepts_entries())
    }

    /// Answers a request on a standby, or returns why the active node must do it. The request has
    /// then had no effect. The caller passes its ID on, because the audit log may have it.
    pub fn handle_on_standby(&self, request: Request) -> BoxFuture<'_, Result<Response, Forward>> {
        Box::pin(async move {
            let result = match self.read_state() {
                Some(_) if find_probe(&request).is_some() => Err(Forward::Endpoint),
                Some(state) => serve(&state, request).await,
                None => Err(Forward::Unavailable),
            };
            metrics::standby_request(result.as_ref().err().map(|reason| reason.name()));
            result
        })
    }

    /// Returns the state with which this standby answers reads.
    pub(crate) fn read_state(&self) -> Option<Arc<ReadState>> {
        self.standby_reads.load_full().filter(|state| self.may_use(state))
    }

    /// Reports whether this node is still a standby, and has the audit stanzas of a state.
    fn may_use(&self, state: &ReadState) -> bool {
        matches!(**self.facts.state.load(), State::Standby(_))
            && Arc::ptr_eq(&self.facts.declared_audit.load(), &state.declared_audit)
    }

    /// Returns why this standby forwards all reads, with the remedy. The text has no details, so that
    /// everybody may see it.
    pub fn standby_read_problem(&self) -> Option<&'static str> {
        self.facts.standby_read_problem()
    }

    /// Answers the call of a standby. The error has the code `Standby` if this node is not active, and
    /// `UnsupportedPath` if the two nodes do not match.
    pub fn changes_for_standby<'a>(&'a self, message: &'a [u8]) -> BoxFuture<'a, Result<Bytes>> {
        Box::pin(validation::answer(&self.facts, message))
    }
}

/// Runs one session after the other while the node is a standby.
async fn run(weak: Weak<Node>, link: Arc<dyn ActiveLink>, catch_up_max: Duration) {
    let mut last_advice = None;
    let mut repeats: u32 = 0;
    while let Some(node) = weak.upgrade() {
        let session =
            node.facts.as_standby().map(|it| Session::new(&node, it, &*link, catch_up_max));
        drop(node);
        let Some(session) = session else {
            sleep(STANDBY_CHECK_PERIOD).await;
            continue;
        };

        let began = Instant::now();
        let problem = session.run().await;
        drop(session);

        let is_repeated = last_advice == problem.advice() && began.elapsed() < RECOVERED;
        repeats = if is_repeated { repeats.saturating_add(1) } else { 1 };
        last_advice = problem.advice();
        report(&weak, &problem, repeats);
        sleep(problem.pause()).await;
    }
}

/// Shows a lasting problem in the health of the node, and logs it once.
fn report(node: &Weak<Node>, problem: &Problem, repeats: u32) {
    let Some(node) = node.upgrade() else { return };

    // The end of the time as a standby also ends the session, but is no problem.
    let is_lasting = repeats >= REPEATS_MIN && node.facts.as_standby().is_some();
    let advice = if is_lasting { problem.advice() } else { None };
    *node.facts.standby_problem.lock() = advice;

    let is_news = repeats == REPEATS_MIN;
    match advice {
        Some(advice) if is_news && problem.is_expected() => tracing::info!("{advice}"),
        Some(advice) if is_news => tracing::warn!(detail = problem.detail(), "{advice}"),
        _ => tracing::trace!(?problem, "this standby forwards reads for a moment"),
    }
}
