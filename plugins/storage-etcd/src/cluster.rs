//! Connections to the members of an etcd cluster.
//!
//! The module [`request`] chooses the members for a request, and decides whether it is repeated.
//! [`member`] caches the connections, and [`connect`] opens them. [`identity`] keeps them on one
//! cluster, and [`membership`] follows the list of members.

mod connect;
mod identity;
mod member;
mod membership;
mod request;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use etcd_client::{Client, KvClient};
use parking_lot::Mutex;
use plugin_api::Result;
use tokio::sync::Semaphore;

use self::member::{Connection, Member, Members};
pub(crate) use self::{identity::Generation, request::Repeat};
use crate::{
    config::Config,
    error::{Failure, Retry},
};

/// Maximum size of an etcd response, which contains a page of keys or a value.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Maximum number of concurrent *hedges* of a [`Cluster`]. A hedge sends a slow request to a
/// further member, while the first attempt is still running.
///
/// The limit is low, because large responses on a narrow link are slow too, and hedges would slow
/// them further. A renewal of the HA lock needs four.
const HEDGES_MAX: usize = 4;

/// Connections to the members of an etcd cluster. Clones share them.
#[derive(Clone)]
pub(crate) struct Cluster {
    shared: Arc<Shared>,
    members: Arc<Mutex<Members>>,
    hedges: Arc<Semaphore>,
}

/// State that all etcd connections of a provider share.
struct Shared {
    config: Config,
    tls: tokio::sync::OnceCell<tokio_rustls::TlsConnector>,
    /// The ID of the cluster, and the IDs that it had before restores.
    identity: Mutex<identity::Identity>,
    /// The URLs of the voting members, as etcd has last reported them.
    reported: Mutex<Arc<[String]>>,
    /// Whether the warning about stale etcd reads was already logged.
    warned_of_stale_reads: AtomicBool,
    /// Whether the warning about an etcd without authentication was already logged.
    warned_of_authentication: AtomicBool,
    /// Whether one of the addresses may be etcd's gRPC proxy.
    has_proxy: AtomicBool,
}

impl Cluster {
    /// Creates the list of etcd members, without connecting to them.
    pub(crate) fn new(config: Config) -> Self {
        Self::with_shared(Arc::new(Shared {
            config,
            tls: Default::default(),
            identity: Mutex::default(),
            reported: Mutex::default(),
            warned_of_stale_reads: AtomicBool::new(false),
            warned_of_authentication: AtomicBool::new(false),
            has_proxy: AtomicBool::new(false),
        }))
    }

    /// Returns separate connections to the same etcd cluster. Locks use their own,
    /// because large responses can delay others on the same connection (etcd issue 15402).
    pub(crate) fn separate(&self) -> Self {
        Self::with_shared(self.shared.clone())
    }

    fn with_shared(shared: Arc<Shared>) -> Self {
        let members = Members::new(&shared.config.endpoints);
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
        if let Ok(connected) = self.first_success(|member| self.connect_at_startup(member)).await {
            self.members.lock().ask_first(&connected?);
        }

        if self.shared.config.sync {
            self.follow_members();
        }
        Ok(())
    }

    /// Connects to one member. An outer `Ok` ends the search, with the member or with an error that
    /// no other member would fix. An outer `Err` lets the caller try the next member.
    async fn connect_at_startup(&self, member: Arc<Member>) -> Result<Result<Arc<Member>>, ()> {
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
    }

    /// Closes all etcd connections after their last request.
    pub(crate) fn close(&self) {
        self.members.lock().ordered.iter().for_each(|member| *member.connection.lock() = None);
    }
}

/// Returns the client for etcd's key-value API.
pub(crate) fn kv(client: &Client) -> KvClient {
    client.kv_client().max_decoding_message_size(RESPONSE_BYTES_MAX)
}
