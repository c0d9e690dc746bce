//! Finds out who else logs in as the user whose password a rotation replaces.
//!
//! A mount sees only its own data, so the server calls [`check_rotation`] before the commit of a
//! request, and before a task runs in the background.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use sdk::{Error, Result, View};
use tokio::time::timeout;

use crate::{
    address::{Address, Host},
    connection::{CONNECTIONS, Connection, Details},
    rotation::STATIC_ROLES,
    trim,
};

/// Maximum time for the lookup of a host name, and for the search through all mounts.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum number of connections, and of static roles, that are compared in each mount.
const RECORDS_MAX: usize = 1000;

const OF_STORAGE: &str = "the storage backend of this server logs in as this database user, so the \
    server could not start again after a rotation; nothing was changed; create a separate \
    database user for the secrets engine";
const NEAR_STORAGE: &str = "The storage backend logs in with the same user name at another port of \
    this host. If both ports lead to one database, set the previous password again before the \
    server restarts.";

/// A user of a database server.
pub struct Account {
    user: String,
    hosts: Vec<Host>,
}

/// What two accounts with the same user name have in common.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Overlap {
    Nothing,
    Host,
    HostAndPort,
}

impl Account {
    /// Returns the account of a storage backend, if that is MySQL, or PostgreSQL with a password.
    pub fn of_storage(kind: &str, settings: &BTreeMap<String, String>) -> Option<Self> {
        let setting = |name: &str| settings.get(name).map_or("", |value| trim(value));
        match kind {
            "postgresql" => {
                let address = Address::of_postgresql_storage(setting("connection_url"))
                    .filter(Address::has_storage_password)?;
                Some(Self { user: address.user(&Details::default()), hosts: address.hosts })
            }
            "mysql" => {
                let network = if setting("address").starts_with('/') { "unix" } else { "tcp" };
                let address = Address::of_mysql(&format!("{network}({})/", setting("address")));
                Some(Self { user: setting("username").to_owned(), hosts: address.ok()?.hosts })
            }
            _ => None,
        }
    }

    fn of_connection(connection: &Connection) -> Option<Self> {
        // An external plugin may use either notation.
        let url = trim(&connection.details.connection_url);
        let address = connection.address().or_else(|_| Address::of_postgresql(url));
        let address = address.or_else(|_| Address::of_mysql(url)).ok()?;
        address.check_size(&connection.details).ok()?;
        Some(Self { user: address.user(&connection.details), hosts: address.hosts })
    }

    /// Reads the account of `config/<name>` or `static-roles/<name>`.
    async fn read(view: &dyn View, path: &str) -> Result<Option<Self>> {
        let (folder, name) = path.split_once('/').unwrap_or_default();
        if folder == "config" {
            return Ok(CONNECTIONS.get(view, name).await?.as_ref().and_then(Self::of_connection));
        }
        let Some(role) = STATIC_ROLES.get(view, name).await? else { return Ok(None) };
        let connection = CONNECTIONS.get(view, &role.settings.db_name).await?;
        let account = connection.as_ref().and_then(Self::of_connection);
        Ok(account.map(|account| Self { user: role.settings.username, hosts: account.hosts }))
    }

    async fn overlap(&self, other: &Self) -> Overlap {
        if self.user != other.user {
            return Overlap::Nothing;
        }
        let (own, others) = tokio::join!(self.endpoints(), other.endpoints());
        if own.iter().any(|endpoint| others.contains(endpoint)) {
            Overlap::HostAndPort
        } else if own.iter().any(|(host, _)| others.iter().any(|other| other.0 == *host)) {
            Overlap::Host
        } else {
            Overlap::Nothing
        }
    }

    /// Returns the names and the IP addresses of all hosts, each with its port.
    async fn endpoints(&self) -> Vec<(String, u16)> {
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
            }
        }
        endpoints
    }
}

fn host_name(address: IpAddr) -> String {
    let text = address.to_canonical().to_string();
    match text.as_str() {
        "127.0.0.1" | "::1" | "0.0.0.0" | "::" => "localhost".to_owned(),
        _ => text,
    }
}

/// Checks a task that a request has added to the mount `own`, and returns warnings. Fails if the task
/// would rotate the password of a storage backend. Each mount is given with its full path.
///
/// Other connections only cause a warning, so that no namespace can block the rotations of another.
pub async fn check_rotation(
    task: &str,
    own: (&str, &dyn View),
    mounts: &[(&str, &dyn View)],
    storages: &[Account],
) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    let path = match task.split_once('-') {
        Some(("root", name)) => format!("config/{name}"),
        Some(("role", name)) => format!("static-roles/{name}"),
        _ => return Ok(warnings),
    };
    let Some(account) = Account::read(own.1, &path).await? else { return Ok(warnings) };
    for storage in storages {
        match account.overlap(storage).await {
            Overlap::HostAndPort => return Err(Error::invalid(OF_STORAGE)),
            Overlap::Host => warnings.push(NEAR_STORAGE.to_owned()),
            Overlap::Nothing => {}
        }
    }
    warnings.dedup();
    let (rotated, mut others) = (format!("{}{path}", own.0), Vec::new());
    // An incomplete search still gives a lower bound.
    let _ = timeout(WAIT_MAX, find_users(&account, &rotated, mounts, &mut others)).await;
    if !others.is_empty() {
        tracing::warn!(
            rotated,
            others = others.join(", "),
            "a rotation replaces a database password that other connections or static roles have; \
             give each its own user"
        );
        // The token may not be allowed to read the paths.
        warnings.push(format!(
            "Other connections or static roles (at least {}) have the same database user, and \
             their password no longer works. The server log names them. Give each its own user.",
            others.len()
        ));
    }
    Ok(warnings)
}

/// Adds the paths of the other connections and static roles of an account. Skips unreadable records.
async fn find_users(
    account: &Account,
    rotated: &str,
    mounts: &[(&str, &dyn View)],
    found: &mut Vec<String>,
) {
    for &(mount, view) in mounts {
        let connections = CONNECTIONS.page(view, "", RECORDS_MAX).await;
        let roles = STATIC_ROLES.page(view, "", RECORDS_MAX).await;
        for (folder, page) in [("config", connections), ("static-roles", roles)] {
            let Ok(page) = page else { continue };
            let others = sdk::read_each(page.keys, |name| async move {
                let path = format!("{folder}/{name}");
                let other = Account::read(view, &path).await.ok().flatten();
                Ok(other.map(|other| (path, other)))
            });
            for (path, other) in others.await.unwrap_or_default() {
                if rotated.strip_prefix(mount) != Some(path.as_str())
                    && account.overlap(&other).await == Overlap::HostAndPort
                {
                    found.push(format!("{mount}{path}"));
                }
            }
        }
    }
}
