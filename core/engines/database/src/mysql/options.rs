//! Opens sessions of MySQL and MariaDB, with the parameters of the driver of Go.

use std::time::Duration;

use mysql_async::{ClientIdentity, Conn, DriverError, OptsBuilder, SslOpts};
use sdk::{Error, Result};

use super::Session;
use crate::{
    address::{Address, Host},
    connection::{Details, given},
    session::{Answer, Failure, FailureKind},
};

/// Parameters that only tune the driver of Vault. Sessions always use UTF-8.
const WITHOUT_EFFECT: [&str; 18] = [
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
    "writeTimeout",
];

/// The checked settings of a connection.
pub(crate) struct Options {
    builder: OptsBuilder,
    tls: Option<SslOpts>,
    /// Whether a server without TLS is accepted.
    is_tls_optional: bool,
    /// SQL statements that prepare a session.
    setup: Vec<String>,
}

impl Options {
    pub(crate) fn new(address: &Address, details: &Details) -> Result<Self> {
        let mut builder = OptsBuilder::default()
            .db_name(Some(&address.database).filter(|name| !name.is_empty()))
            // Otherwise the client moves to a Unix socket that the server names.
            .prefer_socket(false)
            .tcp_keepalive(Some(Duration::from_secs(30)));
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
        let mode = address.parameters.get("tls").map_or("false", String::as_str);
        let tls = encryption(mode, details)?;
        let is_tls_optional = mode == "preferred" && !has_tls_settings(details);
        Ok(Self { builder, tls, is_tls_optional, setup })
    }

    pub(crate) async fn open(self, host: &Host, user: &str, password: &str) -> Answer<Session> {
        let builder = self.builder.user(Some(user)).pass(Some(password));
        let plain = match host.is_socket() {
            true => builder.socket(Some(&host.name)),
            false => builder.ip_or_hostname(&host.name).tcp_port(host.port),
        };
        let tls = match self.tls.filter(|_| !host.is_socket()) {
            Some(tls) if tls.root_certs().is_empty() && !tls.accept_invalid_certs() => {
                let trusting = tokio::task::spawn_blocking(|| with_system_authorities(tls));
                Some(trusting.await.map_err(Error::internal)?)
            }
            other => other,
        };
        let connected = match Conn::new(plain.clone().ssl_opts(tls)).await {
            Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer))
                if self.is_tls_optional =>
            {
                Conn::new(plain).await
            }
            other => other,
        };
        let mut session = Session(connected.map_err(|error| match error {
            // Proxies refuse a password with various codes.
            mysql_async::Error::Server(it) => {
                Failure { kind: FailureKind::Login, text: it.message }
            }
            other => Failure::of_transport(&other),
        })?);
        for statement in &self.setup {
            session.execute(statement).await?;
        }
        Ok(session)
    }
}

fn has_tls_settings(details: &Details) -> bool {
    given(&details.tls_ca).or(given(&details.tls_server_name)).is_some()
        || details.identity_pem().is_some()
}

/// Returns the TLS settings for the parameter `tls`. A certificate in `details` turns TLS on.
fn encryption(mode: &str, details: &Details) -> Result<Option<SslOpts>> {
    let skips = match mode {
        _ if has_tls_settings(details) => false,
        "false" | "0" => return Ok(None),
        "true" | "1" => false,
        "skip-verify" | "preferred" => true,
        _ => return Err(Error::invalid("tls must be true, false, skip-verify or preferred")),
    };
    let unusable = |error: tls::Error| Error::invalid(format!("TLS cannot be used: {error}"));
    let name = given(&details.tls_server_name).map(str::to_owned);
    let mut options = SslOpts::default()
        .with_danger_accept_invalid_certs(skips || details.tls_skip_verify == Some(true))
        .with_danger_tls_hostname_override(name);
    if let Some(pem) = given(&details.tls_ca) {
        let pem = tls::certificates_pem(pem.as_bytes()).map_err(unusable)?;
        options = options.with_root_certs(vec![pem.into_bytes().into()]);
        options = options.with_disable_built_in_roots(true);
    }
    if let Some((chain, key)) = details.identity_pem() {
        let chain = tls::certificates_pem(chain.as_bytes()).map_err(unusable)?.into_bytes();
        let key = tls::private_key_pem(key.as_bytes(), None).map_err(unusable)?.as_bytes().to_vec();
        options = options.with_client_identity(Some(ClientIdentity::new(chain.into(), key.into())));
    }
    Ok(Some(options))
}

/// Replaces the authorities of the client library by those of the system. Blocks the thread.
fn with_system_authorities(options: SslOpts) -> SslOpts {
    let found = rustls_native_certs::load_native_certs().certs.into_iter();
    let usable = found.filter(|der| tls::Trust::from_pem(der).is_ok());
    let roots = usable.map(|der| der.to_vec().into()).collect();
    options.with_root_certs(roots).with_disable_built_in_roots(true)
}
