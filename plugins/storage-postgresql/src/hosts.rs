//! Opens database connections: finds the primary server among the hosts of `connection_url`.
//!
//! Each host is tried alone for some time, its *head start*, before the next one is tried too. If
//! all were tried at the same time, a former primary server that still accepts writes could answer
//! first.

use std::{net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result, Secret};
use tokio::{task::spawn_blocking, time::timeout};
use tokio_postgres::config::SslMode;

use crate::{
    address::{Address, Host},
    connection::Connection,
    environment::Environment,
    session,
};

/// Maximum number of hosts, and of addresses of each host, that are tried at the same time.
const ATTEMPTS_MAX: usize = 4;

/// The database servers that `connection_url` names.
pub(crate) struct Hosts {
    url: Secret<String>,
    environment: Environment,
    /// The parsed `url`, with the content of the files that it names.
    address: Mutex<Arc<Address>>,
    preferred: Mutex<Preferred>,
}

/// The host that accepted the last connection. It is tried first, so a host that hangs does not
/// delay every connection.
#[derive(Clone, Copy, Default)]
struct Preferred {
    /// Position in [`Address::hosts`].
    index: usize,
    ip: Option<IpAddr>,
}

/// The use of a new connection.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Purpose {
    /// The first connection of the storage, which also looks for a pooler.
    First,
    /// Any later connection of the storage or the HA lock.
    Further,
    /// The connection of a [`Reader`](crate::Reader), which also works with old servers.
    Reading,
}

impl Hosts {
    /// Parses `connection_url` and logs its warnings, without connecting.
    pub(crate) async fn new(url: Secret<String>, environment: Environment) -> Result<Self> {
        let address = parse(&url, &environment).await?;
        for warning in &address.warnings {
            tracing::warn!("storage \"postgresql\": {warning}");
        }
        Ok(Self { url, environment, address: Mutex::new(address), preferred: Mutex::default() })
    }

    /// Opens the first connection. Also checks that no pooler shares its session with others.
    pub(crate) async fn connect_first(&self) -> Result<Connection> {
        self.try_hosts(Purpose::First).await
    }

    /// Opens a connection without the checks and session settings of the storage.
    pub(crate) async fn connect_for_reading(&self) -> Result<Connection> {
        self.try_hosts(Purpose::Reading).await
    }

    /// Opens a connection. If the credentials or TLS fail, reads the service file and the password
    /// file again, and tries once more.
    ///
    /// The service file is not watched for changes, because a half-written one can be valid and
    /// lack `sslmode`.
    pub(crate) async fn connect(&self) -> Result<Connection> {
        let error = match self.try_hosts(Purpose::Further).await {
            Err(error) if is_about_credentials(&error) => error,
            result => return result,
        };

        let before = self.address.lock().clone();
        match parse(&self.url, &self.environment).await {
            Ok(address) if address.encryption.is_weaker_than(&before.encryption) => {
                let note = "the changed files would weaken TLS, so they need a restart";
                return Err(Error { message: format!("{error}; {note}"), ..error });
            }
            Ok(address) => *self.address.lock() = address,
            Err(unusable) => {
                return Err(Error { message: format!("{error}; {unusable}"), ..error });
            }
        }
        self.try_hosts(Purpose::Further).await
    }

    /// Tries all hosts, beginning with the one that has accepted the last connection.
    async fn try_hosts(&self, purpose: Purpose) -> Result<Connection> {
        let address = self.address.lock().clone();
        let first = self.preferred.lock().index;
        let hosts = address.hosts.iter().enumerate().cycle().skip(first).take(address.hosts.len());
        let attempts =
            hosts.map(|(index, host)| self.try_host(&address, index, host, purpose)).collect();

        // A lookup of a host name may hang, and `connect_time` does not cover it. So the next host
        // starts after that time at the latest.
        let head_start = address.head_start.min(address.connect_time);
        let connected = dial::first_success(attempts, head_start, ATTEMPTS_MAX).await;
        connected.map_err(|errors| combine(&errors.concat()))
    }

    /// Tries the IP addresses of one host.
    async fn try_host(
        &self,
        address: &Address,
        index: usize,
        host: &Host,
        purpose: Purpose,
    ) -> std::result::Result<Connection, Vec<Error>> {
        // The host name may be a part of a password that was not escaped, so errors then show only
        // a number.
        let name = match address.may_contain_password {
            true => format!("host {}", index + 1),
            false => format!("{}:{}", host.name, host.port),
        };
        let named = |error: Error| Error { message: format!("{name}: {}", error.message), ..error };

        let mut ips = resolve(host).await.map_err(|error| vec![named(error)])?;
        let preferred_ip = self.preferred.lock().ip;
        ips.sort_by_key(|ip| *ip != preferred_ip);

        let password = address.password(index);
        let attempts = ips.into_iter().map(|ip| {
            let settings = settings(address, host, ip, password.as_deref());
            async move {
                let connection = connect(address, &settings, purpose).await.map_err(named)?;
                *self.preferred.lock() = Preferred { index, ip };
                Ok(connection)
            }
        });
        dial::first_success(attempts.collect(), address.head_start, ATTEMPTS_MAX).await
    }
}

async fn parse(url: &Secret<String>, environment: &Environment) -> Result<Arc<Address>> {
    let url = url.clone();
    let environment = environment.clone();

    let parsed = spawn_blocking(move || Address::parse(url.expose(), &environment)).await;
    let panicked = |error| format!("cannot read \"connection_url\": {error}");
    parsed.map_err(|error| Error::new(ErrorKind::Panicked, panicked(error)))?.map(Arc::new)
}

/// Reports whether another password or certificate could prevent this error.
fn is_about_credentials(error: &Error) -> bool {
    error.kind == ErrorKind::Unauthenticated || crate::error::has_tls_failure(error)
}

/// Returns the IP addresses of a host. A Unix socket has the single address `None`.
async fn resolve(host: &Host) -> Result<Vec<Option<IpAddr>>> {
    if host.is_socket() || host.ip.is_some() {
        return Ok(vec![host.ip]);
    }
    match dial::Resolver::ForProviders.lookup(&host.name, host.port).await {
        Ok(found) => Ok(found.iter().map(|socket| Some(socket.ip())).collect()),
        Err(error) => {
            Err(Error::new(ErrorKind::Unavailable, format!("cannot look up the host: {error}")))
        }
    }
}

/// Returns the settings of the client library for one IP address of a host.
fn settings(
    address: &Address,
    host: &Host,
    ip: Option<IpAddr>,
    password: Option<&[u8]>,
) -> tokio_postgres::Config {
    let mut config = address.config.clone();
    config.host(&host.name).port(host.port).ssl_mode(SslMode::Disable);
    if let Some(ip) = ip {
        let encryption = &address.encryption;
        config.hostaddr(ip).ssl_mode(encryption.mode).ssl_negotiation(encryption.negotiation);
    }
    if let Some(password) = password {
        config.password(password);
    }
    config
}

/// Connects to one IP address or socket, and prepares the session.
async fn connect(
    address: &Address,
    config: &tokio_postgres::Config,
    purpose: Purpose,
) -> Result<Connection> {
    let time = address.connect_time;
    let tls = &address.encryption.connector;
    let no_answer = |advice: &str| {
        Error::new(ErrorKind::Unavailable, format!("no answer within {time:?}; {advice}"))
    };

    let connection = timeout(time, Connection::open(config, tls))
        .await
        .map_err(|_elapsed| no_answer("check the server, or raise connect_timeout"))??;

    // PgBouncer accepts the login, and then lets the first statement wait for a free session.
    let pool_is_full = |_elapsed| {
        connection.abort();
        no_answer("if this is a pooler, raise its pool size or lower the setting \"max_parallel\"")
    };

    if purpose == Purpose::Reading {
        timeout(time, session::set_parameters(&connection, address))
            .await
            .map_err(pool_is_full)??;
        return Ok(connection);
    }

    if purpose == Purpose::First {
        let process = timeout(time, session::backend_process_id(&connection))
            .await
            .map_err(pool_is_full)??;
        session::check_not_shared(&connection, process, Connection::open(config, tls)).await?;
    }
    timeout(time, session::prepare(&connection, address)).await.map_err(pool_is_full)??;
    Ok(connection)
}

/// Returns one error for the failures of all hosts. Its kind is that of the first failure that is
/// not retryable, or else of the first failure.
fn combine(errors: &[Error]) -> Error {
    let decisive = errors.iter().find(|error| !error.retryable).or(errors.first());
    let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
    let message = format!("cannot connect to PostgreSQL: {}", messages.join("; "));
    Error::new(decisive.map_or(ErrorKind::Unavailable, |error| error.kind), message)
}
