//! Host name lookups, and the last known addresses of each name.
//!
//! A timeout cannot cancel the system's resolver. So calls to a host whose name server hangs would
//! occupy all blocking threads of the runtime, which the storage also needs. Here, concurrent
//! lookups of one name share one separate thread. Its answer is kept even if no caller still waits.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use dns_lookup::{AddrInfoHints, LookupErrorKind, SockType};
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use crate::time_limit::{LOOKUP_TIME_MAX, StoppedClocks};

#[cfg(test)]
mod tests;

/// Maximum number of different names that are looked up at the same time.
const RUNNING_MAX: usize = 512;
/// Maximum number of names whose last known addresses are kept.
const KNOWN_MAX: usize = 4096;
/// Time for which a name counts as recently looked up.
const RECENT: Duration = Duration::from_secs(60);
/// Time after which a caller stops waiting for a lookup and uses the last known addresses, if the
/// name was looked up recently.
const WAIT_IF_RECENT: Duration = Duration::from_millis(250);
/// The wait for a name that is not recent. Its addresses have more likely changed, and its lookup
/// is slower because it has left the DNS caches.
const WAIT_IF_OLD: Duration = Duration::from_secs(1);
/// Age at which the last known addresses are stale: they may well belong to another machine.
const STALE: Duration = Duration::from_hours(1);
/// The wait before stale addresses are used. The system's resolver repeats a lost query after 5 s.
const WAIT_IF_STALE: Duration = Duration::from_secs(6);
/// Time for which providers use the known addresses after the first answer "no such name".
const KEEP_IF_MISSING: Duration = Duration::from_mins(15);

static SYSTEM: Lookups = Lookups::new(ask_system);

/// The addresses of a name. The error kind `NotFound` stands for the answer "no such name".
type LookupResult = io::Result<Vec<SocketAddr>>;

/// The rule for the last known addresses of a name after the answer "no such name".
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Resolver {
    /// Drops them at once, because the address of a deleted record may soon belong to another machine.
    Standard,
    /// Keeps them for 15 minutes, because the server cannot work without its storage backend, HA lock
    /// and seal. With Red Hat's `hosts: files dns myhostname`, glibc gives this answer in a DNS outage.
    ForProviders,
}

impl Resolver {
    /// Returns the addresses of a host name or an IP address, which may be in brackets.
    ///
    /// Every call asks the system, so a changed record takes effect at once. If the name servers are
    /// slow or fail, returns the last known addresses.
    pub async fn lookup(self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        SYSTEM.find(host, port, Accept::LastKnown(self)).await
    }
}

/// Returns the addresses of a host name or an IP address, with the standard resolver.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Resolver::Standard.lookup(host, port).await
}

/// Works like [`lookup`], but never returns the last known addresses. This is for checks of DNS.
pub async fn lookup_fresh(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    SYSTEM.find(host, port, Accept::OnlyFresh).await
}

pub(crate) fn no_address() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the host has no address")
}

fn ask_system(host: &str) -> LookupResult {
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let found = dns_lookup::getaddrinfo(Some(host), None, Some(hints)).map_err(|error| {
        let kind = match error.kind() {
            LookupErrorKind::NoName | LookupErrorKind::NoData => io::ErrorKind::NotFound,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, io::Error::from(error))
    })?;

    let addresses: Vec<_> = found.flatten().map(|entry| entry.sockaddr).collect();
    if addresses.is_empty() { Err(no_address()) } else { Ok(addresses) }
}

/// The addresses that a caller accepts as the result of a lookup.
#[derive(Clone, Copy)]
enum Accept {
    LastKnown(Resolver),
    OnlyFresh,
}

/// The running lookups and the last known addresses, by host name.
struct Lookups {
    running: Mutex<BTreeMap<String, Running>>,
    known: Mutex<BTreeMap<String, LastKnown>>,
    resolve: fn(&str) -> LookupResult,
}

/// A lookup in its own thread. `result` is `None` until the lookup has finished.
#[derive(Clone)]
struct Running {
    start: Instant,
    result: watch::Receiver<Option<LookupResult>>,
}

/// The addresses from the last successful lookup of a name.
#[derive(Clone)]
struct LastKnown {
    addresses: Vec<SocketAddr>,
    /// End of the last lookup, even if it failed.
    asked: Instant,
    /// End of the last successful lookup.
    answered: Instant,
    /// Time of the first answer "no such name" since the last successful lookup.
    missing_since: Option<Instant>,
}

impl LastKnown {
    /// Reports whether a resolver may use these addresses.
    fn is_usable(&self, resolver: Resolver, now: Instant) -> bool {
        self.missing_since.is_none_or(|since| {
            resolver == Resolver::ForProviders && now.duration_since(since) < KEEP_IF_MISSING
        })
    }

    /// Returns how long callers wait for a new lookup before they use these addresses.
    fn wait(&self, now: Instant) -> Duration {
        // A recent failure counts too, so that a long DNS outage does not delay each connection.
        if now.duration_since(self.asked) < RECENT {
            WAIT_IF_RECENT
        } else if now.duration_since(self.answered) < STALE {
            WAIT_IF_OLD
        } else {
            WAIT_IF_STALE
        }
    }
}

impl Lookups {
    const fn new(resolve: fn(&str) -> LookupResult) -> Self {
        Self { running: Mutex::new(BTreeMap::new()), known: Mutex::new(BTreeMap::new()), resolve }
    }

    /// Returns the addresses of a host, each with this port. An IP address needs no lookup.
    async fn find(&'static self, host: &str, port: u16, accept: Accept) -> LookupResult {
        let host = host.trim_matches(['[', ']']);
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }

        let _stopped = StoppedClocks::new();
        let mut addresses = match accept {
            Accept::LastKnown(resolver) => self.ask_or_recall(host, resolver).await?,
            Accept::OnlyFresh => self.ask(host, LOOKUP_TIME_MAX).await?,
        };
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(addresses)
    }

    /// Looks a name up. Returns its last known addresses if the lookup is slow or fails.
    async fn ask_or_recall(&'static self, host: &str, resolver: Resolver) -> LookupResult {
        let recall = || {
            let known = self.known.lock();
            known.get(host).filter(|known| known.is_usable(resolver, Instant::now())).cloned()
        };

        let wait = recall().map_or(LOOKUP_TIME_MAX, |known| known.wait(Instant::now()));
        let found = self.ask(host, wait).await;
        // The known addresses are read again, because the answer "no such name" may have just made
        // them unusable.
        found.or_else(|error| Ok(recall().ok_or(error)?.addresses))
    }

    /// Waits until the lookup of a name has finished, or has run for the time `wait`.
    async fn ask(&'static self, host: &str, wait: Duration) -> LookupResult {
        let Running { start, mut result } = self.start(host)?;
        let left = wait.saturating_sub(start.elapsed());
        let _ = timeout(left, result.changed()).await;

        match &*result.borrow() {
            Some(Ok(addresses)) => Ok(addresses.clone()),
            Some(Err(error)) => Err(io::Error::new(error.kind(), error.to_string())),
            None => Err(io::Error::other("the DNS lookup timed out; check the name servers")),
        }
    }

    /// Starts the lookup of a name, or joins the running one.
    fn start(&'static self, host: &str) -> io::Result<Running> {
        let mut running = self.running.lock();
        if let Some(lookup) = running.get(host) {
            return Ok(lookup.clone());
        }
        if running.len() >= RUNNING_MAX {
            let text = format!("{RUNNING_MAX} DNS lookups wait already; check the name servers");
            return Err(io::Error::other(text));
        }

        let (sender, result) = watch::channel(None);
        let name = host.to_owned();
        std::thread::Builder::new().name("dns".to_owned()).spawn(move || {
            let found = (self.resolve)(&name);
            self.remember(&name, &found);
            self.running.lock().remove(&name);
            sender.send_replace(Some(found));
        })?;

        let lookup = Running { start: Instant::now(), result };
        running.insert(host.to_owned(), lookup.clone());
        Ok(lookup)
    }

    /// Records the result of a lookup. A failure keeps the previous addresses. If the table is
    /// full, the name with the oldest lookup is dropped.
    fn remember(&self, host: &str, found: &LookupResult) {
        let mut known = self.known.lock();
        let now = Instant::now();
        let entry = match (found, known.remove(host)) {
            (Ok(addresses), _) => LastKnown {
                addresses: addresses.clone(),
                asked: now,
                answered: now,
                missing_since: None,
            },
            (Err(error), Some(last)) => {
                let missing_now = (error.kind() == io::ErrorKind::NotFound).then_some(now);
                LastKnown { asked: now, missing_since: last.missing_since.or(missing_now), ..last }
            }
            (Err(_), None) => return,
        };

        if known.len() >= KNOWN_MAX {
            let oldest = known.values().map(|entry| entry.asked).min();
            known.retain(|_, entry| Some(entry.asked) != oldest);
        }
        known.insert(host.to_owned(), entry);
    }
}
