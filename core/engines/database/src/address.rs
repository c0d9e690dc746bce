//! Reads `connection_url`, in the notations of libpq and of Go's MySQL driver.
//!
//! The placeholders are filled after parsing, so a user name or password needs no escaping. No
//! error quotes the text, because any part of a malformed one may belong to a password.

use std::{collections::BTreeMap, fmt, net::Ipv6Addr, time::Duration};

use percent_encoding::percent_decode_str;
use sdk::{Error, Result, Sensitive};
use sql::notation::{
    self, ConnectionString, Escaping, Pair, Url, is_name, split_port, split_query,
};
use zeroize::Zeroizing;

use crate::details::{Details, given};

const USERNAME: &str = "{{username}}";
const PASSWORD: &str = "{{password}}";
pub(crate) const HOSTS_MAX: usize = 16;
/// Maximum size of the values that replace the placeholders.
const INSERTED_BYTES_MAX: usize = 256 << 10;
/// Default time for the login at one host.
const CONNECT_TIME: Duration = Duration::from_secs(20);
/// Default time for the login at one of several hosts.
const CONNECT_TIME_PER_HOST: Duration = Duration::from_secs(5);

/// The parts of a connection string, with their placeholders.
#[derive(Default)]
pub(crate) struct Address {
    pub(crate) hosts: Vec<Host>,
    pub(crate) database: String,
    /// The parameters that have no field here.
    pub(crate) parameters: BTreeMap<String, String>,
    /// The connection string with `xxxxx` instead of a password.
    pub(crate) redacted: String,
    user: String,
    password: Zeroizing<String>,
    timeout: Option<Duration>,
}

#[derive(Clone)]
pub(crate) struct Host {
    /// Host name, IP address, or the path of a Unix socket.
    pub(crate) name: String,
    pub(crate) port: u16,
}

// === impl Address ===

impl Address {
    /// Parses `postgresql://user:password@host:port/database?name=value`, or `name=value …`.
    pub(crate) fn of_postgresql(text: &str) -> Result<Self> {
        let mut address = Self::default();
        let parsed = address.read_postgresql(text);
        let form = "postgresql://{{username}}:{{password}}@HOST:5432/DATABASE";
        parsed
            .and_then(|()| address.take_postgresql_parameters())
            .ok_or_else(|| malformed(form))?;
        address.checked(form)
    }

    /// Parses `user:password@tcp(host:port)/database?name=value`.
    pub(crate) fn of_mysql(text: &str) -> Result<Self> {
        let form = "{{username}}:{{password}}@tcp(HOST:3306)/";
        let mut address = Self::default();
        address.read_source_name(text).ok_or_else(|| malformed(form))?;
        address.checked(form)
    }

    /// Fails if the placeholders expand beyond the limit.
    pub(crate) fn check_size(&self, details: &Details) -> Result<()> {
        let names = self.user.matches(USERNAME).chain(self.database.matches(USERNAME)).count();
        let bytes = names * given(&details.username).unwrap_or_default().len()
            + self.password.matches(PASSWORD).count() * details.password.expose().len();
        if bytes > INSERTED_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the placeholders of connection_url insert more than {INSERTED_BYTES_MAX} bytes; \
                 use fewer placeholders"
            )));
        }
        Ok(())
    }

    /// Returns the name for the login.
    pub(crate) fn user(&self, details: &Details) -> String {
        let template = if self.user.is_empty() { USERNAME } else { &self.user };
        template.replace(USERNAME, given(&details.username).unwrap_or_default())
    }

    /// Returns the name of the database, or an empty text.
    pub(crate) fn database(&self, details: &Details) -> String {
        self.database.replace(USERNAME, given(&details.username).unwrap_or_default())
    }

    /// Returns the password for the login. `parameter` replaces the placeholder.
    pub(crate) fn password(&self, parameter: &Sensitive) -> Zeroizing<String> {
        let template = if self.password.is_empty() { PASSWORD } else { self.password.as_str() };
        template.replace(PASSWORD, parameter.expose()).into()
    }

    /// Reports whether the connection string contains a password instead of the placeholder.
    pub(crate) fn has_own_password(&self) -> bool {
        !matches!(self.password.as_str(), "" | PASSWORD)
    }

    /// Reports whether the connection string names another user than `username`.
    pub(crate) fn has_other_user(&self, username: &str) -> bool {
        !self.user.is_empty() && !self.user.contains(USERNAME) && self.user != username
    }

    /// Reports whether two connection strings have a host and its port in common.
    pub(crate) fn shares_host_with(&self, other: &Self) -> bool {
        self.hosts.iter().any(|own| other.hosts.iter().any(|host| own.is_same(host)))
    }

    /// Returns the maximum time for the login at one host.
    pub(crate) fn connect_time(&self) -> Duration {
        let default = if self.hosts.len() > 1 { CONNECT_TIME_PER_HOST } else { CONNECT_TIME };
        self.timeout.filter(|time| !time.is_zero()).unwrap_or(default)
    }

    /// Reads a connection string of PostgreSQL. Like all `read_` methods, this also builds
    /// `redacted`, and returns `None` for a malformed text.
    fn read_postgresql(&mut self, text: &str) -> Option<()> {
        match notation::parse(text, Escaping::Required)? {
            ConnectionString::Url(url) => self.read_url(text, &url),
            ConnectionString::Pairs(pairs) => self.read_pairs(pairs),
        }
    }

    /// Reads the URL that was parsed from `text`.
    fn read_url(&mut self, text: &str, url: &Url<'_>) -> Option<()> {
        for (name, value) in url.parts() {
            self.parameters.insert(name.to_owned(), decode(value)?);
        }

        self.redacted = match url.password {
            "" => text.split('?').next()?.to_owned(),
            password => {
                format!("{}://{}:{}@{}", url.scheme, url.user, redact(password), url.location)
            }
        };
        self.read_query(&url.query)
    }

    fn read_query(&mut self, query: &[(&str, &str)]) -> Option<()> {
        for (index, &(name, value)) in query.iter().enumerate() {
            self.redacted.push(if index == 0 { '?' } else { '&' });
            // Go reads "+" as a space. In other values, such as a time zone, it stays a sign.
            let has_spaces = matches!(name, "options" | "application_name");
            let spaced = value.replace('+', if has_spaces { " " } else { "+" });
            self.add_parameter(name, value, decode(&spaced)?)?;
        }
        Some(())
    }

    /// Reads the notation `name=value name=value` of libpq.
    fn read_pairs(&mut self, pairs: Vec<Pair<'_>>) -> Option<()> {
        for Pair { name, value, written, gap } in pairs {
            self.add_parameter(name, written, value)?;
            self.redacted.push_str(gap);
        }
        Some(())
    }

    /// Stores the decoded `value` of a parameter, and appends its `written` form to `redacted`.
    fn add_parameter(&mut self, name: &str, written: &str, value: String) -> Option<()> {
        let shown = if name.ends_with("password") { redact(written) } else { written };
        self.redacted.push_str(&format!("{name}={shown}"));

        let key = if name == "database" { "dbname" } else { name };
        self.parameters.insert(key.to_owned(), value);
        if is_name(name) { Some(()) } else { None }
    }

    /// Moves the user, password, database, timeout and hosts from `parameters` to their fields.
    fn take_postgresql_parameters(&mut self) -> Option<()> {
        self.user = self.take_parameter("user");
        self.password = self.take_parameter("password").into();
        self.database = self.take_parameter("dbname");

        let timeout = self.take_parameter("connect_timeout");
        if !timeout.is_empty() {
            self.timeout = Some(Duration::from_secs(timeout.parse().ok()?));
        }

        // A host without a port of its own gets the first one.
        let names = self.take_parameter("host");
        let ports = self.take_parameter("port");
        let ports: Vec<&str> = ports.split(',').collect();
        for (index, name) in names.split(',').enumerate() {
            self.hosts.push(Host::new(name, ports.get(index).or(ports.first())?, 5432)?);
        }
        Some(())
    }

    /// Removes a parameter, and returns its value or an empty text.
    fn take_parameter(&mut self, name: &str) -> String {
        self.parameters.remove(name).unwrap_or_default()
    }

    /// Reads a data source name (DSN) of Go's MySQL driver.
    fn read_source_name(&mut self, text: &str) -> Option<()> {
        let (server, path) = text.rsplit_once('/')?;
        let (login, network) = server.rsplit_once('@').unwrap_or(("", server));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (database, query) = path.split_once('?').unwrap_or((path, ""));

        self.user = user.to_owned();
        self.password = password.to_owned().into();
        self.database = decode(database)?;
        self.hosts = mysql_hosts(network)?;

        self.redacted = match password {
            "" => format!("{server}/{database}"),
            _ => format!("{user}:{}@{network}/{database}", redact(password)),
        };
        self.read_query(&split_query(query)?)?;

        if let Some(timeout) = self.parameters.remove("timeout") {
            let seconds = logical::duration::seconds(&timeout).ok()?;
            self.timeout = Some(Duration::from_secs(seconds.try_into().ok()?));
        }
        Some(())
    }

    fn checked(self, form: &str) -> Result<Self> {
        // `{{password}}` may stand only for the password. In any other part, the database could
        // repeat the value in an error.
        let has_placeholder = |text: &String| text.contains(PASSWORD);
        if self.hosts.len() > HOSTS_MAX
            || self.hosts.iter().any(|host| has_placeholder(&host.name))
            || self.parameters.values().chain([&self.user, &self.database]).any(has_placeholder)
        {
            return Err(malformed(form));
        }
        Ok(self)
    }
}

// === impl Host ===

impl Host {
    pub(crate) fn new(name: &str, port: &str, default_port: u16) -> Option<Self> {
        let port = if port.is_empty() { default_port } else { port.parse().ok()? };
        if name.is_empty() {
            return None;
        }
        Some(Self { name: name.to_owned(), port })
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.port == other.port && self.name.eq_ignore_ascii_case(&other.name)
    }

    pub(crate) fn is_socket(&self) -> bool {
        self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_socket() {
            f.write_str(&self.name)
        } else {
            write!(f, "{} port {}", self.name, self.port)
        }
    }
}

/// Parses the network of a MySQL connection string, such as `tcp(host:port)` or `unix(/path)`.
fn mysql_hosts(network: &str) -> Option<Vec<Host>> {
    let parts = network.strip_suffix(')').and_then(|network| network.split_once('('));
    match parts.unwrap_or((network, "")) {
        ("unix", path) if path.starts_with('/') => Some(vec![Host::new(path, "", 0)?]),
        ("" | "tcp" | "tcp4" | "tcp6", hosts) => hosts.split(',').map(mysql_tcp_host).collect(),
        _ => None,
    }
}

fn mysql_tcp_host(text: &str) -> Option<Host> {
    let text = text.trim();
    let is_bare_ipv6 = text.parse::<Ipv6Addr>().is_ok();
    let (name, port) = if is_bare_ipv6 { (text, "") } else { split_port(text)? };

    let name = if name.is_empty() { "127.0.0.1" } else { name };
    Host::new(name, port, 3306).filter(|host| !host.is_socket())
}

fn decode(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(String::from)
}

/// Hides a password, unless it is empty or the placeholder.
fn redact(password: &str) -> &str {
    if matches!(password.trim_matches('\''), "" | PASSWORD) { password } else { "xxxxx" }
}

fn malformed(form: &str) -> Error {
    Error::invalid(format!("connection_url is malformed or has no host; write it like {form}"))
}
