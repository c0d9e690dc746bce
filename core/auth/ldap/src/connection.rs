//! A connection to the directory: binds, searches and changes with time limits.

use std::{collections::HashSet, time::Duration};

use ldap3::{
    DerefAliases, Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Mod, Scope,
    SearchEntry, SearchOptions, StdStream,
    adapters::{Adapter, EntriesOnly, PagedResults},
};
use sdk::{Code, Error, Result, Seconds};
use tokio::{net::UnixStream, task::JoinSet, time::timeout};

use crate::{
    config::{Config, Dereference},
    servers::Server,
    wire::{self, Stream},
};

/// Time for the attempts with all URLs together. It leaves time for the login itself.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(20);
/// Time for one request, if `request_timeout` is not shorter.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(25);
/// Maximum number of entries that one search may return.
pub(crate) const ENTRIES_MAX: usize = 5000;

/// Result codes of RFC 4511.
const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;
const NO_SUCH_OBJECT: u32 = 32;
/// The codes after which a change has certainly had no effect: problems with authentication,
/// attributes, constraints, permissions or the schema, and `unwillingToPerform`. After other codes, a
/// proxy may have passed the change on.
const CHANGE_REJECTIONS: [u32; 10] = [8, 13, 16, 17, 19, 20, 21, 50, 53, 65];
/// Result codes of a bind that say nothing about the account: protocolError,
/// authMethodNotSupported, strongerAuthRequired, confidentialityRequired, busy and unavailable.
const SERVER_FAILURES: [u32; 6] = [2, 7, 8, 13, 51, 52];
/// Result codes with which directories reject a password or its account: constraintViolation,
/// noSuchObject, inappropriateAuthentication, invalidCredentials, insufficientAccessRights and
/// unwillingToPerform.
const BIND_REJECTIONS: [u32; 6] = [19, 32, 48, 49, 50, 53];

/// Runs work that uses a connection in its own task, because `ldap3` panics on malformed replies.
/// The task ends when the returned future is dropped.
pub(crate) async fn isolated<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let mut task = JoinSet::new();
    task.spawn(work);
    match task.join_next().await {
        Some(Ok(result)) => result,
        _ => Err(failed("the server sent a malformed reply; check that url names an LDAP server")),
    }
}

/// Returns the error for a directory that does not work as configured.
pub(crate) fn failed(why: impl std::fmt::Display) -> Error {
    Error::new(Code::Upstream, format!("ldap operation failed: {why}"))
}

/// Connects to the first server that responds within `time`, and also returns that server. The error
/// has the cause for each server.
pub(crate) async fn connect_any(
    servers: &[Server],
    time: Duration,
) -> std::result::Result<(&Server, Box<dyn Stream>), String> {
    let attempts = servers.iter().map(attempt).collect();
    let late = || format!("no answer within {time:?}");
    dial::first_host(attempts, time, late).await.map_err(|causes| {
        let causes = servers.iter().zip(causes).map(|(it, why)| format!("{}: {why}", it.address));
        causes.collect::<Vec<_>>().join("; ")
    })
}

async fn attempt(server: &Server) -> std::result::Result<(&Server, Box<dyn Stream>), String> {
    Ok((server, wire::connect(server).await?))
}

/// An entry of the directory.
pub(crate) struct Entry {
    pub(crate) dn: String,
    attributes: Vec<(String, Vec<Vec<u8>>)>,
}

impl Entry {
    /// Returns the values of an attribute, whose name may have any case.
    pub(crate) fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let found = self.attributes.iter().find(|(it, _)| it.eq_ignore_ascii_case(name));
        found.into_iter().flat_map(|(_, values)| values).map(Vec::as_slice)
    }

    /// Returns the values of an attribute that are text.
    pub(crate) fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.values(name).filter_map(|value| str::from_utf8(value).ok())
    }
}

impl From<SearchEntry> for Entry {
    fn from(entry: SearchEntry) -> Self {
        let bytes = |texts: Vec<String>| texts.into_iter().map(String::into_bytes).collect();
        let texts = entry.attrs.into_iter().map(|(name, values)| (name, bytes(values)));
        Self { dn: entry.dn, attributes: texts.chain(entry.bin_attrs).collect() }
    }
}

/// The parameters of a search.
pub(crate) struct Search<'a> {
    /// Fields of the configuration to check if the search fails.
    pub(crate) fields: &'static str,
    pub(crate) base: &'a str,
    pub(crate) scope: Scope,
    pub(crate) filter: &'a str,
    pub(crate) attributes: Vec<String>,
    /// Number of entries in one page; 0 or less for no pages.
    pub(crate) page_size: i32,
}

/// An open connection. Dropping it closes it.
pub(crate) struct Connection {
    ldap: Ldap,
    request_time: Duration,
    aliases: DerefAliases,
    /// The relay and the driver of `ldap3`. Dropping the set ends both.
    tasks: JoinSet<()>,
}

impl Connection {
    /// Connects to the first server that accepts the connection.
    pub(crate) async fn open(servers: &[Server], config: &Config) -> Result<Self> {
        let share = CONNECT_TIME_MAX / u32::try_from(servers.len().max(1)).unwrap_or(1);
        let time = limited(config.connection_timeout, share);
        let (_, stream) = connect_any(servers, time)
            .await
            .map_err(|causes| failed(format!("cannot connect to a server in url: {causes}")))?;

        // `ldap3` gets one end of a local socket pair. `wire::relay` connects the other end to the
        // server, and checks the size and nesting of each reply.
        let (relay_end, library_end) = UnixStream::pair().map_err(Error::internal)?;
        let library_end = StdStream::Unix(library_end.into_std().map_err(Error::internal)?);
        let settings = LdapConnSettings::new().set_std_stream(library_end);
        let opened = LdapConnAsync::with_settings(settings, "ldapi:///").await;
        let (connection, ldap) = opened.map_err(Error::internal)?;

        let mut tasks = JoinSet::new();
        tasks.spawn(wire::relay(stream, relay_end));
        // A broken connection also fails its requests, which report the error.
        tasks.spawn(async move { drop(connection.drive().await) });

        let aliases = match config.dereference_aliases {
            Dereference::Never => DerefAliases::Never,
            Dereference::Finding => DerefAliases::Finding,
            Dereference::Searching => DerefAliases::Searching,
            Dereference::Always => DerefAliases::Always,
        };
        let request_time = limited(config.request_timeout, REQUEST_TIME_MAX);
        Ok(Self { ldap, request_time, aliases, tasks })
    }

    /// Binds, and reports whether the directory accepts the password. With an empty name and
    /// password, the connection becomes anonymous.
    pub(crate) async fn bind(&self, name: &str, password: &str) -> Result<bool> {
        let mut ldap = self.ldap.clone();
        let result = self.request("a bind", ldap.simple_bind(name, password)).await?;

        if SERVER_FAILURES.contains(&result.rc) {
            return Err(refused("a bind", &result, "starttls and the state of the server"));
        }
        Ok(result.rc == SUCCESS)
    }

    /// Binds with a password that was correct earlier. Unlike [`bind`](Self::bind), this returns
    /// `false` only for a clear rejection, so that a failing server causes an error.
    pub(crate) async fn bind_again(&self, name: &str, password: &str) -> Result<bool> {
        let mut ldap = self.ldap.clone();
        let result = self.request("a bind", ldap.simple_bind(name, password)).await?;

        match result.rc {
            SUCCESS => Ok(true),
            code if BIND_REJECTIONS.contains(&code) => Ok(false),
            _ => Err(refused("a bind", &result, "starttls and the state of the server")),
        }
    }

    /// Returns the entries that a search finds. A base that does not exist has none.
    pub(crate) async fn search(&self, search: Search<'_>) -> Result<Vec<Entry>> {
        self.entries(search, usize::MAX, SearchOptions::new()).await
    }

    /// Returns the entry that a search finds, or `None` if it finds none or several.
    pub(crate) async fn search_one(&self, search: Search<'_>) -> Result<Option<Entry>> {
        // Two entries are enough to know that the result is ambiguous.
        let found = self.entries(search, 2, SearchOptions::new()).await?;
        Ok(<[Entry; 1]>::try_from(found).ok().map(|[entry]| entry))
    }

    /// Returns one of the entries that a search finds.
    pub(crate) async fn search_any(&self, search: Search<'_>) -> Result<Option<Entry>> {
        Ok(self.entries(search, 1, SearchOptions::new().sizelimit(1)).await?.pop())
    }

    /// Runs a search. If the server reports its size limit, the search still succeeds with at least
    /// `enough` entries.
    async fn entries(
        &self,
        search: Search<'_>,
        enough: usize,
        options: SearchOptions,
    ) -> Result<Vec<Entry>> {
        let Search { fields, base, scope, filter, attributes, page_size } = search;
        let mut adapters: Vec<Box<dyn Adapter<'static, String, Vec<String>>>> =
            vec![Box::new(EntriesOnly::new())];
        if page_size > 0 {
            adapters.push(Box::new(PagedResults::new(page_size)));
        }

        let mut ldap = self.ldap.clone();
        ldap.with_search_options(options.deref(self.aliases));
        let searching = async {
            let mut stream =
                ldap.streaming_search_with(adapters, base, scope, filter, attributes).await?;
            let mut entries: Vec<Entry> = Vec::new();
            while entries.len() <= ENTRIES_MAX
                && let Some(entry) = stream.next().await?
            {
                entries.push(SearchEntry::construct(entry).into());
            }
            Ok((entries, stream.finish().await))
        };

        let (entries, result) = self.request("a search", searching).await?;
        match result.rc {
            _ if entries.len() > ENTRIES_MAX => {
                Err(failed(format!("a search finds over {ENTRIES_MAX} entries; check {fields}")))
            }
            SUCCESS | NO_SUCH_OBJECT => Ok(entries),
            SIZE_LIMIT_EXCEEDED if entries.len() >= enough => Ok(entries),
            // Active Directory refers to another domain for the SID of a foreign group.
            REFERRAL if scope == Scope::Base => Ok(entries),
            _ => Err(refused("a search", &result, fields)),
        }
    }

    /// Returns the entry at `base` with one attribute, or no entry. Errors name `fields`.
    pub(crate) async fn read(
        &self,
        base: &str,
        attribute: &str,
        fields: &'static str,
    ) -> Result<Vec<Entry>> {
        let filter = "(objectClass=*)";
        let attributes = vec![attribute.to_owned()];
        self.search(Search { fields, base, scope: Scope::Base, filter, attributes, page_size: 0 })
            .await
    }

    /// Changes an entry. The inner error is a rejection. After the outer one, the outcome is unknown.
    pub(crate) async fn modify(&self, dn: &str, changes: Vec<Change>) -> Result<Result<()>> {
        let mut ldap = self.ldap.clone();
        let result = self.request("a change", ldap.modify(dn, changes)).await?;

        let fields = "schema, password_policy and the permissions of binddn";
        let failure = || refused("a change", &result, fields);
        match result.rc {
            SUCCESS => Ok(Ok(())),
            code if CHANGE_REJECTIONS.contains(&code) => Ok(Err(failure())),
            _ => Err(failure()),
        }
    }

    /// Tells the server that the connection ends. Some servers log an error without this.
    pub(crate) async fn close(mut self) {
        let closing = async {
            let _ = self.ldap.unbind().await;
            // Both tasks end when the request has been passed on.
            self.tasks.join_next().await
        };
        let _ = timeout(Duration::from_secs(1), closing).await;
    }

    /// Awaits a request within the time limit. `what` names it in errors, such as "a bind".
    async fn request<T>(
        &self,
        what: &str,
        request: impl Future<Output = Result<T, LdapError>>,
    ) -> Result<T> {
        let time = self.request_time;
        match timeout(time, request).await {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(_)) => Err(failed(format!(
                "the connection ended during {what}, or the reply is invalid; check url, the client certificate and the \
                 log of the server"
            ))),
            Err(_) => {
                Err(failed(format!("{what} got no answer within {time:?}; check the server")))
            }
        }
    }
}

/// A change of one attribute.
pub(crate) type Change = Mod<Vec<u8>>;

/// Returns the values for a [`Change`].
pub(crate) fn one_value(value: impl Into<Vec<u8>>) -> HashSet<Vec<u8>> {
    HashSet::from([value.into()])
}

/// Returns the configured time, unless it is 0 or longer than `max`.
fn limited(configured: Seconds, max: Duration) -> Duration {
    if configured.0 == 0 { max } else { max.min(configured.into()) }
}

/// Returns the error for a result code. The server's own text may name users, so it is left out.
fn refused(what: &str, result: &LdapResult, fields: &str) -> Error {
    let code = LdapResult { matched: String::new(), text: String::new(), ..result.clone() };
    let code = code.to_string();
    let code = code.split(',').next().unwrap_or_default();
    failed(format!("the server refused {what} with {code}; check {fields}"))
}
