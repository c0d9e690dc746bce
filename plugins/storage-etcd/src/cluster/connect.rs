//! Opens and checks the connection to one etcd member.

use std::sync::{Arc, atomic::Ordering};

use etcd_client::{Channel, Client, ConnectOptions, Error as ClientError, MemberListResponse};

use super::{Cluster, Connection};
use crate::{
    channel,
    config::Credentials,
    error::{Failure, Retry, is_authentication_off},
    keys::Keys,
    status::identify,
    version::has_stale_reads,
};

/// Time limit for a new connection, as a multiple of `request_timeout`. The handshakes, the login
/// and the check of the member follow each other.
const CONNECT_FACTOR: u32 = 3;

impl Cluster {
    /// Connects to a member within a time limit. The message of an error names the member's URL.
    pub(super) async fn connect_in_time(&self, url: &str) -> Result<Connection, Failure> {
        let limit = self.shared.config.request_timeout.saturating_mul(CONNECT_FACTOR);
        let connected = dial::timeout(limit, self.connect(url)).await;
        let connected = connected.map_err(|_elapsed| Failure::connect_timeout(url))?;

        connected.map_err(|mut failure| {
            failure.error.message = format!("{url}: {}", failure.error.message);
            failure.without_effect()
        })
    }

    /// Connects to a member, and checks that it belongs to the right cluster.
    async fn connect(&self, url: &str) -> Result<Connection, Failure> {
        let config = &self.shared.config;
        let client = self.open_client(url).await?;

        let keys = Keys::new(&config.path);
        let (status, reported) =
            tokio::join!(identify(&client, keys.root()), Self::list_members(url, &client));
        let status = status?;

        let generation = self.verify_cluster(&client, status.cluster_id).await?;
        self.warn_of_stale_reads(url, status.version.as_deref());

        // etcd's gRPC proxy reports itself as a member without an ID. A missing report counts as a
        // proxy too. The HA lock then renews in a way that is slower, but safe everywhere.
        let is_proxy = reported.iter().flat_map(|it| it.members()).all(|member| member.id() == 0);
        self.shared.has_proxy.fetch_or(is_proxy, Ordering::Relaxed);

        if let Some(reported) = reported.filter(|_| config.sync) {
            self.record_members(url, &reported);
        }
        Ok(Connection { generation, client: Arc::new(client) })
    }

    /// Returns a client whose member may belong to any cluster.
    pub(super) async fn open_client(&self, url: &str) -> Result<Client, Failure> {
        let channel = channel::open(url, &self.shared.config.tls, &self.shared.tls)
            .await
            .map_err(|error| Failure { error, retry: Retry::Never })?;
        Ok(self.log_in(Channel::Tonic(channel)).await?)
    }

    /// Returns a client with the configured user, or without a user if etcd has no authentication.
    async fn log_in(&self, channel: Channel) -> Result<Client, ClientError> {
        let options = ConnectOptions::new().with_require_leader(true);

        if let Some(Credentials { user, password }) = &self.shared.config.credentials {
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

    /// Warns once if this version of etcd can return stale reads, or if the version is unknown.
    fn warn_of_stale_reads(&self, url: &str, version: Option<&str>) {
        let is_first = || !self.shared.warned_of_stale_reads.swap(true, Ordering::Relaxed);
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
    }

    /// Returns the members that the etcd cluster reports.
    async fn list_members(url: &str, client: &Client) -> Option<MemberListResponse> {
        let reported = client.cluster_client().member_list().await;
        if let Err(error) = &reported {
            tracing::debug!("{url} does not report the members of its cluster: {error}");
        }
        reported.ok()
    }
}
