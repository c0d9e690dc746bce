//! Connections to the members of an etcd cluster.
//!
//! All requests go to one member, until it fails. Then another member is used. A write is sent
//! again only if etcd certainly did not carry it out. During an election all members refuse
//! requests, so a request waits for the new leader.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use etcd_client::{Channel, Client, ConnectOptions, Error as ClientError, KvClient};
use parking_lot::{Mutex, RwLock};
use plugin_api::{ErrorKind, Op, Result};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    channel,
    config::Config,
    error::{Failure, Retry, is_authentication_off},
    keys::Keys,
    status::identify,
    version::has_stale_reads,
};

/// Maximum size of an etcd response, which contains a page of keys or a value.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Pause before the etcd members are asked again during an election.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);
/// Minimum time until the deadline for asking the members again. With less time, a write would
/// probably time out with an unknown outcome.
const ROUND_TIME_MIN: Duration = Duration::from_millis(500);

/// Connections to the members of an etcd cluster.
pub(crate) struct Cluster {
    shared: Arc<Shared>,
    members: RwLock<Arc<[Arc<Member>]>>,
    /// Index of the etcd member that receives requests first.
    preferred: AtomicUsize,
}

/// State that all etcd connections of a provider share.
struct Shared {
    config: Config,
    tls: tokio::sync::OnceCell<tokio_rustls::TlsConnector>,
    /// ID of the etcd cluster, once it is known.
    id: OnceLock<u64>,
    /// Whether the warning about stale etcd reads was already logged.
    warned: AtomicBool,
    /// Whether the warning about an etcd without authentication was already logged.
    warned_of_authentication: AtomicBool,
}

struct Member {
    url: String,
    /// Client that has connected to the etcd member.
    client: Mutex<Option<Arc<Client>>>,
    /// Lock that lets only one task at a time connect to the etcd member.
    connecting: tokio::sync::Mutex<()>,
}

/// Whether an etcd request may be sent again after an unknown outcome.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Repeat {
    /// The etcd request only reads, or has the same effect if it is repeated.
    Allowed,
    /// The etcd request writes, so it is not repeated if it may have taken effect.
    Forbidden,
}

// === impl Cluster ===

impl Cluster {
    /// Creates the list of etcd members, without connecting to them.
    pub(crate) fn new(config: Config) -> Self {
        Self::with_shared(Arc::new(Shared {
            config,
            tls: Default::default(),
            id: OnceLock::new(),
            warned: AtomicBool::new(false),
            warned_of_authentication: AtomicBool::new(false),
        }))
    }

    /// Returns separate connections to the same etcd cluster. Watches and locks use their own,
    /// because large responses can delay others on the same connection (etcd issue 15402).
    pub(crate) fn separate(&self) -> Self {
        Self::with_shared(self.shared.clone())
    }

    fn with_shared(shared: Arc<Shared>) -> Self {
        let members = shared.config.endpoints.iter().map(|url| Arc::new(Member::new(url)));
        Self { members: RwLock::new(members.collect()), preferred: AtomicUsize::new(0), shared }
    }

    /// Connects to the first etcd member that responds. Fails only if the settings are wrong,
    /// because etcd may start later than the server.
    pub(crate) async fn open(&self) -> Result<()> {
        let members = self.members.read().clone();
        for (index, member) in members.iter().enumerate() {
            match timeout(self.shared.config.request_timeout, self.client(member)).await {
                Ok(Ok(_client)) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(());
                }
                Ok(Err(Failure { error, retry: Retry::Never })) => return Err(error),
                Ok(Err(Failure { error, .. })) => {
                    tracing::warn!(
                        "storage \"etcd\": cannot use a member at startup, so the server tries \
                         another member or retries later: {error}"
                    )
                }
                Err(_elapsed) => {
                    tracing::warn!(
                        "storage \"etcd\": {} does not respond; check that this member runs",
                        member.url
                    );
                }
            }
        }
        Ok(())
    }

    /// Closes all etcd connections after their last request.
    pub(crate) fn close(&self) {
        self.members.read().iter().for_each(|member| *member.client.lock() = None);
    }

    /// Sends a request to etcd. Waits up to `request_timeout` for the end of an election.
    pub(crate) async fn call<T, F>(
        &self,
        op: Op,
        repeat: Repeat,
        request: impl Fn(Arc<Client>) -> F + Sync,
    ) -> Result<T>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let mut election_start = None;
        loop {
            let Failure { error, retry } = match self.round(op, repeat, &request).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            if retry != Retry::AfterElection || error.maybe_applied {
                return Err(error);
            }
            let waited = election_start.get_or_insert_with(Instant::now).elapsed();
            if waited >= self.shared.config.request_timeout || op.remaining() < ROUND_TIME_MIN {
                return Err(error);
            }
            sleep(ELECTION_PAUSE).await;
        }
    }

    /// Sends a request to the preferred etcd member, and to each other member if that fails.
    async fn round<T, F>(
        &self,
        op: Op,
        repeat: Repeat,
        request: &(impl Fn(Arc<Client>) -> F + Sync),
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let members = self.members.read().clone();
        let first = self.preferred.load(Ordering::Relaxed);
        let message = "no etcd member is usable";
        let mut reported = Failure::not_applied(ErrorKind::Unavailable, message, Retry::Never);
        // A single member gets two attempts, because it may have closed an idle connection.
        for attempt in 0..members.len().max(2) {
            let index = (first + attempt) % members.len().max(1);
            let Some(member) = members.get(index) else { break };
            let others = members.len().saturating_sub(attempt + 1);
            let Failure { mut error, retry } =
                match self.attempt(op, repeat, member, others, request).await {
                    Ok(response) => {
                        self.preferred.store(index, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(failure) => failure,
                };
            if repeat == Repeat::Allowed {
                error.maybe_applied = false;
            }
            if retry != Retry::Never && error.maybe_applied {
                // The next request must not wait for this member, too.
                self.preferred.store(index + 1, Ordering::Relaxed);
            }
            if retry == Retry::Never || error.maybe_applied || op.remaining().is_zero() {
                return Err(Failure { error, retry });
            }
            // The error of a dead member must not hide that the others elect a leader.
            if reported.retry != Retry::AfterElection {
                reported = Failure { error, retry };
            }
        }
        Err(reported)
    }

    /// Sends a request to one etcd member. Leaves time to try `others` further members.
    async fn attempt<T, F>(
        &self,
        op: Op,
        repeat: Repeat,
        member: &Member,
        others: usize,
        request: &(impl Fn(Arc<Client>) -> F + Sync),
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, ClientError>> + Send,
    {
        let request_timeout = self.shared.config.request_timeout;
        let share = op.remaining() / u32::try_from(others + 1).unwrap_or(u32::MAX);
        let client = match timeout(share.min(request_timeout), self.client(member)).await {
            Ok(client) => client.map_err(Failure::after_opening)?,
            Err(_elapsed) => {
                let message = format!("cannot connect to etcd at {} in time", member.url);
                return Err(Failure::not_applied(ErrorKind::Timeout, message, Retry::OtherMember));
            }
        };
        // A write that was sent is not sent to another member, so it can use all the remaining
        // time.
        let time =
            if repeat == Repeat::Allowed { share } else { op.remaining() }.min(request_timeout);
        let mut failure = match timeout(time, request(client.clone())).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => Failure::from(error),
            // A connection that has not responded for so long may be dead.
            Err(_elapsed) if time == request_timeout => {
                Failure::timeout(&member.url, Retry::NewConnection)
            }
            Err(_elapsed) => Failure::timeout(&member.url, Retry::OtherMember),
        };
        // etcd may have enabled its authentication since this client has connected.
        if failure.error.kind == ErrorKind::Unauthenticated
            && self.shared.config.credentials.is_some()
        {
            failure.retry = Retry::NewConnection;
        }
        if failure.retry == Retry::NewConnection {
            member.disconnect(&client);
        }
        Err(failure)
    }

    /// Returns the client of an etcd member. Connects it if necessary.
    async fn client(&self, member: &Member) -> Result<Arc<Client>, Failure> {
        if let Some(client) = member.connected() {
            return Ok(client);
        }
        let _connecting = member.connecting.lock().await;
        if let Some(client) = member.connected() {
            return Ok(client);
        }
        let url = &member.url;
        let connected = self.connect(url).await.map_err(|mut failure| {
            failure.error.message = format!("{url}: {}", failure.error.message);
            failure.error.maybe_applied = false;
            failure
        });
        let client = Arc::new(connected?);
        *member.client.lock() = Some(client.clone());
        Ok(client)
    }

    async fn connect(&self, url: &str) -> Result<Client, Failure> {
        let config = &self.shared.config;
        let channel = channel::open(url, &config.tls, &self.shared.tls)
            .await
            .map_err(|error| Failure { error, retry: Retry::Never })?;
        let client = self.log_in(Channel::Tonic(channel)).await?;
        let (id, version) = identify(&client, Keys::new(&config.path).root()).await?;
        self.check(url, id, version.as_deref())?;
        if config.sync {
            self.add_members(url, &client).await;
        }
        Ok(client)
    }

    /// Returns a client with the configured user, or without a user if etcd has no authentication.
    async fn log_in(&self, channel: Channel) -> Result<Client, ClientError> {
        let options = ConnectOptions::new().with_require_leader(true);
        if let Some((user, password)) = &self.shared.config.credentials {
            let options =
                options.clone().with_user(user, password.expose()).with_auto_token_refresh(true);
            match Client::from_channel(channel.clone(), Some(options)).await {
                Err(error) if is_authentication_off(&error) => (),
                result => return result,
            }
            if !self.shared.warned_of_authentication.swap(true, Ordering::Relaxed) {
                tracing::warn!(
                    "storage \"etcd\": \"username\" is set, but etcd lets every client use all \
                     keys; run `etcdctl auth enable`"
                );
            }
        }
        Client::from_channel(channel, Some(options)).await
    }

    /// Checks that an etcd member belongs to the same cluster as the others. Warns about versions
    /// of etcd with stale reads.
    fn check(&self, url: &str, id: u64, version: Option<&str>) -> Result<(), Failure> {
        if *self.shared.id.get_or_init(|| id) != id {
            let message = "this member belongs to another cluster than before; correct \
                           \"address\", or restart the server if etcd was restored from a backup";
            return Err(Failure::not_applied(ErrorKind::Unavailable, message, Retry::OtherMember));
        }
        let is_first = || !self.shared.warned.swap(true, Ordering::Relaxed);
        match version {
            Some(version) if has_stale_reads(version) && is_first() => tracing::warn!(
                "etcd {version} at {url} can return old values after a pause or a change of its \
                 leader (etcd issue 20418), and release the HA lock too early; update etcd to \
                 3.4.42, 3.5.28, 3.6.9 or later"
            ),
            None if is_first() => tracing::warn!(
                "etcd at {url} tells its version only to the role root; check that it is not 3.6.0 \
                 to 3.6.8, which can return old values after a pause or a change of the leader"
            ),
            _ => (),
        }
        Ok(())
    }

    /// Adds the members that the etcd cluster reports to the known members, for failover.
    async fn add_members(&self, url: &str, client: &Client) {
        let reported = match client.cluster_client().member_list().await {
            Ok(reported) => reported,
            Err(error) => {
                tracing::debug!("{url} does not report the members of its cluster: {error}");
                return;
            }
        };
        let scheme = url.split_inclusive("://").next().unwrap_or_default();
        let mut members = self.members.write();
        let mut all = members.to_vec();
        let voters = reported.members().iter().filter(|member| !member.is_learner());
        for url in voters.flat_map(|member| member.client_urls()) {
            // A URL with another scheme would turn off TLS.
            if url.starts_with(scheme) && all.iter().all(|member| member.url != *url) {
                all.push(Arc::new(Member::new(url)));
            }
        }
        *members = all.into();
    }
}

impl Member {
    fn new(url: &str) -> Self {
        Self { url: url.to_owned(), client: Mutex::default(), connecting: Default::default() }
    }

    fn connected(&self) -> Option<Arc<Client>> {
        self.client.lock().clone()
    }

    /// Drops the cached client of an etcd member, so that the next request reconnects.
    fn disconnect(&self, client: &Arc<Client>) {
        self.client.lock().take_if(|present| Arc::ptr_eq(present, client));
    }
}

/// Returns the client for etcd's key-value API.
pub(crate) fn kv(client: &Client) -> KvClient {
    client.kv_client().max_decoding_message_size(RESPONSE_BYTES_MAX)
}
