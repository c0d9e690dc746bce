//! The second step of a login whose response demands one-time codes.

use client::{ApiRequest, Reason, Reply, Token};
use serde_json::{Map, Value, json};
use terminal::{Failure, Outcome, out, show::Secret, warnings};

use super::attempt::Attempt;
use crate::{prompt, session::Session};

/// Number of times that the user can enter the codes.
const TRIES_MAX: usize = 3;

/// Asks for the codes that a response demands, and returns the response with the token. Without a
/// terminal, returns the demand, so that a script can call `sys/mfa/validate`.
pub(super) fn complete(attempt: &Attempt<'_>, secret: Secret) -> Outcome<Secret> {
    let is_interactive = attempt.args.is_interactive();
    let secret = unwrap_demand(attempt, secret, is_interactive)?;
    let requirement = secret.auth().and_then(|auth| auth.get("mfa_requirement")?.as_object());
    let Some(requirement) = requirement.filter(|_| is_interactive) else { return Ok(secret) };

    // The warnings so far demand the validation that follows.
    warnings::discard(|_| true);

    let id = requirement.get("mfa_request_id");
    let constraints = requirement.get("mfa_constraints").and_then(Value::as_object);
    // The server lists the methods that the user can use first.
    let mut methods =
        Vec::from_iter(constraints.into_iter().flatten().filter_map(|it| it.1.pointer("/any/0")));
    methods.sort_by_key(|method| text(method, "id"));
    methods.dedup();
    for method in
        methods.iter().filter(|it| it.get("self_enrollment_enabled") == Some(&Value::Bool(true)))
    {
        let body = json!({"mfa_request_id": id, "method_id": text(method, "id")});
        let key = send_unwrapped(attempt, None, "identity/mfa/method/totp/self-enroll", body)?;
        out::note(&format!(
            "You have no key yet. Add this one to your authenticator app:\n\n  {}\n",
            text(key.data(), "url")
        ));
    }
    let mut tries = 1;
    loop {
        let body = json!({"mfa_request_id": id, "mfa_payload": ask(&methods)?});
        let request = ApiRequest::put("sys/mfa/validate", body);
        match attempt.session.send(&request)?.and_then(Reply::check) {
            Err(error) if tries < TRIES_MAX && error.reason() == Reason::WrongMfaCode => {
                out::note("A code is wrong, or was used before. Enter the next one.");
                tries += 1;
            }
            reply => return secret_of(reply),
        }
    }
}

/// Unwraps a response that has a demand for codes instead of a token. Returns any other unchanged.
fn unwrap_demand(attempt: &Attempt<'_>, secret: Secret, is_interactive: bool) -> Outcome<Secret> {
    let is_demand = secret.has_warning(Reason::MfaRequired);
    let token = secret.wrap_info().and_then(|info| Token::parse(info.get("token")?.as_str()?));
    match token.filter(|_| is_demand) {
        None => Ok(secret),
        token if is_interactive => send_unwrapped(attempt, token, "sys/wrapping/unwrap", json!({})),
        Some(_) => Err(Failure::remote(
            "You are not logged in: this login needs a one-time code. Add -mfa=METHOD:CODE.",
        )),
    }
}

/// Sends a request whose response the command must read itself, also with `-wrap-ttl`.
fn send_unwrapped(
    attempt: &Attempt<'_>,
    token: Option<Token>,
    path: &str,
    body: Value,
) -> Outcome<Secret> {
    let mut session = Session::without_stored_token(attempt.args)?.without_wrapping();
    session.use_token(token);
    secret_of(session.send(&ApiRequest::put(path, body))?.and_then(Reply::check))
}

fn ask(methods: &[&Value]) -> Outcome<Map<String, Value>> {
    let code_of = |method: &&Value| {
        let name = Some(text(method, "name"))
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| text(method, "id"));
        let code = prompt::secret(
            &format!("One-time code for {name:?} (will be hidden): "),
            "code",
            "give it with -mfa",
        )?;
        Ok((text(method, "id").to_owned(), json!([code])))
    };
    methods.iter().map(code_of).collect()
}

fn secret_of(reply: client::Result<Reply>) -> Outcome<Secret> {
    let reply = reply.map_err(|error| Failure::request("Error validating MFA", &error))?;
    Secret::of(&reply).ok_or_else(|| Failure::remote("Error validating MFA: the response is empty"))
}

fn text<'v>(object: &'v Value, name: &str) -> &'v str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}
