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

/// The last PIN that each token has accepted, by serial number and label. Health checks open further
/// instances of a seal, which learn from here that a PIN has become right or wrong.
static LAST_ACCEPTED: Mutex<BTreeMap<String, LastLogin>> = Mutex::new(BTreeMap::new());

/// A PKCS#11 token, and the PIN of its user.
#[derive(Debug)]
pub(crate) struct Token {
    pub(crate) filter: TokenFilter,
    pub(crate) pin: Credential,
    last_login: Mutex<LastLogin>,
}

/// The PIN in use. The PIN of a changed file replaces it only after the token has refused it.
#[derive(Clone, Debug)]
struct LastLogin {
    pin: Secret<String>,
    /// Whether the PKCS#11 token has refused the PIN. A token locks itself after a few wrong PINs,
    /// and the server repeats its attempts to unseal.
    is_refused: bool,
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
        let last_login = Mutex::new(LastLogin { pin: pin.get(), is_refused: false });
        Self { filter, pin, last_login }
    }

    /// Opens a PKCS#11 session and logs in. The end of the session is also the logout.
    pub(crate) fn log_in(&self, library: &Pkcs11) -> Result<Session> {
        let mut last = self.last_login.lock();
        let result = self.try_pin(library, &mut last);
        if result.as_ref().is_err_and(|error| error.kind == ErrorKind::Unauthenticated) {
            let pin = self.pin.get();
            if pin != last.pin {
                // A login resets the token's count of wrong PINs before other nodes add to it.
                *last = LastLogin { pin, is_refused: false };
                return self.try_pin(library, &mut last);
            }
        }
        result
    }

    fn try_pin(&self, library: &Pkcs11, last: &mut LastLogin) -> Result<Session> {
        let (slot, token) = self.filter.find(library)?;
        if let Some(known) = LAST_ACCEPTED.lock().get(&token).filter(|it| it.pin == last.pin) {
            last.is_refused = known.is_refused;
        }
        if last.is_refused {
            return Err(pin_refused());
        }

        // AWS CloudHSM needs read-write sessions.
        let session = library.open_rw_session(slot).map_err(convert)?;
        let pin = AuthPin::from(last.pin.expose().as_str());
        match session.login(UserType::User, Some(&pin)) {
            Ok(()) => {
                LAST_ACCEPTED.lock().insert(token, last.clone());
                Ok(session)
            }
            // Another plugin in this process may have logged in.
            Err(Pkcs11Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(session),
            Err(Pkcs11Error::Pkcs11(RvError::PinIncorrect, _)) => {
                last.is_refused = true;
                LAST_ACCEPTED
                    .lock()
                    .entry(token)
                    .and_modify(|it| it.is_refused |= it.pin == last.pin);
                Err(pin_refused())
            }
            Err(error) => Err(convert(error)),
        }
    }
}

impl TokenFilter {
    /// Returns the slot of the token, and its key in [`LAST_ACCEPTED`].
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
