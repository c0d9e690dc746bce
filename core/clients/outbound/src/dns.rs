//! Host name lookups that do not use the blocking threads of the runtime.
//!
//! A timeout cannot cancel the system's resolver. So calls to a host whose name server hangs would
//! occupy all blocking threads, which the storage also needs. Here, concurrent lookups of one name
//! share one separate thread. No result is cached.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
};

use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::{net::TcpStream, sync::watch};

/// Maximum number of different names that are looked up at the same time.
const NAMES_MAX: usize = 512;

static SYSTEM: Lookups = Lookups::new(|host| Ok((host, 0).to_socket_addrs()?.collect()));

type Found = io::Result<Vec<SocketAddr>>;

/// The result of a lookup, which is `None` while the lookup runs.
type Pending = watch::Receiver<Option<Found>>;

/// Returns the addresses of a host name or an IP address.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match host.parse::<IpAddr>() {
        Ok(address) => Ok(vec![SocketAddr::new(address, port)]),
        Err(_) => finish(SYSTEM.start(host)?, port).await,
    }
}

/// Connects to the first address of a host that accepts the connection.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = lookup(host, port).await?;
    TcpStream::connect(addresses.as_slice()).await
}

async fn finish(mut pending: Pending, port: u16) -> Found {
    let found = pending.wait_for(Option::is_some).await.map_err(io::Error::other)?;
    let mut addresses = match &*found {
        Some(Ok(addresses)) if !addresses.is_empty() => addresses.clone(),
        Some(Err(error)) => return Err(io::Error::new(error.kind(), error.to_string())),
        _ => return Err(io::Error::other("the host has no address")),
    };
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}

/// The running lookups, by host name.
struct Lookups {
    running: Mutex<BTreeMap<String, Pending>>,
    resolve: fn(&str) -> Found,
}

impl Lookups {
    const fn new(resolve: fn(&str) -> Found) -> Self {
        Self { running: Mutex::new(BTreeMap::new()), resolve }
    }

    /// Starts the lookup of a name, or joins the running one.
    fn start(&'static self, host: &str) -> io::Result<Pending> {
        let mut running = self.running.lock();
        if let Some(pending) = running.get(host) {
            return Ok(pending.clone());
        }
        if running.len() >= NAMES_MAX {
            let text = format!("{NAMES_MAX} DNS lookups wait already; check the name servers");
            return Err(io::Error::other(text));
        }
        let ((sender, pending), name) = (watch::channel(None), host.to_owned());
        std::thread::Builder::new().name("dns".to_owned()).spawn(move || {
            let found = (self.resolve)(&name);
            self.running.lock().remove(&name);
            sender.send_replace(Some(found));
        })?;
        running.insert(host.to_owned(), pending.clone());
        Ok(pending)
    }
}

/// The resolver of all HTTP clients.
pub(crate) struct Resolver;

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            // `reqwest` replaces the port 0 by the port of the URL.
            let found = lookup(name.as_str(), 0).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    static ANSWER: Barrier = Barrier::new(2);
    static LOOKUPS: Lookups = Lookups::new(|host| {
        if host == "hanging" {
            ANSWER.wait();
            return Err(io::Error::other("no answer"));
        }
        Ok(vec![SocketAddr::from(([127, 0, 0, 1], 0))])
    });

    #[tokio::test]
    async fn a_hanging_name_has_one_lookup_and_delays_no_other() {
        let first = LOOKUPS.start("hanging").unwrap();
        for _ in 0..2 * NAMES_MAX {
            assert!(LOOKUPS.start("hanging").unwrap().same_channel(&first));
        }
        let found = finish(LOOKUPS.start("healthy").unwrap(), 80).await.unwrap();
        assert_eq!(found, [SocketAddr::from(([127, 0, 0, 1], 80))]);
        ANSWER.wait();
        assert_eq!(finish(first, 80).await.unwrap_err().to_string(), "no answer");
        assert!(LOOKUPS.running.lock().is_empty());
    }
}
