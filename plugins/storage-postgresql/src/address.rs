//! The hosts of the database and the settings of their connections, from libpq's parameters.

#[cfg(test)]
mod tests;

use std::{
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use plugin_api::{Account, Error, Result};
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};
use watched::Watched;

use super::{
    encryption::Encryption,
    environment::{self, Environment},
    error::unsupported,
    parameters::{Parameters, wrong},
};

/// Default time for opening a connection, including TLS and the login.
const CONNECT_TIME: Duration = Duration::from_secs(15);
/// Default time for which a server is tried alone, before the next one is tried too.
const HEAD_START: Duration = Duration::from_secs(3);
/// Default idle time after which TCP sends keepalive probes on a database connection.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Default port of PostgreSQL.
const PORT: u16 = 5432;
/// Parameters of libpq and of the drivers of Vault that tune the driver and protect nothing.
const WITHOUT_EFFECT: [&str; 17] = [
    "binary_parameters",
    "default_query_exec_mode",
    "description_cache_capacity",
    "disable_prepared_binary_result",
    "gssdelegation",
    "gsslib",
    "krbspn",
    "krbsrvname",
    "max_protocol_version",
    "min_protocol_version",
    "min_read_buffer_size",
    "pgbouncer",
    "prefer_simple_protocol",
    "sslcompression",
    "sslkeylogfile",
    "statement_cache_capacity",
    "statement_cache_mode",
];

/// Address of the database, and the settings of its connections.
pub(crate) struct Address {
    /// The hosts, in the order in which they are tried.
    pub(crate) hosts: Vec<Host>,
    passwords: Watched<Passwords>,
    /// Settings of the client library that all hosts have in common.
    pub(crate) config: tokio_postgres::Config,
    pub(crate) encryption: Encryption,
    /// Maximum time for opening a connection to one IP address or socket.
    pub(crate) connect_time: Duration,
    /// Time after which the next server is tried, too. With `connect_timeout`, the servers take
    /// strict turns, as in libpq.
    pub(crate) head_start: Duration,
    /// Names and values of the parameters that PostgreSQL evaluates, such as `search_path`.
    pub(crate) session: Vec<(String, String)>,
    /// Whether messages must not repeat hosts and the names in `session`.
    pub(crate) may_contain_password: bool,
    /// Warnings about parameters, for the log.
    pub(crate) warnings: Vec<String>,
}

/// The password of each host.
type Passwords = Vec<Option<Vec<u8>>>;

/// A database server that `connection_url` names.
#[derive(Clone)]
pub(crate) struct Host {
    /// Host name, IP address, or folder of a Unix socket.
    pub(crate) name: String,
    /// IP address that replaces the lookup of `name`.
    pub(crate) ip: Option<IpAddr>,
    pub(crate) port: u16,
}

impl Host {
    /// Reports whether the connections to this host use a Unix socket.
    pub(crate) fn is_socket(&self) -> bool {
        self.ip.is_none() && self.name.starts_with('/')
    }
}

impl Address {
    /// Parses `connection_url`, and completes it from the environment. Reads the files that the
    /// parameters name, so this function blocks.
    pub(crate) fn parse(url: &str, environment: &Environment) -> Result<Self> {
        let mut parameters = Parameters::parse(url)?;
        environment.complete(&mut parameters)?;

        let mut warnings = Vec::new();
        let hosts = take_hosts(&mut parameters)?;

        let mut config = tokio_postgres::Config::new();
        take_login(&mut parameters, &mut config)?;
        take_keepalives(&mut parameters, &mut config)?;
        refuse_unsupported(&mut parameters, &config, &hosts)?;

        let passwords = match take_passwords(&mut parameters, environment, &config, hosts.clone()) {
            Ok(passwords) => passwords,
            Err(warning) => {
                warnings.push(warning);
                Watched::default()
            }
        };

        let asks_for_writes = take_target(&mut parameters, &mut warnings)?;
        if asks_for_writes || hosts.len() > 1 {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }

        let uses_tcp = !hosts.iter().all(Host::is_socket);
        let encryption = Encryption::take(&mut parameters, environment, uses_tcp, &mut warnings)?;
        let connect_time = take_seconds(&mut parameters, "connect_timeout")?;
        take_without_effect(&mut parameters, &mut warnings);

        Ok(Self {
            hosts,
            passwords,
            config,
            encryption,
            connect_time: connect_time.unwrap_or(CONNECT_TIME),
            head_start: if connect_time.is_some() { Duration::MAX } else { HEAD_START },
            may_contain_password: parameters.may_contain_password,
            session: parameters.into_rest(),
            warnings,
        })
    }

    /// Returns the current password of the host with this index.
    pub(crate) fn password(&self, index: usize) -> Option<Vec<u8>> {
        self.passwords.get().get(index)?.clone()
    }
}

/// Returns the user and the hosts of `connection_url`, so that the server can reject a rotation of
/// this user's password. Returns `None` without a source of a password, because a rotation does not
/// affect certificates or peer authentication.
pub(crate) fn account(url: &str, environment: &Environment) -> Result<Option<Account>> {
    let mut parameters = Parameters::parse(url)?;
    environment.complete(&mut parameters)?;
    if parameters.take("password").is_none()
        && take_password_file(&mut parameters, environment).is_none()
    {
        return Ok(None);
    }

    let user = parameters.take("user").or_else(|| environment.get("USER"));
    let user =
        user.ok_or_else(|| Error::config("\"connection_url\" names no user; add the user"))?;

    let mut hosts = Vec::new();
    for host in take_hosts(&mut parameters)? {
        hosts.extend(host.ip.map(|ip| (ip.to_string(), host.port)));
        hosts.push((host.name, host.port));
    }
    Ok(Some(Account::Database { user, hosts }))
}

fn take_password_file(parameters: &mut Parameters, environment: &Environment) -> Option<PathBuf> {
    parameters.take("passfile").map(PathBuf::from).or_else(|| environment.home_file(".pgpass"))
}

/// Takes the parameters that have no effect, and warns about them.
fn take_without_effect(parameters: &mut Parameters, warnings: &mut Vec<String>) {
    // The client library always uses UTF-8, and the stored values are bytes.
    parameters.take("client_encoding");

    for name in WITHOUT_EFFECT {
        if parameters.take(name).is_some() {
            warnings.push(format!("the parameter {name} has no effect; remove it"));
        }
    }
}

/// Takes the hosts, in the order in which they are tried.
fn take_hosts(parameters: &mut Parameters) -> Result<Vec<Host>> {
    let names = take_list(parameters, "host");
    let ips = take_list(parameters, "hostaddr");
    let ports = take_list(parameters, "port");

    let count = names.len().max(ips.len()).max(1);
    let fits = |list: &[String]| list.is_empty() || list.len() == count;
    let all_fit = fits(&names) && fits(&ips) && (fits(&ports) || ports.len() == 1);
    if !all_fit {
        return Err(Error::config(
            "the parameters host, hostaddr and port of \"connection_url\" and their PG variables \
             have different numbers of values; write one value for each host",
        ));
    }

    let mut hosts = Vec::new();
    for index in 0..count {
        hosts.push(parse_host(item(&names, index), item(&ips, index), item(&ports, index))?);
    }

    if parameters.take_choice("load_balance_hosts", &["disable", "random"])? == Some("random") {
        let random = RandomState::new();
        hosts.sort_by_key(|host| random.hash_one((&host.name, host.port)));
    }
    Ok(hosts)
}

/// Takes a parameter whose values are separated by commas.
fn take_list(parameters: &mut Parameters, name: &str) -> Vec<String> {
    let Some(list) = parameters.take(name) else { return Vec::new() };
    list.split(',').map(|item| item.trim().to_owned()).collect()
}

/// Returns the value for the host with this index, unless it is empty. A single value applies to all.
fn item(list: &[String], index: usize) -> Option<&str> {
    list.get(index).or(list.first()).map(String::as_str).filter(|item| !item.is_empty())
}

/// Returns a host from its items in the parameters `host`, `hostaddr` and `port`.
fn parse_host(name: Option<&str>, ip: Option<&str>, port: Option<&str>) -> Result<Host> {
    let name = name.or(ip).map_or_else(socket_folder, str::to_owned);
    let ip = ip.map(str::parse).transpose().map_err(|_| wrong("hostaddr", "an IP address"))?;
    let port =
        port.map_or(Ok(PORT), str::parse).map_err(|_| wrong("port", "a number up to 65535"))?;
    Ok(Host { name, ip, port })
}

/// Returns the folder of the Unix socket that is used without a host.
fn socket_folder() -> String {
    let packaged = "/var/run/postgresql";
    if Path::new(packaged).is_dir() { packaged } else { "/tmp" }.to_owned()
}

/// Takes the parameters of the login, except the password, and sets them in `config`.
fn take_login(parameters: &mut Parameters, config: &mut tokio_postgres::Config) -> Result<()> {
    if let Some(user) = parameters.take("user") {
        config.user(user);
    }
    if let Some(database) = parameters.take("dbname") {
        config.dbname(database);
    }
    // Some cloud services select the database server by `options`, so it is a part of the login.
    if let Some(options) = parameters.take("options") {
        config.options(options);
    }

    let fallback = parameters.take("fallback_application_name");
    if let Some(name) = parameters.take("application_name").or(fallback) {
        config.application_name(name);
    }

    let binding = parameters.take_choice("channel_binding", &["disable", "prefer", "require"])?;
    config.channel_binding(match binding {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    });
    Ok(())
}

fn take_keepalives(parameters: &mut Parameters, config: &mut tokio_postgres::Config) -> Result<()> {
    config.keepalives(parameters.take_number("keepalives")? != Some(0));
    config.keepalives_idle(take_seconds(parameters, "keepalives_idle")?.unwrap_or(KEEPALIVE));
    if let Some(interval) = take_seconds(parameters, "keepalives_interval")? {
        config.keepalives_interval(interval);
    }

    // The first name is that of the client library, the second that of libpq.
    for name in ["keepalives_retries", "keepalives_count"] {
        if let Some(count) = take_positive(parameters, name)? {
            config.keepalives_retries(count);
        }
    }
    if let Some(milliseconds) = take_positive(parameters, "tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(milliseconds.into()));
    }
    Ok(())
}

/// Takes a number. Zero and negative numbers select the default.
fn take_positive(parameters: &mut Parameters, name: &str) -> Result<Option<u32>> {
    Ok(parameters.take_number(name)?.filter(|number| *number > 0).map(i32::unsigned_abs))
}

fn take_seconds(parameters: &mut Parameters, name: &str) -> Result<Option<Duration>> {
    Ok(take_positive(parameters, name)?.map(|seconds| Duration::from_secs(seconds.into())))
}

/// Fails if a parameter asks for a check of the server that the client library cannot make.
fn refuse_unsupported(
    parameters: &mut Parameters,
    config: &tokio_postgres::Config,
    hosts: &[Host],
) -> Result<()> {
    if parameters.take_choice("gssencmode", &["disable", "prefer", "require"])? == Some("require") {
        return Err(unsupported("gssencmode=require (PGGSSENCMODE)", "use sslmode=verify-full"));
    }

    if parameters.take("requirepeer").is_some() && hosts.iter().any(Host::is_socket) {
        let remedy = "let only PostgreSQL write to the folder of its socket";
        return Err(unsupported("requirepeer (PGREQUIREPEER)", remedy));
    }

    // Channel binding is only possible with SCRAM.
    let requires_scram = config.get_channel_binding() == ChannelBinding::Require;
    if let Some(methods) = parameters.take("require_auth")
        && !(requires_scram && methods.split(',').any(|method| method == "scram-sha-256"))
    {
        let remedy = "set channel_binding=require, which permits only scram-sha-256";
        return Err(unsupported("require_auth (PGREQUIREAUTH)", remedy));
    }
    Ok(())
}

/// Gives each host the parameter `password`, or else its password from the password file. The
/// passwords follow changes of that file. The error is a warning for the log.
fn take_passwords(
    parameters: &mut Parameters,
    environment: &Environment,
    config: &tokio_postgres::Config,
    hosts: Vec<Host>,
) -> std::result::Result<Watched<Passwords>, String> {
    let password = parameters.take_bytes("password");
    let path = match take_password_file(parameters, environment) {
        Some(path) if password.is_none() => path,
        _ => return Ok(vec![password; hosts.len()].into()),
    };

    let user = config.get_user().map(str::to_owned).or_else(|| environment.get("USER"));
    let user = user.unwrap_or_default();
    let database = config.get_dbname().unwrap_or(&user).to_owned();

    Watched::new(move |files| {
        let text = environment::read(files, &path).map_err(|error| {
            format!("cannot read the password file {}: {error}", path.display())
        })?;
        let found: Passwords =
            hosts.iter().map(|host| password_of_host(&text, host, &database, &user)).collect();

        // The file may be half-written, and a cut-off password looks like a valid one. So a reload
        // needs a complete last line and a match.
        if files.is_reload() && (!text.ends_with('\n') || found.iter().all(Option::is_none)) {
            return Err("it has no matching line, or no line break at its end".to_owned());
        }
        Ok(found)
    })
}

/// Looks up a host in the text of a password file. Lines for `localhost` also match a Unix socket.
fn password_of_host(text: &str, host: &Host, database: &str, user: &str) -> Option<Vec<u8>> {
    let port = host.port.to_string();

    let mut password = environment::find_password(text, [&host.name, &port, database, user]);
    if password.is_none() && host.is_socket() {
        password = environment::find_password(text, ["localhost", &port, database, user]);
    }
    password.map(String::into_bytes)
}

/// Takes `target_session_attrs`, and reports whether a server must accept writes. A standby is
/// never used, whatever the parameter says.
fn take_target(parameters: &mut Parameters, warnings: &mut Vec<String>) -> Result<bool> {
    let targets = ["any", "primary", "read-write", "read-only", "standby", "prefer-standby"];
    let target = parameters.take_choice("target_session_attrs", &targets)?;
    if let Some(target @ ("read-only" | "standby" | "prefer-standby")) = target {
        warnings.push(format!(
            "target_session_attrs={target} has no effect, because only the primary server has the \
             current data; remove the parameter"
        ));
    }
    Ok(target == Some("read-write"))
}
