//! Sends a request to the members of an etcd cluster until one of them answers.
//!
//! A request goes to the member that answered last. If that member fails or is slower than usual,
//! the next one is asked too, and the first answer counts. A write is sent again only if etcd
//! certainly did not carry it out. During an election all members refuse requests, so a request
//! waits for the new leader.

use std::{sync::Arc, time::Duration};

use etcd_client::{Client, Error as ClientError};
use plugin_api::{ErrorKind, Op, Result};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout_at},
};

use super::{Cluster, Generation, Member};
use crate::error::{Failure, Retry};

/// Pause before the etcd members are asked again during an election.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);
/// Minimum time until the deadline for asking the members again. With less time, a write would
/// probably time out with an unknown outcome.
const RETRY_TIME_MIN: Duration = Duration::from_millis(500);
/// Limits of the time after which the next member is asked too.
const HEAD_START_MIN: Duration = Duration::from_millis(250);
const HEAD_START_MAX: Duration = Duration::from_secs(3);
/// Maximum number of members that one request waits for. A cluster of five can lose two.
const PARALLEL_MAX: usize = 3;

/// Whether an etcd request may be sent again after an unknown outcome.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Repeat {
    /// The etcd request only reads, or may take effect several times, also concurrently or late.
    Allowed,
    /// The etcd request writes, so it is not repeated if it may have taken effect.
    Forbidden,
}

/// A request and the state that its attempts on all members share.
struct Exchange<R> {
    generation: Generation,
    op: Op,
    repeat: Repeat,
    request: R,
    /// Whether a write may have taken effect. An attempt holds this lock while it sends a write.
    maybe_applied: tokio::sync::Mutex<bool>,
    /// One permit, for the first attempt of a repeatable request. Concurrent further attempts, the
    /// hedges, need a permit from `Cluster::hedges`.
    main_attempt: Semaphore,
}

impl Cluster {
    /// Sends a request to etcd. `request` should take one round trip, because each attempt ends
    /// after `request_timeout`.
    pub(crate) async fn call<T, F>(
        &self,
        op: Op,
        repeat: Repeat,
        request: impl Fn(Arc<Client>) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        self.call_in(self.generation(), op, repeat, request).await
    }

    /// Sends a request like [`call`](Self::call), but only to this generation of the cluster.
    pub(crate) async fn call_in<T, F>(
        &self,
        generation: Generation,
        op: Op,
        repeat: Repeat,
        request: impl Fn(Arc<Client>) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let exchange = Exchange {
            generation,
            op,
            repeat,
            request,
            main_attempt: Semaphore::new(1),
            maybe_applied: Default::default(),
        };

        match self.first_success(|member| self.ask(member, &exchange)).await {
            Ok(result) => result,
            Err(failures) => Err(most_important(failures).error),
        }
    }

    /// Starts an attempt for one member after the other, until one of the attempts succeeds. The
    /// next attempt starts when one fails, or after twice the last response time. Earlier attempts
    /// go on.
    pub(super) fn first_success<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        attempt: impl Fn(Arc<Member>) -> F,
    ) -> impl Future<Output = Result<T, Vec<E>>> {
        let members = self.current_members();
        let attempts: Vec<F> = members.ordered.iter().cloned().map(attempt).collect();
        let head_start = (members.response_time * 2).clamp(HEAD_START_MIN, HEAD_START_MAX);
        dial::first_success(attempts, head_start, PARALLEL_MAX)
    }

    /// Asks one member. An outer `Ok` is the final result of the request, even if it is an error.
    /// An outer `Err` lets the caller try another member. Waits up to `request_timeout` for the end
    /// of an election.
    async fn ask<T, F>(
        &self,
        member: Arc<Member>,
        exchange: &Exchange<impl Fn(Arc<Client>) -> F + Sync>,
    ) -> Result<Result<T>, Failure>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let mut election_start = None;
        let mut has_reconnected = false;
        loop {
            let client = timeout_at(exchange.op.deadline.into(), self.client(&member)).await;
            let client = client.map_err(|_elapsed| Failure::connect_timeout(&member.url))?;
            let client = client.map_err(Failure::after_opening)?;

            // A restore can repeat earlier revisions, so the request's revisions no longer apply.
            if self.generation() != exchange.generation {
                let message = "etcd was restored during the request; retry it";
                return Err(Failure::not_applied(ErrorKind::Unavailable, message, Retry::Never));
            }

            let failure = match self.send_if_safe(&member, client, exchange).await {
                Ok(response) => return Ok(Ok(response)),
                Err(failure) => failure,
            };
            if failure.retry == Retry::Never || failure.error.maybe_applied {
                return Ok(Err(failure.error));
            }

            match failure.retry {
                // The member may have closed an idle connection.
                Retry::NewConnection if !has_reconnected => has_reconnected = true,
                Retry::AfterElection if exchange.op.remaining() >= RETRY_TIME_MIN => {
                    let waited = election_start.get_or_insert_with(Instant::now).elapsed();
                    if waited >= self.shared.config.request_timeout {
                        return Err(failure);
                    }
                    sleep(ELECTION_PAUSE).await;
                }
                _ => return Err(failure),
            }
        }
    }

    /// Sends a request to one member. A repeatable request waits for a permit, which limits the
    /// hedges. Any other request is sent only after all earlier attempts have certainly failed.
    async fn send_if_safe<T, F>(
        &self,
        member: &Arc<Member>,
        client: Arc<Client>,
        exchange: &Exchange<impl Fn(Arc<Client>) -> F + Sync>,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let sending = self.send(exchange.op, member, &client, (exchange.request)(client.clone()));
        if exchange.repeat == Repeat::Allowed {
            let _permit = tokio::select! {
                biased;
                permit = exchange.main_attempt.acquire() => permit,
                permit = self.hedges.acquire() => permit,
            };
            return sending.await.map_err(Failure::without_effect);
        }

        let mut maybe_applied = exchange.maybe_applied.lock().await;
        if *maybe_applied || exchange.op.remaining().is_zero() {
            return Err(Failure::unsent());
        }

        // The flag is set before the write is sent, so that it stays set after a cancellation.
        *maybe_applied = true;
        sending.await.inspect_err(|failure| *maybe_applied = failure.error.maybe_applied)
    }

    /// Sends a request once, and records how the member has responded.
    pub(super) async fn send<T>(
        &self,
        op: Op,
        member: &Arc<Member>,
        client: &Arc<Client>,
        request: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, Failure> {
        let start = Instant::now();
        let request = dial::timeout(self.shared.config.request_timeout, request);

        let mut failure = match timeout_at(op.deadline.into(), request).await {
            Ok(Ok(Ok(response))) => {
                self.record_response(member, start);
                return Ok(response);
            }
            Ok(Ok(Err(error))) => Failure::from(error),
            // A connection that has not responded for so long may be dead.
            Ok(Err(_request_timeout)) => Failure::timeout(&member.url, Retry::NewConnection),
            Err(_deadline) => {
                self.record_silence(member, client, start);
                Failure::timeout(&member.url, Retry::OtherMember)
            }
        };

        // etcd may have enabled its authentication since this client has connected.
        if failure.error.kind == ErrorKind::Unauthenticated
            && self.shared.config.credentials.is_some()
        {
            failure.retry = Retry::NewConnection;
        }

        if failure.retry == Retry::NewConnection {
            member.disconnect(client);
        }
        if failure.retry != Retry::Never {
            self.members.lock().ask_last(member);
        }
        Err(failure)
    }

    /// Records that a member has answered the request from `start`.
    fn record_response(&self, member: &Arc<Member>, start: Instant) {
        *member.silent_since.lock() = None;

        let mut members = self.members.lock();
        members.ask_first(member);
        members.response_time = start.elapsed();
    }

    /// Records that the request from `start` has missed its deadline. The silence adds up over
    /// requests, because a dead connection would otherwise survive all calls with short deadlines.
    fn record_silence(&self, member: &Member, client: &Arc<Client>, start: Instant) {
        let silence = member.silent_since.lock().get_or_insert(start).elapsed();

        // The limit is 80% of `request_timeout`, so that it covers a call whose deadline comes
        // slightly before that timeout.
        if silence >= self.shared.config.request_timeout / 5 * 4 {
            member.disconnect(client);
        }
    }
}

/// Returns the failure to report after all members have failed. A dead member must not hide a
/// rejected login, or that the others elect a leader.
fn most_important(failures: Vec<Failure>) -> Failure {
    let importance = |failure: &Failure| match failure.retry {
        Retry::Never => 2,
        Retry::AfterElection => 1,
        Retry::OtherMember | Retry::NewConnection => 0,
    };
    failures.into_iter().max_by_key(importance).unwrap_or_else(Failure::unsent)
}
