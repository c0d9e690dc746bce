//! Opens sessions of PostgreSQL, with the parameters of libpq.
//!
//! Environment variables and the files in the server's home folder have no effect. They belong to
//! the operator of the server, and not to the owner of a mount.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use postgres_protocol::escape::escape_literal;
use sdk::{Error, Result};
use sql::postgresql::{self, Authorities, Mode, Rules, SYSTEM};
use tls::{Identity, Trust};
use tokio_postgres::{
    Config,
    config::{ChannelBinding, SslMode, TargetSessionAttrs},
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{Hashing, Session, Skipped};
use crate::{
    address::{Address, Host},
    connection::Connection,
    details::{Details, given},
    failure::{Answer, Failure, FailureKind},
};

/// Parameters that only tune the driver of Vault.
pub(crate) const WITHOUT_EFFECT: [&str; 11] = [
    "binary_parameters",
    "client_encoding",
    "default_query_exec_mode",
    "description_cache_capacity",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "prefer_simple_protocol",
    "statement_cache_capacity",
    "statement_cache_mode",
];
/// Prefixes of the unsupported parameters of libpq. They name secret files, or ask for unavailable
/// checks.
const UNSUPPORTED: [&str; 7] = ["ssl", "gss", "krb", "require", "passfile", "service", "hostaddr"];

/// The checked settings of a connection.
pub(crate) struct Options {
    config: Config,
    encryption: Encryption,
    /// SQL statements that set parameters such as `search_path`.
    setup: String,
    hashing: Hashing,
}

struct Encryption {
    /// The effective `sslmode`.
    mode: Mode,
    authorities: Option<Trust>,
    authorities_file: Option<PathBuf>,
    identity: Option<Identity>,
}

// === impl Options ===

impl Options {
    pub(crate) fn new(address: &Address, details: &Details) -> Result<Self> {
        let mut config = Config::new();
        config.application_name("strongroom").keepalives_idle(Duration::from_secs(30));
        if !address.database.is_empty() {
            config.dbname(address.database(details));
        }
        // Users can be changed only on a primary.
        if address.hosts.len() > 1 {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }

        let mut setup = String::new();
        for (name, value) in &address.parameters {
            match (name.as_str(), value.as_str()) {
                ("sslmode" | "sslrootcert" | "target_session_attrs", _)
                | ("sslsni", "1")
                | ("sslcert" | "sslkey" | "sslpassword", "")
                | ("gssencmode" | "channel_binding", "disable" | "prefer") => {}
                ("channel_binding", _) => _ = config.channel_binding(ChannelBinding::Require),
                ("application_name", _) => _ = config.application_name(value),
                ("options", _) => _ = config.options(value),
                (name, _) if WITHOUT_EFFECT.contains(&name) => {}
                (name, _) if UNSUPPORTED.iter().any(|start| name.starts_with(start)) => {
                    return Err(Error::invalid(format!(
                        "connection_url cannot have {name}; for certificates, set tls_ca, \
                         tls_certificate and private_key"
                    )));
                }
                // Any other parameter is a session variable, such as `search_path`.
                (name, value) => {
                    let name = escape_literal(name);
                    let value = escape_literal(value);
                    setup += &format!("SELECT pg_catalog.set_config({name}, {value}, false);");
                }
            }
        }

        let encryption = Encryption::new(address, details)?;
        let hashing = if details.hashes_passwords()? { Hashing::Always } else { Hashing::Never };
        Ok(Self { config, encryption, setup, hashing })
    }

    /// Applies the default for `password_authentication` that the connection has.
    pub(crate) fn with_default_hashing(self, connection: &Connection) -> Self {
        if connection.hashes_by_default
            && given(&connection.details.password_authentication).is_none()
        {
            return Self { hashing: Hashing::RolePasswords, ..self };
        }
        self
    }

    /// Returns the options for a login that only tries a password. They omit the variables, which
    /// another user may not be allowed to set.
    pub(crate) fn for_trial(self) -> Self {
        Self { setup: String::new(), ..self }
    }

    /// Begins a login, and ends it when the server asks for the password. By then, TLS and
    /// `pg_hba.conf` have admitted this node.
    pub(crate) async fn reach(self, host: &Host, user: &str) -> Answer<()> {
        match self.for_trial().connect(host, user).await {
            // The driver has no code for this error.
            Err(failure) if failure.text == "password missing" => Ok(()),
            other => other.map(drop),
        }
    }

    pub(crate) async fn open(mut self, host: &Host, user: &str, password: &str) -> Answer<Session> {
        self.config.password(password);
        self.connect(host, user).await
    }

    async fn connect(self, host: &Host, user: &str) -> Answer<Session> {
        let Self { mut config, encryption, setup, hashing } = self;
        let mode = if host.is_socket() { SslMode::Disable } else { encryption.mode.to_ssl_mode() };
        config.host(&host.name).port(host.port).user(user).ssl_mode(mode);
        let connector = tokio::task::spawn_blocking(|| encryption.connector());
        let connector = connector.await.map_err(Error::internal)??;

        let connected = sql::log_in_at_any(sql::Resolver::Standard, &host.name, |address| {
            let mut config = config.clone();
            if let Some(address) = address {
                config.hostaddr(address);
            }
            let connector = &connector;
            async move { postgresql::connect(&config, connector).await }
        });
        let connected = connected.await.map_err(|error| Failure::of_transport(&error))?;
        let (client, socket) = connected.map_err(|error| match error.as_db_error() {
            // Connection poolers refuse a password with various codes.
            Some(refusal) => Failure { kind: FailureKind::Login, text: refusal.message().into() },
            None => match postgresql::explain_missing_tls(&error) {
                Some(text) => Failure::unavailable(text),
                None => Failure::of_transport(&error),
            },
        })?;

        let skipped = Skipped::default();
        let task = tokio::spawn(skipped.clone().collect(socket)).abort_handle();
        let session = Session { client, task, hashing, skipped };
        if !setup.is_empty() {
            session.execute(&setup).await?;
        }
        Ok(session)
    }
}

// === impl Encryption ===

impl Encryption {
    fn new(address: &Address, details: &Details) -> Result<Self> {
        let parameter = |name: &str| address.parameters.get(name).filter(|it| !it.is_empty());
        let authorities = details.authorities()?;
        let identity = details.identity()?;
        let file = parameter("sslrootcert").map(String::as_str);
        // The source of the trusted certificates affects the effective `sslmode`.
        let named = match file {
            Some(SYSTEM) => Authorities::System,
            None if authorities.is_none() => Authorities::Unnamed,
            _ => Authorities::Own,
        };

        let has_certificate = named != Authorities::Unnamed || identity.is_some();
        let mode = match parameter("sslmode") {
            Some(name) => Mode::from_name(name),
            None => Some(Mode::implied(named, has_certificate)),
        };
        let mode = mode.ok_or_else(|| {
            Error::invalid(
                "sslmode must be disable, allow, prefer, require, verify-ca or verify-full",
            )
        })?;
        if mode == Mode::Disable && has_certificate {
            let text = "sslmode=disable would ignore the certificates; set sslmode=verify-full";
            return Err(Error::invalid(text));
        }
        if given(&details.tls_server_name).is_some() || details.tls_skip_verify == Some(true) {
            let text = "tls_server_name and tls_skip_verify are only for MySQL; set sslmode";
            return Err(Error::invalid(text));
        }

        let authorities_file = file.filter(|file| *file != SYSTEM).map(PathBuf::from);
        Ok(Self {
            mode: mode.effective(named, Rules::Strict),
            authorities,
            authorities_file,
            identity,
        })
    }

    /// Reads the trusted certificates, and returns the TLS client. Blocks the thread.
    fn connector(self) -> Result<MakeRustlsConnect> {
        let trust = || match (self.authorities, self.authorities_file) {
            (Some(trust), _) => Ok(trust),
            // All causes get the same error, so the owner of a mount learns nothing about the
            // server's files.
            (None, Some(file)) => read_authorities(&file)
                .ok_or_else(|| Error::invalid("sslrootcert is no readable file of certificates")),
            (None, None) => Trust::system().map_err(unusable),
        };
        tls::client_config(self.mode.verification(trust)?, self.identity)
            .map(MakeRustlsConnect::new)
            .map_err(unusable)
    }
}

fn read_authorities(file: &Path) -> Option<Trust> {
    if !file.is_file() {
        return None;
    }
    Trust::from_pem(&tls::read(file).ok()?).ok()
}

fn unusable(error: tls::Error) -> Error {
    Error::invalid(format!("TLS cannot be used: {error}"))
}
