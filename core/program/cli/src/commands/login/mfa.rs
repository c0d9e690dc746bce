//! The second step of a login whose response demands one-time codes.
//!
//! Such a response, the *demand*, has an `mfa_requirement` instead of a token. The client sends the
//! codes to `sys/mfa/validate`, which returns the token.

use client::{ApiRequest, Reason, Reply, Token};
use serde_json::{Map, Value, json};
use setup::AskCode;
use terminal::{Failure, Outcome, out, show::Secret, warnings};

use crate::{prompt, session::Session};

/// Number of times that the user can enter the codes.
const TRIES_MAX: usize = 3;

/// Asks for the codes that a response demands, and returns the response with the token. Without
/// `ask_code`, returns the demand, so that a script can call `sys/mfa/validate`.
pub(super) fn complete(
    session: &Session,
    secret: Secret,
    ask_code: Option<AskCode<'_>>,
) -> Outcome<Secret> {
    let secret = unwrap_demand(session, secret, ask_code.is_some())?;
    let requirement = secret.auth().and_then(|auth| auth.get("mfa_requirement")?.as_object());
    let Some((requirement, ask_code)) = requirement.zip(ask_code) else { return Ok(secret) };

    // The warnings so far only tell the user to validate the login, which happens next.
    warnings::discard(|_| true);

    let id = requirement.get("mfa_request_id");
    let methods = demanded_methods(requirement);

    for method in
        methods.iter().filter(|it| it.get("self_enrollment_enabled") == Some(&Value::Bool(true)))
    {
        enroll(session, id, method)?;
    }

    let mut tries = 1;
    loop {
        let body = json!({"mfa_request_id": id, "mfa_payload": ask_codes(&methods, ask_code)?});
        let request = ApiRequest::put("sys/mfa/validate", body);
        match session.send(&request)?.and_then(Reply::check) {
            Err(error) if tries < TRIES_MAX && error.reason() == Reason::WrongMfaCode => {
                out::note("A code is wrong, or was used before. Enter the next one.");
                tries += 1;
            }
            reply => return secret_of(reply),
        }
    }
}

/// Returns one MFA method for each constraint of a demand, without duplicates.
fn demanded_methods(requirement: &Map<String, Value>) -> Vec<&Value> {
    let constraints = requirement.get("mfa_constraints").and_then(Value::as_object);
    let constraints = constraints.into_iter().flat_map(Map::values);

    // Any one method fulfills a constraint. The server puts those that the user can use first.
    let mut methods = Vec::from_iter(constraints.filter_map(|it| it.pointer("/any/0")));
    methods.sort_by_key(|method| text(method, "id"));
    methods.dedup();
    methods
}

/// Creates a TOTP key for a user who has none, and prints it.
fn enroll(session: &Session, request_id: Option<&Value>, method: &Value) -> Outcome {
    let body = json!({"mfa_request_id": request_id, "method_id": text(method, "id")});
    let key = send_unwrapped(session, None, "identity/mfa/method/totp/self-enroll", body)?;

    out::note(&format!(
        "You have no key yet. Add this one to your authenticator app:\n\n  {}\n",
        text(key.data(), "url")
    ));
    Ok(())
}

/// With `-wrap-ttl`, the server also wraps a demand. Unwraps such a response, and returns any other
/// response unchanged.
fn unwrap_demand(session: &Session, secret: Secret, is_interactive: bool) -> Outcome<Secret> {
    let is_demand = secret.has_warning(Reason::MfaRequired);
    let token = secret.wrap_info().and_then(|info| Token::parse(info.get("token")?.as_str()?));
    if !is_demand || token.is_none() {
        return Ok(secret);
    }

    if !is_interactive {
        return Err(Failure::remote(
            "You are not logged in: this login needs a one-time code. Add -mfa=METHOD:CODE.",
        ));
    }
    send_unwrapped(session, token, "sys/wrapping/unwrap", json!({}))
}

/// Sends a request whose response the command must read itself, also with `-wrap-ttl`.
fn send_unwrapped(
    session: &Session,
    token: Option<Token>,
    path: &str,
    body: Value,
) -> Outcome<Secret> {
    let client = session.client().with_token(token).with_wrap_ttl("");
    secret_of(session.send_with(&client, &ApiRequest::put(path, body)).and_then(Reply::check))
}

/// Asks in the terminal for the code of the MFA method with this name.
pub(super) fn ask_code(name: &str) -> Outcome<String> {
    let question = format!("One-time code for {name:?} (will be hidden): ");
    prompt::secret(&question, "code", "give it with -mfa")
}

/// Asks for one code for each method, and returns the codes by the IDs of the methods.
fn ask_codes(methods: &[&Value], ask_code: AskCode<'_>) -> Outcome<Map<String, Value>> {
    let mut codes = Map::new();
    for method in methods {
        let id = text(method, "id");
        let name = match text(method, "name") {
            "" => id,
            name => name,
        };
        codes.insert(id.to_owned(), json!([ask_code(name)?.trim()]));
    }
    Ok(codes)
}

fn secret_of(reply: client::Result<Reply>) -> Outcome<Secret> {
    let reply = reply.map_err(|error| Failure::request("Error validating MFA", &error))?;
    Secret::of(&reply).ok_or_else(|| Failure::remote("Error validating MFA: the response is empty"))
}

fn text<'v>(object: &'v Value, name: &str) -> &'v str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}
