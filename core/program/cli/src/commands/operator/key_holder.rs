//! Functions for all commands that ask for an unseal key or a recovery key.

use client::ApiRequest;
use serde_json::{Map, Value, json};
use terminal::{
    Args, Failure, Flag, Outcome, out, pairs, pasted,
    show::{data, text},
};

use crate::{prompt, session::Session};

pub(super) const NONCE: Flag = Flag::text(
    "nonce",
    "The operation's nonce. Required to cancel, or if the key is not entered interactively.",
);

/// The JSON fields in the data of a response.
pub(super) type Members = Map<String, Value>;

/// Reports whether a JSON field of a response is true.
pub(super) fn is(data: &Members, name: &str) -> bool {
    data.get(name) == Some(&Value::Bool(true))
}

/// Reports whether the response to the next key may contain the result of the operation. That is so
/// for the last required key, and for a repeated key after the operation has finished.
pub(super) fn is_last_key(state: &Members) -> bool {
    let number = |name| state.get(name).and_then(Value::as_u64).unwrap_or_default();
    !is(state, "started") || number("progress").saturating_add(1) >= number("required")
}

/// Reads the state of the rekey or root token generation in progress.
pub(super) fn in_progress(args: &Args, session: &Session, path: &str) -> Outcome<Members> {
    let state = data(&session.prepare("Error reading the status", &ApiRequest::get(path))?);
    // A finished operation sends its result again to a client with the nonce and the last key.
    if is(&state, "started") || args.flags.has("nonce") {
        return Ok(state);
    }
    Err(Failure::local("No operation is in progress. Begin one with -init."))
}

/// Returns the body of a request with a key and the nonce of its operation. The key is an argument,
/// a file (`@file`) or standard input, or the user enters it in the terminal.
///
/// Only a user in a terminal may omit `-nonce`, because the prompt shows the nonce.
pub(super) fn enter_key(args: &Args, state: &Members, name: &str) -> Outcome<Value> {
    let given = args.flags.text("nonce").map(str::trim).filter(|nonce| !nonce.is_empty());
    let nonce = given.map_or_else(|| text::of_member(state, "nonce"), str::to_owned);
    let word = args.arguments.first().map(|key| key.trim());
    let piped = if word.is_none() { prompt::piped()? } else { None };

    let key = match word.or(piped.as_deref()) {
        Some(_) if given.is_none() => {
            return Err(Failure::local("Missing nonce value: specify it via the -nonce flag"));
        }
        Some(key) => pairs::read_text(key).map_err(Failure::Local)?,
        None if args.flags.is("non-interactive") => {
            return Err(Failure::local("The key must be given with -non-interactive"));
        }
        None => {
            out::line(&format!("Operation nonce: {nonce}"));
            let question = format!("{name} (will be hidden): ");
            prompt::secret(&question, "key", "give the key as an argument, with -nonce")?
        }
    };
    Ok(json!({ "key": pasted::key(&key), "nonce": nonce }))
}
