//! Keeps `token create` from making a root token that the user has not asked for.
//!
//! The check runs before the request that creates the token, so a refusal leaves no token behind.

use client::ApiRequest;
use serde_json::Value;
use terminal::{Args, Failure, Outcome};

use crate::session::Session;

const CONTEXT: &str = "Error creating token";

/// Fails if the new token would get the root policy from its parent or its role.
pub(super) fn refuse_unnamed(args: &Args, session: &Session) -> Outcome {
    // Root tokens exist only in the root namespace.
    let in_root = matches!(session.client().settings().namespace.trim_matches('/'), "" | "root");
    if args.flags.has("policy") || args.prints_requests() || !in_root {
        return Ok(());
    }

    if is_root_token(session)? && passes_root_on(args.flags.non_empty("role"), session)? {
        return Err(Failure::local(
            "Without -policy, the new token would be a root token. No token was created. Name its \
             policies with -policy=NAME, or ask for a root token with -policy=root.",
        ));
    }
    Ok(())
}

/// Reports whether the caller has a root token that can create tokens.
fn is_root_token(session: &Session) -> Outcome<bool> {
    // The server denies this read only to other tokens, and to those with limited uses.
    let own = session.preview_data(CONTEXT, &ApiRequest::get("auth/token/lookup-self"))?;
    Ok(own.is_some_and(|own| names(&own, "policies").contains(&"root")))
}

/// Reports whether a root token's request without policies gets the root policy through this role.
fn passes_root_on(role: Option<&str>, session: &Session) -> Outcome<bool> {
    let Some(role) = role else { return Ok(true) };

    let request = ApiRequest::get(format!("auth/token/roles/{role}"));
    let role = session.preview_data(CONTEXT, &request)?;
    // The request that creates the token reports a missing role.
    if role == Some(Value::Null) {
        return Ok(false);
    }

    let role = role.unwrap_or_default();
    let allowed = names(&role, "allowed_policies");
    let inherits = allowed.is_empty() && names(&role, "allowed_policies_glob").is_empty();
    Ok(inherits || allowed.contains(&"root"))
}

/// Returns the policy names in a field of a token or role.
fn names<'a>(data: &'a Value, field: &str) -> Vec<&'a str> {
    let listed = data.get(field).and_then(Value::as_array);
    listed.into_iter().flatten().filter_map(Value::as_str).collect()
}
