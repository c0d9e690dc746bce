//! `token lookup`, `token renew`, `token revoke` and `token capabilities`.

use client::{ApiRequest, Reason};
use serde_json::{Map, Value, json};
use terminal::{
    Args, Failure, Outcome, api_path, durations, out, pasted,
    show::{self, Document},
};

use crate::{commands::kv::spelling, session::Session};

/// Token that a command works on.
enum Target<'a> {
    Own,
    Token(&'a str),
    Accessor(&'a str),
}

impl<'a> Target<'a> {
    fn of(args: &'a Args, argument: Option<&'a str>) -> Outcome<Self> {
        match (argument, args.flags.is("accessor")) {
            (Some(accessor), true) => Ok(Self::Accessor(pasted::clean(accessor))),
            (Some(token), false) => Ok(Self::Token(pasted::clean(token))),
            (None, false) => Ok(Self::Own),
            (None, true) => Err(Failure::local("Not enough arguments with -accessor (expected 1)")),
        }
    }
}

pub(super) fn lookup(args: &Args) -> Outcome {
    let argument = args.arguments.first().map(String::as_str);
    let request = match Target::of(args, argument)? {
        Target::Own => ApiRequest::get("auth/token/lookup-self"),
        Target::Token(token) => ApiRequest::post("auth/token/lookup", json!({ "token": token })),
        Target::Accessor(accessor) => {
            ApiRequest::post("auth/token/lookup-accessor", json!({ "accessor": accessor }))
        }
    };
    let reply = Session::open(args)?.request("Error looking up token", &request)?;
    show::properties(args, &reply)
}

pub(super) fn renew(args: &Args) -> Outcome {
    let argument = args.arguments.first().map(String::as_str);
    let mut body = Map::new();
    let increment = args.flags.text("increment").and_then(durations::parse);
    if let Some(seconds) = increment {
        body.insert("increment".to_owned(), Value::from(seconds));
    }

    let path = match Target::of(args, argument)? {
        Target::Own => "auth/token/renew-self",
        Target::Token(token) => {
            body.insert("token".to_owned(), Value::from(token));
            "auth/token/renew"
        }
        Target::Accessor(accessor) => {
            body.insert("accessor".to_owned(), Value::from(accessor));
            "auth/token/renew-accessor"
        }
    };

    let request = ApiRequest::put(path, Value::Object(body));
    let reply = Session::open(args)?.request("Error renewing token", &request)?;

    let granted = reply.member("auth").and_then(|auth| auth.get("lease_duration")?.as_u64());
    if granted.is_none() && increment.is_some() && args.flags.is("fail-if-not-fulfilled") {
        return Err(Failure::local("Cannot check the new TTL. Leave out -wrap-ttl."));
    }
    if let Some(granted) = granted.filter(|granted| Some(*granted) < increment)
        && args.flags.is("fail-if-not-fulfilled")
    {
        return Err(Failure::Local(format!(
            "The token was renewed for only {granted}s, which is less than -increment. Log in again."
        )));
    }

    show::reply(args, &reply)
}

pub(super) fn revoke(args: &Args) -> Outcome {
    if let Some(entity) = args.flags.text("entity") {
        return super::entity::revoke(args, api_path::name(entity));
    }
    if args.flags.is("dry-run") {
        return Err(Failure::local("-dry-run requires -entity. Nothing was revoked."));
    }

    let argument = args.arguments.first().map(|word| pasted::clean(word));
    let own = args.flags.is("self");
    let mode = args.flags.text("mode").unwrap_or_default();
    let accessor = args.flags.is("accessor");
    let request = match (argument, mode) {
        (Some(_), _) if own => {
            return Err(Failure::local("Too many arguments with -self (expected 0, got 1)"));
        }
        (None, _) if !own => {
            return Err(Failure::local("Not enough arguments (expected 1 or -self, got 0)"));
        }
        (_, "orphan" | "path") if own || accessor => {
            return Err(Failure::local("-mode cannot be used with -self or -accessor"));
        }
        (None, _) => ApiRequest::put("auth/token/revoke-self", json!({})),
        (Some(name), "") if accessor => {
            ApiRequest::put("auth/token/revoke-accessor", json!({ "accessor": name }))
        }
        (Some(token), "") => ApiRequest::put("auth/token/revoke", json!({ "token": token })),
        (Some(token), "orphan") => {
            ApiRequest::put("auth/token/revoke-orphan", json!({ "token": token }))
        }
        (Some(_), "path") => {
            let prefix = args.path(0);
            ApiRequest::put(format!("sys/leases/revoke-prefix/{prefix}"), json!({}))
        }
        (Some(_), other) => return Err(Failure::Local(format!("Invalid mode: {other}"))),
    };

    // A wrapped response would hide that nothing has matched.
    let session = Session::open(args)?.without_wrapping().with_remedy(remedy);
    let reply = session.request("Error revoking token", &request)?;
    if reply.is_unmatched() && mode != "path" {
        return Err(Failure::remote("Error revoking token: no valid token matched"));
    }

    out::line("Success! Revoked token (if it existed)");
    Ok(())
}

/// Returns the advice for a batch token, which cannot be revoked. The CLI adds it, because the
/// server keeps the error text that clients know.
fn remedy(error: &client::Error) -> Option<&'static str> {
    (error.reason() == Reason::BatchTokenNotRevocable).then_some(
        "\n\nThe token stays valid until it expires. To block it, revoke its parent token or \
         disable its entity.",
    )
}

pub(super) fn capabilities(args: &Args) -> Outcome {
    let (target, path) = match args.arguments.as_slice() {
        [path] => (Target::of(args, None)?, path),
        [name, path] => (Target::of(args, Some(name))?, path),
        _ => return Err(Failure::local("Not enough arguments (expected 1 or 2)")),
    };

    let path = api_path::name(path).trim_start().trim_start_matches('/');
    // The path is sent as a list. The server would split a plain text at its commas, and remove a
    // final space.
    let request = match target {
        Target::Own => ApiRequest::post("sys/capabilities-self", json!({ "path": [path] })),
        Target::Token(token) => {
            ApiRequest::post("sys/capabilities", json!({ "token": token, "path": [path] }))
        }
        Target::Accessor(accessor) => {
            let body = json!({ "accessor": accessor, "path": [path] });
            ApiRequest::post("sys/capabilities-accessor", body)
        }
    };

    let session = Session::open(args)?;
    let reply = session.request("Error listing capabilities", &request)?;
    let found = reply.data().and_then(|data| data.get(path).or_else(|| data.get("capabilities")));
    let names = found.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    show::output(args, &names.join(", "), &Document::Leaf(json!(names)));

    spelling::warn_unless_api_path(path, &session);
    Ok(())
}
