//! The users with which connections, static roles and the storage backend log in.

use std::{net::IpAddr, time::Duration};

use sdk::{Result, Sensitive, View, trim};
use tokio::time::timeout;

use crate::{
    address::{Address, Host},
    connection::{CONNECTIONS, Connection},
    dependencies::plugin_hosts,
    rotation::STATIC_ROLES,
};

/// Maximum time for the lookup of a host name.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(2);

/// A user of a database server.
pub(crate) struct Account {
    user: String,
    /// Empty if only an external plugin knows the notation of the address.
    hosts: Vec<Host>,
    /// The passwords that the record may use. Empty for a login without one, as by certificate.
    passwords: Vec<Sensitive>,
    /// Whether the record has a new password that the database may not have yet.
    pub(crate) is_rotating: bool,
}

/// The host names and IP addresses of an account, each with its port.
struct Endpoints {
    found: Vec<(String, u16)>,
    /// Whether the account has hosts, and each lookup has succeeded.
    is_complete: bool,
}

/// What two accounts with the same user name have in common.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Overlap {
    Nothing,
    /// A host is unknown, or its lookup has failed.
    Unknown,
    Host,
    HostAndPort,
}

impl Account {
    pub(crate) fn of_provider(account: sdk::Account) -> Option<Self> {
        let sdk::Account::Database { user, hosts } = account else { return None };
        let hosts = hosts.into_iter().map(|(name, port)| Host { name, port }).collect();
        Some(Self { user, hosts, passwords: Vec::new(), is_rotating: false })
    }

    fn of_connection(connection: &Connection) -> Self {
        // An external plugin may use either notation.
        let url = trim(&connection.details.connection_url);
        let address = connection.address().or_else(|_| Address::of_postgresql(url));
        let address = address.or_else(|_| Address::of_mysql(url)).ok();
        let address =
            address.filter(|it| it.check_size(&connection.details).is_ok()).unwrap_or_default();

        let user = address.user(&connection.details);
        let passwords = connection.passwords().into_iter();
        let passwords = passwords.map(|it| Sensitive::from(String::clone(&address.password(it))));
        let passwords = passwords.filter(|it| !it.expose().is_empty()).collect();

        let of_plugin = connection.plugin_parameters.as_ref().filter(|_| address.hosts.is_empty());
        let hosts = of_plugin.and_then(plugin_hosts).unwrap_or(address.hosts);
        Self { user, hosts, passwords, is_rotating: connection.next_password.is_some() }
    }

    /// Reads the account of `config/<name>` or `static-roles/<name>`.
    pub(crate) async fn read(view: &dyn View, path: &str) -> Result<Option<Self>> {
        let (folder, name) = path.split_once('/').unwrap_or_default();
        if folder == "config" {
            return Ok(CONNECTIONS.get(view, name).await?.as_ref().map(Self::of_connection));
        }

        let Some(role) = STATIC_ROLES.get(view, name).await? else { return Ok(None) };
        let connection = CONNECTIONS.get(view, &role.settings.db_name).await?;
        Ok(connection.as_ref().map(Self::of_connection).map(|account| Self {
            user: role.settings.username,
            hosts: account.hosts,
            is_rotating: role.next_password.is_some(),
            passwords: role.password.into_iter().chain(role.next_password).collect(),
        }))
    }

    pub(crate) fn has_password(&self) -> bool {
        !self.passwords.is_empty()
    }

    /// Reports whether a record in rotation has a password besides its new one.
    pub(crate) fn has_present_password(&self) -> bool {
        self.passwords.len() > 1
    }

    pub(crate) fn shares_password_with(&self, other: &Self) -> bool {
        self.passwords.iter().any(|it| other.passwords.contains(it))
    }

    /// Reports whether `other` names each host of this account, in the same spelling.
    pub(crate) fn has_only_hosts_of(&self, other: &Self) -> bool {
        self.hosts.iter().all(|own| other.hosts.iter().any(|host| own.is_same(host)))
    }

    pub(crate) async fn overlap(&self, other: &Self) -> Overlap {
        if self.user != other.user {
            return Overlap::Nothing;
        }
        if self.hosts.iter().any(|own| other.hosts.iter().any(|host| own.is_same(host))) {
            return Overlap::HostAndPort;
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
                timeout(LOOKUP_TIME_MAX, dial::lookup(&host.name, host.port)).await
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
