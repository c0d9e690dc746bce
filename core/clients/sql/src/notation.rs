//! Parser of connection strings, in both notations of libpq.
//!
//! The parser of the client library refuses many parameters of libpq, and does not report which
//! parameters are missing. [`parse`] only splits the text. The PostgreSQL backend and the engine
//! `database` decode the values, and give them their meaning.

#[cfg(test)]
mod tests;

/// Parameters whose values may contain `@`, which otherwise ends the password of a URL.
const WITH_AT_SIGN: [&str; 5] = ["user", "password", "sslpassword", "application_name", "options"];

/// A connection string of PostgreSQL.
pub enum ConnectionString<'a> {
    /// `postgres://user:password@host:port/database?name=value`
    Url(Url<'a>),
    /// `name=value name='other value'`
    Pairs(Vec<Pair<'a>>),
}

/// Whether the password of a URL must have `/` and `?` in percent-encoding. This decides the
/// meaning of a URL such as `postgres://a:1/b?c=d@e`.
#[derive(Clone, Copy)]
pub enum Escaping {
    /// The credentials and the hosts end at the first `/` or `?`, as in Go's URL parser.
    Required,
    /// The password may contain either `@`, or `/` and `?`, but not both kinds.
    Optional,
}

/// The parts of a URL, in percent-encoding. A missing part is empty.
pub struct Url<'a> {
    /// `postgres` or `postgresql`.
    pub scheme: &'a str,
    /// Name for the login.
    pub user: &'a str,
    /// Password for the login.
    pub password: &'a str,
    /// The hosts, ports and database as they are written.
    pub location: &'a str,
    /// Names and values of the parameters after `?`, in their order.
    pub query: Vec<(&'a str, &'a str)>,
    /// Whether an `@` follows the credentials. The other parts may then contain a password.
    pub has_further_at_sign: bool,
    hosts: String,
    ports: String,
    database: &'a str,
}

impl<'a> Url<'a> {
    /// Parses the text after `://`.
    fn parse(scheme: &'a str, text: &'a str, escaping: Escaping) -> Option<Self> {
        let end = match escaping {
            Escaping::Required => end_of_escaped_credentials(text),
            Escaping::Optional => end_of_unescaped_credentials(text),
        };
        let (credentials, rest) = match end {
            Some(end) => (text.get(..end)?, text.get(end + 1..)?),
            None => ("", text),
        };

        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = location.split_once('/').unwrap_or((location, ""));
        // An `@` here means that an unescaped `/` in the password has ended the hosts too early.
        if matches!(escaping, Escaping::Required) && database.contains('@') {
            return None;
        }

        let (hosts, ports) = split_hosts(hosts)?;
        Some(Self {
            scheme,
            user,
            password,
            location,
            query: split_query(query)?,
            has_further_at_sign: rest.contains('@'),
            hosts,
            ports,
            database,
        })
    }

    /// Returns the parts before the query, each with the name of its parameter in libpq.
    pub fn parts(&self) -> [(&'static str, &str); 5] {
        [
            ("user", self.user),
            ("password", self.password),
            ("host", &self.hosts),
            ("port", &self.ports),
            ("dbname", self.database),
        ]
    }
}

/// One `name=value` of a list of parameters.
pub struct Pair<'a> {
    /// Name of the parameter.
    pub name: &'a str,
    /// The value without its quotes and backslashes.
    pub value: String,
    /// The value with its quotes and backslashes.
    pub written: &'a str,
    /// The white space after the value.
    pub gap: &'a str,
}

/// Parses a connection string. Returns `None` if the text is malformed.
pub fn parse(text: &str, escaping: Escaping) -> Option<ConnectionString<'_>> {
    match text.split_once("://") {
        Some((scheme @ ("postgres" | "postgresql"), rest)) => {
            Url::parse(scheme, rest, escaping).map(ConnectionString::Url)
        }
        _ => pairs(text).map(ConnectionString::Pairs),
    }
}

/// Splits `name=value&name=value`. Returns `None` if a name has no value.
pub fn split_query(query: &str) -> Option<Vec<(&str, &str)>> {
    query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=')).collect()
}

/// Returns the position of the last `@` before the path or the query.
fn end_of_escaped_credentials(url: &str) -> Option<usize> {
    url.split(['/', '?']).next()?.rfind('@')
}

/// Returns the position of the `@` after credentials that may contain `/` and `?`.
fn end_of_unescaped_credentials(url: &str) -> Option<usize> {
    let (before, after) = url.split_once('@')?;
    let query = before.split_once('?').map(|(_, query)| query);
    let last = query.and_then(|query| query.rsplit('&').next()?.split_once('='));
    // In `host/db?user=a@b`, the `@` belongs to a parameter, and the URL has no credentials.
    if last.is_some_and(|(name, _)| WITH_AT_SIGN.contains(&name)) {
        return None;
    }

    Some(before.len() + end_of_escaped_credentials(after).map_or(0, |at| at + 1))
}

/// Parses `name=value name='other value' …`. Returns `None` if the text is malformed.
fn pairs(mut text: &str) -> Option<Vec<Pair<'_>>> {
    let mut all = Vec::new();
    while !text.is_empty() {
        let (name, rest) = text.split_once('=')?;
        let name = name.trim_end();
        if !is_name(name) {
            return None;
        }

        let start = rest.trim_start();
        let (value, rest) = split_value(start)?;
        text = rest.trim_start();

        let written = start.strip_suffix(rest)?;
        let gap = rest.strip_suffix(text)?;
        all.push(Pair { name, value, written, gap });
    }
    Some(all)
}

/// Reports whether a text can be the name of a parameter.
pub fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "_.".contains(it))
}

/// Splits the hosts of a URL, such as `a:1,b:2`, into the values of the parameters `host` (`a,b`)
/// and `port` (`1,2`).
fn split_hosts(hosts: &str) -> Option<(String, String)> {
    let split: Vec<_> = hosts.split(',').map(split_port).collect::<Option<_>>()?;
    let (names, ports): (Vec<&str>, Vec<&str>) = split.into_iter().unzip();
    let ports = if ports.concat().is_empty() { String::new() } else { ports.join(",") };
    Some((names.join(","), ports))
}

/// Splits `host:port` or `[IPv6 address]:port`. A missing port is empty.
pub fn split_port(address: &str) -> Option<(&str, &str)> {
    let Some(address) = address.strip_prefix('[') else {
        return Some(address.split_once(':').unwrap_or((address, "")));
    };
    let (host, rest) = address.split_once(']')?;
    Some((host, if rest.is_empty() { rest } else { rest.strip_prefix(':')? }))
}

/// Splits off the first value of a list of parameters, and removes its quotes and backslashes.
fn split_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut letters = quoted.unwrap_or(text).chars();
    let mut value = String::new();

    loop {
        let rest = letters.as_str();
        match (letters.next(), quoted.is_some()) {
            (Some('\\'), _) => value.extend(letters.next()),
            (Some('\''), true) | (None, false) => return Some((value, letters.as_str())),
            (Some(letter), false) if letter.is_whitespace() => return Some((value, rest)),
            (Some(letter), _) => value.push(letter),
            (None, true) => return None,
        }
    }
}
