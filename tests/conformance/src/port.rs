//! Free TCP ports for the processes that tests start.

use std::{
    io,
    net::{Ipv4Addr, TcpListener},
    sync::atomic::{AtomicU32, Ordering},
};

/// The lowest port for tests. All ports are below 32768, where Linux begins to choose ports itself.
const FIRST: u16 = 10_000;
/// Number of ports for tests. Each second port stays free, because it is the default cluster port
/// of a server.
const COUNT: u32 = 10_000;
/// Distance between the first TCP ports that two test processes with consecutive process IDs try.
const SPREAD: u32 = 3_821;
/// Number of ports for each of the test processes that cargo-nextest runs at the same time.
const PER_SLOT: u32 = 300;

/// Returns a free port of the loopback address, for a process that listens there later.
///
/// The port stays free while that process starts or restarts: the system does not choose it for
/// other sockets, and further calls return other ports. Binding port 0 promises neither.
pub fn free_port() -> io::Result<u16> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let slot = std::env::var("NEXTEST_TEST_GLOBAL_SLOT").ok().and_then(|it| it.parse::<u32>().ok());
    let start = slot.map_or(std::process::id() % COUNT * SPREAD, |slot| slot % COUNT * PER_SLOT);
    let mut ports = (0..COUNT).map(|_| {
        let index = start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % COUNT;
        FIRST + 2 * index as u16
    });
    let free = ports.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    free.ok_or_else(|| io::Error::other("cannot listen on any port of the loopback address"))
}
