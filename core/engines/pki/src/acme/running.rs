//! The challenges that a mount is verifying, and the limits for their number.

use std::net::{IpAddr, Ipv6Addr};

use sdk::{KeyedLimiter, Ticket};

/// Maximum number of challenges that a mount verifies at the same time.
const VALIDATIONS_MAX: usize = 64;
/// Maximum number for one client. Clients need no token, so one of them must not take all permits.
const CLIENT_VALIDATIONS_MAX: usize = 16;

/// The running validations.
#[derive(Default)]
pub(super) struct Running {
    /// The validations by the token of their authorization, which can have only one at a time.
    tokens: KeyedLimiter,
    /// The validations by the address of their client.
    clients: KeyedLimiter,
}

impl Running {
    /// Admits a validation, which counts as running until the returned tickets are dropped. The
    /// error says why the client must wait.
    pub(super) fn admit(&self, token: &str, address: IpAddr) -> Result<[Ticket; 2], &'static str> {
        let token = self.tokens.try_acquire(token);
        let token = token.ok_or("a challenge of this authorization is already being verified")?;

        let client = self.clients.try_enter(client_of(address), |load| {
            load.of_key < CLIENT_VALIDATIONS_MAX && load.total < VALIDATIONS_MAX
        });
        let client = client.map_err(|load| match load.of_key {
            CLIENT_VALIDATIONS_MAX.. => "too many challenges from your address are being verified",
            _ => "too many challenges are being verified",
        })?;
        Ok([token, client])
    }
}

/// Returns an IPv4 address, or the /64 network of an IPv6 address, which one host can use in full.
fn client_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(it) => Ipv6Addr::from_bits(it.to_bits() & (u128::MAX << 64)).into(),
        IpAddr::V4(it) => it.into(),
    }
}
