//! Finds out who else logs in as the user whose password a rotation replaces.

use std::{net::IpAddr, time::Duration};

use sdk::{Error, Result, RotationCheck, RotationWarnings, View, trim};
use tokio::time::timeout;

use crate::{
    address::{Address, Host},
    connection::{CONNECTIONS, Connection},
    rotation::STATIC_ROLES,
};

/// Maximum time for the lookup of a host name, and for the search through all mounts.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum number of connections, and of static roles, that are compared in each mount.
const RECORDS_MAX: usize = 1000;

const STORAGE_USER_ERROR: &str = "the storage backend of this server logs in as this database \
    user, so the server could not start again after a rotation; nothing was changed; create a \
    separate database user for the secrets engine";
const OTHER_PORT_WARNING: &str = "The storage backend logs in with the same user name at another \
    port of this host. If both ports lead to one database, set the previous password again before \
    the server restarts.";
const UNKNOWN_HOST_WARNING: &str = "The server could not check whether its storage backend logs in \
    as this database user, because it cannot compare the hosts. If so, set the previous password \
    again before the server restarts.";
const INCOMPLETE_WARNING: &str = "The server could not check all other connections and static \
    roles. The password of those with the same database user no longer works.";

/// A user of a database server.
struct Account {
    user: String,
    /// Empty if only an external plugin knows the notation of the address.
    hosts: Vec<Host>,
}

/// The host names and IP addresses of an account, each with its port.
struct Endpoints {
    found: Vec<(String, u16)>,
    /// Whether the account has hosts, and each lookup has succeeded.
    is_complete: bool,
}

/// What two accounts with the same user name have in common.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Overlap {
    Nothing,
    /// A host is unknown, or its lookup has failed.
    Unknown,
    Host,
    HostAndPort,
}

impl Account {
    fn of_provider(account: sdk::Account) -> Option<Self> {
        let sdk::Account::Database { user, hosts } = account else { return None };
        let hosts = hosts.into_iter().map(|(name, port)| Host { name, port }).collect();
        Some(Self { user, hosts })
    }

    fn of_connection(connection: &Connection) -> Self {
        // An external plugin may use either notation.
        let url = trim(&connection.details.connection_url);
        let address = connection.address().or_else(|_| Address::of_postgresql(url));
        let address = address.or_else(|_| Address::of_mysql(url)).ok();
        let address =
            address.filter(|it| it.check_size(&connection.details).is_ok()).unwrap_or_default();
        Self { user: address.user(&connection.details), hosts: address.hosts }
    }

    /// Reads the account of `config/<name>` or `static-roles/<name>`.
    async fn read(view: &dyn View, path: &str) -> Result<Option<Self>> {
        let (folder, name) = path.split_once('/').unwrap_or_default();
        if folder == "config" {
            return Ok(CONNECTIONS.get(view, name).await?.as_ref().map(Self::of_connection));
        }
        let Some(role) = STATIC_ROLES.get(view, name).await? else { return Ok(None) };
        let connection = CONNECTIONS.get(view, &role.settings.db_name).await?;
        let account = connection.as_ref().map(Self::of_connection);
        Ok(account.map(|account| Self { user: role.settings.username, hosts: account.hosts }))
    }

    async fn overlap(&self, other: &Self) -> Overlap {
        if self.user != other.user {
            return Overlap::Nothing;
        }

        let (own, others) = tokio::join!(self.endpoints(), other.endpoints());
        if own.found.iter().any(|endpoint| others.found.contains(endpoint)) {
            Overlap::HostAndPort
        } else if own.found.iter().any(|(host, _)| others.has_host(host)) {
            Overlap::Host
        } else if own.is_complete && others.is_complete {
            Overlap::Nothing
        } else {
            Overlap::Unknown
        }
    }

    /// Looks up the IP addresses of all hosts.
    async fn endpoints(&self) -> Endpoints {
        let mut is_complete = !self.hosts.is_empty();
        let mut endpoints = Vec::new();
        for host in &self.hosts {
            endpoints.push((host.name.trim_end_matches('.').to_ascii_lowercase(), host.port));
            if host.is_socket() {
                // The socket of MySQL has no port.
                let port = if host.port == 0 { 3306 } else { host.port };
                endpoints.push(("localhost".to_owned(), port));
            } else if let Ok(Ok(found)) =
                timeout(WAIT_MAX, dial::lookup(&host.name, host.port)).await
            {
                endpoints.extend(found.iter().map(|it| (host_name(it.ip()), host.port)));
            } else {
                is_complete = false;
            }
        }
        Endpoints { found: endpoints, is_complete }
    }
}

impl Endpoints {
    fn has_host(&self, name: &str) -> bool {
        self.found.iter().any(|(host, _)| host == name)
    }
}

/// Returns an IP address as text. All spellings of the local machine become `localhost`.
fn host_name(address: IpAddr) -> String {
    let text = address.to_canonical().to_string();
    match text.as_str() {
        "127.0.0.1" | "::1" | "0.0.0.0" | "::" => "localhost".to_owned(),
        _ => text,
    }
}

/// Fails if a task would rotate the password with which the server's storage backend logs in.
///
/// Other connections only cause a warning, so that no namespace can block the rotations of another.
pub(crate) async fn check_rotation(check: RotationCheck<'_>) -> Result<RotationWarnings> {
    let mut warnings = RotationWarnings::default();
    // The tasks of rotations are named `root-<connection>` and `role-<static role>`.
    let path = match check.task.split_once('-') {
        Some(("root", name)) => format!("config/{name}"),
        Some(("role", name)) => format!("static-roles/{name}"),
        _ => return Ok(warnings),
    };
    let Some(account) = Account::read(check.view, &path).await? else { return Ok(warnings) };

    // These are the accounts with which the providers log in. If some cannot be read, the call adds
    // a warning to `unchecked`.
    for provider in check.server.read(&mut warnings.unchecked).await {
        let Some(provider) = Account::of_provider(provider) else { continue };
        match account.overlap(&provider).await {
            Overlap::HostAndPort => return Err(Error::invalid(STORAGE_USER_ERROR)),
            Overlap::Host => warnings.effects.push(OTHER_PORT_WARNING.to_owned()),
            Overlap::Unknown => warnings.unchecked.push(UNKNOWN_HOST_WARNING.to_owned()),
            Overlap::Nothing => {}
        }
    }
    warnings.effects.dedup();
    warnings.unchecked.dedup();

    let rotated = format!("{}{path}", check.path);
    let mut others = Vec::new();
    let search = find_records_using(&account, &rotated, check.mounts, &mut others);
    if timeout(WAIT_MAX, search).await != Ok(true) {
        warnings.unchecked.push(INCOMPLETE_WARNING.to_owned());
    }
    if !others.is_empty() {
        tracing::warn!(
            rotated,
            others = others.join(", "),
            "a rotation replaces a database password that other connections or static roles have; \
             give each its own user"
        );
        // The warning has only the number, because the caller may not be allowed to see the paths.
        warnings.effects.push(format!(
            "Other connections or static roles (at least {}) have the same database user, and \
             their password no longer works. The server log names them. Give each its own user.",
            others.len()
        ));
    }
    Ok(warnings)
}

/// Adds to `found` the paths of the connections and static roles that use `account`, except the
/// path `rotated`. Reports whether it could compare all records.
async fn find_records_using(
    account: &Account,
    rotated: &str,
    mounts: &[(&str, &dyn View)],
    found: &mut Vec<String>,
) -> bool {
    let mut is_complete = true;
    for &(mount, view) in mounts {
        let connections = CONNECTIONS.page(view, "", RECORDS_MAX).await;
        let roles = STATIC_ROLES.page(view, "", RECORDS_MAX).await;
        for (folder, page) in [("config", connections), ("static-roles", roles)] {
            is_complete &= page.as_ref().is_ok_and(|page| !page.more);
            let others = sdk::read_each(page.unwrap_or_default().keys, |name| async move {
                let path = format!("{folder}/{name}");
                let other = Account::read(view, &path).await.transpose();
                Ok(other.map(|other| (format!("{mount}{path}"), other)))
            });

            let Ok(others) = others.await else { return false };
            for (path, other) in others {
                let overlap = match other {
                    _ if path == rotated => continue,
                    Ok(other) => account.overlap(&other).await,
                    Err(_) => Overlap::Unknown,
                };
                is_complete &= overlap != Overlap::Unknown;
                if overlap == Overlap::HostAndPort {
                    found.push(path);
                }
            }
        }
    }
    is_complete
}
