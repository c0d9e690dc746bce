//! Clients that read and write a few keys on each server that considers itself active.

use bytes::Bytes;
use conformance::Random;
use futures_util::future::join_all;
use plugin_api::{Entry, Write};
use simulation::{
    faults::{millis, one_of},
    history::{History, KEYS, Outcome},
};
use tokio::time::sleep;

use super::{
    op,
    servers::{Active, Server, Servers, unchanged},
};

const CLIENTS: usize = 3;
/// Maximum size of a value. A write of several sectors can be torn.
const VALUE_BYTES_MAX: usize = 2000;

/// Starts the clients, and returns what they will see.
pub(super) fn start(servers: &Servers, random: &mut Random) -> History {
    let history = History::default();
    for _ in 0..CLIENTS {
        tokio::spawn(work(servers.clone(), history.clone(), Random::new(random.next_u64())));
    }
    history
}

async fn work(servers: Servers, history: History, mut random: Random) {
    loop {
        sleep(millis(&mut random, 30, 700)).await;
        let key = one_of(&mut random, &KEYS);
        let mut active = servers.all();
        active.retain(|it| it.active().is_some());
        let Some(server) = random.choose(&active) else { continue };

        // Two writes at once may be applied as one group.
        match one_of(&mut random, &[0, 0, 1, 2]) {
            0 => read(&servers, &history, server, key).await,
            count => {
                join_all((0..count).map(|_| write(&history, server, key, random.next_u64()))).await;
            }
        }
    }
}

async fn read(servers: &Servers, history: &History, server: &Server, key: &'static str) {
    let Some(Active { storage, lease, .. }) = server.active() else { return };
    let servers = servers.clone();
    let request = async move {
        let entry = storage.get(op(), key).await.ok()?;
        lease.is_still_owner().await.then_some(())?;
        servers.check_leases();

        let (version, value) = content(entry.as_ref());
        Some(Outcome::Read { version, value })
    };
    history.record(&server.process, key, None, request).await;
}

async fn write(history: &History, server: &Server, key: &'static str, value: u64) {
    let Some(Active { storage, claim, .. }) = server.active() else { return };
    let request = async move {
        let Ok(entry) = storage.get(op(), key).await else {
            return Some(Outcome::Refused { value });
        };
        let version = content(entry.as_ref()).0 + 1;
        let checks = [claim, unchanged(key, entry.map(|it| it.version))];

        let put = Write::Put(key.into(), encode(version, value));
        Some(match storage.apply(op(), &checks, &[put]).await {
            Ok(_) => Outcome::Written { version, value },
            Err(error) if error.maybe_applied => Outcome::UnknownWrite { value },
            Err(_) => Outcome::Refused { value },
        })
    };
    history.record(&server.process, key, Some(Outcome::UnknownWrite { value }), request).await;
}

/// Returns the stored form of a value and of the number of writes so far.
fn encode(version: u64, value: u64) -> Bytes {
    let mut bytes = [version.to_be_bytes(), value.to_be_bytes()].concat();
    bytes.resize(bytes.len() + usize::try_from(value).unwrap() % VALUE_BYTES_MAX, b'x');
    bytes.into()
}

fn content(entry: Option<&Entry>) -> (u64, Option<u64>) {
    let Some(entry) = entry else { return (0, None) };
    let numbers = entry.value.as_chunks().0;
    let version = u64::from_be_bytes(numbers[0]);
    let value = u64::from_be_bytes(numbers[1]);

    assert!(entry.value == encode(version, value), "a read has returned a value that nobody wrote");
    (version, Some(value))
}
