//! `login -method=token`: checks a token that the user already has.

use client::{ApiRequest, Token};
use serde_json::{Map, Value};
use terminal::{
    Failure, Outcome, pairs, pasted,
    show::{self, Secret},
};

use super::{Attempt, Method};

pub(super) const METHOD: Method = Method {
    name: "token",
    help: "Asks for a token and stores it.\n\n    $ strongroom login\n    $ strongroom login - < file",
    login,
};

fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let text = match attempt.words {
        [] => attempt.ask("Token (will be hidden): ", "token")?,
        [word] if word == "-" => pairs::read_stdin().map_err(Failure::Local)?,
        [word] => match word.strip_prefix("token=") {
            Some(value) => pairs::read_text(value).map_err(Failure::Local)?,
            None => word.clone(),
        },
        _ => return Err(Failure::local("Too many arguments (expected 0 or 1)")),
    };

    let Some(token) = Token::parse(pasted::clean(&text)) else {
        return Err(Failure::local("Error authenticating: a token must be given"));
    };

    attempt.session.use_token(Some(token.clone()));
    let request = ApiRequest::get("auth/token/lookup-self");
    // `prepare` always sends its request, so `-output-curl-string` and `-output-policy` must end
    // the command here.
    attempt.session.print_all(std::slice::from_ref(&request))?;
    let reply =
        attempt.session.prepare("Error authenticating: error looking up token", &request)?;
    Ok(Secret::of_auth(auth_of(&token, &show::data(&reply))))
}

/// Converts the response of a token lookup to the form of a login response.
fn auth_of(token: &Token, looked_up: &Map<String, Value>) -> Map<String, Value> {
    let mut auth = Map::new();
    let mut copy = |to: &str, from: &str| {
        auth.insert(to.to_owned(), looked_up.get(from).cloned().unwrap_or_default());
    };
    copy("accessor", "accessor");
    copy("token_policies", "policies");
    copy("identity_policies", "identity_policies");
    copy("metadata", "meta");
    copy("entity_id", "entity_id");
    copy("lease_duration", "ttl");

    // The lookup of a root token has no field `renewable`.
    let renewable = looked_up.get("renewable").cloned().unwrap_or(Value::Bool(false));
    let mut policies = Vec::new();
    for name in ["policies", "identity_policies"] {
        policies.extend(looked_up.get(name).and_then(Value::as_array).cloned().unwrap_or_default());
    }

    auth.insert("renewable".to_owned(), renewable);
    auth.insert("policies".to_owned(), Value::Array(policies));
    auth.insert("client_token".to_owned(), Value::String(token.expose().to_owned()));
    auth
}
