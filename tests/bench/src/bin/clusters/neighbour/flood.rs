//! The floods of the noisy neighbour, which has its own token, mounts and client address.

use std::{net::Ipv4Addr, time::Duration};

use bench::{
    Error, HttpConnection, HttpTarget, Result,
    target::{request, secret},
};
use tokio::time::sleep;

use super::FLOODS;
use crate::{VALUE, cluster::Cluster, logins::text};

const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// More connections than the 128 requests that a queue of Strongroom admits.
const CONNECTIONS: usize = 160;
const LARGE_SECRET_BYTES: usize = 512 << 10;
/// Number of large reads on one connection. Their responses must not fit into the socket buffers.
const PIPELINED_READS: usize = 16;
/// Time after which the neighbour replaces a connection whose responses it does not read.
const UNREAD_TIME: Duration = Duration::from_secs(4);
/// Pause after a rejected request or a failed connection.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// A user who is locked out would cost the server no password hash.
const NO_LOCKOUT: &str = r#"{"user_lockout_config": {"lockout_disable": true}}"#;
const RSA_ROLE: &str =
    r#"{"allow_any_name": true, "key_type": "rsa", "key_bits": 4096, "ttl": "1h"}"#;
const ROOT: &str = r#"{"common_name": "Root", "key_type": "ec", "ttl": "240h"}"#;

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Flood {
    Logins,
    Keys,
    Reads,
    Writes,
    Database,
}

impl Flood {
    pub(super) fn parse(name: &str) -> Result<Self> {
        match name {
            "logins" => Ok(Self::Logins),
            "keys" => Ok(Self::Keys),
            "reads" => Ok(Self::Reads),
            "writes" => Ok(Self::Writes),
            "database" => Ok(Self::Database),
            _ => Err(Error::Usage(format!("--floods: {name:?} is not one of {FLOODS}"))),
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Logins => "failed logins",
            Self::Keys => "RSA keys",
            Self::Reads => "unread responses",
            Self::Writes => "writes",
            Self::Database => "hanging database",
        }
    }

    /// Creates the neighbour's mounts, and returns a request for each of its connections.
    pub(super) async fn prepare(self, cluster: &Cluster) -> Result<Vec<Vec<u8>>> {
        for (path, body) in [
            ("sys/auth/noisy", r#"{"type": "userpass"}"#),
            ("sys/auth/noisy/tune", NO_LOCKOUT),
            ("auth/noisy/users/app", r#"{"password": "the right password"}"#),
            ("sys/mounts/noisy-pki", r#"{"type": "pki"}"#),
            ("noisy-pki/root/generate/internal", ROOT),
            ("noisy-pki/roles/rsa", RSA_ROLE),
            ("sys/mounts/noisy-kv", r#"{"type": "kv"}"#),
            ("noisy-kv/large", secret(LARGE_SECRET_BYTES).as_str()),
        ] {
            cluster.write(&format!("/v1/{path}"), body).await?;
        }
        let node = cluster.active()?;
        let created = node.json("POST", "/v1/auth/token/create", &cluster.token, "{}").await?;
        let token = text(&created, "/auth/client_token")?;
        // The flood ignores its responses, so one request shows that it causes the intended work.
        if self != Self::Database {
            let mut connection = HttpConnection::open_from(&node.target, ADDRESS).await?;
            let status = connection.status(&self.request(&token, 0)).await?;
            if !self.is_served(status) {
                return Err(node.failure(&format!("{}: unexpected status {status}", self.title())));
            }
        }
        Ok((0..CONNECTIONS).map(|number| self.request(&token, number)).collect())
    }

    fn request(self, token: &str, number: usize) -> Vec<u8> {
        let (password, name) = (r#"{"password": "wrong"}"#, r#"{"common_name": "noisy.test"}"#);
        match self {
            Self::Logins => request("POST", "/v1/auth/noisy/login/app", "", password),
            Self::Keys => request("POST", "/v1/noisy-pki/issue/rsa", token, name),
            Self::Reads => request("GET", "/v1/noisy-kv/large", token, ""),
            Self::Writes => {
                request("PUT", &format!("/v1/noisy-kv/s{number}"), token, &secret(VALUE))
            }
            Self::Database => request("GET", "/v1/database/creds/hanging", token, ""),
        }
    }

    fn is_served(self, status: u16) -> bool {
        if self == Self::Logins { status == 400 } else { matches!(status, 200 | 204) }
    }

    /// Sends a request again and again, until the task is cancelled.
    pub(super) async fn repeat(self, target: HttpTarget, request: Vec<u8>) {
        loop {
            if self.use_connection(&target, &request).await.is_err() {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn use_connection(self, target: &HttpTarget, request: &[u8]) -> Result<()> {
        let mut connection = HttpConnection::open_from(target, ADDRESS).await?;
        if self == Self::Reads {
            connection.send(&request.repeat(PIPELINED_READS)).await?;
            sleep(UNREAD_TIME).await;
            return Ok(());
        }
        loop {
            if !self.is_served(connection.status(request).await?) {
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}
