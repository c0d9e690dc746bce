//! Opens sessions of MySQL and MariaDB, with the parameters of Go's MySQL driver.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use mysql_async::{Conn, DriverError, OptsBuilder};
use sdk::{Error, Result};
use sql::{Resolver, mysql};
use tls::{Identity, Trust, Verification};
use tokio::task::spawn_blocking;

use super::Session;
use crate::{
    address::{Address, Host},
    details::{Details, given},
    failure::{Answer, Failure, FailureKind},
};

/// Parameters that only tune the driver of Vault. Sessions always use UTF-8.
pub(crate) const WITHOUT_EFFECT: [&str; 19] = [
    "allowAllFiles",
    "allowFallbackToPlaintext",
    "allowOldPasswords",
    "charset",
    "checkConnLiveness",
    "clientFoundRows",
    "collation",
    "columnsWithAlias",
    "compress",
    "connectionAttributes",
    "interpolateParams",
    "loc",
    "maxAllowedPacket",
    "multiStatements",
    "parseTime",
    "readTimeout",
    "rejectReadOnly",
    "timeTruncate",
    "writeTimeout",
];

/// User name for checks. It names no account, so a rejected login locks none.
const CHECK_USER: &str = "strongroom-check";
/// The error codes `ER_HOST_IS_BLOCKED` and `ER_HOST_NOT_PRIVILEGED`.
const HOST_REJECTIONS: [u16; 2] = [1129, 1130];

/// The checked settings of a connection.
pub(crate) struct Options {
    builder: OptsBuilder,
    tls: Option<Encryption>,
    /// Whether a server without TLS is accepted.
    is_tls_optional: bool,
    /// SQL statements that prepare a session.
    setup: Vec<String>,
}

struct Encryption {
    skips_verification: bool,
    /// `None` stands for the authorities of the system.
    authorities: Option<Trust>,
    identity: Option<Identity>,
    server_name: Option<String>,
}

// === impl Options ===

impl Options {
    pub(crate) fn new(address: &Address, details: &Details) -> Result<Self> {
        let mut builder = OptsBuilder::default()
            .db_name(Some(address.database(details)).filter(|name| !name.is_empty()));

        let mut setup = Vec::new();
        for (name, value) in &address.parameters {
            let is_true = matches!(value.as_str(), "1" | "true" | "TRUE" | "True");
            match name.as_str() {
                "tls" => {}
                "allowNativePasswords" if is_true => {}
                "allowCleartextPasswords" => builder = builder.enable_cleartext_plugin(is_true),
                "allowNativePasswords" | "serverPubKey" => {
                    let text = format!("connection_url cannot have {name}; set tls_ca instead");
                    return Err(Error::invalid(text));
                }
                name if WITHOUT_EFFECT.contains(&name) => {}
                variable => setup.push(format!("SET {variable} = {value}")),
            }
        }
        // The escapes are safe only in this character set.
        setup.push("SET NAMES utf8mb4".to_owned());

        let mode =
            address.parameters.get("tls").map_or("false", String::as_str).to_ascii_lowercase();
        let tls = Encryption::new(&mode, details)?;
        let is_tls_optional = mode == "preferred" && !has_tls_settings(details);
        Ok(Self { builder, tls, is_tls_optional, setup })
    }

    pub(crate) fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns the options for a login that only tries a password. They omit the database and the
    /// variables, which another user may not be allowed to use.
    pub(crate) fn for_trial(self) -> Self {
        Self { builder: self.builder.db_name(None::<String>), setup: Vec::new(), ..self }
    }

    pub(crate) async fn open(mut self, host: &Host, user: &str, password: &str) -> Answer<Session> {
        self.builder = self.builder.user(Some(user)).pass(Some(password));
        // `mysql_async` panics for some authentication plugins.
        let login = AssertUnwindSafe(self.log_in(host).boxed()).catch_unwind();
        login.await.unwrap_or_else(|_panic| {
            Err(Failure::unavailable(
                "the client does not support this login; use another plugin than ed25519 or parsec",
            ))
        })
    }

    /// Checks that the server lets this node try a login. A rejected login counts as success. A
    /// plain TCP connection would count towards `max_connect_errors`, and could get the node
    /// blocked.
    pub(crate) async fn reach(mut self, host: &Host) -> Answer<()> {
        self.builder = self.builder.user(Some(CHECK_USER));
        let login = AssertUnwindSafe(self.connect(host).boxed()).catch_unwind();
        // An unknown user may get any authentication plugin, also one that the library lacks.
        let Ok(connected) = login.await else { return Ok(()) };

        match connected? {
            Err(mysql_async::Error::Server(it)) if HOST_REJECTIONS.contains(&it.code) => {
                Err(Failure::unavailable(it.message))
            }
            Ok(_)
            | Err(
                mysql_async::Error::Server(_)
                | mysql_async::Error::Driver(
                    DriverError::UnknownAuthPlugin { .. }
                    | DriverError::CleartextPluginDisabled
                    | DriverError::MysqlOldPasswordDisabled,
                ),
            ) => Ok(()),
            Err(other) => Err(Failure::of_transport(&other)),
        }
    }

    /// Connects and logs in. The outer error is a problem with the TLS settings, and the inner
    /// result is that of the driver.
    async fn connect(self, host: &Host) -> Answer<mysql_async::Result<Conn>> {
        let name = host.name.clone();
        let tls = if host.is_socket() { None } else { self.tls };
        let tls = spawn_blocking(move || tls.map(|tls| tls.for_host(&name)).transpose());
        let tls = tls.await.map_err(Error::internal)??;

        let address = (host.name.as_str(), host.port);
        Ok(match mysql::connect(Resolver::Standard, self.builder.clone(), address, tls).await {
            Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer))
                if self.is_tls_optional =>
            {
                mysql::connect(Resolver::Standard, self.builder, address, None).await
            }
            other => other,
        })
    }

    async fn log_in(mut self, host: &Host) -> Answer<Session> {
        let setup = std::mem::take(&mut self.setup);
        let mut session = Session(self.connect(host).await?.map_err(login_failure)?);
        for statement in &setup {
            session.execute(statement).await?;
        }
        Ok(session)
    }
}

// === impl Encryption ===

impl Encryption {
    /// Returns the settings for the parameter `tls`. A certificate in `details` turns TLS on.
    fn new(mode: &str, details: &Details) -> Result<Option<Self>> {
        let skips = match mode {
            _ if has_tls_settings(details) => false,
            "false" | "0" | "" => return Ok(None),
            "true" | "1" => false,
            "skip-verify" | "preferred" => true,
            _ => return Err(Error::invalid("tls must be true, false, skip-verify or preferred")),
        };
        Ok(Some(Self {
            skips_verification: skips || details.tls_skip_verify == Some(true),
            authorities: details.authorities()?,
            identity: details.identity()?,
            server_name: given(&details.tls_server_name).map(str::to_owned),
        }))
    }

    /// Returns the TLS settings for a host. Blocks the thread to read the authorities of the system.
    fn for_host(self, host: &str) -> Answer<mysql::Encryption> {
        let unusable = |error: tls::Error| Error::invalid(format!("TLS cannot be used: {error}"));
        let verification = match self.authorities {
            _ if self.skips_verification => Verification::Off,
            Some(trust) => Verification::Full(trust),
            None => Verification::Full(Trust::system().map_err(unusable)?),
        };
        let name = self.server_name.as_deref().unwrap_or(host);
        mysql::Encryption::new(verification, self.identity, name).map_err(Failure::unavailable)
    }
}

fn login_failure(error: mysql_async::Error) -> Failure {
    match error {
        // Proxies refuse a password with various codes.
        mysql_async::Error::Server(it) => Failure { kind: FailureKind::Login, text: it.message },
        mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer) => Failure::unavailable(
            "the server does not support TLS, which tls or a certificate asks for; enable TLS in \
             the database, or remove these settings",
        ),
        other => Failure::of_transport(&other),
    }
}

fn has_tls_settings(details: &Details) -> bool {
    given(&details.tls_ca).or(given(&details.tls_server_name)).is_some()
        || details.identity_pem().is_some()
}
