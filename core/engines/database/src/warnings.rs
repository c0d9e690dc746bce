//! Warnings about the settings of a connection that are accepted, but lack their usual effect.

use sdk::{Reply, Result};

use crate::{
    address::Host,
    connection::{Connection, Plugin, given},
    mysql,
    pool::SESSIONS_MAX,
    postgresql,
};

const OWN_PASSWORD: &str = "Password found in connection_url. Write {{password}} there and set the \
    parameter password, so that rotate-root can change it.";

/// Returns the reply to the write of a valid connection, with its warnings.
pub(crate) fn of_connection(connection: &Connection) -> Result<Reply> {
    if connection.is_external() {
        return Ok(Reply::none());
    }
    let (address, details) = (connection.address()?, &connection.details);
    let is_mysql = connection.plugin()? != Plugin::Postgresql;
    let is_plain_mysql = is_mysql && !mysql::Options::new(&address, details)?.has_tls();
    let has_certificates = given(&details.tls_ca).is_some() || details.identity_pem().is_some();
    let sessions = usize::try_from(details.max_open_connections.unwrap_or(0)).unwrap_or(usize::MAX);
    let too_many = format!("max_open_connections is limited to {SESSIONS_MAX}.");
    let cases = [
        (
            given(&details.username).is_some_and(|name| address.has_other_user(name)),
            "username has no effect, because connection_url names another user.",
        ),
        (
            is_mysql && details.hashes_passwords()?,
            "password_authentication has no effect on MySQL, which gets the passwords themselves.",
        ),
        (
            is_plain_mysql && details.tls_skip_verify == Some(true),
            "tls_skip_verify does not turn TLS on. Add tls=true to connection_url.",
        ),
        (
            has_certificates && address.hosts.iter().all(Host::is_socket),
            "The certificates have no effect, because a Unix socket uses no TLS.",
        ),
        (
            given(&details.tls_certificate).is_some()
                && !details.tls_certificate_key.expose().is_empty(),
            "tls_certificate_key has no effect, because tls_certificate is set.",
        ),
        (
            details.disable_escaping == Some(true),
            "disable_escaping has no effect. Write username and password without escapes.",
        ),
        (sessions > SESSIONS_MAX, too_many.as_str()),
    ];
    let found = cases.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
    let tuning: &[&str] =
        if is_mysql { &mysql::WITHOUT_EFFECT } else { &postgresql::WITHOUT_EFFECT };
    let ignored = tuning.iter().filter(|name| address.parameters.contains_key(**name));
    let all = found.chain(ignored.map(|name| format!("{name} in connection_url has no effect.")));
    // Vault also sends this warning in a body.
    let reply =
        if address.has_own_password() { Reply::warning(OWN_PASSWORD) } else { Reply::none() };
    Ok(reply.with_warnings(all))
}
