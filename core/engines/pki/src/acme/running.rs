//! The challenges that a mount is verifying, and the limits for their number.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
};

use parking_lot::Mutex;

/// Maximum number of challenges that a mount verifies at the same time.
const VALIDATIONS_MAX: usize = 64;
/// The share of one client. Clients need no token, so one of them must not take all permits.
const CLIENT_VALIDATIONS_MAX: usize = 16;

/// The client of each running validation, by the token of its authorization.
#[derive(Default)]
pub(super) struct Running(Mutex<HashMap<String, IpAddr>>);

/// The right to run one validation, which ends when this is dropped.
pub(super) struct Permit<'a> {
    running: &'a Running,
    token: &'a str,
}

impl Running {
    /// Returns a permit, or the reason for which the client must wait.
    pub(super) fn admit<'a>(
        &'a self,
        token: &'a str,
        address: IpAddr,
    ) -> Result<Permit<'a>, &'static str> {
        let (client, mut clients) = (client_of(address), self.0.lock());
        if clients.contains_key(token) {
            return Err("a challenge of this authorization is already being verified");
        }
        if clients.values().filter(|it| **it == client).count() >= CLIENT_VALIDATIONS_MAX {
            return Err("too many challenges from your address are being verified");
        }
        if clients.len() >= VALIDATIONS_MAX {
            return Err("too many challenges are being verified");
        }
        clients.insert(token.to_owned(), client);
        Ok(Permit { running: self, token })
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.running.0.lock().remove(self.token);
    }
}

/// Returns an IPv4 address, or the /64 network of an IPv6 address, which one host can use in full.
fn client_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(it) => Ipv6Addr::from_bits(it.to_bits() & (u128::MAX << 64)).into(),
        IpAddr::V4(it) => it.into(),
    }
}
