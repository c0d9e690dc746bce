//! Checks that a node reaches the databases of a mount.
//!
//! No check sends a password. The password is the same on all nodes, so it says nothing about this
//! node. Also, a secondary may still have the password from before a rotation, and could lock the
//! account with it.

use std::time::Duration;

use logical::{PluginId, ProgramKind};
use sdk::{Data, Dependency, Error, MountInfo, Result, View};
use serde_json::{Value, json};
use sql::notation::split_port;

use crate::{
    address::{HOSTS_MAX, Host},
    connection::{CONNECTIONS, Connection},
    failure::{Answer, Failure},
    mysql,
    plugin::Plugin,
    postgresql,
};

/// Time for the answer of one host.
const HOST_TIME_MAX: Duration = Duration::from_secs(5);

/// The database that a check must reach.
struct Destination {
    hosts: Vec<Host>,
    /// All settings that the check uses.
    settings: String,
}

/// Returns the plugins and the databases of all connections.
pub(crate) async fn of_mount(view: &dyn View, mount: &MountInfo) -> Result<Vec<Dependency>> {
    let mut all = Vec::new();
    for name in CONNECTIONS.page(view, "", 0).await?.keys {
        let found = Error::unless_damaged(CONNECTIONS.get(view, &name).await)?.flatten();
        let Some(connection) = found else { continue };

        if connection.is_external() {
            all.push(Dependency::Plugin(PluginId {
                kind: ProgramKind::Database,
                name: connection.settings.plugin_name.clone(),
                version: connection.settings.plugin_version.clone(),
            }));
        }
        all.extend(database_check(&name, connection, mount));
    }
    Ok(all)
}

/// Returns the check of a connection's database, if its hosts are known.
fn database_check(name: &str, connection: Connection, mount: &MountInfo) -> Option<Dependency> {
    let Destination { hosts, settings } = destination(&connection)?;

    // The node limits the checks of the kind `mysql`, because each one is a rejected login.
    let is_mysql = !connection.is_external()
        && matches!(connection.plugin(), Ok(Plugin::Mysql | Plugin::MysqlLegacy));
    let kind = if is_mysql { sdk::ProbeKind::Mysql } else { sdk::ProbeKind::Database };

    let permission = connection.check_socket(mount);
    let check = Box::pin(async move {
        permission?;
        Box::pin(reach_any(&connection, &hosts)).await
    });
    Some(Dependency::Resource { kind, path: format!("config/{name}"), settings, check })
}

/// Returns the destination of a connection, if its hosts are known.
fn destination(connection: &Connection) -> Option<Destination> {
    if let Some(parameters) = &connection.plugin_parameters {
        let hosts = plugin_hosts(parameters)?;
        let names: Vec<String> = hosts.iter().map(Host::to_string).collect();
        return Some(Destination { hosts, settings: names.join(",") });
    }

    let address = connection.address().ok()?;
    let details = &connection.details;
    let settings = json!([
        address.redacted,
        details.username,
        details.tls_ca,
        details.identity_pem().map(|pem| pem.chain),
        details.tls_server_name,
        details.tls_skip_verify,
    ]);
    Some(Destination { hosts: address.hosts, settings: settings.to_string() })
}

/// Finds the hosts in the parameters of an external plugin: a URL, or `host` or `hosts` with `port`.
pub(crate) fn plugin_hosts(parameters: &Data) -> Option<Vec<Host>> {
    let text = |name: &str| parameters.get(name).and_then(Value::as_str).map(str::trim);
    if let Some(url) = text("connection_url").or_else(|| text("url")) {
        return url_hosts(url);
    }

    let hosts = text("hosts").or_else(|| text("host"))?;
    let port = parameters.get("port").map(Value::to_string).unwrap_or_default();
    parse_hosts(hosts, port.trim_matches('"').parse().unwrap_or(0))
}

/// Parses a list like `a:1,b`. Returns `None` if a host is a socket, or if its port is 0.
fn parse_hosts(list: &str, default_port: u16) -> Option<Vec<Host>> {
    let mut hosts = Vec::new();
    for address in list.split(',').take(HOSTS_MAX) {
        let (name, port) = split_port(address.trim())?;
        let host = Host::new(name, port, default_port)?;
        if host.port == 0 || host.is_socket() {
            return None;
        }
        hosts.push(host);
    }
    Some(hosts)
}

/// Returns the hosts of a URL.
fn url_hosts(url: &str) -> Option<Vec<Host>> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, tail) = rest.split_once(['/', '?', ';', '#']).unwrap_or((rest, ""));
    // With an "@" in the tail, an unescaped password may have ended the authority too early. MySQL
    // is skipped, because it blocks a client after several connections without a handshake.
    if tail.contains('@') || matches!(scheme, "mysql" | "mariadb") {
        return None;
    }

    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        "mongodb" => 27017,
        "postgres" | "postgresql" => 5432,
        _ => 0,
    };
    parse_hosts(authority.rsplit('@').next()?, default_port)
}

/// Succeeds if one of the hosts answers. The error has the cause for each host.
async fn reach_any(connection: &Connection, hosts: &[Host]) -> Result<()> {
    let attempts = hosts.iter().map(|host| reach(connection, host)).collect();
    let late = || Failure::unavailable(format!("no answer within {HOST_TIME_MAX:?}"));
    let Err(failures) = dial::first_host(attempts, HOST_TIME_MAX, late).await else {
        return Ok(());
    };

    let causes: Vec<_> =
        hosts.iter().zip(failures).map(|(host, it)| format!("{host}: {}", it.text)).collect();
    let text = causes.join("; ") + "; allow this node in the firewall and in the database";
    Err(Failure::unavailable(text).into_error("cannot reach the database"))
}

/// Checks one host. For an external plugin, this only opens a TCP connection.
async fn reach(connection: &Connection, host: &Host) -> Answer<()> {
    if connection.is_external() {
        let connected = dial::connect(&host.name, host.port).await;
        return connected.map(drop).map_err(|error| Failure::of_transport(&error));
    }

    let address = connection.address()?;
    let details = &connection.details;
    match connection.plugin()? {
        Plugin::Postgresql => {
            let options = postgresql::Options::new(&address, details)?;
            options.reach(host, &address.user(details)).await
        }
        Plugin::Mysql | Plugin::MysqlLegacy => {
            let options = mysql::Options::new(&address, details)?;
            options.for_trial().reach(host).await
        }
    }
}
