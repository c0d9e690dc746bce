//! Connections to the members of an etcd cluster.
//!
//! A request goes to the member that answered last. If that member fails or is slower than usual,
//! the next one is asked too, and the first answer counts. A write is sent again only if etcd
//! certainly did not carry it out. During an election all members refuse requests, so a request
//! waits for the new leader.

mod connect;
mod identity;
mod membership;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use etcd_client::{Client, Error as ClientError, KvClient};
use parking_lot::Mutex;
use plugin_api::{ErrorKind, Op, Result};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout_at},
};

pub(crate) use self::identity::Generation;
use crate::{
    config::Config,
    error::{Failure, Retry},
};

/// Maximum size of an etcd response, which contains a page of keys or a value.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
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
/// Maximum number of hedges of a [`Cluster`]: attempts that duplicate a running one. Large responses
/// on a narrow link are slow too, and copies slow them further. A renewal of the HA lock needs four.
const HEDGES_MAX: usize = 4;

/// Connections to the members of an etcd cluster. Clones share them.
#[derive(Clone)]
pub(crate) struct Cluster {
    shared: Arc<Shared>,
    members: Arc<Mutex<Members>>,
    hedges: Arc<Semaphore>,
}

struct Members {
    /// The members in the order in which they are asked.
    ordered: Vec<Arc<Member>>,
    /// Duration of the last successful request.
    response_time: Duration,
    /// The version of [`Shared::reported`] that `ordered` contains.
    reported: Arc<[String]>,
}

/// State that all etcd connections of a provider share.
struct Shared {
    config: Config,
    tls: tokio::sync::OnceCell<tokio_rustls::TlsConnector>,
    identity: Mutex<identity::Identity>,
    /// The URLs of the voting members, as etcd has last reported them.
    reported: Mutex<Arc<[String]>>,
    /// Whether the warning about stale etcd reads was already logged.
    warned: AtomicBool,
    /// Whether the warning about an etcd without authentication was already logged.
    warned_of_authentication: AtomicBool,
    /// Whether one of the addresses may be etcd's gRPC proxy.
    has_proxy: AtomicBool,
}

struct Member {
    url: String,
    /// Client that has connected to the etcd member.
    client: Mutex<Option<(Generation, Arc<Client>)>>,
    /// Lock that lets only one task at a time connect to the etcd member.
    connecting: Arc<tokio::sync::Mutex<()>>,
    /// Start of the first request that has missed its deadline since the member's last response.
    silent_since: Mutex<Option<Instant>>,
}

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
    /// One permit, for the attempt that is not a hedge.
    main_attempt: Semaphore,
}

// === impl Cluster ===

impl Cluster {
    /// Creates the list of etcd members, without connecting to them.
    pub(crate) fn new(config: Config) -> Self {
        Self::with_shared(Arc::new(Shared {
            config,
            tls: Default::default(),
            identity: Mutex::default(),
            reported: Mutex::default(),
            warned: AtomicBool::new(false),
            warned_of_authentication: AtomicBool::new(false),
            has_proxy: AtomicBool::new(false),
        }))
    }

    /// Returns separate connections to the same etcd cluster. Watches and locks use their own,
    /// because large responses can delay others on the same connection (etcd issue 15402).
    pub(crate) fn separate(&self) -> Self {
        Self::with_shared(self.shared.clone())
    }

    fn with_shared(shared: Arc<Shared>) -> Self {
        let members = shared.config.endpoints.iter().map(|url| Arc::new(Member::new(url)));
        let members = Members {
            ordered: members.collect(),
            response_time: Duration::ZERO,
            reported: Arc::default(),
        };
        let hedges = Arc::new(Semaphore::new(HEDGES_MAX));
        Self { members: Arc::new(Mutex::new(members)), hedges, shared }
    }

    /// Reports whether any connection so far may have led to etcd's gRPC proxy.
    pub(crate) fn has_proxy(&self) -> bool {
        self.shared.has_proxy.load(Ordering::Relaxed)
    }

    /// Reports whether keep-alives may reach etcd without the login. The gRPC proxy sends them with a
    /// client of its own, and never answers if etcd rejects them, as it does since 3.6.9.
    pub(crate) fn may_lose_keep_alives(&self) -> bool {
        self.has_proxy() && self.shared.config.credentials.is_some()
    }

    /// Connects to the first etcd member that responds, and starts to follow the list of members.
    /// Fails only if the settings are wrong, because etcd may start later than the server.
    pub(crate) async fn open(&self) -> Result<()> {
        let connect = |member: Arc<Member>| async move {
            match self.client(&member).await {
                Ok(_client) => Ok(Ok(member)),
                Err(Failure { error, retry: Retry::Never }) => Ok(Err(error)),
                Err(Failure { error, .. }) => {
                    tracing::warn!(
                        "storage \"etcd\": cannot use a member at startup, so the server tries \
                         another member or retries later: {error}"
                    );
                    Err(())
                }
            }
        };

        if let Ok(connected) = self.first_success(connect).await {
            self.members.lock().ask_first(&connected?);
        }
        if self.shared.config.sync {
            self.follow_members();
        }
        Ok(())
    }

    /// Closes all etcd connections after their last request.
    pub(crate) fn close(&self) {
        self.members.lock().ordered.iter().for_each(|member| *member.client.lock() = None);
    }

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
        let main_attempt = Semaphore::new(1);
        let exchange = Exchange {
            generation,
            op,
            repeat,
            request,
            main_attempt,
            maybe_applied: Default::default(),
        };
        let failures = match self.first_success(|member| self.ask(member, &exchange)).await {
            Ok(result) => return result,
            Err(failures) => failures,
        };

        // A dead member must not hide a rejected login, or that the others elect a leader.
        let importance =
            |it: &Failure| (it.retry == Retry::Never, it.retry == Retry::AfterElection);
        Err(failures.into_iter().max_by_key(importance).unwrap_or_else(Failure::unsent).error)
    }

    /// Starts an attempt for one member after the other, until one of the attempts succeeds.
    fn first_success<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        attempt: impl Fn(Arc<Member>) -> F,
    ) -> impl Future<Output = Result<T, Vec<E>>> {
        let members = self.current_members();
        let attempts: Vec<F> = members.ordered.iter().cloned().map(attempt).collect();
        let head_start = (members.response_time * 2).clamp(HEAD_START_MIN, HEAD_START_MAX);
        dial::first_success(attempts, head_start, PARALLEL_MAX)
    }

    /// Returns the final result of a request, or fails if another member may serve it. Waits up to
    /// `request_timeout` for the end of an election.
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

    /// Sends a request. A write first waits until all earlier attempts have certainly failed.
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
        *maybe_applied = true;
        sending.await.inspect_err(|failure| *maybe_applied = failure.error.maybe_applied)
    }

    /// Sends a request once, and records how the member has responded.
    async fn send<T>(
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
                *member.silent_since.lock() = None;
                let mut members = self.members.lock();
                members.ask_first(member);
                members.response_time = start.elapsed();
                return Ok(response);
            }
            Ok(Ok(Err(error))) => Failure::from(error),
            // A connection that has not responded for so long may be dead.
            Ok(Err(_elapsed)) => Failure::timeout(&member.url, Retry::NewConnection),
            Err(_deadline) => {
                // The margin covers a call that has about as much time as `request_timeout`.
                let silence = member.silent_since.lock().get_or_insert(start).elapsed();
                if silence >= self.shared.config.request_timeout / 5 * 4 {
                    member.disconnect(client);
                }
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

    /// Returns the client of an etcd member. Connects it if necessary.
    async fn client(&self, member: &Arc<Member>) -> Result<Arc<Client>, Failure> {
        if let Some(client) = member.connected(self.generation()) {
            return Ok(client);
        }
        let connecting = member.connecting.clone().lock_owned().await;
        if let Some(client) = member.connected(self.generation()) {
            return Ok(client);
        }

        // In a task, a connection that is too slow for this request still serves the next one.
        let cluster = self.clone();
        let member = member.clone();
        let task = tokio::spawn(async move {
            let (generation, client) = cluster.connect_in_time(&member.url).await?;
            let client = Arc::new(client);
            *member.client.lock() = Some((generation, client.clone()));
            *member.silent_since.lock() = None;
            drop(connecting);
            Ok(client)
        });
        task.await.unwrap_or_else(|error| {
            let message = format!("cannot connect to etcd: {error}");
            Err(Failure::not_applied(ErrorKind::Panicked, message, Retry::Never))
        })
    }
}

impl Members {
    fn ask_first(&mut self, member: &Arc<Member>) {
        self.ordered.sort_by_key(|it| !Arc::ptr_eq(it, member));
    }

    fn ask_last(&mut self, member: &Arc<Member>) {
        self.ordered.sort_by_key(|it| Arc::ptr_eq(it, member));
    }
}

impl Member {
    fn new(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            client: Mutex::default(),
            connecting: Default::default(),
            silent_since: Mutex::default(),
        }
    }

    fn connected(&self, current: Generation) -> Option<Arc<Client>> {
        let (generation, client) = self.client.lock().clone()?;
        (generation == current).then_some(client)
    }

    /// Drops the cached client of an etcd member, so that the next request reconnects.
    fn disconnect(&self, client: &Arc<Client>) {
        self.client.lock().take_if(|(_, present)| Arc::ptr_eq(present, client));
    }
}

/// Returns the client for etcd's key-value API.
pub(crate) fn kv(client: &Client) -> KvClient {
    client.kv_client().max_decoding_message_size(RESPONSE_BYTES_MAX)
}
