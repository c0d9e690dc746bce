//! The login to MySQL and MariaDB.

mod relay;

use std::{sync::Arc, time::Duration};

use dial::Resolver;
use mysql_async::{Conn, OptsBuilder};
use tls::{Identity, Verification};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};

/// Time without traffic after which TCP checks a connection. Firewalls forget silent connections.
const KEEPALIVE_TIME: Duration = Duration::from_secs(30);

/// The TLS settings of connections to one server.
#[derive(Clone)]
pub struct Encryption {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Encryption {
    /// Creates the settings for a server whose certificate has `name`. The error is a sentence for
    /// the operator.
    pub fn new(
        verification: Verification,
        identity: Option<Identity>,
        name: &str,
    ) -> Result<Self, String> {
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| "the host or tls_server_name is no valid name for TLS")?;
        let config = tls::client_config(verification, identity)
            .map_err(|error| format!("TLS cannot be used: {error}"))?;
        Ok(Self { connector: Arc::new(config).into(), name })
    }
}

/// Connects to a host, or to the Unix socket at a `host` that begins with `/`, and logs in.
///
/// The client library panics if the server asks for the plugin `ed25519` or `parsec`, so the caller
/// must catch the panic.
pub async fn connect(
    resolver: Resolver,
    options: OptsBuilder,
    (host, port): (&str, u16),
    encryption: Option<Encryption>,
) -> mysql_async::Result<Conn> {
    // With `prefer_socket`, the client moves to a Unix socket that the server names.
    let options = options.prefer_socket(false).tcp_keepalive(Some(KEEPALIVE_TIME));
    if host.starts_with('/') {
        return Conn::new(options.socket(Some(host))).await;
    }
    let options = options.ip_or_hostname(host).tcp_port(port);
    if let Some(encryption) = encryption {
        return Box::pin(relay::connect(resolver, options, (host, port), encryption)).await;
    }

    let connected = crate::log_in_at_any(resolver, host, |address| {
        let login = Conn::new(options.clone().resolved_ips(address.map(|it| vec![it])));
        async move {
            match login.await {
                Err(error @ mysql_async::Error::Io(_)) => Err(error),
                // A refused login counts as a result, so that no other address is tried: more
                // attempts could lock the account.
                answer => Ok(answer),
            }
        }
    });
    connected.await??
}
