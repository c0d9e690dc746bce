//! Warnings about the settings of a connection that are accepted, but lack their usual effect.

use sdk::{Reply, Result};

use crate::{
    address::{Address, Host},
    connection::Connection,
    details::{Details, given},
    mysql,
    plugin::Plugin,
    pool::SESSIONS_MAX,
    postgresql,
};

const OWN_PASSWORD: &str = "Password found in connection_url. Write {{password}} there and set the \
    parameter password, so that rotate-root can change it.";
const OTHER_USER: &str = "username has no effect, because connection_url names another user.";
const NO_HASHES: &str =
    "password_authentication has no effect on MySQL, which gets the passwords themselves.";
const NO_TLS: &str = "tls_skip_verify does not turn TLS on. Add tls=true to connection_url.";
const ONLY_SOCKETS: &str = "The certificates have no effect, because a Unix socket uses no TLS.";
const TWO_CERTIFICATES: &str = "tls_certificate_key has no effect, because tls_certificate is set.";
const NO_ESCAPING: &str =
    "disable_escaping has no effect. Write username and password without escapes.";

/// Returns the reply to the write of a valid connection, with its warnings.
pub(crate) fn of_connection(connection: &Connection) -> Result<Reply> {
    if connection.is_external() {
        return Ok(Reply::none());
    }

    let address = connection.address()?;
    let details = &connection.details;
    let is_mysql = connection.plugin()? != Plugin::Postgresql;

    let mut warnings = Vec::new();
    if given(&details.username).is_some_and(|name| address.has_other_user(name)) {
        warnings.push(OTHER_USER.to_owned());
    }
    if is_mysql {
        warnings.extend(of_mysql(&address, details)?);
    }
    warnings.extend(of_details(&address, details));

    let tuning: &[&str] =
        if is_mysql { &mysql::WITHOUT_EFFECT } else { &postgresql::WITHOUT_EFFECT };
    let ignored = tuning.iter().filter(|name| address.parameters.contains_key(**name));
    warnings.extend(ignored.map(|name| format!("{name} in connection_url has no effect.")));

    // Vault sends this warning in a response body. The other warnings keep status 204.
    let reply =
        if address.has_own_password() { Reply::warning(OWN_PASSWORD) } else { Reply::none() };
    Ok(reply.with_warnings(warnings))
}

/// Returns the warnings that apply only to MySQL.
fn of_mysql(address: &Address, details: &Details) -> Result<Vec<String>> {
    let has_tls = mysql::Options::new(address, details)?.has_tls();

    let mut warnings = Vec::new();
    if details.hashes_passwords()? {
        warnings.push(NO_HASHES.to_owned());
    }
    if !has_tls && details.tls_skip_verify == Some(true) {
        warnings.push(NO_TLS.to_owned());
    }
    Ok(warnings)
}

/// Returns the warnings about certificates, escaping and the number of sessions.
fn of_details(address: &Address, details: &Details) -> Vec<String> {
    let mut warnings = Vec::new();

    let has_certificates = given(&details.tls_ca).is_some() || details.identity_pem().is_some();
    if has_certificates && address.hosts.iter().all(Host::is_socket) {
        warnings.push(ONLY_SOCKETS.to_owned());
    }
    if given(&details.tls_certificate).is_some() && !details.tls_certificate_key.expose().is_empty()
    {
        warnings.push(TWO_CERTIFICATES.to_owned());
    }
    if details.disable_escaping == Some(true) {
        warnings.push(NO_ESCAPING.to_owned());
    }

    let sessions = usize::try_from(details.max_open_connections.unwrap_or(0)).unwrap_or(usize::MAX);
    if sessions > SESSIONS_MAX {
        warnings.push(format!("max_open_connections is limited to {SESSIONS_MAX}."));
    }
    warnings
}
