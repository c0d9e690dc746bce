//! An ACME server (RFC 8555). See `docs/secrets/acme.md`.
//!
//! The configuration is shared data. Accounts, orders and keys for external account binding are
//! local data. A challenge is verified during the request that starts it, so nothing is queued.

mod accounts;
mod addresses;
mod challenges;
mod config;
mod directory;
mod eab;
mod finalize;
mod identifier;
mod jws;
mod management;
pub(crate) mod moved;
mod nonces;
mod orders;
mod problem;
mod protocol;
mod revoke;
mod running;
mod tidy;
mod validation;

use sdk::Routes;

pub use self::addresses::AddressRules;
pub(crate) use self::{eab::EAB_FOLDER, tidy::tidy};
use crate::Pki;

/// The state of a mount's ACME server that is not stored.
#[derive(Default)]
pub(crate) struct State {
    nonces: nonces::Nonces,
    validations: running::Running,
}

/// Adds the endpoints for ACME clients and for operators.
pub(crate) fn routes(routes: &mut Routes<Pki>) {
    config::routes(routes);
    eab::routes(routes);
    management::routes(routes);
    protocol::routes(routes);
}
