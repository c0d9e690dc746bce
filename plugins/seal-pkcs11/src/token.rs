//! Selection of the PKCS#11 token in the HSM, and the login to it.

use std::collections::BTreeMap;

use cryptoki::{
    context::Pkcs11,
    error::{Error as Pkcs11Error, RvError},
    session::{Session, UserType},
    slot::Slot,
    types::AuthPin,
};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result, Secret};
use watched::Credential;

use crate::error::convert;

/// Maximum number of refused PINs that are remembered for a token.
const REFUSED_MAX: usize = 32;

/// The logins of all instances of the seal, by serial number and label of the token.
pub(crate) type LoginsByToken = BTreeMap<String, Logins>;

/// A PKCS#11 token, and the PIN of its user.
#[derive(Debug)]
pub(crate) struct Token {
    pub(crate) filter: TokenFilter,
    pub(crate) pin: Credential,
    /// The PIN that logins use. If the PIN's file changes, the new PIN replaces this one only after
    /// the token has refused this one.
    pin_in_use: Mutex<Secret<String>>,
}

/// The PINs that a token has accepted and refused.
///
/// A token locks itself after a few wrong PINs, and the server repeats its health checks and its
/// attempts to unseal. So a refused PIN is not sent again, until the token's PIN has changed.
#[derive(Default)]
pub(crate) struct Logins {
    accepted: Option<Secret<String>>,
    /// The PINs that the token has refused since its PIN last changed.
    refused: Vec<Secret<String>>,
}

/// Properties that select a PKCS#11 token. `None` means any value.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct TokenFilter {
    /// Number of the slot that contains the PKCS#11 token.
    pub(crate) slot: Option<u64>,
    pub(crate) label: Option<String>,
    pub(crate) serial: Option<String>,
}

impl Token {
    pub(crate) fn new(filter: TokenFilter, pin: Credential) -> Self {
        Self { filter, pin_in_use: Mutex::new(pin.get()), pin }
    }

    /// Opens a PKCS#11 session and logs in. The end of the session is also the logout.
    pub(crate) fn log_in(&self, library: &Pkcs11, all: &mut LoginsByToken) -> Result<Session> {
        let (slot, token) = self.filter.find(library)?;
        let logins = all.entry(token).or_default();
        let mut pin = self.pin_in_use.lock();

        match logins.log_in(library, slot, &pin) {
            Err(error) if error.kind == ErrorKind::Unauthenticated && self.pin.get() != *pin => {
                *pin = self.pin.get();
                logins.log_in(library, slot, &pin)
            }
            result => result,
        }
    }
}

impl Logins {
    /// Logs in, unless the token has already refused this PIN.
    fn log_in(&mut self, library: &Pkcs11, slot: Slot, pin: &Secret<String>) -> Result<Session> {
        // The operator may have updated the PIN's file before changing the PIN in the token. If the
        // token now refuses the last accepted PIN, the list of refused PINs is reset, and this PIN
        // gets another try.
        if self.refused.contains(pin) {
            self.retry_accepted_pin(library, slot);
        }
        if self.refused.contains(pin) {
            return Err(pin_refused());
        }

        if let Some(session) = self.try_pin(library, slot, pin)? {
            return Ok(session);
        }
        // A successful login resets the token's count of wrong PINs, before other nodes add to that
        // count.
        self.retry_accepted_pin(library, slot);
        self.refused.insert(0, pin.clone());
        self.refused.truncate(REFUSED_MAX);
        Err(pin_refused())
    }

    /// Logs in with the last accepted PIN, which shows whether the token's PIN has changed.
    fn retry_accepted_pin(&mut self, library: &Pkcs11, slot: Slot) {
        if let Some(pin) = self.accepted.clone() {
            drop(self.try_pin(library, slot, &pin));
        }
    }

    /// Opens a session and sends the PIN. Returns `None` if the token refuses the PIN.
    fn try_pin(
        &mut self,
        library: &Pkcs11,
        slot: Slot,
        pin: &Secret<String>,
    ) -> Result<Option<Session>> {
        // AWS CloudHSM needs read-write sessions.
        let session = library.open_rw_session(slot).map_err(convert)?;

        match session.login(UserType::User, Some(&AuthPin::from(pin.expose().as_str()))) {
            Ok(()) => self.accepted = Some(pin.clone()),
            // Another plugin in this process may have logged in.
            Err(Pkcs11Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {}
            Err(Pkcs11Error::Pkcs11(RvError::PinIncorrect, _)) => {
                // If the token accepted this PIN before, its PIN has changed, and the earlier
                // refusals no longer count.
                if let Some(former) = self.accepted.take_if(|it| it == pin) {
                    self.refused = vec![former];
                }
                return Ok(None);
            }
            Err(error) => return Err(convert(error)),
        }
        Ok(Some(session))
    }
}

impl TokenFilter {
    /// Returns the slot of the token, and its key in [`LoginsByToken`].
    fn find(&self, library: &Pkcs11) -> Result<(Slot, String)> {
        let matches = |wanted: &Option<String>, found: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == found)
        };

        for slot in library.get_slots_with_token().map_err(convert)? {
            if self.slot.is_some_and(|wanted| wanted != slot.id()) {
                continue;
            }
            // An error may concern another token.
            let Ok(token) = library.get_token_info(slot) else { continue };
            if matches(&self.label, token.label()) && matches(&self.serial, token.serial_number()) {
                return Ok((slot, format!("{} {}", token.serial_number(), token.label())));
            }
        }

        let message = "the HSM has no such token; connect it, or check \"slot\", \"token_label\" \
                       and \"serial\"";
        Err(Error::new(ErrorKind::Unavailable, message))
    }
}

fn pin_refused() -> Error {
    let message = "the HSM refused the PIN; correct its file, or correct \"pin\" and restart the \
                   server, which does not try this PIN again, because the token could lock itself";
    Error::new(ErrorKind::Unauthenticated, message)
}
