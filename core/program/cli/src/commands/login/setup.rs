//! The login of `operator setup`, which enrolls a node in restored or imported data.

use client::Token;
use serde_json::{Map, Value};
use setup::PasswordLogin;
use terminal::{Failure, Outcome, warnings};

use super::{attempt, mfa, token_of};
use crate::session::Session;

/// Logs in with a password, and with one-time codes if the server demands them. Stores no token.
pub(in crate::commands) fn log_in_for_setup(login: PasswordLogin<'_>) -> Outcome<Token> {
    let session = Session::for_login_at(login.settings)?;
    let path = format!("login/{}", login.username);
    let fields = Map::from_iter([("password".to_owned(), Value::String(login.password))]);

    let secret = attempt::send(&session, login.path, &path, fields)?;
    let secret = mfa::complete(&session, secret, login.ask_code)?;

    // The warnings concern a token that the user never sees.
    warnings::discard(|_| true);

    token_of(&secret).ok_or_else(|| {
        Failure::remote(
            "This login needs a one-time code. Use a terminal, or set STRONGROOM_MFA=METHOD:CODE.",
        )
    })
}
